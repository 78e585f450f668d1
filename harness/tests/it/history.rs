//! Tests the history's database file: its state after a process is killed, and files written by earlier versions.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use consensus_bench_data::files;
use consensus_bench_data::files::SAMPLE;
use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_history::{EntryId, Filter, History, Retention};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rusqlite::Connection;

/// A database of version 1 as SQL. It is never regenerated, because later versions must still read it.
const STORED_HISTORY: &str = include_str!("history-v1.sql");

/// The variable that tells the kill test's writer where to write.
const DATABASE: &str = "CONSENSUS_BENCH_KILL_TEST_DATABASE";

/// The number of times that a writer is killed.
const KILLS: u32 = 16;

/// The number of writers that are killed while they create the database, or shortly after.
const EARLY_KILLS: u32 = 6;

fn run() -> RunResults {
    files::parse_results(Path::new("results-v1.json"), SAMPLE).unwrap()
}

/// Returns a result that carries `number` twice: in a field that has a column in the database, and in one that has
/// none.
fn numbered(number: u64) -> ScenarioResult {
    let mut result = run().results.remove(0);
    result.safety.submitted = number;
    result.metrics.iter_mut().find(|metric| metric.key.name() == "throughput_per_s").unwrap().value =
        number as f64;
    result
}

/// The process that is killed. It alternates lasting entries with entries that the next write prunes, and prints the id
/// and the number of each lasting entry once it is recorded.
#[test]
#[ignore = "started by the kill test, and ends only when it is killed"]
fn writer_of_the_kill_test() {
    let Some(path) = std::env::var_os(DATABASE) else { return };
    let mut history = History::open(Path::new(&path)).unwrap();
    let run = run();
    let lasting = Retention::default();
    let brief = Retention { keep_for: Some(Duration::ZERO), ..Retention::default() };
    for number in (0..).step_by(2) {
        history.record(&run, &numbered(number), &brief).unwrap();
        let id = history.record(&run, &numbered(number + 1), &lasting).unwrap();
        let mut output = std::io::stdout().lock();
        writeln!(output, "recorded {id} {}", number + 1).unwrap();
        output.flush().unwrap();
    }
}

fn start_writer(path: &Path) -> (Child, BufReader<ChildStdout>) {
    let mut writer = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "history::writer_of_the_kill_test", "--ignored"])
        .env(DATABASE, path)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let output = BufReader::new(writer.stdout.take().unwrap());
    (writer, output)
}

/// Parses a line of the writer's output. Returns `None` for lines of the test harness, and for a line that the kill cut
/// off.
fn reported(line: &str) -> Option<(EntryId, u64)> {
    let (_, reported) = line.strip_suffix('\n')?.split_once("recorded ")?;
    let (id, number) = reported.split_once(' ')?;
    Some((id.parse().unwrap(), number.parse().unwrap()))
}

/// Returns the next entry that the writer reports, or `None` once it has exited.
fn next_told(output: &mut BufReader<ChildStdout>) -> Option<(EntryId, u64)> {
    loop {
        let mut line = String::new();
        if output.read_line(&mut line).unwrap() == 0 {
            return None;
        }
        if let Some(entry) = reported(&line) {
            return Some(entry);
        }
    }
}

/// Checks the integrity of the database file, which the library itself does not do.
fn check_integrity(path: &Path) {
    let connection = Connection::open(path).unwrap();
    let text = |sql: &str| connection.query_row(sql, [], |row| row.get::<_, String>(0));
    assert_eq!(text("PRAGMA integrity_check").unwrap(), "ok");
    assert_eq!(text("PRAGMA foreign_key_check"), Err(rusqlite::Error::QueryReturnedNoRows));
    let incomplete = "SELECT group_concat(id) FROM entries WHERE \
        (SELECT count(*) FROM metrics WHERE entry = id) != json_array_length(result, '$.metrics')";
    let incomplete: Option<String> = connection.query_row(incomplete, [], |row| row.get(0)).unwrap();
    assert_eq!(incomplete, None);
}

#[test]
fn a_process_killed_at_any_moment_leaves_every_recorded_entry_whole() {
    let folder = tempfile::tempdir().unwrap();
    let path: PathBuf = folder.path().join("home/history.sqlite");
    let seed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64;
    // The seed is shown when the test fails.
    println!("seed {seed}");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut recorded: Vec<(EntryId, u64)> = Vec::new();
    for kill in 0..KILLS {
        let (mut writer, mut output) = start_writer(&path);
        let (wanted, then) = if kill < EARLY_KILLS {
            (0, random.random_range(0..30_000))
        } else {
            (random.random_range(1..12), random.random_range(0..3_000))
        };
        for _ in 0..wanted {
            recorded.push(next_told(&mut output).expect("the writer ended by itself"));
        }
        // This sleep chooses the moment of the kill; it does not wait for an event.
        std::thread::sleep(Duration::from_micros(then));
        writer.kill().unwrap();
        writer.wait().unwrap();
        // Read the output that the writer printed before it died.
        recorded.extend(std::iter::from_fn(|| next_told(&mut output)));

        let mut history = History::open(&path).unwrap();
        check_integrity(&path);
        for (id, number) in &recorded {
            let entry = history.get(*id).unwrap();
            assert_eq!(entry.row, numbered(*number), "entry {id}");
        }
        // Entries that the writer had no time to report must be complete too.
        for entry in history.entries(&Filter::default()).unwrap() {
            let number = entry.row.safety.submitted;
            assert_eq!(entry.row, numbered(number), "entry {}", entry.summary.id);
            assert_eq!(entry.summary.throughput_per_s, Some(number as f64));
        }
        let number = u64::from(kill) + 1_000_000;
        let id = history.record(&run(), &numbered(number), &Retention::default()).unwrap();
        assert!(recorded.iter().all(|(known, _)| *known < id), "{id} was given twice");
        recorded.push((id, number));
    }
    assert!(recorded.len() as u32 >= KILLS + (KILLS - EARLY_KILLS), "{recorded:?}");
}

#[test]
fn version_1_history_is_migrated_and_stays_writable() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.sqlite");
    Connection::open(&path).unwrap().execute_batch(STORED_HISTORY).unwrap();

    let mut history = History::open(&path).unwrap();
    let entries = history.entries(&Filter::default()).unwrap();
    let results: Vec<ScenarioResult> = entries.iter().map(|entry| entry.row.clone()).collect();
    assert_eq!(results, run().results);
    let kept: Vec<_> =
        entries.iter().map(|entry| (entry.summary.pinned, entry.summary.expires_unix_ms)).collect();
    assert_eq!(kept, [(true, None), (false, None)]);
    assert_eq!(history.query("response_ns_p99", &Filter::default()).unwrap().len(), 2);
    check_integrity(&path);

    let id = history.record(&run(), &numbered(1), &Retention::default()).unwrap();
    assert_eq!(history.get(id).unwrap().row, numbered(1));
    assert_eq!(history.list(&Filter::default()).unwrap().len(), 3);
}
