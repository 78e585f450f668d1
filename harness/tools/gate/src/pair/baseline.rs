//! Two sides whose programs are here: both run again, in turn, and what the clock says is judged by that alone.
//! Numbers that were stored at different times stand beside it without a verdict.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_compare::{
    Change, JudgedComparison, RanMetric, RanRow, Verdict, compare_rows, rows_of_both,
};
use consensus_bench_data::plan::{RecordedRows, RowOfRun, Work};
use consensus_bench_data::results::THROUGH_PIPE;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::store::{ProgramError, Recorded, Store};
use consensus_bench_load::load_kind::{self, LoadKind};
use consensus_bench_run::place::are_servers;
use protocol_core::{Descriptor, Order};

use super::programs::Programs;
use super::{Judged, Match, MatchPlan, Played, Player, START, play};
use crate::policy::{Policy, PolicyError};
use crate::report::FindingVerdict;

/// How long the first look at everything may take, by default.
pub const USUAL_BUDGET: Duration = Duration::from_secs(120);
/// Rates at which old and new keep up whatever the protocol, and a short block has enough commits.
const RATES_PER_S: (f64, f64) = (1_000.0, 10_000.0);
/// At a lower rate a block with enough requests takes seconds.
const LOWEST_OWN_PER_S: f64 = 10.0;
/// A row in which this share of the requests succeeded kept up with its rate.
const KEPT_UP: f64 = 0.99;

/// One side: results, and where the programs that made them are.
#[derive(Clone, Copy)]
pub struct Side<'a> {
    /// What it measured.
    pub recorded: &'a Recorded,
    /// The reference by which the store found it; none for results of this very process.
    pub reference: Option<&'a str>,
}

/// As [`Side`], with rows.
#[derive(Clone, Copy)]
pub struct SideRows<'a> {
    /// What it measured.
    pub recorded: &'a RecordedRows,
    /// The reference by which the store found it; none for rows of this very process.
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
    let (of_a, of_b) = (a.recorded.into(), b.recorded.into());
    let [a, b] =
        [(&of_a, a), (&of_b, b)].map(|(recorded, side)| SideRows { recorded, reference: side.reference });
    compare_rows_side_by_side(a, b, how, say, progress)
}

/// As [`compare_side_by_side`], of rows.
pub fn compare_rows_side_by_side(
    a: SideRows<'_>,
    b: SideRows<'_>,
    how: &Rematch<'_>,
    say: impl Fn(&str),
    progress: impl Fn(&str),
) -> Result<JudgedComparison, PolicyError> {
    let comparison = compare_rows(a.recorded, b.recorded);
    let mut judged = JudgedComparison { comparison, side_by_side: Vec::new() };
    if how.budget.is_zero() {
        return Ok(judged);
    }
    let mut programs = Programs::new(how.store);
    // Rows that differ only in what a block leaves out share one match.
    let (mut matches, mut of_rows) = (Vec::new(), Vec::new());
    let mut known: BTreeMap<String, usize> = BTreeMap::new();
    for (name, old, new) in rows_of_both(a.recorded, b.recorded) {
        let is_compared = judged.comparison.rows.iter().any(|row| row.name == name);
        if !is_compared || old.row.work.is_virtual() {
            continue;
        }
        let of_program = old.row.metric(THROUGH_PIPE).map(|_| NOT_KEPT);
        if let Some(why) = of_program.or_else(|| why_work_is_not_judged(&old.row.scenario, &old.row.work)) {
            judged.enter(RanRow {
                name,
                metrics: Vec::new(),
                why_not: Some(why.into()),
                lost_program: false,
            });
            continue;
        }
        match match_of((a, old), (b, new), how, &mut programs) {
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

/// Both sides would run today's build of the program.
const NOT_KEPT: &str =
    "a replica program is not kept with its results; use `gate --base`, or compare two manifests";

/// Why a comparison can give no verdict on a scenario's own numbers, with the remedy; none if it can. Virtual time is compared
/// exactly. In real time both programs run again, in short blocks of a load on one cluster, and those show nothing else.
pub fn why_not_judged(scenario: &Scenario) -> Option<&'static str> {
    why_work_is_not_judged(scenario, &scenario.into())
}

/// As [`why_not_judged`], with the scenario's work.
pub fn why_work_is_not_judged(scenario: &Scenario, work: &Work) -> Option<&'static str> {
    Some(match work {
        Work::Load | Work::Latency | Work::Resources => {
            constant_rate(scenario).filter(|&rate| rate < LOWEST_OWN_PER_S)?;
            "a load below 10 requests/s is too sparse for short blocks; compare a higher rate"
        }
        Work::Exact(_) => return None,
        Work::Events { .. } if work.is_virtual() => return None,
        Work::Throughput(_) => {
            "the search for the highest rate is too long for short blocks; compare `high_load`"
        }
        Work::Scalability(_) => {
            "a sweep over sizes is too long for short blocks; compare `virtual_scalability`, or `high_load` with \
             `--replicas`"
        }
        Work::Events { .. } => {
            "faults and membership changes in real time are too long for short blocks; compare them in virtual time, \
             as in `virtual_fault_tolerance`"
        }
        Work::Groups { .. } => {
            "many groups are too slow to start for short blocks; compare `cost`, which counts the idle messages of one group"
        }
    })
}

/// What both sides of a row are run on again; an error names the side whose program is missing.
fn match_of(
    (a, old): (SideRows<'_>, RowOfRun<'_>),
    (b, new): (SideRows<'_>, RowOfRun<'_>),
    how: &Rematch<'_>,
    programs: &mut Result<Programs, ProgramError>,
) -> Result<Match, (&'static str, ProgramError)> {
    let programs =
        programs.as_mut().map_err(|error| ("both", ProgramError::NoStage { reason: error.to_string() }))?;
    let mut ready = |side: SideRows<'_>, RowOfRun { run, row }: RowOfRun<'_>| {
        let program = match side.reference {
            Some(reference) => how.store.program_of(reference, run, row)?,
            // Other targets of this `cargo bench` are programs of their own.
            None => how.store.program_of_run(run).or_else(|_| own_program())?,
        };
        programs.prepare(&program)
    };
    let sides = [ready(a, old).map_err(|error| ("A", error))?, ready(b, new).map_err(|error| ("B", error))?];
    let copy = programs.control(&sides[0], &sides[1], how.planted.is_some()).map_err(|error| ("A", error))?;
    let [of_old, of_new] = sides.map(|ready| ready.path);
    let scenario = &old.row.scenario;
    let kept_up = old.row.metric("success_ratio").is_some_and(|success| success.value >= KEPT_UP);
    let load = load_of(scenario, (how.known)(&old.row.protocol).map(|known| known.order), kept_up);
    let mut cluster = scenario.cluster("side-by-side");
    if matches!(load, LoadKind::Open { .. }) {
        let &Scenario { arrivals, timeout_ms, max_in_flight, .. } = scenario;
        cluster = Scenario { arrivals, timeout_ms, max_in_flight, ..cluster };
    }
    Ok(Match {
        name: old.row.protocol.clone(),
        cluster,
        load,
        old: player(of_old, old),
        copy,
        new: player(of_new, new),
    })
}

/// The rate of the phase that a row's numbers are of, unless it rises.
fn constant_rate(scenario: &Scenario) -> Option<f64> {
    let phase = &scenario.phases[scenario.measured_phase()?];
    phase.ramp.is_none().then_some(phase.rate_per_s)
}

/// The row's own rate. Where that rises until something breaks, or was more than the cluster could take, the row is about a
/// saturated cluster, and a closed loop of its clients does the same work.
fn load_of(scenario: &Scenario, order: Option<Order>, kept_up: bool) -> LoadKind {
    let (lowest, highest) = RATES_PER_S;
    match constant_rate(scenario).filter(|&rate| kept_up || rate <= highest) {
        Some(rate_per_s) => LoadKind::Open { rate_per_s },
        None if order == Some(Order::Set) => {
            let first = scenario.measured_phase().map_or(lowest, |index| scenario.phases[index].rate_per_s);
            LoadKind::Open { rate_per_s: first.clamp(lowest, highest) }
        }
        None => LoadKind::Closed { clients: scenario.clients.max(1) },
    }
}

/// What a match judges, in words.
fn in_words(load: LoadKind) -> String {
    let words = load_kind::in_words(load);
    match load {
        LoadKind::Open { .. } => words,
        LoadKind::Closed { .. } => format!("a closed loop of {words}, not the row's own load"),
    }
}

fn player(program: PathBuf, RowOfRun { row, .. }: RowOfRun<'_>) -> Player {
    Player { program, protocol: row.protocol.clone(), settings: row.settings.clone() }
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
        let load = |name: &str, order| load_of(find(&scenarios, name).unwrap(), Some(order), true);
        assert_eq!(load("low_load", Order::Total), LoadKind::Open { rate_per_s: 1_000.0 });
        // It rises until requests fail.
        assert_eq!(load("high_load", Order::Total), LoadKind::Closed { clients: 64 });
        assert_eq!(load("high_load", Order::Set), LoadKind::Open { rate_per_s: 10_000.0 });
        assert_eq!(load("latency", Order::Total), LoadKind::Open { rate_per_s: 5_000.0 });
        assert_eq!(load("resources", Order::Total), LoadKind::Open { rate_per_s: 20_000.0 });
        let overloaded = load_of(find(&scenarios, "stress").unwrap(), None, false);
        assert_eq!(in_words(overloaded), "a closed loop of 256 clients, not the row's own load");
    }

    #[test]
    fn only_loads_and_virtual_time_are_judged() {
        let scenarios = profile("quick").unwrap();
        let refused = scenarios.iter().filter(|scenario| why_not_judged(scenario).is_some());
        assert_eq!(
            refused.map(|scenario| scenario.name.as_str()).collect::<Vec<_>>(),
            [
                "throughput",
                "scalability",
                "fault_tolerance",
                "byzantine",
                "disks",
                "members",
                "joining",
                "groups"
            ]
        );
        let mut sparse = find(&scenarios, "low_load").unwrap().clone();
        sparse.phases.iter_mut().for_each(|phase| phase.rate_per_s = 2.0);
        assert!(why_not_judged(&sparse).is_some());
    }
}
