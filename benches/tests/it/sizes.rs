//! Tests how everyday commands scale to ten and a hundred times the usual amount of data. `ci/study sizes` runs it.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use consensus_bench_data::files::{parse_results, write_results};
use consensus_bench_data::results::RunResults;
use consensus_bench_history::{History, Retention};
use rusqlite::Connection;

const RUN: &[u8] = consensus_bench_data::files::SAMPLE;

/// The memory limit of a command, in KiB.
const MEMORY_KIB: u64 = 2 << 20;
/// The factor by which CPU time may exceed linear growth, because large caches and trees cost a little more.
const SLACK: f64 = 1.5;
/// The smallest CPU time from which growth can be judged, in seconds.
const SURE_S: f64 = 0.2;

/// A command, and the data that it is scaled over.
struct Work {
    arguments: &'static str,
    /// The name of the items that are counted.
    of: &'static str,
    /// The usual count; ten and a hundred times as many follow.
    usual: usize,
    /// Creates the given number of items in an empty folder.
    prepare: fn(&Path, usize),
}

const ALL: [Work; 11] = [
    Work { arguments: "compare results.json results.json", of: "rows", usual: 30, prepare: rows },
    Work { arguments: "baseline save many results.json", of: "rows", usual: 30, prepare: rows },
    Work {
        arguments: "export results.json --format bencher --output numbers.json",
        of: "rows",
        usual: 30,
        prepare: rows,
    },
    Work { arguments: "report results.json --output page.html", of: "rows", usual: 30, prepare: rows },
    Work {
        arguments: "run --file scenarios.toml --protocol raft-rs --quiet",
        of: "scenarios",
        usual: 10,
        prepare: scenarios,
    },
    Work {
        arguments: "run --file scenarios.toml --protocol raft-rs --quiet",
        of: "stored runs",
        usual: 10,
        prepare: stored_runs,
    },
    Work { arguments: "history export --output all.json", of: "entries", usual: 1_000, prepare: entries },
    Work {
        arguments: "history export --format csv --output all.csv",
        of: "entries",
        usual: 1_000,
        prepare: entries,
    },
    Work { arguments: "history list", of: "entries", usual: 1_000, prepare: entries },
    Work { arguments: "history trend", of: "entries", usual: 1_000, prepare: entries },
    Work { arguments: "history prune --older-than 40d", of: "entries", usual: 1_000, prepare: entries },
];

/// The time and memory that a command used.
struct Taken {
    cpu_s: f64,
    wall_s: f64,
    peak_mib: f64,
}

fn run() -> RunResults {
    parse_results(Path::new("results-v1.json"), RUN).unwrap()
}

fn rows(folder: &Path, count: usize) {
    let mut run = run();
    let row = run.results.remove(0);
    run.results = vec![row; count];
    run.results.iter_mut().enumerate().for_each(|(index, row)| row.scenario.name = format!("row_{index}"));
    write_results(&folder.join("results.json"), &run).unwrap();
}

fn scenarios(folder: &Path, count: usize) {
    let one = |index| {
        format!(
            "[[scenario]]\nname = \"s{index}\"\n[scenario.measure]\nkind = \"exact\"\ntopologies = [\"lan\"]\n\
             replicas = [3]\nclients = [1]\nwarm_up_commits = 10\ncommits = 20\nrecovery = false\n"
        )
    };
    std::fs::write(folder.join("scenarios.toml"), (0..count).map(one).collect::<String>()).unwrap();
}

fn stored_runs(folder: &Path, count: usize) {
    scenarios(folder, 1);
    for index in 0..count {
        let run = folder.join(format!("home/20260101T{:06}.{:03}Z-run", index / 1_000, index % 1_000));
        std::fs::create_dir_all(&run).unwrap();
        std::fs::write(run.join("results.json"), RUN).unwrap();
    }
}

/// Fills the history with copies of one entry, spread over 80 days.
fn entries(folder: &Path, count: usize) {
    let path = folder.join("home/history.sqlite");
    let mut run = run();
    let result = &mut run.results[0];
    result.phases.clear();
    let result = run.results[0].clone();
    let id = History::open(&path).unwrap().record(&run, &result, &Retention::default()).unwrap();
    let copies = format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count} - 1)
         INSERT INTO entries SELECT {id} + n, namespace, key, scenario, protocol, run_id,
             recorded_unix_ms - 6912000000 / {count} * n, expires_unix_ms, pinned, commit_id, fingerprint, outcome,
             disturbed, result_schema, result FROM numbers, entries WHERE id = {id};
         INSERT INTO metrics SELECT entries.id, name, value, lower, upper, unit FROM entries, metrics
             WHERE metrics.entry = {id} AND entries.id > {id};"
    );
    Connection::open(&path).unwrap().execute_batch(&copies).unwrap();
}

/// Runs and measures a command under the memory limit. An exited process keeps its CPU times until it is reaped.
fn take(folder: &Path, arguments: &str) -> Taken {
    let started = Instant::now();
    let mut child = Command::new("sh")
        .args(["-c", &format!("ulimit -v {MEMORY_KIB} && exec \"$0\" {arguments}")])
        .arg(env!("CARGO_BIN_EXE_consensus-bench"))
        .current_dir(folder)
        .env("CONSENSUS_BENCH_HOME", folder.join("home"))
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let about = |file: &str| std::fs::read_to_string(format!("/proc/{}/{file}", child.id())).unwrap();
    let mut peak_kib = 0.0;
    let cpu_ticks: f64 = loop {
        let peak = about("status")
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.trim().split(' ').next()?.parse().ok());
        peak_kib = peak.unwrap_or(peak_kib);
        let stat = about("stat");
        // The name may contain anything. After it, the first field is the state, and the times begin at the twelfth.
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
        if fields[0] == "Z" {
            break fields[11..13].iter().map(|ticks| ticks.parse::<f64>().unwrap()).sum();
        }
        std::thread::sleep(Duration::from_millis(2));
    };
    let status = child.wait().unwrap();
    assert!(status.success(), "{arguments}: {status}");
    // Linux counts these times in hundredths of a second for all programs.
    Taken { cpu_s: cpu_ticks / 100.0, wall_s: started.elapsed().as_secs_f64(), peak_mib: peak_kib / 1_024.0 }
}

#[test]
#[ignore = "a study of minutes: `ci/study sizes`"]
fn cpu_time_grows_linearly_with_the_data() {
    // `ONLY` selects cases by a word of the command or of the counted items.
    let asked = std::env::var("ONLY").unwrap_or_default();
    println!("{:>9} {:<12} {:>8} {:>8} {:>8}  command", "count", "of", "CPU s", "s", "MiB");
    let mut too_much = Vec::new();
    for Work { arguments, of, usual, prepare } in ALL {
        if !arguments.contains(&asked) && !of.contains(&asked) {
            continue;
        }
        let mut before: Option<Taken> = None;
        for count in [usual, 10 * usual, 100 * usual] {
            let folder = tempfile::tempdir().unwrap();
            prepare(folder.path(), count);
            let taken = take(folder.path(), arguments);
            let Taken { cpu_s, wall_s, peak_mib } = taken;
            println!("{count:>9} {of:<12} {cpu_s:>8.2} {wall_s:>8.2} {peak_mib:>8.0}  {arguments}");
            if before.is_some_and(|before| cpu_s > 10.0 * SLACK * before.cpu_s.max(SURE_S)) {
                too_much.push(format!("{arguments}: {count} {of}"));
            }
            before = Some(taken);
        }
    }
    assert!(too_much.is_empty(), "more than ten times the work for ten times as many: {too_much:?}");
}

#[test]
fn a_payload_that_one_protocol_refuses_stops_no_other() {
    let scenario = "[[scenario]]\nname = 'a'\npayload_bytes = 9000\n\
                    measure = { kind = 'exact', replicas = [3], clients = [1], commits = 12, recovery = false }";
    let place = crate::place::Place::with("s.toml", scenario);
    let results = place.json("run --file s.toml --protocol plumtree,raft-rs --format json");
    assert_eq!(results["results"].as_array().map(Vec::len), Some(1));
    assert_eq!(place.run("run --file s.toml --protocol plumtree").status.code(), Some(2));
}

#[test]
fn reads_that_one_protocol_refuses_stop_no_other() {
    let scenario =
        "[[scenario]]\nname = 'a'\nphase = [{ kind = 'steady', duration_s = 0.2, rate_per_s = 50 }]";
    let place = crate::place::Place::with("s.toml", scenario);
    let alone = place.run("run --file s.toml --protocol abd --reads 100");
    assert!(String::from_utf8_lossy(&alone.stderr).contains("abd:quorum: "), "{alone:?}");
    let ran = place.run("run --file s.toml --protocol plumtree,abd,raft-rs:log --reads 100");
    let said = String::from_utf8_lossy(&ran.stderr);
    assert!(
        ran.status.success() && said.contains("for plumtree: reads") && said.contains("for abd"),
        "{said}"
    );
}
