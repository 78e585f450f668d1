//! Finds changed sources that gave the base's program. A comparison says nothing about them: either the program does not
//! contain them, or cargo has not built it again, as in a target folder that two checkouts share.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use consensus_bench_data::results::RunResults;
use consensus_bench_store::changed_sources;

/// A change of the sources between two runs.
pub(crate) struct SourceChange {
    /// The files that differ. There are none if this clone lacks one of the commits.
    files: Vec<PathBuf>,
    /// Whether cargo may have missed the change.
    pub(crate) may_be_missed: bool,
}

impl SourceChange {
    /// Returns the change from the sources of a run to those of another, or without one to those of this program. Returns
    /// `None` if no change is known.
    pub(crate) fn between(base: &RunResults, head: Option<&RunResults>) -> Option<SourceChange> {
        let commit = base.manifest.commit.as_deref()?;
        let Some(head) = head else { return SourceChange::since(commit, base.started_unix_s as i64) };
        let other = head.manifest.commit.as_deref()?;
        // Uncommitted changes are not recorded.
        if commit == other || commit.ends_with('+') || other.ends_with('+') {
            return None;
        }
        let files = changed_sources(commit, Some(other));
        files
            .as_ref()
            .is_none_or(|files| !files.is_empty())
            .then(|| SourceChange { files: files.unwrap_or_default(), may_be_missed: true })
    }

    fn since(commit: &str, started_s: i64) -> Option<SourceChange> {
        let is_older = |file: &Path| !file.metadata().is_ok_and(|file| file.mtime() > started_s);
        let is_program_older = is_older(&std::env::current_exe().ok()?);
        let Some(mut files) = changed_sources(commit.trim_end_matches('+'), None) else {
            let is_other = consensus_bench_store::git_commit().is_some_and(|now| now != commit);
            return is_other.then_some(SourceChange { files: Vec::new(), may_be_missed: is_program_older });
        };
        if commit.ends_with('+') {
            files.retain(|file| file.metadata().is_ok_and(|file| file.ctime() > started_s));
        }
        // Cargo sees every file that is newer than the base's program.
        let may_be_missed = is_program_older && files.iter().any(|file| is_older(file));
        (!files.is_empty()).then_some(SourceChange { files, may_be_missed })
    }

    /// Returns the reason why the change is not judged, with the remedy.
    pub(crate) fn reason(&self) -> String {
        let what = match self.files.first().and_then(|file| file.file_name()) {
            Some(name) if self.files.len() > 1 => format!("{} and other files have", name.display()),
            Some(name) => format!("{} has", name.display()),
            None => "the commit has".into(),
        };
        let why = match self.may_be_missed {
            true => {
                "cargo may have reused an older build; give each checkout a target folder of its own and one CONSENSUS_BENCH_HOME, or `touch` the changed files, and build again"
            }
            false => "it does not contain the change, which may be a test or need a cargo feature",
        };
        format!("{what} changed, but the head's program is the base's: {why}")
    }
}
