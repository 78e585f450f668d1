//! A schedule: the events and their times. It is plain data drawn from a seed, so it can be
//! printed, replayed and shrunk.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use consensus_bench_common::quantity::{in_unit, share};
use protocol_core::{
    Behaviour, Costs, Descriptor, Fault, LinkSpec, ReplicaId, Settings, SimulationSpec, Timing,
};
use serde::{Deserialize, Serialize};

use super::event::{ScheduleEvent, TimedEvent};
use super::strike::Strike;

/// The timers of schedules. They are short compared with the horizon, so that leaders change often, and long compared
/// with the delays of [`Conditions`], so that a healed cluster can keep its leader.
pub(super) const TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(30),
    election_min: Duration::from_millis(150),
    election_max: Duration::from_millis(300),
};

/// The sentence for [`Variation::tests_durability`] in a schedule file.
pub(super) const DURABILITY_TEST_SENTENCE: &str = "when an acknowledged write is on too few disks: crash all replicas, and restart the ones that have it last";
/// The sentence for [`Variation::restarts_all`] in a schedule file.
pub(super) const RESTART_SENTENCE: &str =
    "after the recovery, all replicas restart as soon as a write is answered";
/// The sentence for [`Variation::is_wide`] in a schedule file.
pub(super) const ANY_REPLICA_SENTENCE: &str = "clients ask any replica";

/// The parameters from which a schedule is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ScheduleParameters {
    /// The seed of all random choices. The same plan with the same seed gives the same schedule.
    pub seed: u64,
    /// Size of the cluster.
    pub replicas: usize,
    /// The number of commands that clients send.
    pub commands: usize,
    /// The length of the period with faults, in milliseconds of virtual time.
    pub horizon_ms: u64,
    /// Whether links always keep order, as TCP does; otherwise they do for one seed in four.
    pub fifo: bool,
    /// The number of replicas that become Byzantine at some time during the run.
    pub liars: usize,
    /// The possible behaviours of Byzantine replicas, as listed in the protocol's descriptor.
    #[serde(skip)]
    pub behaviours: &'static [Behaviour],
}

impl Default for ScheduleParameters {
    fn default() -> Self {
        ScheduleParameters {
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

impl ScheduleParameters {
    /// Returns the default parameters for a protocol.
    pub fn of(protocol: &Descriptor) -> ScheduleParameters {
        let usual = ScheduleParameters::default();
        ScheduleParameters {
            replicas: usual.replicas.max(protocol.cluster_sizes.0),
            behaviours: protocol.particulars.behaviours,
            ..usual
        }
    }

    /// Returns whether a replica of this cluster can be made Byzantine.
    pub fn bears_a_liar(&self, protocol: &Descriptor, settings: &Settings) -> bool {
        !self.behaviours.is_empty() && (protocol.tolerates)(self.replicas, settings) > 0
    }
}

/// The condition of every link while nothing is degraded.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Conditions {
    /// One-way delay, in microseconds.
    pub delay_us: u64,
    /// The largest extra delay. The extra delay is uniformly distributed from zero to this value.
    pub jitter_us: u64,
    /// Share of messages lost.
    pub loss: f64,
    /// Share of messages that arrive twice.
    pub duplication: f64,
    /// Whether messages arrive in the order they were sent.
    pub fifo: bool,
}

/// The complete description of one run. Times are in microseconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    /// The seed for the random numbers of links and replicas.
    pub(super) seed: u64,
    pub(super) replicas: usize,
    /// The condition of links without faults.
    pub(super) conditions: Conditions,
    /// The duration of a log flush. A crash during that time loses the data being written.
    pub(super) fsync_us: u64,
    /// The amount by which each replica's clock runs faster than true time.
    pub(super) clock_skew_ppm: Vec<i64>,
    /// Times at which clients send a command, ascending; the first is command 0.
    pub(super) commands_us: Vec<u64>,
    /// The events, in order of time.
    pub events: Vec<TimedEvent>,
    /// The time at which all faults end.
    pub(super) horizon_us: u64,
    /// The faults that wait for decisive moments, in order.
    pub(super) strikes: Vec<Strike>,
    /// The extras of a varied schedule, or `None` for a plain schedule.
    pub(super) variation: Option<Variation>,
}

/// The properties of a varied schedule besides its faults.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Variation {
    /// Drawn values of tunables.
    pub(super) settings: BTreeMap<String, f64>,
    /// Whether all replicas crash when an acknowledged write appears to be on too few disks.
    pub(super) tests_durability: bool,
    /// Whether the schedule is a wide one, whose clients also send writes to followers.
    pub(super) is_wide: bool,
    /// Whether all replicas restart at once after the recovery, and must then recover without a command.
    pub(super) restarts_all: bool,
    pub(super) ending: Ending,
}

/// The checks after the faults. All replicas must recover in every case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Ending {
    #[default]
    Recovery,
    /// Before the recovery, as many replicas as may fail stay down.
    BareMajority,
    /// After the recovery, a new cluster's memory must stay bounded.
    LongRun,
}

impl Ending {
    /// The endings that a schedule file states explicitly, with their sentences.
    pub(super) const SENTENCES: [(Ending, &str); 2] = [
        (Ending::BareMajority, "at the end, only a bare majority runs at first"),
        (Ending::LongRun, "at the end, a long run shows whether memory stays bounded"),
    ];
}

impl Variation {
    /// Returns the sentences that describe the variation, apart from its settings.
    pub(super) fn sentences(&self) -> impl Iterator<Item = &'static str> {
        let endings = Ending::SENTENCES.map(|(ending, sentence)| (ending == self.ending, sentence));
        let all = [(self.tests_durability, DURABILITY_TEST_SENTENCE), (self.is_wide, ANY_REPLICA_SENTENCE)]
            .into_iter()
            .chain(endings)
            .chain([(self.restarts_all, RESTART_SENTENCE)]);
        all.filter_map(|(holds, sentence)| holds.then_some(sentence))
    }
}

impl Schedule {
    pub(super) fn is_wide(&self) -> bool {
        self.variation.as_ref().is_some_and(|variation| variation.is_wide)
    }

    pub(super) fn restarts_all(&self) -> bool {
        self.variation.as_ref().is_some_and(|variation| variation.restarts_all)
    }

    pub(super) fn ending(&self) -> Ending {
        self.variation.as_ref().map_or(Ending::Recovery, |variation| variation.ending)
    }

    /// Returns the replicas that become Byzantine at some time.
    pub(super) fn byzantine(&self) -> BTreeSet<ReplicaId> {
        let corrupted = |timed: &TimedEvent| match timed.event {
            ScheduleEvent::Fault(Fault::Corrupt(replica, _)) => Some(replica),
            _ => None,
        };
        self.events.iter().filter_map(corrupted).collect()
    }

    /// Returns the given settings merged with the drawn ones.
    pub(super) fn settings(&self, protocol: &Descriptor, given: &Settings) -> Settings {
        let drawn = self.variation.iter().flat_map(|variation| variation.settings.clone());
        let all = drawn.chain(given.values().clone()).collect();
        Settings::checked(all, protocol).unwrap_or_else(|_| given.clone())
    }

    /// Returns the specification of the simulated cluster.
    pub(super) fn spec(&self, settings: &Settings) -> SimulationSpec {
        let Conditions { delay_us, jitter_us, loss, duplication, fifo } = self.conditions;
        let delay = Duration::from_micros(delay_us);
        let jitter = Duration::from_micros(jitter_us);
        let link = LinkSpec { delay, jitter, loss, duplication, fifo, ..LinkSpec::default() };
        SimulationSpec {
            timing: TIMING.set_by(settings),
            settings: settings.clone(),
            links: vec![vec![link; self.replicas]; self.replicas],
            // Varied schedules have no client delay, so that a strike sees an answer at the moment of its commit.
            client_delays: vec![if self.variation.is_some() { Duration::ZERO } else { delay }; self.replicas],
            costs: Costs { fsync_ns: self.fsync_us as f64 * 1e3, ..Costs::default() },
            durable: true,
            clock_skew_ppm: self.clock_skew_ppm.clone(),
            ..SimulationSpec::uniform(self.replicas, delay, self.seed)
        }
    }

    /// Describes each way in which links and clocks are imperfect. After shrinking, only those are left that a failure needs.
    pub(super) fn imperfections(&self) -> Vec<String> {
        let Conditions { jitter_us, loss, duplication, fifo, .. } = self.conditions;
        let mut of_links = Vec::new();
        if loss > 0.0 {
            of_links.push(format!("lose {} of the messages", share(loss)));
        }
        if duplication > 0.0 {
            of_links.push(format!("repeat {} of the messages", share(duplication)));
        }
        if !fifo {
            of_links.push("reorder messages".into());
        }
        if jitter_us > 0 {
            of_links.push(format!("vary their delay by up to {}", in_unit(jitter_us as f64 * 1e3, "ns")));
        }
        let mut all = Vec::new();
        match &of_links[..] {
            [] => {}
            [only] => all.push(format!("links that {only}")),
            [first @ .., last] => all.push(format!("links that {} and {last}", first.join(", "))),
        }
        if let Some(ppm @ 1..) = self.clock_skew_ppm.iter().map(|ppm| ppm.unsigned_abs()).max() {
            all.push(format!("clocks that are off by up to {}", share(ppm as f64 / 1e6)));
        }
        all
    }

    /// Returns the number of events, strikes and commands, which shrinking reduces.
    pub fn size(&self) -> usize {
        self.events.len() + self.strikes.len() + self.commands_us.len()
    }
}

impl fmt::Display for Schedule {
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
