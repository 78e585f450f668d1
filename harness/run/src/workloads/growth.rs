//! Runs a workload at three sizes, and finds a cost per unit of work that grows. That needs no baseline.
//!
//! When the size grows fourfold, a constant cost per unit stays, a logarithmic one rises by about a quarter, and a linear one
//! grows fourfold too. A cost *grows* if it more than doubles in the last step. The first step does not decide, because fixed
//! costs hide growth there.
//!
//! A linear cost is thus found only once it has about two thirds of the whole cost at the largest size. A
//! protocol that compacts its log sends a snapshot instead of a long backlog, so its cost per write falls. A
//! run can be stopped only between two steps of its replicas.

use std::collections::BTreeMap;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_load::quantity::{count, in_unit};
use protocol_core::{Family, Traffic};
use serde::{Deserialize, Serialize};

use super::sized::{Dimension, Sizes};
use super::{
    BUDGET, Check, CodePath, Costs, Details, Manner, PLAIN_SEED, WorkloadOutcome, measure_path, outcome_of,
};
use crate::runner::RunError;
use crate::suite::Registration;
use crate::virtual_time::meter::{Budget, Exceeded};

/// The factor by which a cost per unit may rise when the size grows fourfold.
pub const TOLERATED_FACTOR: f64 = 2.0;
/// CPU time is measured again while its factor is above this, up to `MAX_REPEATS` times or for `REPEATS_NS`. A finding is
/// measured again for `FINDING_REPEATS_NS`. The fastest run of each size counts.
const SUSPECT_FACTOR: f64 = 1.3;
const MAX_REPEATS: u64 = 7;
const REPEATS_NS: u64 = 1_500_000_000;
const FINDING_REPEATS_NS: u64 = 30_000_000_000;
/// No run is stopped before it has taken this much CPU time.
const SHORTEST_BUDGET_NS: u64 = 5_000_000_000;

/// A cost of one workload and protocol at each size. It is the first count that grows, or else the CPU time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Growth {
    /// The workload.
    pub workload: String,
    /// The protocol.
    pub protocol: String,
    /// The quantity that the size counts, such as `pending writes`.
    pub size_of: String,
    /// The unit of work.
    pub unit: String,
    /// The cost.
    pub metric: Key,
    /// The sizes, each with its cost per unit, the smallest first.
    pub values: Vec<(usize, f64)>,
    /// Whether the cost grows.
    pub grows: bool,
    /// Whether the last size was stopped, so that its value is a lower bound. CPU times then include the preparation.
    pub is_stopped: bool,
    /// The function or the kind of message that has most of a growing cost, if it is known.
    pub cause: Option<String>,
    /// The sizes without a value, each with the reason.
    pub left_out: Vec<(usize, String)>,
}

/// A run at one size.
struct SizedRun {
    path: &'static CodePath,
    units: f64,
    costs: Costs,
    traffic: BTreeMap<&'static str, Traffic>,
}

impl Growth {
    /// Runs a path at each size. Returns `None` if it has no sizes, or the protocol does not take it.
    ///
    /// # Errors
    ///
    /// Returns an error if a run violates a guarantee.
    pub fn measure(path: &CodePath, protocol: &Registration) -> Result<Option<Growth>, RunError> {
        Growth::measure_within(path, protocol, budget_after)
    }

    fn measure_within(
        path: &CodePath,
        protocol: &Registration,
        budget_after: fn(Option<&SizedRun>, f64) -> Budget,
    ) -> Result<Option<Growth>, RunError> {
        let Some(sizes) = path.sizes.filter(|_| path.is_taken_by(protocol)) else { return Ok(None) };
        // Byzantine agreement needs a message between each pair of replicas.
        let counts_pairs = sizes.dimension == Dimension::Replicas
            && protocol.protocol.descriptor().family == Family::Byzantine;
        let mut growth = Growth {
            workload: path.name.into(),
            protocol: protocol.name.clone(),
            size_of: sizes.of.into(),
            unit: if counts_pairs { "write and pair" } else { sizes.unit }.into(),
            metric: if protocol.protocol.is_program() {
                metric::TOTAL_SENT_BYTES
            } else {
                metric::TOTAL_CPU_NS
            }
            .clone(),
            ..Growth::default()
        };
        let mut runs: Vec<SizedRun> = Vec::new();
        for path in path.at_each_size() {
            if !takes_size(path, sizes, protocol) {
                growth.left_out.push((path.size, "the protocol refuses that size".into()));
                continue;
            }
            let units = sizes.units_per_size * path.size.pow(1 + u32::from(counts_pairs)) as f64;
            let budget = budget_after(runs.last(), units);
            match run_once(path, protocol, true, budget) {
                (_, Details { exceeded: Some(exceeded), .. }) => {
                    let bound = if exceeded == Exceeded::Time { budget.cpu_ns } else { budget.heap_bytes };
                    if let Some(stopped) =
                        growth.with_bound(&runs, exceeded, (path.size, bound as f64 / units))
                    {
                        return Ok(Some(stopped));
                    }
                    let limit =
                        in_unit(bound as f64, if exceeded == Exceeded::Time { "ns" } else { "bytes" });
                    growth
                        .left_out
                        .push((path.size, format!("it was stopped at {limit}, which shows no growth")));
                    break;
                }
                (WorkloadOutcome::Measured(costs), Details { traffic, .. }) => {
                    runs.push(SizedRun { path, units, costs, traffic })
                }
                (WorkloadOutcome::Unsupported, _) => {
                    growth.left_out.push((path.size, "the protocol does not reach that size".into()))
                }
                (WorkloadOutcome::Failed(reason), _) => {
                    growth.left_out.push((path.size, format!("it failed: {reason}")))
                }
                (WorkloadOutcome::Unsafe(violations), _) => return Err(RunError::Unsafe(violations)),
            }
        }
        // Each of those messages may carry a code or a vote of every replica.
        let is_judged = |unit| unit == "1" || unit == "bytes" && !counts_pairs;
        match metric::WORKLOAD_COUNTS
            .iter()
            .copied()
            .find(|key| is_judged(key.quantity().unit) && grows(&runs, key))
        {
            Some(key) => growth.metric = key.clone(),
            None if growth.metric == metric::TOTAL_CPU_NS => time_again(&mut runs, protocol),
            None => {}
        }
        growth.judge(&runs);
        Ok(Some(growth))
    }

    fn judge(&mut self, runs: &[SizedRun]) {
        self.values = runs.iter().map(|run| (run.path.size, run.per_unit(&self.metric))).collect();
        self.grows = grows(runs, &self.metric);
        self.cause = runs.last().filter(|_| self.grows).and_then(|run| run.main_messages(&self.metric));
    }

    /// Returns the growth that the lower bound of a stopped size proves, if it proves any.
    fn with_bound(&self, runs: &[SizedRun], exceeded: Exceeded, bound: (usize, f64)) -> Option<Growth> {
        let metric = if exceeded == Exceeded::Time { metric::TOTAL_CPU_NS } else { metric::HELD_HEAP_BYTES };
        let total = |costs: &Costs| match exceeded {
            Exceeded::Time => Some(costs.whole_ns as f64),
            Exceeded::Heap => costs.counts.get(metric.name()).copied(),
        };
        let values = runs.iter().filter_map(|run| Some((run.path.size, total(&run.costs)? / run.units)));
        let values = values.chain([bound]).collect();
        let stopped =
            Growth { metric: metric.clone(), values, grows: true, is_stopped: true, ..self.clone() };
        (stopped.factor() > Some(TOLERATED_FACTOR)).then_some(stopped)
    }

    /// Returns the name of the workload's row.
    pub fn row(&self) -> String {
        format!("{}/{}", self.workload, self.protocol)
    }

    /// Returns the factor by which the cost per unit rises in the last step, or `None` without two sizes.
    pub fn factor(&self) -> Option<f64> {
        let [.., (_, before), (_, last)] = self.values[..] else { return None };
        (before > 0.0).then(|| last / before)
    }

    /// Returns the path at the largest size that ran to its end.
    pub fn largest_complete(&self) -> Option<&'static CodePath> {
        let (size, _) = self.values.iter().nth_back(usize::from(self.is_stopped))?;
        CodePath::named(&self.workload)?.at_each_size().into_iter().find(|path| path.size == *size)
    }

    /// Returns a text such as `CPU time per write`.
    pub fn cost(&self) -> String {
        format!("{} per {}", self.metric.quantity().head, self.unit)
    }

    /// Returns a text such as `512: 55.0 µs` for each size.
    pub fn value_texts(&self) -> Vec<String> {
        let text = |(place, &(size, value)): (usize, &(usize, f64))| {
            let bound = if self.is_stopped && place + 1 == self.values.len() { "> " } else { "" };
            match self.metric.quantity().unit {
                "1" => format!("{size}: {bound}{}", count(value)),
                unit => format!("{size}: {bound}{}", in_unit(value, unit)),
            }
        };
        self.values.iter().enumerate().map(text).collect()
    }

    /// Returns a line for the finding, if there is one, and for each size that was left out.
    pub fn remarks(&self) -> Vec<String> {
        let row = self.row();
        let cause = self.cause.as_ref().map_or(String::new(), |cause| format!(", in {cause}"));
        let finding = self.grows.then(|| format!("{row} grows: {}{cause}", self.describe()));
        let left_out = self.left_out.chunk_by(|a, b| a.1 == b.1).map(|alike| {
            let sizes: Vec<String> = alike.iter().map(|(size, _)| size.to_string()).collect();
            format!("{row} leaves out {} {}: {}", sizes.join(", "), self.size_of, alike[0].1)
        });
        finding.into_iter().chain(left_out).collect()
    }

    /// Describes a growing cost with its values.
    pub fn describe(&self) -> String {
        let stopped = if self.is_stopped { "; that run was stopped" } else { "" };
        format!(
            "more {} with more {} ({}{stopped})",
            self.cost(),
            self.size_of,
            self.value_texts().join(", ")
        )
    }
}

impl SizedRun {
    fn per_unit(&self, key: &Key) -> f64 {
        let count = || self.costs.counts.get(key.name()).copied().unwrap_or(0.0);
        (if key == metric::TOTAL_CPU_NS { self.costs.cpu_ns as f64 } else { count() }) / self.units
    }

    /// Names the kind of message that has most of a count, if that counts traffic.
    fn main_messages(&self, key: &Key) -> Option<String> {
        let place =
            [metric::TOTAL_MESSAGES, metric::TOTAL_SENT_BYTES].iter().position(|known| *known == key)?;
        let (kind, _) = self.traffic.iter().max_by_key(|(_, sent)| [sent.messages, sent.bytes][place])?;
        Some(format!("{kind} messages"))
    }
}

/// Returns whether a protocol takes a path without reducing its size.
fn takes_size(path: &CodePath, sizes: Sizes, protocol: &Registration) -> bool {
    path.job_for(protocol).is_some_and(|job| match sizes.dimension {
        Dimension::Script | Dimension::FaultSeconds => true,
        Dimension::Payload => job.scenario.payload_bytes >= path.size,
        Dimension::Replicas => job.scenario.replicas >= path.size,
    })
}

/// Returns a budget that a run exceeds only if its time per unit has grown fourfold since the previous size, or at the limit
/// of every run.
fn budget_after(previous: Option<&SizedRun>, units: f64) -> Budget {
    let fourfold =
        previous.map_or(u64::MAX, |run| (4.0 * run.costs.whole_ns as f64 * units / run.units) as u64);
    Budget { cpu_ns: fourfold.clamp(SHORTEST_BUDGET_NS, BUDGET.cpu_ns), ..BUDGET }
}

fn run_once(
    path: &CodePath,
    protocol: &Registration,
    is_checked: bool,
    budget: Budget,
) -> (WorkloadOutcome, Details) {
    let check = if is_checked { Check::Brief } else { Check::Skipped };
    let manner = Manner { seed: PLAIN_SEED, check, budget: Some(budget) };
    let mut details = Details::default();
    let outcome = outcome_of(protocol, || measure_path(path, protocol, manner, &mut details));
    (outcome, details)
}

fn grows(runs: &[SizedRun], key: &Key) -> bool {
    // A rare event, such as one compaction, may more than double a cost that is too small to matter.
    let least = if key.quantity().unit == "1" { 0.5 } else { 100.0 };
    rises(runs, key, TOLERATED_FACTOR) && runs.last().is_some_and(|last| last.per_unit(key) >= least)
}

fn rises(runs: &[SizedRun], key: &Key, factor: f64) -> bool {
    matches!(runs, [.., before, last] if last.per_unit(key) > factor * before.per_unit(key))
}

fn time_again(runs: &mut [SizedRun], protocol: &Registration) {
    let repeat = |run: &mut SizedRun| {
        if let (WorkloadOutcome::Measured(again), _) = run_once(run.path, protocol, false, BUDGET) {
            run.costs.cpu_ns = run.costs.cpu_ns.min(again.cpu_ns);
        }
    };
    // One disturbed run of a smaller size must not hide growth.
    runs.iter_mut().rev().skip(1).for_each(repeat);
    let round_ns: u64 = runs.iter().map(|run| run.costs.whole_ns).sum();
    let mut repeats = 0;
    while needs_repeat(runs, repeats, round_ns) {
        runs.iter_mut().for_each(repeat);
        repeats += 1;
    }
}

/// Returns whether all sizes run again, after `repeats` such rounds of `round_ns` each.
fn needs_repeat(runs: &[SizedRun], repeats: u64, round_ns: u64) -> bool {
    [(SUSPECT_FACTOR, REPEATS_NS), (TOLERATED_FACTOR, FINDING_REPEATS_NS)].into_iter().any(
        |(factor, limit_ns)| {
            rises(runs, metric::TOTAL_CPU_NS, factor)
                && repeats < (limit_ns / round_ns.max(1)).clamp(1, MAX_REPEATS)
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::Suite;

    fn path() -> &'static CodePath {
        CodePath::named("pending_writes").unwrap()
    }

    #[test]
    fn a_slow_workload_is_repeated_more_often_before_it_becomes_a_finding() {
        let repeats_at = |last_ns: u64| {
            let runs = [100, last_ns].map(|cpu_ns| {
                let costs = Costs { cpu_ns, ..Costs::default() };
                SizedRun { path: path(), units: 1.0, costs, traffic: BTreeMap::new() }
            });
            (0..).take_while(|&repeats| needs_repeat(&runs, repeats, REPEATS_NS)).count()
        };
        assert_eq!([110, 150, 210].map(repeats_at), [0, 1, 7]);
    }

    #[test]
    fn only_a_linear_cost_per_unit_grows() {
        let grows_with = |ns_per_unit: fn(f64) -> f64| {
            let run = |path: &'static CodePath| {
                let units = path.size as f64;
                let costs = Costs { cpu_ns: (1e5 + units * ns_per_unit(units)) as u64, ..Costs::default() };
                SizedRun { path, units, costs, traffic: BTreeMap::new() }
            };
            let runs: Vec<SizedRun> = path().at_each_size().into_iter().map(run).collect();
            grows(&runs, metric::TOTAL_CPU_NS)
        };
        assert!(!grows_with(|_| 1e4));
        assert!(!grows_with(|size| 1e4 * size.log2()));
        assert!(grows_with(|size| 1e3 + 2.0 * size));
    }

    #[test]
    fn a_lower_bound_is_growth_only_beyond_the_factor() {
        let costs = Costs { whole_ns: 100, ..Costs::default() };
        let runs = [SizedRun { path: path().at_each_size()[1], units: 1.0, costs, traffic: BTreeMap::new() }];
        let of_path = Growth { workload: path().name.into(), ..Growth::default() };
        let stopped_at = |runs: &[SizedRun], bound| of_path.with_bound(runs, Exceeded::Time, (2_048, bound));
        assert_eq!([stopped_at(&runs, 199.0), stopped_at(&[], 900.0)], [None, None]);
        let found = stopped_at(&runs, 201.0).unwrap();
        assert!(found.describe().ends_with("2048: > 201 ns; that run was stopped)"), "{}", found.describe());
        assert_eq!(found.largest_complete().unwrap().size, 512);
    }

    #[test]
    fn a_size_that_is_stopped_without_growth_is_left_out() {
        let mut protocol = Suite::default().get("reference").unwrap().clone();
        protocol.settings.insert("flushes".into(), 1.0);
        let found = Growth::measure_within(path(), &protocol, |_, units| {
            if units < 4e3 { BUDGET } else { Budget { cpu_ns: 4_096, ..BUDGET } }
        });
        let found = found.unwrap().unwrap();
        assert!(!found.is_stopped && found.values.len() == 2, "{found:?}");
        assert_eq!(found.left_out, [(2_048, "it was stopped at 4.10 µs, which shows no growth".into())]);
    }
}
