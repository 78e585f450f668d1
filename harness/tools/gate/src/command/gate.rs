//! `consensus-bench gate`, and `compare` for programs and protocols. Both give a verdict on a change and an exit code.

use std::borrow::Cow;
use std::path::PathBuf;
use std::time::Duration;

use super::output::{OutputFile, OutputFormat, OwedReports, prepare_home, render, reproduce_command, write};
use crate::error_report;
use crate::{
    Choice, Ended, GateError, GateOptions, Programs, compare_programs, compare_protocols, hang_report,
    run_gate_as_head,
};
use clap::Args;
use clap::builder::{EnumValueParser, StringValueParser};
use consensus_bench_command::typed_command;
use consensus_bench_compare::benchmark::{COMMIT, split_row};
use consensus_bench_compare::verdict::{Demands, Fact, Finding, Objection, Omission, Report, Tier};
use consensus_bench_compare::view;
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::machine;
use consensus_bench_data::scenario::{
    self, Scenario, ScenarioError, Scenarios, StorageConfig, TransportKind,
};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{StepLine, Steps};
use consensus_bench_process::exit::EXIT_USAGE;
use consensus_bench_process::output::{note, report_error, say};
use consensus_bench_report::COMPARISON_PAGE;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_store::{Store, git_commit};
use consensus_bench_table::distinct;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{help, step_line, store, values};
use consensus_bench_compare::policy::{Shard, workspace_policy};
use consensus_bench_process::exit::{final_code, record_violation};
use consensus_bench_profile::stack_of_thread;
use consensus_bench_schedules::with_watchdog;

/// The scenario whose cluster and clients are used to compare two protocols.
const COMPARISON_SCENARIO: &str = "high_load";

/// The arguments of `gate`.
#[derive(Args)]
pub struct Gate {
    /// Tiers to run; by default the policy's tiers, until one finds a violation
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

impl Gate {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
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
            |hang| final_code(self.judging.show(&hang_report(&hang, &store, &options, commit.clone()), None));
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
        );
        let report = match ended {
            Ok(Ended::Judged(report)) => *report,
            Ok(Ended::NotHead(head)) => return Err(head.take_over(&store).into()),
            Err(error) if error.exit_code() == EXIT_USAGE => return Err(error.into()),
            Err(error) => {
                let report = error_report(&error, &options, commit);
                // On a terminal, the error itself says more.
                if self.judging.format == OutputFormat::Text {
                    self.judging.write_files(&report);
                } else {
                    self.judging.show(&report, None);
                }
                return Err(error.into());
            }
        };
        let relies_on_all = self.judging.strict && options.tiers_named;
        let report = if relies_on_all { report.relied_on() } else { report };
        let report =
            Report { demands: self.judging.demands(false), again: self.command_again(&report), ..report };
        // The timings alone are asked for to see every value.
        let is_whole = options.tiers == [Tier::Paired] && self.judging.format == OutputFormat::Text;
        let code = self.judging.show(&report, is_whole.then(|| view::full_text(&report)));
        self.judging.write_page(&store, &report);
        Ok(code)
    }

    /// Returns the command that runs only the tier and the protocol of the gravest finding.
    fn command_again(&self, report: &Report) -> Option<String> {
        let (tier, finding) = report.gravest()?;
        let protocol =
            Some(finding.row.protocol()).filter(|name| !name.is_empty() && self.judging.protocol.is_empty());
        let protocol = protocol
            .filter(|_| finding.fact != Fact::Removal)
            .map(|name| format!(" --protocol {}", as_typed(name)));
        Some(format!(
            "{} --tier {tier}{}",
            typed_command(&["--write", "--format", "--tier"]),
            protocol.unwrap_or_default()
        ))
    }
}

/// Returns the scenario on whose cluster two protocols are compared.
pub(super) fn comparison_scenario() -> Result<Scenario, ScenarioError> {
    let mut scenarios = Scenarios::of_profile(scenario::usual_profile())?.all;
    let place = scenarios.iter().position(|scenario| scenario.name == COMPARISON_SCENARIO).unwrap_or(0);
    Ok(scenarios.swap_remove(place))
}

impl Judging {
    /// Returns the files that `--write` names, for a comparison with `base`.
    pub fn owed_reports(&self, base: Option<String>) -> OwedReports {
        OwedReports { files: self.write.clone(), base }
    }

    /// Returns the options of a comparison with its policy.
    pub fn paired_options(&self) -> Result<GateOptions, Failure> {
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
        if base.protocol.is_program() != head.protocol.is_program() {
            return Err(Failure::usage(
                "only one of these protocols runs through a pipe, so their times are not comparable; `run --scenario \
                 cost` compares their counts",
            ));
        }
        let choice = chosen.choice(suite)?;
        let mut report = self
            .report(suite, |options, progress| compare_protocols([base, head], options, &choice, progress))?;
        let [of_base, of_head] = [base, head].map(|one| one.protocol.promise());
        if of_base != of_head {
            let [base, head] = [&base.name, &head.name];
            report.notes.push(format!("Their guarantees differ. {base}: {of_base}. {head}: {of_head}."));
        }
        Ok(report)
    }

    /// Runs a comparison, and adds the notes on the rules that it can't obey.
    fn report(
        &self,
        suite: &Suite,
        compare: impl FnOnce(&GateOptions, &dyn Fn(&str)) -> Result<Report, GateError>,
    ) -> Result<Report, Failure> {
        let options = self.paired_options()?;
        let known: Vec<&str> = suite.all().iter().map(|one| one.name.as_str()).collect();
        options.policy.check_spelling(&options.policy_path, &known, &[])?;

        let mut report = self.judge(step_line, |progress| compare(&options, progress))?;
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
    ) -> Result<T, GateError> {
        prepare_home(&store().home)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will leave worktrees behind: {error}");
        }
        let line = show();
        let report = judge(&|what| line.advance_to(what));
        drop(line);
        // Ctrl-C also ends the running block, which must not count as a failure of its program.
        report.map_err(|error| if interrupt::requested() { GateError::Interrupted } else { error })
    }

    /// Returns what the flags demand of a report.
    pub fn demands(&self, fails_on_regression: bool) -> Demands {
        Demands { fails_on_regression, is_strict: self.strict }
    }

    /// Writes the files that `--write` names, and returns a finding for each that can't be written.
    fn write_files(&self, report: &Report) -> Vec<Finding> {
        let failure = |output: &OutputFile| {
            let error = write(report, output.format, &output.path).err()?;
            report_error(&error);
            Some(Finding::omitted("--write", Omission::Error, "a file of the report can't be written"))
        };
        self.write.iter().filter_map(failure).collect()
    }

    /// Writes the page that has what the screen leaves out.
    pub fn write_page(&self, store: &Store, report: &Report) {
        if self.format != OutputFormat::Text {
            return;
        }
        let path = store.home.join(COMPARISON_PAGE);
        std::fs::create_dir_all(&store.home).ok();
        match write(report, OutputFormat::Html, &path) {
            Ok(()) => say!("report: {}", path.display()),
            // A store that is only read can still be compared.
            Err(error) => note!("no page was written: {error}"),
        }
    }

    /// Writes and prints a report, and returns its exit code. `printed` is printed in its place.
    pub fn show(&self, report: &Report, printed: Option<String>) -> u8 {
        if report.has(Objection::Violation) {
            record_violation();
        }
        let unwritten = self.write_files(report);
        let mut report = Cow::Borrowed(report);
        if !unwritten.is_empty()
            && let Some(tier) = report.to_mut().tiers.first_mut()
        {
            tier.findings.extend(unwritten);
        }
        let report = &*report;
        let is_detailed = self.verbose && self.format == OutputFormat::Text;
        let printed = printed.or_else(|| is_detailed.then(|| view::full_text(report)));
        match printed.map_or_else(|| render(report, self.format), Ok) {
            Ok(text) => say!("{}", text.trim_end()),
            Err(error) => {
                report_error(error);
                note!("{}", view::full_text(report));
            }
        }
        report.decision().exit_code
    }
}
