//! Finds the parts of files that are only in the page cache. This needs Linux 6.5 or later.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The size of the blocks in which files are compared.
const BLOCK_BYTES: usize = 4096;

/// The contents of all files below a folder at one time.
pub(super) struct FolderSnapshot(BTreeMap<PathBuf, Vec<u8>>);

impl FolderSnapshot {
    /// Reads all files below a folder, skipping those that the store removes in the meantime.
    pub(super) fn read(folder: &Path) -> FolderSnapshot {
        let mut files = BTreeMap::new();
        for path in std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if path.is_dir() {
                files.extend(FolderSnapshot::read(&path).0);
            } else if let Ok(content) = std::fs::read(&path) {
                files.insert(path, content);
            }
        }
        FolderSnapshot(files)
    }

    /// Returns the total size of the blocks that have changed since this reading, are not all zeros, and have been
    /// written back.
    pub(super) fn new_bytes_on_disk(&self, folder: &Path) -> usize {
        let mut bytes = 0;
        for (path, content) in FolderSnapshot::read(folder).0 {
            let Ok(file) = File::open(&path) else { continue };
            let mut before = self.0.get(&path).map_or(&[][..], Vec::as_slice).chunks(BLOCK_BYTES);
            for (index, block) in content.chunks(BLOCK_BYTES).enumerate() {
                let is_new = before.next() != Some(block) && block.iter().any(|&byte| byte != 0);
                if is_new && !is_dirty(&file, index).expect("the kernel reported on a different file") {
                    bytes += block.len();
                }
            }
        }
        bytes
    }
}

/// Checks that a file in this folder appears dirty after a write and clean after a flush. The error gives the reason if
/// not.
pub(super) fn check_dirty_pages_visible(folder: &Path) -> Result<(), String> {
    let is_visible = || -> io::Result<bool> {
        let mut file = tempfile::tempfile_in(folder)?;
        file.write_all(&[1; BLOCK_BYTES])?;
        let was_dirty = is_dirty(&file, 0)?;
        file.sync_data()?;
        Ok(was_dirty && !is_dirty(&file, 0)?)
    };
    // Retry, because the system may write the block back between the write and the check.
    for _ in 0..3 {
        if is_visible().map_err(|error| format!("`cachestat` of Linux 6.5 or later is needed: {error}"))? {
            return Ok(());
        }
    }
    Err(format!(
        "the file system of {} does not report dirty pages; set TMPDIR to a folder on a disk",
        folder.display()
    ))
}

/// Returns whether a block is waiting to be written, or is being written.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "neither the C library nor rustix wraps this system call")]
fn is_dirty(file: &File, block: usize) -> io::Result<bool> {
    use std::ffi::c_long;
    use std::os::fd::AsRawFd;

    // Declared here, as packages that include this suite by its path do not depend on `libc`.
    unsafe extern "C" {
        fn syscall(number: c_long, ...) -> c_long;
    }

    const CACHESTAT: c_long = 451;
    let range = [(block * BLOCK_BYTES) as u64, BLOCK_BYTES as u64];
    let mut pages = [0_u64; 5];
    let (descriptor, flags): (c_long, c_long) = (file.as_raw_fd().into(), 0);
    // SAFETY: the arrays have the layout of `cachestat_range` and `cachestat`, and outlive the call.
    if unsafe { syscall(CACHESTAT, descriptor, range.as_ptr(), pages.as_mut_ptr(), flags) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let [_cached, dirty, in_writeback, ..] = pages;
    Ok(dirty + in_writeback > 0)
}

#[cfg(not(target_os = "linux"))]
fn is_dirty(_: &File, _: usize) -> io::Result<bool> {
    Err(io::ErrorKind::Unsupported.into())
}
