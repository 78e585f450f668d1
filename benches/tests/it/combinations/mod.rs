//! Tests that every pair of values of a scenario's dimensions runs correctly or is refused with a reason. A seeded sample
//! runs with the other tests, and `ci/study combinations` runs all cases.

mod cases;

use std::panic::catch_unwind;
use std::process::Output;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use cases::{Case, Dimensions, Happening, SettingsFrom, Subcommand};
use consensus_bench_data::results::{Outcome, RunResults, ScenarioResult};
use consensus_bench_data::scenario::{StorageConfig, TransportKind};
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_UNSAFE, EXIT_USAGE};
use protocol_core::patient;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::ledger::check_laws;
use crate::place::{Place, text};

const SEED: u64 = 1;
/// The number of sampled cases that must run. The sample has as many other cases.
const SAMPLE: usize = 3;
/// The number of concurrent cases. They mostly wait for their clusters.
const AT_ONCE: usize = 3;
/// A setting whose effect is visible in the results and that no protocol has by default, as is `LINGER_US`.
const HEARTBEAT_MS: f64 = 40.0;
const LINGER_US: f64 = 3_000.0;

#[test]
fn a_sample_of_combinations_runs_right_or_is_refused() {
    let dimensions = Dimensions::new();
    let mut all = dimensions.all_pairs(SEED);
    all.shuffle(&mut ChaCha8Rng::seed_from_u64(SEED));
    let (running, others): (Vec<Case>, Vec<Case>) =
        all.into_iter().partition(|case| dimensions.must_run(case));
    try_all(&dimensions, &[&running[..SAMPLE], &others[..SAMPLE]].concat());
}

#[test]
#[ignore = "takes minutes: `ci/study combinations`"]
fn all_combinations_run_right_or_are_refused() {
    let seed = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(SEED);
    let dimensions = Dimensions::new();
    try_all(&dimensions, &dimensions.all_pairs(seed));
}

fn try_all(dimensions: &Dimensions, cases: &[Case]) {
    let next = AtomicUsize::new(0);
    let ran = AtomicUsize::new(0);
    let wrong = Mutex::new(Vec::new());
    let work = || {
        while let Some(case) = cases.get(next.fetch_add(1, Relaxed)) {
            let must_run = dimensions.must_run(case);
            match catch_unwind(|| PreparedCase::new(*case).try_it(must_run)) {
                Ok(has_run) => _ = ran.fetch_add(usize::from(has_run), Relaxed),
                Err(_) => wrong.lock().unwrap().push(format!("{case:?}\n{}", case.file())),
            }
        }
    };
    std::thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    let wrong = wrong.into_inner().unwrap();
    println!(
        "{} cases: {} ran, {} are wrong, the others were refused",
        cases.len(),
        ran.into_inner(),
        wrong.len()
    );
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A case in a folder of its own.
struct PreparedCase {
    case: Case,
    place: Place,
    /// The settings that the case applies, by flags or by a file.
    settings: Vec<(&'static str, f64)>,
    flags: String,
}

impl PreparedCase {
    fn new(case: Case) -> PreparedCase {
        let place = Place::with("s.toml", case.file());
        let tunables =
            consensus_bench_suite::suite().get(case.protocol).unwrap().protocol.descriptor().tunables;
        let mut settings = vec![("heartbeat_ms", HEARTBEAT_MS), ("linger_us", LINGER_US)];
        settings.retain(|(name, _)| {
            case.settings != SettingsFrom::Defaults && tunables.iter().any(|one| one.name == *name)
        });
        let flags = if case.settings == SettingsFrom::File {
            let lines: String =
                settings.iter().map(|(name, value)| format!("{name} = {value:?}\n")).collect();
            std::fs::write(place.path().join("set.toml"), format!("[settings.{}]\n{lines}", case.protocol))
                .unwrap();
            "--file s.toml --settings set.toml".into()
        } else {
            settings.iter().fold("--file s.toml".to_string(), |flags, (name, value)| {
                format!("{flags} --set {name}={value}")
            })
        };
        PreparedCase { case, place, settings, flags }
    }

    /// Runs and checks the case. Returns `false` if it was refused.
    fn try_it(&self, must_run: bool) -> bool {
        let name = self.case.named();
        let flags = &self.flags;
        let first = self.place.run(&match self.case.command {
            Subcommand::Tune => format!("tune {name} --scenario s {flags} --goal min-p99 --blocks 4 --budget 20s --block-duration 100ms --format json"),
            // A mostly idle load would give the profile too few samples.
            Subcommand::Profile => format!("profile s {name} {flags} --clients 1024 --duration {}s --format json", patient(Duration::from_secs(2)).as_secs()),
            _ => self.run("--save-baseline first"),
        });
        if first.status.code() == Some(EXIT_USAGE.into()) {
            let why = text(&first.stderr);
            assert!(!must_run, "{:?} is refused: {why}", self.case);
            assert!(
                why.starts_with("error: ") && why.lines().count() == 1 && first.stdout.is_empty(),
                "{why}"
            );
            assert!(!self.place.run("report latest").status.success(), "a refused run left results");
            return false;
        }
        match self.case.command {
            Subcommand::Tune | Subcommand::Profile => self.check_study(&first),
            _ => self.check_run(&first),
        }
        true
    }

    fn run(&self, more: &str) -> String {
        format!("run --protocol {} {} --quiet --format json {more}", self.case.named(), self.flags)
    }

    /// Checks a run and returns its row. Returns `None` if lease reads were stale under a fault, which that setting
    /// allows.
    fn row(&self, output: &Output) -> Option<ScenarioResult> {
        let errors = text(&output.stderr);
        let mut run: RunResults =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{errors}"));
        let row = run.results.remove(0);
        let is_stale = row.reads_missed_writes()
            && row.safety.lost == 0
            && output.status.code() == Some(EXIT_UNSAFE.into());
        if is_stale
            && self.case.reading == Some("lease")
            && matches!(self.case.happening, Happening::One(_) | Happening::Timeline)
        {
            return None;
        }
        assert_eq!(
            (output.status.code(), &row.outcome),
            (Some(EXIT_OK.into()), &Outcome::Completed),
            "{:?}: {errors}",
            self.case
        );
        assert!(
            row.safety.checked && row.safety.acknowledged > 0 && !row.metrics.is_empty(),
            "{:?}",
            row.safety
        );
        assert!(row.faults.iter().all(|fault| fault.not_measured.is_none()), "{:?}", row.faults);
        check_laws(&row);
        Some(row)
    }

    fn check_run(&self, first: &Output) {
        let Some(row) = self.row(first) else { return };
        self.check_what_was_in_force(&row);
        match self.case.command {
            // If the baseline had no matching row, the run would fail with a different exit code.
            Subcommand::Baseline => {
                let compared = self.place.run(&self.run("--baseline first"));
                // Some rows can't be compared, which is no pass.
                if text(&compared.stderr).contains("No verdict: nothing could be judged") {
                    assert_eq!(compared.status.code(), Some(EXIT_BASELINE.into()));
                } else {
                    self.row(&compared);
                }
            }
            Subcommand::Receipt => {
                self.place.says("receipt latest --output receipt.json");
                let again = self.place.run("reproduce receipt.json");
                let said = text(&again.stdout);
                let is_stale = again.status.code() == Some(EXIT_UNSAFE.into());
                // A short run in real time may be inconclusive.
                let is_undecided = !row.scenario.work.is_virtual() && said.contains("\nundecided");
                assert!(
                    said.contains("\nreproduced")
                        || is_undecided
                        || is_stale && self.case.reading == Some("lease"),
                    "{said}{}",
                    text(&again.stderr)
                );
                if !is_stale {
                    self.check_stored_comparison(&row);
                }
            }
            Subcommand::Report => {
                self.place.says("report latest --output page.html");
                let page = std::fs::read_to_string(self.place.path().join("page.html")).unwrap();
                assert!(
                    page.contains(&format!("data-protocol=\"{}\"", row.protocol)),
                    "the page has no row of it"
                );
            }
            _ => self.check_other_clock(&row),
        }
    }

    /// Checks that the rows of the first and the latest run belong together.
    fn check_stored_comparison(&self, row: &ScenarioResult) {
        let compared = self.place.run("compare first latest --budget 0s --format json");
        let said = text(&compared.stdout);
        assert!(said.contains("\"refused\": []"), "{said}{}", text(&compared.stderr));
        // Without a budget only counts are judged, and a row in real time has none.
        let expected = if row.scenario.work.is_virtual() { EXIT_OK } else { EXIT_BASELINE };
        assert_eq!(compared.status.code(), Some(expected.into()), "{said}");
    }

    fn check_what_was_in_force(&self, row: &ScenarioResult) {
        let case = &self.case;
        assert_eq!(row.protocol, case.named() + if case.in_processes { "@processes" } else { "" });
        let network = if case.in_processes { TransportKind::Tcp } else { case.network };
        assert_eq!((row.scenario.network.kind, row.scenario.storage), (network, case.storage));
        assert_eq!(row.scenario.work.is_virtual(), case.is_virtual);
        assert!(
            row.fsync.is_some() || case.is_virtual || case.storage == StorageConfig::Memory,
            "it had no log"
        );
        if case.reading.is_some() {
            assert!(
                row.settings["read_percent"] == 40.0
                    && row.safety.registers.is_some_and(|read| read.operations > 0)
            );
            assert_eq!(row.settings.get("lease_reads_flag") == Some(&1.0), case.reading == Some("lease"));
        }
        for &(name, value) in &self.settings {
            assert_eq!(row.settings.get(name), Some(&value), "{name}");
        }
        assert_eq!(row.timing.heartbeat_ms == HEARTBEAT_MS, !self.settings.is_empty());
        // A command waits for the linger before it is answered, however fast the machine is.
        if self.settings.contains(&("linger_us", LINGER_US)) {
            let tails = row
                .metrics
                .iter()
                .filter(|metric| metric.key.name().ends_with("_ns_p99"))
                .map(|metric| metric.value);
            let before =
                row.faults.iter().flat_map(|fault| &fault.cycles).map(|cycle| cycle.p99_before_ns as f64);
            assert!(tails.chain(before).any(|ns| ns >= LINGER_US * 1e3), "commands did not linger");
        }
    }

    /// Checks that the scenario gives the same verdicts on the other clock, real or virtual, if it runs there.
    fn check_other_clock(&self, row: &ScenarioResult) {
        let is_virtual = !self.case.is_virtual;
        let network = TransportKind::Channel;
        let other = PreparedCase::new(Case { is_virtual, network, in_processes: false, ..self.case });
        let output = other.place.run(&other.run(""));
        if output.status.code() == Some(EXIT_USAGE.into()) {
            return assert!(!Dimensions::new().must_run(&other.case), "{}", text(&output.stderr));
        }
        let verdicts = |row: &ScenarioResult| {
            row.faults
                .iter()
                .map(|fault| (fault.fault.clone(), fault.tolerated, fault.lost, fault.applied_twice))
                .collect::<Vec<_>>()
        };
        assert!(other.row(&output).is_none_or(|other| verdicts(&other) == verdicts(row)));
    }

    /// Checks that the output of `tune` or `profile` names the protocol and the settings that ran.
    fn check_study(&self, output: &Output) {
        let said = text(&output.stdout);
        assert_eq!(output.status.code(), Some(EXIT_OK.into()), "{:?}: {}", self.case, text(&output.stderr));
        serde_json::from_str::<serde_json::Value>(&said).unwrap();
        let name = self.case.named() + if self.case.in_processes { "@processes" } else { "" };
        assert!(said.contains(&format!("\"{name}\"")), "{said}");
        let reads = self.case.reading.map(|_| ("read_percent", 40.0));
        for (name, value) in self.settings.iter().copied().chain(reads) {
            assert!(said.contains(&format!("\"{name}\": {value:?}")), "{name} is not in force: {said}");
        }
    }
}
