//! Atomic file writes (write to a temporary file, sync, rename), and reading of result files with errors that name the
//! file, the position and the remedy.

mod name;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind};
use std::path::Path;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::error::Category;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use crate::escape::printable;
use crate::results::{RunResults, SCHEMA_VERSION};
use crate::text::to_utf_8;

pub use consensus_bench_common::files::{
    FileError, Writing, check_writable, has_no_reader, is_standard_output, is_stdout_reserved,
    is_written_into, write_atomically,
};
pub use name::file_name;

/// Returns the 128-bit XXH3 digest, as `xxh128sum` prints it.
pub fn digest(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}

/// Returns the [`digest`] of a file, without holding all of it in memory.
pub fn digest_of_file(path: &Path) -> io::Result<String> {
    let mut hasher = Xxh3::new();
    io::copy(&mut BufReader::with_capacity(1 << 17, File::open(path)?), &mut hasher)?;
    Ok(format!("{:032x}", hasher.digest128()))
}

/// Writes results as JSON, atomically.
///
/// Results that could not be read back are refused; JSON has no infinity, for example. An error now costs less than a
/// baseline that fails to load weeks later.
pub fn write_results(path: &Path, run: &RunResults) -> Result<(), FileError> {
    write_readable_results(path, run)
}

/// Writes anything that is serialized as a results file, with the checks of [`write_results`].
pub(crate) fn write_readable_results(path: &Path, results: &impl Serialize) -> Result<(), FileError> {
    let refused = |reason| FileError::NotReadableBack { path: path.into(), reason };
    let mut bytes = serde_json::to_vec_pretty(results).map_err(|error| refused(error.to_string()))?;
    bytes.push(b'\n');
    parse_results(path, &bytes).map_err(|error| match error {
        FileError::WrongShape { reason, .. } => refused(reason),
        other => refused(other.to_string()),
    })?;
    write_atomically(path, &bytes)
}

/// A kind of file that stores the version of its schema in the field `schema_version`.
#[derive(Clone, Copy, Debug)]
pub struct Document {
    /// The description of the content in error messages, where it follows "invalid".
    pub what: &'static str,
    /// The latest supported version.
    pub version: u32,
}

/// A run's `results.json`.
pub(crate) const RESULTS_DOCUMENT: Document = Document { what: "results of a run", version: SCHEMA_VERSION };
/// The file that the command `receipt` writes.
pub const RECEIPT: Document = Document { what: "receipt", version: 2 };

/// The kinds of file that users pass to the wrong command, each with the fields that identify it and a remedy.
const CONFUSABLE_KINDS: [(Document, [&str; 2], &str); 2] = [
    (
        RESULTS_DOCUMENT,
        ["run_id", "results"],
        "it holds the results of a run; `cargo consensus-bench report FILE` shows them, and \
         `cargo consensus-bench receipt FILE` makes a receipt of them",
    ),
    (RECEIPT, ["digest", "rows"], "it is a receipt; `cargo consensus-bench reproduce FILE` runs it again"),
];

impl Document {
    /// Reads a file of this kind.
    pub fn read<T: DeserializeOwned>(self, path: &Path) -> Result<T, FileError> {
        self.parse(path, &read_bytes(path)?)
    }

    /// Parses the content of such a file. `path` is used in error messages.
    pub fn parse<T: DeserializeOwned>(self, path: &Path, text: &[u8]) -> Result<T, FileError> {
        /// The one field that every version has, to distinguish a later version from a broken file.
        #[derive(Deserialize)]
        struct Version {
            schema_version: u64,
        }
        self.parse_versioned(path, text, |version: Version| version.schema_version)
    }

    /// Reads a file of this kind, and also accepts older files without a version.
    pub fn read_or_older<T: DeserializeOwned>(self, path: &Path) -> Result<T, FileError> {
        #[derive(Deserialize)]
        struct Version {
            #[serde(default)]
            schema_version: u64,
        }
        self.parse_versioned(path, &read_bytes(path)?, |version: Version| version.schema_version)
    }

    fn parse_versioned<V: DeserializeOwned, T: DeserializeOwned>(
        self,
        path: &Path,
        text: &[u8],
        version_in: impl Fn(V) -> u64,
    ) -> Result<T, FileError> {
        let text = to_utf_8(text).map_err(|reason| FileError::NotJson { path: path.into(), reason })?;
        let text = text.as_bytes();
        let unread =
            |error| self.wrong_kind(path, text).unwrap_or_else(|| self.parse_error(path, text, &error));
        let found = version_in(serde_json::from_slice(text).map_err(unread)?);
        if found > u64::from(self.version) {
            // Each kind of file has its own version numbers, so check the kind first.
            let later = FileError::LaterVersion { path: path.into(), found, known: self.version };
            return Err(self.wrong_kind(path, text).unwrap_or(later));
        }
        serde_json::from_slice(text).map_err(unread)
    }

    /// Writes `content` atomically as a file of this kind, adding the field `schema_version`.
    pub fn write<T: Serialize>(self, path: &Path, content: &T) -> Result<(), FileError> {
        #[derive(Serialize)]
        struct Versioned<'a, T> {
            schema_version: u32,
            #[serde(flatten)]
            content: &'a T,
        }
        let versioned = Versioned { schema_version: self.version, content };
        let mut bytes = serde_json::to_vec_pretty(&versioned)
            .map_err(|error| FileError::NotReadableBack { path: path.into(), reason: error.to_string() })?;
        bytes.push(b'\n');
        write_atomically(path, &bytes)
    }

    /// Returns the error for valid JSON with invalid content.
    pub fn wrong(self, path: &Path, reason: impl Into<String>) -> FileError {
        FileError::WrongShape { path: path.into(), what: self.what, reason: reason.into() }
    }

    /// Returns an error if `text` is a file of another known kind.
    pub fn wrong_kind(self, path: &Path, text: &[u8]) -> Option<FileError> {
        let fields: BTreeMap<String, IgnoredAny> = serde_json::from_slice(text).ok()?;
        let (kind, _, remedy) =
            CONFUSABLE_KINDS.iter().find(|(_, own, _)| own.iter().all(|name| fields.contains_key(*name)))?;
        (kind.what != self.what).then(|| self.wrong(path, *remedy))
    }

    fn parse_error(self, path: &Path, text: &[u8], error: &serde_json::Error) -> FileError {
        // The message may quote the file, control characters included.
        let reason = printable(&error.to_string());
        // The parser reports a number that ends in a point or sign as a syntax error, even if the text is truncated
        // there.
        let ends_in_number =
            text.last().is_some_and(|last| b".-+eE".contains(last)) && is_at_end(text, error);
        match error.classify() {
            Category::Syntax if ends_in_number => FileError::CutOff { path: path.into(), reason },
            Category::Eof => FileError::CutOff { path: path.into(), reason },
            Category::Syntax | Category::Io => FileError::NotJson { path: path.into(), reason },
            Category::Data => self.wrong(path, reason),
        }
    }
}

fn is_at_end(text: &[u8], error: &serde_json::Error) -> bool {
    let last_line = text.rsplit(|&byte| byte == b'\n').next().unwrap_or_default();
    let lines = text.iter().filter(|&&byte| byte == b'\n').count() + 1;
    error.line() == lines && error.column() >= last_line.len()
}

fn read_bytes(path: &Path) -> Result<Vec<u8>, FileError> {
    std::fs::read(path).map_err(|source| match source.kind() {
        ErrorKind::NotFound => FileError::Missing { path: path.into() },
        _ => FileError::Unreadable { path: path.into(), source },
    })
}

/// Reads the results of a run.
pub fn read_results(path: &Path) -> Result<RunResults, FileError> {
    RESULTS_DOCUMENT.read(path)
}

/// Parses the results of a run. `path` is used in error messages.
pub fn parse_results(path: &Path, text: &[u8]) -> Result<RunResults, FileError> {
    RESULTS_DOCUMENT.parse(path, text)
}

/// The stored run that tests start from, and that later versions must still read.
pub const SAMPLE: &[u8] = include_bytes!("../results-v1.json");

/// Returns the run in [`SAMPLE`], for tests.
#[expect(clippy::expect_used, reason = "a test reads the sample")]
pub fn sample_run() -> RunResults {
    parse_results(Path::new("sample"), SAMPLE).expect("the sample is valid")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::results::{Metric, Outcome};
    use crate::text::as_saved;

    fn sample() -> RunResults {
        parse_results(Path::new("sample.json"), SAMPLE).unwrap()
    }

    fn error_of(text: &str) -> String {
        let error = parse_results(Path::new("r.json"), text.as_bytes()).unwrap_err().to_string();
        assert_eq!(error.lines().count(), 1, "{error}");
        error
    }

    #[test]
    fn errors_say_which_file_where_and_what_to_do() {
        let text = String::from_utf8(SAMPLE.to_vec()).unwrap();
        for (broken, expected) in [
            ("", "r.json: truncated (EOF while parsing a value at line 1 column 0); measure again"),
            (&text[..text.len() / 2], "r.json: truncated (EOF while parsing"),
            ("{\"run_id\": 1.", "r.json: truncated (invalid number at line 1 column 13"),
            ("{\"run_id\": 1.}", "r.json: not JSON: invalid number"),
            ("hello", "r.json: not JSON: expected value at line 1 column 1"),
            ("nonsense", "r.json: not JSON: expected ident at line 1 column 2"),
            ("[]", "r.json: invalid results of a run: "),
            ("{}", "r.json: invalid results of a run: missing field `schema_version` at line 1 column 2"),
            (
                "{\"schema_version\": 1}",
                "r.json: invalid results of a run: missing field `run_id` at line 1 column 21",
            ),
            (
                &text.replace("\"schema_version\": 1", "\"schema_version\": 7"),
                "r.json: written by a later version (schema 7, this one reads up to 3): update consensus-bench",
            ),
            (
                &text.replace("\"status\": \"completed\"", "\"status\": \"com\\npleted\""),
                "unknown variant `com pleted`",
            ),
        ] {
            let error = error_of(broken);
            assert!(error.contains(expected), "{error}");
        }
        let missing = read_results(Path::new("/nowhere/r.json")).unwrap_err().to_string();
        assert_eq!(missing, "/nowhere/r.json: there is no such file");
    }

    #[test]
    fn results_read_the_same_however_they_were_saved() {
        for (how, bytes) in as_saved(std::str::from_utf8(SAMPLE).unwrap()) {
            assert_eq!(parse_results(Path::new("r.json"), &bytes).unwrap(), sample(), "{how}");
        }
        let damaged = parse_results(Path::new("r.json"), b"\xFF\xFE{\0}").unwrap_err().to_string();
        assert!(damaged.starts_with("r.json: not JSON: line 1 is not text in UTF-16LE: save"), "{damaged}");
    }

    #[test]
    fn non_finite_numbers_are_refused_before_writing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("results.json");
        let mut results = sample();
        results.results[0].metrics[0].value = f64::NAN;
        let error = write_results(&path, &results).unwrap_err().to_string();
        assert!(
            error.contains("not written, because it could not be read back: invalid type: null"),
            "{error}"
        );
        assert!(!path.exists());
    }

    fn finite() -> impl Strategy<Value = f64> {
        use proptest::num::f64::{NEGATIVE, NORMAL, POSITIVE, SUBNORMAL, ZERO};
        POSITIVE | NEGATIVE | NORMAL | SUBNORMAL | ZERO
    }

    fn outcome() -> impl Strategy<Value = Outcome> {
        prop_oneof![
            Just(Outcome::Completed),
            Just(Outcome::Interrupted),
            any::<String>().prop_map(|reason| Outcome::Failed { reason }),
            Just(Outcome::Unsafe),
        ]
    }

    proptest! {
        #[test]
        fn a_results_file_reads_back_as_it_was_written(
            strings in proptest::array::uniform4(any::<String>()),
            numbers in proptest::collection::vec((finite(), proptest::option::of(finite()), any::<u64>()), 0..20),
            outcome in outcome(),
        ) {
            let mut results = sample();
            let [run_id, command, setting, violation] = strings;
            results.run_id = run_id;
            results.manifest.command = vec![command];
            let result = &mut results.results[0];
            result.outcome = outcome;
            result.safety.violations = vec![violation];
            result.settings = [(setting, numbers.first().map_or(0.0, |number| number.0))].into();
            let like = result.metrics[0].clone();
            result.metrics = numbers
                .into_iter()
                .map(|(value, lower, n)| Metric { value, lower, upper: lower, n, ..like.clone() })
                .collect();

            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("results.json");
            write_results(&path, &results).unwrap();
            prop_assert_eq!(read_results(&path).unwrap(), results);
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            parse_results(Path::new("r.json"), &bytes).ok();
        }

        #[test]
        fn a_file_cut_anywhere_is_an_error(share in 0.0f64..1.0) {
            // All but the closing brace and the line break after it.
            let cut = (share * (SAMPLE.len() - 2) as f64) as usize;
            let error = parse_results(Path::new("r.json"), &SAMPLE[..cut]).unwrap_err();
            // A cut inside a number may be reported as invalid JSON.
            let is_told = matches!(error, FileError::CutOff { .. } | FileError::NotJson { .. });
            prop_assert!(is_told, "{}", error);
        }

        #[test]
        fn a_damaged_file_never_makes_the_reader_panic(at in 0..SAMPLE.len(), byte in any::<u8>()) {
            let mut bytes = SAMPLE.to_vec();
            bytes[at] = byte;
            parse_results(Path::new("r.json"), &bytes).ok();
        }
    }
}
