//! Where logs are: a flush has to reach a disk, and the usual folder for temporary files is in memory on many systems.

use std::io;
use std::path::Path;

use tempfile::TempDir;

/// The name of the file system in memory that a folder is on; none on a disk, or where the system does not say.
pub fn in_memory(folder: &Path) -> Option<&'static str> {
    #[cfg(target_os = "linux")]
    {
        // linux/magic.h.
        const KNOWN: [(u64, &str); 2] = [(0x0102_1994, "tmpfs"), (0x8584_58f6, "ramfs")];
        // The width of the number depends on the processor, and the upper half is never used.
        let magic = rustix::fs::statfs(folder).ok()?.f_type as u64 & 0xffff_ffff;
        KNOWN.iter().find(|(known, _)| *known == magic).map(|(_, name)| *name)
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = folder;
        None
    }
}

/// The room that is left where a folder is; none where the system does not say.
pub fn free_bytes(folder: &Path) -> Option<u64> {
    let found = rustix::fs::statvfs(folder).ok()?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Returns a temporary folder whose flushes cost nothing, or `None` where no such file system has room for logs.
pub fn folder_in_memory() -> Option<TempDir> {
    const ROOM: u64 = 512 << 20;
    let shared = Path::new("/dev/shm");
    (in_memory(shared).is_some() && free_bytes(shared)? >= ROOM).then(|| tempfile::tempdir_in(shared).ok())?
}

/// A temporary folder for logs: beside this program where the usual one is in memory.
pub fn log_folder() -> io::Result<TempDir> {
    let usual = tempfile::tempdir()?;
    if in_memory(usual.path()).is_none() {
        return Ok(usual);
    }
    let program = std::env::current_exe()?;
    let beside = program.parent().and_then(|folder| tempfile::tempdir_in(folder).ok());
    Ok(beside.unwrap_or(usual))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_in_memory_is_known_by_its_name() {
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
        let mut found = mounts.lines().filter_map(|line| {
            let mut parts = line.split(' ').skip(1);
            Some((parts.next()?, parts.next()?))
        });
        if let Some((folder, _)) = found.find(|(_, kind)| *kind == "tmpfs") {
            assert_eq!(in_memory(Path::new(folder)), Some("tmpfs"), "{folder}");
        }
        assert_eq!(in_memory(Path::new("/proc")), None);
        assert_eq!(in_memory(Path::new("/no such folder")), None);
        assert!(log_folder().unwrap().path().is_dir());
    }
}
