//! Tests that `--baseline`, `compare`, the gate and `prove` give one change the same findings, and that every name which
//! they print can be typed. None of them passes if a step of it fails.
//!
//! This test is also the program of both sides. They differ in the settings of the reference protocol, whose costs are
//! known, and the workspace's own program only starts one of them.
#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::process::{self, ExitCode};
use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench::{bench, cli};
use consensus_bench_load::reference::{KEPT, Reference};
use serde_json::Value;

include!("../../protocols/consensus-bench-protocol/example.rs");

/// The variable that makes this program a side, and the variable of a side's child processes.
const SIDE: &str = "SIDE";
const CHILD: &str = consensus_bench_process::child::VARIABLE;
/// The file whose text kills each child that has it in its request.
const KILL_FILE: &str = "target/kill";
/// The file that names the sides whose clusters of four replicas stall.
const STALL_FILE: &str = "target/stall";
/// The setting of the side that fails with five replicas, and violates a guarantee with thirteen.
const KEPT_IF_BROKEN: f64 = 257.0;
/// No timing decides anything here: CPU times have a wide tolerance, and the others are ignored.
const POLICY: &str = r#"
build = { arguments = [], program = "starter" }
scenarios.files = ["own.toml"]
exact.scenarios = ["small_writes", "wide_area", "mine"]
instructions.effect = "ignore"
paired = { block_ms = 10, screen_pairs = 6, tolerance = 1.0 }
rule = [
    { tier = "paired", effect = "ignore" },
    { tier = "paired", metric = "cpu_ns_per_commit", effect = "block" },
    { tier = "paired", metric = "flushes_in_sequence", effect = "block", tolerance = 0.25 },
    { scenario = "over_tcp", tolerance = 0.95 },
    { scenario = "small_writes", metric = "held_heap_bytes", tolerance = 0.125 },
    { scenario = "wide_area", metric = "total_flushes", effect = "ignore" },
]
"#;
/// One benchmark of each kind, for comparisons that run to their end many times.
const BRIEF_POLICY: &str = r#"
build = { arguments = [], program = "starter" }
exact.scenarios = ["small_writes"]
instructions.effect = "ignore"
paired = { block_ms = 10, screen_pairs = 6, tolerance = 1.0 }
rule = [
    { tier = "paired", effect = "ignore" },
    { tier = "paired", scenario = "commit", metric = "cpu_ns_per_commit", effect = "block" },
]
"#;
const OWN_SCENARIO: &str = r#"
[[scenario]]
name = "mine"
measure = { kind = "exact", topologies = ["lan"], replicas = [3], clients = [1], commits = 20, recovery = false }
"#;
const MANIFEST: &str = r#"
package = { name = "starter", edition = "2024" }
dev-dependencies.protocol-conformance.path = "conformance"
[workspace]
"#;

#[global_allocator]
static ALLOCATOR: consensus_bench::resources::CountingAllocator =
    consensus_bench::resources::CountingAllocator;

/// The reference protocol without its claim to tolerate faults, which a proof's schedules would refute.
struct Known;

impl Protocol for Known {
    fn descriptor(&self) -> Descriptor {
        Descriptor { tolerates: |_, _| 0, ..Reference.descriptor() }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let is_broken = spec.settings.get(&KEPT) == KEPT_IF_BROKEN;
        let stalls = |side: String| fs::read_to_string(STALL_FILE).is_ok_and(|sides| sides.contains(&side));
        match spec.replicas {
            4 if std::env::var(SIDE).is_ok_and(stalls) => {
                Ok(Replicas::new(DriverOptions::of(&Reference.descriptor()), |_: Boot<Command>| Ok(Mute)))
            }
            5 if is_broken => Err(LaunchError::Library("it never starts".into())),
            13 if is_broken => {
                Ok(Replicas::new(DriverOptions::of(&PrimaryBackup.descriptor()), |boot: Boot<Command>| {
                    Ok(Forking(Backup {
                        id: boot.id,
                        replicas: boot.replicas,
                        open: Vec::new(),
                        delivered: 0,
                    }))
                }))
            }
            _ => Reference.replicas(spec),
        }
    }
}

/// A replica that answers nothing.
struct Mute;

impl Replica for Mute {
    type Message = Packet;
    type Record = Command;

    fn step(&mut self, _: Time, _: Input<Packet>, _: &mut Effects<Self>) {}
}

/// The example's replica, whose backups apply other commands than the primary.
struct Forking(Backup);

impl Replica for Forking {
    type Message = Packet;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, now: Time, mut input: Input<Packet>, effects: &mut Effects<Self>) {
        if let Input::Message { message: Packet::Accept(slot, command), .. } = &mut input {
            *command = Command::new(CommandId(u64::MAX / 2 + *slot), &[]);
        }
        self.0.step(now, input, effects);
    }
}

/// The tolerance and the verdict of each timing and each changed count, by row and metric.
type Verdicts = BTreeMap<String, (f64, String)>;

/// A repository whose branch `main` is the base, and whose checked-out commit is the head.
struct Workspace(tempfile::TempDir);

impl Workspace {
    fn new(head: &str, policy: &str) -> Workspace {
        let at = Workspace(tempfile::tempdir().unwrap());
        at.write("Cargo.toml", MANIFEST);
        at.write("conformance/Cargo.toml", "package = { name = 'protocol-conformance', edition = '2024' }");
        at.write("conformance/src/lib.rs", "");
        at.write("ci/policy.toml", policy);
        at.write("ci/own.toml", OWN_SCENARIO);
        at.write(".gitignore", "target");
        at.tool("git init --quiet --initial-branch main");
        at.commit("base");
        at.tool("git checkout --quiet -b change");
        at.commit(head);
        at
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, file: &str, text: &str) {
        fs::create_dir_all(self.path(file).parent().unwrap()).unwrap();
        fs::write(self.path(file), text).unwrap();
    }

    fn tool(&self, line: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        assert!(
            process::Command::new(words[0])
                .args(&words[1..])
                .current_dir(&self.0)
                .status()
                .unwrap()
                .success(),
            "{line}"
        );
    }

    /// Commits a program that starts a side, and builds it as `target/SIDE`.
    fn commit(&self, side: &str) {
        let start = format!(
            "Command::new({:?}).args(std::env::args().skip(1)).env({SIDE:?}, {side:?})",
            std::env::current_exe().unwrap()
        );
        let imports = "use std::{os::unix::process::CommandExt, process::Command};";
        self.write(
            "src/main.rs",
            &format!("{imports} fn main() {{ drop({start}.exec()) }} #[test] fn builds() {{}}"),
        );
        self.write("target/empty", "");
        self.tool(&format!("rustc src/main.rs -o target/{side}"));
        self.tool("cargo generate-lockfile --quiet --offline");
        self.tool("git add --all");
        self.tool("git -c user.name=a -c user.email=a@example.org commit --quiet --message x");
    }

    /// Returns the command that starts a program in the workspace.
    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> process::Command {
        let mut command = process::Command::new(program);
        command.current_dir(&self.0).env("PWD", self.0.path()).env_remove("CARGO_MANIFEST_DIR");
        command
            .env("CONSENSUS_BENCH_HOME", self.path("target/home"))
            .env("CRITERION_HOME", self.path("target/criterion"));
        command
    }

    /// Runs a side, checks its exit code, and returns its output and its errors.
    fn call(&self, side: &str, arguments: &str, code: i32) -> [String; 2] {
        let mut program = self.command(self.path("target").join(side));
        let output = program
            .args(arguments.split(' '))
            .env("CONSENSUS_BENCH_FAIL_ON_REGRESSION", "1")
            .output()
            .unwrap();
        let printed = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{arguments}:\n{}", printed.concat());
        printed
    }

    fn says(&self, arguments: &str, code: i32, words: &str) {
        let printed = self.call("head", arguments, code).concat();
        assert!(printed.contains(words), "{arguments}: no `{words}` in:\n{printed}");
    }

    /// Returns the findings that a command writes as JSON.
    fn verdicts(&self, arguments: &str) -> Verdicts {
        self.call("head", &format!("{arguments} --write json=target/found.json"), 3);
        let report: Value =
            serde_json::from_slice(&fs::read(self.path("target/found.json")).unwrap()).unwrap();
        let tiers = report["tiers"]
            .as_array()
            .cloned()
            .unwrap_or(vec![report["counts"].clone(), report["speed"].clone()]);
        let findings = tiers.iter().flat_map(|tier| tier["findings"].as_array().unwrap());
        let entry = |finding: &Value| {
            let [row, metric, verdict] =
                ["row", "metric", "verdict"].map(|key| finding[key].as_str().unwrap());
            let verdict = if metric == "cpu_ns_per_commit" { "timed" } else { verdict };
            (format!("{row} {metric}"), (finding["tolerance"].as_f64().unwrap(), verdict.into()))
        };
        findings.map(entry).collect()
    }

    /// Returns the benchmark, the cost, the tolerance and the verdict of each line of the newest page's tables.
    fn lines_of_page(&self) -> BTreeSet<[String; 4]> {
        let page = fs::read_to_string(self.path("target/home/compared.html")).unwrap();
        let tag = regex::Regex::new("<[^>]*>").unwrap();
        let line = |row: &str| {
            let cells: Vec<String> = row
                .replace("</th>", "</td>")
                .split("</td>")
                .map(|cell| tag.replace_all(cell, "").into())
                .collect();
            let verdict = if cells[1] == "CPU/commit" { 1 } else { 8 };
            [0, 1, 6, verdict].map(|index| cells[index].clone())
        };
        page.split("</tr>").filter(|row| row.contains("<svg class=\"bar ")).map(line).collect()
    }
}

fn all_four_commands_agree(at: &Workspace) {
    let of_gate = at.verdicts("gate --base main --tier exact,paired");
    assert_eq!(of_gate["with_log/known flushes_in_sequence"], (0.25, "improved".into()));
    assert_eq!(of_gate["small_writes/known held_heap_bytes"], (0.125, "regressed".into()));
    assert_eq!(of_gate["small_writes/known total_flushes"], (0.02, "improved".into()));
    let named = at.verdicts("compare target/base target/head --scenario small_writes,over_tcp");
    assert_eq!(named["over_tcp/known cpu_ns_per_commit"].0, 0.95);
    assert!(!of_gate.contains_key("wide_area/known total_flushes"));
    let benchmarks: BTreeSet<&str> = of_gate.keys().filter_map(|name| name.split('/').next()).collect();
    // The loss of held heap has ended the comparison, and one finding stands for the other timings.
    assert_eq!(benchmarks, ["commit", "mine", "others", "small_writes", "wide_area", "with_log"].into());

    assert_eq!(at.verdicts("prove --protocol known --base main --seeds 1"), of_gate);
    assert_eq!(at.verdicts("compare target/base target/head"), of_gate);
    // `cargo bench` writes no JSON, so its page is compared with that of `compare`.
    let of_compare = at.lines_of_page();
    assert!(of_compare.len() > of_gate.len());
    at.says("--bench --baseline before", 3, "known is better:");
    assert_eq!(at.lines_of_page(), of_compare);
}

fn every_name_can_be_typed(at: &Workspace) {
    at.says("run --quiet --scenario idle --save-baseline after", 0, "1 row saved");
    for (name, code) in skip::thinned([("mine", 3), ("small_writes", 3), ("with_log", 0)], 3) {
        at.says("list", 0, &format!("\n  {name} "));
        at.says(&format!("list {name}/known"), 0, &format!("{name}: "));
        at.says(&format!("run --quiet --scenario {name}/known"), 0, name);
        at.says(&format!("--bench --list --exact {name}/known"), 0, &format!("{name}/known"));
        for operands in ["target/base target/head", "before after"] {
            let flags = "--fail-on-regression --policy ci/policy.toml --format markdown";
            at.says(&format!("compare {operands} --scenario {name}/known {flags}"), code, name);
        }
    }
    for (command, code) in
        [("list", 2), ("run --scenario", 2), ("compare before after --scenario", 2), ("--bench", 5)]
    {
        at.says(&format!("{command} smal_writes"), code, "did you mean `small_writes`?");
    }
    at.says(
        "compare target/base target/head --scenario attack/known,small_writes",
        3,
        "not judged: attack/known",
    );
    for operands in ["target/base target/head", "before after"] {
        let flags = "--scenario attack/known,with_log --fail-on-regression";
        at.says(&format!("compare {operands} {flags}"), 5, "not judged: attack/known");
    }
    at.says("run --scenario attack/known,idle --baseline after --fail-on-regression", 5, "no such path");
    at.says(
        "compare target/base target/head --scenario paths/no-op,with_log --fail-on-regression",
        5,
        "not judged: paths/no-op",
    );
    at.says("list idle/knwon", 2, "did you mean `known`?");
    at.says("--bench --baseline before --exact mine/known", 3, "  mine/known (");
    let [printed, _] = at.call("head", "run --quiet --scenario idle", 0);
    let run = printed.rsplit('/').nth(1).unwrap();
    at.says(&format!("compare after target/home/{run}"), 0, "Passed: no change was found");
    at.says("compare before after --scenario small_writes", 0, "the settings of its row idle/known");
    at.says("run --scenario idle --replicas 7", 2, "only `--seed` and `--set` apply");
}

fn criterion_targets_follow_the_rules_of_baselines(at: &Workspace) {
    for (id, code) in [("small_writes/known", 3), ("commit/known/clients=1", 0)] {
        let bench = format!("--bench --noplot --warm-up-time 0.01 --measurement-time 0.02 --exact {id}");
        let missing =
            at.call("head", &format!("{bench} --baseline missing --save-baseline other"), 5).concat();
        assert!(missing.contains("no baseline `missing`") && missing.lines().count() == 1, "{missing}");
        at.says(&format!("{bench} --baseline before"), code, "base = before, head = this run");
        at.says(&format!("{bench} --save-baseline own"), 0, "1 row saved");
        at.says(&format!("{bench} --baseline own"), 0, "Passed: no change was found");
        // Criterion's samples remain, as earlier releases have left them.
        at.call("head", "baseline rm own", 0);
        at.says(&format!("{bench} --baseline-lenient own"), 0, "only Criterion has a baseline `own`");
    }
}

fn a_gain_a_loss_a_violation_and_a_failure_get_one_decision(at: &Workspace) {
    at.write("ci/policy.toml", &POLICY.replace("\"mine\"]", "\"idle\", \"many_replicas\"]"));
    at.commit("broken");
    let files = "--write markdown=target/found.md --write junit=target/found.xml";
    let mut views = Vec::new();
    let mut read = |file: &str| views.push(fs::read_to_string(at.path(file)).unwrap());
    let mut printed = Vec::new();
    for command in ["gate --base main --tier exact", "compare target/base target/broken"] {
        printed.push(at.call("broken", &format!("{command} {files}"), 6).concat());
        read("target/found.md");
        read("target/found.xml");
    }
    read("target/home/compared.html");
    printed.push(at.call("broken", "--bench --baseline before", 6).concat());
    read("target/home/compared.html");
    let proof =
        at.call("broken", "prove --protocol known --base main --seeds 1 --write markdown=target/found.md", 6);
    read("target/found.md");
    let decision = proof[0].lines().next().unwrap();
    assert!(
        decision.starts_with("Blocked: known violates a guarantee, and known is worse in held heap"),
        "{decision}"
    );
    for view in views.iter().chain(&printed) {
        assert!(view.contains(decision), "no `{decision}` in:\n{view}");
    }
    for part in ["violation: many_replicas/known", "known is worse", "failure: idle/known", "known is better"]
    {
        assert!(
            printed.iter().all(|screen| screen.contains(&format!("\n{part}"))),
            "no `{part}` in:\n{}",
            printed.concat()
        );
    }
}

fn a_broken_policy_is_refused_before_any_measurement(at: &Workspace) {
    at.write("ci/policy.toml", "exact.tolerance = 5");
    for command in ["--bench", "run --scenario idle"] {
        let printed = at.call("head", &format!("{command} --baseline before"), 2).concat();
        assert!(printed.contains("expected 0 to 1") && printed.lines().count() == 1, "{printed}");
    }
}

fn the_failures_of_a_new_protocol_are_not_known() {
    let at = Workspace::new("wider", BRIEF_POLICY);
    let gate = "gate --base main --tier safety --protocol bold";
    let [printed, _] = at.call("wider", gate, 6);
    assert!(printed.starts_with("Blocked: bold"), "{printed}");
    let entry = printed[printed.find("[[finding]]").unwrap()..].split("\n\n").next().unwrap();
    at.write("ci/accepted.toml", entry);
    at.commit("wider");
    assert!(at.call("wider", gate, 0)[0].starts_with("Passed, if the reviewer agrees"));
}

fn a_stall_prevents_a_proof_only_if_it_is_new_or_frequent(at: &Workspace) {
    let cases = [
        ("base,better", 12, 0, "only known stalls"),
        ("better", 400, 6, "and 0 on the base"),
        ("better", 12, 6, "the base shows nothing of this kind"),
        ("base,better", 400, 5, "it stalls too often"),
    ];
    for (stalling, seeds, code, words) in skip::thinned(cases, 2) {
        at.write(STALL_FILE, stalling);
        let prove = format!("prove --protocol known --base main --seeds {seeds}");
        let printed = at.call("better", &prove, code).concat();
        assert!(printed.contains(words), "{printed}");
    }
    fs::remove_file(at.path(STALL_FILE)).unwrap();
}

/// Makes each step fail in turn, in comparisons that pass otherwise, and without `--fail-on-regression`.
fn no_command_passes_if_a_step_fails(at: &Workspace) {
    at.call("base", "run --quiet --scenario idle --save-baseline before", 0);
    let mut commands = [
        "--bench --baseline before",
        "compare target/base target/better",
        "gate --base main --tier exact,instructions,paired",
        "prove --protocol known --base main --seeds 1",
    ];
    // `script` starts its arguments under the fault. In the sample, a fault meets one command, and the next fault another.
    let mut check = |fault: &str, script: &str| {
        commands.rotate_left(1);
        for command in skip::thinned(commands, if fault == "none" { 1 } else { 4 }) {
            let output = at
                .command("sh")
                .args(["-c", script, "sh", "target/better"])
                .args(command.split(' '))
                .output()
                .unwrap();
            let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let says_pass =
                printed.lines().any(|line| line.starts_with("Passed") || line.starts_with("Proven"));
            assert_eq!(
                [says_pass, output.status.success()],
                [fault == "none"; 2],
                "{fault}: {command}:\n{printed}"
            );
        }
    };
    let plain = r#"exec "$@""#;
    check("none", plain);
    for request in ["seeds", "block"] {
        at.write(KILL_FILE, &format!("\"part\":\"{request}\""));
        check(&format!("a child is killed in `{request}`"), plain);
    }
    fs::remove_file(at.path(KILL_FILE)).unwrap();
    check("no room", r#"trap '' XFSZ; ulimit -f 100; exec "$@""#);
    let read_only =
        r#"exec unshare -rm sh -c 'mount --bind -o ro target/home target/home && exec "$@"' sh "$@""#;
    if at.command("sh").args(["-c", read_only, "sh", "true"]).output().unwrap().status.success() {
        check("a read-only home", read_only);
    }

    at.write("ci/policy.toml", &BRIEF_POLICY.replace("instructions.effect = \"ignore\"", ""));
    at.commit("better");
    at.write("target/tools/valgrind", "#!/bin/sh\nexit 1\n");
    check("a broken tool", r#"chmod +x target/tools/valgrind; PATH=$PWD/target/tools:$PATH exec "$@""#);
    check("a removed base", r#"rm -rf target/base target/home/programs; git branch -D main; exec "$@""#);
}

/// Ends this child as the kernel would if its request has `text`, and otherwise lets another process answer.
fn die_or_forward(text: &str) -> ExitCode {
    let request = std::io::read_to_string(std::io::stdin()).unwrap();
    if request.contains(text) {
        process::Command::new("kill").args(["-9", &process::id().to_string()]).status().unwrap();
    }
    let mut other = process::Command::new(std::env::current_exe().unwrap());
    let mut other = other.env(KILL_FILE, "spared").stdin(process::Stdio::piped()).spawn().unwrap();
    std::io::Write::write_all(&mut other.stdin.take().unwrap(), request.as_bytes()).unwrap();
    ExitCode::from(other.wait().unwrap().code().unwrap_or(1) as u8)
}

fn main() -> ExitCode {
    if let (Some(_), None, Ok(text)) =
        (std::env::var_os(CHILD), std::env::var_os(KILL_FILE), fs::read_to_string(KILL_FILE))
    {
        return die_or_forward(&text);
    }
    if [SIDE, CHILD].iter().any(|name| std::env::var_os(name).is_some()) {
        let values = match std::env::var(SIDE).as_deref() {
            Ok("head") => [1.0, 256.0],
            Ok("better") => [1.0, 1.0],
            Ok("broken") => [1.0, KEPT_IF_BROKEN],
            _ => [2.0, 1.0],
        };
        let mut suite = Suite::default();
        suite
            .register(
                "known",
                Arc::new(Known),
                ["flushes", "kept_bytes"].map(String::from).into_iter().zip(values).collect(),
            )
            .unwrap();
        // A side repeats its schedules in this program, without its variable.
        if matches!(std::env::var(SIDE).as_deref(), Ok("wider") | Err(_)) {
            suite.register("bold", Arc::new(Reference), BTreeMap::new()).unwrap();
        }
        let is_bench = std::env::args().any(|argument| argument == "--bench");
        return if is_bench { bench::overview_of(&[], &suite) } else { cli::main(&suite) };
    }
    if !skip::is_selected("one_comparison") {
        return ExitCode::SUCCESS;
    }
    let at = Workspace::new("head", POLICY);
    at.call("base", "run --quiet --scenario idle --save-baseline before", 0);
    all_four_commands_agree(&at);
    every_name_can_be_typed(&at);
    criterion_targets_follow_the_rules_of_baselines(&at);
    a_gain_a_loss_a_violation_and_a_failure_get_one_decision(&at);
    a_broken_policy_is_refused_before_any_measurement(&at);
    the_failures_of_a_new_protocol_are_not_known();
    let at = Workspace::new("better", BRIEF_POLICY);
    a_stall_prevents_a_proof_only_if_it_is_new_or_frequent(&at);
    no_command_passes_if_a_step_fails(&at);
    ExitCode::SUCCESS
}
