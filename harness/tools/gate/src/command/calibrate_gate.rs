//! `consensus-bench calibrate noise`: measures how often paired verdicts are wrong on this machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use crate::gate::policy::{PairedPolicy, Policy};
use crate::gate::report::Tier;
use crate::gate::{CLIENTS, PAIRED_METRICS, blocked_unmeasured, false_verdicts, row};
use crate::noise::{
    BenchNoise, NOISE_FILE, NOISE_SCHEMA_VERSION, Noise, NoiseError, Study, StudyPlan, study_of,
};
use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_data::exit::EXIT_OK;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::machine;
use consensus_bench_data::output::{note, say};
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_data::store::Store;
use consensus_bench_load::interrupt;
use consensus_bench_model::calibration::{make_room, reason_to_replace};
use consensus_bench_paired::{
    BlockProgram, BlockPrograms, BlockSpec, NamedBlocks, Rules, burn_ns, calibrate_commits,
    cpu_per_commit_ns, run_round,
};
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_stats::median;
use consensus_bench_table::{Table, quantity};

use crate::policy::workspace_policy;
use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{Format, step_line, values};
use consensus_bench_run::place::{is_program, is_server};
use protocol_core::Order;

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
        let line = step_line();
        let mut recorded: BTreeMap<String, Vec<NamedBlocks>> = BTreeMap::new();
        for protocol in &protocols {
            let (arms, spec) = self.arms(suite.get(protocol)?, &policy)?;
            let rounds = self.record_rounds((&arms, &spec), |what| line.set_message(what))?;
            noise.benches.insert(row(protocol), self.study(protocol, &rounds, &policy));
            // Save after each protocol, so that a later failure does not lose minutes of measuring.
            noise.write(&path)?;
            recorded.insert(row(protocol), rounds);
        }
        line.finish_and_clear();
        if let Some(path) = &self.data {
            write_atomically(path, serde_json::to_string(&recorded)?.as_bytes())?;
        }
        match self.format {
            Format::Text => {
                say!("{}", render_table(&noise, &protocols));
                for protocol in &protocols {
                    say!("{}", self.describe_uncalibrated_gate(protocol, &recorded[&row(protocol)], &policy));
                }
                say!("written: {}", path.display());
            }
            Format::Json => say!("{}", serde_json::to_string_pretty(&noise)?),
        }
        Ok(EXIT_OK)
    }

    /// Describes how often a gate would have blocked without the noise file, as on a CI service's machine.
    fn describe_uncalibrated_gate(&self, protocol: &str, rounds: &[NamedBlocks], policy: &Policy) -> String {
        let windows = self.windows as usize;
        let blocked = |&effect: &f64| {
            let arm = slower_arm_name(effect);
            let blocked =
                blocked_unmeasured(protocol, rounds, [BASE, COPY, &arm], policy, (windows, USUAL_SEED))?;
            // Show the measured slowdown too: threads that never sleep do the extra work in time that they would have
            // spent polling.
            let cpu = |round: &NamedBlocks, arm: &str| round.get(arm)?.cpu_ns_per_commit;
            let more = |round: &NamedBlocks| Some(100.0 * (cpu(round, &arm)? / cpu(round, BASE)? - 1.0));
            let seen = median(&mut rounds.iter().filter_map(more).collect::<Vec<f64>>());
            let seen = seen.map_or(String::new(), |seen| format!(" (measured: {seen:+.1} %)"));
            Some(format!("+{:.0} %{seen}: {blocked} of {windows} windows", 100.0 * effect))
        };
        let found: Vec<String> = self.effects.iter().filter_map(blocked).collect();
        format!("{protocol}: without this noise measurement, the gate would block at {}", found.join(", "))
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

    /// Prints how often `compare` would find a difference between a server and itself. Nothing is stored, because
    /// servers never block.
    fn print_server_false_alarms(&self, server: &Registration, policy: &Policy) -> Result<(), Failure> {
        let line = step_line();
        let (rounds, matches) = (self.rounds as usize, self.windows as usize);
        let progress = |what: &str| line.set_message(what.to_string());
        let scenario = super::gate::comparison_scenario()?;
        let found = false_verdicts(server, &scenario, &policy.paired, (rounds, matches), progress);
        line.finish_and_clear();
        let name = &server.name;
        let false_verdicts = found.map_err(|reason| Failure::tool(format!("{name}: {reason}")))?;
        say!(
            "{name} against itself: {rounds} rounds; of {matches} comparisons drawn from them, {false_verdicts} found \
             a difference"
        );
        Ok(())
    }

    /// Returns the arms and the block that they all run. Each arm is this program: the base, its copy, and one slowed
    /// version per effect.
    fn arms(
        &self,
        registration: &Registration,
        policy: &Policy,
    ) -> Result<(BlockPrograms, BlockSpec), Failure> {
        let (protocol, is_apart) = (registration.name.as_str(), is_program(&*registration.protocol));
        if is_apart && self.effects.iter().any(|&effect| effect > 0.0) {
            note!(
                "{protocol}: only false alarms are counted, because a replica program can't be slowed down from outside"
            );
        }
        let program = std::env::current_exe()
            .map_err(|error| Failure::tool(format!("can't find this program's path: {error}")))?;
        let arm = |name: String, burn| BlockProgram { name, program: program.clone(), burn };
        let base = arm(BASE.into(), 0);
        let commits = calibrate_commits(&base, protocol, CLIENTS, policy.paired.block_ms)?;
        let spec = BlockSpec { protocol: protocol.into(), clients: CLIENTS, commits, burn: 0 };
        let (cost, per_iteration) = (cpu_per_commit_ns(&base, &spec)?, burn_ns());
        let slower = self.effects.iter().filter(|&&effect| effect == 0.0 || !is_apart).map(|&effect| {
            let iterations = (cost * effect / per_iteration).round() as u64;
            arm(slower_arm_name(effect), iterations)
        });
        let arms = [base.clone(), arm(COPY.into(), 0)].into_iter().chain(slower).collect();
        Ok((BlockPrograms { arms, seed: USUAL_SEED }, spec))
    }

    fn record_rounds(
        &self,
        (arms, spec): (&BlockPrograms, &BlockSpec),
        progress: impl Fn(String),
    ) -> Result<Vec<NamedBlocks>, Failure> {
        let started = Instant::now();
        let mut rounds = Vec::new();
        for round in 0..self.rounds {
            progress(format!(
                "{}: round {} of {}, {:.0} s",
                spec.protocol,
                round + 1,
                self.rounds,
                started.elapsed().as_secs_f64()
            ));
            rounds.push(run_round(arms, round, spec)?);
        }
        Ok(rounds)
    }

    fn study(&self, protocol: &str, rounds: &[NamedBlocks], policy: &Policy) -> BTreeMap<String, BenchNoise> {
        let slower: Vec<(String, f64)> = self.effects.iter().map(|&by| (slower_arm_name(by), by)).collect();
        let of_metric = |(metric, _, better): (&str, &str, _)| {
            let tolerance = policy.ruling(Tier::Paired, &row(protocol), metric).tolerance;
            let plan = StudyPlan {
                windows: self.windows as usize,
                screen_pairs: policy.paired.screen_pairs,
                confirm_pairs: policy.paired.confirm_pairs,
                rules: Rules { tolerance, significance: policy.paired.significance, better },
                seed: USUAL_SEED,
            };
            let study = Study { rounds, metric, base: BASE, copy: COPY, slower: &slower };
            Some((metric.to_string(), study_of(&study, &plan)?))
        };
        PAIRED_METRICS.into_iter().filter_map(of_metric).collect()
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

const BASE: &str = "base";
const COPY: &str = "copy";

fn slower_arm_name(by: f64) -> String {
    format!("slower by {by}")
}

fn render_table(noise: &Noise, protocols: &[String]) -> String {
    let mut table = Table::new(&[
        "benchmark",
        "metric",
        "windows",
        "false alarms",
        "detectable",
        "detected of",
        "may block",
    ]);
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
                found
                    .reason_not_to_block(found.tolerance)
                    .map_or_else(|| "yes".into(), |reason| format!("no: {reason}")),
            ]);
        }
    }
    table.terminal()
}
