//! Rules that combinations of settings must satisfy.

use std::time::Duration;

use crate::settings::Settings;
use crate::timing::{Timing, to_ms};

/// The parts of a cluster's launch configuration that constraints can inspect.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The size of the cluster.
    pub replicas: usize,
    /// The failure-detection times, with the settings applied.
    pub timing: Timing,
    /// The settings.
    pub settings: &'a Settings,
}

/// A rule that several values must satisfy together, such as `election_min_ms > heartbeat_ms`.
#[derive(Clone, Copy, Debug)]
pub struct Constraint {
    /// The rule as one line of text. It uses the names of tunables, and n for the size of the cluster.
    pub says: &'static str,
    /// Returns a message that describes the violation and the valid values, or `None` if the rule holds.
    pub broken: fn(&Situation) -> Option<String>,
}

impl Timing {
    /// Requires a heartbeat interval of at least 1 ms. A shorter interval would be negligible beside the duration of a
    /// replica's round.
    pub const WHOLE_HEARTBEAT: Constraint = Constraint {
        says: "heartbeat_ms ≥ 1",
        broken: |Situation { timing, .. }| {
            (timing.heartbeat < Duration::from_millis(1))
                .then(|| format!("heartbeat_ms = {} has to be at least 1", to_ms(timing.heartbeat)))
        },
    };
    /// Requires the election timeout to exceed the heartbeat interval. Otherwise a live leader is suspected between two
    /// heartbeats.
    pub const ELECTION_AFTER_HEARTBEAT: Constraint = Constraint {
        says: "election_min_ms > heartbeat_ms",
        broken: |Situation { timing, .. }| {
            (timing.election_min <= timing.heartbeat).then(|| {
                format!(
                    "election_min_ms = {} has to be longer than heartbeat_ms = {}",
                    to_ms(timing.election_min),
                    to_ms(timing.heartbeat)
                )
            })
        },
    };
    /// Requires a range of election timeouts. Otherwise replicas become candidates at the same time, and none wins.
    pub const SPREAD_ELECTIONS: Constraint = Constraint {
        says: "election_max_ms > election_min_ms",
        broken: |Situation { timing, .. }| {
            (timing.election_max <= timing.election_min).then(|| {
                format!(
                    "election_max_ms = {} has to be longer than election_min_ms = {}",
                    to_ms(timing.election_max),
                    to_ms(timing.election_min)
                )
            })
        },
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    use crate::descriptor::{Descriptor, Family};

    fn descriptor() -> Descriptor {
        Descriptor {
            tunables: &[Timing::HEARTBEAT, Timing::ELECTION_MIN, Timing::ELECTION_MAX],
            constraints: &[
                Timing::WHOLE_HEARTBEAT,
                Timing::ELECTION_AFTER_HEARTBEAT,
                Timing::SPREAD_ELECTIONS,
            ],
            ..Descriptor::new("some", Family::Raft)
        }
    }

    fn settings(values: &[(&str, f64)]) -> Settings {
        let values: BTreeMap<String, f64> =
            values.iter().map(|(name, value)| ((*name).into(), *value)).collect();
        Settings::checked(values, &descriptor()).unwrap()
    }

    #[test]
    fn nonzero_settings_override_the_scenario_timing() {
        let scenario = Timing::for_delay(Duration::from_millis(25));
        assert_eq!(scenario.set_by(&Settings::default()), scenario);
        let timing = scenario.set_by(&settings(&[("heartbeat_ms", 20.0), ("election_max_ms", 0.0)]));
        assert_eq!(timing, Timing { heartbeat: Duration::from_millis(20), ..scenario });
        assert_eq!(timing.in_force_ms(&Timing::HEARTBEAT), Some(20.0));
        assert_eq!(timing.in_force_ms(&Timing::ELECTION_MIN), Some(600.0));
    }

    #[test]
    fn conflicting_times_are_rejected_with_a_one_line_message() {
        let broken = |values: &[(&str, f64)]| {
            let settings = settings(values);
            let timing = Timing::default().set_by(&settings);
            let checked = Situation { replicas: 3, timing, settings: &settings }.check(&descriptor());
            checked.err().map(|error| error.to_string())
        };
        assert_eq!(broken(&[]), None);
        assert_eq!(broken(&[("heartbeat_ms", 299.0)]), None);
        for (values, expected) in [
            (("heartbeat_ms", 300.0), "election_min_ms = 300 has to be longer than heartbeat_ms = 300"),
            (("heartbeat_ms", 0.5), "heartbeat_ms = 0.5 has to be at least 1"),
            (("election_min_ms", 700.0), "election_max_ms = 600 has to be longer than election_min_ms = 700"),
        ] {
            let error = broken(&[values]).unwrap();
            assert_eq!(error, format!("these settings can't be used: {expected}"));
        }
    }
}
