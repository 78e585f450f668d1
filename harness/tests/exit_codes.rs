//! Tests that output which can't be written is an error, and that a violation keeps its exit code and its story whatever
//! else fails. What a library prints changes neither, and a violation that the base has too does not block.
//!
//! The exit code belongs to a process, so this test is also a suite's program and a bench target.
#![allow(clippy::unwrap_used)]

use std::fs::{self, File};
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench::{bench, cli};
use consensus_bench_data::files::SAMPLE;
use consensus_bench_load::interrupt;

include!("../../protocols/consensus-bench-protocol/example.rs");

/// Cargo sets this variable for a test. Without it, this program is the suite's command line or bench target.
const SET_BY_CARGO: &str = "CARGO_PKG_NAME";
/// A device that accepts no write.
const FULL: &str = "/dev/full";
const NO_SPACE: &str = "error: standard output: can't be written: No space left on device";
/// The part of a story in which a backup applies the wrong command.
const STORY: &str = "\n> ";

const RESTART: &str = "after the recovery, all replicas restart as soon as a write is answered";
const PRINTED: &str = "the role has changed";
/// With this variable, no backup forks.
const REPAIRED: &str = "FORKS_IS_REPAIRED";
/// The seed under which `panics` forks. Over a hundred seeds fail before it.
const RARE_SEED: u64 = 228;

const SCENARIOS: &str = r#"
[[scenario]]
name = "cost"
measure = { kind = "exact", replicas = [3], clients = [1], commits = 20, warm_up_commits = 0, recovery = false }

[[scenario]]
name = "hooked"
measure = { kind = "exact", replicas = [3], clients = [1], commits = 20, warm_up_commits = 0, recovery = false }
hooks = { post = ["false"] }
"#;

/// The example, with a flaw.
#[derive(Clone, Copy, PartialEq)]
enum Flawed {
    /// Backups apply other commands than the primary.
    Forks,
    /// The launch fails.
    Fails,
    /// A request interrupts the process, as Ctrl-C does.
    Interrupts,
    /// A request never ends.
    Hangs,
    /// Every request is printed on both streams.
    Prints,
    /// A request is printed, and ends the process with the code of success.
    Exits,
    /// A request is printed, and causes a segmentation fault.
    Faults,
    /// The first request panics in two of three schedules. In some of the others, backups fork.
    Panics,
    /// The first request can't be simulated in two of three schedules.
    Unsimulated,
    /// It refuses virtual time, unless it is repaired.
    Refuses,
    /// A request is printed, and overflows the stack.
    Recurses,
}

fn recurse(depth: u64) -> u64 {
    if std::hint::black_box(depth) == u64::MAX { 0 } else { recurse(depth + 1) + 1 }
}

/// A replica with its flaw and its cluster's seed.
struct FlawedReplica(Flawed, Backup, u64);

impl Replica for FlawedReplica {
    type Message = Packet;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, now: Time, mut input: Input<Packet>, effects: &mut Effects<Self>) {
        match (self.0, &mut input) {
            (Flawed::Prints, Input::Requests(_)) => {
                println!("{PRINTED}");
                eprintln!("{PRINTED}");
            }
            (Flawed::Exits, Input::Requests(_)) => {
                eprintln!("{PRINTED}");
                std::process::exit(0);
            }
            (Flawed::Faults, Input::Requests(_)) => {
                eprintln!("{PRINTED}");
                rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::SEGV)
                    .unwrap();
                std::thread::park();
            }
            (Flawed::Recurses, Input::Requests(_)) => {
                eprintln!("{PRINTED}");
                std::hint::black_box(recurse(0));
            }
            (Flawed::Panics, Input::Requests(_)) => assert!(self.2.is_multiple_of(3), "an old bug"),
            (Flawed::Unsimulated, Input::Requests(_)) => {
                assert!(self.2.is_multiple_of(3), "it {}", LaunchError::NOT_SIMULATED)
            }
            (
                Flawed::Forks | Flawed::Panics,
                Input::Message { message: Packet::Accept(slot, command), .. },
            ) if std::env::var_os(REPAIRED).is_none() && (self.0 == Flawed::Forks || self.2 == RARE_SEED) => {
                *command = Command::new(CommandId(u64::MAX / 2 + *slot), &[]);
            }
            (Flawed::Interrupts, Input::Requests(_)) => interrupt::request(),
            (Flawed::Hangs, Input::Requests(_)) => loop {
                std::thread::park();
            },
            _ => {}
        }
        self.1.step(now, input, effects);
    }
}

impl Protocol for Flawed {
    fn descriptor(&self) -> Descriptor {
        let name = [
            "forks",
            "fails",
            "interrupts",
            "hangs",
            "prints",
            "exits",
            "faults",
            "panics",
            "unsimulated",
            "refuses",
            "recurses",
        ][*self as usize];
        Descriptor { name, ..PrimaryBackup.descriptor() }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let flaw = *self;
        if flaw == Flawed::Refuses && std::env::var_os(REPAIRED).is_none() {
            return Err(LaunchError::NotSimulated { protocol: "refuses", why: "it has threads" });
        }
        if flaw == Flawed::Fails {
            return Err(LaunchError::Library("it never starts".into()));
        }
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), move |boot: Boot<Command>| {
            Ok(FlawedReplica(
                flaw,
                Backup { id: boot.id, replicas: boot.replicas, open: Vec::new(), delivered: 0 },
                spec.seed,
            ))
        }))
    }
}

/// The part of the surroundings that does not work.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Trouble {
    Nothing,
    FullOutput,
    /// Standard output and standard error are both full.
    FullStreams,
    /// Standard output and standard error go to a pipe without a reader.
    ClosedPipe,
    /// A file has this path, where the program needs a folder.
    FileAt(&'static str),
    /// A folder has this path, where the program needs a file.
    FolderAt(&'static str),
}

/// Runs the program in a new workspace, and returns its exit code and all that it printed. `--bench` selects the bench
/// target.
fn call(arguments: &str, trouble: Trouble) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let schedule = "format 1\nprotocol forks\nreplicas 3\n100 ms command\n200 ms all faults end\n";
    let policy = "[safety]\nschedules = 1\n[scenarios]\nfiles = ['../s.toml']\n[exact]\nscenarios = ['cost']\nseeded_scenarios = []\n";
    for name in ["baselines", "ci", "home"] {
        fs::create_dir(path(name)).unwrap();
    }
    for (name, content) in [
        ("Cargo.toml", &b"[workspace]\n"[..]),
        ("ci/policy.toml", policy.as_bytes()),
        ("s.toml", SCENARIOS.as_bytes()),
        ("one.schedule", schedule.as_bytes()),
        ("restart.schedule", format!("{schedule}{RESTART}").as_bytes()),
        ("results.json", SAMPLE),
        ("stale.edn", include_bytes!("it/imports/stale.edn")),
    ] {
        fs::write(path(name), content).unwrap();
    }
    let mut program = std::process::Command::new(std::env::current_exe().unwrap());
    program.args(arguments.split(' ')).current_dir(&folder).env_clear();
    program.env("CONSENSUS_BENCH_HOME", path("home")).env("CRITERION_HOME", path("criterion"));
    program.env("CONSENSUS_BENCH_SCENARIOS", path("s.toml")).env("PATH", std::env::var_os("PATH").unwrap());
    let full = || File::create(FULL).unwrap();
    let closed = || Stdio::from(std::io::pipe().unwrap().1);
    match trouble {
        Trouble::Nothing => {}
        Trouble::FullOutput => _ = program.stdout(full()),
        Trouble::FullStreams => _ = program.stdout(full()).stderr(full()),
        Trouble::ClosedPipe => _ = program.stdout(closed()).stderr(closed()),
        Trouble::FileAt(name) => fs::write(path(name), "").unwrap(),
        Trouble::FolderAt(name) => fs::create_dir_all(path(name)).unwrap(),
    }
    let output = program.output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn expect(arguments: &str, trouble: Trouble, code: i32, parts: &[&str]) {
    let (ended, printed) = call(arguments, trouble);
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_told = parts.iter().all(|part| printed.contains(part) || words.contains(part));
    assert!(ended == Some(code) && is_told, "{arguments} with {trouble:?}: {ended:?}, {parts:?}:\n{printed}");
}

fn unwritten_output_is_an_error_and_a_closed_pipe_is_none() {
    for arguments in [
        "--help",
        "--version",
        "list",
        "list --format json",
        "completions bash",
        "explain batch-too-small",
        "report results.json --format text",
        "explore --protocol primary-backup --seeds 1",
        "run --file s.toml --scenario cost --protocol primary-backup",
        "baseline exact --protocol primary-backup",
        "--bench --list",
        "--bench cost/primary-backup",
        "--bench --test --exact commit/primary-backup/clients=1",
    ] {
        let (code, printed) = call(arguments, Trouble::FullOutput);
        assert!(
            code == Some(1) && printed.matches(NO_SPACE).count() == 1,
            "{arguments}: {code:?}: {printed}"
        );
        expect(arguments, Trouble::FullStreams, 1, &[]);
        expect(arguments, Trouble::ClosedPipe, 0, &[]);
    }
}

fn a_violation_outlasts_unwritable_streams() {
    for (arguments, story) in [
        ("explore --protocol forks --seeds 1", STORY),
        ("explore --replay one.schedule", STORY),
        ("gate --tier safety --protocol forks", "violates a guarantee"),
        ("run --file s.toml --scenario cost --protocol forks", "SAFETY VIOLATION"),
        ("baseline exact --protocol forks", "SAFETY VIOLATION"),
        ("import stale.edn", "SAFETY VIOLATION"),
        ("--bench cost/forks", "SAFETY VIOLATION"),
        ("--bench --test --exact commit/forks/clients=1", "SAFETY VIOLATION"),
    ] {
        expect(arguments, Trouble::FullOutput, 6, &[story]);
        expect(arguments, Trouble::FullStreams, 6, &[]);
        expect(arguments, Trouble::ClosedPipe, 6, &[]);
    }
}

fn a_violation_outlasts_unwritable_files() {
    let findings = Trouble::FileAt("home/findings");
    let unwritten = "can't be written";
    for (arguments, trouble, parts) in [
        ("explore --protocol forks --seeds 1", findings, &[STORY, unwritten, "--first-seed 0"][..]),
        ("explore --protocol forks --seeds 1 --format json", findings, &["\"schedule\": null", unwritten]),
        ("explore --replay one.schedule", findings, &[STORY, unwritten]),
        ("gate --tier safety --protocol forks", findings, &["violates a guarantee", unwritten]),
        (
            "gate --tier safety --protocol forks --write json=/dev/full",
            Trouble::Nothing,
            &["violates a guarantee", unwritten],
        ),
        ("import stale.edn", findings, &["SAFETY VIOLATION", unwritten]),
        (
            "run --file s.toml --scenario cost --protocol forks",
            Trouble::FolderAt("home/history.sqlite"),
            &["SAFETY VIOLATION", "FAILED history"],
        ),
    ] {
        expect(arguments, trouble, 6, parts);
    }
    expect(
        "gate --tier safety --protocol primary-backup --write json=/dev/full",
        Trouble::Nothing,
        1,
        &["No verdict", unwritten],
    );
}

fn a_violation_outlasts_later_failures_and_interrupts() {
    for (arguments, parts) in [
        ("explore --protocol forks,fails --seeds 1", &[STORY, "it never starts"][..]),
        ("explore --protocol forks,fails --seeds 1 --format json", &["\"story\"", "it never starts"]),
        ("explore --protocol forks,interrupts --seeds 1", &[STORY]),
        ("explore --protocol forks,fails --replay one.schedule", &[STORY, "it never starts"]),
        ("explore --protocol forks,interrupts --replay one.schedule", &[STORY]),
        ("gate --tier safety --protocol forks,fails", &["violates a guarantee", "it never starts"]),
        ("gate --tier safety --protocol forks,interrupts", &["violates a guarantee", "interrupted"]),
        // Without `--quiet`, the estimate of the time would send the first request.
        (
            "run --quiet --file s.toml --scenario hooked --protocol forks,interrupts",
            &["SAFETY VIOLATION", "FAILED"],
        ),
        ("import stale.edn missing.edn", &["SAFETY VIOLATION", "missing.edn"]),
    ] {
        expect(arguments, Trouble::Nothing, 6, parts);
    }
    expect("explore --protocol interrupts --seeds 1", Trouble::Nothing, 130, &[]);
}

fn a_violation_outlasts_a_hang() {
    let arguments = "explore --protocol forks,hangs --seeds 1 --format json";
    expect(arguments, Trouble::Nothing, 6, &["SAFETY VIOLATION in forks", "hangs at"]);
}

fn what_a_library_prints_goes_to_a_file_and_accompanies_a_failure() {
    for arguments in [
        "explore --protocol prints --seeds 1 --format json",
        "gate --tier safety --protocol prints",
        "run --file s.toml --scenario cost --protocol prints",
        "--bench cost/prints",
    ] {
        let (code, printed) = call(arguments, Trouble::Nothing);
        let is_diverted = printed.contains("home/printed.log") && !printed.contains(PRINTED);
        assert!(code == Some(0) && is_diverted, "{arguments}: {code:?}: {printed}");
    }
    expect("explore --protocol prints,forks --seeds 1", Trouble::Nothing, 6, &["its last lines", PRINTED]);
}

fn the_last_words_of_a_library_are_shown_however_it_ends_the_process() {
    let arguments = "run --file s.toml --scenario cost --protocol";
    expect(
        &format!("{arguments} exits"),
        Trouble::Nothing,
        1,
        &["the library ended the process", "printed.log", PRINTED],
    );
    for (protocol, cause) in [("faults", "has crashed"), ("recurses", "has overflowed its stack")] {
        let (code, printed) = call(&format!("{arguments} {protocol}"), Trouble::Nothing);
        assert!(
            code.is_none() && printed.contains(PRINTED) && printed.contains(cause),
            "{code:?}: {printed}"
        );
    }
}

fn a_restart_of_all_replicas_reveals_a_log_that_is_not_restored() {
    expect("explore --protocol primary-backup --replay one.schedule", Trouble::Nothing, 0, &[]);
    expect("explore --protocol primary-backup --replay restart.schedule", Trouble::Nothing, 6, &["crash 2"]);
}

fn only_a_violation_that_the_base_lacks_blocks() {
    let folder = tempfile::tempdir().unwrap();
    let this = std::env::current_exe().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let run = |program: &Path, arguments: &str| {
        let mut command = std::process::Command::new(program);
        command.args(arguments.split(' ')).current_dir(&folder).env_remove(SET_BY_CARGO);
        command
            .env_remove("CARGO_MANIFEST_DIR")
            .env("CONSENSUS_BENCH_HOME", folder.path().join("target/home"));
        let output = command.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code(), printed.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let git = |arguments: &str| assert_eq!(run(Path::new("git"), arguments).0, Some(0), "{arguments}");
    // Both programs pass their arguments on to this one, and the base's sets a variable.
    let gate = |protocol: &str, variable: &str, known: &str| {
        let policy = "[safety]\nschedules = 24\n[build]\narguments = []\nprogram = 'own'\n";
        write("ci/policy.toml", &format!("{policy}[known]\neffect = '{known}'\n"));
        for variable in [variable, "OF_HEAD"] {
            let call = format!(
                "Command::new({this:?}).env({variable:?}, \"\").args(std::env::args().skip(1)).exec()"
            );
            let imports = "use std::{os::unix::process::CommandExt, process::Command};";
            write("main.rs", &format!("{imports} fn main() {{ drop({call}) }}"));
            git("add --all");
            git("-c user.name=a -c user.email=a@example.org commit --quiet --message x");
        }
        run(&this, &format!("gate --base HEAD^ --tier safety --protocol {protocol}"))
    };
    ["baselines", "ci"].iter().for_each(|name| fs::create_dir(folder.path().join(name)).unwrap());
    let package = "[package]\nname = 'own'\nedition = '2024'\n";
    write("Cargo.toml", &format!("{package}[[bin]]\nname = 'own'\npath = 'main.rs'\n[workspace]\n"));
    write("Cargo.lock", "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.0\"\n");
    write(".gitignore", "target");
    git("init --quiet");
    for (protocol, variable, known, code, part) in [
        ("panics", "UNUSED", "warn", 0, "known: of 288 schedules, "),
        ("panics", "UNUSED", "block", 6, "an old bug"),
        ("panics", REPAIRED, "warn", 6, "the base shows nothing of this kind"),
        ("refuses,primary-backup", REPAIRED, "warn", 1, "although the base can"),
        ("forks", "UNUSED", "warn", 1, "forks passes no schedule"),
        ("unsimulated", "UNUSED", "warn", 1, LaunchError::NOT_SIMULATED),
    ] {
        let (ended, printed) = gate(protocol, variable, known);
        assert!(
            ended == Some(code) && printed.contains(part),
            "{protocol}, {variable}, {known}: {ended:?}: {printed}"
        );
    }
}

fn main() -> ExitCode {
    if std::env::var_os(SET_BY_CARGO).is_none() {
        let flawed = [
            Flawed::Forks,
            Flawed::Fails,
            Flawed::Interrupts,
            Flawed::Hangs,
            Flawed::Prints,
            Flawed::Exits,
            Flawed::Faults,
            Flawed::Panics,
            Flawed::Unsimulated,
            Flawed::Refuses,
            Flawed::Recurses,
        ];
        let flawed = flawed.map(|one| Arc::new(one) as Arc<dyn Protocol>);
        let suite =
            Suite::of([Arc::new(PrimaryBackup) as Arc<dyn Protocol>].into_iter().chain(flawed)).unwrap();
        let is_bench = std::env::args().any(|argument| argument == "--bench");
        return if is_bench { bench::commit_of(&[], &suite) } else { cli::main(&suite) };
    }
    if !skip::is_selected("exit_codes") {
        return ExitCode::SUCCESS;
    }
    if !Path::new(FULL).exists() {
        skip::unavailable(format!("this system has no {FULL}"));
        return ExitCode::SUCCESS;
    }
    std::thread::scope(|scope| {
        // The watchdog waits ten seconds for a replica that hangs.
        scope.spawn(a_violation_outlasts_a_hang);
        unwritten_output_is_an_error_and_a_closed_pipe_is_none();
        a_violation_outlasts_unwritable_streams();
        a_violation_outlasts_unwritable_files();
        a_violation_outlasts_later_failures_and_interrupts();
        what_a_library_prints_goes_to_a_file_and_accompanies_a_failure();
        the_last_words_of_a_library_are_shown_however_it_ends_the_process();
        a_restart_of_all_replicas_reveals_a_log_that_is_not_restored();
        only_a_violation_that_the_base_lacks_blocks();
    });
    ExitCode::SUCCESS
}
