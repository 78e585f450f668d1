//! Tests `explore` on the command line, including its event limit and interruption.

use crate::place::{Place, text};

/// A command whose frequent heartbeats cause many events in little virtual time.
const BUSY: &str = "explore --protocol raft-rs --seeds 1 --set heartbeat_ms=1";

#[test]
fn a_long_horizon_gets_as_many_events_as_it_needs() {
    let explored = &Place::new().json(&format!("{BUSY} --horizon 80s --format json"))[0];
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
fn a_byzantine_replica_that_meets_its_own_forgotten_vote_violates_nothing() {
    let said = Place::new().says("explore --protocol tendermint-mac --wide --first-seed 1383 --seeds 1");
    assert!(said.contains("no violations"), "{said}");
}

#[test]
fn a_command_that_is_answered_before_it_is_applied_is_not_lost() {
    let said = Place::new()
        .says("explore --protocol pbft --wide --first-seed 80005 --seeds 1 --set tentative_flag=1");
    assert!(said.contains("no violations"), "{said}");
}

/// Runs one wide schedule with the settings under which it reaches its situation.
fn explore_openraft(seed: u64) -> String {
    let settings = "--set pre_vote_flag=1 --set check_quorum_flag=1";
    Place::new().says(&format!("explore --protocol openraft --wide --first-seed {seed} --seeds 1 {settings}"))
}

#[test]
fn a_tick_that_is_due_within_a_microsecond_does_not_hang_openraft() {
    let said = explore_openraft(2190);
    assert!(said.contains("no violations"), "{said}");
}

#[test]
fn a_bare_majority_keeps_the_only_replica_that_knows_the_members() {
    let said = explore_openraft(320);
    assert!(said.contains("no violations"), "{said}");
}

#[test]
fn a_leader_of_openraft_finishes_the_change_that_removes_it_before_another() {
    let schedule = "format 1\nprotocol openraft\nreplicas 5\nthe clock of 1 is off by 400000 ppm\n500 ms command\n\
                    1000 ms remove member 1\n1006.5 ms crash 0\n1010 ms remove member 0\n2000 ms all faults end";
    assert!(
        Place::with("a.schedule", schedule).says("explore --replay a.schedule").contains("no violations")
    );
}

/// PBFT's README explains this stall, which a new command would hide.
#[test]
fn a_command_that_stays_unanswered_in_an_idle_cluster_is_a_stall() {
    let found =
        Place::new().run("explore --protocol pbft --varied --first-seed 89 --seeds 1 --set tentative_flag=1");
    let said = text(&found.stdout);
    assert!(found.status.code() == Some(6) && said.contains("neither answered nor refused"), "{said}");
    assert!(said.lines().any(|line| line.starts_with('>') && line.contains("from a client")), "{said}");
}

#[test]
fn finding_replays_from_its_file_and_passes_without_its_setting() {
    let place = Place::new();
    let settings = "--set batch_append_flag=1 --set skip_bcast_commit_flag=0";
    let found =
        place.run(&format!("explore --protocol raft-rs --varied --first-seed 1875 --seeds 5 {settings}"));
    let said = text(&found.stdout);
    assert_eq!(found.status.code(), Some(6), "{said}");
    assert_eq!(said.matches("troubleshooting.md#a-schedule-fails").count(), 1, "{said}");
    assert!(said.contains("which never had it") && said.contains("panicked at raft-0.7.0/"), "{said}");
    assert!(said.contains("cluster             has the members ["), "{said}");
    let replay =
        said.lines().find_map(|line| line.strip_prefix("replay: ")?.split_once(" explore ")).unwrap().1;
    let story =
        |said: &str| said.lines().filter(|line| line.contains(" ms  ")).map(String::from).collect::<Vec<_>>();
    let again = text(&place.run(&format!("explore {replay}")).stdout);
    assert_eq!(story(&again), story(&said));
    assert!((3..=36).contains(&story(&said).len()) && said.contains("\n> "), "{said}");
    let file = |what: &str| said.lines().find_map(|line| line.strip_prefix(what)).unwrap();
    assert!(std::fs::read_to_string(file("trace: ")).unwrap().contains("logs: became leader at term"));
    assert!(std::fs::read_to_string(file("diagram: ")).unwrap().contains("setting batch_append_flag=1"));
    let control = place.says(&format!("explore {replay} --set batch_append_flag=0"));
    assert!(control.starts_with("raft-rs: no violations"), "{control}");
}

#[test]
fn documented_schedule_replays_and_its_errors_name_the_line() {
    let page = include_str!("../../../docs/reference/schedules.md");
    let schedule = page.split("```").nth(1).unwrap().trim_start_matches("text");
    let place = Place::with("a.schedule", schedule.replace("replicas 3", "replicas 4"));
    let said = place.says("explore --replay a.schedule --protocol raft-rs,openraft,pbft,abd");
    assert_eq!(said.matches("no violations").count(), 4, "{said}");
    let place = Place::with("a.schedule", schedule.replace("crash 2", "crash 3"));
    let error = place.refuses("explore --replay a.schedule", 2);
    assert!(error.contains("a.schedule: line 7") && error.contains("there is no replica 3"), "{error}");
}

#[test]
fn wide_schedules_pass_and_a_pass_says_what_it_left_out() {
    let place = Place::new();
    let said = place.says("explore --protocol raft-rs --wide --seeds 100");
    assert!(said.contains("no violations") && !said.contains("not covered"), "{said}");
    let said = place.says("explore --protocol omnipaxos --seeds 1");
    for gap in [
        "not covered: other sizes",
        "a bare majority (--wide)",
        "memory (--wide, seed 99)",
        "changes of members",
    ] {
        assert!(said.contains(gap), "{gap}: {said}");
    }
}

#[test]
fn a_log_that_is_never_shortened_leaks() {
    let place = Place::new();
    let found =
        place.run("explore --protocol raft-rs --wide --first-seed 99 --seeds 1 --set kept_entries=1000000");
    let said = text(&found.stdout);
    assert_eq!(found.status.code(), Some(1), "{said}");
    assert!(said.contains("1 LEAKED MEMORY") && said.contains("bytes for each command"), "{said}");
    let replay =
        said.lines().find_map(|line| line.strip_prefix("replay: ")?.split_once(" explore ")).unwrap().1;
    assert_eq!(place.says(&format!("explore {replay} --set kept_entries=1000")), "raft-rs: no violations\n");
}

#[cfg(target_os = "linux")]
#[test]
fn an_interrupt_keeps_what_was_found() {
    // The first seed produces a stale read.
    let arguments = "explore --protocol raft-rs --set lease_reads_flag=1 --set election_max_ms=450 --commands 1500 \
                     --set skip_bcast_commit_flag=0 --first-seed 251 --seeds 100000000";
    // Two seconds of CPU time cover many schedules, however busy the machine is.
    let ended = Place::new().interrupted(arguments, 200);
    let said = text(&ended.stdout);
    assert_eq!(ended.status.code(), Some(6), "{said}");
    assert!(said.contains("seed 251, not shrunk:") && said.contains("\n> "), "{said}");
    let (summary, _) = said.split_once("raft-rs returned a stale value: ").unwrap();
    assert!(summary.contains(" of 100000000 seeds") && !summary.contains("linearizability"), "{said}");
}

#[test]
fn the_story_of_a_stale_read_ends_with_that_read() {
    let arguments = "explore --protocol raft-rs --set lease_reads_flag=1 --set election_max_ms=450 --commands 1500 \
                     --set skip_bcast_commit_flag=0 --first-seed 251 --seeds 1";
    let said = text(&Place::new().command(arguments).output().unwrap().stdout);
    let last_step = said.lines().rfind(|line| line.contains(" ms  ")).unwrap();
    assert!(last_step.starts_with('>') && last_step.contains("a read of key"), "{said}");
}

#[test]
fn the_stale_lease_of_the_comparison_needs_only_a_partition() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../ci/studies/comparison/stale-lease.schedule");
    let replay = |flags: &str| {
        text(&Place::new().command(&format!("explore {flags} --replay")).arg(file).output().unwrap().stdout)
    };
    let said = replay("--set lease_reads_flag=1");
    assert!(
        said.starts_with("raft-rs returned a stale value") && !said.contains("move the leader"),
        "{said}"
    );
    assert_eq!(replay("--set lease_reads_flag=0"), "raft-rs: no violations\n");
}

#[test]
fn a_burst_of_events_in_one_instant_is_no_hang() {
    let said = explore_openraft(4957);
    assert!(said.contains("no violations"), "{said}");
}

#[test]
fn the_adapters_of_raft_and_paxos_show_their_inner_state() {
    let said = Place::new().says("explore --seeds 1 --protocol raft-rs,openraft,omnipaxos");
    assert!(said.contains("not covered") && !said.contains("inner invariants"), "{said}");
}

/// Each of these schedules fails if its bug of the track record is put back.
#[test]
fn the_committed_schedules_pass() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../ci/schedules");
    let mut files: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(!files.is_empty());
    for file in skip::thinned(files, 4) {
        let output = Place::new().command("explore --replay").arg(&file).output().unwrap();
        assert!(output.status.success(), "{}: {}", file.display(), String::from_utf8_lossy(&output.stdout));
    }
}
