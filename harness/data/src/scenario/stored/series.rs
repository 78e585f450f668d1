//! The series of events and sizes that are inferred from a scenario's name or from an empty list.
//!
//! A scenario of faults without events runs the measurement that its name refers to, such as `members` or
//! `joining_50mb`, and otherwise all disk faults. One of the kind `resources` without phases, named like
//! `groups_500`, runs groups.

use crate::scenario::{Scenario, Work, disk_faults, joining_events, member_changes};

/// Returns a hint that names the series which a scenario implies and shows how to state it explicitly, or `None` if no
/// series is implied.
pub(crate) fn implied_series_hint(scenario: &Scenario) -> Option<String> {
    let clock = if scenario.work.is_virtual() { "virtual_" } else { "" };
    let (runs, keys) = match scenario.implied_series()? {
        Series::Disks => {
            ("lists no faults, so it runs all disk faults".into(), format!("kind = \"{clock}disks\""))
        }
        Series::Members => {
            ("changes members because of its name".into(), format!("kind = \"{clock}members\""))
        }
        Series::Joining(sizes) => (
            format!("runs replicas that join with states of {sizes:?} MB because of its name"),
            format!("kind = \"{clock}joining\", state_mb = {sizes:?}"),
        ),
        Series::Groups(counts) => (
            format!("runs {counts:?} groups because of its name"),
            format!("kind = \"groups\", groups = {counts:?}"),
        ),
    };
    Some(format!("{runs}: write `{keys}` in its `measure`, or the kind that you intended"))
}

/// The series of measurements that a scenario implies when it lists no faults or phases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Series {
    /// Disk faults. They are implied by a fault plan whose name matches none of the variants below.
    Disks,
    /// Membership changes, implied by the name `members`.
    Members,
    /// Replicas that join or return, with these state sizes in megabytes. They are implied by a name such as `joining`
    /// or `joining_500mb`.
    Joining(Vec<u64>),
    /// These numbers of groups in one process, implied by the kind `resources` with a name such as `groups` or
    /// `groups_500`.
    Groups(Vec<u64>),
}

impl Scenario {
    /// Returns the series that the scenario implies, or `None` if it implies none, for example because it lists its own
    /// events.
    pub(crate) fn implied_series(&self) -> Option<Series> {
        let name = self.name.to_lowercase();
        let words = || name.split(['_', '-']);
        let has = |wanted: &str| words().any(|word| word == wanted);
        let numbers = |units: &[(&str, u64)], usual: &[u64]| {
            let mut said: Vec<u64> = words().filter_map(|word| parse_size(word, units)).collect();
            said.sort_unstable();
            said.dedup();
            if said.is_empty() { usual.to_vec() } else { said }
        };
        match &self.work {
            Work::Events { .. } if self.work.events().next().is_none() => Some(if has("members") {
                Series::Members
            } else if has("joining") {
                Series::Joining(numbers(&[("mb", 1), ("gb", 1_000)], &Work::DEFAULT_STATES_MB))
            } else {
                Series::Disks
            }),
            Work::Resources if self.phases.is_empty() && has("groups") => {
                Some(Series::Groups(numbers(&[("", 1)], &Work::GROUPS)))
            }
            _ => None,
        }
    }

    /// Returns the scenario with the work of its implied series, if it has one.
    pub(crate) fn with_implied_work(self) -> Scenario {
        let work = match (self.implied_series(), self.work.event_load().cloned()) {
            (Some(Series::Groups(counts)), _) => Work::Groups { counts },
            (Some(Series::Disks), Some(load)) => Work::apart(load, disk_faults()),
            (Some(Series::Members), Some(load)) => Work::apart(load, member_changes()),
            (Some(Series::Joining(sizes)), Some(load)) => Work::apart(load, joining_events(&sizes)),
            _ => return self,
        };
        Scenario { work, ..self }
    }
}

/// Parses a word that consists of digits and one of `units`. A number that overflows becomes `u64::MAX`, so that the
/// range checks reject it.
pub fn parse_size(word: &str, units: &[(&str, u64)]) -> Option<u64> {
    let unit = word.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let digits = word.strip_suffix(unit).filter(|digits| !digits.is_empty())?;
    let (_, factor) = units.iter().find(|(known, _)| *known == unit)?;
    Some(digits.parse().unwrap_or(u64::MAX).saturating_mul(*factor))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenarios;

    fn scenario(name: &str, kind: &str, replicas: usize) -> Result<Scenario, String> {
        let text = format!(
            "[[scenario]]\nname = '{name}'\nreplicas = {replicas}\nstorage = 'wal'\nmeasure.kind = '{kind}'"
        );
        Scenarios::parse("s.toml", &text)
            .map(|mut scenarios| scenarios.all.remove(0))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn name_determines_the_series() {
        for (name, kind, events) in [
            ("ours", "disks", disk_faults()),
            ("wan-members", "virtual_fault_tolerance", member_changes()),
            ("joining_5", "fault_tolerance", joining_events(&[10, 100])),
            ("joining_1GB_20mb", "fault_tolerance", joining_events(&[20, 1_000])),
        ] {
            let stored = scenario(name, kind, 3).unwrap().as_stored();
            assert_eq!(stored.work.events().copied().collect::<Vec<_>>(), events, "{name}");
        }
        assert_eq!(scenario("groups_500", "resources", 3).unwrap().work, Work::Groups { counts: vec![500] });
    }

    #[test]
    fn sizes_beyond_the_limits_are_refused() {
        for (name, kind, replicas, expected) in [
            ("joining_3gb", "fault_tolerance", 3, "state_mb = 3000; expected 1 to 2000"),
            ("joining_99999999999999999999999mb", "fault_tolerance", 3, "expected 1 to 2000"),
            ("members", "fault_tolerance", 2, "leaves no quorum"),
            ("groups_0", "resources", 3, "groups = 0; expected 1 to 1000000"),
        ] {
            let error = scenario(name, kind, replicas).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
