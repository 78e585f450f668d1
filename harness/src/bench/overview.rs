//! The overview, which answers the main questions for one protocol of each family. It omits measurements that another
//! scenario or the gate's exact tier already covers.

use consensus_bench_data::caller::variable;
use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::scenario::{FaultTarget, PhaseKind, StorageConfig};
use consensus_bench_run::suite::{Registration, Suite};

use super::args::BenchArgs;
use super::environment::{FILE_VARIABLE, chosen_protocols, configured_plans, has_quick_loads};
use super::matching::all_pieces;
use super::piece::{ClosedLoopMode, Piece, SetupError};
use super::target::BenchTarget;

const LABEL: &str = "overview";
/// The scenarios that have a table of their own, and run first.
const SCENARIOS_WITH_TABLES: [&str; 5] = ["cost", "wan", "long_life", "scalability", "stress"];
/// The scenarios that only the summary and the report show.
const SUMMARISED_SCENARIOS: [&str; 6] =
    ["virtual_byzantine", "low_load", "resources", "throughput", "durable", "fault_tolerance"];
/// The number of faults that are kept from a scenario's list in real time.
const MAX_FAULTS: usize = 1;
/// The number of cluster sizes in a sweep, and its client counts. Only the best closed loop of each size is shown.
const MAX_SIZES: usize = 3;
const CLIENTS: [usize; 2] = [16, 256];
/// The maximum durations of the phases before the throughput search, in seconds. Each cluster of the search repeats the
/// warm-up.
const MAX_WARM_UP_S: f64 = 0.1;
const MAX_RAMP_S: f64 = 0.5;
/// The relative precision at which the throughput search ends. A shared machine's speed varies by more than this.
const PRECISION: f64 = 0.06;
/// The precision with a log on disk, whose speed varies even more.
const PRECISION_WITH_LOG: f64 = 0.15;
/// The length of a probe, in seconds.
const PROBE_S: f64 = 0.2;
/// The length of the measured phase of `resources`, in seconds. The scenario `long_life` shows whether memory grows.
const RESOURCES_S: f64 = 1.0;
/// The length of the measured phase of `low_load`, in seconds. It includes enough requests for a p99.
const LOW_LOAD_S: f64 = 2.0;

/// Returns the overview of the chosen protocols. Returns all scenarios instead if the filter selects individual
/// scenarios.
pub(super) fn target(usual: &[&str], suite: &Suite, args: &BenchArgs) -> Result<BenchTarget, SetupError> {
    let suite = suite.select(&chosen_protocols(usual, args))?;
    if args.list || variable(FILE_VARIABLE).is_some() {
        return Ok(BenchTarget::new(LABEL, all_pieces(&suite)?));
    }
    let Some(named) = named_protocols(&pieces(&suite)?, &suite, args) else {
        return Ok(BenchTarget::new(LABEL, all_pieces(&suite)?));
    };
    let pieces = pieces(&suite.select(&named)?)?;
    Ok(BenchTarget { summarised: Some(&SUMMARISED_SCENARIOS), ..BenchTarget::new(LABEL, pieces) })
}

fn pieces(suite: &Suite) -> Result<Vec<Piece>, SetupError> {
    let (file, mut pieces) = (configured_plans()?, vec![Piece::commit(suite)?]);
    for name in SCENARIOS_WITH_TABLES.iter().chain(&SUMMARISED_SCENARIOS) {
        let plan = if has_quick_loads() { shorten(file.take(name)?) } else { file.take(name)? };
        let mut piece = Piece::new(plan, suite, ClosedLoopMode::Off)?;
        if *name == "virtual_byzantine" {
            let tolerant = suite.all().iter().filter(|one| is_byzantine(one));
            match Vec::from_iter(tolerant.map(|one| one.name.clone())) {
                names if names.is_empty() => continue,
                names => piece.suite = piece.suite.select(&names)?,
            }
        }
        pieces.push(piece);
    }
    Ok(pieces)
}

fn is_byzantine(one: &Registration) -> bool {
    one.protocol.descriptor().family == protocol_core::Family::Byzantine
}

/// Returns the protocols that the filter selects, or `None` if it selects no benchmark or only some of a protocol's
/// benchmarks.
fn named_protocols(pieces: &[Piece], suite: &Suite, args: &BenchArgs) -> Option<Vec<String>> {
    let mut named = Vec::new();
    for protocol in suite.all() {
        let ids = Vec::from_iter(pieces.iter().flat_map(|piece| piece.benchmark_ids(protocol, args)));
        match ids.iter().filter(|id| args.wants(id)).count() {
            0 => {}
            wanted if wanted == ids.len() => named.push(protocol.name.clone()),
            _ => return None,
        }
    }
    (!named.is_empty()).then_some(named)
}

/// Shortens a plan that runs in real time: it keeps only the first faults and cluster sizes, and gets shorter phases.
fn shorten(mut plan: Plan) -> Plan {
    if let Work::Throughput(_) = plan.work {
        for phase in &mut plan.scenario.phases {
            match phase.kind {
                PhaseKind::WarmUp => phase.duration_s = phase.duration_s.min(MAX_WARM_UP_S),
                _ if phase.ramp.is_some() => phase.duration_s = phase.duration_s.min(MAX_RAMP_S),
                _ => {}
            }
        }
    }
    let is_constant = plan.scenario.phases.iter().all(|phase| phase.ramp.is_none());
    match (&plan.work, plan.scenario.measured_phase()) {
        (Work::Resources, Some(index)) => plan.scenario.phases[index].duration_s = RESOURCES_S,
        (Work::Load, Some(index)) if is_constant => plan.scenario.phases[index].duration_s = LOW_LOAD_S,
        _ => {}
    }
    let precision = if plan.scenario.storage == StorageConfig::Wal { PRECISION_WITH_LOG } else { PRECISION };
    let is_real = !plan.work.is_virtual();
    plan.change_work(|work| match work {
        Work::Events { faults, timeline, .. } if is_real && timeline.is_empty() => {
            // The outage of a cluster without its majority is only the length of the fault.
            faults.retain(|fault| fault.target != Some(FaultTarget::Majority));
            faults.truncate(MAX_FAULTS);
        }
        Work::Scalability(sweep) => {
            sweep.replicas.truncate(MAX_SIZES);
            sweep.clients = CLIENTS.into();
        }
        Work::Throughput(search) => {
            (search.precision, search.probe_s) =
                (search.precision.max(precision), search.probe_s.min(PROBE_S))
        }
        _ => {}
    });
    plan
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::plan::Plans;

    use super::*;

    #[test]
    fn only_a_filter_of_whole_protocols_gives_an_overview() {
        let suite = Suite::default().select(&["no-op".into(), "reference".into()]).unwrap();
        let named = |filter: &str| {
            let args = BenchArgs::parse(["--bench", filter].map(String::from)).unwrap();
            named_protocols(&pieces(&suite).unwrap(), &suite, &args)
        };
        assert_eq!(named("no-op").unwrap(), ["no-op"]);
        assert_eq!(named("/").unwrap(), ["no-op", "reference"]);
        for filter in ["wan", "wan/no-op", "wan|no-op", "no_op"] {
            assert_eq!(named(filter), None, "{filter}");
        }
    }

    #[test]
    fn only_real_time_plans_are_shortened_and_stay_valid() {
        let plans = Plans::of_profile("quick").unwrap();
        let short = |name| shorten(plans.take(name).unwrap());
        let faults = Vec::from_iter(short("fault_tolerance").work.events().map(|event| event.name()));
        assert_eq!(faults, ["crash_leader"]);
        assert_eq!(short("virtual_byzantine"), plans.take("virtual_byzantine").unwrap());
        for name in ["throughput", "scalability"] {
            assert_ne!(short(name), plans.take(name).unwrap());
            short(name).check(name).unwrap();
        }
    }
}
