//! A long life: one cluster commits until it has compacted, grown and expired its data.
//!
//! A single timing cannot distinguish a pause from the machine's noise. Virtual time repeats exactly, so the same life
//! runs three times, and the minimum of each slice is the protocol's own time. A protocol without virtual time runs one
//! life in real time.
//!
//! Times include the simulator's. What a library expires by time holds the commands of the simulated rate,
//! and would hold more at a higher one.

mod noise;
mod numbers;
mod real_time;
mod sensitivity;
mod virtual_time;

use std::path::Path;

use consensus_bench_data::results::{Outcome, Record, ScenarioResult};
use consensus_bench_data::scenario::Lifespan;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use protocol_core::{Descriptor, Role, Tunable};

pub use numbers::{Life, Pause};
pub use virtual_time::simulated_life;

use crate::job::Job;
use crate::runner::RunError;

pub(crate) const LIVES: usize = 3;
/// A life lasts for this many compaction intervals.
const COMPACTIONS: f64 = 3.5;
/// The size of the bursts in which commands arrive, and so the largest batch.
pub(crate) const BURST_SIZE: u64 = 64;

/// Returns the number of commands in a life that covers three compactions of the job's protocol.
pub(crate) fn default_commands(job: &Job) -> Result<u64, RunError> {
    let descriptor = job.protocol.descriptor();
    let settings = job.checked_settings()?;
    let intervals =
        descriptor.settings().filter(|tunable| tunable.role == Role::SnapshotInterval).map(|tunable| {
            settings.get(tunable) * if tunable.name.ends_with("_batches") { BURST_SIZE as f64 } else { 1.0 }
        });
    Ok(Lifespan::USUAL_COMMANDS.max((COMPACTIONS * intervals.fold(0.0, f64::max)) as u64))
}

/// Returns the tunables that limit the length of a protocol's log.
pub(crate) fn log_limits(descriptor: &Descriptor) -> impl Iterator<Item = &Tunable> {
    // Some intervals have no role, because schedules draw other values for a tunable that has one.
    descriptor.tunables.iter().filter(|tunable| {
        tunable.role == Role::SnapshotInterval
            || ["snapshot_interval_entries", "kept_entries"].contains(&tunable.name)
    })
}

/// Runs the job's life and fills the result. `live` runs one life in virtual time, and profiles the given slice.
pub(crate) fn run(
    job: &Job,
    span: Lifespan,
    folder: &Path,
    progress: &Progress,
    live: impl FnMut(Lifespan, Option<usize>) -> Result<Life, RunError>,
    result: &mut ScenarioResult,
    record: &mut Record,
) -> Result<(), RunError> {
    let commands = span.commands.map_or_else(|| default_commands(job), Ok)?;
    let simulated =
        job.has_simulated_life().then(|| minima_of_lives(span, progress, live, record)).transpose()?;
    let life = match simulated.filter(|life| !needs_closed_loop(life) || !life.safety.violations.is_empty()) {
        Some(life) => life,
        None => {
            record.lived_once = true;
            real_time::live(job, commands, span.limit_s, folder, progress, result)?
        }
    };
    result.safety.include(life.safety.clone());
    if interrupt::requested() {
        result.outcome = Outcome::Interrupted;
    }
    result.metrics.splice(..0, life.metrics());
    let settings = job.checked_settings()?;
    let descriptor = job.protocol.descriptor();
    let largest = log_limits(&descriptor).max_by(|a, b| settings.get(a).total_cmp(&settings.get(b)));
    record.compacted_by = largest.map(|tunable| format!("{}={}", tunable.name, settings.get(tunable)));
    if life.commands() < commands && !interrupt::requested() {
        record.life_planned = Some(commands);
    }
    Ok(())
}

/// Returns whether a simulated life must give way to a closed loop, which adapts to a slow protocol. Commands that are not
/// served pile up, which would look like ageing.
fn needs_closed_loop(life: &Life) -> bool {
    life.was_overloaded || life.has_unserved_commands
}

/// Returns the per-slice minima of all lives, and records the function that caused the longest pause.
fn minima_of_lives(
    span: Lifespan,
    progress: &Progress,
    mut live: impl FnMut(Lifespan, Option<usize>) -> Result<Life, RunError>,
    record: &mut Record,
) -> Result<Life, RunError> {
    let longest = |life: &Life| life.pauses().first().copied();
    // Later lives have as many commands as the first, regardless of the machine's speed.
    let until = |commands| Lifespan { commands: Some(commands), limit_s: 2.0 * span.limit_s };
    progress.step(&format!("run 1 of {LIVES}"));
    let mut life = live(span, None)?;
    let mut profiled = None;
    let mut lives = vec![life.clone()];
    for number in 2..=LIVES {
        if needs_closed_loop(&life) || !life.safety.violations.is_empty() || interrupt::requested() {
            return Ok(life);
        }
        progress.step(&format!("run {number} of {LIVES}"));
        profiled = longest(&life).map(|pause| pause.slice).filter(|_| number == LIVES);
        let again = match live(until(life.commands()), profiled) {
            Err(_) if interrupt::requested() => return Ok(life),
            again => again?,
        };
        life.keep_minima(&again);
        record.paused_in.clone_from(&again.profiled_function);
        lives.push(again);
    }
    life.dampen_computations(sensitivity::to_machine_speed(&lives));

    let resolution_ns = noise::resolution_ns(&lives);
    if longest(&life).is_some_and(|pause| pause.ns < resolution_ns) {
        record.pause_below_ns = Some(resolution_ns as u64);
        record.paused_in = None;
    } else if let Some(pause) = longest(&life).filter(|pause| Some(pause.slice) != profiled) {
        record.paused_in = live(until(pause.after_commands), Some(pause.slice))
            .ok()
            .and_then(|again| again.profiled_function);
    }
    Ok(life)
}
