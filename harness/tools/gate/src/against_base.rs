//! Compares the workloads and scenarios of the head's program with those of the base's: which of them fail, which exist
//! on one side only, and which counts have changed.

use std::collections::BTreeSet;
use std::path::PathBuf;

use consensus_bench_compare::benchmark::{Benchmark, CountedRows};
use consensus_bench_compare::findings::{describe_unsupported, row_finding};
use consensus_bench_compare::pairing::{Pairing, harnesses_differ};
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::metric::WORKLOAD_COUNTS;
use consensus_bench_data::results::{Outcome, ScenarioResult, reason_not_to_compare};
use consensus_bench_run::suite::Suite;
use consensus_bench_run::workloads::Workload;

use crate::counting::{Counts, reason_not_simulated};
use crate::error::GateError;
use crate::listings::Listings;
use crate::record::{is_row_of, judge_counts};
use crate::sides::BuiltPrograms;
use crate::tiers::Gate;
use consensus_bench_compare::policy::PATHS_NAME;
use consensus_bench_compare::verdict::{
    Excuse, Fact, Finding, Omission, PROTOCOL_IS_GONE, Tier, TierReport, VerdictEffect, split_row,
};

/// The programs whose counts are compared.
pub(crate) struct CountedPrograms {
    pub(crate) base: PathBuf,
    /// The head's program, or `None` for this process.
    pub(crate) head: Option<PathBuf>,
}

impl From<BuiltPrograms> for CountedPrograms {
    fn from(built: BuiltPrograms) -> Self {
        CountedPrograms { base: built.base, head: Some(built.head) }
    }
}

impl Gate<'_> {
    /// Judges the workloads of a suite. Also returns whether the base's program accepts any of them.
    pub(crate) fn workloads_against_base(
        &mut self,
        suite: &Suite,
        programs: &CountedPrograms,
        workloads: &[Workload],
        progress: &impl Fn(&str),
    ) -> Result<(TierReport, bool), GateError> {
        let policy = &self.options.policy;
        let mut report = TierReport::new(Tier::Exact);
        if workloads.is_empty() {
            return Ok((report, true));
        }
        self.record_names_of_workloads(workloads);
        let head = programs.head.as_ref().unwrap_or(&programs.base).clone();
        let built = BuiltPrograms { base: programs.base.clone(), head };
        let listings = Listings::of(&built)?;
        let row_of_all = |protocol: &str| format!("{PATHS_NAME}/{protocol}");
        let removed = listings.removed().filter(|name| self.is_selected(name));
        report.findings.extend(removed.map(|name| {
            row_finding(Tier::Exact, &row_of_all(name), Fact::Removal, PROTOCOL_IS_GONE, policy)
        }));
        report.judged += report.findings.len();
        let mut pairings = Vec::new();
        for protocol in suite.all() {
            match listings.pairing(&protocol.name, Some(protocol)) {
                Some(pairing) => pairings.push(Pairing {
                    head_here: programs.head.is_none().then(|| protocol.clone()),
                    benchmarks: workloads.iter().cloned().map(Benchmark::Workload).collect(),
                    ..pairing
                }),
                None => report.findings.push(row_finding(
                    Tier::Exact,
                    &row_of_all(&protocol.name),
                    Fact::Omitted(Omission::New),
                    "the base has no such protocol",
                    policy,
                )),
            }
        }
        let mut found = self.compare(&mut pairings, &self.options_of(Tier::Exact), progress);
        let has_workloads =
            found.counts.judged > 0 || found.iter().all(|one| one.omission() != Some(Omission::OldBase));
        report.include(found.counts.without_equal());
        report.findings.retain(|found| found.effect != VerdictEffect::Ignore);
        for (protocol, reason) in suite.all().iter().filter_map(|one| Some((one, reason_not_simulated(one)?)))
        {
            found.unsupported.retain(|row| !is_row_of(row, &protocol.name));
            report.notes.push(reason);
        }
        report.fine_print.extend(describe_unsupported(&found.unsupported));
        Ok((report, has_workloads))
    }

    /// Records the rows and counts of the workloads, which rules of the policy may name.
    pub(crate) fn record_names_of_workloads(&mut self, workloads: &[Workload]) {
        let protocols = self.all_protocols.iter();
        let rows: Vec<String> =
            protocols.flat_map(|name| workloads.iter().map(|one| one.row(name))).collect();
        self.record_names(
            Tier::Exact,
            rows.iter().flat_map(|row| WORKLOAD_COUNTS.iter().map(|key| (row.as_str(), key.name()))),
        );
    }

    /// Judges the rows of scenarios, which base and head have run under the scenarios' own seeds.
    pub(crate) fn rows_against_base(
        &mut self,
        programs: &CountedPrograms,
        rows: [Vec<ScenarioResult>; 2],
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let policy = &self.options.policy;
        let [base, head] = rows.map(Counts::from);
        let violations: BTreeSet<String> =
            base.rows.iter().filter(|row| row.outcome == Outcome::Unsafe).map(row_of).collect();
        if let Some(row) = violations.first().filter(|_| !self.tolerates_known()) {
            return Err(GateError::BaseCounts(format!("it violated safety in {row}")));
        }
        self.record_names(Tier::Exact, base.values().metrics().chain(head.values().metrics()));
        let is_counted =
            |name: &str| self.is_reached(name) || head.rows.iter().any(|row| row.protocol == name);
        let reference = base.values().only(|row| split_row(row).1.is_some_and(is_counted));
        let is_known = |found: &Finding| found.harm().is_some() && violations.contains(&*found.row);
        let has_failed_before =
            |row: &str| base.rows.iter().any(|one| row_of(one) == row && one.outcome != Outcome::Completed);
        let (_, differences) = judge_counts(&head, &reference, false, None, has_failed_before, policy);
        let findings = differences
            .into_iter()
            .filter(|found| found.change().is_none())
            .map(|found| if is_known(&found) { found.excused(Excuse::Known) } else { found })
            .collect();
        let mut report = TierReport { findings, notes: head.not_simulated(), ..TierReport::new(Tier::Exact) };
        let has_other_harness =
            programs.head.as_ref().is_some_and(|head| harnesses_differ([&programs.base, head]));
        let is_complete = |row: &&ScenarioResult| reason_not_to_compare(row).is_none();
        let pairing = |of_head: &ScenarioResult| {
            let of_base = base.rows.iter().filter(is_complete).find(|row| row_of(row) == row_of(of_head))?;
            let programs = [Some(programs.base.clone()), programs.head.clone()];
            Some(Pairing::of_rows(CountedRows {
                rows: [of_base.clone(), of_head.clone()],
                programs,
                has_other_harness,
            }))
        };
        let mut pairings: Vec<Pairing> = head.rows.iter().filter(is_complete).filter_map(pairing).collect();
        report.include(
            self.compare(&mut pairings, &self.options_of(Tier::Exact), progress).counts.without_equal(),
        );
        Ok(report)
    }
}
