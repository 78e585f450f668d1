//! Availability: the share of a fault's duration in which the cluster commits. The longest gap alone cannot distinguish
//! a single outage from a recurring outage. A period in which a commit is overdue is called a silence.

use std::ops::Range;

use consensus_bench_data::metric::{self, Variant};
use consensus_bench_data::results::Metric;
use consensus_bench_load::load::RequestEnd;
use consensus_bench_stats::{median, median_interval, nearest_rank};

use crate::measure::FaultMarks;

/// The shortest silence. A shorter delay is jitter of the scheduler or the disk.
const MIN_SILENCE_NS: u64 = 10_000_000;
/// A delay counts as a silence above this multiple of the longest gap between commits before the fault, as for outages.
const CALM_GAP_FACTOR: u64 = 3;
/// The cap on that threshold, so that sparse requests or a single stall cannot hide longer silences.
const MAX_JITTER_NS: u64 = 50_000_000;
/// The cap is raised to this multiple of the spread of the response times, if that is larger.
const SPREAD_FACTOR: u64 = 2;

/// Returns the availability in the periods of one cycle `during` which an event was in force, or `None` if they are
/// empty.
///
/// After a commit, the next commit is expected after the same gap as that between their requests. A silence lasts from
/// that time until the commit arrives. Thus neither the gaps of a sparse load nor a long but steady response time
/// reduce availability.
pub(super) fn availability(trace: &[RequestEnd], marks: &FaultMarks, during: &[Range<u64>]) -> Option<f64> {
    let FaultMarks { calm_ns, fault_ns, watched_ns, .. } = *marks;
    let length_ns =
        Some(during.iter().map(|time| time.end - time.start).sum::<u64>()).filter(|&ns| ns > 0)?;
    let requests = || trace.iter().filter(|one| one.ended_ns >= calm_ns && one.intended_ns < watched_ns);
    let mut due = Vec::from_iter(requests().map(|one| one.intended_ns));
    due.sort_unstable();
    let mut commits = Vec::from_iter(requests().filter(|one| one.acknowledged).copied());
    commits.sort_unstable_by_key(|one| (one.ended_ns, one.intended_ns));
    let tolerated_ns =
        silence_threshold_ns(&commits[..commits.partition_point(|one| one.ended_ns < fault_ns)]);
    let silence_ns = |expected_ns: Option<u64>, came_ns: u64| match expected_ns {
        Some(from_ns) if came_ns > from_ns + tolerated_ns => {
            during.iter().map(|time| came_ns.min(time.end).saturating_sub(from_ns.max(time.start))).sum()
        }
        _ => 0,
    };
    let (mut silent_ns, mut newest_ns, mut expected_ns) = (0, 0, due.first().copied());
    for commit in &commits {
        silent_ns += silence_ns(expected_ns, commit.ended_ns);
        newest_ns = commit.intended_ns.max(newest_ns);
        let next_ns = due.get(due.partition_point(|&at| at <= newest_ns));
        expected_ns = next_ns.map(|next_ns| commit.ended_ns + (next_ns - newest_ns));
    }
    silent_ns += silence_ns(expected_ns, watched_ns);
    Some((length_ns - silent_ns) as f64 / length_ns as f64)
}

/// Returns how long a commit may be overdue before that counts as a silence, based on the commits before the fault.
/// Protocols that commit in rounds are always up to a round late.
fn silence_threshold_ns(calm: &[RequestEnd]) -> u64 {
    let mut times = Vec::from_iter(calm.iter().map(|one| one.ended_ns.saturating_sub(one.intended_ns)));
    times.sort_unstable();
    let [fast, slow] = [0.1, 0.9].map(|share| nearest_rank(&times, share).unwrap_or(0));
    let gap = calm.windows(2).map(|pair| pair[1].ended_ns - pair[0].ended_ns).max().unwrap_or(0);
    (CALM_GAP_FACTOR * gap).clamp(MIN_SILENCE_NS, MAX_JITTER_NS.max(SPREAD_FACTOR * (slow - fast)))
}

/// Returns the median over real-time cycles, with its 95 % interval or its range.
pub(super) fn availability_metric(cycles: &[f64]) -> Option<Metric> {
    let (middle, range) = median_and_range(cycles)?;
    let bounds = median_interval(&mut cycles.to_vec()).or((cycles.len() > 1).then_some(range));
    Some(Metric::measured(metric::AVAILABILITY_RATIO, middle, bounds, cycles.len() as u64))
}

/// Returns the median, minimum and maximum over seeds.
pub(super) fn virtual_availability_metrics(seeds: &[f64]) -> Vec<Metric> {
    let Some((middle, (lowest, highest))) = median_and_range(seeds) else { return Vec::new() };
    let metric = |(variant, value)| Metric {
        n: seeds.len() as u64,
        ..Metric::exact(&metric::AVAILABILITY_RATIO.with(variant), value)
    };
    [(Variant::Plain, middle), (Variant::Lowest, lowest), (Variant::Highest, highest)].map(metric).into()
}

fn median_and_range(values: &[f64]) -> Option<(f64, (f64, f64))> {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    let range = (*values.first()?, *values.last()?);
    Some((median(&mut values)?, range))
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    const MS: u64 = 1_000_000;

    /// Returns the marks of a fault from 2 s to 4 s.
    fn marks() -> FaultMarks {
        FaultMarks {
            replicas: vec![0],
            calm_ns: 1_000 * MS,
            fault_ns: 2_000 * MS,
            held_ns: 2_000 * MS,
            end_ns: 4_000 * MS,
            ended_ns: 4_000 * MS,
            watched_ns: 5_000 * MS,
            tolerated: true,
            views: 0,
        }
    }

    fn evenly(every_ms: u64) -> Vec<u64> {
        (0..6_000 * MS).step_by((every_ms * MS) as usize).collect()
    }

    fn at_random(mean_ms: u64) -> Vec<u64> {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let next =
            |at: &u64| Some(at + (-(1.0 - random.random::<f64>()).ln() * (mean_ms * MS) as f64) as u64);
        std::iter::successors(Some(0), next).take_while(|&at| at < 6_000 * MS).collect()
    }

    fn of(due: &[u64], answer: impl Fn(u64) -> Option<u64>) -> f64 {
        during(std::slice::from_ref(&(2_000 * MS..4_000 * MS)), due, answer)
    }

    fn during(times: &[Range<u64>], due: &[u64], answer: impl Fn(u64) -> Option<u64>) -> f64 {
        let ended = |&intended_ns: &u64| {
            let answered = answer(intended_ns);
            RequestEnd {
                intended_ns,
                ended_ns: answered.unwrap_or(9_000 * MS),
                acknowledged: answered.is_some(),
            }
        };
        availability(&Vec::from_iter(due.iter().map(ended)), &marks(), times).unwrap()
    }

    /// Returns a cluster model that answers after `response_ms`, and delays answers in a silence until its end.
    fn silent(response_ms: u64, silences_ms: &[Range<u64>]) -> impl Fn(u64) -> Option<u64> {
        move |due| {
            let at = due + response_ms * MS;
            Some(silences_ms.iter().find(|one| one.contains(&(at / MS))).map_or(at, |one| one.end * MS))
        }
    }

    #[test]
    fn availability_is_independent_of_load_and_response_time() {
        let recurring = Vec::from_iter((2_000..4_000).step_by(100).map(|from| from..from + 90));
        let planted = [
            (vec![2_000..2_500, 9_000..9_001], 0.75),
            (vec![2_100..2_300, 3_000..3_600], 0.6),
            (recurring, 0.1),
        ];
        for (silences, truth) in planted {
            for due in [evenly(1), at_random(1), evenly(2)] {
                for response_ms in [1, 140] {
                    let found = of(&due, silent(response_ms, &silences));
                    assert!((found - truth).abs() < 0.02, "{found} for {truth} at {response_ms} ms");
                }
            }
        }
    }

    #[test]
    fn a_healthy_cluster_is_always_available() {
        for due in [evenly(1), evenly(300), at_random(5), at_random(100)] {
            for response_ms in [1, 140] {
                assert_eq!(of(&due, silent(response_ms, &[])), 1.0);
            }
        }
        let in_rounds = |due: u64| Some((due + 1).next_multiple_of(50 * MS));
        assert_eq!([of(&evenly(1), in_rounds), of(&at_random(20), in_rounds)], [1.0; 2]);
    }

    #[test]
    fn usual_stalls_are_ignored_without_hiding_long_silences() {
        assert_eq!(of(&evenly(1), silent(1, &[1_500..1_512, 2_500..2_530])), 1.0);
        assert_eq!(of(&evenly(1), silent(1, &[2_500..2_530, 3_000..3_030])), 0.97);
        assert_eq!(of(&evenly(1), silent(1, &[1_500..1_590, 2_500..2_700])), 0.9);
    }

    #[test]
    fn only_the_time_of_the_fault_counts() {
        assert_eq!(of(&evenly(1), silent(1, &[1_200..1_240, 4_100..4_900])), 1.0);
        assert_eq!(of(&evenly(1), silent(1, &[1_990..4_500, 4_600..4_700])), 0.0);
        assert_eq!(availability(&[], &marks(), &[]), None);
        let two_faults = [2_000 * MS..2_400 * MS, 3_900 * MS..4_000 * MS];
        assert_eq!(during(&two_faults, &evenly(1), silent(1, &[2_000..2_800, 9_000..9_001])), 0.2);
    }

    #[test]
    fn unanswered_requests_count_only_until_the_next_commit() {
        let until = |end_ms: u64| move |due: u64| (!(2_000 * MS..end_ms * MS).contains(&due)).then_some(due);
        assert_eq!([of(&evenly(1), until(2_500)), of(&evenly(1), until(9_000))], [0.75, 0.0]);
        assert_eq!(of(&evenly(100), until(2_001)), 0.95);
    }

    #[test]
    fn cycles_give_their_median_and_their_range() {
        let real = availability_metric(&[0.5, 0.1, 0.6]).unwrap();
        assert_eq!((real.value, real.lower, real.upper, real.n), (0.5, Some(0.1), Some(0.6), 3));
        let seeds = virtual_availability_metrics(&[0.5, 0.1, 0.6]);
        assert_eq!(Vec::from_iter(seeds.iter().map(|one| one.value)), [0.5, 0.1, 0.6]);
        assert_eq!((availability_metric(&[]), virtual_availability_metrics(&[])), (None, Vec::new()));
    }
}
