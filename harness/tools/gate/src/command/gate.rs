//! `consensus-bench gate`, and `compare` for programs and protocols. Both give a verdict on a change and an exit code.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use crate::{
    Choice, Ended, GateError, GateOptions, Programs, compare_programs, compare_protocols, hang_report,
    run_gate_as_head,
};
use clap::builder::{EnumValueParser, StringValueParser};
use clap::{Args, ValueEnum};
use consensus_bench_compare::benchmark::{COMMIT, split_row};
use consensus_bench_compare::verdict::{Demands, Objection, Report, Tier};
use consensus_bench_compare::view;
use consensus_bench_compare::view::format::{OutputFormat, render, write};
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::machine;
use consensus_bench_data::scenario::{
    self, Scenario, ScenarioError, Scenarios, StorageConfig, TransportKind,
};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{StepLine, Steps};
use consensus_bench_owned::{Proof, remove};
use consensus_bench_process::output::{note, report_error, say, with_own_command};
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_store::{Store, git_commit};
use consensus_bench_table::distinct;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{help, step_line, store, values};
use consensus_bench_compare::policy::{Shard, workspace_policy};
use consensus_bench_explore::with_watchdog;
use consensus_bench_process::exit::record_violation;
use consensus_bench_profile::stack_of_thread;
use consensus_bench_run::place::{is_program, typed_arguments};

/// The scenario whose cluster and clients are used to compare two protocols.
const COMPARISON_SCENARIO: &str = "high_load";

/// The arguments of `gate`.
#[derive(Args)]
pub struct Gate {
    /// Tiers to run; by default the policy's tiers, stopping at the first that blocks the change
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(EnumValueParser::<Tier>::new()), help_heading = help::SELECTION)]
    pub tier: Vec<Tier>,
    /// Git revision to compare with; by default the committed baselines
    #[arg(long, value_name = "COMMIT", help_heading = help::BASE)]
    pub base: Option<String>,
    /// Recomputes the exact counts on the base commit instead of using the committed counts
    #[arg(long, requires = "base", help_heading = help::BASE)]
    counts_of_base: bool,
    /// Runs only this part of the seeds of `safety`, as in 2/4, so that the jobs of a CI matrix can share them
    #[arg(long, value_name = "K/N", value_parser = parse_shard, help_heading = help::SELECTION)]
    shard: Option<Shard>,
    /// The flags that control the verdict.
    #[command(flatten)]
    pub judging: Judging,
}

fn parse_shard(text: &str) -> Result<Shard, String> {
    let numbers =
        text.split_once('/').and_then(|(number, of)| Some((number.parse().ok()?, of.parse().ok()?)));
    let shard =
        numbers.filter(|(number, of)| (1..=*of).contains(number)).map(|(number, of)| Shard { number, of });
    shard.ok_or_else(|| {
        "write the shard's number and the number of shards, as in 2/4; the first shard is 1".into()
    })
}

/// The flags of every command that gives a verdict by the policy.
#[derive(Args)]
pub struct Judging {
    /// Protocols to judge; all by default
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()), help_heading = help::SELECTION)]
    pub protocol: Vec<String>,
    /// Policy file; by default `ci/policy.toml` of the workspace, or the built-in policy
    #[arg(long, value_name = "TOML", help_heading = help::VERDICT)]
    policy: Option<PathBuf>,
    /// Also fails on inconclusive results (exit code 4) and on requested tiers that judged nothing (exit code 5)
    #[arg(long, help_heading = help::VERDICT)]
    pub strict: bool,
    /// Prints every value that changed, instead of one line for each cause
    #[arg(long, short, help_heading = help::OUTPUT)]
    pub verbose: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = OutputFormat::Text, help_heading = help::OUTPUT)]
    pub format: OutputFormat,
    /// Additional report files, as FORMAT=PATH; may be repeated
    #[arg(long, value_name = "FORMAT=PATH", help_heading = help::OUTPUT)]
    write: Vec<OutputFile>,
}

/// The flags that choose what `compare` measures.
#[derive(Args, Clone, Default)]
pub struct Chosen {
    /// Benchmarks to judge, as NAME or NAME/PROTOCOL; by default those of the policy, or all rows of runs
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()), conflicts_with_all = ["network", "storage"], help_heading = help::SELECTION)]
    pub scenario: Vec<String>,
    /// Time for the first pass over all timings, as in 30s or 5m; by default 2 minutes for runs. Blocks are shortened to
    /// fit, down to a minimum. With 0s, runs are not run again
    #[arg(long, value_name = "TIME", value_parser = values::time, help_heading = help::SELECTION)]
    pub budget: Option<Duration>,
    /// Compares programs or protocols only on `commit`, with this transport
    #[arg(long, value_enum, help_heading = help::SELECTION)]
    pub network: Option<TransportKind>,
    /// Compares programs or protocols only on `commit`, with this log storage; `wal` waits for the disk
    #[arg(long, value_enum, help_heading = help::SELECTION)]
    pub storage: Option<StorageConfig>,
}

impl Chosen {
    fn choice(&self, suite: &Suite) -> Result<Choice, Failure> {
        self.scenario
            .iter()
            .filter_map(|name| split_row(name).1)
            .try_for_each(|protocol| suite.get(protocol).map(drop))?;
        let mut scenario = comparison_scenario()?;
        scenario.network.kind = self.network.unwrap_or(scenario.network.kind);
        scenario.storage = self.storage.unwrap_or(scenario.storage);
        let names = if self.network.is_some() || self.storage.is_some() {
            vec![COMMIT.into()]
        } else {
            self.scenario.clone()
        };
        Ok(Choice { names, cluster: Some(scenario), budget: self.budget })
    }
}

/// A file to write.
#[derive(Clone)]
pub(super) struct OutputFile<F = OutputFormat> {
    pub(super) format: F,
    pub(super) path: PathBuf,
}

/// Creates the folders of the output files and removes earlier reports. A bad path is thus found before minutes of
/// judging, and a failure leaves no outdated verdict behind.
pub(super) fn prepare_outputs<F>(outputs: &[OutputFile<F>]) -> Result<(), Failure> {
    let refused = |path: &Path, error| Failure::usage(format!("--write: {}: {error}", path.display()));
    for OutputFile { path, .. } in outputs {
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).map_err(|error| refused(folder, error))?;
        }
        if path.symlink_metadata().is_ok_and(|found| found.is_file()) {
            remove(path, Proof::Named).map_err(|error| refused(path, error))?;
        }
    }
    Ok(())
}

impl<F: ValueEnum> FromStr for OutputFile<F> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (format, path) = text.split_once('=').ok_or("give it as FORMAT=PATH: markdown=comment.md")?;
        let format = F::from_str(format, false)?;
        Ok(OutputFile { format, path: path.into() })
    }
}

impl Gate {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        // Do this before reading the policy, which can fail too.
        prepare_outputs(&self.judging.write)?;
        let store = Store::from_environment(&machine::describe().fingerprint);
        let (policy, policy_path) = workspace_policy(&store, self.judging.policy.as_deref())?;
        let policy = policy.with_shard(self.shard);
        let tiers = if self.tier.is_empty() { Tier::ALL.to_vec() } else { self.tier.clone() };
        let options = GateOptions {
            tiers,
            tiers_named: !self.tier.is_empty(),
            protocols: self.judging.protocol.clone(),
            base: self.base.clone(),
            counts_of_base: self.counts_of_base,
            policy,
            policy_path,
            reproduce: reproduce_command(),
        };
        let commit = git_commit();
        let report_hang =
            |hang| self.judging.show(&hang_report(&hang, &store, &options, commit.clone()), None);
        let ended = self.judging.judge(
            || {
                Steps::counted(options.tiers.iter().map(|tier| tier.name()))
                    .sparse()
                    .announced_if_long("gate")
                    .begin("")
            },
            |progress| {
                with_watchdog(stack_of_thread, report_hang, || {
                    run_gate_as_head(suite, &store, &options, progress)
                })
            },
            |ended| matches!(ended, Ended::Judged(report) if report.has(Objection::Violation)),
        )?;
        let report = match ended {
            Ended::Judged(report) => *report,
            Ended::NotHead(head) => return Err(head.take_over(&store).into()),
        };
        let relies_on_all = self.judging.strict && options.tiers_named;
        let report = if relies_on_all { report.relied_on() } else { report };
        if options.tiers == [Tier::Paired] {
            return Ok(self.judging.show_whole(report));
        }
        Ok(self.judging.show(&Report { demands: self.judging.demands(false), ..report }, None))
    }
}

/// Returns the scenario on whose cluster two protocols are compared.
pub(super) fn comparison_scenario() -> Result<Scenario, ScenarioError> {
    let mut scenarios = Scenarios::of_profile(scenario::usual_profile())?.all;
    let place = scenarios.iter().position(|scenario| scenario.name == COMPARISON_SCENARIO).unwrap_or(0);
    Ok(scenarios.swap_remove(place))
}

impl Judging {
    /// Prepares the output files, and returns the options of a comparison with its policy.
    pub fn paired_options(&self) -> Result<GateOptions, Failure> {
        prepare_outputs(&self.write)?;
        let (policy, policy_path) = workspace_policy(&store(), self.policy.as_deref())?;
        Ok(GateOptions {
            tiers: vec![Tier::Paired],
            tiers_named: true,
            protocols: self.protocol.clone(),
            base: None,
            counts_of_base: false,
            policy,
            policy_path,
            reproduce: reproduce_command(),
        })
    }

    /// Returns the file that `--policy` names.
    pub fn policy_file(&self) -> Option<&Path> {
        self.policy.as_deref()
    }

    /// Returns each flag except `--format` and `--verbose`, with whether it was given.
    pub fn given(&self) -> [(&'static str, bool); 4] {
        [
            ("protocol", !self.protocol.is_empty()),
            ("policy", self.policy.is_some()),
            ("strict", self.strict),
            ("write", !self.write.is_empty()),
        ]
    }

    /// Judges one build against another.
    pub fn of_programs(
        &self,
        suite: &Suite,
        programs: &Programs,
        chosen: &Chosen,
    ) -> Result<Report, Failure> {
        let selected = suite.select(&self.protocol)?;
        let choice = chosen.choice(suite)?;
        self.report(suite, |options, progress| {
            compare_programs(&selected, &store(), options, programs, &choice, progress)
        })
    }

    /// Judges the second of two protocols against the first.
    pub fn of_named(
        &self,
        suite: &Suite,
        [base, head]: [&Registration; 2],
        chosen: &Chosen,
    ) -> Result<Report, Failure> {
        if is_program(&*base.protocol) != is_program(&*head.protocol) {
            return Err(Failure::usage(
                "only one of these protocols runs through a pipe, so their times are not comparable; `run --scenario \
                 cost` compares their counts",
            ));
        }
        let choice = chosen.choice(suite)?;
        self.report(suite, |options, progress| compare_protocols([base, head], options, &choice, progress))
    }

    /// Runs a comparison, and adds the notes on the rules that it can't obey.
    fn report(
        &self,
        suite: &Suite,
        compare: impl FnOnce(&GateOptions, &dyn Fn(&str)) -> Result<Report, GateError>,
    ) -> Result<Report, Failure> {
        let options = self.paired_options()?;
        let is_unsafe = |report: &Report| report.findings().any(|finding| finding.harm().is_some());
        let mut report = self.judge(step_line, |progress| compare(&options, progress), is_unsafe)?;
        let compared = report.findings().filter_map(|one| split_row(&one.row).1);
        let protocols = distinct(suite.all().iter().map(|one| one.name.as_str()).chain(compared));
        let counts =
            report.tiers.iter().find(|tier| tier.tier == Tier::Exact).map_or(&[][..], |tier| &tier.findings);
        report.notes =
            options.policy.notes_on_rules(&options.policy.listed_benchmarks()?, &protocols, counts);
        Ok(report)
    }

    fn judge<T>(
        &self,
        show: impl FnOnce() -> StepLine,
        judge: impl FnOnce(&(dyn Fn(&str) + Sync)) -> Result<T, GateError>,
        is_unsafe: impl Fn(&T) -> bool,
    ) -> Result<T, GateError> {
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will leave worktrees behind: {error}");
        }
        let line = show();
        let report = judge(&|what| line.advance_to(what));
        drop(line);
        // Ctrl-C also ends the running block, which must not count as a failure of its program.
        if interrupt::requested() && !report.as_ref().is_ok_and(is_unsafe) {
            Err(GateError::Interrupted)
        } else {
            report
        }
    }

    /// Returns what the flags demand of a report.
    pub fn demands(&self, fails_on_regression: bool) -> Demands {
        Demands { fails_on_regression, is_strict: self.strict }
    }

    /// Shows a report of timings, whose text always has every value, and returns its exit code.
    fn show_whole(&self, report: Report) -> u8 {
        let report = Report { demands: self.demands(false), ..report };
        self.show(&report, (self.format == OutputFormat::Text).then(|| view::full_text(&report)))
    }

    /// Writes and prints a report, and returns its exit code. `printed` is printed in its place. A report that can't be
    /// written does not prevent the others.
    pub fn show(&self, report: &Report, printed: Option<String>) -> u8 {
        if report.has(Objection::Violation) {
            record_violation();
        }
        for output in &self.write {
            write(report, output.format, &output.path).unwrap_or_else(report_error);
        }
        let is_detailed = self.verbose && self.format == OutputFormat::Text;
        let printed = printed.or_else(|| is_detailed.then(|| view::full_text(report)));
        match printed.map_or_else(|| render(report, self.format), Ok) {
            Ok(text) => say!("{}", text.trim_end()),
            Err(error) => {
                report_error(error);
                note!("{}", view::full_text(report));
            }
        }
        report.exit_code()
    }
}

/// Returns the command that reproduces this run. It omits `--write`, whose paths are specific to this machine.
fn reproduce_command() -> String {
    let mut is_path = false;
    let is_kept = |argument: &&String| {
        let is_dropped = std::mem::replace(&mut is_path, *argument == "--write");
        !(is_dropped || is_path || argument.starts_with("--write="))
    };
    let arguments: Vec<_> =
        typed_arguments().iter().filter(is_kept).map(|argument| as_typed(argument)).collect();
    with_own_command(format!("cargo consensus-bench {}", arguments.join(" ")))
}
