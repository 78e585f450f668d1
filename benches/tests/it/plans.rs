//! Tests scenarios from the file to the results: timelines, refusals before the start, and interactions between features.

use consensus_bench_data::results::{Outcome, RunResults, ScenarioResult};
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_run::settle::job_of;

use crate::place::{Place, text};

const WHILE_JOINING: &str =
    "{ kind = 'disk_stall', target = 'leader', for_s = 0.6 }, { kind = 'join', state_mb = 1, at_s = 0.1 }";

fn scenario(keys: &str, measure: &str) -> String {
    format!("[[scenario]]\nname = 's'\nstorage = 'wal'\n{keys}\nmeasure = {{ {measure} }}\n")
}

fn timeline(events: &str) -> String {
    scenario(
        "",
        &format!("kind = 'virtual_fault_tolerance', seeds = 2, rate_per_s = 200, event = [{events}]"),
    )
}

pub fn rows(place: &Place, arguments: &str) -> Vec<ScenarioResult> {
    let said = place.says(&format!("run --file s.toml --quiet --format json {arguments}"));
    serde_json::from_str::<RunResults>(&said).unwrap().results
}

pub fn value(row: &ScenarioResult, ending: &str) -> f64 {
    let found = row.metrics.iter().find(|metric| metric.key.name().ends_with(ending));
    found.unwrap_or_else(|| panic!("{} has no {ending}", row.protocol)).value
}

#[test]
fn a_disk_stalls_while_a_member_joins_and_half_of_the_requests_read() {
    for clock in ["'virtual_fault_tolerance', seeds", "'fault_tolerance', cycles"] {
        let measure = format!("kind = {clock} = 1, rate_per_s = 200, event = [{WHILE_JOINING}]");
        let place = Place::with("s.toml", scenario("read_percent = 50\ntimeout_ms = 20000", &measure));
        let rows = rows(&place, "--protocol raft-rs:quorum,openraft:log");
        assert_eq!(rows.len(), 2);
        for row in rows {
            assert!(
                row.safety.registers.unwrap().operations > 0 && row.safety.replicas == 4,
                "{:?}",
                row.safety
            );
            assert!(
                value(&row, "timeline_snapshot_bytes_sent") > 1e6
                    && value(&row, "timeline_stopped_share") == 0.0
            );
            assert!(
                row.faults[0].cycles[0].fault_ns >= 600_000_000
                    && value(&row, "timeline_reads_unavailability_ns") > 0.0
            );
        }
        place.says("report latest --output page.html");
        let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
        assert!(page.contains("the replica with that disk did") && page.contains("of snapshots sent"));
    }
}

#[test]
fn faults_of_a_timeline_overlap_and_each_ends_by_itself() {
    let cuts = "{ kind = 'cut', target = 'follower', for_s = 3 }, { kind = 'cut', target = 'follower', at_s = 1, for_s = 1 }";
    let both = &rows(&Place::with("s.toml", timeline(cuts)), "--protocol raft-rs")[0];
    assert!(!both.faults[0].tolerated && value(both, "timeline_unavailability_ns_min") >= 1e9);
    // The long cut outlasts the short fault, so the crash removes the majority.
    let short = "{ kind = 'cut', target = 'follower', for_s = 4 }, { kind = 'slow', target = 'follower', for_s = 0.1 }, \
                 { kind = 'crash', target = 'follower', at_s = 1, for_s = 2 }";
    let still_cut = &rows(&Place::with("s.toml", timeline(short)), "--protocol raft-rs")[0];
    assert!(value(still_cut, "timeline_unavailability_ns_min") >= 2e9);
}

#[test]
fn a_fault_of_the_leader_waits_for_the_next_leader() {
    let crashes = "{ kind = 'crash', target = 'leader', for_s = 2 }, { kind = 'crash', target = 'leader', at_s = 0.01 }";
    for cycle in &rows(&Place::with("s.toml", timeline(crashes)), "--protocol raft-rs --replicas 5")[0].faults
        [0]
    .cycles
    {
        assert!(
            cycle.views >= 2 && cycle.replicas.len() == 2 && cycle.replicas[0] != cycle.replicas[1],
            "{cycle:?}"
        );
    }
}

#[test]
fn a_clock_that_jumps_ends_a_wait_early() {
    // PBFT's backups wait for the primary with a single timer, which a clock jump expires at once.
    let outage = |events: &str| {
        let events = format!("{{ kind = 'pause', target = 'leader', for_s = 2 }}{events}");
        value(
            &rows(&Place::with("s.toml", timeline(&events)), "--protocol pbft")[0],
            "timeline_unavailability_ns",
        )
    };
    let jumps = ", { kind = 'clock_jump', target = 'follower', at_s = 0.05 }".repeat(3);
    let usual = outage("");
    let jumped = outage(&jumps);
    assert!(jumped < usual / 2.0, "{jumped} against {usual}");
    // On the tokio host, a follower whose clock jumps finds that its leader has been silent for too long.
    let messages = |events: &str| {
        value(
            &rows(&Place::with("s.toml", timeline(events)), "--protocol openraft")[0],
            "timeline_messages_per_cycle",
        )
    };
    let jump = |ms: u32| format!("{{ kind = 'clock_jump', target = 'follower', jump_ms = {ms} }}");
    assert_ne!(messages(&jump(1)), messages(&jump(10_000)));
}

#[test]
fn baselines_and_receipts_keep_the_events() {
    let place = Place::with("s.toml", timeline(WHILE_JOINING));
    rows(&place, "--protocol raft-rs --save-baseline first");
    rows(&place, "--protocol raft-rs --baseline first --fail-on-regression");
    let said = place.says("report latest");
    let page =
        said.lines().find_map(|line| line.strip_prefix("report: ")).unwrap_or_else(|| panic!("{said}"));
    let page = std::fs::read_to_string(place.path().join(page)).unwrap();
    assert!(page.contains("The timeline of s: disk_stall_leader at 0 s, join_1mb at 0.1 s"));
    place.says("receipt latest --output receipt.json");
    assert!(place.says("reproduce receipt.json").contains("\nreproduced"));
    let receipt = std::fs::read_to_string(place.path().join("receipt.json")).unwrap();
    assert!(receipt.contains("\"schema_version\":2"), "programs that know no plans have to refuse it");
    std::fs::write(place.path().join("s.toml"), timeline(&WHILE_JOINING.replace("0.6", "0.9"))).unwrap();
    for command in ["run --file s.toml --protocol raft-rs --baseline first", "compare first latest"] {
        let output = place.run(command);
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(
            output.status.code() == Some(5) && said.contains("its events or sizes differ"),
            "{command}: {said}"
        );
    }
}

#[test]
fn settings_file_applies_with_a_place_or_a_read_mode() {
    let place = Place::with(
        "s.toml",
        "[[scenario]]\nname = 's'\nphase = [{ kind = 'steady', duration_s = 0.3, rate_per_s = 100 }]",
    );
    std::fs::write(place.path().join("linger.toml"), "[settings.raft-rs]\nlinger_us = 16000.0").unwrap();
    for chosen in ["--protocol raft-rs --place processes", "--protocol raft-rs:quorum"] {
        let row = &rows(&place, &format!("{chosen} --settings linger.toml"))[0];
        assert!(
            row.settings["linger_us"] == 16e3 && row.metric("response_ns_p99").unwrap().value >= 16e6,
            "{chosen}"
        );
    }
}

#[test]
fn a_follower_behind_a_thin_link_is_waited_for() {
    let measure = "kind = 'exact', topologies = ['far.toml'], replicas = [3], clients = [8], commits = 400, recovery = false";
    let place = Place::with("s.toml", scenario("payload_bytes = 4096", measure));
    // The third replica needs over 20 s for the 2.4 MB.
    let far = "name = 'far'\nregions = ['near', 'far']\none_way_ms = [[0.25, 20.0], [20.0, 0.25]]\n\
               placement = ['near', 'near', 'far']\nbandwidth_bytes_per_s = [[1.25e9, 1e5], [1e5, 1.25e9]]";
    std::fs::write(place.path().join("far.toml"), far).unwrap();
    let row = &rows(&place, "--protocol raft-rs")[0];
    assert_eq!((&row.outcome, row.safety.lost, row.safety.replicas), (&Outcome::Completed, 0, 3));
}

#[test]
fn reads_by_a_lease_are_no_false_acknowledgements_in_either_clock() {
    for clock in ["'virtual_fault_tolerance', seeds", "'fault_tolerance', cycles"] {
        let measure = format!(
            "kind = {clock} = 1, rate_per_s = 200, fault = [{{ kind = 'cut', target = 'majority' }}]"
        );
        let place = Place::with("s.toml", scenario("timeout_ms = 5000", &measure));
        for percent in [50, 100] {
            let row = &rows(&place, &format!("--protocol openraft:lease --reads {percent}"))[0];
            assert!(row.outcome == Outcome::Completed && value(row, "cut_majority_unavailability_ns") > 0.0);
        }
    }
}

#[test]
fn replicas_that_replay_reads_after_a_restart_have_lost_nothing() {
    let fault = "{ kind = 'flush_error_once', target = 'leader' }";
    let measure = format!(
        "kind = 'fault_tolerance', cycles = 1, rate_per_s = 200, for_s = 0.5, after_s = 0.2, fault = [{fault}]"
    );
    let place = Place::with("s.toml", scenario("timeout_ms = 20000\nread_percent = 40", &measure));
    let row = &rows(&place, "--protocol pbft:log")[0];
    assert_eq!((&row.outcome, row.faults[0].lost), (&Outcome::Completed, 0));
}

#[test]
fn reads_share_the_costs_of_a_closed_loop() {
    let place = Place::with(
        "s.toml",
        scenario(
            "read_percent = 90",
            "kind = 'exact', replicas = [3], clients = [1], commits = 1000, recovery = false",
        ),
    );
    let rows = rows(&place, "--protocol raft-rs");
    // A write and a quorum read take 4 messages each, and a lease read none.
    for (row, expected) in rows.iter().zip([4.0, 0.4, 4.1]) {
        let messages = value(row, "_messages_per_commit");
        assert!((messages / expected - 1.0).abs() < 0.2, "{}: {messages}", row.protocol);
    }
    assert_eq!(rows.len(), 3);
}

#[test]
fn plans_that_cannot_run_are_refused_before_the_start() {
    let place = Place::with("s.toml", "scenario = []");
    for (arguments, why) in [
        (
            "--scenario groups --network tcp --protocol raft-rs",
            "groups does not run for raft-rs: groups need a library",
        ),
        (
            "--scenario virtual_members --place processes --protocol raft-rs",
            "virtual time runs in this process",
        ),
        (
            "--scenario members --protocol pbft,abd",
            "members does not run for pbft, abd: unsupported by its adapter",
        ),
        (
            "--scenario members --replicas 101 --protocol raft-rs",
            "add_member needs replicas in addition to the 101 members",
        ),
        ("--scenario low_load --protocol abd@processes --generators 2", "can't send reads"),
        ("--scenario groups --size 1000000 --protocol openraft", "1000000 groups need "),
        ("--file s.toml", "it has no scenario"),
    ] {
        let said = place.refuses(&format!("run {arguments}"), 2);
        assert!(said.contains(why), "{arguments}: {said}");
    }
    assert!(!place.run("report latest").status.success());
}

#[test]
fn a_program_that_runs_a_refused_pair_gets_no_completed_result() {
    let suite = consensus_bench_suite::suite();
    let scenarios = Scenarios::of_profile("quick").unwrap();
    for (scenario, protocol) in
        [("virtual_members", "pbft"), ("groups", "swim"), ("virtual_byzantine", "raft-rs")]
    {
        let job =
            job_of(suite.get(protocol).unwrap(), &scenarios.take(scenario).unwrap(), Default::default());
        let result = job.run(Place::new().path(), &Default::default());
        assert!(
            matches!(&result.outcome, Outcome::Failed { reason } if reason.starts_with("not run: ")),
            "{scenario}"
        );
        assert!(!result.safety.checked);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn time_and_memory_estimates_are_checked_against_limits() {
    let place = Place::with("s.toml", timeline("{ kind = 'join', state_mb = 300 }"));
    let limited = std::process::Command::new("sh")
        .args([
            "-c",
            "ulimit -v 2000000 && exec \"$0\" run --file s.toml --protocol raft-rs",
            env!("CARGO_BIN_EXE_consensus-bench"),
        ])
        .current_dir(place.path())
        .env("CONSENSUS_BENCH_HOME", place.home())
        .output()
        .unwrap();
    let said = text(&limited.stderr);
    assert!(limited.status.code() == Some(2) && said.contains("it needs 3.00 GB of memory"), "{said}");

    std::fs::write(
        place.path().join("s.toml"),
        "[[scenario]]\nname = 's'\nphase = [{ kind = 'steady', duration_s = 1.5, rate_per_s = 100 }]",
    )
    .unwrap();
    let said = text(&place.run("run --file s.toml --protocol raft-rs").stderr);
    assert!(said.starts_with("run takes about 2 s\n"), "{said}");
    place.says("receipt latest --output receipt.json");
    assert!(place.refuses("reproduce receipt.json --budget 1s", 2).contains("`--budget` is 1s"));
}

#[test]
fn a_refusal_names_its_remedy_and_does_not_stop_other_protocols() {
    let scenario = "[[scenario]]\nname = 'a'\nmeasure = { kind = 'exact', clients = [1], rates_per_s = [500], commits = 100 }";
    let place = Place::with("s.toml", scenario);
    for command in ["explore --seeds 1", "run --file s.toml"] {
        let output = place.run(&format!("{command} --protocol pbft,abd --replicas 3"));
        let [shown, noted] = [&output.stdout, &output.stderr].map(|bytes| text(bytes));
        assert!(output.status.success() && shown.contains("abd"), "{noted}");
        assert!((shown + &noted).contains("nearest valid size: 4"), "{noted}");
    }
    let place = Place::with("s.toml", format!("{scenario}\nmax_in_flight = 2"));
    let output = place.run("run --file s.toml --protocol abd,raft-rs");
    let noted = text(&output.stderr);
    assert!(output.status.success(), "{noted}");
    assert_eq!(noted.matches("`max_in_flight` has no effect").count(), 1, "{noted}");
}
