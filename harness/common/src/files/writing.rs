//! Writes output to a path: atomically for regular files, and directly for pipes and devices.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Result as IoResult, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use consensus_bench_owned::Temporary;
use protocol_core::notices::Stream;
use rustix::fs::{OFlags, fcntl_getfl};

use super::FileError;

static IS_STDOUT_RESERVED: AtomicBool = AtomicBool::new(false);

/// The most symbolic links that are followed, as in Linux.
const MAX_LINKS: usize = 40;

/// Writes a file atomically, so that its name never refers to a partial file.
///
/// The bytes are written to a temporary file in the same folder, which is synced and renamed. The folder is then
/// synced, so that the name also survives a power failure. The folder must exist.
///
/// Special files such as pipes, terminals and `/dev/null` are written directly, and so are open files such as
/// `/dev/stderr`. A symbolic link is kept, and its target is written. `-` means standard output, and `./-` is a file of that name.
pub fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    let mut writing = Writing::start(path)?;
    match writing.add(bytes).and_then(|()| writing.finish()) {
        Err(error) if has_no_reader(&error) => Ok(()),
        written => written,
    }
}

/// Returns whether a path is written directly instead of being replaced. Such a path accepts only one file's content,
/// and its name is not the name of that file.
pub fn is_written_into(path: &Path) -> bool {
    let is_open_file = |link: PathBuf| {
        parent_folder(&link)
            .canonicalize()
            .is_ok_and(|folder| folder.starts_with("/proc") && folder.ends_with("fd"))
    };
    descriptor_of(path).is_some()
        || link_chain(path).any(is_open_file)
        || path.metadata().is_ok_and(|there| !there.is_file() && !there.is_dir())
}

/// Returns whether a path means standard output.
pub fn is_standard_output(path: &Path) -> bool {
    descriptor_of(path) == Some(1)
}

/// Returns the path itself, and then each path to which its symbolic links lead. The last one need not exist.
fn link_chain(path: &Path) -> impl Iterator<Item = PathBuf> {
    let target = |link: &PathBuf| Some(parent_folder(link).join(link.read_link().ok()?));
    std::iter::successors(Some(path.to_path_buf()), target).take(MAX_LINKS)
}

/// Returns the number of this process's open file that a path such as `/dev/stderr` or `/dev/fd/3` stands for.
fn descriptor_of(path: &Path) -> Option<u32> {
    let own_folder = Path::new("/dev/fd").canonicalize().ok();
    let number = |link: PathBuf| {
        let number = link.file_name()?.to_str()?.parse().ok()?;
        (Some(parent_folder(&link).canonicalize().ok()?) == own_folder).then_some(number)
    };
    if path.as_os_str() == "-" { Some(1) } else { link_chain(path).find_map(number) }
}

/// Returns whether a write failed because the reader closed the pipe, as `head` does. This does not count as a failure.
pub fn has_no_reader(error: &FileError) -> bool {
    matches!(error, FileError::Unwritable { source, .. } if source.kind() == ErrorKind::BrokenPipe)
}

/// A file that is written incrementally, for content too large to hold in memory. It otherwise behaves like
/// [`write_atomically`]. Dropping it before `finish` leaves no file behind.
pub struct Writing {
    path: PathBuf,
    to: Destination,
}

enum Destination {
    /// A temporary file that is renamed at the end.
    Temporary {
        file: File,
        aside: Temporary,
        name: PathBuf,
    },
    /// An existing special file that is written directly.
    Special(File),
    Standard(Stream),
}

impl Writing {
    /// Starts writing to `path`.
    pub fn start(path: &Path) -> Result<Writing, FileError> {
        let to =
            Destination::open(path).map_err(|source| FileError::Unwritable { path: path.into(), source })?;
        Ok(Writing { path: path.into(), to })
    }

    /// Appends bytes.
    pub fn add(&mut self, bytes: &[u8]) -> Result<(), FileError> {
        let written = match &mut self.to {
            Destination::Temporary { file, .. } => file.write_all(bytes),
            Destination::Special(file) => file.write_all(bytes),
            Destination::Standard(output) => output.write_all(bytes),
        };
        written.map_err(|source| FileError::Unwritable { path: self.path.clone(), source })
    }

    /// Completes the file and gives it its final name.
    pub fn finish(self) -> Result<(), FileError> {
        let Writing { path, to } = self;
        to.finish().map_err(|source| FileError::Unwritable { path, source })
    }
}

/// Returns whether a file has been written to standard output, so that messages must go to standard error.
pub fn is_stdout_reserved() -> bool {
    IS_STDOUT_RESERVED.load(Relaxed)
}

/// Fails if a stream is not open for writing. The standard library reports writes to such a stream as successful.
pub fn check_writable(stream: impl AsFd) -> IoResult<()> {
    let is_writable = fcntl_getfl(stream)?.intersects(OFlags::WRONLY | OFlags::RDWR);
    if is_writable { Ok(()) } else { Err(std::io::Error::other("it is open only for reading")) }
}

impl Destination {
    fn open(path: &Path) -> IoResult<Destination> {
        match descriptor_of(path) {
            Some(1) => {
                IS_STDOUT_RESERVED.store(true, Relaxed);
                return check_writable(Stream::Output).map(|()| Destination::Standard(Stream::Output));
            }
            Some(2) => return Ok(Destination::Standard(Stream::Errors)),
            _ if is_written_into(path) => {
                return OpenOptions::new()
                    .write(true)
                    .append(path.is_file())
                    .open(path)
                    .map(Destination::Special);
            }
            _ => {}
        }
        let name = link_chain(path).last().filter(|name| !name.is_symlink());
        let name = name.ok_or_else(|| std::io::Error::other("its symbolic links form a loop"))?;
        let aside = Temporary::name_in(parent_folder(&name))?;
        let file = File::create_new(aside.path())?;
        if let Some(replaced) = name.metadata().ok().filter(|there| there.is_file()) {
            if replaced.permissions().readonly() {
                return Err(std::io::Error::other("it is read-only; make it writable, or name another file"));
            }
            fchown(&file, Some(replaced.uid()), Some(replaced.gid())).ok();
            file.set_permissions(replaced.permissions()).ok();
        }
        Ok(Destination::Temporary { file, aside, name })
    }

    fn finish(self) -> IoResult<()> {
        match self {
            Destination::Temporary { file, aside, name } => {
                file.sync_all()?;
                std::fs::rename(aside.path(), &name)?;
                drop(aside);
                sync_folder(parent_folder(&name))
            }
            Destination::Special(mut file) => file.flush(),
            Destination::Standard(mut output) => output.flush(),
        }
    }
}

fn parent_folder(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    }
}

/// Makes a rename durable. It does nothing on systems that can't sync folders.
fn sync_folder(folder: &Path) -> IoResult<()> {
    match File::open(folder)?.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use tempfile::NamedTempFile;

    use super::*;

    #[test]
    fn a_replaced_file_keeps_its_permissions() {
        let file = NamedTempFile::new().unwrap();
        write_atomically(file.path(), b"a").unwrap();
        assert_eq!(file.path().metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_failed_write_leaves_the_old_file_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("results.json");
        write_atomically(&path, b"old").unwrap();
        write_atomically(&path, b"new").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"new");

        // A folder can't be replaced by a file: the rename is what fails.
        let taken = folder.path().join("taken");
        std::fs::create_dir(&taken).unwrap();
        let error = write_atomically(&taken, b"new").unwrap_err().to_string();
        assert!(error.contains("taken: can't be written: "), "{error}");
        let mut half = Writing::start(&path).unwrap();
        half.add(b"half").unwrap();
        drop(half);
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 2, "a temporary file was left");

        let nowhere = folder.path().join("no-folder/results.json");
        assert!(matches!(write_atomically(&nowhere, b"x"), Err(FileError::Unwritable { .. })));
    }

    #[cfg(unix)]
    #[test]
    fn others_may_read_what_was_written() {
        let folder = tempfile::tempdir().unwrap();
        let ours = folder.path().join("ours");
        let plain = folder.path().join("plain");
        write_atomically(&ours, b"x").unwrap();
        std::fs::write(&plain, b"x").unwrap();
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode();
        assert_eq!(mode(&ours), mode(&plain));
    }

    #[cfg(unix)]
    #[test]
    fn pipes_are_written_into_and_links_stay_links() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let reader = std::thread::spawn({
            let pipe = pipe.clone();
            move || std::fs::read(pipe).unwrap()
        });
        write_atomically(&pipe, b"numbers").unwrap();
        assert!(!pipe.metadata().unwrap().is_file());
        assert_eq!(reader.join().unwrap(), b"numbers");

        let file = folder.path().join("file");
        let link = folder.path().join("link");
        std::fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink("file", &link).unwrap();
        write_atomically(&link, b"new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(std::fs::read(&file).unwrap(), b"new");

        std::fs::remove_file(&file).unwrap();
        write_atomically(&link, b"again").unwrap();
        assert!(link.is_symlink() && std::fs::read(&file).unwrap() == b"again");
    }

    #[test]
    fn an_open_file_is_continued_and_not_replaced() {
        let mut log = NamedTempFile::new().unwrap();
        log.write_all(b"old ").unwrap();
        let open = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(log.as_file()));
        write_atomically(open.as_ref(), b"new").unwrap();
        assert_eq!(std::fs::read(log.path()).unwrap(), b"old new");
        assert_eq!(
            ["/dev/stderr", "/dev/../dev/stdout", "1"].map(|path| descriptor_of(path.as_ref())),
            [Some(2), Some(1), None]
        );
    }
}
