//! `consensus-bench calibrate noise`: measures how often paired verdicts are wrong on this machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::GateError;
use crate::false_verdicts;
use crate::noise::{BenchNoise, NOISE_FILE, NOISE_SCHEMA_VERSION, Noise, NoiseError, RecordedSides};
use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_compare::benchmark::{Benchmark, commit};
use consensus_bench_compare::findings::Findings;
use consensus_bench_compare::pairing::{CompareOptions, Pairing};
use consensus_bench_compare::policy::row;
use consensus_bench_compare::policy::{PairedPolicy, Policy, sampling_plan};
use consensus_bench_compare::sides::ComparisonError;
use consensus_bench_compare::stages::Timing;
use consensus_bench_compare::timings::{NamedBlocks, record_rounds};
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::machine;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Steps;
use consensus_bench_model::calibration::{make_room, reason_to_replace};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say};
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_store::Store;
use consensus_bench_table::{Table, quantity};

use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{Format, step_line, values};
use consensus_bench_compare::policy::workspace_policy;
use consensus_bench_run::place::is_server;
use protocol_core::Order;

/// The names of the base and its copy in recorded rounds.
const UNCHANGED: [&str; 2] = ["base", "copy"];

/// The arguments of `calibrate noise`.
#[derive(Args)]
pub struct CalibrateGate {
    /// Protocols to measure, by name; by default all that run in a closed loop
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub protocol: Vec<String>,
    /// Rounds to record for each protocol
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    rounds: u64,
    /// Number of comparisons to resample from these rounds
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    windows: u64,
    /// Slowdowns to inject, in percent of the CPU time per commit; 0 is an unchanged copy
    #[arg(long = "slowdown", value_name = "PERCENT", value_delimiter = ',', value_parser = parse_slowdown, default_value = "0,2,5,10")]
    effects: Vec<f64>,
    /// Also writes every measured block to this file, as JSON
    #[arg(long, value_name = "FILE")]
    data: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

/// Parses a slowdown in percent, and returns it as a fraction.
fn parse_slowdown(text: &str) -> Result<f64, String> {
    values::percent_up_to(1_000.0)(text).map(|percent| percent / 100.0)
}

impl CalibrateGate {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let machine = machine::describe();
        let store = Store::from_environment(&machine.fingerprint);
        // Use the same policy as this workspace's gate.
        let (policy, _) = workspace_policy(&store, None)?;
        let needed = policy.paired.screen_pairs + policy.paired.confirm_pairs;
        if (self.rounds as usize) < needed {
            return Err(Failure::usage(format!(
                "{} rounds are too few, because one window needs {needed}: raise --rounds",
                self.rounds
            )));
        }
        let (servers, protocols): (Vec<&Registration>, Vec<&Registration>) =
            self.protocols(suite)?.into_iter().partition(|one| is_server(&*one.protocol));
        servers.into_iter().try_for_each(|server| self.print_server_false_alarms(server, &policy))?;
        if protocols.is_empty() {
            return Ok(EXIT_OK);
        }
        let protocols: Vec<String> = protocols.into_iter().map(|one| one.name.clone()).collect();
        let path = store.machine_file(NOISE_FILE);
        let known = read_reusable_noise(&path, &machine.fingerprint, &policy.paired)?;
        let mut noise = Noise {
            schema_version: NOISE_SCHEMA_VERSION,
            fingerprint: machine.fingerprint,
            measured_unix_s: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs()),
            block_ms: policy.paired.block_ms,
            screen_pairs: policy.paired.screen_pairs,
            confirm_pairs: policy.paired.confirm_pairs,
            significance: policy.paired.significance,
            benches: known.map(|noise| noise.benches).unwrap_or_default(),
        };
        // Check the output paths before minutes of measuring.
        [Some(&path), self.data.as_ref()].into_iter().flatten().try_for_each(|path| make_room(path))?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will not work between blocks: {error}");
        }
        let steps = Steps::counted(&protocols).announced_if_long("calibrate noise");
        let mut recorded: BTreeMap<String, Vec<NamedBlocks>> = BTreeMap::new();
        for protocol in &protocols {
            let line = steps.begin(protocol);
            let (rounds, found) = self.study(suite.get(protocol)?, &policy, |what| line.set_message(what))?;
            noise.benches.insert(row(protocol), found);
            // Save after each protocol, so that a later failure does not lose minutes of measuring.
            noise.write(&path)?;
            recorded.insert(row(protocol), rounds);
        }
        if let Some(path) = &self.data {
            write_atomically(path, serde_json::to_string(&recorded)?.as_bytes())?;
        }
        match self.format {
            Format::Text => {
                say!("{}", render_table(&noise, &protocols));
                say!("written: {}", path.display());
            }
            Format::Json => say!("{}", serde_json::to_string_pretty(&noise)?),
        }
        Ok(EXIT_OK)
    }

    fn protocols<'a>(&self, suite: &'a Suite) -> Result<Vec<&'a Registration>, Failure> {
        let mut found = Vec::new();
        for name in suite.select(&self.protocol)?.all().iter().map(|one| &one.name) {
            let registration = suite.get(name)?;
            if registration.protocol.descriptor().order != Order::Set {
                found.push(registration);
            } else if !self.protocol.is_empty() {
                return Err(Failure::usage(format!(
                    "{name}: gossip does not guarantee delivery, so it has no closed loop to measure"
                )));
            }
        }
        Ok(found)
    }

    /// Prints how often `compare` would find a difference between a server and itself. Nothing is stored.
    fn print_server_false_alarms(&self, server: &Registration, policy: &Policy) -> Result<(), Failure> {
        let line = step_line();
        let rounds = self.rounds as usize;
        let matches = self.windows as usize;
        let progress = |what: &str| line.set_message(what);
        let scenario = super::gate::comparison_scenario()?;
        let found = false_verdicts(server, &scenario, &policy.paired, rounds, matches, progress);
        drop(line);
        let name = &server.name;
        let false_verdicts = found.map_err(|reason| Failure::tool(format!("{name}: {reason}")))?;
        say!(
            "{name} against itself: {rounds} rounds; of {matches} comparisons drawn from them, {false_verdicts} found \
             a difference"
        );
        Ok(())
    }

    /// Records rounds of this program, and returns them with their error rates. The sides are the base, its copy, and one
    /// slowed version per effect.
    fn study(
        &self,
        registration: &Registration,
        policy: &Policy,
        progress: impl Fn(&str),
    ) -> Result<(Vec<NamedBlocks>, BTreeMap<String, BenchNoise>), Failure> {
        let protocol = registration.name.as_str();
        let is_apart = registration.protocol.is_program();
        if is_apart && self.effects.iter().any(|&effect| effect > 0.0) {
            note!(
                "{protocol}: only false alarms are counted, because a replica program can't be slowed down from outside"
            );
        }
        let program = std::env::current_exe()
            .map_err(|error| Failure::tool(format!("can't find this program's path: {error}")))?;
        let pairing = Pairing::within(&program, [registration; 2]).with_listed(&[Benchmark::of(commit())]);
        let timings = pairing.timings(&CompareOptions::new(policy), &mut Findings::default());
        let Some(Timing { spec, .. }) = timings.into_iter().next() else {
            note!("{protocol}: not measured, because the policy ignores its timings");
            return Ok(Default::default());
        };
        let effects = self.effects.iter().filter(|&&effect| effect == 0.0 || !is_apart);
        let slower: Vec<_> = effects.map(|&by| (format!("slower by {by}"), by)).collect();
        let (names, slowdowns): (Vec<String>, Vec<f64>) =
            UNCHANGED.map(|name| (name.into(), 0.0)).into_iter().chain(slower.clone()).unzip();
        let plan = &sampling_plan(&policy.paired, USUAL_SEED);
        let recorded =
            record_rounds(&spec, plan, &slowdowns, self.rounds as usize, &progress).map_err(|failure| {
                match failure {
                    ComparisonError::Interrupted => GateError::Interrupted.into(),
                    failure => Failure::tool(format!("{protocol}: {failure}")),
                }
            })?;
        let rounds: Vec<_> =
            recorded.into_iter().map(|round| names.iter().cloned().zip(round).collect()).collect();
        progress(&format!("{protocol}: judging the windows"));
        let quantities = &spec.quantities;
        let windows = self.windows as usize;
        let found = RecordedSides { rounds: &rounds, unchanged: UNCHANGED, quantities, plan, windows }
            .error_rates(&slower);
        Ok((rounds, found))
    }
}

/// Returns the earlier measurements, if the gate still judges by the same rules. An outdated or damaged file is
/// replaced with a message, because its content can be measured again. A file from a later version is refused.
fn read_reusable_noise(path: &Path, here: &str, policy: &PairedPolicy) -> Result<Option<Noise>, NoiseError> {
    let reason = match Noise::read(path, here) {
        Ok(Some(noise)) if !noise.is_of(policy) => {
            "it was measured with other settings for blocks, pairs or significance".to_string()
        }
        Ok(known) => return Ok(known),
        Err(NoiseError::OtherMachine { measured_on, .. }) => {
            format!("it was measured on another machine ({measured_on})")
        }
        Err(NoiseError::File(error)) => match reason_to_replace(&error) {
            Some(reason) => reason,
            None => return Err(error.into()),
        },
    };
    note!(
        "{}: {reason}: the file is replaced; `cargo consensus-bench calibrate noise` measures all protocols",
        path.display()
    );
    Ok(None)
}

fn render_table(noise: &Noise, protocols: &[String]) -> String {
    let mut table =
        Table::new(&["benchmark", "metric", "windows", "false alarms", "detectable", "detected of"]);
    for protocol in protocols {
        for (metric, found) in noise.benches.get(&row(protocol)).into_iter().flatten() {
            let effects: Vec<String> = found
                .effects
                .iter()
                .map(|effect| format!("+{:.0} %: {}", 100.0 * effect.asked, quantity::share(effect.detected)))
                .collect();
            table.add_row(vec![
                row(protocol),
                metric.clone(),
                found.windows.to_string(),
                found.false_alarms.to_string(),
                quantity::change(found.detectable),
                effects.join(", "),
            ]);
        }
    }
    table.terminal()
}
