//! Matches before they are played: their sides, their rules, and how long they take.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_compare::interleave::time_per_block;
use consensus_bench_data::plan::Lifespan;
use consensus_bench_data::scenario::{Scenario, StorageConfig, TimingConfig, TransportKind};
use consensus_bench_load::load_kind::LoadKind;

use super::judge::Rules;
use super::quantity::Quantity;
use crate::part::{AskedLife, BlockLoad, RowBlock};
use crate::policy::PairedPolicy;

pub(crate) const OLD: usize = 0;
pub(crate) const NEW: usize = 1;
pub(crate) const COPY: usize = 2;
/// How many sides take part. What shows at first is only a reason to look closer, so noise needs no control there.
pub(super) const FIRST_LOOK: usize = 2;
pub(super) const CLOSER_LOOK: usize = 3;
/// What a process takes beside the time that it measures, as a share of that and for its start and end.
const BESIDE: f64 = 0.3;
const START: Duration = Duration::from_millis(30);
/// A server takes seconds to start, so its blocks are longer, and fewer, and can't show small changes.
const START_OF_SERVERS: Duration = Duration::from_secs(3);
const BLOCK_OF_SERVERS_MS: f64 = 1_500.0;
const CONFIRM_SERVERS: usize = 12;
const TOLERANCE_OF_SERVERS: f64 = 0.1;
/// With fewer fresh pairs, even a change in every one of them is not significant after the correction.
const FEWEST_TO_CONFIRM: usize = 14;
/// CPU time gets up to this many times the usual fresh pairs. Its blocks are short, and more of them make up for a busy machine.
const MOST_TIMES_AS_MANY: usize = 10;
/// A match that is neither clear nor a suspect is screened up to this many times, by whether its CPU time is what stays open.
const MOST_SCREENINGS: usize = 3;
const MOST_SCREENINGS_OF_CPU: usize = 7;
/// About how long a life takes, in seconds.
const LIFE_S: f64 = 3.0;
/// A block of an open loop lasts for at least this many requests.
const FEWEST_REQUESTS: f64 = 12.0;
/// With fewer, a tail of 2 % would miss the p99 of many blocks.
const FEWEST_FOR_P99: f64 = 300.0;

/// One side of a match.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Player {
    /// The program.
    pub(crate) program: PathBuf,
    /// The protocol, by the name that the program knows.
    pub(crate) protocol: String,
    /// Values for the protocol's tunables.
    pub(crate) settings: BTreeMap<String, f64>,
}

/// A cluster under a load, and what is compared on it.
#[derive(Clone, Debug)]
pub(crate) struct Match {
    /// What it is called while it runs.
    pub(crate) name: String,
    /// The cluster.
    pub(crate) cluster: Scenario,
    /// How it is loaded.
    pub(crate) load: MatchLoad,
    /// What is judged.
    pub(crate) quantities: Vec<Quantity>,
    /// What is compared with.
    pub(crate) old: Player,
    /// A byte copy of the old program.
    pub(crate) copy: PathBuf,
    /// What is compared.
    pub(crate) new: Player,
}

/// The load of a match's blocks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MatchLoad {
    /// For as long as the plan lets a block take.
    Timed(LoadKind),
    /// A closed loop of so many clients, likewise, with all sides at once on one core. Only for replicas in one process.
    Saturated(usize),
    /// Whole lives in place of blocks.
    Life(Lifespan),
    /// This work, which takes about so many seconds.
    Fixed(BlockLoad, f64),
}

impl Match {
    /// What one of its sides is asked for.
    pub(crate) fn block_of(&self, player: &Player, load: BlockLoad) -> RowBlock {
        let Player { protocol, settings, .. } = player.clone();
        RowBlock { protocol, settings, cluster: self.cluster.clone(), load, burn: 0 }
    }

    /// Returns the life that one of its sides is asked for.
    pub(crate) fn life_of(
        &self,
        player: &Player,
        span: Lifespan,
        profiled: Option<Range<usize>>,
    ) -> AskedLife {
        let Player { protocol, settings, .. } = player.clone();
        AskedLife { protocol, settings, cluster: self.cluster.clone(), span, profiled }
    }
}

/// Clients that keep a cluster as busy as its highest rate does.
pub(crate) const SATURATING_CLIENTS: usize = 256;

/// Returns a durable cluster as two that have only its sockets and only its log. The cost of each would hide in their sum.
pub(crate) fn sockets_and_log(cluster: &Scenario) -> [Scenario; 2] {
    let mut over_tcp = Scenario { storage: StorageConfig::Memory, ..cluster.clone() };
    over_tcp.network.kind = TransportKind::Tcp;
    [over_tcp, Scenario { storage: StorageConfig::Wal, network: Default::default(), ..cluster.clone() }]
}

/// An overlay forms in ten heartbeats, which would be most of a block's time. Without a fault, its timers hardly matter.
pub(crate) const GOSSIP_TIMING: TimingConfig =
    TimingConfig { heartbeat_ms: 10.0, election_min_ms: 300.0, election_max_ms: 600.0 };

impl Quantity {
    /// The same where the blocks are those of servers.
    pub(crate) fn of_servers(self) -> Quantity {
        self.tolerating(TOLERANCE_OF_SERVERS)
    }
}

/// By which rules matches are judged.
#[derive(Clone, Debug)]
pub(crate) struct MatchPlan {
    /// Pairs, the length of blocks, and significance.
    pub(crate) policy: PairedPolicy,
    /// Seed of the order.
    pub(crate) seed: u64,
    /// How much more CPU time a commit of the new side costs, on purpose: 0.1 is a tenth.
    pub(crate) planted: f64,
    /// After this time, only matches whose CPU time is undecided are screened again.
    pub(super) screens_again_for: Duration,
    /// Whether servers that others wrote are among the protocols.
    pub(super) has_servers: bool,
    /// Whether a match also gets fresh rounds when a change only can't be excluded.
    pub(super) is_thorough: bool,
}

impl MatchPlan {
    pub(crate) fn new(policy: PairedPolicy, seed: u64) -> MatchPlan {
        MatchPlan {
            policy,
            seed,
            planted: 0.0,
            screens_again_for: Duration::MAX,
            has_servers: false,
            is_thorough: false,
        }
    }

    /// The plan of the gate, which takes minutes more to leave little undecided.
    pub(crate) fn thorough(self) -> MatchPlan {
        MatchPlan { is_thorough: true, ..self }
    }

    pub(super) fn rules(&self, quantity: &Quantity) -> Rules {
        Rules {
            tolerance: quantity.tolerance,
            significance: self.policy.significance,
            better: quantity.better,
        }
    }

    /// The fewest and the most fresh pairs of a suspect.
    pub(super) fn fresh_pairs(&self, is_cpu: bool) -> (usize, usize) {
        let usual = self.policy.confirm_pairs;
        let fewest = if self.is_thorough { usual } else { FEWEST_TO_CONFIRM.min(usual) };
        (fewest, if is_cpu && !self.has_servers { MOST_TIMES_AS_MANY * usual } else { usual })
    }

    /// The most pairs with which a match is screened.
    pub(super) fn most_screen_pairs(&self, is_cpu: bool) -> usize {
        let screenings = if is_cpu && !self.has_servers { MOST_SCREENINGS_OF_CPU } else { MOST_SCREENINGS };
        screenings * self.policy.screen_pairs
    }

    /// The plan where servers are among the protocols.
    pub(crate) fn of_servers(mut self) -> MatchPlan {
        self.has_servers = true;
        let policy = &mut self.policy;
        policy.block_ms = policy.block_ms.max(BLOCK_OF_SERVERS_MS);
        policy.confirm_pairs = policy.confirm_pairs.min(CONFIRM_SERVERS);
        // Servers and their clients always wait for each other's cores. Whether more than that went on, the control says.
        policy.run_delay = f64::INFINITY;
        self
    }

    /// The plan with blocks as long as fit into a time, within limits: shorter ones say nothing.
    pub(crate) fn within(mut self, budget: Duration, matches: &[Match]) -> MatchPlan {
        const SHORTEST_MS: f64 = 60.0;
        let blocks = FIRST_LOOK * matches.len() * self.policy.screen_pairs;
        let each = time_per_block(budget, blocks).saturating_sub(START).as_secs_f64() / (1.0 + BESIDE);
        self.policy.block_ms =
            (each * 1e3).clamp(SHORTEST_MS.min(self.policy.block_ms), self.policy.block_ms);
        self.screens_again_for = budget;
        self
    }

    /// How long the first look at the matches takes.
    pub(crate) fn takes(&self, matches: &[Match]) -> Duration {
        let start = if self.has_servers { START_OF_SERVERS } else { START };
        let block = |one: &Match| start + Duration::from_secs_f64(self.block_s(one) * (1.0 + BESIDE));
        matches.iter().map(block).sum::<Duration>() * (FIRST_LOOK * self.policy.screen_pairs) as u32
    }

    /// The seconds that a block of a match measures.
    pub(super) fn block_s(&self, of: &Match) -> f64 {
        let usual = self.policy.block_ms / 1e3;
        let has_p99 = of.quantities.iter().any(|quantity| quantity.metric == Quantity::P99.metric);
        match of.load {
            MatchLoad::Timed(LoadKind::Open { rate_per_s }) => {
                usual.max(if has_p99 { FEWEST_FOR_P99 } else { FEWEST_REQUESTS } / rate_per_s)
            }
            MatchLoad::Timed(LoadKind::Closed { .. }) | MatchLoad::Saturated(_) => usual,
            MatchLoad::Life(_) => LIFE_S / self.policy.screen_pairs as f64,
            MatchLoad::Fixed(_, seconds) => seconds,
        }
    }
}
