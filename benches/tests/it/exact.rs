//! Tests the counts of scenarios in virtual time: one scenario for every protocol, and further ones for one protocol.

use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use consensus_bench_compare::rows::compare_exact;
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_data::scenario::Work;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;

use crate::place::{Place, text};

const FOR_ALL: &str = "cost";
const FOR_ONE: [&str; 2] = ["wan", "virtual_fault_tolerance"];
const ONE: &str = "raft-rs";

/// The results, measured once for all tests and checked to be safe and complete.
pub static RESULTS: LazyLock<Vec<ScenarioResult>> = LazyLock::new(|| {
    let all = Scenarios::of_profile("quick").unwrap();
    let chosen = |name: &str| all.take(name).unwrap();
    let suite = consensus_bench_suite::suite();
    let mut jobs = jobs_of(&suite, &[chosen(FOR_ALL)], Limits::default()).unwrap();
    let one = suite.select(&[ONE.to_string()]).unwrap();
    jobs.extend(jobs_of(&one, &FOR_ONE.map(chosen), Limits::default()).unwrap());
    let next = AtomicUsize::new(0);
    // Use two threads, to check that one thread's allocations do not appear in the other's counts.
    let work = || {
        let mut results = Vec::new();
        while let Some(job) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
            let result = job.run_sleeping(Path::new("unused"), &Progress::default());
            assert_eq!(result.outcome, Outcome::Completed, "{} {}", result.scenario.name, result.protocol);
            assert!(result.safety.checked && result.safety.violations.is_empty(), "{:?}", result.safety);
            results.push(result);
        }
        results
    };
    std::thread::scope(|scope| {
        let other = scope.spawn(work);
        let mut results = work();
        results.extend(other.join().unwrap());
        results
    })
});

/// The file of [`counts_of_cost`] with raft-rs alone. A runner that gives each test a process counts this again for each.
pub static COST_OF_RAFT: LazyLock<String> = LazyLock::new(|| {
    let scenario = Scenarios::of_profile("quick").unwrap().take(FOR_ALL).unwrap();
    let one = consensus_bench_suite::suite().select(&[ONE.to_string()]).unwrap();
    let jobs = jobs_of(&one, &[scenario], Limits::default()).unwrap();
    ExactValues::of([&jobs[0].run_sleeping(Path::new("unused"), &Progress::default())]).to_text().unwrap()
});

/// Returns the file that `baseline exact` writes under a policy that counts only the scenario `cost`.
pub fn counts_of_cost() -> String {
    ExactValues::of(RESULTS.iter().filter(|result| result.scenario.name == FOR_ALL)).to_text().unwrap()
}

#[test]
fn another_process_repeats_the_counts() {
    let ran = Place::with("unused", "")
        .run(&format!("run -q --format json --protocol {ONE} --scenario {FOR_ALL},{}", FOR_ONE.join(",")));
    let again = consensus_bench_data::files::parse_results(Path::new("output"), &ran.stdout).unwrap();
    let here = ExactValues::of(RESULTS.iter().filter(|result| result.protocol == ONE));
    let found = compare_exact(&here, &ExactValues::of(&again.results));
    assert!(found.is_same() && found.compared > 100, "{found}");
}

#[test]
fn recovery_is_not_measured_if_no_crash_is_tolerated() {
    let all = Scenarios::of_profile("quick").unwrap();
    let mut scenario = all.take(FOR_ALL).unwrap();
    let Work::Exact(plan) = &mut scenario.work else { panic!("{:?}", scenario.work) };
    plan.replicas = vec![3];
    let recovery = |quorums: [f64; 2]| {
        let settings = ["read_quorum", "write_quorum"].map(String::from).into_iter().zip(quorums).collect();
        let suite = consensus_bench_suite::suite().select(&["abd".into()]).unwrap();
        let suite = suite.with_settings(&settings).unwrap();
        let jobs = jobs_of(&suite, &[scenario.clone()], Limits::default()).unwrap();
        let result = jobs[0].run_sleeping(Path::new("unused"), &Progress::default());
        assert_eq!(result.outcome, Outcome::Completed);
        assert!(result.metric("lan_replicas_3_clients_1_messages_per_commit").is_some());
        result.metric("lan_replicas_3_clients_1_recovery_ns").is_some()
    };
    // With a quorum of all three replicas none may crash.
    assert_eq!([recovery([2.0, 2.0]), recovery([1.0, 3.0])], [true, false]);
}

#[test]
fn a_replica_that_applies_a_batch_for_a_long_time_is_waited_for() {
    let slow = "[[scenario]]\nname = \"slow\"\ntimeout_ms = 60000\n[scenario.measure]\nkind = \"exact\"\nreplicas = [3]\n\
                clients = [1]\nwarm_up_commits = 64\ncommits = 128\nrecovery = false\ncosts = { delivery_ns = 400000000 }";
    let ran = Place::with("slow.toml", slow).run("run --file slow.toml --protocol raft-rs");
    let said = text(&ran.stdout) + &text(&ran.stderr);
    assert!(ran.status.success(), "{said}");
}

#[test]
fn requests_that_waited_for_the_first_election_are_not_counted() {
    let file = "[[scenario]]\nname = 'crowd'\n\
        measure = { kind = 'exact', topologies = ['wan3'], replicas = [3], clients = [64, 256], recovery = false }";
    let run = Place::with("crowd.toml", file).json("run --file crowd.toml --protocol raft-rs --format json");
    let [few, many] = [0, 1].map(|cell| {
        let mut metrics = run["results"][0]["exact"]["cells"][cell]["metrics"].as_array().unwrap().iter();
        metrics.find(|metric| metric["name"] == "client_latency_ns_p99").unwrap()["value"].as_f64().unwrap()
    });
    assert!(many < 1.1 * few, "p99 is {few} ns with 64 clients, and {many} ns with 256");
}
