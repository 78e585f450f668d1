//! The matrix of planted losses: each loss, in each kind of system, through each comparison, on an idle and on a busy machine.
//! No cell may pass, and each must name what was planted.

use std::path::Path;
use std::process::Output;
use std::sync::atomic::{AtomicBool, Ordering};

use consensus_bench_load::reference::{
    DELAY, FAILING, MESSAGES, REFERENCE, TAIL, TAIL_SHARE, WORK, program_manifest, server_manifest,
};
use protocol_core::Tunable;

use crate::place::{Place, text};

const MANIFEST: &str = "system/protocol.toml";
const SCENARIOS: &str = r#"
[[scenario]]
name = "timed"
timeout_ms = 600
phase = [{ kind = "steady", duration_s = 0.3, rate_per_s = 300 }]
[[scenario]]
name = "sparse"
timeout_ms = 600
phase = [{ kind = "steady", duration_s = 0.5, rate_per_s = 90 }]
[[scenario]]
name = "counted"
measure = { kind = "exact", topologies = ["lan"], replicas = [3], clients = [1], warm_up_commits = 5, commits = 20 }
"#;
/// The rule that keeps blocks short, because a p99 needs many requests.
const WITHOUT_P99: &str = "[[rule]]\nmetric = 'response_ns_p99'\neffect = 'ignore'";
const POLICY: &str = r#"
keep_default_rules = true
[scenarios]
files = ["../scenarios.toml"]
[exact]
scenarios = ["counted"]
# A likely loss gets three times as many pairs, so this shortens only the quantities that are merely noisy.
[paired]
confirm_pairs = 10
"#;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Loss {
    Work,
    Wait,
    /// A longer wait for one request in ten.
    Tail,
    Failures,
    /// Failures that are too seldom for a short block.
    LateFailures,
    Messages,
    /// A new version, which waits longer.
    Version,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum System {
    Library,
    Program,
    Server,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Route {
    Baseline,
    Compare,
    Gate,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Cell {
    loss: Loss,
    system: System,
    route: Route,
    is_busy: bool,
}

impl Loss {
    /// Returns the setting that plants the loss, its value in the head, and the words for what must be worse.
    fn planted(self) -> (Tunable, f64, &'static str) {
        match self {
            Loss::Work => (WORK, 500.0, "CPU/commit"),
            Loss::Wait | Loss::Version => (DELAY, 40_000.0, "p50"),
            Loss::Tail => (TAIL_SHARE, 10.0, "p99"),
            Loss::Failures => (FAILING, 10.0, "success"),
            Loss::LateFailures => (FAILING, 3.0, "success"),
            Loss::Messages => (MESSAGES, 3.0, "messages"),
        }
    }
}

impl Cell {
    /// Returns whether the cell can be planted. A library's version and its commits need a build, and `ci/planted` has those. A
    /// server counts no messages.
    fn exists(self) -> bool {
        match self.system {
            System::Library => self.loss != Loss::Version && self.route != Route::Gate,
            System::Program => true,
            System::Server => self.loss != Loss::Messages,
        }
    }

    /// Sets the system up as the base or the head, and returns the flags that name it.
    fn install(self, place: &Place, is_head: bool) -> String {
        let (tunable, value, _) = self.loss.planted();
        let executable = Path::new(env!("CARGO_BIN_EXE_consensus-bench"));
        // The length of the tail matters only once it has a share.
        let mut settings = vec![(TAIL, 500_000.0)];
        settings.extend(is_head.then_some((tunable, value)));

        let mut manifest = match self.system {
            System::Library => {
                let flags: String =
                    settings.iter().map(|(one, value)| format!(" --set {}={value}", one.name)).collect();
                return format!("--protocol {REFERENCE}{flags}");
            }
            System::Program => program_manifest(executable),
            System::Server => server_manifest(executable),
        };
        for (Tunable { name, default, .. }, value) in settings {
            let (before, rest) = manifest.split_once(&format!("name = \"{name}\"")).unwrap();
            let rest = rest.replacen(&format!("default = {default}"), &format!("default = {value}"), 1);
            manifest = format!("{before}name = \"{name}\"{rest}");
        }
        if is_head && self.loss == Loss::Version {
            manifest = manifest.replace("planted properties", "planted properties 2.0");
        }

        std::fs::create_dir_all(place.path().join("system")).unwrap();
        std::fs::write(place.path().join(MANIFEST), manifest).unwrap();
        format!("--protocol ./{MANIFEST}")
    }

    fn compare(self) -> Output {
        let rule = if self.loss == Loss::Tail { "" } else { WITHOUT_P99 };
        let place = Place::with_policy(&format!("{POLICY}{rule}"));
        std::fs::write(place.path().join("scenarios.toml"), SCENARIOS).unwrap();
        std::fs::write(place.path().join(".gitignore"), "/home\n").unwrap();

        let (scenario, tier) = match self.loss {
            Loss::Messages => ("counted", "exact"),
            Loss::LateFailures => ("sparse", "paired"),
            _ => ("timed", "paired"),
        };
        let run = format!("run --no-history --file scenarios.toml --scenario {scenario}");
        let base = self.install(&place, false);
        if self.route == Route::Gate {
            place.git("init --quiet");
            place.commit();
        } else {
            place.says(&format!("{run} {base} --save-baseline before"));
        }

        let head = self.install(&place, true);
        let command = match self.route {
            Route::Baseline => format!("{run} {head} --baseline before --fail-on-regression"),
            Route::Compare => {
                place.says(&format!("{run} {head} --save-baseline after"));
                "compare before after --fail-on-regression".into()
            }
            Route::Gate => {
                place.commit();
                format!("gate {head} --base HEAD^ --tier {tier}")
            }
        };
        beside_busy_loops(self.is_busy, || place.run(&format!("{command} --verbose")))
    }

    fn assert_blocked(self) {
        let output = self.compare();
        let said = text(&output.stdout);
        assert_eq!(output.status.code(), Some(3), "{self:?}: {said}{}", text(&output.stderr));

        let (_, _, words) = self.loss.planted();
        let (_, report) = said.split_once("Blocked: ").unwrap();
        assert!(report.lines().any(|line| line.contains(words) && line.contains('→')), "{self:?}: {said}");
        if self.loss == Loss::Version {
            let versions = "The base runs planted properties, and the head planted properties 2.0.";
            assert!(said.contains(versions), "{self:?}: {said}");
        }
    }
}

/// Runs a command, and meanwhile keeps every core busy if `is_busy`.
fn beside_busy_loops(is_busy: bool, command: impl FnOnce() -> Output + Send) -> Output {
    let loops = if is_busy { std::thread::available_parallelism().unwrap().get() } else { 0 };
    let has_ended = AtomicBool::new(false);

    std::thread::scope(|scope| {
        for _ in 0..loops {
            scope.spawn(|| {
                while !has_ended.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let output = scope.spawn(command).join();
        has_ended.store(true, Ordering::Relaxed);
        output.unwrap()
    })
}

/// Checks all cells of a loss if `ci/nightly` asks for them, and otherwise the given one.
fn check(loss: Loss, system: System, route: Route, is_busy: bool) {
    let usual = Cell { loss, system, route, is_busy };
    let mut cells = vec![usual];
    for system in [System::Library, System::Program, System::Server] {
        for route in [Route::Baseline, Route::Compare, Route::Gate] {
            let all = [false, true].map(|is_busy| Cell { loss, system, route, is_busy });
            cells.extend(all.into_iter().filter(|cell| cell.exists() && *cell != usual));
        }
    }
    skip::thinned(cells, usize::MAX).for_each(Cell::assert_blocked);
}

#[test]
fn more_work_is_blocked() {
    check(Loss::Work, System::Program, Route::Compare, false);
}

#[test]
fn a_longer_wait_is_blocked_on_a_busy_machine_too() {
    check(Loss::Wait, System::Library, Route::Baseline, true);
}

#[test]
fn a_new_tail_is_blocked_at_a_low_rate() {
    check(Loss::Tail, System::Library, Route::Baseline, false);
}

#[test]
fn new_failures_are_blocked() {
    check(Loss::Failures, System::Library, Route::Compare, false);
}

#[test]
fn failures_that_short_blocks_never_reach_are_blocked() {
    check(Loss::LateFailures, System::Library, Route::Baseline, false);
}

#[test]
fn more_messages_are_blocked() {
    check(Loss::Messages, System::Program, Route::Gate, false);
}

#[test]
fn a_slower_version_is_blocked_and_named() {
    check(Loss::Version, System::Server, Route::Baseline, false);
}
