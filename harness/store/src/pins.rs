//! Keeps what a baseline's program starts: a server's program, or a manifest with its files. Without them, both sides of a
//! comparison would run whatever is installed by then.
//!
//! The server's program or the manifest's folder is kept as an archive, among the kept programs. Of other files, such as an
//! installed library, only the digests are kept, and the baseline is unusable once they have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use consensus_bench_data::files::digest_of_file;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_owned::Temporary;
use consensus_bench_process::named_manifests::{self, NamedManifest};
use walkdir::{DirEntry, WalkDir};

use super::baselines::file_name;
use super::pin_record::{Pin, Started};
use super::programs::{ProgramCopy, ProgramRecord, verify_digest};
use super::{ProgramError, Store};

/// The limits of a manifest's folder. A larger one is more likely a home folder than a project.
const MAX_FILES: usize = 10_000;
const MAX_BYTES: u64 = 500_000_000;

/// The files that a protocol runs, besides the suite's program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedFiles {
    /// The kind of `entry`.
    pub started: Started,
    /// The absolute path of the server's program or of the manifest.
    pub entry: PathBuf,
    /// The absolute paths of further files that are known to run, wherever they are.
    pub others: BTreeSet<PathBuf>,
}

impl Store {
    /// Stores the archive of a protocol's files, and returns it with its record.
    pub(super) fn pin(&self, files: &StartedFiles) -> Result<(Pin, ProgramCopy), ProgramError> {
        let folder = folder_of(&files.entry);
        let mut inside = BTreeSet::new();
        let mut outside = BTreeMap::new();
        for path in &files.others {
            match path.strip_prefix(folder) {
                Ok(relative) => _ = inside.insert(relative.into()),
                Err(_) => _ = outside.insert(path.clone(), digest_of_file(path).map_err(io_at(path))?),
            }
        }

        let mut pin = Pin {
            started: files.started.clone(),
            entry: files.entry.clone(),
            archive: String::new(),
            inside,
            outside,
        };
        let copy = self.add_file(None, |path| self.write_archive(&pin, path))?;
        pin.archive.clone_from(&copy.program.digest);
        Ok((pin, copy))
    }

    /// Returns the environment variable with which a row's program starts what it started then. If those files have changed
    /// since, their copies are unpacked into `scratch`, which must not exist.
    pub fn restore_started(
        &self,
        baseline: &str,
        row: &ScenarioResult,
        scratch: &Path,
    ) -> Result<(String, String), ProgramError> {
        let record = match self.baseline_folder(baseline) {
            Some(_) => ProgramRecord::read(&self.local_baselines().join(baseline))?,
            None => ProgramRecord::default(),
        };
        let pin = record.pins.get(&file_name(row)).ok_or(ProgramError::NotPinned)?;
        if matches!(pin.started, Started::Manifest(_))
            && std::env::var_os(named_manifests::FORBIDDEN).is_some()
        {
            return Err(ProgramError::ManifestForbidden);
        }

        for (path, digest) in &pin.outside {
            if digest_of_file(path).ok().as_ref() != Some(digest) {
                return Err(ProgramError::OutsideChanged { path: path.clone() });
            }
        }

        // The original is preferred, because it may find further files relative to itself.
        let entry =
            if self.is_unchanged(pin, scratch) { pin.entry.clone() } else { self.unpack(pin, scratch)? };
        Ok(match &pin.started {
            Started::Server(variable) => (variable.clone(), entry.display().to_string()),
            Started::Manifest(name) => {
                let named =
                    NamedManifest { name: name.clone(), typed: pin.entry.display().to_string(), path: entry };
                let list = serde_json::to_string(&[named]).map_err(|error| io_at(scratch)(error.into()))?;
                (named_manifests::VARIABLE.into(), list)
            }
        })
    }

    fn is_unchanged(&self, pin: &Pin, scratch: &Path) -> bool {
        let digest_now = || {
            let archive = Temporary::name_in(folder_of(scratch)).ok()?;
            self.write_archive(pin, archive.path()).ok()?;
            digest_of_file(archive.path()).ok()
        };
        digest_now().as_ref() == Some(&pin.archive)
    }

    /// Unpacks the kept files, and returns the path of their entry.
    fn unpack(&self, pin: &Pin, scratch: &Path) -> Result<PathBuf, ProgramError> {
        let archive = self.program_path(&pin.archive);
        verify_digest(&archive, &pin.archive)?;

        let file = File::open(&archive).map_err(io_at(&archive))?;
        tar::Archive::new(file).unpack(scratch).map_err(io_at(scratch))?;
        std::path::absolute(scratch.join(pin.entry.file_name().unwrap_or_default())).map_err(io_at(scratch))
    }

    /// Writes an archive of the files as they are now, and returns its size. Equal files give an equal archive.
    fn write_archive(&self, pin: &Pin, to: &Path) -> Result<u64, ProgramError> {
        let folder = folder_of(&pin.entry);
        let mut names = pin.inside.clone();
        names.extend(pin.entry.file_name().map(PathBuf::from));
        if matches!(pin.started, Started::Manifest(_)) {
            names.extend(self.files_below(folder, &pin.inside)?);
        }

        let mut archive = tar::Builder::new(File::create(to).map_err(io_at(to))?);
        archive.mode(tar::HeaderMode::Deterministic);
        for name in names {
            let path = folder.join(&name);
            archive.append_path_with_name(&path, name).map_err(io_at(&path))?;
        }
        let written = archive.into_inner().and_then(|file| file.metadata());
        Ok(written.map_err(io_at(to))?.len())
    }

    /// Lists a manifest's folder without hidden files, caches and our own results. A virtual environment of Python stays if one of the
    /// `used` files lies in it.
    fn files_below(&self, folder: &Path, used: &BTreeSet<PathBuf>) -> Result<Vec<PathBuf>, ProgramError> {
        let home = self.home.canonicalize().ok();
        let is_left_out = |entry: &DirEntry| {
            let is_used = || used.iter().any(|file| folder.join(file).starts_with(entry.path()));
            if entry.file_type().is_dir() && entry.path().join("pyvenv.cfg").exists() {
                return !is_used();
            }

            let name = entry.file_name().to_string_lossy();
            let is_cache =
                || entry.path().join("CACHEDIR.TAG").exists() || entry.path().canonicalize().ok() == home;
            name.starts_with('.') || name == "__pycache__" || entry.file_type().is_dir() && is_cache()
        };

        let mut names = Vec::new();
        let mut bytes = 0;
        for entry in WalkDir::new(folder).min_depth(1).into_iter().filter_entry(|entry| !is_left_out(entry)) {
            let path = entry.map_err(|error| io_at(folder)(error.into()))?.into_path();
            let Some(file) = path.metadata().ok().filter(|file| file.is_file()) else { continue };

            bytes += file.len();
            names.extend(path.strip_prefix(folder).map(PathBuf::from));
            if names.len() > MAX_FILES || bytes > MAX_BYTES {
                return Err(ProgramError::FolderTooLarge { path: folder.into() });
            }
        }
        Ok(names)
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn io_at(path: &Path) -> impl Fn(io::Error) -> ProgramError {
    move |source| ProgramError::Io { path: path.into(), source }
}

#[cfg(test)]
mod tests;
