//! The registry: protocols by name, each with its configuration, run in any set against any set of
//! scenarios.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench_data::scenario::{
    ExactPlan, FaultConfig, FaultPlan, Measure, Scenario, Sweep, VirtualFaultPlan,
};
use protocol_core::{
    Descriptor, LaunchError, Operation, Protocol, Settings, SimulationSpec, check_payload, check_size,
};
use thiserror::Error;

use crate::pair::{Limits, Pair};
use crate::place::{Place, protocol_at, with_network_for};
use crate::reading::ways_of_reading;

/// A protocol as it is registered.
#[derive(Clone)]
pub struct Registration {
    /// The name in `--protocol`, in results and in tables.
    pub name: String,
    /// The protocol.
    pub protocol: Arc<dyn Protocol>,
    /// Values for its tunables; those missing have their defaults.
    pub settings: BTreeMap<String, f64>,
    /// How to time the cryptography that it uses; none when it uses none.
    pub microbenchmarks: Vec<Microbenchmark>,
}

/// A computation that a protocol counts and does not do in virtual time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Primitive {
    /// Making a signature.
    Sign,
    /// Checking a signature.
    Verify,
    /// Making or checking a message authentication code.
    Mac,
}

/// How to time a primitive.
#[derive(Clone, Copy, Debug)]
pub struct Microbenchmark {
    /// Which.
    pub primitive: Primitive,
    /// Computes it this many times, over a message of the size that the protocol signs.
    pub run: fn(u64),
}

/// Why a protocol is not registered, not found, or can't run a scenario.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum SuiteError {
    /// No protocol has this name.
    #[error("no protocol `{name}`; available: {known}")]
    UnknownProtocol { name: String, known: String },
    /// The name is taken.
    #[error("protocol `{0}` is registered already; register it under another name")]
    Taken(String),
    /// The configuration, or the size of a cluster, is not the protocol's.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// A scenario's commands are larger than the protocol takes.
    #[error("scenario `{scenario}`: payload_bytes: {source}")]
    Payload {
        scenario: String,
        /// What the protocol takes.
        source: LaunchError,
    },
}

/// Reads among the commands of a protocol that is asked for by its way of reading, in percent.
const HALF: f64 = 50.0;

/// Protocols by name, in the order of tables.
#[derive(Clone, Default)]
pub struct Suite {
    registered: Vec<Registration>,
    /// The same protocols at other places, and in each way of reading; found by name only.
    elsewhere: Vec<Registration>,
}

impl Suite {
    /// A suite of protocols under their own names, with their default settings.
    pub fn of(protocols: impl IntoIterator<Item = Arc<dyn Protocol>>) -> Result<Suite, SuiteError> {
        let mut suite = Suite::default();
        for protocol in protocols {
            let name = protocol.descriptor().name;
            suite.register(name, protocol, BTreeMap::new())?;
        }
        Ok(suite)
    }

    /// Adds a protocol with its configuration. One protocol may come several times, under different
    /// names and with different settings.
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
            Registration { name: name.into(), protocol, settings, microbenchmarks: Vec::new() };
        let reading: Vec<Registration> = ways_of_reading(&registration.protocol.descriptor())
            .into_iter()
            .map(|way| {
                let settings =
                    registration.settings.clone().into_iter().chain(way.with_reads(HALF)).collect();
                Registration { name: way.name_of(name), settings, ..registration.clone() }
            })
            .collect();
        for one in [&registration].into_iter().chain(&reading) {
            self.elsewhere.extend(Place::ALL.iter().map(|place| Registration {
                name: place.name_of(&one.name),
                protocol: protocol_at(*place, &one.name, &one.protocol),
                settings: one.settings.clone(),
                microbenchmarks: Vec::new(),
            }));
        }
        self.elsewhere.extend(reading);
        self.registered.push(registration);
        Ok(self)
    }

    /// Also finds this protocol by this name, which is in no list and in no run of all.
    pub fn knowing(mut self, name: &str, protocol: impl Protocol + 'static) -> Suite {
        let (name, protocol) = (name.to_string(), Arc::new(protocol));
        let (settings, microbenchmarks) = (BTreeMap::new(), Vec::new());
        self.elsewhere.push(Registration { name, protocol, settings, microbenchmarks });
        self
    }

    /// Says how to time the cryptography of a protocol that is registered, for `calibrate`.
    pub fn time_primitives(
        &mut self,
        name: &str,
        microbenchmarks: &[Microbenchmark],
    ) -> Result<&mut Self, SuiteError> {
        let index = self.registered.iter().position(|known| known.name == name);
        let index = index.ok_or_else(|| self.unknown(name))?;
        self.registered[index].microbenchmarks = microbenchmarks.into();
        Ok(self)
    }

    /// All protocols.
    pub fn all(&self) -> &[Registration] {
        &self.registered
    }

    /// One protocol, where its name says and reading as it says: `raft-rs`, `raft-rs@processes`, or `raft-rs:lease`.
    pub fn get(&self, name: &str) -> Result<&Registration, SuiteError> {
        let mut all = self.registered.iter().chain(&self.elsewhere);
        all.find(|known| known.name == name).ok_or_else(|| self.unknown(name))
    }

    /// Every protocol at this place.
    pub fn at(&self, place: Place) -> Result<Suite, SuiteError> {
        let names: Vec<String> = self.registered.iter().map(|one| place.name_of(&one.name)).collect();
        self.select(&names)
    }

    fn unknown(&self, name: &str) -> SuiteError {
        let known: Vec<&str> = self.registered.iter().map(|known| known.name.as_str()).collect();
        SuiteError::UnknownProtocol { name: name.into(), known: known.join(", ") }
    }

    /// The protocols of these names, or all when none is given.
    pub fn select(&self, names: &[String]) -> Result<Suite, SuiteError> {
        if names.is_empty() {
            return Ok(self.clone());
        }
        let registered = names.iter().map(|name| self.get(name).cloned()).collect::<Result<_, _>>()?;
        Ok(Suite { registered, elsewhere: self.elsewhere.clone() })
    }

    /// Changes settings of every protocol; each must have all of them.
    pub fn with_settings(mut self, settings: &BTreeMap<String, f64>) -> Result<Suite, SuiteError> {
        for registration in &mut self.registered {
            registration.settings.extend(settings.clone());
            Settings::checked(registration.settings.clone(), &registration.protocol.descriptor())?;
        }
        Ok(self)
    }

    /// The protocols that can read, each once for [every way](ways_of_reading) in which it does, as `raft-rs:lease`, with
    /// this share of their commands read.
    pub fn reading(&self, percent: f64) -> Result<Suite, SuiteError> {
        let mut reading = Suite { registered: Vec::new(), elsewhere: self.elsewhere.clone() };
        for known in &self.registered {
            let descriptor = known.protocol.descriptor();
            let ways = ways_of_reading(&descriptor);
            let asked_for = ways.iter().position(|way| way.is_of(&known.name));
            for way in asked_for.map_or(&ways[..], |asked| &ways[asked..=asked]) {
                let mut one = match asked_for {
                    Some(_) => known.clone(),
                    None => self.get(&way.name_of(&known.name))?.clone(),
                };
                one.settings = known.settings.clone();
                one.settings.extend(way.with_reads(percent));
                Settings::checked(one.settings.clone(), &descriptor)?;
                reading.registered.push(one);
            }
        }
        if reading.registered.is_empty() {
            let names: Vec<&str> = self.registered.iter().map(|known| known.name.as_str()).collect();
            let why =
                format!("{}: the commands of {} only write", Operation::READ_PERCENT.name, names.join(", "));
            return Err(LaunchError::Settings(why).into());
        }
        Ok(reading)
    }

    /// Changes settings of one protocol.
    pub fn set(&mut self, name: &str, settings: &BTreeMap<String, f64>) -> Result<&mut Self, SuiteError> {
        let index = self.registered.iter().position(|known| known.name == name);
        let index = index.ok_or_else(|| self.unknown(name))?;
        let registration = &mut self.registered[index];
        let mut all = registration.settings.clone();
        all.extend(settings.clone());
        Settings::checked(all.clone(), &registration.protocol.descriptor())?;
        registration.settings = all;
        Ok(self)
    }

    /// Every protocol under every scenario, scenario by scenario. A protocol that can't have the size of a
    /// scenario's cluster gets the next larger one that it can, and its results say so. What is larger than
    /// any, and commands that are too large, are refused before anything runs.
    pub fn pairs(&self, scenarios: &[Scenario], limits: Limits) -> Result<Vec<Pair>, SuiteError> {
        let mut pairs = Vec::with_capacity(scenarios.len() * self.registered.len());
        for scenario in scenarios {
            for registration in &self.registered {
                let protocol = registration.protocol.descriptor();
                let pair = registration.pair(scenario, limits);
                sizes(&pair.scenario).into_iter().try_for_each(|replicas| check_size(&protocol, replicas))?;
                check_payload(&protocol, scenario.payload_bytes)
                    .map_err(|source| SuiteError::Payload { scenario: scenario.name.clone(), source })?;
                pair.check_settings()?;
                pairs.push(pair);
            }
        }
        Ok(pairs)
    }

    /// Which sizes of scenarios are left out because they are too large for a protocol, a line each.
    pub fn sizes_left_out(&self, scenarios: &[Scenario]) -> Vec<String> {
        let mut lines = Vec::new();
        for (scenario, one) in scenarios.iter().flat_map(|one| self.registered.iter().map(move |r| (one, r)))
        {
            let protocol = one.protocol.descriptor();
            let (fit, too_large): (Vec<usize>, Vec<usize>) =
                sizes(scenario).into_iter().partition(|&size| protocol.fits(protocol.size_for(size)));
            let too_large: Vec<String> = too_large.iter().map(usize::to_string).collect();
            if !fit.is_empty() && !too_large.is_empty() {
                let (name, most) = (&one.name, protocol.cluster_sizes.1);
                let which = too_large.join(", ");
                lines.push(format!(
                    "{}/{name}: without {which} replicas: it takes {most} at most",
                    scenario.name
                ));
            }
        }
        lines.dedup();
        lines
    }
}

impl Registration {
    /// The sizes of `wanted`, each as the next larger one that the protocol can have.
    pub fn sizes_near(&self, wanted: &[usize]) -> Vec<usize> {
        let protocol = self.protocol.descriptor();
        let mut sizes: Vec<usize> = wanted.iter().map(|&size| protocol.size_for(size)).collect();
        sizes.dedup();
        sizes
    }

    /// Whether the protocol runs in virtual time; the error is the reason why not.
    pub fn simulates(&self) -> Result<(), LaunchError> {
        let smallest = self.protocol.descriptor().size_for(3);
        self.protocol.simulate(&SimulationSpec::uniform(smallest, Duration::ZERO, 1)).map(drop)
    }

    /// The protocol under a scenario, whose clusters grow to the sizes that it can have.
    pub fn pair(&self, scenario: &Scenario, limits: Limits) -> Pair {
        Pair {
            name: self.name.clone(),
            protocol: self.protocol.clone(),
            scenario: with_network_for(
                &self.name,
                with_sizes_for(&self.protocol.descriptor(), scenario.clone()),
            ),
            settings: self.settings.clone(),
            limits: limits.for_start_of(self.protocol.slowest_start()),
        }
    }
}

/// The scenario with every cluster as large as the protocol needs it, and none twice for it. Of several sizes those
/// are left out that are too large for it. No replicas at all stay none, which is a mistake.
fn with_sizes_for(protocol: &Descriptor, mut scenario: Scenario) -> Scenario {
    let raise = |size: &mut usize| *size = if *size == 0 { 0 } else { protocol.size_for(*size) };
    raise(&mut scenario.replicas);
    match &mut scenario.measure {
        Measure::Scalability(Sweep { replicas, .. }) | Measure::Exact(ExactPlan { replicas, .. }) => {
            replicas.iter_mut().for_each(raise);
            replicas.dedup();
            if replicas.iter().any(|&size| protocol.fits(size)) {
                replicas.retain(|&size| size == 0 || protocol.fits(size));
            }
        }
        Measure::FaultTolerance(FaultPlan { faults, .. })
        | Measure::VirtualFaultTolerance(VirtualFaultPlan { faults, .. }) => {
            faults.iter_mut().filter_map(|fault| fault.replicas.as_mut()).for_each(raise);
            let fits =
                |fault: &FaultConfig| fault.replicas.is_none_or(|size| size == 0 || protocol.fits(size));
            if faults.iter().any(fits) {
                faults.retain(fits);
            }
        }
        _ => {}
    }
    scenario
}

/// Sizes of all clusters that a scenario launches.
pub(crate) fn sizes(scenario: &Scenario) -> Vec<usize> {
    match &scenario.measure {
        Measure::Scalability(sweep) => sweep.replicas.clone(),
        Measure::Exact(plan) => plan.replicas.clone(),
        Measure::FaultTolerance(FaultPlan { faults, .. })
        | Measure::VirtualFaultTolerance(VirtualFaultPlan { faults, .. })
            if !faults.is_empty() =>
        {
            faults.iter().map(|fault| fault.replicas.unwrap_or(scenario.replicas)).collect()
        }
        _ => vec![scenario.replicas],
    }
}
