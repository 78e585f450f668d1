//! Changes the size, rate or repetitions of a scenario, together with everything that depends on them.

use consensus_bench_data::scenario::{Event, EventKind, PhaseKind, Scenario, Work};
use consensus_bench_data::stored::parse_size;
use consensus_bench_process::output::note;

/// Returns the scenario with a single size (megabytes of state, or a number of groups), or `None` if it has no sizes. The
/// size is also appended to the scenario's name, because stored baselines and histories identify such rows by name.
pub fn resized(scenario: &Scenario, size: u64) -> Option<Scenario> {
    let work = resized_work(&scenario.work, size)?;
    let about = if scenario.about == scenario.work.description() {
        work.description()
    } else {
        scenario.about.clone()
    };
    let unit = if matches!(work, Work::Groups { .. }) { "" } else { "mb" };
    let is_size = |word: &str| parse_size(&word.to_lowercase(), &[(unit, 1), ("gb", 1)]).is_some();
    let words: Vec<&str> = scenario.name.split(['_', '-']).filter(|word| !is_size(word)).collect();
    Some(Scenario { name: format!("{}_{size}{unit}", words.join("_")), about, work, ..scenario.clone() })
}

/// Returns the work with a single size (megabytes of state, or a number of groups), or `None` if it has no sizes.
fn resized_work(work: &Work, size: u64) -> Option<Work> {
    let has_state = |event: &Event| matches!(event.kind, EventKind::Join | EventKind::Return);
    let resized = |event: &Event| Event { state_mb: has_state(event).then_some(size), ..*event };
    match work {
        Work::Groups { .. } => Some(Work::Groups { counts: vec![size] }),
        Work::Events { load, faults: listed, timeline } if work.events().any(has_state) => {
            let mut faults: Vec<Event> = Vec::new();
            for event in listed.iter().map(resized) {
                if faults.iter().all(|known| known.name() != event.name()) {
                    faults.push(event);
                }
            }
            let timeline = timeline.iter().map(resized).collect();
            Some(Work::Events { load: load.clone(), faults, timeline })
        }
        _ => None,
    }
}

/// Sets the size of every cluster, including the sizes that a sweep lists.
pub fn set_replicas(scenario: &mut Scenario, replicas: usize) {
    scenario.replicas = replicas;
    match &mut scenario.work {
        Work::Scalability(sweep) => sweep.replicas = vec![replicas],
        Work::Exact(exact) => exact.replicas = vec![replicas],
        _ => {}
    }
}

/// Sets a sweep's `clients` to its largest client count, and its `replicas` to its size if it has only one. Otherwise
/// these keys would hold values that the sweep never runs.
pub fn with_sweep_size(mut scenario: Scenario) -> Scenario {
    if let Work::Scalability(sweep) = &scenario.work {
        scenario.clients = sweep.clients.iter().copied().max().unwrap_or(scenario.clients);
        if let [replicas] = sweep.replicas[..] {
            scenario.replicas = replicas;
        }
    }
    scenario
}

/// Multiplies the rates of all phases by `speed`, and shortens the phases so that they send the same requests.
pub fn speed_up(scenario: &mut Scenario, speed: f64) {
    if scenario.phases.is_empty() {
        return note!("{}: it has no phases, so --speed changes nothing", scenario.name);
    }
    if speed != 1.0 {
        // The scenario's description usually names its own rate.
        scenario.about = format!("at {speed} times its rates, set by --speed");
    }
    for phase in &mut scenario.phases {
        phase.rate_per_s *= speed;
        phase.duration_s /= speed;
        if let Some(ramp) = &mut phase.ramp {
            ramp.increment_per_s *= speed;
            ramp.interval_s /= speed;
        }
    }
}

/// Scales all phases so that the first steady phase, or else the fastest phase, has this rate. A phase with a number of
/// requests keeps that number, and any other phase its duration.
pub fn set_rate(scenario: &mut Scenario, rate_per_s: f64) {
    let phases = &mut scenario.phases;
    let steady = phases.iter().find(|phase| phase.kind == PhaseKind::Steady).map(|phase| phase.rate_per_s);
    let own = steady
        .or_else(|| phases.iter().map(|phase| phase.rate_per_s).reduce(f64::max))
        .filter(|own| *own > 0.0);
    let factor = rate_per_s / own.unwrap_or(rate_per_s);
    for phase in phases {
        phase.rate_per_s *= factor;
        phase.ramp.iter_mut().for_each(|ramp| ramp.increment_per_s *= factor);
        if let Some(requests) = phase.requests {
            phase.duration_s = requests as f64 / phase.rate_per_s;
        }
    }
    if own.is_some() || matches!(scenario.work, Work::Events { .. }) {
        // The scenario's description usually names its own rate.
        scenario.about = format!("at {rate_per_s} requests/s, set by --rate");
    }
    match &mut scenario.work {
        Work::Events { load, .. } => load.rate_per_s = rate_per_s,
        _ if own.is_none() => note!("{}: it has no fixed rate, so --rate changes nothing", scenario.name),
        _ => {}
    }
}

/// Makes each measured phase as long as it takes to send this many requests at its rate.
pub fn set_samples(scenario: &mut Scenario, requests: u64) {
    let Some(kind) = scenario.measured_kind().filter(|_| scenario.measured_ramp().is_none()) else {
        return note!(
            "{}: it measures no phase of constant load, so --samples changes nothing",
            scenario.name
        );
    };
    for phase in scenario.phases.iter_mut().filter(|phase| phase.kind == kind && phase.rate_per_s > 0.0) {
        phase.requests = Some(requests);
        phase.duration_s = requests as f64 / phase.rate_per_s;
    }
    // The scenario's description may name its own number of samples.
    scenario.about = format!("{requests} requests, set by --samples");
}

/// Sets the number of cycles for every event, including events that specify their own.
pub fn set_cycles(scenario: &mut Scenario, cycles: usize) {
    match &mut scenario.work {
        Work::Events { load, faults, .. } => {
            load.repeats = cycles;
            faults.iter_mut().for_each(|event| event.cycles = None);
        }
        _ => note!("{}: it has no faults, so --cycles changes nothing", scenario.name),
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;

    use super::*;

    fn scenario(name: &str, measure: &str) -> Scenario {
        let text = format!("[[scenario]]\nname = '{name}'\nstorage = 'wal'\nmeasure = {{ {measure} }}");
        Scenarios::parse("s.toml", &text).unwrap().all.remove(0)
    }

    #[test]
    fn new_size_replaces_the_size_in_the_name() {
        let joining = scenario("joining_1gb_wan", "kind = 'fault_tolerance'");
        assert_eq!(resized(&joining, 7).unwrap().name, "joining_wan_7mb");
    }

    #[test]
    fn generated_timeline_description_is_updated_on_resize() {
        let mut scenario = scenario(
            "s",
            "kind = 'virtual_fault_tolerance', event = [{ kind = 'join', state_mb = 4, at_s = 0.3 }]",
        );
        assert_eq!(resized(&scenario, 7).unwrap().about, "join_7mb at 0.3 s");
        scenario.about = "a new member".into();
        assert_eq!(resized(&scenario, 7).unwrap().about, "a new member");
    }
}
