//! Range checks for every value of a scenario. Each error is one line with the file, the key and the range.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::topologies::Topologies;
use super::{Clock, EventLoad, Lifespan, Work};
use super::{
    CostsConfig, ExactPlan, Hooks, KneeSearch, NetworkConfig, Phase, ScenarioError, Sweep, Target,
    TimingConfig,
};
use crate::scenario::Scenario;

use crate::escape::{escape_value, printable};
use crate::topology::Topology;

/// The maximum number of intervals in one phase.
const MAX_INTERVALS: f64 = 500.0;
/// The maximum number of closed-loop clients in virtual time. Each client has one command in flight, for which every
/// replica keeps one or two kilobytes. Together with `MAX_COMMAND_COPIES`, this limits memory to a few gigabytes.
const MAX_VIRTUAL_CLIENTS: usize = 100_000;
/// The maximum product of commands in flight and replicas.
const MAX_COMMAND_COPIES: usize = 2_000_000;
/// The maximum total payload of the commands in flight.
const MAX_PAYLOAD_BYTES: usize = 1 << 30;

/// Checks the values of one scenario.
pub(super) struct Checker<'a> {
    /// The name of the scenario's source in error messages.
    pub(super) file: &'a str,
    pub(super) scenario: &'a str,
    pub(super) topologies: &'a Topologies,
}

impl Checker<'_> {
    /// The maximum number of requests submitted to a simulation at once. Each takes a few hundred bytes until it is
    /// answered.
    pub(super) const MAX_VIRTUAL_REQUESTS: f64 = 1e7;

    /// Checks all values except the lists of events.
    pub(super) fn check(&self, scenario: &Scenario, work: &Work) -> Result<(), ScenarioError> {
        let whole = |value: usize| value as f64;
        let safe_name = !scenario.name.is_empty()
            && scenario.name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
        self.require(safe_name, "name", &scenario.name, "letters, digits, `_` and `-`")?;
        self.check_range("replicas", whole(scenario.replicas), 1.0, 1_000.0, "1 to 1000")?;
        self.check_range(
            "payload_bytes",
            whole(scenario.payload_bytes),
            0.0,
            16.0 * 1048576.0,
            "0 to 16 MiB",
        )?;
        self.check_range("clients", whole(scenario.clients), 1.0, 1e6, "1 to 1000000")?;
        self.check_range("timeout_ms", scenario.timeout_ms, 1.0, 3.6e6, "1 to 3600000")?;
        self.check_range("max_in_flight", whole(scenario.max_in_flight), 1.0, 1e8, "1 to 100000000")?;
        self.check_network(&scenario.network)?;
        if let Some(timing) = &scenario.timing {
            self.check_timing(timing)?;
        }
        self.check_target(&scenario.target)?;
        self.check_hooks(&scenario.hooks)?;
        match work {
            Work::Load | Work::Latency | Work::Resources | Work::Groups { .. } | Work::Path => {}
            Work::LongLife(span) | Work::FixedWork(span) => {
                self.check_range(
                    "measure.commands",
                    span.commands.unwrap_or(10_000) as f64,
                    1e4,
                    1e9,
                    "10000 to 1000000000",
                )?;
                self.check_range("measure.limit_s", span.limit_s, 0.1, 86_400.0, "0.1 to 86400")?;
                if matches!(work, Work::FixedWork(_)) {
                    // Every client needs commands in every round, and a ranking needs a second, smaller number.
                    let most = (span.commands.unwrap_or(Lifespan::USUAL_COMMANDS) / 10) as f64;
                    self.check_range(
                        "clients",
                        whole(scenario.clients),
                        2.0,
                        most,
                        "2 to a tenth of `measure.commands`",
                    )?;
                }
            }
            Work::Throughput(search) => self.check_knee_search(search)?,
            Work::Scalability(sweep) => self.check_sweep(sweep)?,
            Work::Exact(plan) => self.check_exact(scenario, plan)?,
            Work::Events { load, .. } => self.check_event_load(scenario, load)?,
        }
        if work.needs_phases() {
            self.require(!scenario.phases.is_empty(), "phase", "[]", "at least one phase")?;
            let measured = scenario.measured_kind().is_some();
            self.require(measured, "phase", "none measured", "at least one `steady` or `stress` phase")?;
        } else {
            let none = scenario.phases.is_empty();
            self.require(
                none,
                "phase",
                "given",
                "no phases: this kind of measurement generates its own load",
            )?;
        }
        scenario.phases.iter().enumerate().try_for_each(|(index, phase)| self.check_phase(index, phase))
    }

    fn check_network(&self, network: &NetworkConfig) -> Result<(), ScenarioError> {
        self.check_range("network.delay_ms", network.delay_ms, 0.0, 60_000.0, "0 to 60000")?;
        self.check_range("network.jitter_ms", network.jitter_ms, 0.0, 60_000.0, "0 to 60000")?;
        self.check_range("network.loss", network.loss, 0.0, 1.0, "0 to 1")?;
        self.check_range("network.duplication", network.duplication, 0.0, 1.0, "0 to 1")?;
        match network.bandwidth_bytes_per_s {
            Some(rate) => self.check_range("network.bandwidth_bytes_per_s", rate, 1.0, 1e15, "1 to 1e15"),
            None => Ok(()),
        }
    }

    fn check_timing(&self, timing: &TimingConfig) -> Result<(), ScenarioError> {
        let &TimingConfig { heartbeat_ms, election_min_ms, election_max_ms } = timing;
        if heartbeat_ms != 0.0 {
            self.check_range("timing.heartbeat_ms", heartbeat_ms, 1.0, 60_000.0, "1 to 60000")?;
        }
        let follows = |ms: f64, earlier_ms: f64| ms == 0.0 || ms > earlier_ms && ms <= 600_000.0;
        self.require(
            follows(election_min_ms, heartbeat_ms),
            "timing.election_min_ms",
            election_min_ms,
            "more than heartbeat_ms and at most 600000",
        )?;
        self.require(
            follows(election_max_ms, election_min_ms.max(heartbeat_ms)),
            "timing.election_max_ms",
            election_max_ms,
            "more than election_min_ms and heartbeat_ms, and at most 600000",
        )
    }

    fn check_target(&self, target: &Target) -> Result<(), ScenarioError> {
        self.check_range("target.response_p99_ms", target.response_p99_ms, 0.001, 3.6e6, "0.001 to 3600000")?;
        self.check_range("target.success", target.success, 0.01, 1.0, "0.01 to 1")
    }

    fn check_hooks(&self, hooks: &Hooks) -> Result<(), ScenarioError> {
        self.check_range("hooks.timeout_s", hooks.timeout_s, 0.1, 86_400.0, "0.1 to 86400")
    }

    fn check_knee_search(&self, search: &KneeSearch) -> Result<(), ScenarioError> {
        let low = search.start_per_s;
        let high = search.highest_per_s;
        self.check_range("measure.start_per_s", low, 1.0, 1e7, "1 to 10000000")?;
        self.require(
            high >= low && high <= 1e7,
            "measure.highest_per_s",
            high,
            "a value from start_per_s to 10000000",
        )?;
        self.check_range("measure.probe_s", search.probe_s, 0.05, 3_600.0, "0.05 to 3600")?;
        self.check_range("measure.confirm_s", search.confirm_s, 0.05, 3_600.0, "0.05 to 3600")?;
        self.check_range("measure.precision", search.precision, 0.005, 1.0, "0.005 to 1")
    }

    fn check_sweep(&self, sweep: &Sweep) -> Result<(), ScenarioError> {
        self.check_sizes(&sweep.replicas, &sweep.clients)?;
        self.check_range("measure.rounds", sweep.rounds as f64, 2.0, 10_000.0, "2 to 10000")?;
        self.check_range("measure.round_s", sweep.round_s, 0.001, 3_600.0, "0.001 to 3600")
    }

    fn check_sizes(&self, replicas: &[usize], clients: &[usize]) -> Result<(), ScenarioError> {
        for (key, values, most) in
            [("measure.replicas", replicas, 1_000), ("measure.clients", clients, 1_000_000)]
        {
            let ascending = values.windows(2).all(|pair| pair[0] < pair[1]);
            let sizes = !values.is_empty() && values[0] >= 1 && values[values.len() - 1] <= most;
            self.require(ascending && sizes, key, format!("{values:?}"), "ascending numbers from 1")?;
        }
        Ok(())
    }

    fn check_exact(&self, scenario: &Scenario, plan: &ExactPlan) -> Result<(), ScenarioError> {
        self.check_no_network(scenario)?;
        self.check_sizes(&plan.replicas, &plan.clients)?;
        self.check_range("measure.commits", plan.commits as f64, 1.0, 1e9, "1 to 1000000000")?;
        self.check_range(
            "measure.warm_up_commits",
            plan.warm_up_commits as f64,
            0.0,
            1e9,
            "0 to 1000000000",
        )?;
        self.check_memory(scenario, plan)?;
        self.check_costs(plan)?;
        self.require(!plan.topologies.is_empty(), "measure.topologies", "[]", "at least one topology")?;
        let largest = plan.replicas.last().copied().unwrap_or(1);
        let mut names = BTreeSet::new();
        for reference in &plan.topologies {
            let name = self.check_topology("measure.topologies", reference, largest)?.name.clone();
            let allowed = "topologies with different names: metrics are named after them";
            self.require(!names.contains(&name), "measure.topologies", format!("`{name}` twice"), allowed)?;
            names.insert(name);
        }
        Ok(())
    }

    /// Limits the data that a simulation must hold at once. All other memory grows only with the work done.
    fn check_memory(&self, scenario: &Scenario, plan: &ExactPlan) -> Result<(), ScenarioError> {
        let key = "measure.clients";
        let most = plan.clients.last().copied().unwrap_or(1);
        self.check_range(key, most as f64, 1.0, MAX_VIRTUAL_CLIENTS as f64, "1 to 100000 in virtual time")?;
        let replicas = plan.replicas.last().copied().unwrap_or(1);
        let given = format!("{most} with {replicas} replicas");
        let allowed = "clients times replicas of at most 2000000, to fit in memory";
        self.require(most * replicas <= MAX_COMMAND_COPIES, key, given, allowed)?;
        let given = format!("{most} with payload_bytes = {}", scenario.payload_bytes);
        let allowed = "at most 1 GiB of payloads in flight, to fit in memory";
        self.require(most * scenario.payload_bytes <= MAX_PAYLOAD_BYTES, key, given, allowed)?;
        let at_once = if plan.rates_per_s.is_empty() { 0.0 } else { plan.commits as f64 };
        let allowed = "1 to 10000000 with `rates_per_s`, because all requests are submitted at once";
        self.require(at_once <= Self::MAX_VIRTUAL_REQUESTS, "measure.commits", plan.commits, allowed)
    }

    fn check_no_network(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        let untouched = scenario.network == NetworkConfig::default();
        let allowed = "no network, and no flag for one such as `--delay`: in virtual time the topology defines the links";
        self.require(untouched, "network", "given", allowed)
    }

    pub(super) fn check_topology(
        &self,
        key: &'static str,
        reference: &str,
        replicas: usize,
    ) -> Result<Rc<Topology>, ScenarioError> {
        let found = self
            .topologies
            .resolve(reference)
            .and_then(|topology| topology.check_size(replicas).map(|()| topology));
        found.map_err(|error| ScenarioError::Topology {
            file: self.file.into(),
            scenario: self.scenario.into(),
            key,
            reason: printable(&error.to_string()),
        })
    }

    fn check_costs(&self, plan: &ExactPlan) -> Result<(), ScenarioError> {
        if let CostsConfig::Table(costs) = &plan.costs {
            for (name, cost) in costs.named() {
                self.check_range(&format!("measure.costs.{name}"), cost, 0.0, 1e12, "0 to 1e12")?;
            }
        }
        self.check_range("measure.cores", plan.cores as f64, 0.0, 1_000.0, "0 to 1000")?;
        plan.rates_per_s
            .iter()
            .try_for_each(|&rate| self.check_range("measure.rates_per_s", rate, 1.0, 1e7, "1 to 10000000"))
    }

    fn check_event_load(&self, scenario: &Scenario, load: &EventLoad) -> Result<(), ScenarioError> {
        let EventLoad { rate_per_s, before_s, for_s, after_s, repeats, .. } = *load;
        match load.clock {
            Clock::Real => {
                self.check_range("measure.cycles", repeats as f64, 1.0, 100_000.0, "1 to 100000")?
            }
            Clock::Virtual { clients, .. } => {
                self.check_no_network(scenario)?;
                self.check_range("measure.clients", clients as f64, 1.0, 100_000.0, "1 to 100000")?;
                self.check_range("measure.seeds", repeats as f64, 1.0, 100_000.0, "1 to 100000")?;
            }
        }
        self.check_range("measure.rate_per_s", rate_per_s, 10.0, 1e6, "10 to 1000000")?;
        self.check_range("measure.before_s", before_s, 0.1, 3_600.0, "0.1 to 3600")?;
        self.check_range("measure.for_s", for_s, 0.05, 3_600.0, "0.05 to 3600")?;
        self.check_range("measure.after_s", after_s, 0.1, 3_600.0, "0.1 to 3600")
    }

    fn check_phase(&self, index: usize, phase: &Phase) -> Result<(), ScenarioError> {
        let key = |name: &str| format!("phase {} ({}): {name}", index + 1, phase.kind.name());
        if let Some(requests) = phase.requests {
            let same = (phase.duration_s * phase.rate_per_s / requests as f64 - 1.0).abs() < 1e-6;
            self.require(same, &key("requests"), requests, "either `requests` or `duration_s`")?;
        }
        self.check_range(&key("duration_s"), phase.duration_s, 0.01, 86_400.0, "0.01 to 86400")?;
        self.check_range(&key("rate_per_s"), phase.rate_per_s, 1.0, 1e7, "1 to 10000000")?;
        match &phase.ramp {
            Some(ramp) => {
                self.check_range(
                    &key("ramp.increment_per_s"),
                    ramp.increment_per_s,
                    0.0,
                    1e7,
                    "0 to 10000000",
                )?;
                // Every interval keeps its histograms (about a megabyte) until the phase ends.
                let interval = ramp.interval_s;
                let fits = interval <= phase.duration_s && phase.duration_s / interval <= MAX_INTERVALS;
                let allowed = "a value between duration_s / 500 and duration_s";
                self.require(fits, &key("ramp.interval_s"), interval, allowed)
            }
            None => Ok(()),
        }
    }

    pub(super) fn check_range(
        &self,
        key: &str,
        value: f64,
        low: f64,
        high: f64,
        allowed: &'static str,
    ) -> Result<(), ScenarioError> {
        // The exponent keeps 1e300 short.
        let text = if value.abs() < 1e15 { value.to_string() } else { format!("{value:e}") };
        self.require((low..=high).contains(&value), key, text, allowed)
    }

    pub(super) fn require(
        &self,
        holds: bool,
        key: &str,
        value: impl std::fmt::Display,
        allowed: &'static str,
    ) -> Result<(), ScenarioError> {
        if holds {
            return Ok(());
        }
        Err(ScenarioError::OutOfRange {
            file: self.file.into(),
            scenario: self.scenario.into(),
            key: key.into(),
            value: escape_value(&value.to_string()),
            allowed,
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenarios;

    #[test]
    fn scenarios_too_large_for_memory_are_refused_with_the_limit() {
        let refused = |before: &str, measure: &str| {
            let text = format!("[[scenario]]\nname = \"h\"\n{before}\n[scenario.measure]\n{measure}");
            Scenarios::parse("s.toml", &text).map(drop).map_err(|error| error.to_string())
        };
        let many = |clients: usize| format!("kind = \"exact\"\ncommits = 1000000\nclients = [{clients}]");
        let fault = "[[scenario.measure.fault]]\nkind = \"pause\"\ntarget = \"leader\"\n";
        assert_eq!(refused("", &many(100_000)), Ok(()));
        for (before, measure, expected) in [
            ("", many(1_000_000), "measure.clients = 1000000; expected 1 to 100000 in virtual time"),
            (
                "",
                many(100_000) + "\nreplicas = [101]",
                "measure.clients = 100000 with 101 replicas; expected",
            ),
            ("payload_bytes = 16384", many(100_000), "measure.clients = 100000 with payload_bytes = 16384"),
            (
                "",
                "kind = \"exact\"\ncommits = 20000000\nrates_per_s = [1000]".into(),
                "measure.commits = 20000000; expected 1 to 10000000 with `rates_per_s`",
            ),
            (
                "",
                format!("kind = \"virtual_fault_tolerance\"\nrate_per_s = 1e6\nfor_s = 60\n{fault}"),
                "measure.rate_per_s = 1000000; expected at most 10000000 requests",
            ),
            (
                "",
                format!("kind = \"fault_tolerance\"\nrate_per_s = 1e5\ncycles = 10000\n{fault}"),
                "measure.cycles = 10000; expected at most 200000000 requests",
            ),
        ] {
            let error = refused(before, &measure).unwrap_err();
            assert!(error.starts_with("s.toml: scenario `h`: ") && error.contains(expected), "{error}");
        }
    }
}
