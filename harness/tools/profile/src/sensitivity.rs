//! Measures how much a saving of CPU time would improve throughput and latency. The measurement works in reverse:
//! rounds with extra CPU cost per command alternate with normal rounds, and the observed loss is taken as the gain from
//! an equal saving.

use std::path::Path;
use std::time::Duration;

use consensus_bench_load::generator::burn_ns;
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::Times;
use consensus_bench_run::ClosedStage;
use consensus_bench_run::block::{BlockShape, MeasuredBlock, measure_closed, require_safe};
use consensus_bench_run::job::Job;
use consensus_bench_stats::{Round, bootstrap_interval};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::load::{COMMANDS_PER_CLIENT, PROBE_COMMANDS, warm_up};
use super::{ProfileError, ValueWithInterval};

/// The number of pairs of rounds, each with one round with extra cost and one without.
const PAIRS: u64 = 12;
/// Length of a round.
const ROUND_DURATION: Duration = Duration::from_millis(100);
/// The extra cost, as a share of the CPU time per commit.
const EXTRA_COST_SHARE: f64 = 0.3;
const RESAMPLES: usize = 400;

/// The elasticity of throughput and response time with respect to the CPU time per commit. At 1, saving 1 % of the CPU
/// time raises the throughput by 1 %. At 0, something else is the bottleneck.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Sensitivity {
    /// The elasticity of the throughput.
    pub throughput: ValueWithInterval,
    /// The elasticity of the p99 response time.
    pub p99: ValueWithInterval,
}

/// The result of one pair of rounds, as logarithms of the ratio with extra cost to without.
struct LogRatios {
    cpu: f64,
    time: f64,
    p99: f64,
}

impl Sensitivity {
    /// Measures the sensitivity with this many clients, with logs below `folder`. Returns `None` if the system does not
    /// report CPU time, or after Ctrl-C.
    pub fn measure(
        job: &Job,
        clients: usize,
        cpu_ns_per_commit: f64,
        folder: &Path,
    ) -> Result<Option<Sensitivity>, ProfileError> {
        let closed = ClosedStage::start(job, &job.scenario, folder)?;
        closed.commit(1, PROBE_COMMANDS, job.limits.start)?;
        let per_s = warm_up(&closed, clients)?;
        let commands =
            ((per_s * ROUND_DURATION.as_secs_f64()) as u64).max(clients as u64 * COMMANDS_PER_CLIENT);
        let iterations = (EXTRA_COST_SHARE * cpu_ns_per_commit / burn_ns()).max(1.0) as u64;
        let mut ratios = Vec::new();
        for pair in 0..PAIRS {
            if interrupt::requested() {
                return Ok(None);
            }
            let measure = |side: usize| -> Result<Option<[f64; 3]>, ProfileError> {
                closed.burn(if side == 1 { iterations } else { 0 });
                let MeasuredBlock { block, cpu_ns_per_commit, .. } =
                    measure_closed(&closed, BlockShape::round(clients, commands))?;
                let p99_ns = block.requests.response.quantile(0.99);
                Ok(cpu_ns_per_commit.map(|cpu| [cpu, block.throughput_per_s().recip(), p99_ns]))
            };
            let sides = Round { sides: 2, number: pair, seed: job.scenario.seed }.run(measure)?;

            let [Some(without), Some(with)] = sides[..] else { return Ok(None) };
            let [cpu, time, p99] = std::array::from_fn(|of| (with[of] / without[of]).ln());
            ratios.push(LogRatios { cpu, time, p99 });
        }
        require_safe(&closed.check()?)?;
        Ok(Sensitivity::from_ratios(&ratios, job.scenario.seed))
    }

    fn from_ratios(ratios: &[LogRatios], seed: u64) -> Option<Sensitivity> {
        let elasticity = |effect: fn(&LogRatios) -> f64| {
            let ratio = |ratios: &[&LogRatios]| {
                let sum = |of: &dyn Fn(&LogRatios) -> f64| ratios.iter().map(|one| of(one)).sum::<f64>();
                sum(&effect) / sum(&|one| one.cpu)
            };
            let value = ratio(&ratios.iter().collect::<Vec<_>>());
            let ends = bootstrap_interval(ratios, RESAMPLES, seed, ratio).unwrap_or((value, value));
            let bounded = ValueWithInterval { value, lower: ends.0.min(value), upper: ends.1.max(value) };
            [bounded.lower, bounded.upper].iter().all(|end| end.is_finite()).then_some(bounded)
        };
        Some(Sensitivity { throughput: elasticity(|one| one.time)?, p99: elasticity(|one| one.p99)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_ratios(cpu: f64, time: f64) -> LogRatios {
        LogRatios { cpu, time, p99: 2.0 * time }
    }

    #[test]
    fn elasticity_is_the_loss_from_an_extra_cost() {
        let bound = Sensitivity::from_ratios(
            &[log_ratios(0.2, 0.2), log_ratios(0.3, 0.3), log_ratios(0.25, 0.25)],
            1,
        )
        .unwrap();
        assert!((bound.throughput.value - 1.0).abs() < 1e-9 && (bound.p99.value - 2.0).abs() < 1e-9);
        let free = Sensitivity::from_ratios(&[log_ratios(0.2, 0.01), log_ratios(0.3, -0.01)], 1).unwrap();
        assert!(free.throughput.value.abs() < 0.01 && free.throughput.lower <= 0.0);
        assert!(Sensitivity::from_ratios(&[log_ratios(0.0, 0.1)], 1).is_none());
    }
}
