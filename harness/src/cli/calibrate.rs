//! `consensus-bench calibrate`: measures the costs of work on this machine.

use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use clap::builder::StringValueParser;
use clap::{Args, Subcommand};
use consensus_bench_data::machine::{self, run_delay_ns};
use consensus_bench_data::threshold::run_delay_warning;
use consensus_bench_load::progress::Steps;
use consensus_bench_model::calibration::{
    self, Calibration, CalibrationDesign, CalibrationError, ProtocolCosts, SCHEMA_VERSION, costs_path,
    is_not_simulated, make_room, measure_machine, measure_protocol, reason_to_replace, whole_costs,
};
use consensus_bench_owned::Temporary;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say};
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;
use consensus_bench_table::quantity;
use protocol_core::Order;
use serde::Serialize;

use super::Format;
use super::accuracy::Accuracy;
use super::calibrate_gate::CalibrateGate;
use super::failure::{Failure, NOT_SIMULATED};
use super::lists::Trimmed;
use super::validate::Validate;

/// The step that follows those of the protocols.
const MACHINE_STEP: &str = "threads, links and the disk";
/// The number of probes for each of the machine's timings.
const PROBES: usize = 1_000;
const BRIEF_PROBES: usize = 80;
/// The warning attached to numbers measured with [`CalibrationDesign::brief`].
const BRIEF_WARNING: &str = "measured only briefly, with --brief: unreliable";
/// The largest median error of the fit to the closed loops. Costs with a larger error are marked as disturbed.
const MAX_FIT_ERROR: f64 = 0.15;

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct Calibrate {
    #[command(subcommand)]
    pub(super) command: Option<CalibrateCommand>,
    /// Protocols to measure, by name; by default all that can be simulated. Other protocols' costs are kept
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub(super) protocol: Vec<String>,
    /// Output file; by default `baselines/<machine>/costs.json`. Required with `--brief`
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Runs a short smoke test; the numbers are unreliable and marked as such
    #[arg(long, requires = "output")]
    brief: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

#[derive(Subcommand)]
pub(super) enum CalibrateCommand {
    /// Checks every column against a library, a program and a server with known answers
    #[command(after_help = "Example: cargo consensus-bench calibrate accuracy --set work_us=100")]
    Accuracy(Accuracy),
    /// Measures this machine's noise, and how often it would make the gate raise a false alarm
    #[command(after_help = "Example: cargo consensus-bench calibrate noise --protocol raft-rs")]
    Noise(CalibrateGate),
    /// Checks simulations that use this machine's costs against real runs
    #[command(
        after_help = "Example: cargo consensus-bench calibrate validate --protocol raft-rs --format markdown"
    )]
    Validate(Validate),
}

/// The JSON output: the calibration and the path that it was written to.
#[derive(Serialize)]
struct CalibrationReport<'a> {
    path: &'a Path,
    elapsed_s: f64,
    not_calibrated: &'a [(String, String)],
    calibration: &'a Calibration,
}

impl Calibrate {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        match &self.command {
            Some(CalibrateCommand::Accuracy(accuracy)) => accuracy.run(),
            Some(CalibrateCommand::Noise(noise)) => noise.run(suite),
            Some(CalibrateCommand::Validate(validate)) => validate.run(suite),
            None => self.measure_costs(suite),
        }
    }

    fn measure_costs(&self, suite: &Suite) -> Result<u8, Failure> {
        let started = Instant::now();
        let suite = suite.select(&self.protocol)?;
        let machine = machine::describe();
        let store = Store::from_environment(&machine.fingerprint);
        let path = self.output.clone().unwrap_or_else(|| costs_path(&store));
        // Errors are reported before anything is measured.
        let before = costs_to_keep(&path, &machine.fingerprint, path == costs_path(&store))?;
        make_room(&path)?;
        let scratch = scratch_folder(&store)
            .map_err(|error| Failure::tool(format!("the folder for logs can't be created: {error}")))?;
        let (design, probes) = match self.brief {
            true => (CalibrationDesign::brief(), BRIEF_PROBES),
            false => (CalibrationDesign::default(), PROBES),
        };
        let mut calibration = Calibration {
            schema_version: SCHEMA_VERSION,
            calibrated_unix_s: now_unix_s(),
            harness_version: env!("CARGO_PKG_VERSION").into(),
            machine,
            disturbed: self.brief.then(|| BRIEF_WARNING.to_string()).into_iter().collect(),
            machine_times: Default::default(),
            protocols: before,
        };
        let not_calibrated = self.measure(&suite, &design, probes, scratch.path(), &mut calibration)?;
        calibration::write(&path, &calibration)?;
        let elapsed_s = started.elapsed().as_secs_f64();
        match self.format {
            Format::Text => print(&calibration, &not_calibrated, &path, elapsed_s),
            Format::Json => {
                let report = CalibrationReport {
                    path: &path,
                    elapsed_s,
                    not_calibrated: &not_calibrated,
                    calibration: &calibration,
                };
                say!("{}", serde_json::to_string_pretty(&report)?);
            }
        }
        Ok(EXIT_OK)
    }

    /// Fills in the calibration. Returns the protocols that were skipped, each with the reason.
    fn measure(
        &self,
        suite: &Suite,
        design: &CalibrationDesign,
        probes: usize,
        folder: &Path,
        calibration: &mut Calibration,
    ) -> Result<Vec<(String, String)>, Failure> {
        let names = suite.all().iter().map(|one| one.name.as_str());
        let steps = Steps::counted(names.chain([MACHINE_STEP])).announced_if_long("calibrate");
        let mut not_calibrated = Vec::new();
        for registration in suite.all() {
            let name = &registration.name;
            let _line = steps.begin(name);
            let started = Instant::now();
            let waited = run_delay_ns();
            match measure_protocol(registration, design, folder, calibration.calibrated_unix_s) {
                Ok(mut costs) => {
                    let waited =
                        run_delay_ns().zip(waited).map(|(after, before)| after.saturating_sub(before));
                    let waited_ns = waited.unwrap_or(0) as f64;
                    let share = waited_ns / started.elapsed().as_nanos() as f64;
                    costs.disturbed.splice(0..0, self.warnings(costs.fit_error_median, share));
                    calibration.protocols.retain(|known| known.protocol != costs.protocol);
                    calibration.protocols.push(costs);
                }
                Err(error) if self.should_skip(registration.protocol.descriptor().order, &error) => {
                    not_calibrated.push((name.clone(), error.to_string()));
                }
                Err(error) => return Err(Failure::of(name, error)),
            }
        }
        if not_calibrated.len() == suite.all().len() {
            return Err(Failure::usage(NOT_SIMULATED));
        }
        // The run delay of the probes is not checked, because their threads share a core by design.
        let line = steps.begin(MACHINE_STEP);
        calibration.machine_times =
            measure_machine(folder, probes).map_err(|error| Failure::of("this machine", error))?;
        drop(line);
        Ok(not_calibrated)
    }

    /// Returns the reasons why one protocol's costs are unreliable.
    fn warnings(&self, fit_error_median: f64, run_delay_share: f64) -> Vec<String> {
        let brief = self.brief.then(|| BRIEF_WARNING.to_string());
        let missed = (fit_error_median > MAX_FIT_ERROR).then(|| {
            let percent = fit_error_median * 100.0;
            format!(
                "for half of the closed loops used in the fit, the costs are off by more than {percent:.0} %"
            )
        });
        brief.into_iter().chain(missed).chain(run_delay_warning(run_delay_share)).collect()
    }

    /// Returns whether a protocol is skipped and reported instead of failing the command. This happens only when all
    /// protocols were requested, and only for a protocol that cannot be simulated or a gossip protocol that cannot keep
    /// up with a closed loop.
    fn should_skip(&self, order: Order, error: &RunError) -> bool {
        let is_too_slow = order == Order::Set && matches!(error, RunError::ClosedLoop(_));
        self.protocol.is_empty() && (is_not_simulated(error) || is_too_slow)
    }
}

/// Returns the protocol costs to keep from the existing file. An outdated or corrupt file is replaced, with a message.
///
/// `is_own` is whether `path` is the default location of this machine's costs. A file elsewhere is replaced only if it
/// was a calibration of this machine, because any other file may be the only copy.
fn costs_to_keep(path: &Path, here: &str, is_own: bool) -> Result<Vec<ProtocolCosts>, Failure> {
    let kept = |reason| {
        let path = path.display();
        Failure::baseline(format!(
            "{path}: {reason}: the file is not overwritten; remove it, or give another --output"
        ))
    };
    let (reason, left) = match calibration::read_for(path, here) {
        Ok(before) => return Ok(before.protocols),
        Err(CalibrationError::Missing { .. }) => return Ok(Vec::new()),
        Err(CalibrationError::OtherMachine { measured_on, .. }) => {
            let reason = format!("it was measured on another machine ({measured_on})");
            if !is_own {
                return Err(kept(reason));
            }
            (reason, Vec::new())
        }
        Err(CalibrationError::File(error)) => {
            let Some(reason) = reason_to_replace(&error) else {
                return Err(error.into());
            };
            let text = std::fs::read(path).unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            let is_calibration = text.contains("\"calibrated_unix_s\"") && text.contains(here);
            if !is_own && !is_calibration {
                return Err(kept(reason));
            }
            (reason, whole_costs(&text, here))
        }
        Err(error) => return Err(error.into()),
    };
    let names: Vec<&str> = left.iter().map(|costs| costs.protocol.as_str()).collect();
    let stays = if names.is_empty() { "no entry".into() } else { names.join(", ") };
    note!("{}: {reason}: the file is replaced, and {stays} is kept", path.display());
    Ok(left)
}

/// Creates a temporary folder for logs, on the disk where runs keep their logs.
pub(super) fn scratch_folder(store: &Store) -> std::io::Result<Temporary> {
    std::fs::create_dir_all(&store.home)?;
    Temporary::folder_in(&store.home)
}

fn now_unix_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

fn print(calibration: &Calibration, not_calibrated: &[(String, String)], path: &Path, elapsed_s: f64) {
    for costs in &calibration.protocols {
        let named = costs.costs.named();
        let shown = named.iter().filter(|(_, cost)| *cost > 0.0).map(|(name, cost)| {
            format!("{} {}", name.trim_end_matches("_ns"), quantity::in_unit(*cost, "ns"))
        });
        say!("{}: {}", costs.protocol, shown.collect::<Vec<_>>().join(", "));
        if let Some(share) = costs.cryptography_share() {
            say!("    {} of a commit is cryptography, which no other cost includes", quantity::share(share));
        }
        say!("    wake-up time {}", quantity::in_unit(costs.resume_ns, "ns"));
        say!(
            "    fitted to {} closed loops; median error {:.1} %, largest {:.0} %",
            costs.cells.len(),
            costs.fit_error_median * 100.0,
            costs.fit_error_max * 100.0
        );
    }
    for (name, why) in not_calibrated {
        say!("{name}: not calibrated: {why}");
    }
    say!("this machine, median (99th percentile):");
    for (name, spread) in calibration.machine_times.spreads() {
        let [median, p99] = [0.5, 0.99].map(|quantile| quantity::in_unit(spread.at(quantile), "ns"));
        say!("    {name} {median} ({p99})");
    }
    for why in calibration.disturbances() {
        say!("DISTURBED: {why}");
    }
    say!("{elapsed_s:.0} s; {}", path.display());
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;
    use consensus_bench_load::generator::ClosedLoopError;
    use protocol_core::LaunchError;

    use super::*;

    fn parsed(arguments: &[&str]) -> Result<Calibrate, clap::Error> {
        let command = Calibrate::augment_args(clap::Command::new("calibrate").no_binary_name(true));
        Calibrate::from_arg_matches(&command.try_get_matches_from(arguments)?)
    }

    #[test]
    fn brief_calibration_needs_an_output_and_is_marked() {
        assert!(parsed(&["--brief"]).is_err());
        let brief = parsed(&["--brief", "--output", "costs.json"]).unwrap();
        assert_eq!(brief.warnings(0.0, 0.0), [BRIEF_WARNING]);
        let whole = parsed(&[]).unwrap();
        assert!(whole.warnings(0.15, 0.02).is_empty());
        let [missed, waited] = &whole.warnings(0.2, 0.031)[..] else { panic!("two doubts") };
        assert!(missed.contains("more than 20 %") && waited.contains("31.0 ms per second"));
    }

    #[test]
    fn unmeasurable_protocols_are_skipped_only_when_all_are_selected() {
        let not_simulated =
            || RunError::Settings(LaunchError::NotSimulated { protocol: "toy", why: "it is a toy" });
        let all = parsed(&[]).unwrap();
        assert!(all.should_skip(Order::Total, &not_simulated()));
        assert!(!all.should_skip(Order::Set, &RunError::Unsafe("two leaders".into())));
        assert!(!all.should_skip(Order::Set, &RunError::NotFitted));
        let one = parsed(&["--protocol", "toy"]).unwrap();
        assert!(!one.should_skip(Order::Total, &not_simulated()));
        let hung = || {
            let timeout = std::time::Duration::from_secs(30);
            let last_error = "timed out".into();
            RunError::ClosedLoop(ClosedLoopError::TimedOut {
                acknowledged: 8,
                wanted: 9,
                timeout,
                last_error,
            })
        };
        assert!(all.should_skip(Order::Set, &hung()) && !all.should_skip(Order::Total, &hung()));
    }
}
