//! Sends a request to a suite's program under callgrind, and reads what it has executed.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_callgrind::{Executed, command};
use consensus_bench_owned::Temporary;
use consensus_bench_process::child::{ChildError, ask_within};
use serde::de::DeserializeOwned;

use crate::request::ChildRequest;

const FILE: &str = "counts";

/// The part of a program that is counted.
#[derive(Clone, Copy)]
pub struct CountedPart {
    /// The function within which instructions count.
    pub function: &'static str,
    /// The function at which the count begins anew, if the program forks a process for each run.
    pub forks_after: Option<&'static str>,
}

/// The files that callgrind has written for one request.
pub struct CountFiles {
    part: CountedPart,
    program: PathBuf,
    folder: Temporary,
}

impl CountedPart {
    /// Runs a request, and returns the program's answer with its counts.
    pub fn ask<T: DeserializeOwned>(
        self,
        program: &Path,
        request: &ChildRequest,
        timeout: Duration,
    ) -> Result<(T, CountFiles), ChildError> {
        let folder = Temporary::folder().map_err(|error| failure(program, error.to_string()))?;
        let file =
            folder.path().join(FILE).with_extension(if self.forks_after.is_some() { "%p" } else { "" });

        let answer = ask_within(self.command(program, &file), program, request, timeout)?;
        Ok((answer, CountFiles { part: self, program: program.into(), folder }))
    }

    pub(super) fn command(self, program: &Path, file: &Path) -> Command {
        let options: Vec<String> =
            self.forks_after.iter().map(|name| format!("--zero-before=*{name}*")).collect();
        command(program, self.function, file, &options)
    }

    /// Parses a file of callgrind. Returns `None` if it is incomplete.
    pub(super) fn parse(self, file: &[u8]) -> Option<Executed> {
        Executed::parse(&String::from_utf8_lossy(file), self.function)
    }
}

impl CountFiles {
    /// Returns the counts of the program, or of the process that it has forked, with the file that holds them.
    pub fn read(&self, process: Option<u32>) -> Result<(Executed, Vec<u8>), ChildError> {
        let folder = self.folder.path();
        let path = folder.join(FILE).with_extension(process.map(|id| id.to_string()).unwrap_or_default());
        let file = std::fs::read(path).map_err(|error| {
            failure(
                &self.program,
                format!("no counts were written ({error}); if it is a script, name its binary instead"),
            )
        })?;

        let executed = self.part.parse(&file).ok_or_else(|| {
            failure(
                &self.program,
                format!("callgrind could not write all of its counts to {}", folder.display()),
            )
        })?;
        Ok((executed, file))
    }
}

fn failure(program: &Path, reason: String) -> ChildError {
    ChildError::Failed { program: program.into(), reason }
}
