//! Runs schedules on the contract's template, with the mistakes of a first adapter.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{Folders, ScheduleSeries, Schedules, Verdict};

include!("../../../consensus-bench-protocol/template.rs");

/// The example, with an edit of each cluster's specification.
struct Edited(fn(&mut ClusterSpec) -> Result<(), LaunchError>);

impl Protocol for Edited {
    fn descriptor(&self) -> Descriptor {
        PrimaryBackup.descriptor()
    }

    fn replicas(&self, mut spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        (self.0)(&mut spec)?;
        PrimaryBackup.replicas(spec)
    }
}

const PLAIN: Schedules = Schedules::Seeded { series: ScheduleSeries::Plain, liars: 0, seeds: 3 };

/// Runs schedules with one folder for findings and committed files, so that every finding is committed at once.
fn verdict(schedules: Schedules, protocol: &dyn Protocol, folder: &tempfile::TempDir) -> Verdict {
    let folders =
        Folders { committed: folder.path().into(), findings: folder.path().into(), protocols: Vec::new() };
    schedules.run(protocol, &folders, |_, text| panic!("{text}"))
}

fn failure(schedules: Schedules, protocol: &dyn Protocol, folder: &tempfile::TempDir) -> String {
    match verdict(schedules, protocol, folder) {
        Verdict::Failed(text) => text,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_failing_seed_is_shrunk_and_its_file_fails_until_the_bug_is_fixed() {
    let folder = tempfile::tempdir().unwrap();
    assert!(matches!(verdict(Schedules::Committed, &PrimaryBackup, &folder), Verdict::Skipped(_)));
    let forgetful = Edited(|spec| {
        spec.durable = false;
        Ok(())
    });
    let found = failure(PLAIN, &forgetful, &folder);
    assert!(found.contains(", shrunk to ") && found.contains("\nschedule: "), "{found}");
    let replayed = failure(Schedules::Committed, &forgetful, &folder);
    let mut story = found.lines().filter(|line| line.starts_with('>')).peekable();
    assert!(story.peek().is_some() && story.all(|line| replayed.contains(line)), "{found}\n{replayed}");
    let mut files: Vec<_> = folder.path().read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    let file = files.pop().unwrap();
    files.iter().for_each(|other| {
        std::fs::write(other, "format 1\nprotocol primary-backup\nreplicas 3\n1 ms all faults end").unwrap()
    });
    let text = std::fs::read_to_string(&file).unwrap();
    let steps: String = text.split_inclusive('\n').filter(|line| !line.starts_with("situation")).collect();
    let after_edit = |text: String| {
        std::fs::write(&file, text).unwrap();
        verdict(Schedules::Committed, &PrimaryBackup, &folder)
    };
    assert_eq!(after_edit(steps.clone()), Verdict::Passed);
    for (edited, why) in [
        (steps.clone() + "situation: replica 0 leads term 99, acknowledged commands 77", "no longer reaches"),
        (steps.replace("primary-backup", "old-name"), "no protocol for the files of old-name"),
    ] {
        let verdict = after_edit(edited);
        assert!(matches!(&verdict, Verdict::Skipped(text) if text.contains(why)), "{verdict:?}");
    }
    std::fs::write(folder.path().join("cut.schedule"), "format 1\nreplicas three").unwrap();
    assert!(failure(Schedules::Committed, &PrimaryBackup, &folder).contains("cut.schedule: line 2"));
}

#[test]
fn an_adapter_without_determinism_or_virtual_time_fails_in_one_line() {
    static LAUNCHES: AtomicU64 = AtomicU64::new(0);
    let random = Edited(|spec| {
        spec.seed = LAUNCHES.fetch_add(1, Relaxed);
        Ok(())
    });
    let real = Edited(|_| Err(LaunchError::NotSimulated { protocol: "mine", why: "it has threads" }));
    for (protocol, cause) in [(random, "is not deterministic"), (real, "it has threads")] {
        let text = failure(PLAIN, &protocol, &tempfile::tempdir().unwrap());
        assert!(text.contains(cause) && text.lines().count() == 1, "{text}");
    }
}

#[test]
fn a_panic_fails_with_its_seed() {
    let text = failure(PLAIN, &Edited(|_| panic!("no such entry")), &tempfile::tempdir().unwrap());
    assert!(text.contains("seed 0") && text.contains("no such entry"), "{text}");
}

#[test]
fn replicas_that_never_restart_need_no_log() {
    struct WithoutRecovery;
    impl Protocol for WithoutRecovery {
        fn descriptor(&self) -> Descriptor {
            let particulars = Particulars { never_restarts: true, ..Particulars::default() };
            Descriptor { particulars, ..PrimaryBackup.descriptor() }
        }

        fn replicas(&self, mut spec: ClusterSpec) -> Result<Replicas, LaunchError> {
            spec.durable = false;
            PrimaryBackup.replicas(spec)
        }
    }
    for (name, schedules) in Schedules::all(&WithoutRecovery, 20).into_iter().skip(1) {
        assert_eq!(
            verdict(schedules, &WithoutRecovery, &tempfile::tempdir().unwrap()),
            Verdict::Passed,
            "{name}"
        );
    }
    let checks = crate::conformance::listed::of_program(false, &[]);
    let verdict_of = |name| checks.iter().find(|one| one.name == name).unwrap().run(&WithoutRecovery).0;
    assert!(
        matches!(verdict_of("the_tolerated_crashes_stop_no_one"), Verdict::Skipped(why) if why.contains("never restart"))
    );
    assert!(matches!(verdict_of("every_command_is_flushed_before_its_answer"), Verdict::Skipped(_)));
    assert_eq!(verdict_of("what_replicas_count_adds_up"), Verdict::Passed);
}
