//! `consensus-bench check`: measures hosts and predicts the performance of a cluster on them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::expectation::{
    ExpectedNumbers, OUTAGE_WITHIN, RATE_WITHIN, expected, keep, longest_flush, outage_of_stall,
};
use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_data::machine;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say};
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;
use consensus_bench_table::{Table, quantity};
use protocol_live::{HostSurvey, Survey};
use serde_json::json;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{Format, values};
use consensus_bench_run::place::Place;
use consensus_bench_run::serve::survey_hosts;

/// The limit on the p99 of flushes that etcd's documentation recommends.
const MAX_FLUSH_P99: Duration = Duration::from_millis(10);
/// The share of CPU steal time above which a cluster is noticeably affected.
const MAX_STEAL_SHARE: f64 = 0.02;
/// The longest wake-up delay of a sleeping thread that does not cause a leader to be suspected.
const MAX_WAKE_UP_DELAY: Duration = Duration::from_millis(100);
/// The recommended minimum limit on open files. Each client connection needs one.
const MIN_OPEN_FILES: u64 = 10_000;

/// The arguments of `check`.
#[derive(Args)]
pub struct Check {
    /// Protocols to make predictions for; all by default
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    protocol: Vec<String>,
    /// Cluster placement; by default on this machine
    #[arg(long, value_enum)]
    place: Option<Place>,
    /// Comma-separated hosts for `--place ssh` and `--place kubernetes`, each NAME or NAME=ADDRESS
    #[arg(long, value_name = "HOSTS", requires = "place")]
    hosts: Option<String>,
    /// Data folder on every host; by default the temporary folder
    #[arg(long, value_name = "FOLDER")]
    folder: Option<PathBuf>,
    /// Length of the measurement, as in 30s or 5m
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = values::time_within("1s", "1h"))]
    duration: Duration,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

impl Check {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let chosen = suite.select(&self.protocol)?;
        let place = self.place.unwrap_or(Place::Processes);
        if self.format == Format::Text {
            note!("measuring for {} s …", self.duration.as_secs_f64());
        }
        let survey = survey_hosts(suite, place, self.hosts.as_deref(), self.folder.as_deref(), self.duration)
            .map_err(|error| Failure::tool(format!("the hosts can't be measured: {error}")))?;
        let expected: BTreeMap<String, ExpectedNumbers> = chosen
            .all()
            .iter()
            .map(|one| (one.name.clone(), expected(&*one.protocol, &survey)))
            .filter(|(_, expected)| expected.held_per_s.is_some() || expected.limit.is_some())
            .collect();
        let stalls: BTreeMap<&str, u64> = chosen
            .all()
            .iter()
            .filter_map(|one| Some((one.name.as_str(), outage_of_stall(one, &survey)?.as_nanos() as u64)))
            .collect();
        match self.format {
            Format::Json => {
                say!("{}", json!({ "survey": survey, "expected": expected, "disk_stall_outage_ns": stalls }));
            }
            Format::Text => {
                self.print_report(&survey, &expected);
                print_stall_outages(&survey, &stalls);
            }
        }
        keep(&Store::from_environment(&machine::describe().fingerprint).home, expected)?;
        Ok(EXIT_OK)
    }

    fn print_report(&self, survey: &Survey, expected: &BTreeMap<String, ExpectedNumbers>) {
        let time = |ns: u64| quantity::in_unit(ns as f64, "ns");
        let mut hosts = Table::new(&["host", "cores", "fsync", "p99", "longest", "host stall", "CPU steal"]);
        for (name, host) in &survey.hosts {
            hosts.add_row([
                name.clone(),
                host.cores.to_string(),
                time(host.flush.p50_ns),
                time(host.flush.p99_ns),
                time(host.flush.most_ns),
                time(host.late.most_ns),
                host.stolen.map_or("-".into(), quantity::share),
            ]);
        }
        say!("{}", hosts.terminal());
        for ((name, _), &(round_trip_ns, bytes_per_s)) in survey.hosts.iter().zip(&survey.links) {
            let rate = quantity::in_unit(bytes_per_s as f64, "bytes/s");
            say!("{name} to the next host: round trip {}, {rate}", time(round_trip_ns));
        }
        let found: Vec<String> =
            survey.hosts.iter().flat_map(|(name, host)| host_problems(name, host)).collect();
        if found.is_empty() {
            say!("\nNo problems were found for a cluster on these hosts.");
        } else {
            say!("\nProblems for a cluster on these hosts:");
            found.iter().for_each(|finding| say!("  {finding}"));
        }
        if expected.is_empty() {
            return;
        }
        let heads =
            ["three nodes of", "highest rate within 100 ms", "leader outage", "limited by", "times to set"];
        let mut table = Table::new(&heads);
        for (name, one) in expected {
            let times = |(heartbeat, election): (f64, f64)| {
                format!("heartbeat {heartbeat:.0} ms, election {election:.0} ms")
            };
            table.add_row([
                name.clone(),
                one.held_per_s.map_or("-".into(), |held| quantity::in_unit(held, "1/s")),
                one.outage_s.map_or("-".into(), |outage| quantity::in_unit(outage * 1e9, "ns")),
                one.limit.clone().unwrap_or_default(),
                one.longer_times_ms.map_or("its defaults".into(), times),
            ]);
        }
        say!("\n{}", table.terminal());
        say!(
            "Rates are accurate within a factor of {RATE_WITHIN}, and outages within {:.0} %. The next run reports \
             the actual error.",
            100.0 * OUTAGE_WITHIN
        );
    }
}

/// Prints the outage that each protocol would have if the longest measured flush happened at its leader.
fn print_stall_outages(survey: &Survey, stalls: &BTreeMap<&str, u64>) {
    if stalls.is_empty() {
        return;
    }
    let length = quantity::in_unit(longest_flush(survey).as_nanos() as f64, "ns");
    let mut table = Table::new(&["protocol", "outage"]);
    for (name, &outage) in stalls {
        let outage = if outage == 0 { "none".into() } else { quantity::in_unit(outage as f64, "ns") };
        table.add_row([name.to_string(), outage]);
    }
    say!("\nDuring a leader disk stall of {length}, the longest fsync measured here:\n{}", table.terminal());
}

/// Returns a host's problems, each with its remedy.
fn host_problems(name: &str, host: &HostSurvey) -> Vec<String> {
    let time = |ns: u64| quantity::in_unit(ns as f64, "ns");
    let mut found = Vec::new();
    if host.flush.p99_ns > MAX_FLUSH_P99.as_nanos() as u64 {
        found.push(format!(
            "{name}: the p99 of fsync is {}, and should be below 10 ms: use a dedicated SSD",
            time(host.flush.p99_ns)
        ));
    }
    if let Some(stolen) = host.stolen.filter(|&stolen| stolen > MAX_STEAL_SHARE) {
        found.push(format!("{name}: CPU steal time is {}: use dedicated cores", quantity::share(stolen)));
    }
    if host.late.most_ns > MAX_WAKE_UP_DELAY.as_nanos() as u64 {
        found.push(format!(
            "{name}: the host stalled for {}, which can trigger elections: check for other load and for swapping",
            time(host.late.most_ns)
        ));
    }
    if let Some(files) = host.open_files.filter(|&files| files < MIN_OPEN_FILES) {
        found.push(format!(
            "{name}: a process may open {files} files, and every client needs one: raise `ulimit -n`"
        ));
    }
    found
}

#[cfg(test)]
mod tests {
    use protocol_live::Times;

    use super::*;

    #[test]
    fn each_host_problem_is_reported_with_its_remedy() {
        let fine = HostSurvey {
            flush: Times { p50_ns: 200_000, p99_ns: 900_000, most_ns: 20_000_000, n: 1_000 },
            late: Times { p50_ns: 60_000, p99_ns: 200_000, most_ns: 9_000_000, n: 1_000 },
            stolen: Some(0.001),
            cores: 2,
            work_ns: 1,
            open_files: Some(1_048_576),
        };
        assert_eq!(host_problems("a", &fine), Vec::<String>::new());
        let mut bad = fine;
        bad.flush.p99_ns = 25_000_000;
        bad.late.most_ns = 300_000_000;
        bad.stolen = Some(0.1);
        bad.open_files = Some(1_024);
        let found = host_problems("a", &bad);
        let signs = ["SSD", "steal time is 10 %", "stalled for 300 ms", "ulimit -n"];
        assert_eq!(found.len(), signs.len());
        assert!(found.iter().zip(signs).all(|(line, sign)| line.contains(sign)), "{found:#?}");
    }
}
