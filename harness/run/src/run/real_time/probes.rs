//! The probes of the search for the highest rate, and what they come to. A cluster is probed until a probe fails; the
//! next probe gets a fresh one, because an overload leaves queues, long logs and new leaders behind.

use std::time::{Duration, Instant};

use consensus_bench_data::results::{CurvePoint, Knee, Metric};
use consensus_bench_data::scenario::{KneeSearch, Phase, PhaseKind, Ramp, Scenario, Target};
use consensus_bench_load::interrupt;
use consensus_bench_load::load::{OpenLoop, Pacer, PhaseRecord, Recorder, drain};

use super::super::RunError;
use super::first_commit::await_first_commit;
use super::generators::Generators;
use super::knee::{Probe, Searches, Verdict};
use crate::measure::Steadiness;

/// How long a system that broke down may take to answer in time again.
pub(super) const LONGEST_CALM: Duration = Duration::from_secs(10);
/// Rates that are probed besides those of the searches, as shares of the knee: the curve below it.
const CURVE_SHARES: [f64; 4] = [0.1, 0.25, 0.5, 0.75];

/// The searches of a row with all their probes. They pass from cluster to cluster.
pub(super) struct Probes {
    limits: KneeSearch,
    searches: Searches,
    curve: Vec<CurvePoint>,
    /// How many rates below the knee were probed.
    below_knee: usize,
}

impl Probes {
    pub(super) fn new(limits: KneeSearch) -> Probes {
        Probes { limits, searches: Searches::new(limits), curve: Vec::new(), below_knee: 0 }
    }

    /// The probe to run next; none when all have run.
    pub(super) fn next(&self) -> Option<Probe> {
        self.searches.next().or_else(|| {
            let rate_per_s = (self.searches.median().held? * CURVE_SHARES.get(self.below_knee)?).max(1.0);
            Some(Probe { rate_per_s, confirming: false })
        })
    }

    /// Probes one cluster until a probe fails, or none is left. `load` gives the load of each probe, by its number.
    pub(super) fn run<'a>(
        &mut self,
        pacer: &Pacer,
        scenario: &Scenario,
        generators: &mut Generators,
        load: impl Fn(u64) -> OpenLoop<'a>,
    ) -> Result<(), RunError> {
        while let Some(probe) = self.next() {
            let load = load(self.curve.len() as u64);
            if load.cluster.refuses().is_some() {
                break;
            }
            let duration_s = if probe.confirming { self.limits.confirm_s } else { self.limits.probe_s };
            // In one piece: parts of a probe are not reported, and each would end a little late.
            let ramp = Some(Ramp { increment_per_s: 0.0, interval_s: duration_s });
            let phase = Phase {
                kind: PhaseKind::Stress,
                duration_s,
                requests: None,
                rate_per_s: probe.rate_per_s,
                ramp,
            };
            let mut record = generators.run_phase(pacer, &load, &phase, None)?;
            if record.tail.is_none() {
                // The next probe must find the system idle.
                drain(pacer, load.book);
                record.tail = Some(load.book.turn(Recorder::new(load.timeout)));
            }
            if interrupt::requested() {
                break;
            }
            if self.note(point_of(&record, probe, scenario)) != Verdict::Held {
                await_calm(pacer, &load, scenario);
                break;
            }
        }
        Ok(())
    }

    fn note(&mut self, point: CurvePoint) -> Verdict {
        let verdict = match point {
            CurvePoint { generator_kept_up: false, .. } => Verdict::NotSent,
            CurvePoint { held: true, .. } => Verdict::Held,
            _ => Verdict::Broke,
        };
        self.curve.push(point);
        match self.searches.next() {
            Some(_) => self.searches.note(verdict),
            None => self.below_knee += 1,
        }
        verdict
    }

    /// The knee of the median search, and all probes by their rates.
    pub(super) fn knee(&self, target: Target) -> (Knee, Vec<CurvePoint>) {
        let (median, mut curve) = (self.searches.median(), self.curve.clone());
        curve.sort_by(|a, b| a.offered_per_s.total_cmp(&b.offered_per_s));
        let knee = Knee {
            target_p99_ms: target.response_p99_ms,
            target_success: target.success,
            sustainable_per_s: median.held,
            broke_at_per_s: median.broke,
            limit: median.limit,
        };
        (knee, curve)
    }

    /// Gives the highest rate the range of all searches: from the lowest rate that held to the highest that broke.
    pub(super) fn set_range(&self, highest_rate: &mut Metric) {
        let brackets = self.searches.brackets();
        highest_rate.lower = brackets.first().map(|lowest| lowest.held.unwrap_or(0.0));
        let broke = brackets.iter().map(|bracket| bracket.broke.unwrap_or(f64::INFINITY));
        highest_rate.upper = broke.max_by(f64::total_cmp).filter(|rate| rate.is_finite());
        highest_rate.n = brackets.len() as u64;
    }
}

/// Waits until a request is answered in time again, though not for ever: some systems go on with what nobody waits for
/// any more. The safety check would wait for that, and a cluster that others run is also the next probe's.
fn await_calm(pacer: &Pacer, load: &OpenLoop<'_>, scenario: &Scenario) {
    let (deadline, in_time) = (Instant::now() + LONGEST_CALM, scenario.target.response_p99_ms / 1e3);
    while Instant::now() < deadline && !interrupt::requested() {
        let (asked, left) = (Instant::now(), deadline.saturating_duration_since(Instant::now()));
        let answered = await_first_commit(pacer, load.cluster, load.book, load.payload, left);
        drain(pacer, load.book);
        // Of these requests nothing is reported.
        load.book.turn(Recorder::new(load.timeout));
        if answered.is_ok() && asked.elapsed().as_secs_f64() <= in_time {
            break;
        }
    }
}

fn point_of(record: &PhaseRecord, probe: Probe, scenario: &Scenario) -> CurvePoint {
    let steadiness = Steadiness::of(record);
    CurvePoint {
        offered_per_s: probe.rate_per_s,
        achieved_per_s: steadiness.achieved_per_s,
        success: steadiness.success_within,
        p50_ns: steadiness.p50_ns,
        p99_ns: steadiness.p99_ns,
        held: scenario.target.holds(steadiness.p99_ns, steadiness.success_within),
        generator_kept_up: steadiness.generator_kept_up,
        confirming: probe.confirming,
    }
}
