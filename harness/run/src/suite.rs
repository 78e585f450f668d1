//! The registry of protocols by name, each with its configuration. Any set of them can run against any set of
//! scenarios.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_common::named::NamedProtocol;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::text::{did_you_mean, offer};
use consensus_bench_load::no_op::{NO_OP, NoOp};
use consensus_bench_load::reference::{REFERENCE, Reference};
use protocol_core::{Family, LaunchError, Operation, Protocol, Settings, SimulationSpec};
use protocol_live::Service;
use thiserror::Error;

use crate::place::{Place, protocol_at};
use crate::reading::{ReadMode, read_modes};

/// A registered protocol.
#[derive(Clone)]
pub struct Registration {
    /// The name in `--protocol`, in results and in tables.
    pub name: String,
    /// The protocol.
    pub protocol: Arc<dyn Protocol>,
    /// The values of the protocol's tunables. Missing tunables have their defaults.
    pub settings: BTreeMap<String, f64>,
    /// The place of the replicas, or `None` if they are threads of this process.
    pub place: Option<Place>,
    /// The microbenchmarks for the protocol's cryptography. The list is empty if it uses none.
    pub microbenchmarks: Vec<Microbenchmark>,
}

impl<'a> From<&'a Registration> for NamedProtocol<'a> {
    fn from(Registration { name, protocol, settings, .. }: &'a Registration) -> Self {
        NamedProtocol { name, protocol: &**protocol, settings }
    }
}

/// A cryptographic operation that a protocol counts instead of performing in virtual time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Primitive {
    /// Making a signature.
    Sign,
    /// Checking a signature.
    Verify,
    /// Making or checking a message authentication code.
    Mac,
}

/// A microbenchmark that times a primitive.
#[derive(Clone, Copy, Debug)]
pub struct Microbenchmark {
    /// The primitive to time.
    pub primitive: Primitive,
    /// The function that runs the primitive the given number of times, on a message of the size that the protocol
    /// signs.
    pub run: fn(u64),
}

/// The reason why a protocol cannot be registered or found, or cannot run a scenario.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum SuiteError {
    /// No protocol has this name.
    #[error("{}", describe_unknown_protocol(name, known))]
    UnknownProtocol { name: String, known: String },
    /// The name is taken.
    #[error("protocol `{0}` is registered already; register it under another name")]
    Taken(String),
    /// The protocol does not support the configuration or the cluster size.
    #[error("{}", describe_refusal(.0))]
    Launch(#[from] LaunchError),
    /// A scenario's commands are larger than the protocol accepts.
    #[error("scenario `{scenario}`: payload_bytes: {source}")]
    Payload {
        scenario: String,
        /// The error that states the protocol's limit.
        source: LaunchError,
    },
}

/// All families, whose names select their protocols.
const FAMILIES: [Family; 5] =
    [Family::Raft, Family::Paxos, Family::Byzantine, Family::Gossip, Family::Quorum];

/// The command that lists the protocols.
pub const LIST_COMMAND: &str = "`cargo consensus-bench list`";

/// Describes an unknown name. `known` holds the names of all protocols, or of a family's if the name is that of a family.
fn describe_unknown_protocol(name: &str, known: &str) -> String {
    let names = known.split_terminator(", ");
    let families = FAMILIES.map(Family::name);
    if families.contains(&name) {
        return match known {
            "" => format!("no protocol `{name}`, and none of that family; {LIST_COMMAND} lists all"),
            _ => format!("`{name}` is a family, but one protocol is needed here: name one of {known}"),
        };
    }
    let of_family = did_you_mean(name, families).filter(|_| did_you_mean(name, names.clone()).is_none());
    let remedy = match of_family {
        Some(question) => format!("{question} {LIST_COMMAND} lists all"),
        None => offer(name, names, LIST_COMMAND),
    };
    format!("no protocol `{name}`; {remedy}")
}

/// Describes a protocol's refusal. An unknown setting gets the nearest names, in place of all.
fn describe_refusal(error: &LaunchError) -> String {
    let LaunchError::UnknownSetting { protocol, name, known } = error else { return error.to_string() };
    let listing = format!("`cargo consensus-bench list {protocol}`");
    format!("{protocol} has no setting `{name}`; {}", offer(name, known.split_terminator(", "), &listing))
}

/// The default percentage of reads for a protocol that is selected by its read mode.
const DEFAULT_READ_PERCENT: f64 = 50.0;

/// A set of protocols by name, in the order in which tables show them.
#[derive(Clone)]
pub struct Suite {
    registered: Vec<Registration>,
    /// The same protocols with each flag, at each place and in each read mode. They can only be found by name.
    variants: Vec<ProtocolVariant>,
    /// The servers whose clients a manifest can name.
    pub(crate) clients: Vec<Arc<dyn Service>>,
}

impl Default for Suite {
    /// Creates an empty suite. `no-op` and `reference`, which measure the harness itself, can be found by name in every
    /// suite.
    fn default() -> Suite {
        Suite { registered: Vec::new(), variants: Vec::new(), clients: Vec::new() }
            .knowing(NO_OP, NoOp)
            .knowing(REFERENCE, Reference)
    }
}

/// The value that a variant's name gives to a flag.
#[derive(Clone, Copy, PartialEq)]
struct FixedFlag {
    name: &'static str,
    is_on: bool,
}

impl FixedFlag {
    fn setting(self) -> (String, f64) {
        (self.name.into(), self.is_on.into())
    }
}

/// A protocol with one flag turned on or off, in one read mode, at one place, or any combination of these.
#[derive(Clone)]
struct ProtocolVariant {
    registration: Registration,
    /// The name under which the protocol was registered.
    base: String,
    /// The protocol as it runs in this process.
    here: Arc<dyn Protocol>,
    flag: Option<FixedFlag>,
    way: Option<ReadMode>,
}

impl ProtocolVariant {
    fn new(
        base: &Registration,
        flag: Option<FixedFlag>,
        way: Option<&ReadMode>,
        place: Option<Place>,
    ) -> ProtocolVariant {
        let mut variant = ProtocolVariant {
            registration: Registration { place, ..base.clone() },
            base: base.name.clone(),
            here: base.protocol.clone(),
            flag,
            way: way.cloned(),
        };
        let name = variant.name_without_place();
        variant.registration.name = place.map_or(name.clone(), |place| place.name_of(&name));
        variant.registration.settings.extend(way.iter().flat_map(|way| way.with_reads(DEFAULT_READ_PERCENT)));
        variant.registration.settings.extend(flag.map(FixedFlag::setting));
        variant.place_on_hosts(None);
        variant
    }

    fn name_without_place(&self) -> String {
        let with_flag = |FixedFlag { name, is_on }| {
            format!("{}+{}{}", self.base, if is_on { "" } else { "no_" }, name.trim_end_matches("_flag"))
        };
        let name = self.flag.map_or(self.base.clone(), with_flag);
        self.way.as_ref().map_or(name.clone(), |way| way.name_of(&name))
    }

    /// Makes the variant's replicas run at its place, on these hosts.
    fn place_on_hosts(&mut self, hosts: Option<&str>) {
        if let Some(place) = self.registration.place {
            self.registration.protocol =
                protocol_at(place, hosts.map(String::from), &self.name_without_place(), &self.here);
        }
    }

    /// Returns whether settings for `other` also apply to this variant.
    fn is_covered_by(&self, other: &ProtocolVariant) -> bool {
        let same_way = other.way.is_none() || other.way == self.way;
        let same_flag = other.flag.is_none() || other.flag == self.flag;
        self.base == other.base
            && same_flag
            && same_way
            && other.registration.place.is_none_or(|place| self.registration.place == Some(place))
    }
}

impl Suite {
    /// Creates a suite of protocols under their own names, with their default settings.
    pub fn of(protocols: impl IntoIterator<Item = Arc<dyn Protocol>>) -> Result<Suite, SuiteError> {
        let mut suite = Suite::default();
        for protocol in protocols {
            let name = protocol.descriptor().name;
            suite.register(name, protocol, BTreeMap::new())?;
        }
        Ok(suite)
    }

    /// Adds a protocol with its configuration. A protocol may be added several times, under different names and with
    /// different settings.
    pub fn register(
        &mut self,
        name: &str,
        protocol: Arc<dyn Protocol>,
        settings: BTreeMap<String, f64>,
    ) -> Result<&mut Self, SuiteError> {
        if self.registered.iter().any(|known| known.name == name) {
            return Err(SuiteError::Taken(name.into()));
        }
        Settings::checked(settings.clone(), &protocol.descriptor())?;
        let registration =
            Registration { name: name.into(), protocol, settings, place: None, microbenchmarks: Vec::new() };
        let descriptor = registration.protocol.descriptor();
        let ways = read_modes(&descriptor);
        let is_of_way = |name: &str| ways.iter().any(|way| way.settings.contains_key(name));
        let flags = || descriptor.tunables.iter().filter(|one| one.is_flag() && !is_of_way(one.name));
        // Every flag can be turned on by name, so that the name stays valid if the flag becomes the default.
        let on = flags().map(|one| FixedFlag { name: one.name, is_on: true });
        let off =
            flags().filter(|one| one.default != 0.0).map(|one| FixedFlag { name: one.name, is_on: false });
        for flag in [None].into_iter().chain(on.chain(off).map(Some)) {
            for way in [None].into_iter().chain(ways.iter().map(Some)) {
                let places = [None].into_iter().chain(Place::ALL.map(Some));
                self.variants
                    .extend(places.map(|place| ProtocolVariant::new(&registration, flag, way, place)));
            }
        }
        self.registered.push(registration);
        Ok(self)
    }

    /// Makes a protocol available by name, without adding it to lists or to runs of all protocols.
    pub fn knowing(mut self, name: &str, protocol: impl Protocol + 'static) -> Suite {
        let name = name.to_string();
        let protocol = Arc::new(protocol);
        let settings = BTreeMap::new();
        let microbenchmarks = Vec::new();
        self.variants.push(ProtocolVariant::new(
            &Registration { name, protocol, settings, place: None, microbenchmarks },
            None,
            None,
            None,
        ));
        self
    }

    /// Lets manifests of servers use the clients of these servers, whether or not the servers are installed.
    pub fn with_clients(self, clients: Vec<Arc<dyn Service>>) -> Suite {
        Suite { clients, ..self }
    }

    /// Sets the microbenchmarks with which `calibrate` times a registered protocol's cryptography.
    pub fn time_primitives(
        &mut self,
        name: &str,
        microbenchmarks: &[Microbenchmark],
    ) -> Result<&mut Self, SuiteError> {
        let index = self.registered.iter().position(|known| known.name == name);
        let index = index.ok_or_else(|| self.unknown_protocol_error(name))?;
        self.registered[index].microbenchmarks = microbenchmarks.into();
        Ok(self)
    }

    /// Returns all registered protocols.
    pub fn all(&self) -> &[Registration] {
        &self.registered
    }

    /// Returns the protocol with this name, which may include a place or a read mode: `raft-rs`, `raft-rs@processes` or
    /// `raft-rs:lease`. A name can also turn a flag on, or turn off one that is on by default: `raft-rs+messages_wait`,
    /// `raft-rs+no_pre_vote`.
    pub fn get(&self, name: &str) -> Result<&Registration, SuiteError> {
        let mut all = self.registered.iter().chain(self.variants.iter().map(|variant| &variant.registration));
        all.find(|known| known.name == name).ok_or_else(|| self.unknown_protocol_error(name))
    }

    /// Returns the suite with every protocol at this place.
    pub(crate) fn at(&self, place: Place) -> Result<Suite, SuiteError> {
        let names: Vec<String> = self.registered.iter().map(|one| place.name_of(&one.name)).collect();
        self.select(&names)
    }

    /// Returns the suite with replicas on these hosts, for places that take a host list.
    pub(crate) fn on_hosts(mut self, hosts: Option<&str>) -> Suite {
        for variant in
            self.variants.iter_mut().filter(|variant| hosts.is_some() && variant.registration.place.is_some())
        {
            variant.place_on_hosts(hosts);
            let same = self.registered.iter_mut().filter(|one| one.name == variant.registration.name);
            same.for_each(|one| one.protocol = variant.registration.protocol.clone());
        }
        self
    }

    fn variant(&self, name: &str) -> Result<&ProtocolVariant, SuiteError> {
        self.variants
            .iter()
            .find(|variant| variant.registration.name == name)
            .ok_or_else(|| self.unknown_protocol_error(name))
    }

    fn unknown_protocol_error(&self, name: &str) -> SuiteError {
        let is_family = FAMILIES.iter().any(|family| family.name() == name);
        let fits = |one: &&Registration| !is_family || one.protocol.descriptor().family.name() == name;
        let known: Vec<&str> = self.registered.iter().filter(fits).map(|known| known.name.as_str()).collect();
        SuiteError::UnknownProtocol { name: name.into(), known: known.join(", ") }
    }

    /// Returns the suite with only the named protocols, or with all if `names` is empty.
    pub fn select(&self, names: &[String]) -> Result<Suite, SuiteError> {
        if names.is_empty() {
            return Ok(self.clone());
        }
        let registered = names.iter().map(|name| self.get(name).cloned()).collect::<Result<_, _>>()?;
        Ok(Suite { registered, ..self.clone() })
    }

    /// Changes the settings of every protocol. Each protocol must have all of these settings.
    pub fn with_settings(mut self, settings: &BTreeMap<String, f64>) -> Result<Suite, SuiteError> {
        for registration in self.registered.clone() {
            self.set(&registration.name, settings)?;
        }
        Ok(self)
    }

    /// Returns the protocols that can read, once for [every read mode](read_modes), with names such as
    /// `raft-rs:lease` and with `percent` of their commands as reads. Fails if none of them accepts that share.
    pub fn reading(&self, percent: f64) -> Result<Suite, SuiteError> {
        let mut reading = Suite { registered: Vec::new(), ..self.clone() };
        for known in &self.registered {
            let asked = self.variant(&known.name)?;
            for variant in self.variants.iter().filter(|one| {
                one.is_covered_by(asked)
                    && one.registration.place == asked.registration.place
                    && one.flag == asked.flag
            }) {
                let Some(way) = &variant.way else { continue };
                let mut one = variant.registration.clone();
                one.settings.extend(way.with_reads(percent));
                reading.registered.push(one);
            }
        }
        let check = |one: &Registration| Settings::checked(one.settings.clone(), &one.protocol.descriptor());
        if reading.registered.iter().all(|one| check(one).is_err())
            && let Some((one, Err(error))) = reading.registered.first().map(|one| (one, check(one)))
        {
            return Err(LaunchError::Settings(format!("{}: {error}", one.name)).into());
        }
        if reading.registered.is_empty() {
            let names: Vec<&str> = self.registered.iter().map(|known| known.name.as_str()).collect();
            let why =
                format!("{}: reads are not supported by {}", Operation::READ_PERCENT.name, names.join(", "));
            return Err(LaunchError::Settings(why).into());
        }
        Ok(reading)
    }

    /// Changes the settings of one protocol, at every place and in every read mode that `name` does not fix.
    pub fn set(&mut self, name: &str, settings: &BTreeMap<String, f64>) -> Result<&mut Self, SuiteError> {
        let asked = self.variant(name)?.clone();
        let mut all = self.get(name)?.settings.clone();
        all.extend(settings.clone());
        Settings::checked(all, &asked.registration.protocol.descriptor())?;
        let mut of_way = asked.way.iter().flat_map(|way| &way.settings);
        if let Some((flag, _)) =
            of_way.find(|(flag, value)| settings.get(*flag).is_some_and(|set| set != *value))
        {
            let why = format!(
                "{flag}: {name} already fixes the read mode: leave the setting out, or name `{}`",
                asked.base
            );
            return Err(LaunchError::Settings(why).into());
        }
        let is_contradicted =
            |flag: &FixedFlag| settings.get(flag.name).is_some_and(|&set| (set != 0.0) != flag.is_on);
        if let Some(FixedFlag { name: flag, is_on }) = asked.flag.filter(is_contradicted) {
            let state = if is_on { "on" } else { "off" };
            let why = format!(
                "{flag}: {name} already turns this flag {state}: leave the setting out, or name `{}`",
                asked.base
            );
            return Err(LaunchError::Settings(why).into());
        }
        for ProtocolVariant { registration, flag, way, .. } in
            self.variants.iter_mut().filter(|one| one.is_covered_by(&asked))
        {
            let name = registration.name.clone();
            for one in self.registered.iter_mut().filter(|one| one.name == name).chain([registration]) {
                one.settings.extend(settings.clone());
                one.settings.extend(way.iter().flat_map(|way| way.settings.clone()));
                one.settings.extend(flag.map(FixedFlag::setting));
            }
        }
        Ok(self)
    }

    /// Describes the skipped cluster sizes of one scenario.
    #[doc(hidden)]
    pub fn sizes_left_out(&self, scenario: &Scenario) -> Vec<String> {
        let mut lines = Vec::new();
        for one in &self.registered {
            let protocol = one.protocol.descriptor();
            let (fit, too_large): (Vec<usize>, Vec<usize>) =
                scenario.sizes().into_iter().partition(|&size| protocol.fits(protocol.size_for(size)));
            let too_large: Vec<String> = too_large.iter().map(usize::to_string).collect();
            if !fit.is_empty() && !too_large.is_empty() {
                let name = &one.name;
                let most = protocol.cluster_sizes.1;
                let which = too_large.join(", ");
                lines.push(format!(
                    "{}/{name}: skipping {which} replicas: the protocol supports at most {most}",
                    scenario.name
                ));
            }
        }
        lines.dedup();
        lines
    }
}

impl Registration {
    /// Returns the sizes in `wanted`, each rounded up to a size that the protocol supports.
    pub fn sizes_near(&self, wanted: &[usize]) -> Vec<usize> {
        let protocol = self.protocol.descriptor();
        let mut sizes: Vec<usize> = wanted.iter().map(|&size| protocol.size_for(size)).collect();
        sizes.dedup();
        sizes
    }

    /// Checks that the protocol can run in virtual time. The error gives the reason if it cannot.
    pub fn simulates(&self) -> Result<(), LaunchError> {
        let smallest = self.protocol.descriptor().size_for(3);
        self.protocol.simulate(&SimulationSpec::uniform(smallest, Duration::ZERO, 1)).map(drop)
    }
}
