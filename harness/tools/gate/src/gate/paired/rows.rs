//! The rows of the paired tier. `commit` is a closed loop on a young cluster in memory. The others measure what that
//! can't provide: the CPU time over TCP, the CPU time with a log, and a long life.

use std::cmp::Ordering;

use consensus_bench_data::metric;
use consensus_bench_data::plan::{Lifespan, Plan};
use consensus_bench_data::results::Better;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_paired::request::ChildRequest;
use consensus_bench_paired::{
    BLOCK_SCENARIO, BlockQuantity, ComparisonLoad, GOSSIP_TIMING, PairedComparison, SATURATING_CLIENTS,
    SideSetup, tcp_and_log_variants,
};
use consensus_bench_process::child::{QUICK, ask};
use consensus_bench_run::workloads::Workload;
use protocol_core::{Descriptor, Order};

use crate::gate::sides::BuiltPrograms;
use crate::policy::{Policy, with_tolerance_of_row};
use crate::report::{Finding, FindingVerdict, Tier, VerdictEffect};

/// Clients of the closed loop.
pub const CLIENTS: usize = 64;
const OVER_TCP: &str = "over_tcp";
const WITH_LOG: &str = "with_log";
const LONG_LIFE: &str = "long_life";
/// The time limit of a life, as a multiple of a block's length.
const BLOCKS_PER_LIFE: f64 = 80.0;
/// The client timeout for gossip, which may lose an update.
const GOSSIP_TIMEOUT_MS: f64 = 300.0;

/// One protocol in the programs of both sides.
pub(crate) struct ProtocolSides<'a> {
    pub(crate) base: SideSetup,
    pub(crate) head: SideSetup,
    /// A byte-identical copy of the base's program.
    pub(crate) copy: &'a std::path::Path,
    pub(crate) policy: &'a Policy,
}

/// Returns the rows and metrics of a protocol, as rules of the policy name them.
pub(in crate::gate) fn metric_names(protocol: &str, workloads: &[Workload]) -> Vec<(String, &'static str)> {
    let of_commits = BlockQuantity::LOAD_QUANTITIES.map(|quantity| (BLOCK_SCENARIO, quantity));
    let of_lives = BlockQuantity::LIFE_QUANTITIES.map(|quantity| (LONG_LIFE, quantity));
    let all = of_commits
        .into_iter()
        .chain([(OVER_TCP, BlockQuantity::CPU), (WITH_LOG, BlockQuantity::CPU)])
        .chain(of_lives)
        .chain(workloads.iter().map(|workload| (workload.name(), BlockQuantity::WORKLOAD_CPU)));
    all.map(|(scenario, quantity)| (format!("{scenario}/{protocol}"), quantity.metric.name())).collect()
}

/// Returns the quantities of a row that the policy does not ignore, with their tolerances.
pub(crate) fn judged_quantities(
    policy: &Policy,
    row: &str,
    quantities: &[BlockQuantity],
) -> Vec<BlockQuantity> {
    let is_judged = |one: &&BlockQuantity| {
        policy.ruling(Tier::Paired, row, one.metric.name()).effect != VerdictEffect::Ignore
    };
    quantities.iter().filter(is_judged).map(|&one| with_tolerance_of_row(one, policy, row)).collect()
}

impl ProtocolSides<'_> {
    /// Returns the row `commit` on the gate's own cluster, or `None` if the policy ignores it.
    pub(crate) fn commit(&self) -> Option<PairedComparison> {
        self.closed_loop(Plan::named(BLOCK_SCENARIO), CLIENTS)
    }

    /// Returns the row `commit` on another cluster.
    pub(in crate::gate) fn closed_loop(&self, cluster: Plan, clients: usize) -> Option<PairedComparison> {
        let load = ComparisonLoad::Timed(LoadKind::Closed { clients });
        self.row(BLOCK_SCENARIO, cluster, load, &BlockQuantity::LOAD_QUANTITIES)
    }

    /// Returns the other rows, which only a library has.
    pub(super) fn aged_and_durable(&self, descriptor: &Descriptor) -> Vec<PairedComparison> {
        let cluster = Plan { replicas: descriptor.size_for(3), ..Plan::named("gate") };
        let [over_tcp, with_log] = tcp_and_log_variants(&match descriptor.order {
            Order::Set => {
                Plan { timing: Some(GOSSIP_TIMING), timeout_ms: GOSSIP_TIMEOUT_MS, ..cluster.clone() }
            }
            _ => cluster.clone(),
        });
        let saturated = ComparisonLoad::Saturated(SATURATING_CLIENTS);
        let life = Lifespan { commands: None, limit_s: BLOCKS_PER_LIFE * self.policy.paired.block_ms / 1e3 };
        let rows = [
            self.row(OVER_TCP, over_tcp, saturated, &[BlockQuantity::CPU]),
            self.row(WITH_LOG, with_log, saturated, &[BlockQuantity::CPU]),
            self.row(LONG_LIFE, cluster, ComparisonLoad::Life(life), &BlockQuantity::LIFE_QUANTITIES),
        ];
        rows.into_iter().flatten().collect()
    }

    fn row(
        &self,
        scenario: &str,
        cluster: Plan,
        load: ComparisonLoad,
        all: &[BlockQuantity],
    ) -> Option<PairedComparison> {
        let name = format!("{scenario}/{}", self.head.protocol);
        let quantities =
            Some(judged_quantities(self.policy, &name, all)).filter(|judged| !judged.is_empty())?;
        let (base, head) = (self.base.clone(), self.head.clone());
        Some(PairedComparison { name, cluster, load, quantities, base, copy: self.copy.into(), head })
    }
}

/// Returns the finding on a protocol's sequential flushes, or `None` if a side cannot count them. The gate itself
/// judges them in its exact tier, where a change can be declared.
pub(in crate::gate) fn judge_flushes(
    protocol: &str,
    built: &BuiltPrograms,
    policy: &Policy,
) -> Option<Finding> {
    let row = format!("{WITH_LOG}/{protocol}");
    let effect = Some(policy.ruling(Tier::Paired, &row, metric::FLUSHES_IN_SEQUENCE.name()).effect)
        .filter(|effect| *effect != VerdictEffect::Ignore)?;
    let count = |program| {
        ask::<Option<f64>>(program, &ChildRequest::Flushes { protocol: protocol.into() }, QUICK).ok()?
    };
    let (base, head) = (count(&built.base)?, count(&built.head)?);
    let verdict = match head.total_cmp(&base) {
        Ordering::Greater => FindingVerdict::Regressed,
        Ordering::Less => FindingVerdict::Improved,
        Ordering::Equal => FindingVerdict::Passed,
    };
    let (metric, unit, better) = (metric::FLUSHES_IN_SEQUENCE.to_string(), "1".into(), Better::Lower);
    Some(Finding {
        metric,
        unit,
        better,
        verdict,
        base: Some(base),
        head: Some(head),
        ..Finding::about(&row, effect)
    })
}
