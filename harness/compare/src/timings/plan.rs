//! The definition of paired comparisons on one cluster: their sides, their rules and their duration.

use std::ops::Range;
use std::time::{Duration, Instant};

use consensus_bench_data::scenario::{Lifespan, Scenario};
use consensus_bench_load::load_kind::LoadKind;

use super::quantity::BlockQuantity;
use crate::request::{BlockLoad, LifeRequest, RowBlock};
use crate::shift::Rules;
use crate::sides::SideSetup;

/// The number of sides in a round.
pub(crate) const SIDES: usize = 2;
/// The overhead of a process: a fraction of its measured time, and a fixed time to start and exit.
const OVERHEAD_FRACTION: f64 = 0.3;
/// The one-way delays for which a block waits beside its load: in its election, its warm-up and the end of each round.
const DELAYS_PER_BLOCK: f64 = 20.0;
const START_TIME: Duration = Duration::from_millis(30);
/// A server takes seconds to start, so it gets longer and fewer blocks, which can't detect small changes.
const SERVER_START_TIME: Duration = Duration::from_secs(3);
const SERVER_BLOCK_MS: f64 = 1_500.0;
const SERVER_CONFIRM_PAIRS: usize = 12;
const SERVER_TOLERANCE: f64 = 0.1;
/// A suspect whose estimate exceeds its tolerance gets up to this multiple of the usual fresh pairs.
const MORE_PAIRS_FACTOR: usize = 3;
/// The pairs that can end a [brief](Start::Brief) screening.
pub(super) const BRIEF_PAIRS: usize = 2;
/// The most screenings of a comparison that is neither clear nor a suspect.
const SCREENINGS: usize = 2;
/// The share of a block's length that is enough for the median of a single client.
const SINGLE_CLIENT_SHARE: f64 = 0.25;
/// A time limit leaves room for this multiple of the first screening.
const MIN_LIMIT_FACTOR: u32 = 4;
/// The approximate duration of a life, in seconds.
const LIFE_S: f64 = 3.0;
/// A block of an open loop lasts for at least this many requests.
const MIN_REQUESTS: f64 = 12.0;
/// The fewest requests for a p99. With fewer, the p99 of many blocks would miss a tail of 2 %.
const MIN_P99_REQUESTS: f64 = 300.0;
/// The longest block, in seconds. The pairs that confirm a loss then fit into the default time limit.
const MAX_LONG_BLOCK_S: f64 = 30.0;

/// A paired comparison: a cluster, its load, the sides and the quantities to judge.
#[derive(Clone, Debug)]
pub struct PairedComparison {
    /// The name in progress messages.
    pub name: String,
    /// The cluster.
    pub cluster: Scenario,
    /// The load.
    pub load: ComparisonLoad,
    /// The length of the measured phases that the blocks stand for, in seconds, if the scenario has any.
    pub whole_s: Option<f64>,
    /// The quantities to judge.
    pub quantities: Vec<BlockQuantity>,
    /// The base.
    pub base: SideSetup,
    /// The head.
    pub head: SideSetup,
}

/// The load of a comparison's blocks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ComparisonLoad {
    /// A load that lasts for the plan's block length.
    Timed(LoadKind),
    /// A load that lasts for this many seconds, and so has what happens only late or seldom.
    Long(LoadKind, f64),
    /// A closed loop with this many clients for the plan's block length, with all sides at once on one core. This
    /// requires replicas in one process.
    Saturated(usize),
    /// A whole long life instead of blocks.
    Life(Lifespan),
    /// A fixed amount of work, with its approximate duration in seconds.
    Fixed(BlockLoad, f64),
    /// Several runs of a workload in virtual time, with all sides at once on one core.
    Workload {
        /// The name of the path, or `None` for the scenario of the comparison's cluster.
        path: Option<&'static str>,
        /// The number of timed runs in a block, which follow one that warms up.
        runs: u64,
        /// The way in which its rounds begin.
        start: Start,
        /// Whether each round has a seed of its own, because the sides behave differently. Otherwise only the rounds that
        /// confirm a change have one.
        is_reseeded: bool,
        /// The approximate duration of a block.
        seconds: f64,
    },
}

/// The first rounds of a comparison, which depend on what is known of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// The usual screening.
    #[default]
    Screening,
    /// Both sides execute the same instructions, so a few pairs within the tolerance end the screening. Only the caches and the
    /// kernel can still tell them apart.
    Brief,
    /// An earlier run has made the change a suspect, so all rounds are fresh.
    Suspect,
}

impl PairedComparison {
    /// Returns whether the sides are two protocols, of which neither is a change of the other.
    pub(crate) fn has_two_protocols(&self) -> bool {
        self.base.protocol != self.head.protocol
    }

    /// Returns the block request for one side.
    pub fn block_request(&self, setup: &SideSetup, load: BlockLoad) -> RowBlock {
        let SideSetup { protocol, settings, .. } = setup.clone();
        RowBlock { protocol, settings, cluster: self.cluster.clone(), load, burn: 0 }
    }

    /// Returns the life request for one side.
    pub fn life_request(
        &self,
        setup: &SideSetup,
        span: Lifespan,
        profiled: Option<Range<usize>>,
    ) -> LifeRequest {
        let SideSetup { protocol, settings, .. } = setup.clone();
        LifeRequest { protocol, settings, cluster: self.cluster.clone(), span, profiled }
    }
}

/// The numbers that a user's policy sets for all comparisons.
#[derive(Clone, Copy, Debug)]
pub struct SamplingPolicy {
    /// The family-wise rate of false positives among confirmed suspects.
    pub significance: f64,
    /// The number of pairs that screen each comparison.
    pub screen_pairs: usize,
    /// The number of fresh pairs that confirm each suspected change.
    pub confirm_pairs: usize,
    /// The length of a block, in milliseconds.
    pub block_ms: f64,
    /// The limit on the fraction of time that threads wait for a core. Above it, noise widens the tolerances of rates and
    /// response times.
    pub run_delay: f64,
}

/// The rules for running and judging comparisons.
#[derive(Clone, Debug)]
pub struct SamplingPlan {
    /// Pairs, the length of blocks, and significance.
    pub policy: SamplingPolicy,
    /// Seed of the order.
    pub seed: u64,
    /// The extra CPU time per commit that is injected into the head, as a fraction.
    pub injected_slowdown: f64,
    /// After this time, only comparisons whose CPU time is undecided are screened again.
    pub(crate) rescreen_budget: Duration,
    /// The time after which no round begins.
    pub(crate) until: Option<Instant>,
    /// Whether any of the protocols is an external server.
    pub(crate) has_servers: bool,
    /// The number of quantities that share the significance level.
    pub(crate) quantities: usize,
}

impl SamplingPlan {
    /// Creates the usual plan for a policy.
    pub fn new(policy: SamplingPolicy, seed: u64) -> SamplingPlan {
        SamplingPlan {
            policy,
            seed,
            injected_slowdown: 0.0,
            rescreen_budget: Duration::MAX,
            until: None,
            has_servers: false,
            quantities: 1,
        }
    }

    /// Returns the plan with a time after which no round begins.
    pub fn ending_at(self, until: Instant) -> SamplingPlan {
        SamplingPlan { until: Some(until), ..self }
    }

    /// Returns the plan with only the first half of its remaining time.
    pub(crate) fn first_half(&self) -> SamplingPlan {
        let halfway = |until: Instant| until - until.saturating_duration_since(Instant::now()) / 2;
        SamplingPlan { until: self.until.map(halfway), ..self.clone() }
    }

    /// Returns whether no further round may begin.
    pub(crate) fn is_over(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() >= until)
    }

    pub(crate) fn rules(&self, quantity: &BlockQuantity) -> Rules {
        Rules {
            tolerance: quantity.tolerance,
            significance: self.policy.significance,
            better: quantity.better,
        }
    }

    /// Returns the most fresh pairs that a suspect gets.
    pub(crate) fn max_fresh_pairs(&self, looks_changed: bool) -> usize {
        self.policy.confirm_pairs * if looks_changed { MORE_PAIRS_FACTOR } else { 1 }
    }

    /// Returns the most pairs with which a comparison is screened.
    pub(crate) fn max_screen_pairs(&self) -> usize {
        SCREENINGS * self.policy.screen_pairs
    }

    /// Widens the tolerances of the comparisons of servers, and adapts the plan if there are any. `is_server` is called
    /// with the name of a protocol.
    pub fn adapted_to_servers(
        mut self,
        comparisons: &mut [PairedComparison],
        is_server: impl Fn(&str) -> bool,
    ) -> SamplingPlan {
        for spec in comparisons.iter_mut().filter(|spec| is_server(&spec.base.protocol)) {
            spec.quantities.iter_mut().for_each(|one| *one = one.with_min_tolerance(SERVER_TOLERANCE));
            self.has_servers = true;
        }
        if !self.has_servers {
            return self;
        }
        let policy = &mut self.policy;
        policy.block_ms = policy.block_ms.max(SERVER_BLOCK_MS);
        policy.confirm_pairs = policy.confirm_pairs.min(SERVER_CONFIRM_PAIRS);
        // Servers and their clients always compete for cores, so the run delay is ignored.
        policy.run_delay = f64::INFINITY;
        self
    }

    /// Shortens the blocks to fit the budget, down to a minimum below which they would be meaningless.
    pub fn fit_to_budget(mut self, budget: Duration, comparisons: &[PairedComparison]) -> SamplingPlan {
        const MIN_BLOCK_MS: f64 = 60.0;
        // Workloads have a fixed length.
        let blocks = comparisons.iter().filter(|one| one.workload().is_none()).count();
        let blocks = SIDES * blocks * self.policy.screen_pairs;
        let each = budget.div_f64(blocks.max(1) as f64).saturating_sub(START_TIME).as_secs_f64()
            / (1.0 + OVERHEAD_FRACTION);
        self.policy.block_ms =
            (each * 1e3).clamp(MIN_BLOCK_MS.min(self.policy.block_ms), self.policy.block_ms);
        self.rescreen_budget = budget;
        self
    }

    /// Returns the time limit of comparisons that no gate schedules: `least`, or a multiple of their first screening.
    pub fn time_limit(&self, least: Duration, comparisons: &[PairedComparison]) -> Duration {
        least.max(MIN_LIMIT_FACTOR * self.estimated_duration(comparisons))
    }

    /// Returns the estimated duration of the first screening of the comparisons.
    pub fn estimated_duration(&self, comparisons: &[PairedComparison]) -> Duration {
        let start = if self.has_servers { SERVER_START_TIME } else { START_TIME };
        let pair = |one: &PairedComparison, block_s: f64| {
            let waiting_s = DELAYS_PER_BLOCK * one.cluster.network.delay_ms / 1e3;
            (start + Duration::from_secs_f64(block_s * (1.0 + OVERHEAD_FRACTION) + waiting_s)) * SIDES as u32
        };
        let pairs = |one: &PairedComparison| match one.load {
            ComparisonLoad::Workload { start: Start::Brief, .. } => BRIEF_PAIRS,
            _ => self.policy.screen_pairs,
        };

        let usual = comparisons.iter().map(|one| pair(one, self.block_s(one)) * pairs(one) as u32);
        let long = comparisons.iter().filter_map(|one| Some(pair(one, self.long_block_s(one)?)));
        usual.chain(long).sum()
    }

    /// Returns the measured duration of a comparison's block, in seconds.
    pub(crate) fn block_s(&self, spec: &PairedComparison) -> f64 {
        let usual = self.policy.block_ms / 1e3;
        let has_p99 = spec.quantities.iter().any(|quantity| quantity.metric == BlockQuantity::P99.metric);
        match spec.load {
            ComparisonLoad::Timed(LoadKind::Open { rate_per_s }) => {
                usual.max(if has_p99 { MIN_P99_REQUESTS } else { MIN_REQUESTS } / rate_per_s)
            }
            ComparisonLoad::Timed(_)
                if spec.quantities.iter().all(|one| one.metric == BlockQuantity::P50.metric) =>
            {
                SINGLE_CLIENT_SHARE * usual
            }
            ComparisonLoad::Timed(LoadKind::Closed { .. }) | ComparisonLoad::Saturated(_) => usual,
            ComparisonLoad::Life(_) => LIFE_S / self.policy.screen_pairs as f64,
            ComparisonLoad::Long(_, seconds)
            | ComparisonLoad::Fixed(_, seconds)
            | ComparisonLoad::Workload { seconds, .. } => seconds,
        }
    }

    /// Returns the length of a comparison's long blocks in seconds, or `None` if its usual ones cover most of its scenario.
    pub(crate) fn long_block_s(&self, spec: &PairedComparison) -> Option<f64> {
        spec.whole_s
            .filter(|whole_s| *whole_s > 2.0 * self.block_s(spec))
            .map(|whole_s| whole_s.min(MAX_LONG_BLOCK_S))
    }
}
