//! Tier 1, instructions: counts the instructions (under callgrind) and allocations of a commit and of the harness's hot
//! paths. The counted program is deterministic, so the counts reveal changes of 1 % that a clock cannot.
//!
//! The tier runs the programs of both sides under callgrind. In this repository it counts the package
//! `consensus-bench-instructions` for the commits instead, which includes the hot paths, unless the change reaches only
//! some protocols.
//!
//! Counts depend on the compiler, the C library and the CPU, so the reference is measured on the base, or
//! stored for each machine. The counted commits have one seed, and so get no verdict if the sides behave
//! differently in any workload.

mod layout;
mod program;
mod summary;
mod workloads;

use std::path::Path;
use std::process::Command;
use std::time::Instant;

pub use program::{CountResponse, count_work};
pub use summary::{Per, WorkloadCounts};

use consensus_bench_callgrind::valgrind_version;
use consensus_bench_compare::instructions::{UNKNOWN_INSTRUCTIONS, note_without_valgrind};
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::metric::{Key, TOTAL_INSTRUCTIONS};
use consensus_bench_data::results::Better;
use consensus_bench_explore::check_determinism_of;
use consensus_bench_process::child::{ChildError, output_of};
use consensus_bench_process::exit::EXIT_UNSAFE;
use consensus_bench_run::suite::Suite;

use self::program::{CountRequests, Repeat, TARGET_COUNT_TIME};
use self::summary::ROW_PREFIX;
use crate::error::GateError;
use crate::instructions_error::MANIFEST;
pub use crate::instructions_error::{InstructionsError, NO_VALGRIND};
use crate::options::{BASE, HEAD};
use crate::sides::io_error;
use crate::source::cargo::BUILD_TIMEOUT;
use crate::source::{ALIGN_FUNCTIONS_FLAG, workspace};
use crate::tiers::{Gate, status_after_skipping, violation_report};
use consensus_bench_compare::committed::{ReferenceSource, UnitAndDirection, judge_values};
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{Finding, Omission, Tier, TierReport};

/// The command that writes the committed counts for this machine.
const BASELINE_COMMAND: &str = "cargo consensus-bench baseline instructions";
const PACKAGE: &str = "consensus-bench-instructions";
const WORKLOADS: &str = "instruction-workloads";
const BENCH: &str = "instructions";
/// The prefixes of environment variables that change gungraun's behaviour without appearing in its output.
const GUNGRAUN_VARIABLES: [&str; 2] = ["GUNGRAUN_", "IAI_CALLGRIND_"];

/// Returns whether valgrind has ended a program for an illegal instruction. Everything that is counted has already run
/// without valgrind, so the instruction is not at fault.
fn is_unknown_instruction(error: &GateError) -> bool {
    let (GateError::Instructions(error) | GateError::InstructionsOfBase(error)) = error else { return false };
    matches!(error, InstructionsError::Failed { reason, .. } if reason.contains("SIGILL"))
}

impl Gate<'_> {
    pub(crate) fn instructions(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        if countable_protocols(self.suite).is_empty() {
            let reason = "callgrind counts only this process, and these protocols run in other processes";
            return Ok(TierReport::new(Tier::Instructions).omitted(Omission::Unsupported, reason));
        }
        if !has_valgrind() {
            return Ok(skipped(Omission::NoTool, note_without_valgrind(), policy));
        }
        let workspace = workspace(self.store);
        let is_of_libraries = self.reached.as_ref().is_some_and(|reached| !reached.is_empty());
        let report = match workspace.join(MANIFEST).is_file() && !is_of_libraries {
            true => {
                // Nearly all of this time goes into builds, so it does not count against the budget.
                let started = Instant::now();
                let report = self.instructions_of_package(&workspace, progress);
                self.time.exclude_build(started);
                report
            }
            false => self.instructions_of_programs(progress),
        };
        match report.and_then(|report| self.add_workloads(report, progress)) {
            Err(error) if is_unknown_instruction(&error) => {
                Ok(skipped(Omission::NoTool, UNKNOWN_INSTRUCTIONS.into(), policy))
            }
            report => report,
        }
    }

    /// Judges the workloads of this repository, built from the sources of both sides.
    fn instructions_of_package(
        &mut self,
        workspace: &Path,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let trees = self.sides.check_out()?;
        let (old, reference) = if let Some([base, _]) = &trees {
            progress("counting instructions of the base");
            match measure(base, &self.sides.target(BASE)) {
                Err(error @ InstructionsError::NoBenches { .. }) => {
                    return Ok(skipped(Omission::OldBase, error.to_string(), &self.options.policy));
                }
                counted => (counted.map_err(GateError::InstructionsOfBase)?, ReferenceSource::Base),
            }
        } else {
            match self.store.instructions_baseline()? {
                Some(committed) => (committed, ReferenceSource::Committed(BASELINE_COMMAND)),
                None => return self.nothing_committed(),
            }
        };
        progress("instructions");
        let source = trees.as_ref().map_or(workspace, |[_, head]| head);
        let new = measure(source, &self.sides.target(HEAD));
        self.judge_instructions(old, new, reference, Vec::new())
    }

    /// Judges the protocols of any suite by running the programs of both sides.
    fn instructions_of_programs(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        let built = self.build_programs(progress)?;
        let committed = if built.is_some() { None } else { self.store.instructions_baseline()? };
        if built.is_none() && committed.is_none() {
            return self.nothing_committed();
        }
        let own = std::env::current_exe().map_err(|source| io_error("this program", source))?;
        let head = built.as_ref().map_or(&own, |built| &built.head);
        progress("instructions: measuring the time per commit");
        check_determinism(self.suite)?;
        let mut protocols = countable_protocols(self.suite);
        protocols.retain(|name| self.is_reached(name) || self.reached.as_ref().is_some_and(Vec::is_empty));
        let left = self.time.deadline_for(Tier::Instructions).saturating_duration_since(Instant::now());
        // Each protocol is counted on both sides.
        let each = left / (2 * protocols.len().max(1) as u32);
        let asked = match CountRequests::calibrate(head, &protocols, each) {
            Err(ChildError::Interrupted) => return Err(GateError::Interrupted),
            Err(ChildError::Unsafe { reason }) => {
                return Ok(violation_report(
                    Tier::Instructions,
                    "instructions",
                    reason,
                    &self.options.policy,
                ));
            }
            asked => asked.map_err(InstructionsError::from_part_error)?,
        };
        let count = |asked: &CountRequests, program: &Path, side: &str, repeat: Repeat<'_>| {
            asked.count(program, repeat, |what| progress(&format!("instructions of the {side}: {what}")))
        };
        let (old, reference) = match (committed, &built) {
            (Some(committed), _) => (committed, ReferenceSource::Committed(BASELINE_COMMAND)),
            (None, None) => return self.nothing_committed(),
            (None, Some(built)) => match asked.supported_by(&built.base) {
                Err(ChildError::NotUnderstood { reason, .. }) => {
                    let reason = format!("the base's program can't be counted: {reason}");
                    return Ok(skipped(Omission::OldBase, reason, &self.options.policy));
                }
                known => {
                    let known = known.map_err(InstructionsError::from_part_error);
                    let counted = known.and_then(|known| count(&known, &built.base, BASE, Repeat::Never));
                    (counted.map_err(GateError::InstructionsOfBase)?, ReferenceSource::Base)
                }
            },
        };
        let new = count(&asked, head, HEAD, Repeat::UnlessIn(&old));
        let report = self.judge_instructions(old, new, reference, asked.left_out)?;
        Ok(TierReport {
            status: status_after_skipping(Tier::Instructions, &asked.out_of_time, &self.options.policy),
            ..report
        })
    }

    fn nothing_committed(&self) -> Result<TierReport, GateError> {
        let required = self.options.policy.instructions.required;
        let reason =
            format!("no counts are committed for this machine: pass `--base`, or run `{BASELINE_COMMAND}`");
        self.nothing_to_compare(Tier::Instructions, reason, required)
    }

    fn judge_instructions(
        &mut self,
        old: ExactValues,
        new: Result<ExactValues, InstructionsError>,
        reference: ReferenceSource<'_>,
        mut notes: Vec<String>,
    ) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let new = match new {
            Err(InstructionsError::Unsafe { reason }) => {
                return Ok(violation_report(Tier::Instructions, "instructions", reason, policy));
            }
            counted => counted?,
        };
        // A rule may name a row that this change does not reach.
        if self.reached.is_none() {
            let workloads = policy.listed_workloads()?;
            let protocols = countable_protocols(self.suite);
            let rows: Vec<_> =
                protocols.iter().flat_map(|name| workloads.iter().map(|one| one.row(name))).collect();
            let of_workloads = rows.iter().map(|row| (row.as_str(), TOTAL_INSTRUCTIONS.name()));
            self.check_names(Tier::Instructions, old.metrics().chain(new.metrics()).chain(of_workloads))?;
        }
        let old = self.only_selected(old);
        let new = self.only_selected(new);
        let (judged, findings) = judge(&old, &new, reference, policy);
        notes.extend(layout::note());
        Ok(TierReport { judged, findings, notes, ..TierReport::new(Tier::Instructions) })
    }
}

/// Counts the protocols of the current program, as the tier does for suites without their own workloads.
pub fn measure_suite(suite: &Suite, progress: impl Fn(&str)) -> Result<ExactValues, InstructionsError> {
    let own = std::env::current_exe()
        .map_err(|source| InstructionsError::NotStarted { program: "this program".into(), source })?;
    check_determinism(suite)?;
    CountRequests::calibrate(&own, &countable_protocols(suite), TARGET_COUNT_TIME)
        .map_err(InstructionsError::from_part_error)?
        .count(&own, Repeat::UnlessIn(&ExactValues::default()), progress)
}

/// Refuses a protocol that is not deterministic or could not be checked. Counting itself reports a protocol that can't
/// be launched.
fn check_determinism(suite: &Suite) -> Result<(), InstructionsError> {
    let mut counted = suite.all().iter().filter(|one| !one.protocol.is_program());
    counted.try_for_each(|one| match check_determinism_of(one) {
        Ok(Some(what)) => Err(InstructionsError::not_counted(&one.name, what)),
        Err(error) if one.simulates().is_ok() => {
            Err(InstructionsError::not_counted(&one.name, error.to_string()))
        }
        Ok(None) | Err(_) => Ok(()),
    })
}

/// Returns the protocols whose instructions can be counted.
fn countable_protocols(suite: &Suite) -> Vec<String> {
    suite.all().iter().filter(|one| !one.protocol.is_program()).map(|one| one.name.clone()).collect()
}

/// Judges `new` against `old`. Returns the number of counts judged, and the findings.
pub(crate) fn judge(
    old: &ExactValues,
    new: &ExactValues,
    reference: ReferenceSource<'_>,
    policy: &Policy,
) -> (usize, Vec<Finding>) {
    let known = |_: &str, metric: &str| {
        let unit = Key::parse(metric).quantity().unit;
        Some(UnitAndDirection { unit: unit.into(), better: Better::Lower })
    };
    judge_values(Tier::Instructions, old, new, reference, known, policy)
}

/// Returns whether valgrind can be started.
pub fn has_valgrind() -> bool {
    valgrind_version().is_some()
}

/// Returns the report of the tier if it is skipped, which the policy may forbid.
fn skipped(omission: Omission, reason: String, policy: &Policy) -> TierReport {
    TierReport::new(Tier::Instructions)
        .omitted(omission.unless_required(policy.instructions.required), reason)
}

/// Builds the workloads of the workspace at `source` in the target directory `target`, and counts them.
///
/// Rows are named `instructions/<workload>`. The metrics are `instructions_per_commit`, `allocations_per_commit` and
/// `allocated_bytes_per_commit`, or `…_per_operation` for a hot path. Zeros are kept, because otherwise a first
/// allocation would be reported as a new metric instead of a regression.
pub fn measure(source: &Path, target: &Path) -> Result<ExactValues, InstructionsError> {
    if !source.join(MANIFEST).is_file() {
        return Err(InstructionsError::NoBenches { source_folder: source.into() });
    }
    if !has_valgrind() {
        return Err(InstructionsError::NoValgrind);
    }
    let workloads = run_cargo(source, target, &["run", "--profile", "bench", "--bin", WORKLOADS], &[])?;
    // Flags of gungraun need the `=`: without it the value would be taken for a filter.
    let arguments = ["--", "--output-format=json", "--nosummary=true"];
    let summaries = run_cargo(source, target, &["bench", "--bench", BENCH], &arguments)?;
    summary::values(&workloads, &summaries)
}

/// Runs cargo and returns its standard output.
fn run_cargo(
    source: &Path,
    target: &Path,
    what: &[&str],
    then: &[&str],
) -> Result<String, InstructionsError> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let not_started =
        |source| InstructionsError::NotStarted { program: cargo.to_string_lossy().into_owned(), source };
    // Cargo runs in the source folder, where a relative target directory would resolve differently.
    let target = std::path::absolute(target).map_err(not_started)?;
    let mut command = Command::new(&cargo);
    command.current_dir(source).args(what).args(["--package", PACKAGE, "--quiet"]).args(then);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if GUNGRAUN_VARIABLES.iter().any(|prefix| text.starts_with(prefix)) {
            command.env_remove(&name);
        }
    }
    // Setting `RUSTFLAGS` also overrides the flags in the user's cargo configuration, such as another target CPU.
    command.env("RUSTFLAGS", ALIGN_FUNCTIONS_FLAG).env_remove("CARGO_ENCODED_RUSTFLAGS");
    command.env("CARGO_TARGET_DIR", &target).env("GUNGRAUN_HOME", target.join("gungraun"));
    command.env("CARGO_BUILD_BUILD_DIR", &target).env("CARGO_TERM_COLOR", "never");
    command.envs(layout::env_var());
    let output = output_of(&mut command, BUILD_TIMEOUT).map_err(not_started)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let reason = first_error(&output.stderr.text());
    if output.status.code() == Some(i32::from(EXIT_UNSAFE)) {
        return Err(InstructionsError::Unsafe { reason });
    }
    Err(InstructionsError::Failed {
        command: format!("cargo {} --package {PACKAGE}", what.join(" ")),
        source_folder: source.into(),
        reason,
    })
}

/// Returns the first line of the output that mentions an error, or else the last line.
fn first_error(reported: &str) -> String {
    let mut lines = reported.lines().map(str::trim).filter(|line| !line.is_empty());
    let last = lines.clone().next_back().unwrap_or("it printed nothing");
    lines.find(|line| line.starts_with("error") || line.contains("panicked at")).unwrap_or(last).into()
}

#[cfg(test)]
mod tests {
    use consensus_bench_process::child::QUICK;

    use super::*;

    #[test]
    fn first_error_of_cargo_output_is_shown() {
        let reported = "warning: x\n\nerror: could not compile\nerror: build failed\nbye\n";
        assert_eq!(first_error(reported), "error: could not compile");
        assert_eq!(first_error("one\ntwo\n\n"), "two");
        assert_eq!(first_error(""), "it printed nothing");
    }

    #[test]
    fn only_an_illegal_instruction_is_blamed_on_valgrind() {
        let is_blamed = |signal: &str| {
            let mut shell = Command::new("sh");
            let ended = output_of(shell.args(["-c", &format!("kill -{signal} $$")]), QUICK).unwrap();
            let failed = InstructionsError::Failed {
                command: "valgrind".into(),
                source_folder: "base".into(),
                reason: ended.reason(),
            };
            is_unknown_instruction(&GateError::InstructionsOfBase(failed))
        };
        assert_eq!(["ILL", "KILL"].map(is_blamed), [true, false]);
    }

    #[test]
    fn sources_without_the_benches_are_refused() {
        let empty = tempfile::tempdir().unwrap();
        let error = measure(empty.path(), &empty.path().join("target")).unwrap_err();
        assert!(matches!(error, InstructionsError::NoBenches { .. }));
        assert!(error.to_string().contains("there is no benches/instructions/Cargo.toml: use sources"));
    }

    #[test]
    #[ignore = "needs valgrind, and builds the workspace optimised: minutes"]
    fn two_counts_of_this_workspace_agree() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let count = || measure(&workspace, &workspace.join("target")).unwrap();
        let base = count();
        let head = count();
        assert!(base.get("instructions/raft-rs", "instructions_per_commit").unwrap() > 1_000.0);
        let (_, found) = judge(&base, &head, ReferenceSource::Base, &Policy::shipped().unwrap());
        assert_eq!(found, []);
    }

    /// A process's own `PATH` can't be changed safely while other tests run, so the test starts itself again.
    #[test]
    fn without_valgrind_nothing_is_measured() {
        const AGAIN: &str = "CONSENSUS_BENCH_TEST_WITHOUT_VALGRIND";
        const NAME: &str = "instructions::tests::without_valgrind_nothing_is_measured";
        if std::env::var_os(AGAIN).is_some() {
            let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
            let error = measure(&workspace, &std::env::temp_dir()).unwrap_err();
            assert_eq!(error.to_string(), NO_VALGRIND);
            return;
        }
        let empty = tempfile::tempdir().unwrap();
        let mut again = Command::new(std::env::current_exe().unwrap());
        again.args(["--exact", NAME]).env(AGAIN, "1").env("PATH", empty.path());
        let reported = String::from_utf8(again.output().unwrap().stdout).unwrap();
        assert!(reported.contains("1 passed"), "{reported}");
    }

    #[test]
    fn without_valgrind_the_tier_says_how_to_get_it() {
        let mut policy = Policy::shipped().unwrap();
        for required in [false, true] {
            policy.instructions.required = required;
            let reason = note_without_valgrind();
            assert_eq!(
                skipped(Omission::NoTool, reason.clone(), &policy).omission().unwrap().is_excused(),
                !required
            );
            assert!(reason.contains("apt-get install valgrind") && reason.lines().count() == 1);
        }
    }
}
