//! Tests that timelines run as written, and are judged by what actually happened. Random timelines are seeded, and run
//! in virtual time.

use consensus_bench_data::metric;
use consensus_bench_data::results::{CycleRecord, Demand, NumberKind, Outcome, ScenarioResult, Strike};
use consensus_bench_data::scenario::{EventKind, Scenarios};
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::place::Place;

const MS: u64 = 1_000_000;
const VIRTUAL: &str = "'virtual_fault_tolerance', seeds";
const REAL: &str = "'fault_tolerance', cycles";
const PROTOCOLS: [&str; 6] = ["raft-rs", "openraft", "omnipaxos", "pbft", "tendermint-mac", "abd"];

fn fault(kind: &str, target: &str, at_s: f64, for_s: f64) -> String {
    format!("kind = '{kind}', target = '{target}', at_s = {at_s}, for_s = {for_s}")
}

/// Returns a scenario file whose first event is on line 7.
fn file(clock: &str, keys: &str, events: &[String]) -> String {
    let events: String = events.iter().map(|event| format!("{{ {event} }},\n")).collect();
    format!(
        "[[scenario]]\nname = 's'\nstorage = 'wal'\ntimeout_ms = 5000\n{keys}\n\
         measure = {{ kind = {clock} = 1, rate_per_s = 200, before_s = 0.3, after_s = 0.3, event = [\n{events}] }}"
    )
}

/// Runs the file's scenario, and returns its row or the reason for its refusal.
fn try_run(protocol: &str, file: &str) -> Result<ScenarioResult, String> {
    let scenario = Scenarios::parse("s.toml", file).map_err(|error| error.to_string())?.all.remove(0);
    let job = job_of(consensus_bench_suite::suite().get(protocol).unwrap(), &scenario, Limits::default());
    job.refusal().map_or_else(|| Ok(job.run(Place::new().path(), &Default::default())), Err)
}

fn run(protocol: &str, clock: &str, events: &[String]) -> ScenarioResult {
    let row = try_run(protocol, &file(clock, "", events)).unwrap();
    assert_eq!(row.outcome, Outcome::Completed, "{protocol}: {events:?}: {:?}", row.safety);
    row
}

fn record(row: &ScenarioResult) -> &CycleRecord {
    &row.record.cycles_of("timeline")[0]
}

fn outage(row: &ScenarioResult) -> (NumberKind, f64) {
    let number = row.faults[0].number(metric::UNAVAILABILITY_NS).unwrap();
    (number.kind, number.metric.value)
}

/// Returns the name of each event, its affected replicas, and its start and end in milliseconds.
fn strikes(row: &ScenarioResult) -> Vec<(String, Vec<u32>, u64, u64)> {
    let of = |one: &Strike| (one.event.name(), one.replicas.clone(), one.began_ns / MS, one.lifted_ns / MS);
    record(row).strikes.iter().map(of).collect()
}

#[test]
fn a_mild_fault_neither_replaces_nor_ends_a_total_loss_on_its_link() {
    let lost = fault("loss", "majority", 0.0, 1.0) + ", loss = 1";
    let mild = fault("slow", "leader", 0.0, 0.2) + ", extra_delay_ms = 1";
    for clock in [VIRTUAL, REAL] {
        let row = run("raft-rs", clock, &[lost.clone(), mild.clone()]);
        let cycle = &row.faults[0].cycles[0];
        assert_eq!((row.faults[0].tolerated, cycle.acknowledged_during), (false, 0), "{clock}");
        assert_eq!(outage(&row).0, NumberKind::AtLeast, "{clock}");
    }
}

#[test]
fn delays_on_one_link_add_up() {
    let slow = |ms: u32| fault("slow", "leader", 0.0, 1.0) + &format!(", extra_delay_ms = {ms}");
    let p99 = |events: &[String]| run("raft-rs", VIRTUAL, events).faults[0].cycles[0].p99_during_ns;
    assert_eq!(p99(&[slow(4), slow(11)]), p99(&[slow(15)]));
}

#[test]
fn all_sorts_of_faults_overlap_on_one_replica_in_either_clock() {
    let kinds = ["slow", "disk_slow", "disk_stall", "pause", "crash"];
    let events: Vec<_> = kinds
        .iter()
        .zip([0.9, 0.8, 0.7, 0.6, 0.2])
        .map(|(kind, for_s)| fault(kind, "leader", 0.0, for_s))
        .collect();
    for clock in [VIRTUAL, REAL] {
        let row = run("raft-rs", clock, &events);
        let all = &record(&row).strikes;
        assert!(all.len() == 5 && all.iter().all(|one| one.replicas == all[0].replicas), "{all:?}");
        assert!(all.iter().all(|one| all.iter().all(|other| one.began_ns < other.lifted_ns)), "{all:?}");
        assert!(row.faults[0].tolerated, "{all:?}");
    }
}

#[test]
fn faults_that_follow_each_other_never_meet() {
    let events = [fault("pause", "follower", 0.1, 0.2), fault("cut", "leader", 0.3, 0.1)];
    assert!([VIRTUAL, REAL].iter().all(|clock| run("raft-rs", clock, &events).faults[0].tolerated));
}

#[test]
fn a_fault_that_had_to_wait_is_recorded_and_shown_as_it_ran() {
    let events = [fault("crash", "leader", 0.0, 2.0), fault("pause", "leader", 0.05, 0.5)];
    let row = run("raft-rs", VIRTUAL, &events);
    let [(_, crashed, 0, 2_000), (_, paused, began, ended)] = &strikes(&row)[..] else {
        panic!("{:?}", strikes(&row))
    };
    assert!(*began > 100 && ended - began == 500 && paused != crashed, "{:?}", strikes(&row));
    let place = Place::with("s.toml", file(VIRTUAL, "", &events));
    for flag in ["", "--verbose"] {
        let said = place.says(&format!("run --file s.toml --protocol raft-rs {flag}"));
        assert!(said.contains(&format!("pause_leader, replica {} (due at 0.05 s)", paused[0])), "{said}");
    }
}

#[test]
fn only_the_overlap_of_two_faults_is_beyond_tolerance() {
    let row =
        run("raft-rs", VIRTUAL, &[fault("pause", "leader", 0.0, 3.0), fault("crash", "follower", 1.5, 0.8)]);
    let [stop] = &record(&row).stretches(Demand::MustStop)[..] else { panic!("{:?}", record(&row)) };
    assert_eq!(
        (stop.start, stop.end, row.faults[0].cycles[0].acknowledged_during),
        (1_500 * MS, 2_300 * MS, 0)
    );
    let (kind, bound) = outage(&row);
    assert!(kind == NumberKind::AtLeast && (bound / 800e6 - 1.0).abs() < 0.02, "{kind:?} {bound}");
}

#[test]
fn disk_fault_without_flushes_keeps_the_other_events_metrics() {
    let row = run(
        "raft-rs",
        VIRTUAL,
        &[fault("pause", "majority", 0.0, 0.6), fault("disk_stall", "follower", 0.1, 0.1)],
    );
    assert!(record(&row).strikes[1].met_no_flush && outage(&row).0 == NumberKind::AtLeast);
}

#[test]
fn a_replica_that_notices_a_failed_flush_late_is_restarted_before_the_next_event() {
    let events = [
        fault("pause", "leader", 0.1, 0.5),
        fault("disk_full", "minority", 0.5, 0.1),
        "kind = 'remove_leader', at_s = 1".into(),
    ];
    for seed in 1..=6 {
        let text = file(VIRTUAL, &format!("seed = {seed}"), &events).replace("200, before_s = 0.3", "100");
        assert_eq!(try_run("openraft", &text).unwrap().outcome, Outcome::Completed, "{text}");
    }
}

#[test]
fn each_of_two_equal_events_that_waited_is_named() {
    let events = [0.0, 0.05, 0.05].map(|at_s| fault("crash", "leader", at_s, 0.5));
    let said = Place::with("s.toml", file(VIRTUAL, "", &events)).says("run --file s.toml --protocol raft-rs");
    assert_eq!(said.matches("(due at 0.05 s)").count(), 2, "{said}");
}

#[test]
fn a_timeline_without_a_record_and_another_workload_are_other_work() {
    let row = run("raft-rs", VIRTUAL, &[fault("cut", "leader", 0.0, 0.5)]);
    let differs = |other: &ScenarioResult| {
        row.task().difference(&other.task()).map(|why| why.to_string()).unwrap_or_default()
    };
    assert!(
        differs(&ScenarioResult { record: Default::default(), ..row.clone() }).contains("an earlier version")
    );
    for (setting, value, expected) in [
        ("payload_sizes_flag", 0.0, ""),
        // Setting this, even to its default, makes a log protocol write registers.
        ("keys_skew", 0.0, "its workload differs: keys none ≠ 1000.0"),
        ("payload_sizes_flag", 1.0, "its workload differs: payload_sizes_flag none ≠ 1.0"),
    ] {
        let mut other = row.clone();
        other.settings.insert(setting.into(), value);
        assert_eq!(differs(&other), expected);
    }
}

#[test]
fn a_misplaced_event_gets_the_remedy_for_its_own_scenario() {
    let event = "[[scenario.measure.event]]\nkind = 'cut'\ntarget = 'leader'\n";
    let of_kind = |name: &str, kind: &str| {
        format!("[[scenario]]\nname = '{name}'\n[scenario.measure]\nkind = '{kind}'\n{event}")
    };
    for (text, remedy) in [
        (of_kind("a", "fault_tolerance") + &of_kind("b", "exact"), "with one of the kinds"),
        (
            format!("[[scenario]]\nname = 'a'\n{event}"),
            "add the table `[scenario.measure]` with the key `kind` above this line",
        ),
    ] {
        let error = Scenarios::parse("s.toml", &text).err().unwrap().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}

#[test]
fn what_cannot_run_as_written_is_refused_with_its_line() {
    let removal = || "kind = 'remove_follower'".to_string();
    for (protocol, events, why) in [
        (
            "pbft",
            vec![fault("silent", "leader", 0.0, 1.0), fault("replay", "follower", 0.9, 1.0)],
            "2 of 4 replicas would be Byzantine",
        ),
        (
            "pbft",
            vec![fault("cut", "leader", 0.0, 1.0), removal()],
            "remove_follower at 0 s: unsupported by its adapter",
        ),
        ("raft-rs", vec![removal(), fault("cut", "minority", 1.0, 1.0)], "so `minority` selects no replica"),
        (
            "raft-rs",
            vec![fault("pause", "majority", 0.0, 2.0), fault("pause", "majority", 1.0, 1.0)],
            "only 3 members are running",
        ),
        (
            "abd",
            vec![fault("crash", "leader", 0.0, 2.0), fault("crash", "leader", 1.0, 1.0)],
            "would already be down",
        ),
    ] {
        let said = Place::with("s.toml", file(VIRTUAL, "", &events))
            .refuses(&format!("run --file s.toml --protocol {protocol}"), 2);
        assert!(said.contains("line 8: ") && said.contains(why), "{said}");
    }
}

/// A random timeline that a protocol accepts, with its row.
struct Drawn {
    protocol: &'static str,
    keys: String,
    events: Vec<String>,
    row: ScenarioResult,
    random: ChaCha8Rng,
}

impl Drawn {
    fn with_seed(seed: u64) -> Drawn {
        let protocol = PROTOCOLS[seed as usize % PROTOCOLS.len()];
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let sizes = if ["pbft", "tendermint-mac"].contains(&protocol) { [4, 7] } else { [3, 5] };
        for _ in 0..1_000 {
            let keys = format!("replicas = {}\nseed = {seed}", sizes.choose(&mut random).unwrap());
            let events: Vec<_> = (0..random.random_range(2..6)).map(|_| event(&mut random)).collect();
            if let Ok(row) = try_run(protocol, &file(VIRTUAL, &keys, &events)) {
                return Drawn { protocol, keys, events, row, random };
            }
        }
        panic!("{protocol} refuses all timelines of seed {seed}")
    }

    fn run(&self, events: &[String]) -> (ScenarioResult, String) {
        let file = file(VIRTUAL, &self.keys, events);
        let case = format!("{}:\n{file}\n", self.protocol);
        (try_run(self.protocol, &file).unwrap_or_else(|why| panic!("{case}{why}")), case)
    }
}

/// Draws an event. There are few distinct times, so many events are simultaneous or back to back.
fn event(random: &mut ChaCha8Rng) -> String {
    let kind = *EventKind::all().collect::<Vec<_>>().choose(random).unwrap();
    let name = kind.name();
    let at_s = *[0.0, 0.0, 0.1, 0.3, 0.9].choose(random).unwrap();
    match kind {
        EventKind::Join | EventKind::Return => format!("kind = '{name}', at_s = {at_s}, state_mb = 1"),
        EventKind::Change(_) => format!("kind = '{name}', at_s = {at_s}"),
        _ => {
            let target =
                ["leader", "leader", "follower", "follower", "minority", "majority"].choose(random).unwrap();
            let more = if name == "loss" && random.random() { ", loss = 1" } else { "" };
            fault(&name, target, at_s, *[0.1, 0.2, 0.6, 1.2].choose(random).unwrap()) + more
        }
    }
}

#[test]
fn no_correct_protocol_is_blamed() {
    let mut demands = Vec::new();
    for seed in 0..30 {
        let Drawn { protocol, keys, events, row, .. } = Drawn::with_seed(seed);
        let case = format!("{protocol}:\n{}\n{:?}", file(VIRTUAL, &keys, &events), row.safety.violations);
        assert_eq!((&row.outcome, record(&row).strikes.len()), (&Outcome::Completed, events.len()), "{case}");
        demands.extend(record(&row).moments.iter().map(|moment| moment.demand));
    }
    assert!([Demand::GoOn, Demand::MayStop, Demand::MustStop].iter().all(|demand| demands.contains(demand)));
}

#[test]
fn the_order_of_events_in_a_file_changes_nothing() {
    for seed in skip::thinned(100..118, 3) {
        let mut drawn = Drawn::with_seed(seed);
        let mut events = drawn.events.clone();
        events.shuffle(&mut drawn.random);
        let (row, case) = drawn.run(&events);
        assert_eq!((&row.outcome, &row.record), (&drawn.row.outcome, &drawn.row.record), "{case}");
        assert_eq!(row.faults, drawn.row.faults, "{case}");
    }
}

#[test]
fn a_harmless_event_changes_no_verdict_and_removes_no_bound() {
    let mut bounds = 0;
    for seed in 200..224 {
        let mut drawn = Drawn::with_seed(seed);
        let before = &drawn.row;
        let random = &mut drawn.random;
        let target = ["leader", "follower"].choose(random).unwrap();
        let at_s = *[0.0, 0.05, 0.3, 1.0].choose(random).unwrap();
        let for_s = *[0.05, 0.4, 3.0].choose(random).unwrap();
        let last_s = record(before).moments.last().map_or(0.0, |last| last.until_ns as f64 / 1e9);
        // An event with any effect could decide an election, so such events come after all others.
        let harmless = match random.random_range(0..4) {
            0 => fault("slow", target, at_s, for_s) + ", extra_delay_ms = 0",
            1 => fault("loss", target, at_s, for_s) + ", loss = 0",
            2 => fault("slow", "follower", last_s + 3.0, for_s) + ", extra_delay_ms = 1",
            _ => fault("control", target, last_s + 3.0, for_s),
        };
        let (after, case) = drawn.run(&[drawn.events.clone(), vec![harmless]].concat());
        let before = &drawn.row;
        let verdict = |row: &ScenarioResult| {
            (row.outcome.clone(), row.faults[0].tolerated, record(row).stretches(Demand::MustStop))
        };
        assert_eq!(verdict(&after), verdict(before), "{case}");
        assert!(
            strikes(before).iter().all(|strike| strikes(&after).contains(strike)),
            "{case}{:?}",
            strikes(&after)
        );
        if outage(before).0 == NumberKind::AtLeast {
            assert_eq!(outage(&after).0, NumberKind::AtLeast, "{case}");
            bounds += 1;
        }
    }
    assert!(bounds >= 4, "only {bounds} timelines had a bound");
}
