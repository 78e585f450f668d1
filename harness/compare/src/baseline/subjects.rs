//! Turns stored rows and wanted benchmarks into the pairings of a comparison.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::benchmark::blocks::why_not_judged;
use crate::benchmark::{Benchmark, CountedRows, is_standard, without_read_mode};
use crate::edits::KnownChange;
use crate::findings::Findings;
use crate::identity::is_external;
use crate::pairing::{Host, Pairing};
use crate::rows::{Comparison, common_rows, describe_changes, name_of};
use crate::sides::{BASE, HEAD, SideSetup};
use crate::verdict::{Fact, Omission, RowName, Tier};
use consensus_bench_data::exact_values::{exact_metrics, row_of};
use consensus_bench_data::results::{Features, RowOfRun, RunResults, ScenarioResult, System};
use consensus_bench_data::scenario::{Scenario, Work};
use consensus_bench_data::summary::{OUTAGE, is_durable};
use consensus_bench_process::child::own_program;
use consensus_bench_run::reading::read_modes;
use consensus_bench_run::workloads::Workload;
use consensus_bench_store::{ProgramError, features_of};
use protocol_core::Family;

use super::options::{RerunOptions, Wanted};
use super::origins::are_built_alike;
use super::programs::{PreparedPrograms, omission_of};
use super::sides::{RecordedSide, current_program, have_other_harnesses};
use super::unbuilt::SourceChange;

/// The benchmark of a finding on all benchmarks of a protocol.
const ALL_BENCHMARKS: &str = "all";
const NO_BUDGET_REASON: &str = "with `--budget 0s` the programs are not run again";

/// The pairings so far, and what could not be paired.
pub(crate) struct Subjects<'a> {
    sides: [RecordedSide<'a>; 2],
    /// Whether rows that no comparison can measure fail.
    needs_all: bool,
    pub(crate) options: &'a RerunOptions<'a>,
    /// The benchmarks of every comparison.
    listed: Vec<Benchmark>,
    programs: PreparedPrograms<'a>,
    /// The changes so far, by the base's commit.
    changes: BTreeMap<String, KnownChange>,
    own_features: OnceCell<Option<Features>>,
    pub(crate) pairings: Vec<Pairing>,
    /// The name of the stored row that each row of a pairing judges.
    pub(crate) stored_names: BTreeMap<RowName, String>,
    /// The stored rows whose counts both programs make again.
    pub(crate) counted_again: BTreeSet<String>,
    /// The findings on what could not be paired.
    pub(crate) found: Findings,
    pub(crate) notes: Vec<String>,
}

impl<'a> Subjects<'a> {
    pub(crate) fn new(
        sides: [RecordedSide<'a>; 2],
        needs_all: bool,
        options: &'a RerunOptions<'a>,
        listed: Vec<Benchmark>,
    ) -> Self {
        Subjects {
            sides,
            needs_all,
            options,
            listed,
            programs: PreparedPrograms::new(options.store),
            changes: BTreeMap::new(),
            own_features: OnceCell::new(),
            pairings: Vec::new(),
            stored_names: BTreeMap::new(),
            counted_again: BTreeSet::new(),
            found: Findings::default(),
            notes: Vec::new(),
        }
    }

    /// Adds the rows of a comparison. A benchmark of every comparison needs no row of its own in the base.
    pub(crate) fn add_rows(&mut self, comparison: &mut Comparison, adds_listed: bool) {
        let [base, head] = self.sides;
        let compared: BTreeSet<&String> = comparison.rows.iter().map(|row| &row.name).collect();
        let mut rows = common_rows(base.recorded, head.recorded);
        rows.retain(|(name, ..)| compared.contains(name));
        if self.options.budget.is_zero() {
            let timed =
                rows.iter().map(|(_, _, of_head)| of_head.row).filter(|row| !row.scenario.work.is_virtual());
            return timed.for_each(|row| self.add_unmeasurable(&row_of(row), NO_BUDGET_REASON));
        }
        for of_head in head.recorded.rows().filter(|one| is_standard(&one.row.scenario)) {
            let place = comparison.only_in_b.iter().position(|name| *name == name_of(of_head.row));
            let of_base = base.row_for(self.options.store, &of_head.row.protocol);
            rows.extend(
                place
                    .zip(of_base)
                    .map(|(place, of_base)| (comparison.only_in_b.remove(place), of_base, of_head)),
            );
        }
        self.add_listed_scenarios(&mut comparison.only_in_b);
        let mut of_scenario = BTreeMap::<_, BTreeSet<_>>::new();
        for (_, _, RowOfRun { row, .. }) in &rows {
            let media = of_scenario.entry((row.scenario.name.as_str(), row.protocol.as_str())).or_default();
            media.insert((row.network_name(), row.scenario.storage.name()));
        }
        for (name, of_base, of_head) in &rows {
            let is_ambiguous =
                of_scenario[&(of_head.row.scenario.name.as_str(), of_head.row.protocol.as_str())].len() > 1;
            self.add_row(name, [*of_base, *of_head], is_ambiguous);
        }
        // Fixed work is the headline of a protocol, and so stands for all its benchmarks.
        let mut protocols = BTreeSet::new();
        for (_, of_base, of_head) in rows.iter().filter(|_| adds_listed) {
            let ScenarioResult { scenario, protocol, .. } = of_head.row;
            let is_headline = matches!(scenario.work, Work::FixedWork(_))
                && !is_standard(scenario)
                && !is_durable(of_head.row);
            if !(is_headline && of_head.row.variant.is_empty() && protocols.insert(protocol)) {
                continue;
            }
            match self.pair_rows([*of_base, *of_head]) {
                Ok(pairing) => {
                    let mut pairing = pairing.with_listed(&self.listed);
                    pairing
                        .benchmarks
                        .retain(|one| !of_scenario.contains_key(&(one.name(), protocol.as_str())));
                    self.pairings.push(pairing);
                }
                Err(error) => self.add_lost(&row_of(of_head.row), error),
            }
        }
    }

    /// Adds the scenarios that the policy lists, and of which only the head has a row. Removes them from `only_in_head`.
    fn add_listed_scenarios(&mut self, only_in_head: &mut Vec<String>) {
        let [base, head] = self.sides;
        let mut added = BTreeSet::new();
        for RowOfRun { row, .. } in
            head.recorded.rows().filter(|one| one.row.is_own_virtual_work() && one.row.variant.is_empty())
        {
            let benchmarks: Vec<Benchmark> =
                self.listed.iter().filter(|one| one.name() == row.scenario.name).cloned().collect();
            let protocol = without_read_mode(&row.protocol);
            let name = name_of(row);
            if benchmarks.is_empty()
                || !only_in_head.contains(&name)
                || base.row_for(self.options.store, protocol).is_none()
            {
                continue;
            }
            only_in_head.retain(|other| *other != name);
            if added.insert((&row.scenario.name, protocol)) {
                let settings = row.settings.clone();
                self.add_wanted(&Wanted {
                    protocol: protocol.into(),
                    settings,
                    setting: None,
                    benchmarks: Some(benchmarks),
                });
            }
        }
    }

    fn add_row(&mut self, name: &str, rows: [RowOfRun<'_>; 2], is_ambiguous: bool) {
        let row = rows[HEAD].row;
        let scenario = if is_standard(&row.scenario) { &row.scenario } else { &rows[BASE].row.scenario };
        let is_timed = !scenario.work.is_virtual();
        let benchmark = match why_not_judged(scenario) {
            Some(reason) if is_timed => return self.add_unmeasurable(&row_of(row), reason),
            Some(_) => return,
            None if is_standard(scenario) => Benchmark::of(scenario.clone()),
            None if is_timed => Benchmark::Timed {
                scenario: scenario.clone().into(),
                stored: Some(rows[BASE].row.clone().into()),
            },
            // A study can't inject its slow-down into a workload.
            None if row.is_own_virtual_work() && self.options.planted.is_none() => {
                Benchmark::Workload(Workload::Scenario(row.scenario.clone().into()))
            }
            None => return,
        };
        // The verdicts of another row in virtual time come from its stored counts.
        let judges_row = is_timed || is_standard(scenario);
        match self.pair_rows(rows) {
            Ok(pairing) if pairing.is_same && !judges_row => {}
            Ok(mut pairing) => {
                if rows[BASE].row.scenario.name != row.scenario.name {
                    self.note_borrowed_settings(rows[BASE].row, &pairing);
                }
                pairing.name += &row.variant_after("/");
                if is_ambiguous {
                    pairing.name += &format!("/{}-{}", row.network_name(), scenario.storage.name());
                }
                if judges_row {
                    self.stored_names.insert(pairing.row(benchmark.name()).into(), name.into());
                    self.counted_again.extend((!pairing.is_same).then(|| name.into()));
                }
                self.pairings.push(Pairing { benchmarks: vec![benchmark], ..pairing });
            }
            // The stored counts judge such a row, and a committed baseline or a run keeps no program for more.
            Err(LostProgram { side, error })
                if !is_timed
                    && is_never_kept(&error)
                    && rows[BASE].row.scenario.name == row.scenario.name =>
            {
                self.note_once(format!(
                    "Workloads are judged only by their stored counts, without instructions or CPU time: {side}: {error}."
                ));
            }
            Err(error) => self.add_lost(&row_of(row), error),
        }
    }

    /// Adds benchmarks that need no rows of their own.
    pub(crate) fn add_wanted(&mut self, wanted: &Wanted) {
        let Wanted { protocol, settings, setting, benchmarks } = wanted.clone();
        let all = format!("{ALL_BENCHMARKS}/{protocol}");
        if self.options.budget.is_zero() {
            return self.add_unmeasurable(&all, NO_BUDGET_REASON);
        }
        let lacking = |side: RecordedSide<'_>| {
            format!("baseline `{}` lacks {protocol}: save it again", side.recorded.name)
        };
        let [base, head] = self.sides;
        let store = self.options.store;
        let Some(of_base) = base.row_for(store, &protocol) else {
            return self.add_unusable(&all, &lacking(base));
        };
        let of_head = match (head.reference, head.row_for(store, &protocol)) {
            (None, _) => {
                current_program().map(|program| SideSetup { program, protocol: protocol.clone(), settings })
            }
            (_, Some(row)) => self.setup_of(HEAD, row),
            (_, None) => return self.add_unusable(&all, &lacking(head)),
        };
        let mut pairing = match (self.pair(of_base, of_head), benchmarks) {
            (Ok(pairing), Some(benchmarks)) => Pairing { benchmarks, ..pairing },
            (Ok(pairing), None) => {
                let mut pairing = pairing.with_listed(&self.listed);
                let stand_ins: Vec<Benchmark> =
                    base.recorded.rows().filter_map(|one| stand_in(one.row, &pairing)).collect();
                pairing.benchmarks.extend(stand_ins);
                pairing
            }
            (Err(error), _) => return self.add_lost(&all, error),
        };
        let first = self.pairings.len();
        self.note_borrowed_settings(of_base.row, &pairing);
        let usual_head =
            SideSetup { program: pairing.debug_programs[HEAD].clone(), ..pairing.sides[HEAD].clone() };
        for benchmark in std::mem::take(&mut pairing.benchmarks) {
            let own = self.sides.map(|side| side.own_row(store, &protocol, benchmark.name()));
            if own.iter().all(Option::is_none) {
                pairing.benchmarks.push(benchmark);
                continue;
            }
            let of_head = own[HEAD].map_or_else(|| Ok(usual_head.clone()), |row| self.setup_of(HEAD, row));
            match self.pair(own[BASE].unwrap_or(of_base), of_head) {
                Ok(apart) => self.pairings.push(Pairing { benchmarks: vec![benchmark], ..apart }),
                Err(error) => self.add_lost(&format!("{}/{protocol}", benchmark.name()), error),
            }
        }
        self.pairings.push(pairing);
        if let Some((name, value)) = setting {
            self.pairings[first..]
                .iter_mut()
                .for_each(|pairing| *pairing = pairing.with_setting(&name, value).1);
        }
    }

    /// Adds the stored counts of a row in virtual time, which get a verdict even if no program was kept.
    pub(crate) fn add_stored_counts(&mut self, rows: [RowOfRun<'_>; 2]) {
        let store = self.options.store;
        let differ = exact_metrics(rows[BASE].row) != exact_metrics(rows[HEAD].row);

        let mut programs = [None, None];
        for side in [BASE, HEAD].into_iter().filter(|_| differ) {
            match self.sides[side].reference.map(|_| self.setup_of(side, rows[side])) {
                None => programs[side] = own_program(),
                Some(Ok(setup)) => programs[side] = Some(setup.program),
                // Without the program that was kept, fresh seeds can't confirm a difference.
                Some(Err(error)) if side == BASE && !is_never_kept(&error) => {
                    self.add_lost(&row_of(rows[HEAD].row), LostProgram { side: "base", error });
                }
                Some(Err(_)) => {}
            }
        }
        // If neither program was kept, this one shows how far seeds move the head's counts.
        if differ && programs == [None, None] {
            programs[HEAD] = own_program();
        }

        let has_other_harness = have_other_harnesses(self.sides, rows, store);
        let rows = rows.map(|one| one.row.clone());
        self.pairings.push(Pairing::of_rows(CountedRows { rows, programs, has_other_harness }));
    }

    /// Returns the change of sources between the runs of two rows, if both are the same program even so. Without a row, the head
    /// is this program.
    pub(crate) fn unbuilt_change(
        &mut self,
        of_base: RowOfRun<'_>,
        of_head: Option<RowOfRun<'_>>,
    ) -> Option<SourceChange> {
        let store = self.options.store;
        let of_head = of_head.filter(|_| self.sides[HEAD].reference.is_some());
        let change = SourceChange::between(of_base.run, of_head.map(|one| one.run))
            .filter(|_| !is_external(of_base.row))?;
        let base = self.sides[BASE].setup_of(store, of_base).ok()?.program;
        let head = of_head
            .map_or_else(current_program, |row| Ok(self.sides[HEAD].setup_of(store, row)?.program))
            .ok()?;
        let base = self.programs.prepare(&base).ok()?;
        let head = self.programs.prepare(&head).ok()?;
        self.programs.are_identical(&base, &head).then_some(change)
    }

    /// Adds a note if the base of a pairing has taken settings from a row that the head does not share.
    fn note_borrowed_settings(&mut self, row: &ScenarioResult, pairing: &Pairing) {
        let changes = describe_changes(
            row,
            &ScenarioResult { settings: pairing.sides[HEAD].settings.clone(), ..row.clone() },
        );
        let note = format!(
            "The base runs with the settings of its row {}/{}, which differ from the head's: {}.",
            row.scenario.name,
            row.protocol,
            changes.join("; ")
        );
        if !changes.is_empty() {
            self.note_once(note);
        }
    }

    fn note_once(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    fn omit(&mut self, row: &str, omission: Omission, reason: &str) {
        self.found.add(Tier::Paired, row, Fact::Omitted(omission), reason, self.options.policy);
    }

    /// Fails the check of a row that the baseline can't serve.
    pub(crate) fn add_unusable(&mut self, row: &str, reason: &str) {
        self.omit(row, Omission::UnusableBase, reason);
    }

    fn add_unmeasurable(&mut self, row: &str, reason: &str) {
        self.omit(row, if self.needs_all { Omission::UnusableBase } else { Omission::Unsupported }, reason);
    }

    fn add_lost(&mut self, row: &str, LostProgram { side, error }: LostProgram) {
        let (omission, reason) = omission_of(side, &error, &self.options.store.home);
        self.omit(row, omission, &reason);
    }

    fn pair_rows(&mut self, rows: [RowOfRun<'_>; 2]) -> Result<Pairing, LostProgram> {
        let head = self.setup_of(HEAD, rows[HEAD]);
        self.pair(rows[BASE], head)
    }

    /// Returns the side that runs as a row did, with its own server or manifest.
    fn setup_of(&mut self, side: usize, row: RowOfRun<'_>) -> Result<SideSetup, ProgramError> {
        let mut setup = self.sides[side].setup_of(self.options.store, row)?;
        if let Some(baseline) = self.sides[side].reference.filter(|_| is_external(row.row)) {
            setup.program = self.programs.pinned(&setup.program, baseline, row)?;
        }
        Ok(setup)
    }

    /// Returns the pairing of a row's program with the head's, both ready to run.
    fn pair(
        &mut self,
        of_base: RowOfRun<'_>,
        head: Result<SideSetup, ProgramError>,
    ) -> Result<Pairing, LostProgram> {
        let lost = |side| move |error| LostProgram { side, error };
        let mut base = self.setup_of(BASE, of_base).map_err(lost("base"))?;
        let mut head = head.map_err(lost("head"))?;
        let mut debug_programs = [&base, &head].map(|side| side.program.clone());
        base.program = self.programs.prepare(&base.program).map_err(lost("base"))?;
        head.program = self.programs.prepare(&head.program).map_err(lost("head"))?;
        let known = (self.options.known)(&base.protocol);
        let read_modes = known.as_ref().map(read_modes).unwrap_or_default();
        let tunables = known.as_ref().map(|known| known.tunables).unwrap_or_default();
        let host = match of_base.row.system {
            System::Server | System::RunningCluster => Host::Servers,
            System::Library if of_base.row.scenario.placement.place.is_none() => Host::Library,
            _ => Host::Processes,
        };
        // A server or a replica program may differ even if the programs that start them are the same.
        let may_be_same =
            !is_external(of_base.row) && self.options.planted.is_none() && base.settings == head.settings;
        let is_same = may_be_same && self.programs.are_identical(&base.program, &head.program);
        for (program, side) in debug_programs.iter_mut().zip(["base", "head"]).filter(|_| !is_same) {
            *program = self.programs.with_debug_sections(program).map_err(lost(side))?;
        }
        let is_gossip = of_base.row.family == Family::Gossip.name();
        let KnownChange { unreached, edits } =
            if is_same { KnownChange::default() } else { self.change(of_base) };
        let is_reached = !(may_be_same && host == Host::Library && unreached.contains(&base.protocol));
        let pairing = Pairing::new([base, head]);
        Ok(Pairing {
            debug_programs,
            edits,
            tunables,
            host,
            is_gossip,
            read_modes,
            is_same,
            is_reached,
            ..pairing
        })
    }

    /// Returns what the sources show of the change from a row's program to the head's.
    fn change(&mut self, of_base: RowOfRun<'_>) -> KnownChange {
        let head = self.sides[HEAD];
        // Uncommitted changes are not recorded.
        let commit_of =
            |run: &RunResults| run.manifest.commit.clone().filter(|commit| !commit.ends_with('+'));
        let (Some(base), [run]) = (commit_of(of_base.run), &head.recorded.runs[..]) else {
            return KnownChange::default();
        };
        let (commit, features) = match (head.reference, commit_of(run)) {
            (None, _) => {
                (None, self.own_features.get_or_init(|| features_of(&current_program().ok()?)).as_ref())
            }
            (Some(_), commit @ Some(_)) => {
                (commit, run.results.first().and_then(|row| row.features.as_ref()))
            }
            (Some(_), None) => return KnownChange::default(),
        };
        let is_built_alike = are_built_alike(of_base.run, run)
            && of_base
                .row
                .features
                .as_ref()
                .zip(features)
                .is_some_and(|(base, head)| base.changes_in(head).is_empty());
        let known = self
            .changes
            .entry(base)
            .or_insert_with_key(|base| (self.options.change)(base, commit.as_deref()));
        KnownChange {
            unreached: if is_built_alike { known.unreached.clone() } else { Vec::new() },
            edits: known.edits.clone(),
        }
    }
}

/// The reason why the program of a side can't run.
struct LostProgram {
    side: &'static str,
    error: ProgramError,
}

/// Returns the benchmark by which a stored row replaces `failover` or `many_replicas`, for a protocol without that workload.
fn stand_in(row: &ScenarioResult, pairing: &Pairing) -> Option<Benchmark> {
    let is_simulated = pairing.host == Host::Library;
    let work = match row.scenario.work.clone() {
        work if row.protocol != pairing.name || work.is_virtual() => return None,
        work @ Work::Events { .. }
            if (pairing.is_gossip || !is_simulated) && row.metric(&*OUTAGE).is_some() =>
        {
            work
        }
        Work::Scalability(mut sweep) if !is_simulated => {
            sweep.replicas = vec![*sweep.replicas.last()?];
            Work::Scalability(sweep)
        }
        _ => return None,
    };
    Some(Benchmark::Timed {
        scenario: Scenario { work, ..row.scenario.clone() }.into(),
        stored: Some(row.clone().into()),
    })
}

/// Returns whether a side has no program because none was meant to be kept, and not because one was lost.
fn is_never_kept(error: &ProgramError) -> bool {
    !(error.is_of_a_kept_program() || matches!(error, ProgramError::Io { .. } | ProgramError::NoStage { .. }))
}
