//! Tests that a protocol which is deterministic within a process, but not across processes, gets no counts, no pass and
//! no replay.
//!
//! Only a suite's program can repeat a run in new processes, so this test is also such a program.
#![allow(clippy::unwrap_used)]

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use consensus_bench::suite::Suite;

include!("../../protocols/consensus-bench-protocol/example.rs");

/// Cargo sets this variable for a test. Without it, this program is the suite's command line.
const SET_BY_CARGO: &str = "CARGO_PKG_NAME";

/// The example, with a timer that depends on the id of the process.
struct PerProcess;

struct WithTimer(Backup);

impl Replica for WithTimer {
    type Message = Packet;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, now: Time, input: Input<Packet>, effects: &mut Effects<Self>) {
        if matches!(input, Input::Start) {
            effects.set_timer(TimerId(0), Duration::from_nanos(std::process::id().into()));
        }
        self.0.step(now, input, effects);
    }
}

impl Protocol for PerProcess {
    fn descriptor(&self) -> Descriptor {
        Descriptor { name: "per-process", ..PrimaryBackup.descriptor() }
    }

    fn replicas(&self, _: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), |boot: Boot<Command>| {
            Ok(WithTimer(Backup { id: boot.id, replicas: boot.replicas, open: Vec::new(), delivered: 0 }))
        }))
    }
}

fn main() -> ExitCode {
    if std::env::var_os(SET_BY_CARGO).is_none() {
        let protocols: [Arc<dyn Protocol>; 2] = [Arc::new(PrimaryBackup), Arc::new(PerProcess)];
        return consensus_bench::cli::main(&Suite::of(protocols).unwrap());
    }
    if !skip::is_selected("determinism") {
        return ExitCode::SUCCESS;
    }
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("baselines")).unwrap();
    std::fs::write(folder.path().join("Cargo.toml"), "[workspace]\n").unwrap();
    let schedule = "format 1\nprotocol primary-backup\nreplicas 3\n100 ms command\n200 ms all faults end\n";
    std::fs::write(folder.path().join("one.schedule"), schedule).unwrap();
    let call = |arguments: &str, protocol: &str| {
        let mut program = std::process::Command::new(std::env::current_exe().unwrap());
        program.args(arguments.split(' ')).args(["--protocol", protocol]).current_dir(&folder).env_clear();
        let output = program.output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };

    for arguments in ["explore --seeds 2", "explore --replay one.schedule"] {
        let (has_passed, printed) = call(arguments, "primary-backup");
        assert!(has_passed, "{arguments}: {printed}");
    }
    let (_, printed) = call("explore --seeds 1", "primary-backup");
    assert!(
        printed.contains("crashes, power failures and cut links, because it tolerates no fault"),
        "{printed}"
    );
    for arguments in
        ["explore --seeds 2", "explore --replay one.schedule", "baseline exact", "gate --tier safety"]
    {
        let (has_passed, printed) = call(arguments, "per-process");
        let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(!has_passed && words.contains("is not deterministic"), "{arguments}: {printed}");
        assert!(words.contains("timer") && !words.contains("replay:"), "{arguments}: {printed}");
        assert!(!words.contains("no violations"), "{arguments}: {printed}");
    }
    let counts = folder.path().join("baselines/exact.json");
    assert!(!counts.exists());

    // Counts that differ by chance must not be reported as a regression, or as a reason to commit new counts.
    assert!(call("baseline exact", "primary-backup").0);
    let of_other = std::fs::read_to_string(&counts).unwrap().replace("primary-backup", "per-process");
    std::fs::write(&counts, of_other.replace("total_messages", "former_name")).unwrap();
    let (has_passed, printed) = call("gate --tier exact", "per-process");
    assert!(
        !has_passed && printed.contains("deterministic") && !printed.contains("former_name"),
        "{printed}"
    );
    ExitCode::SUCCESS
}
