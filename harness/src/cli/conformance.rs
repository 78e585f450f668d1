//! `consensus-bench conformance`: runs the conformance checks for a program or a server, which have no Rust tests.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use clap::Args;
use consensus_bench_data::escape::printable;
use consensus_bench_load::quantity::in_unit;
use consensus_bench_process::exit::{EXIT_OK, EXIT_REGRESSION, EXIT_UNCHECKED};
use consensus_bench_process::named_manifests::{self, NamedManifest};
use consensus_bench_process::output::{say, with_own_command};
use consensus_bench_run::manifests::read;
use consensus_bench_run::suite::{Suite, SuiteError};
use protocol_conformance::conformance::listed::{Verdict, of_program};
use protocol_core::{
    Cluster, ClusterSpec, LaunchError, LaunchSpec, Operation, Order, Protocol, Replicas, Settings, Timing,
    Tunable, locked,
};
use protocol_live::Server;
use protocol_live::acknowledgement::{Examined, examine};
use protocol_live::direct::COMMANDS;
use protocol_program::Program;

use super::failure::Failure;
use super::settings;

/// The number of checks that run concurrently. It may exceed the number of cores, because most checks wait for their
/// clusters.
const CONCURRENT_CHECKS: usize = 4;

#[derive(Args)]
pub(super) struct Conformance {
    /// The path of a manifest, or the name of a built-in server
    pub(super) manifest: String,
    /// Runs only the checks whose names contain this text
    #[arg(long, value_name = "TEXT")]
    check: Option<String>,
    /// Sets a tunable of a replica program in all checks; may be repeated
    #[arg(long = "set", value_name = "NAME=VALUE")]
    settings: Vec<String>,
}

impl Conformance {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let named = named_manifests::all().into_iter().find(|one| one.name == self.manifest);
        let protocol = match &named {
            Some(named) => &*suite.get(&named.name)?.protocol,
            None => self.built_in_server(suite)?,
        };
        match (Program::behind(protocol).zip(named.as_ref()), &self.check) {
            (Some((program, named)), _) => self.check_program(program, named),
            (None, _) if !self.settings.is_empty() => {
                Err(Failure::usage("a server is checked with its defaults: leave out `--set`"))
            }
            (None, None) => check_server(protocol, named.is_some()),
            (None, Some(_)) => Err(Failure::usage("a server has only one check: leave out `--check`")),
        }
    }

    /// Returns the server that the argument names, if the experiments can run on it.
    fn built_in_server<'a>(&self, suite: &'a Suite) -> Result<&'a dyn Protocol, Failure> {
        let name = &self.manifest;
        let Ok(known) = suite.get(name) else {
            return Err(Failure::usage(format!(
                "`{name}` is not the path of a manifest, nor a server of this program; `cargo consensus-bench-servers \
                 conformance NAME` checks a built-in server that is installed"
            )));
        };
        let why = match Server::behind(&*known.protocol) {
            None => "is not the path of a manifest; Rust adapters run these checks with `cargo test`",
            Some(server) if server.runs_already() => {
                "is a running cluster, whose nodes can't be paused: leave out `--endpoints`"
            }
            Some(server) if server.descriptor().order != Order::Total => {
                "keeps no log of commands; name a server that does"
            }
            Some(_) => return Ok(&*known.protocol),
        };
        Err(Failure::usage(format!("`{name}` {why}")))
    }

    fn check_program(&self, program: &Program, named: &NamedManifest) -> Result<u8, Failure> {
        let located = read(&named.path).map_err(Failure::usage)?;
        let with_settings = WithSettings::parse(program, &self.settings)?;
        let quiet = located.manifest.quiet_tunables();
        let mut checks = of_program(program.description().abilities.leader_steps_down, &quiet);
        checks.retain(|check| self.check.as_ref().is_none_or(|text| check.name.contains(text)));
        if checks.is_empty() {
            return Err(Failure::usage(
                "`--check` selects no check; leave it out to run and list all checks",
            ));
        }
        let left = Mutex::new(checks.iter());
        let ended = Mutex::new(Vec::new());
        let next = || locked(&left).next().filter(|_| program.failure().is_none());
        let work = || {
            while let Some(check) = next() {
                let (verdict, waited) = check.run(&with_settings);
                let waited = waited.map(|time| format!(" (waited {time})")).unwrap_or_default();
                match &verdict {
                    // The program's failure is reported below.
                    _ if program.failure().is_some() => {}
                    Verdict::Passed => say!("ok       {}{waited}", check.name),
                    Verdict::Skipped(why) => say!("skipped  {}: {why}", check.name),
                    Verdict::Failed(why) => {
                        say!("FAILED   {}: {}{waited}", check.name, printable(&why.replace('\n', " ")))
                    }
                }
                locked(&ended).push((check.name, verdict));
            }
        };
        std::thread::scope(|scope| (0..CONCURRENT_CHECKS).for_each(|_| drop(scope.spawn(work))));
        if let Some(failure) = program.failure() {
            return Err(Failure::tool(failure));
        }
        let ended = locked(&ended);
        let passed = ended.iter().filter(|(_, verdict)| *verdict == Verdict::Passed).count();
        let failed: Vec<_> =
            ended.iter().filter(|(_, verdict)| matches!(verdict, Verdict::Failed(_))).collect();
        let skipped = ended.len() - passed - failed.len();
        say!("{}: {passed} passed, {} failed, {skipped} skipped", named.name, failed.len());
        let Some((first, _)) = failed.first() else { return Ok(EXIT_OK) };
        let set =
            with_settings.values.iter().map(|(tunable, value)| format!(" --set {}={value}", tunable.name));
        let set = set.collect::<Vec<_>>().concat();
        let again = format!("cargo consensus-bench conformance {} --check {first}{set}", named.typed);
        say!("To repeat one: {}", with_own_command(again));
        Ok(EXIT_REGRESSION)
    }
}

/// A program with the values of `--set`. A check's own settings take precedence.
struct WithSettings<'a> {
    program: &'a Program,
    values: Vec<(&'static Tunable, f64)>,
}

impl<'a> WithSettings<'a> {
    fn parse(program: &'a Program, flags: &[String]) -> Result<Self, Failure> {
        let descriptor = program.descriptor();
        let given = Settings::checked(settings::parse(flags)?, &descriptor)
            .map_err(|refused| Failure::usage(SuiteError::from(refused).to_string()))?;
        let values: Vec<_> = descriptor
            .settings()
            .filter_map(|tunable| Some((tunable, *given.values().get(tunable.name)?)))
            .collect();
        if let Some((tunable, _)) = values.iter().find(|(tunable, _)| is_chosen_by_checks(tunable)) {
            return Err(Failure::usage(format!(
                "`{}` is set by the checks; `--set` accepts only the program's own tunables",
                tunable.name
            )));
        }
        Ok(WithSettings { program, values })
    }

    fn merge_settings(&self, of_check: &Settings) -> Settings {
        self.values.iter().fold(of_check.clone(), |filled, &(tunable, value)| filled.or(tunable, value))
    }
}

/// Returns whether the checks set this tunable themselves. Their expected results depend on their own timing and
/// workload.
fn is_chosen_by_checks(tunable: &Tunable) -> bool {
    let of_workload = [Operation::READ_PERCENT_OF_LOG, Operation::KEYS, Operation::SKEW, Operation::SIZES];
    Timing::default().in_force_ms(tunable).is_some() || of_workload.iter().any(|one| one.name == tunable.name)
}

#[async_trait]
impl Protocol for WithSettings<'_> {
    protocol_core::forward_description!(program);

    fn replicas(&self, mut spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        spec.settings = self.merge_settings(&spec.settings);
        self.program.replicas(spec)
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        let filled = self.merge_settings(&spec.settings);
        self.program.launch(LaunchSpec { settings: filled, ..spec }).await
    }
}

/// Measures how a command is stored when the server acknowledges it, and compares that with its guarantee.
fn check_server(server: &dyn Protocol, has_manifest: bool) -> Result<u8, Failure> {
    let descriptor = server.descriptor();
    let Examined { seen, with_held_disks, doubt, waited } =
        examine(server, COMMANDS).map_err(Failure::tool)?;
    let flushes: Vec<_> = seen.flushes.iter().map(|flushes| format!("{flushes:.2}")).collect();
    say!("{}, {COMMANDS} commands, one at a time", descriptor.implementation);
    say!(
        "flushes and synchronous writes per command on each node: {} (until {} ms after the last answer)",
        flushes.join(", "),
        waited.for_flushes.as_millis()
    );
    let alone = if seen.alone { "acknowledges after" } else { "waits, and acknowledges nothing in" };
    say!("with all other nodes paused, the leader {alone} {}", in_unit(waited.alone.as_nanos() as f64, "ns"));
    with_held_disks.iter().for_each(|seen| say!("{seen}"));
    if let Some(doubt) = doubt {
        say!(
            "an acknowledged command is {}; can't tell whether it is on their disks: {doubt}",
            seen.worth.name()
        );
        return Ok(EXIT_UNCHECKED);
    }
    say!("an acknowledged command is {}", seen.worth.name());
    if seen.worth.promise().unwrap_or(descriptor.promise()) == server.promise() {
        return Ok(EXIT_OK);
    }
    if has_manifest {
        say!(
            "FAILED: this contradicts `acknowledged` in the manifest; correct that key, because it decides which servers are ranked together"
        );
    } else {
        say!("FAILED: this contradicts the guarantee under which it is ranked: {}", server.promise());
    }
    Ok(EXIT_REGRESSION)
}
