//! `consensus-bench compare`: compares two runs or baselines, a run with the committed counts, two programs, or two
//! protocols.

use std::path::Path;
use std::time::Duration;

use clap::{Arg, Args};
use consensus_bench_baseline::{RecordedSide, RerunOptions, USUAL_BUDGET, answer};
use consensus_bench_compare::{ExactChange, compare_rows_exact, other_settings, row_of};
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::metric::Key;
use consensus_bench_data::plan::Plans;
use consensus_bench_data::results::Better;
use consensus_bench_data::row::{Row, RowOfRun};
use consensus_bench_gate::gate::output::OutputFormat;
use consensus_bench_gate::gate::{Programs, count_named};
use consensus_bench_load::interrupt;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, unless_interrupted};
use consensus_bench_process::output::{note, say};
use consensus_bench_run::run::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{EXACT_BASELINE, Store, StoreError};
use protocol_core::Operation;

use super::failure::Failure;
use super::gate::{ChosenCluster, Judging};
use super::{Format, step_line, store, values};

const RUNS_HEADING: &str = "For runs and baselines";
const OTHERS_HEADING: &str = "For programs and protocols";

#[derive(Args)]
#[command(mut_args = assign_heading)]
pub(super) struct Compare {
    /// A baseline, a run id, `latest` (the newest run; after `cargo bench`, its last target), the path of a run,
    /// `exact` for the committed virtual-time counts, the path of a build of this program, or a protocol
    #[arg(value_name = "BASE")]
    pub(super) a: String,
    /// The side to compare with the base, of the same kind
    #[arg(value_name = "HEAD")]
    pub(super) b: String,
    /// Exits with 3 if anything is worse, and otherwise with 5 if a row of the head could not be compared
    #[arg(long, help_heading = RUNS_HEADING)]
    fail_on_regression: bool,
    /// Time for the first interleaved comparison of all rows, as in 30s or 5m; by default 2 minutes. Blocks are
    /// shortened to fit, down to a minimum. With 0s, nothing is rerun
    #[arg(long, value_name = "TIME", value_parser = values::time, help_heading = RUNS_HEADING)]
    budget: Option<Duration>,
    /// Slows down commits of the second side by this share, for studies
    #[arg(long, hide = true, value_name = "SHARE", help_heading = RUNS_HEADING)]
    plant: Option<f64>,
    #[command(flatten)]
    cluster: ChosenCluster,
    #[command(flatten)]
    pub(super) judging: Judging,
}

/// Moves the flags shared with the gate under the help heading of the operands that they apply to.
fn assign_heading(flag: Arg) -> Arg {
    if flag.get_id() == "format" {
        flag.help("Output format; markdown and junit are only for programs and protocols")
    } else if flag.get_id() == "verbose" {
        flag.help("Also shows all stored numbers of runs and baselines, or every changed value of programs and protocols")
    } else if flag.is_positional() || flag.get_help_heading() == Some(RUNS_HEADING) {
        flag
    } else {
        flag.help_heading(OTHERS_HEADING)
    }
}

/// The kind of an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperandKind {
    /// Stored results. An unknown name also has this kind, because the store's error lists the names that exist.
    Run,
    Program,
    Protocol,
}

impl OperandKind {
    /// Classifies an operand. Stored results take precedence over a protocol of the same name, and over the executable
    /// bit of their file.
    fn classify(operand: &str, store: &Store, is_protocol: impl Fn(&str) -> bool) -> OperandKind {
        let is_unknown = || matches!(store.load(operand), Err(StoreError::UnknownReference { .. }));
        if operand == EXACT_BASELINE {
            OperandKind::Run
        } else if is_executable(Path::new(operand)) && store.load(operand).is_err() {
            OperandKind::Program
        } else if is_protocol(operand) && is_unknown() {
            OperandKind::Protocol
        } else {
            OperandKind::Run
        }
    }

    fn name(self) -> &'static str {
        match self {
            OperandKind::Run => "runs and baselines",
            OperandKind::Program => "programs",
            OperandKind::Protocol => "protocols",
        }
    }
}

/// Returns whether `path` is an executable file. JSON files never count, because some file systems mark every file as
/// executable.
fn is_executable(path: &Path) -> bool {
    #[cfg(unix)]
    let may_run = path.metadata().is_ok_and(|file| std::os::unix::fs::MetadataExt::mode(&file) & 0o111 != 0);
    #[cfg(not(unix))]
    let may_run = path.extension().is_some_and(|extension| extension == std::env::consts::EXE_EXTENSION);
    may_run && path.is_file() && path.extension().is_none_or(|extension| extension != "json")
}

impl Compare {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let (store, judging) = (store(), &self.judging);
        match self.kind(&store, |name| suite.get(name).is_ok())? {
            OperandKind::Run => self.compare_runs(suite, store),
            OperandKind::Program => {
                let programs = Programs { base: self.a.clone().into(), head: self.b.clone().into() };
                judging.of_programs(&suite.select(&judging.protocol)?, &programs, self.cluster)
            }
            OperandKind::Protocol => {
                judging.of_named([suite.get(&self.a)?, suite.get(&self.b)?], self.cluster)
            }
        }
    }

    /// Returns the kind of both operands. Fails if their kinds differ, or if a flag does not apply to that kind.
    pub(super) fn kind(
        &self,
        store: &Store,
        is_protocol: impl Fn(&str) -> bool,
    ) -> Result<OperandKind, Failure> {
        let (a, b) = (&self.a, &self.b);
        let mixed = |one: &str, is: &str, other: &str| {
            format!(
                "`{one}` is {is}, but `{other}` is not: compare two runs or baselines, two programs, or two protocols"
            )
        };
        let kind = match (
            OperandKind::classify(a, store, &is_protocol),
            OperandKind::classify(b, store, &is_protocol),
        ) {
            (first, second) if first == second => first,
            (OperandKind::Program, _) => return Err(Failure::usage(mixed(a, "an executable program", b))),
            (_, OperandKind::Program) => return Err(Failure::usage(mixed(b, "an executable program", a))),
            // The other operand may be a baseline that was never saved, which scripts detect by the exit code.
            (OperandKind::Protocol, _) => return Err(Failure::baseline(mixed(a, "a protocol", b))),
            _ => return Err(Failure::baseline(mixed(b, "a protocol", a))),
        };
        match self.inapplicable_flag(kind) {
            Some(flag) => {
                Err(Failure::usage(format!("`--{flag}` does not apply to {}: leave it out", kind.name())))
            }
            None => Ok(kind),
        }
    }

    /// Returns the first given flag that does not apply to this kind of operand.
    fn inapplicable_flag(&self, kind: OperandKind) -> Option<&'static str> {
        let format = self.judging.format;
        let mut flags = Vec::new();
        if kind == OperandKind::Run {
            flags.extend(self.judging.given());
            flags.extend([
                ("network", self.cluster.network.is_some()),
                ("storage", self.cluster.storage.is_some()),
            ]);
            flags.push(("format markdown", format == OutputFormat::Markdown));
            flags.push(("format junit", format == OutputFormat::Junit));
        } else {
            flags.extend([
                ("fail-on-regression", self.fail_on_regression),
                ("budget", self.budget.is_some()),
                ("plant", self.plant.is_some()),
                ("protocol", kind == OperandKind::Protocol && !self.judging.protocol.is_empty()),
            ]);
        }
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }

    fn format(&self) -> Format {
        if self.judging.format == OutputFormat::Json { Format::Json } else { Format::Text }
    }

    fn compare_runs(&self, suite: &Suite, store: Store) -> Result<u8, Failure> {
        if self.a == EXACT_BASELINE {
            return self.compare_with_exact(suite, &store);
        }
        if self.b == EXACT_BASELINE {
            let other = &self.a;
            return Err(Failure::usage(format!("name the committed counts first: `compare exact {other}`")));
        }
        let (a, b) = (store.locate(&self.a)?.0, store.locate(&self.b)?.0);
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose what was measured: {error}");
        }
        let line = step_line();
        let known = |name: &str| Some(suite.get(name).ok()?.protocol.descriptor());
        let how = RerunOptions {
            store: &store,
            known: &known,
            budget: self.budget.unwrap_or(USUAL_BUDGET),
            planted: self.plant,
            overrides: Default::default(),
        };
        let sides = [(&a, &self.a), (&b, &self.b)]
            .map(|(recorded, name)| RecordedSide { recorded, reference: Some(name) });
        let mut answer =
            answer(sides, &[], &how, |text| note!("{text}"), |step| line.set_message(step.to_string()))?;
        line.finish_and_clear();
        match self.format() {
            Format::Text => answer
                .notes
                .extend((!self.judging.verbose).then(|| "`--verbose` adds the stored numbers.".into())),
            Format::Json => answer.notes.iter().for_each(|note| note!("{note}")),
        }
        let judged = &answer.judged;
        match self.format() {
            Format::Text => say!("{}", answer.shown(self.judging.verbose)),
            Format::Json => say!("{}", serde_json::to_string_pretty(judged)?),
        }
        if let Some(line) =
            judged.not_compared().filter(|_| self.fail_on_regression && !interrupt::requested())
        {
            note!("{line}");
        }
        Ok(unless_interrupted(answer.exit_code(self.fail_on_regression)))
    }

    fn compare_with_exact(&self, suite: &Suite, store: &Store) -> Result<u8, Failure> {
        let (recorded, _) = store.locate(&self.b)?;
        let (committed, built_in) = (store.exact_baseline()?, Plans::of_profile("quick")?);
        let rows = recorded
            .rows()
            .map(|one| (one.row, difference_from_committed(one, &committed, &built_in, suite)));
        // Runs have no counts of workloads.
        let of_runs = committed.metrics().filter(|(_, metric)| count_named(metric).is_none());
        let of_runs = of_runs
            .filter_map(|(row, metric)| Some((row.into(), metric.into(), committed.get(row, metric)?)));
        let comparison = compare_rows_exact(&of_runs.collect(), rows);
        match self.format() {
            Format::Text => say!("{comparison}"),
            Format::Json => say!("{}", serde_json::to_string_pretty(&comparison)?),
        }
        if comparison.compared == 0 && !comparison.rows_new.is_empty() {
            note!(
                "to commit a scenario's counts, add it to `scenarios` in [exact] of ci/policy.toml, and run `baseline exact`"
            );
        }
        let is_suspect = |change: &ExactChange| {
            let of_row = recorded.rows().filter(|one| row_of(one.row) == change.row);
            let key = Key::parse(&change.metric);
            let better = of_row.filter_map(|one| one.row.metric(&key)).map(|metric| metric.better);
            better.into_iter().any(|better| match better {
                Better::Higher => change.new < change.old,
                Better::Lower => change.new > change.old,
                Better::Neither => false,
            })
        };
        let is_whole =
            comparison.refused.is_empty() && comparison.rows_new.is_empty() && comparison.gone.is_empty();
        Ok(match comparison.compared {
            0 => EXIT_BASELINE,
            // One seed can neither show a regression nor rule it out.
            _ if self.fail_on_regression && (!is_whole || comparison.changed.iter().any(is_suspect)) => {
                EXIT_BASELINE
            }
            _ => EXIT_OK,
        })
    }
}

/// Describes how a row's conditions differ from those of its committed counts, or returns `None` if they match. Counts
/// without a recorded task are assumed to come from a built-in scenario.
fn difference_from_committed(
    RowOfRun { run, row }: RowOfRun,
    committed: &ExactValues,
    built_in: &Plans,
    suite: &Suite,
) -> Option<String> {
    let registration = suite.get(&row.protocol).ok();
    let mut usual = registration.map(|one| one.settings.clone()).unwrap_or_default();
    if let Some(task) = committed.task(&row_of(row)) {
        if task != row.task_digest(|name| run.manifest.topologies.get(name).cloned()) {
            return Some("its scenario differs from the scenario of the committed counts".into());
        }
        // The share of reads is part of the task.
        let reads = row.settings.get_key_value(Operation::READ_PERCENT.name);
        usual.extend(reads.map(|(name, &percent)| (name.clone(), percent)));
        return other_settings(row, &usual);
    }
    other_settings(row, &usual).or_else(|| {
        let mut plan = built_in.all.iter().find(|plan| plan.name == row.plan.name)?.clone();
        // Counts of other seeds are committed too, in rows of their own.
        plan.seed = row.plan.seed;
        // A protocol that does not support the scenario's cluster size runs with another size.
        let plan = registration.map_or(plan.clone(), |one| job_of(one, &plan, Limits::default()).plan);
        let expected = Row { plan, ..row.clone() };
        Some(expected.task().difference(&row.task())?.to_string())
    })
}
