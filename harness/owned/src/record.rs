//! The record that shows a file or folder to be ours. It lies beside the thing, so that it also serves links, single
//! files and folders that must start empty. It names the thing, so a copy under another name is the user's.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The extension that a record adds to the name of its path.
pub(crate) const EXTENSION: &str = "ours";
/// The most bytes that are read of a file that may be a record.
const MAX_BYTES: u64 = 8 << 10;

/// The kind of the path that follows a record's first line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The thing of this name ends with the process that made it.
    Temporary,
    /// The thing of this name outlasts that process.
    Lasting,
    /// A temporary thing has this absolute path. Only its own record permits its removal.
    Signpost,
}

impl Kind {
    fn first_line(self) -> &'static [u8] {
        match self {
            Kind::Temporary => b"consensus-bench has made this for one command, and will remove it:\n",
            Kind::Lasting => b"consensus-bench has made this, and may remove it:\n",
            Kind::Signpost => b"consensus-bench has a temporary file or folder here:\n",
        }
    }
}

/// An open record.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) file: File,
    pub(crate) path: PathBuf,
    pub(crate) kind: Kind,
    /// The file or folder of which it speaks.
    pub(crate) thing: PathBuf,
}

impl Record {
    /// Writes and locks the record of a thing that is about to be made. Fails if the thing or a record of it exists.
    pub(crate) fn create(thing: &Path, kind: Kind) -> io::Result<Record> {
        if thing.symlink_metadata().is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        Record::write(path_beside(thing), kind, thing)
    }

    /// Writes and locks a record under the name `path`.
    pub(crate) fn write(path: PathBuf, kind: Kind, thing: &Path) -> io::Result<Record> {
        let named = if kind == Kind::Signpost { Some(thing.as_os_str()) } else { thing.file_name() };
        let text = [kind.first_line(), named.ok_or(io::ErrorKind::InvalidInput)?.as_bytes()].concat();
        let mut file = File::create_new(&path)?;
        // The lock comes before the text, so no other process finds a complete record unlocked. On a file system without
        // locks no other process gets one either.
        file.lock().ok();
        if let Err(error) = file.write_all(&text) {
            fs::remove_file(&path).ok();
            return Err(error);
        }
        Ok(Record { file, path, kind, thing: thing.into() })
    }

    /// Opens a record, or returns `None` if the file is none. Anybody can write into the temporary folder, so another
    /// user's record counts as none.
    pub(crate) fn open(path: &Path) -> Option<Record> {
        let found = path.symlink_metadata().ok()?;
        if !found.is_file() || found.uid() != rustix::process::geteuid().as_raw() {
            return None;
        }
        // NFS grants an exclusive lock only to a writer.
        let file = File::options().read(true).write(true).open(path).ok()?;
        let mut text = Vec::new();
        (&file).take(MAX_BYTES).read_to_end(&mut text).ok()?;
        let kinds = [Kind::Temporary, Kind::Lasting, Kind::Signpost];
        let kind = kinds.into_iter().find(|kind| text.starts_with(kind.first_line()))?;
        let named = OsStr::from_bytes(&text[kind.first_line().len()..]);
        let thing = match kind {
            Kind::Signpost => named.into(),
            _ if path.file_stem() == Some(named) && Path::new(named).file_name() == Some(named) => {
                path.with_file_name(named)
            }
            _ => return None,
        };
        Some(Record { file, path: path.into(), kind, thing })
    }

    /// Opens the record beside a thing.
    pub(crate) fn of(thing: &Path) -> Option<Record> {
        Record::open(&path_beside(thing)).filter(|record| record.kind != Kind::Signpost)
    }

    /// Returns whether the record has been removed since it was opened. Its name may then be another thing's.
    pub(crate) fn is_void(&self) -> bool {
        let identity = |found: fs::Metadata| (found.dev(), found.ino());
        let own = self.file.metadata().map(identity).ok();
        own.is_none() || own != self.path.symlink_metadata().map(identity).ok()
    }
}

/// Creates a folder that outlasts this process, and that [`remove`](crate::remove) accepts later. A folder that exists
/// stays whose it is.
pub fn create_lasting_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder.parent().unwrap_or(folder))?;
    match Record::create(folder, Kind::Lasting) {
        Ok(record) => record.file.unlock().unwrap_or_default(),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    fs::create_dir_all(folder)
}

/// Returns whether a record shows that this program has made a file or folder.
pub fn has_record(thing: &Path) -> bool {
    Record::of(thing).is_some()
}

pub(crate) fn path_beside(thing: &Path) -> PathBuf {
    thing.with_added_extension(EXTENSION)
}
