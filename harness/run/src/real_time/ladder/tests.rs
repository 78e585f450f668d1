//! Tests the ladder against simulated queues, whose true capacity is known.

use consensus_bench_data::results::KneeLimit;
use consensus_bench_data::scenario::{Arrivals, Scenarios};
use consensus_bench_load::generator::ArrivalSchedule;
use consensus_bench_stats::nearest_rank;

use super::*;

const QUICK: KneeSearch =
    KneeSearch { start_per_s: 5_000.0, highest_per_s: 5e6, probe_s: 0.25, confirm_s: 0.5, precision: 0.03 };

/// A model of one thread that takes all waiting requests, works on each, and answers them together after a delay.
#[derive(Clone, Copy)]
struct Queue {
    work_s: f64,
    delay_s: f64,
    /// The time that the generator needs for a request.
    sending_s: f64,
}

impl Queue {
    fn with_capacity(capacity_per_s: f64) -> Queue {
        Queue { work_s: 1.0 / capacity_per_s, delay_s: 0.0, sending_s: 0.0 }
    }

    fn probe(self, step: PlannedProbe, seed: u64) -> Probe {
        let seed = crate::real_time::probes::seed_with_exact_count(Arrivals::Poisson, step, seed << 32);
        let due = ArrivalSchedule::new(Arrivals::Poisson, step.rate_per_s, step.duration_s, seed);
        let mut sent_s = 0.0_f64;
        let requests: Vec<_> = due
            .map(|due_ns| {
                sent_s = (sent_s + self.sending_s).max(due_ns as f64 / 1e9);
                (due_ns as f64 / 1e9, sent_s)
            })
            .collect();
        let mut responses_ns = Vec::new();
        let mut free_s = 0.0_f64;
        let mut waiting = &requests[..];
        while let Some(&(_, first_s)) = waiting.first() {
            let start_s = free_s.max(first_s);
            let batch;
            (batch, waiting) = waiting.split_at(waiting.partition_point(|one| one.1 <= start_s).min(1024));
            free_s = start_s + batch.len() as f64 * self.work_s;
            responses_ns.extend(batch.iter().map(|one| ((free_s + self.delay_s - one.0) * 1e9) as u64));
        }
        responses_ns.sort_unstable();
        let quantile = |share| nearest_rank(&responses_ns, share).unwrap_or(0) as f64;
        let sending_s = sent_s.max(step.duration_s);
        Probe {
            planned_s: step.duration_s,
            sending_s,
            draining_s: (free_s + self.delay_s - sending_s).max(0.0),
            commits: requests.len() as u64,
            success: 1.0,
            p50_ns: quantile(0.5),
            p99_ns: quantile(0.99),
            cpu_ns_per_commit: Some(self.work_s * 1e9),
            waited_share: 0.0,
            stolen_s: 0.0,
        }
    }
}

fn climb(
    limits: KneeSearch,
    target: Target,
    seed: u64,
    mut probe: impl FnMut(PlannedProbe, u64) -> Probe,
) -> Ladder {
    let mut ladder = Ladder::new(limits, target, seed);
    while let Some(step) = ladder.next() {
        assert!(step.rate_per_s <= limits.highest_per_s && ladder.probes_so_far() < 150, "{step:?}");
        ladder.record(probe(step, 1_000 * seed + ladder.probes_so_far()));
    }
    ladder
}

fn climb_with_queue(limits: KneeSearch, queue: Queue, seed: u64) -> Ladder {
    climb(limits, Target::default(), seed, |step, seed| queue.probe(step, seed))
}

fn highest(ladder: &Ladder) -> f64 {
    ladder.knee().sustainable_per_s.unwrap()
}

#[test]
fn highest_rate_is_just_below_capacity_for_any_probe_length() {
    for (capacity, probe_s) in
        [(2_000.0, 0.25), (2_000.0, 4.0), (7_300.0, 0.25), (7_300.0, 1.0), (21_000.0, 0.25)]
    {
        for seed in 0..3 {
            let limits = KneeSearch { probe_s, confirm_s: 2.0 * probe_s, ..QUICK };
            let ladder = climb_with_queue(limits, Queue::with_capacity(capacity), seed);
            let ratio = highest(&ladder) / capacity;
            // A rate that fails its longer endurance run is lowered by a tenth.
            assert!((0.9 * 0.95..=1.0).contains(&ratio), "{capacity}/s, {probe_s} s, seed {seed}: {ratio}");
            assert!(ladder.curve().iter().all(|point| !point.held || point.offered_per_s <= capacity));
            assert_eq!(ladder.knee().limit, KneeLimit::Target);
            assert_eq!(ladder.saturated_cpu().unwrap().value, 1.0 / capacity * 1e9);
        }
    }
}

#[test]
fn the_curve_has_one_point_for_each_rate_and_rises() {
    let curve = climb_with_queue(QUICK, Queue::with_capacity(10_000.0), 1).curve();
    assert!(curve.len() > RUNG_SHARES.len(), "{curve:?}");
    assert!(
        curve.is_sorted_by(|a, b| a.offered_per_s < b.offered_per_s && a.p99_ns <= b.p99_ns),
        "{curve:?}"
    );
}

#[test]
fn network_delay_is_not_mistaken_for_a_backlog() {
    let far = Queue { delay_s: 0.05, ..Queue::with_capacity(10_000.0) };
    assert!((9_500.0..=10_000.0).contains(&highest(&climb_with_queue(QUICK, far, 1))));
}

#[test]
fn a_tight_target_ends_the_ladder_below_the_capacity() {
    let queue = Queue::with_capacity(10_000.0);
    let target = Target { response_p99_ms: 1.0, ..Target::default() };
    let ladder = climb(QUICK, target, 1, |step, seed| queue.probe(step, seed));
    let held = highest(&ladder);
    let broke = ladder.knee().broke_at_per_s.unwrap();
    assert!(
        (4_000.0..8_000.0).contains(&held) && ENDURANCE_SHARES[1] * broke <= held + 1.0,
        "{held} to {broke}"
    );
}

#[test]
fn the_maximum_is_found_although_the_target_is_missed_early() {
    let far = Queue { delay_s: 0.2, ..Queue::with_capacity(20_000.0) };
    let ladder = climb_with_queue(KneeSearch { start_per_s: 100.0, ..QUICK }, far, 1);
    let maximum = ladder.curve().iter().map(|point| point.achieved_per_s).fold(0.0, f64::max);
    assert!((19_000.0..=20_200.0).contains(&maximum), "{:?}", ladder.curve());
}

#[test]
fn single_stalls_change_nothing() {
    let queue = Queue::with_capacity(10_000.0);
    let ladder = climb(QUICK, Target::default(), 1, |step, number| match number % 7 {
        0 => Probe { draining_s: 0.2, p99_ns: 2e8, ..queue.probe(step, number) },
        _ => queue.probe(step, number),
    });
    assert!((9_500.0..=10_000.0).contains(&highest(&ladder)), "{:?}", ladder.curve());
}

#[test]
fn the_success_of_a_rate_covers_all_its_probes() {
    let step = PlannedProbe { rate_per_s: 100.0, duration_s: 1.0, begins_round: false };
    let probes =
        [1.0, 0.25, 1.0].map(|success| Probe { success, ..Queue::with_capacity(1e4).probe(step, 1) });
    let rungs = vec![Rung { rate_per_s: step.rate_per_s, confirming: false, probes: probes.into() }];
    let curve = Ladder { rungs, ..Ladder::new(QUICK, Target::default(), 1) }.curve();
    assert_eq!(curve[0].success, 0.75);
}

#[test]
fn only_a_slightly_lower_capacity_overrules_a_passed_rate() {
    let rung = |rate_per_s, capacity| {
        let probe = Queue::with_capacity(capacity)
            .probe(PlannedProbe { rate_per_s, duration_s: QUICK.probe_s, begins_round: false }, 1);
        Rung { rate_per_s, confirming: false, probes: vec![probe] }
    };
    for (overloaded, holds) in [(9_850.0, false), (9_200.0, true)] {
        let rungs = vec![rung(500.0, 12_000.0), rung(10_000.0, 12_000.0), rung(11_500.0, overloaded)];
        assert_eq!(
            Ladder { rungs, ..Ladder::new(QUICK, Target::default(), 1) }.holds(1),
            holds,
            "{overloaded}"
        );
    }
}

#[test]
fn a_rate_is_sustained_only_after_its_endurance_run() {
    // The cluster is slower in a long run than in short probes, as one is that ages or compacts.
    let with_lasting = |capacity_per_s: f64| {
        let mut endurance_runs = Vec::new();
        let ladder = climb(QUICK, Target::default(), 1, |step, seed| {
            let is_endurance_run = step.duration_s > QUICK.confirm_s;
            endurance_runs.extend(is_endurance_run.then_some(step));
            Queue::with_capacity(if is_endurance_run { capacity_per_s } else { 10_000.0 }).probe(step, seed)
        });
        (ladder, endurance_runs)
    };
    let (ladder, endurance_runs) = with_lasting(7_000.0);
    assert!(
        endurance_runs.iter().all(|run| run.duration_s == 10.0 && run.begins_round),
        "{endurance_runs:?}"
    );
    let [.., failed, passed] = endurance_runs[..] else { panic!("{endurance_runs:?}") };
    assert!((6_000.0..7_000.0).contains(&passed.rate_per_s), "{endurance_runs:?}");
    let knee = ladder.knee();
    assert_eq!(
        (knee.sustainable_per_s, knee.broke_at_per_s),
        (Some(passed.rate_per_s), Some(failed.rate_per_s))
    );
    let held = ladder.curve().into_iter().rfind(|point| point.held);
    assert_eq!(held.map(|point| point.offered_per_s), knee.sustainable_per_s);

    let (collapsing, endurance_runs) = with_lasting(100.0);
    assert_eq!((collapsing.knee().sustainable_per_s, endurance_runs.len()), (None, ENDURANCE_SHARES.len()));
}

#[test]
fn external_limit_is_named_and_gives_no_saturated_cpu_time() {
    let slow_generator = climb_with_queue(QUICK, Queue { sending_s: 1e-4, ..Queue::with_capacity(1e6) }, 1);
    assert_eq!((slow_generator.knee().limit, slow_generator.saturated_cpu()), (KneeLimit::Generator, None));
    assert!((9_500.0..=10_000.0).contains(&highest(&slow_generator)));
    let capped =
        climb_with_queue(KneeSearch { highest_per_s: 12_345.6, ..QUICK }, Queue::with_capacity(1e6), 1);
    assert_eq!((capped.knee().limit, capped.saturated_cpu()), (KneeLimit::HighestRate, None));
    assert_eq!(highest(&capped), 12_345.6);
}

#[test]
fn a_cluster_that_never_meets_the_target_has_no_highest_rate() {
    let ladder = climb_with_queue(QUICK, Queue { delay_s: 0.2, ..Queue::with_capacity(1e6) }, 1);
    assert_eq!((ladder.knee().sustainable_per_s, ladder.knee().broke_at_per_s), (None, Some(1.0)));
}

#[test]
fn a_core_that_other_programs_share_is_a_disturbance() {
    let queue = Queue::with_capacity(10_000.0);
    assert_eq!(climb_with_queue(QUICK, queue, 1).disturbance(), None);
    let shared = climb(QUICK, Target::default(), 1, |step, seed| Probe {
        waited_share: 0.3,
        ..queue.probe(step, seed)
    });
    assert!(shared.disturbance().unwrap().contains("30"));
}

#[test]
fn much_steal_time_is_a_disturbance() {
    let with_stolen = |share: f64| {
        let ladder = climb(QUICK, Target::default(), 1, |step, seed| {
            let probe = Queue::with_capacity((1.0 - share) * 3_333.0).probe(step, seed);
            Probe { stolen_s: share * (probe.sending_s + probe.draining_s), ..probe }
        });
        ladder.disturbance()
    };
    assert_eq!(with_stolen(0.05), None);
    assert!(with_stolen(0.175).unwrap().contains("the hypervisor took the cluster's core for 17."));
}

#[test]
fn stopped_ladder_reports_no_rate() {
    let queue = Queue::with_capacity(10_000.0);
    let mut ladder = Ladder::new(QUICK, Target::default(), 1);
    for number in 0..20 {
        ladder.record(queue.probe(ladder.next().unwrap(), number));
    }
    assert_eq!((ladder.knee().sustainable_per_s, ladder.knee().broke_at_per_s), (None, None));
    assert_eq!(ladder.saturated_cpu(), None);
}

#[test]
fn rates_stay_below_the_clusters_rate_limit() {
    let text = "[[scenario]]\nname = 'a'\nphase = [{ kind = 'steady', duration_s = 1, rate_per_s = 1000 }]";
    let usual = || (QUICK, Scenarios::parse("test", text).unwrap().all.remove(0).phases);
    let (mut search, mut phases) = usual();
    apply_rate_limit(&mut search, &mut phases, 550.0);
    assert_eq!(phases[0].rate_per_s.round(), 500.0);
    assert_eq!(highest(&climb_with_queue(search, Queue::with_capacity(1e6), 1)).round(), 500.0);
    let (mut search, mut phases) = usual();
    apply_rate_limit(&mut search, &mut phases, 1e9);
    assert_eq!((search, phases), usual());
}

#[test]
fn the_young_rate_is_that_of_the_short_probes() {
    let ladder = climb(QUICK, Target::default(), 1, |step, seed| {
        let capacity_per_s = if step.duration_s > QUICK.confirm_s { 1_200.0 } else { 2_000.0 };
        Queue::with_capacity(capacity_per_s).probe(step, seed)
    });
    assert!((1_700.0..2_100.0).contains(&ladder.young_rate().unwrap().value));
    assert!(highest(&ladder) <= 1_200.0);
}
