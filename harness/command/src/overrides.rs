//! Command-line flags that override the values of a scenario.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use clap::Args;
use consensus_bench_data::scenario::{Scenario, StorageConfig, TransportKind};
use consensus_bench_process::output::note;
use consensus_bench_run::job::Job;
use consensus_bench_run::settle::resize::{
    resized, set_cycles, set_rate, set_replicas, set_samples, speed_up,
};

use super::failure::Failure;
use super::{help, values};
use consensus_bench_run::place::is_server;

/// The flags that replace values of a scenario's cluster.
#[derive(Args, Clone, Copy, Default)]
pub struct ClusterOverrides {
    /// Transport between replicas
    #[arg(long, value_enum, help_heading = help::OVERRIDES)]
    pub network: Option<TransportKind>,
    /// One-way delay of every link, as in 20ms
    #[arg(long, value_name = "TIME", value_parser = values::time_within("0s", "1m"), allow_hyphen_values = true, help_heading = help::OVERRIDES)]
    pub delay: Option<Duration>,
    /// First TCP port: replica i listens on this port plus i
    #[arg(long, help_heading = help::OVERRIDES)]
    pub base_port: Option<u16>,
    /// Log storage
    #[arg(long, value_enum, help_heading = help::OVERRIDES)]
    pub storage: Option<StorageConfig>,
    /// Number of replicas
    #[arg(long, help_heading = help::OVERRIDES)]
    pub replicas: Option<usize>,
    /// Random seed
    #[arg(long, help_heading = help::OVERRIDES)]
    pub seed: Option<u64>,
}

/// The flags that replace values of a scenario.
#[derive(Args, Default)]
pub struct Overrides {
    /// The flags that change the cluster.
    #[command(flatten)]
    pub cluster: ClusterOverrides,
    /// Speeds up the load phases by this factor, from 0.01 to 100
    #[arg(long, value_name = "TIMES", value_parser = parse_speed, help_heading = help::OVERRIDES)]
    pub speed: Option<f64>,
    /// Requests per second in the steady phase and under faults; other phases change in proportion
    #[arg(long, value_name = "PER_S", value_parser = parse_rate, help_heading = help::OVERRIDES)]
    pub rate: Option<f64>,
    /// Number of requests in the measured phase, whose rate stays the same; high percentiles need many
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=100_000_000), help_heading = help::OVERRIDES)]
    pub samples: Option<u64>,
    /// Injections per fault; in virtual time, the number of seeds
    #[arg(long, value_name = "TIMES", value_parser = clap::value_parser!(u32).range(1..=10_000), help_heading = help::OVERRIDES)]
    pub cycles: Option<u32>,
    /// Megabytes of state in `joining`, or the number of groups in `groups`
    #[arg(long, value_name = "NUMBER", help_heading = help::OVERRIDES)]
    pub size: Option<u64>,
}

/// Parses the value of `--speed`.
fn parse_speed(text: &str) -> Result<f64, String> {
    let speed = text.trim().parse().ok().filter(|speed| (0.01..=100.0).contains(speed));
    speed.ok_or_else(|| "not a number from 0.01 to 100".into())
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = values::rate(text).ok().filter(|rate| (0.1..=1e7).contains(rate));
    rate.ok_or_else(|| "not a number of requests per second from 0.1 to 10000000".into())
}

impl Overrides {
    /// Applies the overrides to a scenario.
    pub fn apply(&self, scenario: &mut Scenario) {
        if let Some(cycles) = self.cycles {
            set_cycles(scenario, cycles as usize);
        }
        match self.size.map(|size| resized(scenario, size)) {
            Some(Some(sized)) => *scenario = sized,
            Some(None) => {
                note!(
                    "{}: this scenario has no state size or groups, so --size changes nothing",
                    scenario.name
                )
            }
            None => {}
        }
        self.cluster.apply(scenario);
        if let Some(speed) = self.speed {
            speed_up(scenario, speed);
        }
        if let Some(rate) = self.rate {
            set_rate(scenario, rate);
        }
        if let Some(requests) = self.samples {
            set_samples(scenario, requests);
        }
    }

    /// Formats these flags for use in another command line.
    pub fn flags(&self) -> String {
        self.cluster.flags()
            + &flag("speed", self.speed)
            + &flag("rate", self.rate)
            + &flag("samples", self.samples)
            + &flag("cycles", self.cycles)
            + &flag("size", self.size)
    }
}

impl ClusterOverrides {
    /// Applies the overrides to a scenario.
    pub fn apply(&self, scenario: &mut Scenario) {
        if let Some(replicas) = self.replicas {
            set_replicas(scenario, replicas);
        }
        let network = &mut scenario.network;
        network.kind = self.network.unwrap_or(network.kind);
        network.delay_ms = self.delay.map_or(network.delay_ms, values::milliseconds);
        network.base_port = self.base_port.or(network.base_port);
        scenario.storage = self.storage.unwrap_or(scenario.storage);
        scenario.seed = self.seed.unwrap_or(scenario.seed);
    }

    /// Fails if a flag has no effect for every job. Otherwise prints a warning for each job on which a flag has no
    /// effect.
    pub fn check<'a>(&self, jobs: impl IntoIterator<Item = &'a Job>) -> Result<(), Failure> {
        let jobs = Vec::from_iter(jobs);
        let of_job = |job: &&Job| Some(format!("{}: {}", job.name, self.ineffective_flag(job)?));
        let idle: Vec<String> = jobs.iter().filter_map(of_job).collect();
        match idle.first() {
            Some(first) if idle.len() == jobs.len() => Err(Failure::usage(first)),
            _ => {
                idle.iter().collect::<BTreeSet<_>>().iter().for_each(|line| note!("{line}"));
                Ok(())
            }
        }
    }

    /// Returns a message that names a flag without effect on this job and gives the reason, or `None` if there is no
    /// such flag.
    fn ineffective_flag(&self, job: &Job) -> Option<&'static str> {
        let is_server = is_server(&*job.protocol);
        let has_port = self.base_port.is_some();
        if is_server && self.network == Some(TransportKind::Channel) {
            return Some("servers talk over sockets, so `--network channel` changes nothing: leave it out");
        }
        if is_server && self.storage == Some(StorageConfig::Memory) {
            return Some("servers keep their own files, so `--storage memory` changes nothing: leave it out");
        }
        if is_server && has_port {
            return Some("servers get free ports, so `--base-port` changes nothing: leave it out");
        }
        let is_channel = job.scenario.network.kind == TransportKind::Channel;
        let reason = "channels have no ports, so `--base-port` changes nothing: add `--network tcp`";
        (has_port && is_channel).then_some(reason)
    }

    /// Formats these flags for use in another command line.
    pub(crate) fn flags(&self) -> String {
        flag("network", self.network.map(|kind| kind.name()))
            + &flag("delay", self.delay.map(values::typed_time))
            + &flag("base-port", self.base_port)
            + &flag("storage", self.storage.map(|storage| storage.name()))
            + &flag("replicas", self.replicas)
            + &flag("seed", self.seed)
    }
}

/// Formats a flag with a leading space, or returns an empty string if it has no value.
fn flag(name: &str, value: Option<impl Display>) -> String {
    value.map(|value| format!(" --{name} {value}")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;

    use super::*;

    #[test]
    fn rate_flag_sets_steady_phase_and_fault_load() {
        let slowed = |text: &str| {
            let mut scenario =
                Scenarios::parse("test", &format!("[[scenario]]\nname = 'x'\n{text}")).unwrap().all.remove(0);
            Overrides { rate: Some(20.0), ..Overrides::default() }.apply(&mut scenario);
            scenario
        };
        let phase = |kind, rate| {
            format!("[[scenario.phase]]\nkind = '{kind}'\nduration_s = 1\nrate_per_s = {rate}\n")
        };
        let phases = slowed(&(phase("steady", 1_000) + &phase("stress", 3_000))).phases;
        assert_eq!(
            phases.iter().map(|phase| (phase.rate_per_s, phase.duration_s)).collect::<Vec<_>>(),
            [(20.0, 1.0), (60.0, 1.0)]
        );
        let faults = slowed(
            "[scenario.measure]\nkind = 'fault_tolerance'\nfault = [{ kind = 'cut', target = 'leader' }]",
        );
        assert_eq!(faults.episodes()[0].load.rate_per_s, 20.0);
    }

    #[test]
    fn a_counted_phase_takes_another_rate_and_more_samples() {
        let mut scenario = Scenarios::of_profile("quick").unwrap().take("latency").unwrap();
        let measured = |scenario: &Scenario| (scenario.phases[1].requests, scenario.phases[1].duration_s);
        Overrides { rate: Some(1_000.0), ..Overrides::default() }.apply(&mut scenario);
        assert_eq!(measured(&scenario), (Some(50_000), 50.0));
        Overrides { samples: Some(200_000), ..Overrides::default() }.apply(&mut scenario);
        assert_eq!(measured(&scenario), (Some(200_000), 200.0));
        scenario.check("test").unwrap();
    }

    #[test]
    fn cycles_flag_applies_to_every_fault() {
        let text = "[[scenario]]\nname = \"faults\"\n[scenario.measure]\nkind = \"KIND\"\n\
                    [[scenario.measure.fault]]\nkind = \"cut\"\ntarget = \"leader\"\n";
        let cycles_of = |kind: &str, own: &str| {
            let mut scenario =
                Scenarios::parse("test", &(text.replace("KIND", kind) + own)).unwrap().all.remove(0);
            Overrides { cycles: Some(2), ..Overrides::default() }.apply(&mut scenario);
            scenario.episodes()[0].repeats
        };
        assert_eq!(cycles_of("fault_tolerance", "cycles = 9\n"), 2);
        assert_eq!(cycles_of("virtual_fault_tolerance", ""), 2);
    }
}
