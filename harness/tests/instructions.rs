//! Tests that a comparison counts instructions and other settings, and what it does without valgrind.
//!
//! This test is also the program of both sides. The head is a copy in which one byte differs.
#![allow(clippy::unwrap_used)]

use std::hint::black_box;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{self, ExitCode};
use std::sync::{Arc, Once};
use std::{env, fs, thread};

use consensus_bench::cli;
use consensus_bench::suite::Suite;
use consensus_bench_data::scenario::Scenario;

include!("../../protocols/consensus-bench-protocol/example.rs");

/// The last byte is the change of this program: `0` for none, `C` for a checksum, `P` for one under the plain seed alone, `F` for a
/// failure under `EAGER`, and `T` for a thread.
static CHANGE: [u8; 27] = *b"the change of this program0";
const EAGER: Tunable = Tunable::flag("eager_flag", false);
/// Each replica holds more memory under this setting, so that it is worth counting.
const ROOMY: Tunable = Tunable::flag("roomy_flag", false);
/// Both sides fail under this setting.
const BROKEN: Tunable = Tunable::flag("broken_flag", false);
const OF_INSTRUCTIONS: &str = "exact.scenarios = ['small_writes']\npaired.effect = 'ignore'";
/// All tiers judge, but only one workload has instructions.
const OF_ALL: &str = "paired = { block_ms = 10, screen_pairs = 6, tolerance = 1.0 }\n\
    rule = [{ tier = 'instructions', effect = 'ignore' }, { tier = 'instructions', scenario = 'small_writes', effect = 'block' }]";
const OF_SETTINGS: &str = "instructions.effect = 'ignore'\npaired.effect = 'ignore'";

#[global_allocator]
static ALLOCATOR: consensus_bench::resources::CountingAllocator =
    consensus_bench::resources::CountingAllocator;

fn change() -> u8 {
    black_box(&CHANGE)[CHANGE.len() - 1]
}

struct Changed;

impl Protocol for Changed {
    fn descriptor(&self) -> Descriptor {
        Descriptor { tunables: &[EAGER, ROOMY, BROKEN], ..PrimaryBackup.descriptor() }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        if change() == b'T' {
            static POOL: Once = Once::new();
            POOL.call_once(|| drop(thread::spawn(|| thread::sleep(std::time::Duration::MAX))));
        }
        if spec.settings.get(&BROKEN) == 1.0 || spec.settings.get(&EAGER) == 1.0 && change() == b'F' {
            return Err(LaunchError::Library("it never starts".into()));
        }
        if spec.settings.get(&EAGER) == 1.0 && change() == b'C' {
            return Err(LaunchError::Settings("the checksum is never eager".into()));
        }
        let room = if spec.settings.get(&ROOMY) == 1.0 { 10_000 } else { 0 };
        let has_checksum = change() == b'C' || change() == b'P' && spec.seed == Scenario::named("any").seed;
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), move |boot: Boot<Command>| {
            let open = Vec::with_capacity(room);
            Ok(Checking {
                backup: Backup { id: boot.id, replicas: boot.replicas, open, delivered: 0 },
                has_checksum,
            })
        }))
    }
}

struct Checking {
    backup: Backup,
    has_checksum: bool,
}

impl Replica for Checking {
    type Message = Packet;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, now: Time, input: Input<Packet>, effects: &mut Effects<Self>) {
        if self.has_checksum {
            black_box(checksum());
        }
        self.backup.step(now, input, effects);
    }
}

#[inline(never)]
fn checksum() -> u64 {
    let mut sum = 1_u64;
    while sum < 50 {
        sum += 1;
    }
    sum
}

struct Folder(tempfile::TempDir);

impl Folder {
    fn write_program(&self, name: &str, content: &[u8]) -> PathBuf {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    /// Writes a copy of this program with a change.
    fn write_side(&self, name: &str, change: u8) {
        let mut program = fs::read(env::current_exe().unwrap()).unwrap();
        let pattern = regex::bytes::Regex::new(&String::from_utf8_lossy(black_box(&CHANGE))).unwrap();
        let end = pattern.find(&program).unwrap().end();
        program[end - 1] = change;
        self.write_program(name, &program);
    }

    /// Compares a head with the base, checks the exit code, and returns the output in one line.
    fn compare(&self, head: &str, policy: &str, search_path: &str, code: i32) -> String {
        fs::write(self.0.path().join("policy.toml"), policy).unwrap();
        let output = process::Command::new(self.0.path().join(head))
            .args(["compare", "./base", &format!("./{head}"), "--policy", "policy.toml"])
            .current_dir(&self.0)
            .env("CONSENSUS_BENCH_HOME", self.0.path().join("home"))
            .env("PATH", search_path)
            .env_remove("CARGO_MANIFEST_DIR")
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        printed.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

fn more_instructions_block_with_their_function_and_are_counted_once(at: &Folder, search_path: &str) {
    let Some(version) = consensus_bench_callgrind::valgrind_version() else {
        return skip::unavailable("it needs valgrind: `apt-get install valgrind`");
    };
    let first = at.compare("checksum", OF_INSTRUCTIONS, search_path, 3);
    assert!(first.starts_with("Blocked: changed is worse in instructions (+"), "{first}");
    assert!(first.contains("instructions in checksum (instructions)"), "{first}");
    // This valgrind can only tell its version.
    let with_version = |version: &str| {
        let script = format!("#!/bin/sh\ntest \"$1\" = --version && echo '{version}'");
        let folder = at.write_program("tools/valgrind", script.as_bytes()).with_file_name("");
        format!("{}:{search_path}", folder.display())
    };
    let again = at.compare("checksum", OF_INSTRUCTIONS, &with_version(&version), 3);
    assert_eq!(again.split(')').next(), first.split(')').next());
    let other = at.compare("checksum", OF_INSTRUCTIONS, &with_version("valgrind-3.99.0"), 1);
    assert!(other.contains("callgrind can't count changed"), "{other}");
}

fn a_confirmed_loss_spares_the_instructions_under_other_settings(at: &Folder, search_path: &str) {
    if consensus_bench_callgrind::valgrind_version().is_none() {
        return skip::unavailable("it needs valgrind: `apt-get install valgrind`");
    }
    let page = || fs::read_to_string(at.0.path().join("home/compared.html")).unwrap();
    at.compare("checksum", OF_ALL, search_path, 3);
    assert!(
        page().contains("under other settings are not counted")
            && !page().contains("small_writes/changed/roomy_flag=1")
    );
    at.compare(
        "checksum",
        &OF_ALL.replace("'block'", "'warn'").replace("paired = {", "paired = { effect = 'ignore',"),
        search_path,
        0,
    );
    assert!(page().contains("small_writes/changed/roomy_flag=1"));
}

fn more_instructions_under_the_plain_seed_alone_are_no_change(at: &Folder, search_path: &str) {
    if consensus_bench_callgrind::valgrind_version().is_none() {
        return skip::unavailable("it needs valgrind: `apt-get install valgrind`");
    }
    let printed = at.compare("unlucky", OF_INSTRUCTIONS, search_path, 0);
    assert!(printed.starts_with("Passed: no change was found"), "{printed}");
}

fn a_library_with_threads_is_not_counted(at: &Folder, search_path: &str) {
    if consensus_bench_callgrind::valgrind_version().is_none() {
        return skip::unavailable("it needs valgrind: `apt-get install valgrind`");
    }
    let printed = at.compare("threaded", OF_INSTRUCTIONS, search_path, 0);
    assert!(printed.contains("starts threads"), "{printed}");
}

fn without_valgrind_a_note_says_what_is_not_seen(at: &Folder) {
    let printed = at.compare("checksum", OF_INSTRUCTIONS, "/nowhere", 0);
    assert!(
        printed.contains("work in a library is not seen") && printed.contains("install valgrind"),
        "{printed}"
    );
}

fn a_setting_blocks_if_only_the_head_fails_under_it(at: &Folder, search_path: &str) {
    let printed = at.compare("failing", OF_SETTINGS, search_path, 1);
    assert!(printed.contains("small_writes/changed/eager_flag=1"), "{printed}");
    assert!(printed.contains("--scenario 'small_writes/changed/eager_flag=1'"), "{printed}");
    let printed = at.compare("checksum", OF_SETTINGS, search_path, 0);
    assert!(printed.contains("changed is not compared with broken_flag=1"), "{printed}");
    assert!(printed.contains("with eager_flag=1, which the head refuses"), "{printed}");
}

fn main() -> ExitCode {
    let is_copy =
        !env::current_exe().unwrap().file_name().unwrap().to_string_lossy().starts_with("instructions");
    if is_copy {
        let mut suite = Suite::default();
        suite.register("changed", Arc::new(Changed), Default::default()).unwrap();
        return cli::main(&suite);
    }
    if !skip::is_selected("instructions") {
        return ExitCode::SUCCESS;
    }
    let at = Folder(tempfile::tempdir().unwrap());
    for (name, change) in
        [("base", b'0'), ("checksum", b'C'), ("unlucky", b'P'), ("failing", b'F'), ("threaded", b'T')]
    {
        at.write_side(name, change);
    }
    let search_path = env::var("PATH").unwrap();
    more_instructions_block_with_their_function_and_are_counted_once(&at, &search_path);
    a_confirmed_loss_spares_the_instructions_under_other_settings(&at, &search_path);
    more_instructions_under_the_plain_seed_alone_are_no_change(&at, &search_path);
    a_library_with_threads_is_not_counted(&at, &search_path);
    without_valgrind_a_note_says_what_is_not_seen(&at);
    a_setting_blocks_if_only_the_head_fails_under_it(&at, &search_path);
    ExitCode::SUCCESS
}
