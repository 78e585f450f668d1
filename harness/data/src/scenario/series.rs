//! Built-in series of measurements. A scenario that lists neither faults nor phases runs the one that its name says.
//!
//! They have no kind of their own, because released programs may match all kinds, and build plans by their fields.

use super::{FaultPlan, Measure, Scenario, VirtualFaultPlan};

/// What a scenario without a list measures.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Series {
    /// Faults of disks: a plan of faults with any name but those below.
    Disks,
    /// Changes of members: `members`.
    Members,
    /// Replicas that join or return, with states of so many megabytes: `joining`, or `joining_500mb`.
    Joining(Vec<u64>),
    /// So many groups in one process: `groups` or `groups_500`, of the kind `resources`.
    Groups(Vec<u64>),
}

/// What an operator does to a cluster under load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Procedure {
    /// Adds a member.
    Add,
    /// Removes a follower.
    RemoveFollower,
    /// Removes the leader.
    RemoveLeader,
    /// Replaces a follower that is dead.
    ReplaceDead,
    /// Has a follower lead.
    MoveLeader,
    /// Adds a member, and the leader crashes meanwhile.
    AddWithCrash,
    /// Adds a member, and the leader is cut off meanwhile.
    AddWithCut,
    /// Adds a member that needs a snapshot of so many megabytes.
    Join(u64),
    /// Restarts a member that needs one.
    Return(u64),
}

impl Procedure {
    /// The name in tables and metrics.
    pub fn name(self) -> String {
        match self {
            Procedure::Add => "add_member".into(),
            Procedure::RemoveFollower => "remove_follower".into(),
            Procedure::RemoveLeader => "remove_leader".into(),
            Procedure::ReplaceDead => "replace_dead".into(),
            Procedure::MoveLeader => "move_leader".into(),
            Procedure::AddWithCrash => "add_with_crash".into(),
            Procedure::AddWithCut => "add_with_cut".into(),
            Procedure::Join(megabytes) => format!("join_{megabytes}mb"),
            Procedure::Return(megabytes) => format!("return_{megabytes}mb"),
        }
    }

    /// The size of the application's state, where it has one.
    pub fn state_bytes(self) -> Option<u64> {
        match self {
            Procedure::Join(megabytes) | Procedure::Return(megabytes) => {
                Some(megabytes.saturating_mul(1_000_000))
            }
            _ => None,
        }
    }

    /// Whether it needs one replica more than the cluster has members.
    pub fn needs_spare(self) -> bool {
        use Procedure::*;
        matches!(self, Add | ReplaceDead | AddWithCrash | AddWithCut | Join(_))
    }
}

impl Series {
    /// What an operator does in it.
    pub fn procedures(&self) -> Vec<Procedure> {
        use Procedure::*;
        match self {
            Series::Members => {
                vec![Add, RemoveLeader, ReplaceDead, MoveLeader, RemoveFollower, AddWithCrash, AddWithCut]
            }
            Series::Joining(sizes) => sizes.iter().flat_map(|&size| [Join(size), Return(size)]).collect(),
            Series::Disks | Series::Groups(_) => Vec::new(),
        }
    }
}

impl Scenario {
    /// The series that it runs; none when it has a list of its own.
    pub fn series(&self) -> Option<Series> {
        let name = self.name.to_lowercase();
        let words = || name.split(['_', '-']);
        let has = |wanted: &str| words().any(|word| word == wanted);
        let numbers = |units: &[(&str, u64)], usual: &[u64]| {
            let mut said: Vec<u64> = words().filter_map(|word| number(word, units)).collect();
            said.sort_unstable();
            said.dedup();
            if said.is_empty() { usual.to_vec() } else { said }
        };
        match &self.measure {
            Measure::FaultTolerance(FaultPlan { faults, .. })
            | Measure::VirtualFaultTolerance(VirtualFaultPlan { faults, .. })
                if faults.is_empty() =>
            {
                Some(if has("members") {
                    Series::Members
                } else if has("joining") {
                    Series::Joining(numbers(&[("mb", 1), ("gb", 1_000)], &[10, 100]))
                } else {
                    Series::Disks
                })
            }
            Measure::Resources if self.phases.is_empty() && has("groups") => {
                Some(Series::Groups(numbers(&[("", 1)], &[1, 100, 1_000, 10_000])))
            }
            _ => None,
        }
    }

    /// Its series with this one size, of the state in megabytes or of groups; none where it has no sizes.
    pub fn with_size(&self, size: u64) -> Option<Scenario> {
        let unit = match self.series()? {
            Series::Joining(_) => "mb",
            Series::Groups(_) => "",
            Series::Disks | Series::Members => return None,
        };
        let is_size = |word: &str| number(&word.to_lowercase(), &[(unit, 1), ("gb", 1)]).is_some();
        let words: Vec<&str> = self.name.split(['_', '-']).filter(|word| !is_size(word)).collect();
        Some(Scenario { name: format!("{}_{size}{unit}", words.join("_")), ..self.clone() })
    }
}

/// The number in a word of digits and one of these units. One that is too large is the largest, for checks to refuse.
fn number(word: &str, units: &[(&str, u64)]) -> Option<u64> {
    let unit = word.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let digits = word.strip_suffix(unit).filter(|digits| !digits.is_empty())?;
    let (_, factor) = units.iter().find(|(known, _)| *known == unit)?;
    Some(digits.parse().unwrap_or(u64::MAX).saturating_mul(*factor))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::parse;

    fn scenario(name: &str, kind: &str, replicas: usize) -> Result<Scenario, String> {
        let text = format!(
            "[[scenario]]\nname = '{name}'\nreplicas = {replicas}\nstorage = 'wal'\nmeasure.kind = '{kind}'"
        );
        parse("s.toml", &text).map(|mut all| all.remove(0)).map_err(|error| error.to_string())
    }

    #[test]
    fn the_name_says_which_series_runs() {
        for (name, kind, series) in [
            ("ours", "disks", Series::Disks),
            ("wan-members", "virtual_fault_tolerance", Series::Members),
            ("joining_5", "fault_tolerance", Series::Joining(vec![10, 100])),
            ("joining_1GB_20mb", "fault_tolerance", Series::Joining(vec![20, 1_000])),
            ("groups_500", "resources", Series::Groups(vec![500])),
        ] {
            assert_eq!(scenario(name, kind, 3).unwrap().series(), Some(series), "{name}");
        }
        let resized = scenario("joining_1gb_wan", "fault_tolerance", 3).unwrap().with_size(7).unwrap();
        assert_eq!(resized.name, "joining_wan_7mb");
    }

    #[test]
    fn sizes_beyond_the_limits_are_refused() {
        for (name, kind, replicas, expected) in [
            ("joining_3gb", "fault_tolerance", 3, "state in MB = 3000; expected 1 to 2000"),
            ("joining_99999999999999999999999mb", "fault_tolerance", 3, "expected 1 to 2000"),
            ("members", "fault_tolerance", 2, "leaves no quorum"),
            ("groups_0", "resources", 3, "groups = 0; expected 1 to 1000000"),
        ] {
            let error = scenario(name, kind, replicas).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
