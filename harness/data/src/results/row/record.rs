//! The record of a row's episodes: which event affected which replicas and when, and which replicas took part at each
//! moment. Tolerance, bounds and availability are computed from this record, not from the scenario.

use std::ops::Range;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::scenario::Event;

/// The record of the events that happened to a row's clusters.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Record {
    /// The episodes that were measured.
    #[serde(default)]
    pub episodes: Vec<EpisodeRecord>,
    /// The function in which a long life had its longest pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused_in: Option<String>,
    /// The planned number of commands of a long life, if it reached its time limit first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub life_planned: Option<u64>,
    /// The length in nanoseconds below which a long life could not tell a pause from noise, if it found no longer pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_below_ns: Option<u64>,
    /// Whether a long life ran only once, so that its pauses include those of the machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lived_once: bool,
    /// The setting that decided how often the replicas of a long life compacted, as `NAME=VALUE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted_by: Option<String>,
}

/// The record of one episode: a single event or a timeline, repeated in cycles.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EpisodeRecord {
    /// The name of the episode's entry in the result's `faults`.
    pub name: String,
    /// The cycles, in the same order as that entry's `cycles`.
    pub cycles: Vec<CycleRecord>,
}

/// The record of one cycle or seed. Times are in nanoseconds since the end of the undisturbed period.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CycleRecord {
    /// The events that took place, in the order in which they began.
    pub strikes: Vec<Strike>,
    /// The faults that were never injected, because no suitable replica was available.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<Event>,
    /// The states of the cluster, without gaps, until the last event is over.
    pub moments: Vec<Moment>,
}

/// An event as it actually ran, with its affected replicas and times.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Strike {
    /// The event as it was planned.
    pub event: Event,
    /// The replicas that a fault affected, or the replica that joined, left or became the leader.
    pub replicas: Vec<u32>,
    /// Whether an affected replica was the leader when the fault began.
    pub hit_leader: bool,
    /// The time just before the event was injected.
    pub began_ns: u64,
    /// The time at which the event took full effect. In real time that may take a while.
    pub held_ns: u64,
    /// The time just before a fault was lifted, or at which a procedure completed.
    pub lifted_ns: u64,
    /// The time at which the event was over.
    pub ended_ns: u64,
    /// Whether the event is a disk fault during which no flush occurred, so that it had no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub met_no_flush: bool,
}

/// A period in which the same replicas took part in the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Moment {
    /// The start of the period.
    pub from_ns: u64,
    /// The end of the period.
    pub until_ns: u64,
    /// The members. During a membership change, both the old and the new members are listed.
    pub members: Vec<u32>,
    /// The members that were down, paused, cut off or Byzantine, or had no working disk.
    pub faulty: Vec<u32>,
    /// The behaviour that the guarantee requires in this state.
    pub demand: Demand,
}

/// The behaviour that a protocol's guarantee requires of its cluster at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Demand {
    /// The protocol tolerates this number of faulty replicas, so the cluster must continue.
    GoOn,
    /// More replicas are faulty than the protocol tolerates, but a quorum may still take part.
    MayStop,
    /// No quorum can take part, so an acknowledgement would be false.
    MustStop,
}

impl Record {
    /// Returns whether the record contains nothing.
    pub fn is_empty(&self) -> bool {
        *self == Record::default()
    }

    /// Returns the cycles of the episode with this name. The slice is empty if the episode was not measured, and in
    /// older files.
    pub fn cycles_of(&self, name: &str) -> &[CycleRecord] {
        self.episodes.iter().find(|episode| episode.name == name).map_or(&[], |episode| &episode.cycles)
    }
}

impl CycleRecord {
    /// Returns whether the cluster was required to continue throughout the cycle.
    pub fn is_tolerated(&self) -> bool {
        self.moments.iter().all(|moment| moment.demand == Demand::GoOn)
    }

    /// Returns the maximal time ranges in which the [`Demand`] was `least` or a later variant.
    pub fn stretches(&self, least: Demand) -> Vec<Range<u64>> {
        joined(
            self.moments.iter().filter(|moment| moment.demand >= least).map(|one| one.from_ns..one.until_ns),
        )
    }
}

impl Strike {
    /// Returns whether the affected replicas stopped taking part in the protocol.
    pub fn silenced(&self) -> bool {
        self.event.silences() && !self.met_no_flush
    }
}

/// Merges time ranges that overlap or touch, and returns them in ascending order.
pub fn joined(times: impl IntoIterator<Item = Range<u64>>) -> Vec<Range<u64>> {
    let mut times = Vec::from_iter(times);
    times.sort_by_key(|time| time.start);
    times.dedup_by(|next, last| {
        let touches = next.start <= last.end;
        if touches {
            last.end = last.end.max(next.end);
        }
        touches
    });
    times
}
