//! Adapts the search for the highest sustainable rate to gossip protocols.

use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::scenario::Target;

/// The p99 latency target for gossip. Gossip spreads an update in rounds, so the target for a commit does not apply.
const GOSSIP_P99_MS: f64 = 1_000.0;
/// The maximum rate at which a search over gossip starts.
const GOSSIP_START_PER_S: f64 = 200.0;
/// The minimum length of a probe in seconds, because answers must arrive within the probe.
const GOSSIP_PROBE_S: f64 = 2.0;

/// Gives a search over gossip a suitable latency target and load, unless the plan sets its own latency target.
pub(crate) fn adapt_to_gossip(plan: &mut Plan) {
    let Work::Throughput(mut search) = plan.work else { return };
    let scenario = &mut plan.scenario;
    if scenario.target != Target::default() {
        return;
    }
    scenario.target.response_p99_ms = GOSSIP_P99_MS;
    scenario.timeout_ms = scenario.timeout_ms.max(2.0 * GOSSIP_P99_MS);
    search.start_per_s = search.start_per_s.min(GOSSIP_START_PER_S);
    let longer = (GOSSIP_PROBE_S / search.probe_s).max(1.0);
    (search.probe_s, search.confirm_s) =
        (search.probe_s * longer, search.confirm_s.max(search.probe_s * longer));
    for phase in &mut scenario.phases {
        let lower = (GOSSIP_START_PER_S / phase.rate_per_s).min(1.0);
        phase.rate_per_s *= lower;
        phase.requests = phase.requests.map(|requests| (requests as f64 * lower).ceil() as u64);
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s *= lower);
    }
    plan.change_work(|work| *work = Work::Throughput(search));
}
