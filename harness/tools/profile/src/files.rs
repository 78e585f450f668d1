//! Writes a profile's files into a folder, and finds them again.

use std::io::Read;
use std::path::{Path, PathBuf};

use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_run::runner::RunError;
use consensus_bench_store::Store;
use flate2::Compression;
use flate2::read::GzEncoder;
use thiserror::Error;

use super::difference::sample_weight;
use super::flame_graph::{Labels, difference_graph, flame_graph, legend};
use super::outline::Outline;
use super::owners::{OwnedStacks, Owner, Owners};
use super::{
    Attribution, ComparedCost, FEWEST_SAMPLES, FlameGraphError, FoldedError, FoldedStacks, FunctionCosts,
    HeapProfileError, NO_LINE_TABLES, ProfiledBuild, Samples, SamplingError,
};

/// The name of a profile's folder within its run's folder.
pub const PROFILE_FOLDER: &str = "profile";

const ATTRIBUTION_FILE: &str = "profile.json";
/// The name of the file with the costs of the author's functions, in a profile's folder.
pub(crate) const PLACES_FILE: &str = "places.json";
const PPROF_FILE: &str = "profile.pb";
const FOLDED_FILE: &str = "stacks.folded";
/// The stacks as the flame graph shows them. Earlier profiles lack this file.
const OUTLINE_FILE: &str = "flamegraph.folded";
/// The flame graph of the library alone, which is often too narrow to be read in the whole graph.
pub(crate) const LIBRARY_GRAPH_FILE: &str = "library.svg";
const FLAME_GRAPH_FILE: &str = "flamegraph.svg";

/// An error while taking, writing or reading a profile.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum ProfileError {
    /// The load failed to run.
    #[error(transparent)]
    Run(#[from] RunError),
    #[error(transparent)]
    Sampling(#[from] SamplingError),
    /// Profiling the heap failed.
    #[error(transparent)]
    Heap(#[from] HeapProfileError),
    /// A file could not be written or parsed.
    #[error(transparent)]
    File(#[from] FileError),
    /// The folder cannot be created.
    #[error("{}: can't make this folder: {source}", path.display())]
    Folder { path: PathBuf, source: std::io::Error },
    /// The stacks can't be read.
    #[error("{}: not a file of collapsed stacks: {source}", path.display())]
    Folded { path: PathBuf, source: FoldedError },
    /// The flame graph could not be drawn.
    #[error(transparent)]
    FlameGraph(#[from] FlameGraphError),
    /// There are too few samples for meaningful shares.
    #[error(
        "{what}: {samples} samples in {cpu_s:.2} CPU seconds are too few, {FEWEST_SAMPLES} are needed: profile for \
         longer, or under more load"
    )]
    TooFew {
        what: String,
        samples: u64,
        /// CPU time, in seconds.
        cpu_s: f64,
    },
    /// The reference is neither the path of a profile nor a run that has one.
    #[error(
        "`{reference}` is not a profile: expected a {ATTRIBUTION_FILE}, or a folder or run that has one; \
         `cargo consensus-bench profile SCENARIO PROTOCOL` makes one"
    )]
    Unknown { reference: String },
}

/// A folder with a profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProfileFiles {
    /// The folder.
    pub folder: PathBuf,
}

impl ProfileFiles {
    /// Creates the folder and writes all files of a profile. A profile with too few samples is refused.
    pub fn write(
        folder: &Path,
        samples: &Samples,
        attribution: &Attribution,
    ) -> Result<ProfileFiles, ProfileError> {
        require_enough_samples(attribution, &attribution.name())?;
        std::fs::create_dir_all(folder)
            .map_err(|source| ProfileError::Folder { path: folder.into(), source })?;
        let files = ProfileFiles { folder: folder.into() };
        let folded = FoldedStacks::of(&samples.stacks);
        let title = attribution.name();
        let facts = &attribution.sampling;
        let subtitle = match facts.cpu_s {
            Some(cpu_s) => format!("{} samples of {cpu_s:.2} CPU seconds", facts.samples),
            None => format!("{} samples", facts.samples),
        };
        let owned = OwnedStacks::of(&samples.stacks);
        let has_lines = !samples.disturbed.iter().any(|reason| reason == NO_LINE_TABLES);
        let owners = if has_lines { owned.owners() } else { Owners::default() };
        let outline = Outline::of(&owned);
        let labels =
            Labels { title: &title, subtitle: &format!("{subtitle}: {}", legend(&owners)), unit: "samples" };
        write_atomically(&files.flame_graph(), &flame_graph(&outline, &labels)?)?;
        write_atomically(&files.folder.join(OUTLINE_FILE), outline.folded.text().as_bytes())?;
        if owners.share(Owner::Library) > Some(0.0) {
            let labels = Labels { title: &format!("{title}: the library alone"), ..labels };
            write_atomically(
                &folder.join(LIBRARY_GRAPH_FILE),
                &flame_graph(&Outline::of_library(&owned), &labels)?,
            )?;
        }
        ProfiledBuild::write(folder, owners)?;
        write_atomically(&files.folder.join(PPROF_FILE), &gzip(&samples.encoded))?;
        write_atomically(&files.folder.join(FOLDED_FILE), folded.text().as_bytes())?;
        attribution.write(&files.attribution_path())?;
        Ok(files)
    }

    /// Writes the costs of the author's functions.
    pub fn write_places(&self, places: &FunctionCosts) -> Result<(), ProfileError> {
        Ok(places.write(&self.folder.join(PLACES_FILE))?)
    }

    /// Reads the costs of the author's functions, or returns `None` for an older profile without them.
    pub fn places(&self) -> Result<Option<FunctionCosts>, ProfileError> {
        match FunctionCosts::read(&self.folder.join(PLACES_FILE)) {
            Err(FileError::Missing { .. }) => Ok(None),
            read => Ok(Some(read?)),
        }
    }

    /// Finds a profile by a path (of its `profile.json`, its folder or its run's folder), a run's id, or `latest`.
    /// These are tried in that order.
    pub fn find(reference: &str, store: &Store) -> Result<ProfileFiles, ProfileError> {
        let path = Path::new(reference);
        let in_run = || store.home.join(reference).join(PROFILE_FOLDER);
        let candidates = [
            path.file_name()
                .filter(|name| *name == ATTRIBUTION_FILE)
                .and(path.parent())
                .map(Path::to_path_buf),
            Some(path.to_path_buf()),
            Some(path.join(PROFILE_FOLDER)),
            Store::is_run(reference).then(in_run),
            (reference == "latest")
                .then(|| ProfileFiles::all(store).next())
                .flatten()
                .map(|latest| latest.folder),
        ];
        let found = candidates.into_iter().flatten().find(|folder| folder.join(ATTRIBUTION_FILE).is_file());
        // If the reference is a file with another name, report why it cannot be parsed.
        let file = || path.is_file().then(|| Attribution::read(path));
        match (found, reference.is_empty()) {
            (Some(folder), false) => Ok(ProfileFiles { folder }),
            _ => match file() {
                Some(Err(error)) => Err(error.into()),
                _ => Err(ProfileError::Unknown { reference: reference.into() }),
            },
        }
    }

    /// Returns the profiles of all runs, newest first.
    pub fn all(store: &Store) -> impl Iterator<Item = ProfileFiles> {
        let paths = store.files_of_runs(&Path::new(PROFILE_FOLDER).join(ATTRIBUTION_FILE));
        paths.into_iter().filter_map(|path| Some(ProfileFiles { folder: path.parent()?.into() }))
    }

    /// Draws the difference from an earlier profile as SVG, in the unit of `measured`.
    pub fn draw_difference(
        &self,
        before: &ProfileFiles,
        measured: ComparedCost,
    ) -> Result<Vec<u8>, ProfileError> {
        let has_outlines = [before, self].iter().all(|files| files.folder.join(OUTLINE_FILE).is_file());
        let file = if has_outlines { OUTLINE_FILE } else { FOLDED_FILE };
        let weighed = |files: &ProfileFiles| -> Result<FoldedStacks, ProfileError> {
            Ok(files.read_stacks(file)?.scaled(sample_weight(&files.attribution()?, measured)))
        };
        let from = before.attribution()?.name();
        let to = self.attribution()?.name();
        let title = if from == to { to } else { format!("from {from} to {to}") };
        let labels = Labels {
            title: &title,
            subtitle: "widths from the second profile; red grew, blue shrank",
            unit: match measured {
                ComparedCost::NsPerCommit => "ns per 1,000 commits",
                ComparedCost::Share => "ppm of the CPU time",
            },
        };
        Ok(difference_graph(&weighed(before)?, &weighed(self)?, &labels)?)
    }

    /// Reads the profile's numbers. Fails if they are based on too few samples.
    pub fn attribution(&self) -> Result<Attribution, ProfileError> {
        let path = self.attribution_path();
        let attribution = Attribution::read(&path)?;
        require_enough_samples(&attribution, &path.display().to_string())?;
        Ok(attribution)
    }

    /// Reads the collapsed stacks.
    pub fn folded(&self) -> Result<FoldedStacks, ProfileError> {
        self.read_stacks(FOLDED_FILE)
    }

    fn read_stacks(&self, file: &str) -> Result<FoldedStacks, ProfileError> {
        let path = self.folder.join(file);
        let text = std::fs::read_to_string(&path).map_err(|source| match source.kind() {
            std::io::ErrorKind::NotFound => FileError::Missing { path: path.clone() },
            _ => FileError::Unreadable { path: path.clone(), source },
        })?;
        FoldedStacks::parse(&text).map_err(|source| ProfileError::Folded { path, source })
    }

    /// Returns the path of `profile.json`.
    pub(crate) fn attribution_path(&self) -> PathBuf {
        self.folder.join(ATTRIBUTION_FILE)
    }

    /// Returns the path of the flame graph.
    pub fn flame_graph(&self) -> PathBuf {
        self.folder.join(FLAME_GRAPH_FILE)
    }

    /// Returns the names of all files, as one line.
    pub fn names() -> String {
        [ATTRIBUTION_FILE, PPROF_FILE, FOLDED_FILE, FLAME_GRAPH_FILE].join(", ")
    }
}

/// Compresses bytes with gzip, as pprof's file format requires.
fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    // Neither reading nor writing memory can fail.
    GzEncoder::new(bytes, Compression::default()).read_to_end(&mut compressed).ok();
    compressed
}

fn require_enough_samples(attribution: &Attribution, what: &str) -> Result<(), ProfileError> {
    let facts = &attribution.sampling;
    if facts.samples >= FEWEST_SAMPLES {
        return Ok(());
    }
    Err(ProfileError::TooFew { what: what.into(), samples: facts.samples, cpu_s: facts.cpu_s.unwrap_or(0.0) })
}

#[cfg(test)]
mod tests {
    use super::super::{Frame, ProfiledWorkload, Stack, attribute};
    use super::*;

    fn samples(count: u64) -> Samples {
        let frame = Frame { function: "raft::step".into(), file: String::new() };
        Samples {
            stacks: vec![Stack { thread: "cluster".into(), frames: vec![frame], samples: count }],
            asked_per_s: 997.0,
            cpu_s: Some(1.0),
            wall_s: 1.0,
            encoded: b"pb".to_vec(),
            ..Samples::default()
        }
    }

    fn write(folder: &Path, count: u64) -> Result<ProfileFiles, ProfileError> {
        let samples = samples(count);
        ProfileFiles::write(folder, &samples, &attribute(&samples, ProfiledWorkload::default(), None))
    }

    #[test]
    fn a_profile_is_found_by_its_file_its_folder_its_run_and_as_the_latest() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: "x".into() };
        let run = store.create_run("profile").unwrap();
        let folder = run.path.join(PROFILE_FOLDER);
        let files = write(&folder, 300).unwrap();
        // A later run without a profile is skipped.
        store.create_run("run").unwrap();
        for reference in [
            files.attribution_path().display().to_string(),
            folder.display().to_string(),
            run.path.display().to_string(),
            run.id,
            "latest".into(),
        ] {
            assert_eq!(ProfileFiles::find(&reference, &store).unwrap(), files, "{reference}");
        }
        assert_eq!(files.folded().unwrap().samples(), 300);
        assert_eq!(files.attribution().unwrap().sampling.samples, 300);
        for name in ProfileFiles::names().split(", ") {
            assert!(folder.join(name).is_file(), "{name}");
        }
        let mut encoded = Vec::new();
        let file = std::fs::File::open(folder.join(PPROF_FILE)).unwrap();
        flate2::read::GzDecoder::new(file).read_to_end(&mut encoded).unwrap();
        assert_eq!(encoded, b"pb");
    }

    #[test]
    fn invalid_profile_reference_gives_a_one_line_error() {
        let home = tempfile::tempdir().unwrap();
        let store = Store { home: home.path().into(), committed: None, fingerprint: "x".into() };
        let text = home.path().join("notes.txt");
        std::fs::write(&text, "hello").unwrap();
        for (reference, expected) in [
            ("", "`` is not a profile"),
            ("latest", "`latest` is not a profile"),
            ("nowhere", "or a folder or run that has one"),
            (text.to_str().unwrap(), "notes.txt: not JSON"),
        ] {
            let error = ProfileFiles::find(reference, &store).unwrap_err().to_string();
            assert!(error.contains(expected) && error.lines().count() == 1, "{error}");
        }
        let few = write(&home.path().join("few"), 12).unwrap_err().to_string();
        assert!(few.contains("12 samples in 1.00 CPU seconds are too few, 100 are needed"), "{few}");
        assert!(!home.path().join("few").exists());
    }
}
