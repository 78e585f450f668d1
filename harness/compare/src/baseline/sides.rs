//! Finds the programs behind stored results.

use std::path::PathBuf;

use crate::benchmark::is_standard;
use crate::counts::side::{Counted, CountedSide};
use crate::pairing::harnesses_differ;
use crate::sides::SideSetup;
use consensus_bench_data::results::{RowOfRun, ScenarioResult};
use consensus_bench_data::scenario::Work;
use consensus_bench_run::workloads::{PATHS, Workload};
use consensus_bench_store::{NamedRuns, ProgramError, Store};
use protocol_core::Operation;

/// One side of a comparison: its results, and the location of the programs that produced them.
#[derive(Clone, Copy)]
pub struct RecordedSide<'a> {
    /// The measured results.
    pub recorded: &'a NamedRuns,
    /// The reference by which the store found the results, or `None` if this process measured them.
    pub reference: Option<&'a str>,
}

impl<'a> RecordedSide<'a> {
    /// Returns the program that measured a row, with the row's protocol and settings.
    pub(crate) fn setup_of(
        self,
        store: &Store,
        RowOfRun { run, row }: RowOfRun<'_>,
    ) -> Result<SideSetup, ProgramError> {
        let program =
            self.reference.map_or_else(current_program, |reference| store.program_of(reference, run, row))?;
        Ok(SideSetup { program, protocol: row.protocol.clone(), settings: row.settings.clone() })
    }

    /// Returns the row whose program and settings represent a protocol in benchmarks that have no row. That is the
    /// newest fixed work with a program, or else the newest row, unless a scenario may have set its share of reads.
    pub(crate) fn row_for(self, store: &Store, protocol: &str) -> Option<RowOfRun<'a>> {
        let rows = self.recorded.rows().filter(|one| one.row.protocol == protocol);
        rows.max_by_key(|one| {
            let has_reads = one.row.settings.contains_key(Operation::READ_PERCENT.name);
            (
                self.setup_of(store, *one).is_ok(),
                !has_reads,
                matches!(one.row.scenario.work, Work::FixedWork(_)) && !is_standard(&one.row.scenario),
                one.run.started_unix_s,
            )
        })
    }

    /// Returns a benchmark's own row, if another program has measured it than the one that represents the protocol.
    pub(crate) fn own_row(self, store: &Store, protocol: &str, benchmark: &str) -> Option<RowOfRun<'a>> {
        let program_of = |row| self.setup_of(store, row).ok().map(|setup| setup.program);
        let own = self
            .recorded
            .rows()
            .find(|one| one.row.protocol == protocol && one.row.scenario.name == benchmark)?;
        (program_of(own) != self.row_for(store, protocol).and_then(program_of)).then_some(own)
    }
}

/// Returns whether two rows were measured by different harnesses. Their programs tell, and without them the versions
/// of their runs.
pub(crate) fn have_other_harnesses(
    sides: [RecordedSide<'_>; 2],
    rows: [RowOfRun<'_>; 2],
    store: &Store,
) -> bool {
    let [base, head] = rows.map(|one| &one.run.manifest.harness_version);
    let program = |side: usize| sides[side].setup_of(store, rows[side]).ok().map(|setup| setup.program);
    program(0).zip(program(1)).map_or(base != head, |(base, head)| harnesses_differ([&base, &head]))
}

pub(crate) fn current_program() -> Result<PathBuf, ProgramError> {
    std::env::current_exe().map_err(|source| ProgramError::Io { path: "this program".into(), source })
}

/// Returns whether a baseline's program runs workloads under many seeds, so that its stored counts are not needed.
pub fn has_seeds(store: &Store, baseline: &NamedRuns, protocol: &str) -> bool {
    let side = RecordedSide { recorded: baseline, reference: Some(&baseline.name) };
    let setup = side.row_for(store, protocol).and_then(|row| side.setup_of(store, row).ok());
    setup.is_some_and(|setup| {
        CountedSide::Program(&setup).count(Counted::Workload(&Workload::Path(&PATHS[0])), &[]).is_ok()
    })
}

/// Returns the reason why the timings of a baseline's `wanted` rows cannot be judged, with the remedy, or `None` if
/// they can.
pub fn reason_unusable(
    store: &Store,
    baseline: &NamedRuns,
    wanted: impl Fn(&ScenarioResult) -> bool,
) -> Option<String> {
    let mut real = baseline.rows().filter(|one| !one.row.scenario.work.is_virtual() && wanted(one.row));
    real.find_map(|RowOfRun { run, row }| Some(store.program_of(&baseline.name, run, row).err()?.to_string()))
}
