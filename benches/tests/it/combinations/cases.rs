//! The dimensions of a scenario, and a set of cases that covers every pair of their values.

use std::collections::BTreeSet;

use consensus_bench_data::scenario::{Event, EventKind, StorageConfig, TransportKind};
use protocol_core::{Change, Descriptor, Members, Order, ReplicaId};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The number of candidates drawn for each case that is kept.
const CANDIDATES: usize = 300;

/// The kind of work or event that a case runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Happening {
    Nothing,
    Groups,
    One(EventKind),
    /// A disk stalls while a member joins, and then a replica crashes.
    Timeline,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingsFrom {
    Defaults,
    Flag,
    File,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subcommand {
    Run,
    Baseline,
    Tune,
    Profile,
    Receipt,
    Report,
}

/// One value of each dimension.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    pub protocol: &'static str,
    pub reading: Option<&'static str>,
    pub in_processes: bool,
    pub network: TransportKind,
    pub storage: StorageConfig,
    pub is_virtual: bool,
    pub happening: Happening,
    pub settings: SettingsFrom,
    pub command: Subcommand,
}

/// The capabilities that a protocol declares.
struct Abilities {
    descriptor: Descriptor,
    changes_members: bool,
}

/// The values of all dimensions.
pub struct Dimensions {
    protocols: Vec<Abilities>,
    happenings: Vec<Happening>,
}

/// A value of each dimension, by its index.
type Indices = [usize; 9];
/// Two dimensions, each with a value.
type ValuePair = ((usize, usize), (usize, usize));

impl Dimensions {
    /// Creates the dimensions with every kind of event and one protocol of each family. It also includes openraft,
    /// because that library has its own runtime.
    pub fn new() -> Self {
        let mut protocols: Vec<Abilities> = Vec::new();
        for one in consensus_bench_suite::suite().all() {
            let descriptor = one.protocol.descriptor();
            if one.name == "openraft"
                || protocols.iter().all(|known| known.descriptor.family != descriptor.family)
            {
                let changes = [Change::Members(Members::new()), Change::Leader(ReplicaId(0))];
                let changes_members = changes.iter().all(|change| one.protocol.supports(change));
                protocols.push(Abilities { descriptor, changes_members });
            }
        }
        let others = [Happening::Nothing, Happening::Groups, Happening::Timeline];
        Dimensions { protocols, happenings: EventKind::all().map(Happening::One).chain(others).collect() }
    }

    fn lengths(&self) -> Indices {
        [self.protocols.len(), 4, 2, 2, 2, 2, self.happenings.len(), 3, 6]
    }

    fn case(
        &self,
        [protocol, reading, place, network, storage, clock, happening, settings, command]: Indices,
    ) -> Case {
        use Subcommand::*;
        Case {
            protocol: self.protocols[protocol].descriptor.name,
            reading: [None, Some("quorum"), Some("lease"), Some("log")][reading],
            in_processes: place == 1,
            network: [TransportKind::Channel, TransportKind::Tcp][network],
            storage: [StorageConfig::Memory, StorageConfig::Wal][storage],
            is_virtual: clock == 1,
            happening: self.happenings[happening],
            settings: [SettingsFrom::Defaults, SettingsFrom::Flag, SettingsFrom::File][settings],
            command: [Run, Baseline, Tune, Profile, Receipt, Report][command],
        }
    }

    /// Returns whether the documentation guarantees that a case runs, so that a refusal is a bug.
    pub fn must_run(&self, case: &Case) -> bool {
        let abilities = self.protocols.iter().find(|one| one.descriptor.name == case.protocol).unwrap();
        let protocol = &abilities.descriptor;
        let has_log = case.storage == StorageConfig::Wal;
        let has = |tunable: &str| protocol.tunables.iter().any(|listed| listed.name == tunable);
        let is_gossip = protocol.order == Order::Set;
        let reads = match case.reading {
            None => true,
            Some("lease") => has("lease_reads_flag"),
            Some("log") => protocol.order == Order::Total && has("read_percent"),
            Some(_) => has("log_reads_flag") || protocol.order == Order::Reads,
        };
        let is_plain = !case.in_processes && case.network == TransportKind::Channel;
        let happens = match case.happening {
            Happening::Nothing => true,
            Happening::Groups => is_plain && !has_log && !case.is_virtual && !is_gossip,
            Happening::Timeline => has_log && abilities.changes_members,
            Happening::One(kind) => {
                let event = Event::new(kind, None);
                (has_log || !kind.needs_log())
                    && (case.is_virtual || !kind.needs_virtual_time())
                    && (abilities.changes_members || event.procedure().is_none())
                    && event.behaviour().is_none_or(|one| protocol.particulars.behaviours.contains(&one))
                    && !(is_gossip && (case.is_virtual || event.disk_trouble().is_some()))
            }
        };
        let is_one_load = case.happening == Happening::Nothing;
        let applies = match case.command {
            Subcommand::Tune => is_one_load && !is_gossip,
            Subcommand::Profile => is_one_load && !is_gossip && !case.is_virtual && !case.in_processes,
            _ => true,
        };
        reads && happens && applies && (is_plain || !case.is_virtual)
    }

    /// Returns cases that cover every pair of values. Where possible, a pair is covered by a case that must run,
    /// because a refusal for another reason would not test it.
    pub fn all_pairs(&self, seed: u64) -> Vec<Case> {
        let lengths = self.lengths();
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let values = || (0..lengths.len()).flat_map(|at| (0..lengths[at]).map(move |value| (at, value)));
        let mut open: BTreeSet<ValuePair> =
            values().flat_map(|a| values().filter(move |b| a.0 < b.0).map(move |b| (a, b))).collect();
        let mut impossible = BTreeSet::new();
        let mut cases = Vec::new();
        for wants_to_run in [true, false] {
            while let Some((a, b)) = open.pop_first() {
                let draw = |_| {
                    let mut indices = lengths.map(|length| random.random_range(0..length));
                    indices[a.0] = a.1;
                    indices[b.0] = b.1;
                    indices
                };
                let tries = if wants_to_run { 20 * CANDIDATES } else { CANDIDATES };
                let drawn =
                    (0..tries).map(draw).filter(|&one| !wants_to_run || self.must_run(&self.case(one)));
                let best = drawn
                    .take(CANDIDATES)
                    .max_by_key(|&one| pairs(one).filter(|pair| open.contains(pair)).count());
                match best {
                    Some(best) => {
                        pairs(best).for_each(|pair| _ = (open.remove(&pair), impossible.remove(&pair)));
                        cases.push(self.case(best));
                    }
                    None => _ = impossible.insert((a, b)),
                }
            }
            open = std::mem::take(&mut impossible);
        }
        cases
    }
}

fn pairs(indices: Indices) -> impl Iterator<Item = ValuePair> {
    (0..indices.len())
        .flat_map(move |a| (a + 1..indices.len()).map(move |b| ((a, indices[a]), (b, indices[b]))))
}

impl Case {
    /// Returns the protocol's name on the command line.
    pub fn named(&self) -> String {
        self.reading.map_or(self.protocol.into(), |way| format!("{}:{way}", self.protocol))
    }

    /// Returns a scenario file that defines this case as the scenario `s`.
    pub fn file(&self) -> String {
        let place = if self.in_processes { "place = 'processes'\n" } else { "" };
        let network = self.network.name();
        let storage = self.storage.name();
        let reads = if self.reading.is_some() { "read_percent = 40\n" } else { "" };
        let measure = self.measure();
        format!(
            "{place}[[scenario]]\nname = 's'\nclients = 4\ntimeout_ms = 20000\nnetwork.kind = '{network}'\n\
             storage = '{storage}'\n{reads}{measure}\n"
        )
    }

    fn measure(&self) -> String {
        let (list, events) = match self.happening {
            Happening::Nothing if self.is_virtual => {
                return "measure = { kind = 'exact', replicas = [3], clients = [2], warm_up_commits = 10, commits = 100 }".into();
            }
            Happening::Nothing => {
                return "phase = [{ kind = 'steady', duration_s = 0.5, rate_per_s = 200 }]".into();
            }
            Happening::Groups if self.is_virtual => return "measure.kind = 'virtual_groups'".into(),
            Happening::Groups => return "measure = { kind = 'groups', groups = [3] }".into(),
            Happening::Timeline => (
                "event",
                "{ kind = 'disk_stall', target = 'follower' }, { kind = 'join', state_mb = 1, at_s = 0.1 }, \
                 { kind = 'crash', target = 'leader', at_s = 0.7 }"
                    .into(),
            ),
            Happening::One(kind) => {
                let keys = match Event::new(kind, None).procedure() {
                    Some(procedure) if procedure.state_bytes().is_some() => ", state_mb = 1",
                    Some(_) => "",
                    None => ", target = 'leader'",
                };
                ("fault", format!("{{ kind = '{}'{keys} }}", kind.name()))
            }
        };
        let clock =
            if self.is_virtual { "'virtual_fault_tolerance', seeds" } else { "'fault_tolerance', cycles" };
        format!(
            "measure = {{ kind = {clock} = 1, rate_per_s = 200, for_s = 0.5, after_s = 0.2, {list} = [{events}] }}"
        )
    }
}
