//! A replica that never returns from a step ends the process, so the test runs in a process of its own.

use std::process::Command;

use consensus_bench_schedules::{Hang, ScheduleParameters, ScheduleSeries, Search, with_watchdog};
use protocol_core::{Descriptor, LaunchError, Protocol, Settings, Simulation, SimulationSpec};

use crate::primary_backup::{Slip, WithSlip};

const ALONE: &str = "CONSENSUS_BENCH_TEST_ALONE";

struct HangsWithSeed(u64);

impl Protocol for HangsWithSeed {
    fn descriptor(&self) -> Descriptor {
        WithSlip(Slip::None).descriptor()
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        spin_while(spec.seed == self.0);
        WithSlip(Slip::None).simulate(spec)
    }
}

#[inline(never)]
fn spin_while(is_stuck: bool) {
    while std::hint::black_box(is_stuck) {}
}

#[test]
#[cfg(target_os = "linux")]
fn a_step_that_does_not_end_is_reported_with_its_seed_and_its_function() {
    const NAME: &str = "explore::hang::a_step_that_does_not_end_is_reported_with_its_seed_and_its_function";
    if std::env::var_os(ALONE).is_some() {
        let report = |hang: Hang| {
            println!("{}: {}", hang.case.seed_label(), hang.violation);
            42
        };
        let search = Search {
            name: "hangs",
            protocol: &HangsWithSeed(3),
            settings: &Settings::default(),
            plan: ScheduleParameters::default(),
            series: ScheduleSeries::Plain,
        };
        let explore = || search.run(5);
        return drop(with_watchdog(consensus_bench_profile::stack_of_thread, report, explore));
    }
    let mut alone = Command::new(std::env::current_exe().unwrap());
    let output = alone.args(["--exact", NAME, "--nocapture"]).env(ALONE, "1").output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(42), "{said}");
    assert!(said.contains("seed=3: health: replica 0 hangs") && said.contains("hang::spin_while`"), "{said}");
}
