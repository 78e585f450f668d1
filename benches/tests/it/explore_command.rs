//! `explore` at its limits: of events, and of the user's patience.

use crate::place::{Place, text};

/// Heartbeats that make many events in little virtual time.
const BUSY: &str = "explore --protocol raft-rs --seeds 1 --set heartbeat_ms=1";

#[test]
fn a_long_horizon_gets_as_many_events_as_it_needs() {
    let explored = &Place::new().json(&format!("{BUSY} --horizon-ms 80000 --format json"))[0];
    assert!(explored["events"].as_u64().unwrap() > 2_000_000, "{explored}");
}

#[test]
fn a_schedule_that_is_cut_off_has_no_verdict() {
    let explored = Place::new().run(&format!("{BUSY} --replicas 61"));
    let said = text(&explored.stdout);
    assert_eq!(explored.status.code(), Some(7), "{said}");
    assert!(said.contains("1 without a verdict") && !said.contains("VIOLATED"), "{said}");
}

#[test]
fn a_varied_schedule_keeps_what_is_given_and_its_finding_repeats() {
    let place = Place::new();
    let found = place
        .run("explore --protocol raft-rs --varied --first-seed 1875 --seeds 5 --set batch_append_flag=1");
    let said = text(&found.stdout);
    assert_eq!(found.status.code(), Some(6), "{said}");
    assert!(said.contains("shrunk to:") && !said.contains("setting batch_append_flag"), "{said}");
    let replay =
        said.lines().find_map(|line| line.strip_prefix("replay: ")?.split_once(" explore ")).unwrap().1;
    let again = text(&place.run(&format!("explore {replay}")).stdout);
    assert_eq!(again.lines().nth(2), said.lines().nth(2), "{again}");
}

#[cfg(target_os = "linux")]
#[test]
fn an_interrupt_keeps_what_was_found() {
    // Its first seed has a stale read.
    let arguments = "explore --protocol raft-rs --set lease_reads_flag=1 --set election_max_ms=450 --commands 1500 \
                     --first-seed 251 --seeds 100000000";
    // Two seconds of CPU time are many schedules, however busy the machine is.
    let ended = Place::new().interrupted(arguments, 200);
    let said = text(&ended.stdout);
    assert_eq!(ended.status.code(), Some(130), "{said}");
    assert!(said.contains(" of 100000000 seeds") && said.contains("seed 251\n  linearizability: "), "{said}");
}
