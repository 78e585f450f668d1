//! What happens to a cluster and when: plain data, drawn from a seed, so that it can be printed,
//! replayed and made smaller.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use protocol_core::{
    Behaviour, Costs, Descriptor, Fault, LinkSpec, ReplicaId, Settings, SimulationSpec, Timing,
};
use serde::{Deserialize, Serialize};

use super::event::{Event, Timed};
use super::strike::Strike;

/// Short against the horizon, so that leaders change often; long against [`Conditions`], so that a
/// healed cluster can keep one.
pub(super) const TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(30),
    election_min: Duration::from_millis(150),
    election_max: Duration::from_millis(300),
};

/// [`Variation::doubts_answers`] in words.
pub(super) const DOUBTS_ANSWERS: &str = "when an acknowledged write is on too few disks: crash all replicas, and restart the ones that have it last";
/// [`Variation::is_wide`] in words.
pub(super) const ASKS_ANY_REPLICA: &str = "clients ask any replica";

/// What a schedule is drawn from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// Decides everything else. The same seed of the same plan gives the same schedule.
    pub seed: u64,
    /// Size of the cluster.
    pub replicas: usize,
    /// Commands that clients send.
    pub commands: usize,
    /// How long faults go on, in milliseconds of virtual time.
    pub horizon_ms: u64,
    /// Whether links always keep order, as TCP does; otherwise they do for one seed in four.
    pub fifo: bool,
    /// Byzantine replicas, from some time on and to the end of the run.
    pub liars: usize,
    /// Their possible behaviours: those that the protocol's descriptor lists.
    #[serde(skip)]
    pub behaviours: &'static [Behaviour],
}

impl Default for Plan {
    fn default() -> Self {
        Plan {
            seed: 0,
            replicas: 3,
            commands: 200,
            horizon_ms: 5_000,
            fifo: false,
            liars: 0,
            behaviours: &[],
        }
    }
}

/// The condition of every link while nothing is degraded.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Conditions {
    /// One-way delay, in microseconds.
    pub delay_us: u64,
    /// Added to it, uniform from zero to this.
    pub jitter_us: u64,
    /// Share of messages lost.
    pub loss: f64,
    /// Share of messages that arrive twice.
    pub duplication: f64,
    /// Whether messages arrive in the order they were sent.
    pub fifo: bool,
}

/// One run, complete. Times are in microseconds.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Timeline {
    /// Seed of the links' and the replicas' own random numbers.
    pub(super) seed: u64,
    pub(super) replicas: usize,
    /// Links without faults.
    pub(super) conditions: Conditions,
    /// What a flush of the log takes: what is written meanwhile is lost in a crash.
    pub(super) fsync_us: u64,
    /// How much faster than true each replica's clock runs.
    pub(super) clock_skew_ppm: Vec<i64>,
    /// Times at which clients send a command, ascending; the first is command 0.
    pub(super) commands_us: Vec<u64>,
    /// In order of time.
    pub(super) events: Vec<Timed>,
    /// When all faults end.
    pub(super) horizon_us: u64,
    /// Faults that wait for their moments, in their order.
    pub(super) strikes: Vec<Strike>,
    /// None for a plain schedule.
    pub(super) variation: Option<Variation>,
}

/// What a varied schedule has besides its faults.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Variation {
    /// Drawn values of tunables.
    pub(super) settings: BTreeMap<String, f64>,
    /// Whether all replicas crash when a write is acknowledged that too few disks seem to hold.
    pub(super) doubts_answers: bool,
    /// Whether it is of the wide series, whose clients also send writes to replicas that don't lead.
    pub(super) is_wide: bool,
    pub(super) ending: Ending,
}

/// What is demanded after the faults. All replicas always have to recover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Ending {
    #[default]
    Recovery,
    /// Before that, as many replicas as may fail stay down.
    BareMajority,
    /// After that, a new cluster's memory has to stay bounded.
    LongRun,
}

impl Ending {
    /// Those that a file has to say, with their sentences.
    pub(super) const SAID: [(Ending, &str); 2] = [
        (Ending::BareMajority, "at the end, only a bare majority runs at first"),
        (Ending::LongRun, "at the end, a long run shows whether memory stays bounded"),
    ];
}

impl Variation {
    /// What it says beside its settings.
    pub(super) fn sentences(&self) -> impl Iterator<Item = &'static str> {
        let endings = Ending::SAID.map(|(ending, sentence)| (ending == self.ending, sentence));
        let all = [(self.doubts_answers, DOUBTS_ANSWERS), (self.is_wide, ASKS_ANY_REPLICA)]
            .into_iter()
            .chain(endings);
        all.filter_map(|(holds, sentence)| holds.then_some(sentence))
    }
}

impl Timeline {
    pub(super) fn is_wide(&self) -> bool {
        self.variation.as_ref().is_some_and(|variation| variation.is_wide)
    }

    pub(super) fn ending(&self) -> Ending {
        self.variation.as_ref().map_or(Ending::Recovery, |variation| variation.ending)
    }

    /// The replicas that become Byzantine at some time.
    pub(super) fn byzantine(&self) -> BTreeSet<ReplicaId> {
        let corrupted = |timed: &Timed| match timed.event {
            Event::Fault(Fault::Corrupt(replica, _)) => Some(replica),
            _ => None,
        };
        self.events.iter().filter_map(corrupted).collect()
    }

    /// The given settings with those that were drawn.
    pub(super) fn settings(&self, protocol: &Descriptor, given: &Settings) -> Settings {
        let drawn = self.variation.iter().flat_map(|variation| variation.settings.clone());
        let all = drawn.chain(given.values().clone()).collect();
        Settings::checked(all, protocol).unwrap_or_else(|_| given.clone())
    }

    /// The cluster that the schedule runs on.
    pub(super) fn spec(&self, settings: &Settings) -> SimulationSpec {
        let Conditions { delay_us, jitter_us, loss, duplication, fifo } = self.conditions;
        let delay = Duration::from_micros(delay_us);
        let jitter = Duration::from_micros(jitter_us);
        let link = LinkSpec { delay, jitter, loss, duplication, fifo, ..LinkSpec::default() };
        SimulationSpec {
            timing: TIMING.set_by(settings),
            settings: settings.clone(),
            links: vec![vec![link; self.replicas]; self.replicas],
            // An answer is the moment of its commit where strikes wait for it.
            client_delays: vec![if self.variation.is_some() { Duration::ZERO } else { delay }; self.replicas],
            costs: Costs { fsync_ns: self.fsync_us as f64 * 1e3, ..Costs::default() },
            durable: true,
            clock_skew_ppm: self.clock_skew_ppm.clone(),
            ..SimulationSpec::uniform(self.replicas, delay, self.seed)
        }
    }

    /// Events, strikes and commands together: what shrinking makes fewer.
    pub(super) fn size(&self) -> usize {
        self.events.len() + self.strikes.len() + self.commands_us.len()
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Conditions { delay_us, jitter_us, loss, duplication, fifo } = self.conditions;
        let order = if fifo { "in order" } else { "in any order" };
        writeln!(
            f,
            "{} replicas; links {delay_us} us + up to {jitter_us} us, {order}, {:.1} % lost, {:.1} % twice; \
             flush {} us; clocks off by {:?} ppm",
            self.replicas,
            100.0 * loss,
            100.0 * duplication,
            self.fsync_us,
            self.clock_skew_ppm
        )?;
        if let Some(variation) = &self.variation {
            variation.settings.iter().try_for_each(|(name, value)| writeln!(f, "setting {name}={value}"))?;
            variation.sentences().try_for_each(|sentence| writeln!(f, "{sentence}"))?;
        }
        self.strikes.iter().try_for_each(|strike| writeln!(f, "strike {strike}"))?;
        let mut commands = self.commands_us.iter().enumerate().peekable();
        for event in &self.events {
            while let Some((id, at_us)) = commands.next_if(|(_, at_us)| **at_us <= event.at_us) {
                writeln!(f, "{:>12.3} ms  command {id}", *at_us as f64 / 1e3)?;
            }
            writeln!(f, "{event}")?;
        }
        for (id, at_us) in commands {
            writeln!(f, "{:>12.3} ms  command {id}", *at_us as f64 / 1e3)?;
        }
        write!(f, "{:>12.3} ms  all faults end", self.horizon_us as f64 / 1e3)
    }
}
