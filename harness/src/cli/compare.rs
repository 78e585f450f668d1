//! `consensus-bench compare`: compares two runs or baselines, a run with the committed counts, two programs, or two
//! protocols.

mod committed;

use std::path::Path;

use clap::Args;
use consensus_bench_command::typed_command;
use consensus_bench_compare::baseline::{
    RecordedSide, RerunOptions, Selection, USUAL_BUDGET, Wanted, compare_recorded, note_on_changes,
};
use consensus_bench_compare::benchmark::{split_row, without_read_mode};
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{Report, RowName};
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::results::NO_OP;
use consensus_bench_gate::command::output::OutputFormat;
use consensus_bench_gate::{GateOptions, Programs, change_between};
use consensus_bench_load::interrupt;
use consensus_bench_process::output::note;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{EXACT_BASELINE, NamedRuns, Store, StoreError, features_of};
use consensus_bench_table::distinct;

use super::failure::Failure;
use super::gate::{Chosen, Judging};
use super::{help, step_line, store};

#[derive(Args)]
pub(super) struct Compare {
    /// A baseline, a run id, `latest` (the newest run; after `cargo bench`, its last target), the path of a run,
    /// `exact` for the committed virtual-time counts, the path of a build of this program, or a protocol
    #[arg(value_name = "BASE")]
    pub(super) a: String,
    /// The side to compare with the base, of the same kind
    #[arg(value_name = "HEAD")]
    pub(super) b: String,
    /// Exits with 3 if a run is worse, and requires a verdict on each of its rows; programs and protocols always fail on a
    /// regression
    #[arg(long, help_heading = help::VERDICT)]
    fail_on_regression: bool,
    /// Slows down commits of the second side by this share, for studies
    #[arg(long, hide = true, value_name = "SHARE", help_heading = help::VERDICT)]
    plant: Option<f64>,
    #[command(flatten)]
    chosen: Chosen,
    #[command(flatten)]
    pub(super) judging: Judging,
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
        let store = store();
        let judging = &self.judging;
        let report = match self.kind(&store, |name| suite.get(name).is_ok())? {
            OperandKind::Run => return self.compare_runs(suite, store),
            OperandKind::Program => {
                let programs = Programs { base: self.a.clone().into(), head: self.b.clone().into() };
                let mut report = judging.of_programs(suite, &programs, &self.chosen)?;
                let builds = features_of(&programs.base).zip(features_of(&programs.head));
                report.notes.extend(builds.and_then(|(base, head)| note_on_changes(&base.changes_in(&head))));
                report
            }
            OperandKind::Protocol => {
                judging.of_named(suite, [suite.get(&self.a)?, suite.get(&self.b)?], &self.chosen)?
            }
        };
        let report = Report {
            demands: judging.demands(self.fail_on_regression),
            again: self.command_again(&report),
            ..report
        };
        let code = judging.show(&report, None);
        judging.write_page(&store, &report);
        Ok(code)
    }

    /// Returns the command that compares only the row of the gravest finding.
    fn command_again(&self, report: &Report) -> Option<String> {
        let row = report
            .row_to_repeat()
            .filter(|_| self.chosen.network.is_none() && self.chosen.storage.is_none())?;
        let typed = typed_command(&["--write", "--format", "--scenario", "--protocol"]);
        let separator = if row.starts_with('-') { '=' } else { ' ' };
        Some(format!("{typed} --scenario{separator}{}", as_typed(row)))
    }

    /// Returns the kind of both operands. Fails if their kinds differ, or if a flag does not apply to that kind.
    pub(super) fn kind(
        &self,
        store: &Store,
        is_protocol: impl Fn(&str) -> bool,
    ) -> Result<OperandKind, Failure> {
        let a = &self.a;
        let b = &self.b;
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
                let operands = if self.a == EXACT_BASELINE {
                    "the committed counts, which `gate --tier exact` judges"
                } else {
                    kind.name()
                };
                Err(Failure::usage(format!("`--{flag}` does not apply to {operands}: leave it out")))
            }
            None => Ok(kind),
        }
    }

    /// Returns the first given flag that does not apply to this kind of operand.
    fn inapplicable_flag(&self, kind: OperandKind) -> Option<&'static str> {
        let mut flags = vec![
            ("network", kind == OperandKind::Run && self.chosen.network.is_some()),
            ("storage", kind == OperandKind::Run && self.chosen.storage.is_some()),
            ("plant", kind != OperandKind::Run && self.plant.is_some()),
            ("protocol", kind == OperandKind::Protocol && !self.judging.protocol.is_empty()),
        ];
        if self.a == EXACT_BASELINE {
            flags.extend(self.judging.given());
            flags.push(("scenario", !self.chosen.scenario.is_empty()));
        }
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }

    fn compare_runs(&self, suite: &Suite, store: Store) -> Result<u8, Failure> {
        if self.a == EXACT_BASELINE {
            return self.compare_with_exact(suite, &store);
        }
        if self.b == EXACT_BASELINE {
            let other = &self.a;
            return Err(Failure::usage(format!("name the committed counts first: `compare exact {other}`")));
        }
        let a = store.locate(&self.a)?.0;
        let b = store.locate(&self.b)?.0;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose what was measured: {error}");
        }
        let GateOptions { policy, policy_path, reproduce, .. } = self.judging.paired_options()?;
        let policy = &policy;
        let protocols: Vec<&str> = suite.all().iter().map(|one| one.name.as_str()).collect();
        let rows =
            a.rows().chain(b.rows()).map(|one| (one.row.scenario.name.as_str(), one.row.protocol.as_str()));
        policy.check_spelling_beside(&policy_path, &protocols, rows)?;
        let options = RerunOptions {
            profiler: &consensus_bench_profile::Profiles,
            store: &store,
            policy,
            protocols: &protocols,
            known: &|name| Some(suite.get(name).ok()?.protocol.descriptor()),
            change: &|base, head| change_between(suite, &store, policy, base, head),
            budget: self.chosen.budget.unwrap_or(USUAL_BUDGET),
            planted: self.plant,
            overrides: Default::default(),
        };
        let fails = self.fail_on_regression || self.judging.strict;
        let selection = Selection {
            has_row: &|row| self.selects(&row.scenario.name, &row.protocol),
            wanted: self.wanted(suite, &b, policy)?,
            named: &self.chosen.scenario,
            needs_all: fails || !self.chosen.scenario.is_empty(),
        };
        let sides = [(&a, &self.a), (&b, &self.b)]
            .map(|(recorded, name)| RecordedSide { recorded, reference: Some(name) });
        let line = step_line();
        let mut outcome = compare_recorded(
            sides,
            &selection,
            &options,
            |text| note!("{text}"),
            |step| line.set_message(step),
        )?;
        drop(line);
        outcome.report.demands = self.judging.demands(fails);
        outcome.report.again = self.command_again(&outcome.report);
        outcome.report.reproduce = reproduce;
        let printed = match self.judging.format {
            OutputFormat::Text if self.judging.verbose => Some(outcome.text(true)),
            OutputFormat::Text => Some(outcome.text(false) + "\n`--verbose` adds the stored numbers."),
            OutputFormat::Json => {
                outcome.report.notes.iter().for_each(|note| note!("{note}"));
                Some(outcome.json()?)
            }
            _ => None,
        };
        let code = self.judging.show(&outcome.report, printed);
        self.judging.write_page(&store, &outcome.report);
        Ok(code)
    }

    /// Returns whether the flags select a benchmark of a protocol. `--protocol` applies to names without a protocol.
    fn selects(&self, benchmark: &str, protocol: &str) -> bool {
        let is_chosen =
            self.judging.protocol.is_empty() || self.judging.protocol.iter().any(|name| name == protocol);
        let is_named = |name: &String| {
            let (named, of) = split_row(name);
            named == benchmark && of.map_or(is_chosen, |of| of == protocol)
        };
        self.chosen.scenario.is_empty() && is_chosen || self.chosen.scenario.iter().any(is_named)
    }

    /// Returns the named benchmarks of which the head has no row.
    fn wanted(&self, suite: &Suite, head: &NamedRuns, policy: &Policy) -> Result<Vec<Wanted>, Failure> {
        let stored = distinct(head.rows().map(|one| one.row.protocol.as_str()));
        let of_rows = self.chosen.scenario.iter().filter_map(|name| split_row(name).1);
        let named: Vec<&str> = self.judging.protocol.iter().map(String::as_str).chain(of_rows).collect();
        named.iter().filter(|name| !stored.contains(name)).try_for_each(|name| suite.get(name).map(drop))?;
        let mut wanted = Vec::new();
        for protocol in distinct(stored.iter().filter(|name| **name != NO_OP).chain(&named).copied()) {
            let has_row = |name: &str| {
                head.rows().any(|one| one.row.scenario.name == name && one.row.protocol == protocol)
            };
            let rows = self
                .chosen
                .scenario
                .iter()
                .map(RowName::from)
                .filter(|row| self.selects(row.benchmark(), protocol));
            let mut by_setting = Vec::<(_, Vec<String>)>::new();
            for row in rows.filter(|row| {
                !has_row(row.benchmark())
                    || row.setting().is_some() && !head.rows().any(|one| *row == row_of(one.row))
            }) {
                let setting = row.setting().map(|(name, value)| (name.to_string(), value));
                match by_setting.iter_mut().find(|(other, _)| *other == setting) {
                    Some((_, names)) => names.push(row.benchmark().into()),
                    None => by_setting.push((setting, vec![row.benchmark().into()])),
                }
            }
            // A scenario with reads runs in all modes, with the program of the plain protocol.
            let protocol = if stored.contains(&protocol) { protocol } else { without_read_mode(protocol) };
            for (setting, names) in by_setting {
                let benchmarks = Some(policy.benchmarks_named(&names)?);
                wanted.push(Wanted { protocol: protocol.into(), settings: [].into(), setting, benchmarks });
            }
        }
        Ok(wanted)
    }
}
