//! Files and folders that last for one command, however it ends.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};

use crate::record::{Kind, Record, path_beside};
use crate::removal::{Proof, remove, remove_recorded};

/// The beginning of the names that nobody has chosen.
const PREFIX: &str = ".consensus-bench-";

/// A path at which this process may make a file, a link or a folder. Whatever is there is removed on drop, or after a
/// kill by [`remove_leftovers`](crate::remove_leftovers), in its own folder or in the system's temporary folder.
#[derive(Debug)]
pub struct Temporary {
    record: Record,
    /// The file in the system's temporary folder that leads the next command here.
    signpost: Option<PathBuf>,
}

impl Temporary {
    /// Creates an empty folder in the system's temporary folder.
    pub fn folder() -> io::Result<Temporary> {
        Temporary::folder_in(std::env::temp_dir())
    }

    /// Creates an empty folder in `parent`. All such folders have names of one length.
    pub fn folder_in(parent: impl AsRef<Path>) -> io::Result<Temporary> {
        let temporary = Temporary::name_in(parent)?;
        std::fs::create_dir(temporary.path())?;
        Ok(temporary)
    }

    /// Reserves a new hidden name in `parent`.
    pub fn name_in(parent: impl AsRef<Path>) -> io::Result<Temporary> {
        Temporary::with_prefix(PREFIX, parent.as_ref())
    }

    /// Reserves a new name in `parent` that begins with `prefix`.
    pub fn with_prefix(prefix: &str, parent: &Path) -> io::Result<Temporary> {
        Temporary::reserve(&parent.join(random_name(prefix)))
    }

    /// Reserves a given path, and removes what a killed process has left there. Fails if anything else is there.
    pub fn at(path: &Path) -> io::Result<Temporary> {
        remove(path, Proof::Record)?;
        Temporary::reserve(path)
    }

    fn reserve(path: &Path) -> io::Result<Temporary> {
        let path = std::path::absolute(path)?;
        let record = Record::create(&path, Kind::Temporary)?;
        let usual = std::env::temp_dir();
        let mut signpost = None;
        if path.parent() != Some(&usual) {
            // Without a signpost, a leftover stays until a command looks into its folder.
            let written = Record::write(path_beside(&usual.join(random_name(PREFIX))), Kind::Signpost, &path);
            signpost = written.ok().map(|signpost| signpost.path);
        }
        Ok(Temporary { record, signpost })
    }

    /// Returns the absolute path.
    #[expect(clippy::misnamed_getters, reason = "the path of the record is not that of the thing")]
    pub fn path(&self) -> &Path {
        &self.record.thing
    }

    /// Leaves what is at the path for good.
    pub fn keep(self) -> io::Result<()> {
        remove(&self.record.path, Proof::Known)
    }

    /// Removes what is at the path now, for a value that is never dropped. After a failure the next command tries again.
    pub fn remove(&self) {
        if remove_recorded(&self.record).is_ok()
            && let Some(signpost) = &self.signpost
        {
            remove(signpost, Proof::Known).ok();
        }
    }

    /// Leaves everything as a kill does. This is for tests.
    pub fn abandon(self) -> PathBuf {
        self.record.file.unlock().ok();
        std::mem::ManuallyDrop::new(self).path().into()
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        self.remove();
    }
}

fn random_name(prefix: &str) -> String {
    // A forked process has the keys of its parent.
    format!("{prefix}{:012x}", RandomState::new().hash_one(std::process::id()) >> 16)
}
