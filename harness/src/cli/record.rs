//! `consensus-bench record`: records the load of real clients as a scenario.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use consensus_bench_data::files::write_atomically;
use consensus_bench_load::interrupt;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say, with_own_command};
use consensus_bench_run::place::{Overheard, Unknown, overhear};
use consensus_bench_run::suite::Suite;
use consensus_bench_stats::zipf_exponent;
use protocol_core::Operation;

use super::failure::Failure;
use super::values;

/// The maximum number of phases, which keeps the scenario readable.
const MAX_PHASES: usize = 60;
/// The Zipf exponent below which keys count as uniformly used. Chance alone produces such small exponents.
const MIN_ZIPF_EXPONENT: f64 = 0.1;

#[derive(Args)]
pub(super) struct RecordCommand {
    /// Protocol name of the server whose traffic is recorded
    protocol: String,
    /// Address of the server; point its clients to the proxy address that this command prints
    #[arg(long, value_name = "HOST:PORT")]
    server: String,
    /// Local port of the proxy; by default a free one
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Recording time, as in 10m; by default until Ctrl-C
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    duration: Option<Duration>,
    /// Output file for the scenario
    #[arg(long, value_name = "TOML")]
    output: PathBuf,
}

impl RecordCommand {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let registration = suite.get(&self.protocol)?;
        let refused = |reason: String| Failure::tool(format!("{}: {reason}", self.protocol));
        // Check before recording that the output can be written.
        consensus_bench_model::calibration::make_room(&self.output)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose what was recorded: {error}");
        }
        let started = Instant::now();
        let ready = |address| {
            let until = if self.duration.is_some() { "" } else { "; press Ctrl-C to stop" };
            note!("listening: point clients of {} to {address}{until}", self.server);
        };
        let is_over =
            || interrupt::requested() || self.duration.is_some_and(|duration| started.elapsed() >= duration);
        let (all, unknown) = overhear(&*registration.protocol, (self.port, &self.server), ready, is_over)
            .ok_or_else(|| refused("this protocol is not a server whose clients can be recorded".into()))?
            .map_err(|error| refused(format!("{}: {error}", self.server)))?;
        if all.requests() == 0 {
            return Err(refused(format!(
                "no request could be parsed on {} connections{}; TLS connections can't be recorded",
                all.connections,
                describe_skipped(&unknown)
            )));
        }
        let again = self.replay_command(&all);
        let summary = summary(&all) + &describe_skipped(&unknown);
        write_atomically(&self.output, format_scenario(&all, &summary, &again).as_bytes())?;
        say!("{}: {summary}\nto replay it: {again}", self.output.display());
        Ok(EXIT_OK)
    }

    /// Returns the command that replays the load.
    fn replay_command(&self, all: &Overheard) -> String {
        let protocol = self.protocol.trim_end_matches("-registers");
        let mut command =
            format!("cargo consensus-bench run --file {} --protocol {protocol}", self.output.display());
        if all.reads > 0 {
            let percent = read_percent(all).min(Operation::READ_PERCENT.range.1);
            write!(command, "-registers --reads {percent}").ok();
            for (tunable, value) in [(Operation::KEYS, all.keys.len() as f64), (Operation::SKEW, skew(all))] {
                write!(command, " --set {}={}", tunable.name, value.clamp(tunable.range.0, tunable.range.1))
                    .ok();
            }
        }
        with_own_command(command)
    }
}

fn read_percent(all: &Overheard) -> f64 {
    (100.0 * all.reads as f64 / all.requests() as f64).round()
}

fn skew(all: &Overheard) -> f64 {
    let exponent = (100.0 * zipf_exponent(all.keys.values().copied().collect())).round() / 100.0;
    if exponent < MIN_ZIPF_EXPONENT { 0.0 } else { exponent }
}

/// Returns the median size of the written values.
fn median_size(all: &Overheard) -> usize {
    let half = all.sizes.values().sum::<u64>().div_ceil(2);
    let mut below = 0;
    let reaches = |(_, count): &(&usize, &u64)| {
        below += **count;
        below >= half
    };
    all.sizes.iter().find(reaches).map_or(0, |(&size, _)| size)
}

fn summary(all: &Overheard) -> String {
    format!(
        "{} requests on {} connections in {} s, {} % of them reads, over {} keys; median value size {} bytes",
        all.requests(),
        all.connections,
        active_seconds(all).len(),
        read_percent(all),
        all.keys.len(),
        median_size(all)
    )
}

/// Describes the requests that could not be parsed and are missing from the scenario.
fn describe_skipped(unknown: &Unknown) -> String {
    match unknown.count() {
        0 => String::new(),
        count => format!("; {count} more could not be parsed and were skipped: {}", unknown.in_words()),
    }
}

/// Returns the request count of each second, from the first request to the last.
fn active_seconds(all: &Overheard) -> &[u64] {
    let asked = |count: &u64| *count > 0;
    let first = all.per_second.iter().position(asked).unwrap_or(0);
    let last = all.per_second.iter().rposition(asked).map_or(first, |last| last + 1);
    &all.per_second[first..last]
}

fn format_scenario(all: &Overheard, summary: &str, again: &str) -> String {
    let seconds = active_seconds(all);
    let length = seconds.len().div_ceil(MAX_PHASES).max(1);
    let mut text = format!(
        "# {}.\n# To replay it: {again}\n# Faster or slower, as in: --speed 2\n\n[[scenario]]\nname = \"recorded\"\n\
         about = \"the load of real clients\"\npayload_bytes = {}\nstorage = \"wal\"\nnetwork = {{ kind = \"tcp\" }}\n",
        summary,
        median_size(all)
    );
    for part in seconds.chunks(length) {
        let rate = (part.iter().sum::<u64>() as f64 / part.len() as f64).max(1.0);
        let phase = format!("kind = \"steady\"\nduration_s = {}\nrate_per_s = {rate:.1}", part.len());
        write!(text, "\n[[scenario.phase]]\n{phase}\n").ok();
    }
    text
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;

    use super::*;
    use consensus_bench_run::place::Heard;

    #[test]
    fn recorded_traffic_becomes_a_scenario_with_its_rates() {
        let mut all = Overheard { connections: 2, ..Overheard::default() };
        for request in 0..600_u64 {
            let heard = Heard {
                reads: request % 4 != 0,
                key: vec![(request % 8) as u8],
                bytes: 100 + (request % 3) as usize,
            };
            // The load is 100 requests/s for 2 s, none for 1 s, and then 400 in one second.
            let ms = if request < 200 { 5_000 + 10 * request } else { 8_000 + 2 * (request - 200) };
            all.note(Duration::from_millis(ms), &heard);
        }
        let mut unknown = Unknown::default();
        (0..3).for_each(|_| unknown.note("EVALSHA"));
        let record = RecordCommand {
            protocol: "etcd".into(),
            server: "db:2379".into(),
            port: 0,
            duration: None,
            output: "load.toml".into(),
        };
        let again = record.replay_command(&all);
        assert!(
            again.ends_with(
                "--file load.toml --protocol etcd-registers --reads 75 --set keys=8 --set keys_skew=0"
            ),
            "{again}"
        );
        let scenarios = Scenarios::parse(
            "load.toml",
            &format_scenario(&all, &(summary(&all) + &describe_skipped(&unknown)), &again),
        )
        .unwrap()
        .all;
        assert!(
            format_scenario(&all, &describe_skipped(&unknown), "")
                .contains("3 more could not be parsed and were skipped: 3 EVALSHA")
        );
        let rates: Vec<f64> = scenarios[0].phases.iter().map(|phase| phase.rate_per_s).collect();
        assert_eq!((rates, scenarios[0].payload_bytes), (vec![100.0, 100.0, 1.0, 400.0], 101));
        let long = Overheard { per_second: vec![7; 100_000], ..Overheard::default() };
        assert!(
            Scenarios::parse("load.toml", &format_scenario(&long, "", "")).unwrap().all[0].phases.len()
                <= MAX_PHASES
        );
    }
}
