//! Makes every tier measure the head's build. Some tiers run in the gate's own process, and the program that was started may
//! have other features or older sources. The gate then builds the head, and lets that program judge in its place.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use consensus_bench_data::escape::as_typed;
use consensus_bench_process::caller::variable;
use consensus_bench_process::child::{ChildError, query_protocols};
use consensus_bench_process::output::{note, use_build_command};
use consensus_bench_process::printed;
use consensus_bench_store::Store;

use crate::error::GateError;
use crate::manifests;
use crate::options::{GateOptions, HEAD};
use crate::sides::{Checkouts, identity_of, io_error};
use crate::source::SourceError;
use crate::source::metadata::has_graph_flags;
use consensus_bench_compare::policy::BuildPolicy;

/// The variable that tells a program that it is the build of this commit.
const VARIABLE: &str = "CONSENSUS_BENCH_BUILT_FROM";
/// The name that stands for the commit outside git.
const NO_COMMIT: &str = "the working tree";
/// The arguments of a build that choose more than one program.
const SELECTIONS: [&str; 5] = ["--bins", "--lib", "--workspace", "--all", "--all-targets"];

/// The head's program, which is not the running one.
pub(crate) struct HeadBuild {
    program: PathBuf,
    commit: String,
    arguments: Vec<String>,
}

impl HeadBuild {
    /// Builds the head, and returns its program unless that is the running one.
    pub(crate) fn unless_running(
        sides: &mut Checkouts<'_>,
        options: &GateOptions,
        progress: &impl Fn(&str),
    ) -> Result<Option<HeadBuild>, GateError> {
        let commit = sides.commits.describe_head().commit;
        if manifests::cover_all(&options.protocols) {
            return Ok(None);
        }
        if !sides.knows_build() {
            sides.notes.extend(commit.map(|_| {
                "the workspace does not have the program that was started, so that is judged as it is, and need not be built from \
                 the head; [build] in the policy names the head's program"
                    .into()
            }));
            return Ok(None);
        }
        let commit = commit.unwrap_or(NO_COMMIT.into());
        let build = sides.build_of(HEAD).clone();
        if has_graph_flags(&build.arguments) {
            use_build_command(run_command(&build));
        }
        sides.note_edited_lock_file();
        match variable(VARIABLE) {
            Some(built_from) if built_from == commit => return Ok(None),
            Some(_) => {
                return Err(does_not_build("the working tree changed during its build; run the gate again"));
            }
            None => {}
        }
        // A build replaces the file.
        let running = std::env::current_exe().ok().and_then(|program| identity_of(&program));
        let program = sides.build_head_to_judge(progress)?;
        if identity_of(&program) == running {
            return Ok(None);
        }
        match query_protocols(&program) {
            Ok(_) => Ok(Some(HeadBuild { program, commit, arguments: build.arguments })),
            Err(ChildError::Interrupted) => Err(GateError::Interrupted),
            Err(error) => Err(does_not_build(&format!(
                "`{}` must run `consensus_bench::cli::main`, but {}",
                build.program,
                error.reason()
            ))),
        }
    }

    /// Replaces this process by the head's program, with the same arguments. Returns only on failure.
    pub(crate) fn take_over(self, store: &Store) -> GateError {
        let build: String =
            self.arguments.iter().map(|argument| format!(" {}", as_typed(argument))).collect();
        note!("the gate goes on in the head's build, `cargo build --release{build}`");
        printed::restore();
        let mut arguments = std::env::args_os();
        let mut command = Command::new(&self.program);
        // Hints name the program as it was called, and the home would otherwise follow the program's folder.
        command.arg0(arguments.next().unwrap_or_default()).args(arguments);
        command.env(VARIABLE, &self.commit).env("CONSENSUS_BENCH_HOME", &store.home);
        io_error(&self.program, command.exec())
    }
}

fn does_not_build(output: &str) -> GateError {
    SourceError::Build { name: HEAD.into(), output: output.into() }.into()
}

/// Returns the command that starts the program of a build.
fn run_command(build: &BuildPolicy) -> String {
    let mut words = vec!["cargo run --release".to_string()];
    let mut arguments = build.arguments.iter();
    while let Some(argument) = arguments.next() {
        if argument == "--bin" {
            arguments.next();
        } else if !SELECTIONS.contains(&argument.as_str()) && !argument.starts_with("--bin=") {
            words.push(as_typed(argument));
        }
    }
    format!("{} --bin {} --", words.join(" "), as_typed(&build.program))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_of_a_build_runs_its_one_program() {
        let arguments = ["-p", "a", "--bin", "b", "--bins", "--features", "c d"].map(String::from).into();
        assert_eq!(
            run_command(&BuildPolicy { arguments, program: "b".into() }),
            "cargo run --release -p a --features 'c d' --bin b --"
        );
    }
}
