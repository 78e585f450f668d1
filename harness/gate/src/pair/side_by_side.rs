//! Two sides whose programs are here: both run again, in turn, and what the clock says is judged by that alone.
//! Numbers that were stored at different times stand beside it without a verdict.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_compare::{
    Change, JudgedComparison, RanMetric, RanRow, Row, Verdict, compare, paired_rows,
};
use consensus_bench_data::scenario::{Measure, Scenario};
use consensus_bench_data::store::{ProgramError, Recorded, Store};
use consensus_bench_run::place::are_servers;
use consensus_bench_study::trial::LoadKind;
use protocol_core::{Descriptor, Order};

use super::stage::Stage;
use super::{Judged, Match, MatchPlan, Played, Player, START, play};
use crate::policy::{Policy, PolicyError};
use crate::report::FindingVerdict;

/// How long the first look at everything may take, by default.
pub const USUAL_BUDGET: Duration = Duration::from_secs(120);
/// An open loop asks for a rate in this range, in which old and new both keep up and a block has enough commits.
const RATES_PER_S: (f64, f64) = (1_000.0, 10_000.0);
/// At a lower rate a block has too few requests.
const LOWEST_OWN_PER_S: f64 = 200.0;

/// One side: results, and where the programs that made them are.
#[derive(Clone, Copy)]
pub struct Side<'a> {
    /// What it measured.
    pub recorded: &'a Recorded,
    /// The reference by which the store found it; none for results of this very process.
    pub reference: Option<&'a str>,
}

/// How two sides are run again.
pub struct Rematch<'a> {
    /// Where programs are.
    pub store: &'a Store,
    /// What a protocol is; none for one that is not known here.
    pub known: &'a dyn Fn(&str) -> Option<Descriptor>,
    /// How long the first look at everything may take; nothing runs when it is zero.
    pub budget: Duration,
    /// How much more CPU time a commit of the second side costs, on purpose, to see whether it is found. None outside
    /// of studies; in one, two copies of a program are judged as if they were two.
    pub planted: Option<f64>,
}

/// Compares two sides, and runs both in turn where their programs are here. `say` is called with how long
/// that takes before it begins, and `progress` what runs. An interrupt ends it early, with what is known by
/// then.
pub fn compare_side_by_side(
    a: Side<'_>,
    b: Side<'_>,
    how: &Rematch<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<JudgedComparison, PolicyError> {
    let comparison = compare(a.recorded, b.recorded);
    let mut judged = JudgedComparison { comparison, side_by_side: Vec::new() };
    if how.budget.is_zero() {
        return Ok(judged);
    }
    let mut stage = Stage::new(how.store);
    // Rows that differ only in what a block leaves out share one match.
    let (mut matches, mut of_rows) = (Vec::new(), Vec::new());
    let mut known: BTreeMap<String, usize> = BTreeMap::new();
    for (name, old, new) in paired_rows(a.recorded, b.recorded) {
        let is_compared = judged.comparison.rows.iter().any(|row| row.name == name);
        if !is_compared || old.result.scenario.measure.is_virtual() {
            continue;
        }
        match match_of((a, old), (b, new), how, &mut stage) {
            Ok(found) => {
                let index = *known.entry(format!("{found:?}")).or_insert_with(|| {
                    matches.push(found);
                    matches.len() - 1
                });
                of_rows.push((name, index));
            }
            Err((side, error)) => judged.enter(RanRow {
                name,
                metrics: Vec::new(),
                why_not: Some(format!("{side}: {error}")),
                lost_program: error.is_of_a_kept_program(),
            }),
        }
    }
    if !matches.is_empty() {
        let policy = Policy::shipped()?.paired;
        let plan = MatchPlan { start: START, policy, seed: 1, planted: how.planted.unwrap_or_default() };
        let has_servers =
            matches.iter().any(|one| (how.known)(&one.name).is_some_and(|known| are_servers(&known)));
        let plan = plan.within(how.budget, &matches);
        let plan = if has_servers { plan.of_servers() } else { plan };
        let (first, all) = plan.takes(&matches);
        say(&format!(
            "running {} rows side by side, on {} clusters: {}, or up to {} if all look different",
            of_rows.len(),
            matches.len(),
            about(first),
            about(all)
        ));
        let played = play(&matches, &plan, progress);
        for (name, index) in of_rows {
            if let Some(row) = judged.comparison.rows.iter_mut().find(|row| row.name == name) {
                row.notes.push(format!("judged: {}", in_words(matches[index].load)));
            }
            judged.enter(ran_row(name, &played[index]));
        }
    }
    Ok(judged)
}

/// What both sides of a row are run on again; an error names the side whose program is missing.
fn match_of(
    (a, old): (Side<'_>, Row<'_>),
    (b, new): (Side<'_>, Row<'_>),
    how: &Rematch<'_>,
    stage: &mut Result<Stage, ProgramError>,
) -> Result<Match, (&'static str, ProgramError)> {
    let stage =
        stage.as_mut().map_err(|error| ("both", ProgramError::NoStage { reason: error.to_string() }))?;
    let mut ready = |side: Side<'_>, row: Row<'_>| {
        let program = match side.reference {
            Some(reference) => how.store.program_of(reference, row.run, row.result)?,
            // Other targets of this `cargo bench` are programs of their own.
            None => how.store.program_of_run(row.run).or_else(|_| own_program())?,
        };
        stage.prepare(&program)
    };
    let programs =
        [ready(a, old).map_err(|error| ("A", error))?, ready(b, new).map_err(|error| ("B", error))?];
    let copy =
        stage.control(&programs[0], &programs[1], how.planted.is_some()).map_err(|error| ("A", error))?;
    let [of_old, of_new] = programs.map(|ready| ready.path);
    let scenario = &old.result.scenario;
    let load = load_of(scenario, (how.known)(&old.result.protocol).map(|known| known.order));
    Ok(Match {
        name: old.result.protocol.clone(),
        cluster: scenario.cluster("side-by-side"),
        load,
        old: player(of_old, old),
        copy,
        new: player(of_new, new),
    })
}

/// The row's own load, if it has one that a block can hold: requests at one rate. Where that rises until something breaks, or
/// is too low for a block, a closed loop of its clients does the same work.
fn load_of(scenario: &Scenario, order: Option<Order>) -> LoadKind {
    let phase = scenario.measured_phase().map(|index| &scenario.phases[index]);
    let (lowest, highest) = RATES_PER_S;
    if order == Some(Order::Set) {
        let rate_per_s = phase.map_or(lowest, |phase| phase.rate_per_s);
        return LoadKind::Open { rate_per_s: rate_per_s.clamp(lowest, highest) };
    }
    let constant = phase.filter(|phase| phase.ramp.is_none() && scenario.measure == Measure::Load);
    match constant.map(|phase| phase.rate_per_s).filter(|rate| (LOWEST_OWN_PER_S..=highest).contains(rate)) {
        Some(rate_per_s) => LoadKind::Open { rate_per_s },
        None => LoadKind::Closed { clients: scenario.clients.max(1) },
    }
}

/// What a match judges, in words.
fn in_words(load: LoadKind) -> String {
    match load {
        LoadKind::Open { rate_per_s } => format!("{rate_per_s} requests/s"),
        LoadKind::Closed { clients: 1 } => "a closed loop of 1 client, not the row's own load".into(),
        LoadKind::Closed { clients } => {
            format!("a closed loop of {clients} clients, not the row's own load")
        }
    }
}

fn player(program: PathBuf, row: Row<'_>) -> Player {
    Player { program, protocol: row.result.protocol.clone(), settings: row.result.settings.clone() }
}

fn own_program() -> Result<PathBuf, ProgramError> {
    std::env::current_exe().map_err(|source| ProgramError::Io { path: "this program".into(), source })
}

fn about(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds < 90.0 => format!("about {:.0} s", seconds.max(1.0)),
        seconds => format!("about {:.0} min", seconds / 60.0),
    }
}

/// What a match showed, as a row of the comparison.
fn ran_row(name: String, played: &Played) -> RanRow {
    let metric = |(name, judged): (&&'static str, &Judged)| RanMetric {
        name: name.to_string(),
        ratio: 1.0 + judged.shift.relative,
        change: Change { lower: judged.shift.lower, upper: judged.shift.upper },
        pairs: judged.shift.pairs,
        verdict: match judged.verdict {
            FindingVerdict::Regressed => Verdict::Worse,
            FindingVerdict::Improved => Verdict::Better,
            FindingVerdict::Passed => Verdict::Same,
            _ => Verdict::Unknown,
        },
    };
    RanRow {
        name,
        metrics: played.metrics.iter().map(metric).collect(),
        why_not: played.why_not.clone(),
        lost_program: false,
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::{find, profile};

    use super::*;

    #[test]
    fn a_row_at_one_rate_is_judged_at_that_rate_and_others_by_a_closed_loop() {
        let scenarios = profile("quick").unwrap();
        let load = |name: &str, order| load_of(find(&scenarios, name).unwrap(), Some(order));
        assert_eq!(load("low_load", Order::Total), LoadKind::Open { rate_per_s: 1_000.0 });
        // It rises until requests fail.
        assert_eq!(load("high_load", Order::Total), LoadKind::Closed { clients: 64 });
        assert_eq!(load("high_load", Order::Set), LoadKind::Open { rate_per_s: 10_000.0 });
        assert_eq!(load("throughput", Order::Total), LoadKind::Closed { clients: 64 });
        let mut rare = find(&scenarios, "low_load").unwrap().clone();
        rare.phases.iter_mut().for_each(|phase| phase.rate_per_s = 10.0);
        assert_eq!(load_of(&rare, Some(Order::Total)), LoadKind::Closed { clients: 1 });
        assert_eq!(in_words(load_of(&rare, None)), "a closed loop of 1 client, not the row's own load");
    }
}
