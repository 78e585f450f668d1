//! Compares two profiles of the same work, to find the kinds of work and the crates that grew or shrank.

use std::collections::BTreeSet;

use consensus_bench_stats::wilson_interval;
use serde::Serialize;

use super::attribution::total_cpu_ns_per_commit;
use super::{Attribution, CpuShare, ValueWithInterval};
use consensus_bench_table::quantity;

/// The quantity that is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ComparedCost {
    /// CPU time per commit, in nanoseconds.
    NsPerCommit,
    /// Shares of the CPU time from 0 to 1, used if a profile has no CPU time per commit.
    Share,
}

impl ComparedCost {
    /// Formats a number in this unit. Shares are rounded to a tenth of a per cent, because sampling is no more precise.
    pub fn number(self, value: f64) -> String {
        match self {
            ComparedCost::NsPerCommit => quantity::in_unit(value, "ns"),
            ComparedCost::Share => format!("{:.1} %", value * 100.0),
        }
    }

    /// Formats a number with its sign.
    pub fn signed(self, value: f64) -> String {
        let sign = if value > 0.0 { "+" } else { "" };
        format!("{sign}{}", self.number(value))
    }
}

/// One kind of work or crate in both profiles.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CostChange {
    /// The name of the kind of work or crate.
    pub of: String,
    /// The value in the first profile.
    pub before: ValueWithInterval,
    /// The value in the second profile.
    pub after: ValueWithInterval,
    /// The second value minus the first.
    pub change: ValueWithInterval,
}

/// The difference between two profiles. The intervals cover the sampling error and the variation between a run's
/// rounds, but not the variation between processes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Difference {
    /// The quantity that is compared.
    pub measured: ComparedCost,
    /// The change of the total, or `None` if shares are compared.
    pub total: Option<CostChange>,
    /// Kinds of work, the largest change first.
    pub kinds: Vec<CostChange>,
    /// Crates, the largest change first.
    pub crates: Vec<CostChange>,
    /// The reasons why the two profiles are hard to compare, if any.
    pub notes: Vec<String>,
}

impl CostChange {
    fn new(of: &str, before: ValueWithInterval, after: ValueWithInterval) -> CostChange {
        CostChange { of: of.into(), before, after, change: after.minus(before) }
    }

    /// Returns whether either profile has samples of this item.
    pub fn is_seen(&self) -> bool {
        self.before.value > 0.0 || self.after.value > 0.0
    }

    /// Returns whether the interval of the change excludes zero.
    pub fn is_certain(&self) -> bool {
        self.change.lower > 0.0 || self.change.upper < 0.0
    }
}

/// Compares two profiles, per commit if both have a CPU time per commit.
pub fn difference(before: &Attribution, after: &Attribution) -> Difference {
    let totals = before.cpu_ns_per_commit.zip(after.cpu_ns_per_commit);
    let measured = if totals.is_some() { ComparedCost::NsPerCommit } else { ComparedCost::Share };
    let named = |profile: &Attribution| -> Vec<CpuShare<String>> {
        profile.kinds.iter().map(|share| share.with_name(share.of.name().to_string())).collect()
    };
    let sides = |before_shares: &[CpuShare<String>], after_shares: &[CpuShare<String>]| {
        let names: BTreeSet<&str> =
            before_shares.iter().chain(after_shares).map(|share| share.of.as_str()).collect();
        let change = |name: &&str| {
            let a = value_in_profile(before, before_shares, name, measured);
            let b = value_in_profile(after, after_shares, name, measured);
            CostChange::new(name, a, b)
        };
        let mut changes: Vec<CostChange> = names.iter().map(change).collect();
        changes.sort_by(|a, b| b.change.value.abs().total_cmp(&a.change.value.abs()));
        changes
    };
    Difference {
        measured,
        total: totals.map(|(before, after)| CostChange::new("all", before, after)),
        kinds: sides(&named(before), &named(after)),
        crates: sides(&before.crates, &after.crates),
        notes: comparability_notes(before, after),
    }
}

/// Returns the share or cost of `name` in a profile. A name without samples gets 0 with an interval.
fn value_in_profile(
    profile: &Attribution,
    shares: &[CpuShare<String>],
    name: &str,
    measured: ComparedCost,
) -> ValueWithInterval {
    let share = match shares.iter().find(|share| share.of == name) {
        Some(share) => ValueWithInterval { value: share.share, lower: share.lower, upper: share.upper },
        None => {
            let (lower, upper) = wilson_interval(0, profile.sampling.samples);
            ValueWithInterval { value: 0.0, lower, upper }
        }
    };
    match (measured, profile.cpu_ns_per_commit) {
        (ComparedCost::NsPerCommit, Some(cpu)) => share.times(cpu),
        _ => share,
    }
}

fn comparability_notes(before: &Attribution, after: &Attribution) -> Vec<String> {
    let mut notes = Vec::new();
    let a = &before.profiled;
    let b = &after.profiled;
    let mut differs = |what: &str, same: bool, one: String, other: String| {
        if !same {
            notes.push(format!("{what} differs: {one} and {other}"));
        }
    };
    differs("the scenario or protocol", before.name() == after.name(), before.name(), after.name());
    differs("the load", a.load == b.load, a.load.in_words(), b.load.in_words());
    differs("the machine", a.machine == b.machine, a.machine.clone(), b.machine.clone());
    for (which, profile) in [("the first", before), ("the second", after)] {
        notes.extend(profile.disturbed.iter().map(|reason| format!("{which} was disturbed: {reason}")));
    }
    notes
}

/// Returns the factor that converts a profile's samples to a common unit: nanoseconds per 1,000 commits, or parts per
/// million.
pub(super) fn sample_weight(profile: &Attribution, measured: ComparedCost) -> f64 {
    let whole = match measured {
        ComparedCost::NsPerCommit => total_cpu_ns_per_commit(profile) * 1e3,
        ComparedCost::Share => 1e6,
    };
    whole / profile.sampling.samples.max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::super::{Frame, ProfiledLoad, ProfiledWorkload, Samples, Stack, attribute};
    use super::*;

    fn profile(of: &[(&str, u64)], cpu_ns_per_commit: Option<ValueWithInterval>) -> Attribution {
        let stack = |(krate, samples): &(&str, u64)| Stack {
            thread: "cluster".into(),
            frames: vec![Frame { function: format!("{krate}::f"), file: String::new() }],
            samples: *samples,
        };
        let samples =
            Samples { stacks: of.iter().map(stack).collect(), asked_per_s: 997.0, ..Samples::default() };
        attribute(&samples, ProfiledWorkload::default(), cpu_ns_per_commit)
    }

    fn find_change<'a>(changes: &'a [CostChange], name: &str) -> &'a CostChange {
        changes.iter().find(|change| change.of == name).unwrap()
    }

    #[test]
    fn doubled_cost_is_detected_and_unchanged_cost_is_not() {
        // Hashing costs 2 µs more; the rest is unchanged.
        let before =
            profile(&[("raft", 2_000), ("blake3", 2_000)], Some(ValueWithInterval::exactly(4_000.0)));
        let after = profile(&[("raft", 1_340), ("blake3", 2_660)], Some(ValueWithInterval::exactly(6_000.0)));
        let difference = difference(&before, &after);
        assert_eq!(difference.measured, ComparedCost::NsPerCommit);
        let blake3 = find_change(&difference.crates, "blake3");
        assert!((blake3.change.value - 1_990.0).abs() < 1e-6 && blake3.is_certain(), "{blake3:?}");
        let raft = find_change(&difference.crates, "raft");
        assert!((raft.change.value - 10.0).abs() < 1e-6 && !raft.is_certain(), "{raft:?}");
        assert_eq!(difference.crates[0].of, "blake3");
        assert_eq!(difference.kinds[0].of, "hashing and crypto");
        assert!(!find_change(&difference.kinds, "storage").is_certain());
        assert_eq!(difference.total.as_ref().unwrap().change.value, 2_000.0);
        assert!(difference.notes.is_empty(), "{:?}", difference.notes);
    }

    #[test]
    fn without_commits_shares_are_compared_including_new_crates() {
        let before = profile(&[("raft", 500)], None);
        let mut after = profile(&[("raft", 400), ("protobuf", 100)], Some(ValueWithInterval::exactly(1.0)));
        after.profiled.load = ProfiledLoad::Closed { clients: 8 };
        let difference = difference(&before, &after);
        assert_eq!((difference.measured, &difference.total), (ComparedCost::Share, &None));
        let new = find_change(&difference.crates, "protobuf");
        assert_eq!((new.before.value, new.after.value), (0.0, 0.2));
        assert!(new.is_certain());
        assert_eq!(
            difference.notes,
            ["the load differs: the benchmark's own load and 8 clients in a closed loop"]
        );
    }

    #[test]
    fn the_widths_of_both_graphs_are_in_one_unit() {
        let before = profile(&[("raft", 400)], Some(ValueWithInterval::exactly(4_000.0)));
        assert_eq!(sample_weight(&before, ComparedCost::NsPerCommit) * 400.0, 4_000_000.0);
        assert_eq!(sample_weight(&before, ComparedCost::Share) * 400.0, 1_000_000.0);
    }
}
