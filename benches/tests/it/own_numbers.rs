//! Tests that `--baseline`, `tune` and `profile` refuse scenarios that are more than one load on one cluster, and that
//! `profile` refuses replicas in other processes.

use crate::place::{Place, text};

const ELSEWHERE: &str = "place = 'processes'\n[[scenario]]\nname = 'far'\n\
                         [[scenario.phase]]\nkind = 'steady'\nduration_s = 1\nrate_per_s = 300\n";

#[test]
fn tune_and_profile_refuse_what_is_more_than_one_load() {
    let place = Place::new();
    for (scenario, why) in [
        ("groups", "not many groups"),
        ("scalability", "name one with `--replicas`"),
        ("fault_tolerance", "without faults"),
        ("disks", "without faults"),
        ("members", "membership changes"),
        ("joining", "membership changes"),
    ] {
        for command in [
            format!("tune raft-rs --goal min-cost --scenario {scenario}"),
            format!("profile {scenario} raft-rs"),
        ] {
            let error = place.refuses(&command, 2);
            assert!(error.contains(why), "{command}: {error}");
        }
    }
    assert!(!place.home().exists(), "nothing ran");
}

#[test]
fn replicas_in_other_processes_are_tuned_there_and_not_profiled() {
    let place = Place::with("s.toml", ELSEWHERE);
    assert!(place.refuses("profile high_load raft-rs@processes", 2).contains("profile `raft-rs`, which"));
    assert!(place.refuses("profile far raft-rs --file s.toml", 2).contains("remove `place`"));
    // A trial's error message names the row that would have run.
    let error = place.refuses("tune raft-rs --file s.toml --scenario far --goal min-cost --clients 0", 2);
    assert!(error.contains("far/raft-rs@processes"), "{error}");
}

#[test]
fn groups_never_pass_against_a_baseline() {
    const RUN: &str = "run -q --no-history --scenario groups --size 2 --protocol raft-rs";
    let place = Place::new();
    place.says(&format!("{RUN} --save-baseline before"));
    let error = place.refuses(&format!("{RUN} --baseline before --fail-on-regression"), 2);
    assert!(error.contains("groups_2: `--fail-on-regression` can't judge it"), "{error}");

    let compared = place.run("compare before latest --verbose --fail-on-regression");
    let said = text(&compared.stdout);
    assert_eq!(compared.status.code(), Some(5), "{said}");
    assert!(said.contains("No verdict") && said.contains("groups_2_heap_bytes_per_group"), "{said}");
    assert!(said.contains("not judged: groups_2/raft-rs"), "{said}");
}
