//! Range checks for events, groups, reads and the deployment.

use std::collections::BTreeSet;

use super::check::Checker;
use super::topologies::Topologies;
use super::{CardRate, Clock, Deployment, Episode, Event, EventKind, EventLoad, Named, Work};
use super::{FaultKind, FaultTarget, Procedure, ScenarioError, StorageConfig};
use crate::escape::escape_value;
use crate::scenario::Scenario;

/// The maximum number of requests in one real-time episode. The completion of each request is stored in 24 bytes.
const MAX_TRACED_REQUESTS: f64 = 2e8;
/// The maximum number of events in one list.
const MAX_EVENTS: usize = 1_000;

type CheckResult = Result<(), ScenarioError>;

impl Scenario {
    /// Checks every value against its range. `source` is the name of the scenario's origin in error messages.
    pub fn check(&self, source: &str) -> Result<(), ScenarioError> {
        self.check_with(source, &Topologies::default())
    }

    /// Checks the scenario like [`Scenario::check`], with the topologies that earlier scenarios have read.
    pub(super) fn check_with(&self, source: &str, topologies: &Topologies) -> CheckResult {
        let scenario = self;
        let name = escape_value(&self.name);
        let checker = Checker { file: source, scenario: &name, topologies };
        checker.check(scenario, &self.work)?;
        checker.check_range("read_percent", self.read_percent.unwrap_or(0.0), 0.0, 100.0, "0 to 100")?;
        self.deployment.iter().try_for_each(|machines| check_deployment(&checker, machines, &self.work))?;
        match &self.work {
            Work::Groups { counts } => check_groups(&checker, counts),
            Work::Events { load, faults, timeline } => {
                let lists = EventChecker { checker: &checker, scenario, load: load.clone() };
                lists.check(faults, timeline)?;
                self.episodes().iter().try_for_each(|episode| lists.check_episode(episode))
            }
            _ => Ok(()),
        }
    }
}

fn check_deployment(checker: &Checker, deployment: &Deployment, work: &Work) -> CheckResult {
    let allowed =
        "no deployment, or a scenario in virtual time: in real time, `place` and `hosts` choose the machines";
    checker.require(work.is_virtual(), "deployment", "given", allowed)?;
    checker.check_range("deployment.cores", deployment.cores as f64, 1.0, 1_000.0, "1 to 1000")?;
    if let Work::Exact(plan) = work {
        let allowed = "no value, because a deployment gives each replica its own cores";
        checker.require(plan.cores == 0, "measure.cores", plan.cores, allowed)?;
    }
    if let Some(card) = deployment.card() {
        let key = "deployment.card_bytes_per_s";
        [card.incoming, card.outgoing]
            .iter()
            .try_for_each(|&rate| checker.check_range(key, rate, 1e3, CardRate::UNLIMITED, "1000 to 1e15"))?;
        let moves_state =
            work.events().any(|event| matches!(event.kind, EventKind::Join | EventKind::Return));
        let allowed = "no value with `join` or `return`, whose time-outs depend on the topology's `bandwidth_bytes_per_s`";
        checker.require(!moves_state, key, card.outgoing, allowed)?;
    }
    check_client_regions(checker, deployment, &work.topologies())
}

fn check_client_regions(checker: &Checker, deployment: &Deployment, topologies: &[&str]) -> CheckResult {
    let key = "deployment.client_regions";
    let Some(first) = deployment.client_regions.first() else { return Ok(()) };
    let allowed = "one topology for a scenario that names regions";
    checker.require(topologies.len() == 1, &deployment.line.before(key.into()), first, allowed)?;
    // A topology that can't be read is reported by its own check.
    let Ok(topology) = checker.topologies.resolve(topologies[0]) else { return Ok(()) };
    let regions = BTreeSet::from_iter(&topology.regions);
    let Some(region) = deployment.client_regions.iter().find(|region| !regions.contains(region)) else {
        return Ok(());
    };
    let region = escape_value(region);
    let name = &topology.name;
    let known = topology.regions.join(", ");
    Err(ScenarioError::Topology {
        file: checker.file.into(),
        scenario: checker.scenario.into(),
        key,
        reason: deployment.line.before(format!("`{name}` has no region `{region}`; available: {known}")),
    })
}

fn check_groups(checker: &Checker, counts: &[u64]) -> CheckResult {
    counts
        .iter()
        .try_for_each(|&count| checker.check_range("groups", count as f64, 1.0, 1e6, "1 to 1000000"))?;
    let ascending = !counts.is_empty() && counts.windows(2).all(|pair| pair[0] < pair[1]);
    checker.require(ascending, "measure.groups", format!("{counts:?}"), "ascending numbers from 1")
}

struct EventChecker<'a> {
    checker: &'a Checker<'a>,
    scenario: &'a Scenario,
    load: EventLoad,
}

impl EventChecker<'_> {
    fn check(&self, faults: &[Event], timeline: &[Event]) -> CheckResult {
        let checker = self.checker;
        let count = faults.len().max(timeline.len());
        checker.require(
            (1..=MAX_EVENTS).contains(&count),
            "measure: events",
            count,
            "1 to 1000 events in each list",
        )?;
        let mut names = BTreeSet::new();
        for (index, event) in faults.iter().enumerate() {
            let key = |name: &str| format!("fault {} ({}): {name}", index + 1, event.name());
            checker.require(
                names.insert(event.name()),
                &key("kind"),
                event.kind.name(),
                "each combination of kind and target only once",
            )?;
            let allowed = "no value: events with a start time belong in `[[scenario.measure.event]]`";
            checker.require(event.at_s.is_none(), &key("at_s"), event.at_s.unwrap_or_default(), allowed)?;
            if let Some(named) = event.named().next() {
                let allowed =
                    "a `target`: faults that name replicas or links belong in `[[scenario.measure.event]]`";
                checker.require(
                    false,
                    &key(if event.link.is_some() { "link" } else { "replica" }),
                    named,
                    allowed,
                )?;
            }
            self.check_event(&key, event)?;
        }
        for (index, event) in timeline.iter().enumerate() {
            let key =
                |name: &str| event.line.before(format!("event {} ({}): {name}", index + 1, event.name()));
            for (name, value) in [("replicas", event.replicas), ("cycles", event.cycles)] {
                let allowed = "no value: all events of a timeline use the scenario's value";
                checker.require(value.is_none(), &key(name), value.unwrap_or_default(), allowed)?;
            }
            let is_two = matches!(event.procedure(), Some(Procedure::AddWithCrash | Procedure::AddWithCut));
            let allowed = "two separate events: `add_member` and the fault";
            checker.require(!is_two, &key("kind"), event.kind.name(), allowed)?;
            checker.check_range(&key("at_s"), event.at_s.unwrap_or(0.0), 0.0, 3_600.0, "0 to 3600")?;
            self.check_event(&key, event)?;
        }
        Ok(())
    }

    fn check_event(&self, key: &dyn Fn(&str) -> String, event: &Event) -> CheckResult {
        let checker = self.checker;
        let kind = event.kind.name();
        let is_virtual = self.load.clock != Clock::Real;
        let has_log = !event.kind.needs_log() || self.scenario.storage == StorageConfig::Wal;
        let allowed = match event.disk_trouble() {
            Some(_) => "`storage = \"wal\"`: without a log there is no disk",
            None => "`storage = \"wal\"`: a restart needs a log",
        };
        checker.require(has_log, &key("kind"), &kind, allowed)?;
        let allowed =
            "a scenario of the kind `virtual_fault_tolerance`: only a simulation can inject this event";
        checker.require(is_virtual || !event.kind.needs_virtual_time(), &key("kind"), &kind, allowed)?;
        match event.named().next() {
            Some(_) => self.check_named(key, event)?,
            None => self.check_target(&key("target"), event)?,
        }
        for (name, value, (low, high, allowed), belongs) in event.kind_specific_keys() {
            let Some(value) = value else { continue };
            checker.check_range(&key(name), value, low, high, allowed)?;
            checker.require(belongs, &key(name), value, "no value: this kind of event has no such key")?;
        }
        let replicas = event.replicas.unwrap_or(self.scenario.replicas);
        let allowed = "3 to 1000: with fewer, one absent member leaves no quorum";
        checker.check_range(&key("replicas"), replicas as f64, 3.0, 1_000.0, allowed)?;
        let cycles = event.cycles.unwrap_or(1);
        let allowed = "no value: the fault is injected once per seed";
        checker.require(!is_virtual || event.cycles.is_none(), &key("cycles"), cycles, allowed)?;
        checker.check_range(&key("cycles"), cycles as f64, 1.0, 100_000.0, "1 to 100000")
    }

    fn check_named(&self, key: &dyn Fn(&str) -> String, event: &Event) -> CheckResult {
        use FaultKind::{Cut, CutIncoming, CutOutgoing, Loss, PartialConnectivity, Slow};
        let checker = self.checker;
        let own_key = key(if event.link.is_some() { "link" } else { "replica" });
        let written = event.named().map(|named| named.to_string()).collect::<Vec<_>>().join(" to ");
        let require = |holds, allowed| checker.require(holds, &own_key, &written, allowed);
        let ways = [event.target.is_some(), event.replica.is_some(), event.link.is_some()];
        require(
            ways.iter().filter(|is_given| **is_given).count() == 1,
            "only one of `target`, `replica` and `link`",
        )?;
        require(event.procedure().is_none(), "no value: this kind of event chooses its own replica")?;
        let allowed = "`target = \"leader\"`, or one event of the kind `cut` for each link";
        require(event.kind != EventKind::Fault(PartialConnectivity), allowed)?;
        if let Some([one, other]) = event.link {
            let is_of_links =
                matches!(event.kind, EventKind::Fault(Cut | CutIncoming | CutOutgoing | Loss | Slow));
            require(
                is_of_links,
                "`replica`: only `cut`, `cut_incoming`, `cut_outgoing`, `loss` and `slow` apply to a link",
            )?;
            require(one != other, "two different replicas")?;
            let allowed = "two numbers or two roles: a number and a role may be the same replica";
            require(matches!(one, Named::Number(_)) == matches!(other, Named::Number(_)), allowed)?;
        }
        let members = self.scenario.replicas;
        let Some(missing) = event.named().find(|named| !named.is_among(members)) else { return Ok(()) };
        let allowed = "a number below `replicas`: numbers count from 0, and followers from `follower_1`";
        checker.require(false, &own_key, format!("{missing} with {members} replicas"), allowed)
    }

    fn check_target(&self, key: &str, event: &Event) -> CheckResult {
        let refused = match (event.procedure(), event.target) {
            (Some(_), None) => None,
            (Some(_), Some(_)) => Some("no value: this kind of event chooses its own replica"),
            (None, None) => Some("leader, follower, minority or majority"),
            (None, Some(FaultTarget::Leader)) => None,
            _ if event.kind == EventKind::Fault(FaultKind::PartialConnectivity) => {
                Some("leader: the hub, which keeps all its links, is chosen among the other replicas")
            }
            (None, Some(FaultTarget::Majority)) if event.behaviour().is_some() => Some(
                "at most as many replicas as the protocol tolerates: a Byzantine majority makes every answer meaningless",
            ),
            (None, Some(_)) => None,
        };
        let target = event.target.map_or("none", FaultTarget::name);
        refused.map_or(Ok(()), |allowed| self.checker.require(false, key, target, allowed))
    }

    fn check_episode(&self, episode: &Episode) -> CheckResult {
        let checker = self.checker;
        let rate_per_s = self.load.rate_per_s;
        let requests = rate_per_s * episode.cycle_s();
        match &self.load.clock {
            Clock::Real => {
                let fit = requests * episode.repeats as f64 <= MAX_TRACED_REQUESTS;
                let allowed = "at most 200000000 requests in all cycles of a fault together";
                checker.require(fit, "measure.cycles", episode.repeats, allowed)?;
            }
            Clock::Virtual { topology, .. } => {
                let allowed = "at most 10000000 requests in the time before, during and after a fault";
                checker.require(
                    requests <= Checker::MAX_VIRTUAL_REQUESTS,
                    "measure.rate_per_s",
                    rate_per_s,
                    allowed,
                )?;
                checker.check_topology("measure.topology", topology, episode.replicas())?;
            }
        }
        self.check_procedures(episode)
    }

    /// Checks that the procedures on one cluster agree on the state's size and leave a quorum.
    fn check_procedures(&self, episode: &Episode) -> CheckResult {
        let checker = self.checker;
        let is_down = |one: &Procedure| matches!(one, Procedure::Return(_) | Procedure::ReplaceDead);
        let mut members = episode.members;
        let mut down = episode.procedures().filter(is_down).count();
        for (event, procedure) in episode.events.iter().filter_map(|event| Some((event, event.procedure()?)))
        {
            let key = |name: &str| event.line.before(format!("{}: {name}", event.name()));
            if let Some(bytes) = procedure.state_bytes() {
                let allowed = "the same size in all events, because they share the cluster's state";
                checker.require(
                    Some(bytes) == episode.state_bytes(),
                    &key("state_mb"),
                    bytes / 1_000_000,
                    allowed,
                )?;
            }
            let mut has_quorum = members > 2 * down;
            match procedure {
                Procedure::RemoveFollower | Procedure::RemoveLeader => members = members.saturating_sub(1),
                Procedure::Return(_) | Procedure::ReplaceDead => down -= 1,
                _ => members += usize::from(procedure.needs_spare()),
            }
            has_quorum &= members > 2 * down && members >= 2;
            let allowed = "more replicas: the timeline's membership changes would leave no quorum";
            checker.require(has_quorum, &key("the scenario's replicas"), episode.members, allowed)?;
        }
        Ok(())
    }
}
