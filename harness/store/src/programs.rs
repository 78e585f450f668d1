//! Copies of the programs that measured baselines, so that a comparison can run the base and the head side by side.
//!
//! Each program is stored once for all baselines, named by a digest of its content. It keeps its line tables, so that
//! profiles of both sides name the same functions. A record in the baseline's folder maps each row to its program.
//! Committed baselines contain only numbers, and no programs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::baselines::file_name;
use super::pin_record::Pin;
use super::strip::{Stripped, Symbols};
use super::{BaselineEntry, BaselineLocation, Store};
use consensus_bench_data::files::{Document, FileError, digest_of_file, write_atomically};
use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_data::text::parse_age;
use consensus_bench_owned::{Proof, Temporary, remove, remove_leftovers};
use consensus_bench_process::child::{ChildError, own_program, query_protocols};

/// The environment variable that limits how long a program is kept after its last use, such as `30d`. Without it, a program
/// stays as long as a baseline refers to it.
const KEEP_PROGRAMS_VARIABLE: &str = "CONSENSUS_BENCH_KEEP_PROGRAMS_FOR";

/// The folder of the programs, within the home folder.
const PROGRAMS_FOLDER: &str = "programs";
/// The name of the record in a baseline's folder. It lacks the extension that row files have.
pub(super) const RECORD_FILE: &str = "kept-programs";
const RECORD_DOCUMENT: Document = Document { what: "record of kept programs", version: 1 };

/// A stored copy of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptProgram {
    /// The digest of the file, which is also the file's name.
    pub(crate) digest: String,
    /// Size of the file.
    pub(crate) size_bytes: u64,
    /// The commit from which it was built, with `+` if the working tree had changes; `None` outside git.
    pub(crate) commit: Option<String>,
    /// The time when it was stored, in seconds since 1970.
    pub(crate) kept_unix_s: u64,
}

/// A copy of a program for a baseline that is being saved. A new file is temporary until a record refers to it.
pub(super) struct ProgramCopy {
    pub(super) program: KeptProgram,
    new_file: Option<Temporary>,
}

impl ProgramCopy {
    /// Keeps the file for good if `record` refers to it.
    pub(super) fn keep_for(self, record: &ProgramRecord) -> std::io::Result<()> {
        let is_needed = record.digests_in_use().any(|digest| *digest == self.program.digest);
        self.new_file.filter(|_| is_needed).map_or(Ok(()), Temporary::keep)
    }
}

/// The list of a baseline's programs.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ProgramRecord {
    schema_version: u32,
    pub(super) programs: Vec<KeptProgram>,
    /// The digest of each row's program, by the name of the row's file.
    rows: BTreeMap<String, String>,
    /// The server or the manifest of each row that has one. Their archives are among the programs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) pins: BTreeMap<String, Pin>,
}

impl Default for ProgramRecord {
    fn default() -> Self {
        ProgramRecord {
            schema_version: RECORD_DOCUMENT.version,
            programs: Vec::new(),
            rows: BTreeMap::new(),
            pins: BTreeMap::new(),
        }
    }
}

/// An error in storing or retrieving a program. The baseline's numbers are not affected.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ProgramError {
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    /// The record can't be read or written.
    #[error(transparent)]
    Record(#[from] FileError),
    /// The program does not respond, so storing it would be useless.
    #[error(transparent)]
    NoAnswer(#[from] ChildError),
    /// The variable does not hold an age.
    #[error(
        "`{KEEP_PROGRAMS_VARIABLE}={text}` is not an age: write a number with its unit, as in 90d or 3months"
    )]
    BadAge { text: String },
    /// The baseline was saved without its program.
    #[error("it was saved without its program; save it again with the build that you want to compare with")]
    NeverKept,
    /// The program was removed or has expired.
    #[error("its program was removed ({}); save it again", path.display())]
    Gone { path: PathBuf },
    /// The program's content no longer matches its digest.
    #[error("its program has changed since it was saved ({}); save it again", path.display())]
    Changed { path: PathBuf },
    /// The program of a run was rebuilt or removed. Unlike a baseline, a run records only its program's path.
    #[error("its program has since been rebuilt or removed ({}); `run --save-baseline NAME` keeps a copy \
        of the program", path.display())]
    BuiltAgain { path: PathBuf },
    /// There is no folder in which to run the programs.
    #[error("can't create a folder for copies of the base and head programs: {reason}")]
    NoStage { reason: String },
    /// The run has no record of its program.
    #[error(
        "there is no record of the program that measured it; `run --save-baseline NAME` keeps a copy of the program"
    )]
    NoNote,
    /// The row has no record of its server or its manifest.
    #[error(
        "its server or manifest was not kept, so both sides would run the present one; `run --save-baseline NAME` \
        keeps it, if it runs on this machine"
    )]
    NotPinned,
    /// A file that the row has run was not kept, and has changed or is gone.
    #[error("{} has changed or is gone since it was saved; restore it, or install it into the manifest's folder, which \
        a baseline keeps", path.display())]
    OutsideChanged { path: PathBuf },
    /// A manifest's folder exceeds what a baseline keeps.
    #[error("{} has over 10,000 files or 500 MB; give the manifest a folder of its own", path.display())]
    FolderTooLarge { path: PathBuf },
    /// The kept server or manifest starts another version than the row has measured.
    #[error(
        "it measured {then}, but what was kept of it now runs {now}; install {then} again, or save the baseline again"
    )]
    OtherVersion { then: String, now: String },
    /// An assistant has asked for the comparison.
    #[error("an assistant can't run a manifest's commands: use the command line")]
    ManifestForbidden,
}

impl ProgramError {
    /// Returns whether a program was stored but can't be used, as opposed to never having been stored.
    pub fn is_of_a_kept_program(&self) -> bool {
        use ProgramError::{Changed, Gone, NoAnswer, OtherVersion, OutsideChanged, Record};
        matches!(
            self,
            Gone { .. }
                | Changed { .. }
                | Record(_)
                | OutsideChanged { .. }
                | OtherVersion { .. }
                | NoAnswer(_)
        )
    }
}

impl Store {
    /// Returns the program that measured a result, which [`Store::load`] found under `reference`.
    pub fn program_of(
        &self,
        reference: &str,
        run: &RunResults,
        row: &ScenarioResult,
    ) -> Result<PathBuf, ProgramError> {
        match self.baseline_folder(reference).is_some() {
            true => self.program_of_row(reference, &file_name(row)),
            false => self.program_of_run(run),
        }
    }

    /// Stores a copy of the program that measured a run, and removes the copies that have expired. Returns `None` if that
    /// fails for a run of built-in scenarios in virtual time, whose counts can be compared without a program.
    pub(super) fn keep_copy(
        &self,
        run: &RunResults,
        program: &Path,
    ) -> Result<Option<ProgramCopy>, ProgramError> {
        match run.results.iter().all(|row| row.scenario.work.is_virtual() && !row.is_own_virtual_work()) {
            // A caller that can't answer requests must not be started again.
            true => Ok(own_program().and_then(|_| self.copy_program(run, program).ok())),
            false => self.copy_program(run, program).map(Some),
        }
    }

    fn copy_program(&self, run: &RunResults, program: &Path) -> Result<ProgramCopy, ProgramError> {
        let age = age_limit(consensus_bench_process::caller::variable(KEEP_PROGRAMS_VARIABLE))?;
        let copy =
            self.add_file(run.manifest.commit.clone(), |path| copy_program_file(program, path, |_| None))?;
        // Run the stored copy, so that a program that can't answer is noticed now.
        query_protocols(&self.program_path(&copy.program.digest))?;
        if let Some(age) = age {
            self.expire_programs(age, &copy.program)?;
        }
        Ok(copy)
    }

    /// Returns the program that measured a row of a local baseline. `row` is the name of the row's file.
    fn program_of_row(&self, baseline: &str, row: &str) -> Result<PathBuf, ProgramError> {
        let record = ProgramRecord::read(&self.local_baselines().join(baseline))?;
        let digest = record.rows.get(row).ok_or(ProgramError::NeverKept)?;
        let path = self.program_path(digest);
        verify_digest(&path, digest)?;
        Ok(path)
    }

    /// Returns the total size of a baseline's programs in bytes. Other baselines may share these programs.
    pub fn size_of_programs(&self, baseline: &BaselineEntry) -> u64 {
        let record = ProgramRecord::read(&baseline.path).unwrap_or_default();
        let there = record.programs.iter().filter(|kept| self.program_path(&kept.digest).is_file());
        there.map(|kept| kept.size_bytes).sum()
    }

    /// Returns the digests of the programs to which local baselines refer.
    fn programs_in_use(&self) -> Result<BTreeSet<String>, ProgramError> {
        let listed = self.list_baselines().map_err(|error| ProgramError::Io {
            path: self.local_baselines(),
            source: std::io::Error::other(error),
        })?;
        let mut in_use = BTreeSet::new();
        for baseline in listed.iter().filter(|baseline| baseline.place == BaselineLocation::Local) {
            in_use.extend(ProgramRecord::read(&baseline.path)?.digests_in_use().cloned());
        }
        Ok(in_use)
    }

    /// Removes the candidates that no baseline refers to. An unreadable record might refer to any, so it stops the removal.
    pub(super) fn remove_unused_programs(&self, candidates: &[KeptProgram]) -> Result<(), ProgramError> {
        if candidates.is_empty() {
            return Ok(());
        }
        let in_use = self.programs_in_use()?;
        let mut unused = candidates.iter().filter(|kept| !in_use.contains(&kept.digest));
        unused.try_for_each(|kept| self.remove_program(&kept.digest))
    }

    /// Removes the programs of baselines that have been unused for longer than `age`, except the one that is being saved.
    fn expire_programs(&self, age: Duration, saved: &KeptProgram) -> Result<(), ProgramError> {
        for digest in self.programs_in_use().unwrap_or_default() {
            let used = self.program_path(&digest).metadata().and_then(|file| file.modified());
            // A time in the future means that the program was just used and the clock was then set back.
            if digest != saved.digest
                && used.is_ok_and(|used| used.elapsed().is_ok_and(|unused| unused > age))
            {
                self.remove_program(&digest)?;
            }
        }
        Ok(())
    }

    /// Removes a program that a baseline's record lists.
    fn remove_program(&self, digest: &str) -> Result<(), ProgramError> {
        let path = self.program_path(digest);
        remove(&path, Proof::Known).map_err(|source| ProgramError::Io { path, source })
    }

    /// Stores a program or an archive atomically, in place of a copy that is damaged. `write` makes it and returns its size.
    pub(super) fn add_file(
        &self,
        commit: Option<String>,
        write: impl FnOnce(&Path) -> Result<u64, ProgramError>,
    ) -> Result<ProgramCopy, ProgramError> {
        let folder = self.programs_folder();
        let io = |source| ProgramError::Io { path: folder.clone(), source };
        fs::create_dir_all(&folder).map_err(io)?;
        // The copy of a killed command must not pass for one that stays.
        remove_leftovers(&folder);
        let aside = Temporary::name_in(&folder).map_err(io)?;
        let size_bytes = write(aside.path())?;
        let digest = digest_of_file(aside.path()).map_err(io)?;
        let path = self.program_path(&digest);
        let new_file = if path.exists() { None } else { Some(Temporary::at(&path).map_err(io)?) };
        if verify_digest(&path, &digest).is_err() {
            File::open(aside.path()).and_then(|file| file.sync_all()).map_err(io)?;
            fs::rename(aside.path(), &path)
                .map_err(|source| ProgramError::Io { path: path.clone(), source })?;
        }
        File::open(&path).and_then(|file| file.set_modified(SystemTime::now())).ok();
        let program = KeptProgram { digest, size_bytes, commit, kept_unix_s: unix_s(SystemTime::now()) };
        Ok(ProgramCopy { program, new_file })
    }

    pub(super) fn programs_folder(&self) -> PathBuf {
        self.home.join(PROGRAMS_FOLDER)
    }

    pub(super) fn program_path(&self, digest: &str) -> PathBuf {
        // The record may have been edited, so the digest must not be able to point outside the folder.
        let name = Path::new(digest).file_name().unwrap_or(OsStr::new("none"));
        self.programs_folder().join(name).with_extension(std::env::consts::EXE_EXTENSION)
    }
}

impl ProgramRecord {
    /// Reads the record in a baseline's folder. Baselines of earlier versions have none, and yield an empty record.
    pub(super) fn read(folder: &Path) -> Result<ProgramRecord, FileError> {
        match RECORD_DOCUMENT.read(&folder.join(RECORD_FILE)) {
            Err(FileError::Missing { .. }) => Ok(ProgramRecord::default()),
            read => read,
        }
    }

    /// Returns whether a file in the baseline's folder is one of its rows.
    pub(super) fn lists(&self, file: &Path) -> bool {
        file.file_name().and_then(OsStr::to_str).is_some_and(|name| self.rows.contains_key(name))
    }

    fn digests_in_use(&self) -> impl Iterator<Item = &String> {
        self.rows.values().chain(self.pins.values().map(|pin| &pin.archive))
    }

    /// Sets the program and the pin of the row with this file name.
    pub(super) fn assign(
        &mut self,
        row: String,
        program: Option<&KeptProgram>,
        pin: Option<(&Pin, &KeptProgram)>,
    ) {
        self.rows.remove(&row);
        self.pins.remove(&row);
        self.rows.extend(program.map(|kept| (row.clone(), kept.digest.clone())));
        self.pins.extend(pin.map(|(pin, _)| (row, pin.clone())));

        for kept in program.into_iter().chain(pin.map(|(_, archive)| archive)) {
            self.programs.retain(|known| known.digest != kept.digest);
            self.programs.push(kept.clone());
        }
    }

    /// Removes and returns the programs that no row refers to any more.
    pub(super) fn take_unused(&mut self) -> Vec<KeptProgram> {
        let in_use: BTreeSet<String> = self.digests_in_use().cloned().collect();
        self.programs.extract_if(.., |known| !in_use.contains(&known.digest)).collect()
    }

    pub(super) fn write(&self, folder: &Path) -> Result<(), FileError> {
        let path = folder.join(RECORD_FILE);
        if self.programs.is_empty() && !path.exists() {
            return Ok(());
        }
        let bytes = serde_json::to_vec_pretty(self)
            .map_err(|error| FileError::NotReadableBack { path: path.clone(), reason: error.to_string() })?;
        write_atomically(&path, &bytes)
    }
}

/// Checks a stored program against its digest. Many rows share a program, so it is read again only after it has
/// changed.
pub(super) fn verify_digest(path: &Path, digest: &str) -> Result<(), ProgramError> {
    static CHECKED: Mutex<BTreeMap<PathBuf, SystemTime>> = Mutex::new(BTreeMap::new());
    let mut checked = CHECKED.lock().unwrap_or_else(PoisonError::into_inner);
    let modified = || path.metadata().and_then(|there| there.modified()).ok();
    if modified().is_some_and(|time| checked.get(path) == Some(&time)) {
        return Ok(());
    }
    let found = digest_of_file(path).map_err(|source| match source.kind() {
        std::io::ErrorKind::NotFound => ProgramError::Gone { path: path.into() },
        _ => ProgramError::Io { path: path.into(), source },
    })?;
    if found != digest {
        return Err(ProgramError::Changed { path: path.into() });
    }
    // An archive, such as the artifact of a CI run, loses the modes of its files.
    #[cfg(unix)]
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).ok();
    // A program expires relative to its last use. Errors are ignored, because a read-only store is still usable.
    File::open(path).and_then(|file| file.set_modified(SystemTime::now())).ok();
    checked.extend(modified().map(|time| (path.into(), time)));
    Ok(())
}

/// Copies a program without its debug sections and symbols, or unchanged if it can't be stripped. Returns the copy's size.
pub fn write_stripped(program: &Path, to: &Path) -> Result<u64, ProgramError> {
    copy_program_file(program, to, |file| Stripped::of(file, Symbols::Removed))
}

/// Copies a program like [`write_stripped`], but keeps the symbols.
pub fn write_with_symbols(program: &Path, to: &Path) -> Result<u64, ProgramError> {
    copy_program_file(program, to, |file| Stripped::of(file, Symbols::Kept))
}

/// Copies what `strip` leaves of a program, or all of it if that returns `None`.
fn copy_program_file(
    program: &Path,
    to: &Path,
    strip: impl Fn(&File) -> Option<Stripped>,
) -> Result<u64, ProgramError> {
    let file = File::open(program).map_err(|source| ProgramError::Io { path: program.into(), source })?;
    let written = match strip(&file) {
        Some(stripped) => stripped.write(&file, to),
        // A copy shares its blocks with the program where the file system can.
        None => fs::copy(program, to),
    };
    written.map_err(|source| ProgramError::Io { path: to.into(), source })
}

fn age_limit(variable: Option<String>) -> Result<Option<Duration>, ProgramError> {
    let Some(text) = variable.filter(|text| !text.is_empty()) else { return Ok(None) };
    parse_age(&text).map(Some).ok_or(ProgramError::BadAge { text })
}

fn unix_s(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}
