//! Matches before they are played: their sides, their rules, and how long they take.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use consensus_bench_compare::interleave::time_per_block;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::load_kind::LoadKind;

use crate::policy::PairedPolicy;

pub(super) const OLD: &str = "old";
pub(super) const NEW: &str = "new";
pub(super) const COPY: &str = "copy";
/// Who takes part. What shows at first is only a reason to look closer, so noise needs no control there.
pub(super) const FIRST_LOOK: &[&str] = &[OLD, NEW];
pub(super) const CLOSER_LOOK: &[&str] = &[OLD, NEW, COPY];
/// What a process takes beside the time that it measures, as a share of that and for its start and end.
const BESIDE: f64 = 0.3;
pub(crate) const START: Duration = Duration::from_millis(60);
/// A server takes seconds to start, so its blocks are longer, and fewer, and can't show small changes.
const START_OF_SERVERS: Duration = Duration::from_secs(3);
const BLOCK_OF_SERVERS_MS: f64 = 1_500.0;
const CONFIRM_SERVERS: usize = 12;
const TOLERANCE_OF_SERVERS: f64 = 0.1;
/// A block of an open loop lasts for at least this many requests.
const FEWEST_REQUESTS: f64 = 12.0;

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
    pub(crate) load: LoadKind,
    /// What is compared with.
    pub(crate) old: Player,
    /// A byte copy of the old program; none when the new one is no other, and so the control itself.
    pub(crate) copy: Option<PathBuf>,
    /// What is compared.
    pub(crate) new: Player,
}

/// By which rules matches are judged.
#[derive(Clone, Debug)]
pub(crate) struct MatchPlan {
    /// What a block takes before it measures anything.
    pub(crate) start: Duration,
    /// Pairs, tolerance and significance.
    pub(crate) policy: PairedPolicy,
    /// Seed of the order.
    pub(crate) seed: u64,
    /// How much more CPU time a commit of the new side costs, on purpose: 0.1 is a tenth.
    pub(crate) planted: f64,
}

impl MatchPlan {
    /// The plan where servers that others wrote are among the protocols.
    pub(crate) fn of_servers(mut self) -> MatchPlan {
        self.start = START_OF_SERVERS;
        let policy = &mut self.policy;
        policy.block_ms = policy.block_ms.max(BLOCK_OF_SERVERS_MS);
        policy.confirm_pairs = policy.confirm_pairs.min(CONFIRM_SERVERS);
        policy.tolerance = policy.tolerance.max(TOLERANCE_OF_SERVERS);
        // Servers and their clients always wait for each other's cores. Whether more than that went on, the control says.
        policy.run_delay = f64::INFINITY;
        self
    }

    /// The plan with blocks as long as fit into a time, within limits: shorter ones say nothing.
    pub(crate) fn within(mut self, budget: Duration, matches: &[Match]) -> MatchPlan {
        const SHORTEST_MS: f64 = 60.0;
        let each = time_per_block(budget, self.screened_blocks(matches)).saturating_sub(self.start);
        let each = each.as_secs_f64() / (1.0 + BESIDE);
        self.policy.block_ms =
            (each * 1e3).clamp(SHORTEST_MS.min(self.policy.block_ms), self.policy.block_ms);
        self
    }

    /// How long the matches take when none looks different, and when all do.
    pub(crate) fn takes(&self, matches: &[Match]) -> (Duration, Duration) {
        let block = |one: &Match| self.start + Duration::from_secs_f64(self.block_s(one) * (1.0 + BESIDE));
        let (all, suspects) = (matches.iter(), matches.iter().filter(|one| one.copy.is_some()));
        let screened =
            all.map(block).sum::<Duration>() * (FIRST_LOOK.len() * self.policy.screen_pairs) as u32;
        let confirmed =
            suspects.map(block).sum::<Duration>() * (CLOSER_LOOK.len() * self.policy.confirm_pairs) as u32;
        (screened, screened + confirmed)
    }

    /// The seconds that a block of a match measures.
    pub(super) fn block_s(&self, of: &Match) -> f64 {
        let usual = self.policy.block_ms / 1e3;
        match of.load {
            LoadKind::Open { rate_per_s } => usual.max(FEWEST_REQUESTS / rate_per_s),
            LoadKind::Closed { .. } => usual,
        }
    }

    fn screened_blocks(&self, matches: &[Match]) -> usize {
        FIRST_LOOK.len() * matches.len() * self.policy.screen_pairs
    }
}
