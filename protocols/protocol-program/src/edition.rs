//! Detects that a program was rebuilt or edited while a command measures it.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::SystemTime;

use xxhash_rust::xxh3::xxh3_64;

use crate::child::Invocation;

/// The path, modification time and hash of a program's file at its first start.
#[derive(Debug, Default)]
pub struct Edition(OnceLock<Option<(PathBuf, SystemTime, u64)>>);

impl Edition {
    /// Checks that the file is unchanged. Call this before each start. An error continues a sentence that begins with
    /// "the program".
    pub fn check(&self, invocation: &Invocation) -> Result<(), String> {
        let modified = |file: &PathBuf| file.metadata().and_then(|data| data.modified()).ok();
        let digest = |file: &PathBuf| std::fs::read(file).ok().map(|bytes| xxh3_64(&bytes));
        let first = self.0.get_or_init(|| {
            let file = watched_file(invocation)?;
            let modified = modified(&file)?;
            let digest = digest(&file)?;
            Some((file, modified, digest))
        });
        match first {
            Some((file, then, content))
                if modified(file) != Some(*then) && digest(file) != Some(*content) =>
            {
                Err(format!(
                    "has changed since this command first started it: run the command again, and do not \
                     modify {} while it runs",
                    file.display()
                ))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the file to watch: the program, or the script of an interpreter on `PATH`. Other files among the arguments
/// are ignored, because the program may write them.
fn watched_file(Invocation { program, arguments, folder }: &Invocation) -> Option<PathBuf> {
    let named =
        arguments.iter().find(|argument| !argument.starts_with('-')).map(|script| folder.join(script));
    Some(program.clone()).filter(|program| program.is_absolute()).or(named).filter(|file| file.is_file())
}
