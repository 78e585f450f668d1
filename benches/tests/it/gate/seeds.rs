//! Tests the judge of counts on the workloads of raft-rs, with changes that a wrapper makes.

use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench_compare::counts::side::CountedSide;
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::seeds::judge_workload_counts;
use consensus_bench_compare::timings::workloads::survey;
use consensus_bench_compare::verdict::{Finding, FindingVerdict, Omission, Tier, VerdictEffect};
use consensus_bench_gate::instructions::has_valgrind;
use consensus_bench_gate::{GateOptions, Programs, judge_built};
use consensus_bench_run::workloads::{CodePath, Workload};
use protocol_core::{ClusterSpec, Descriptor, LaunchError, Protocol, Replicas};
use protocol_raft_rs::RaftRs;

/// raft-rs, with an edit of each cluster's specification.
struct Edited(fn(&mut ClusterSpec));

impl Protocol for Edited {
    fn descriptor(&self) -> Descriptor {
        RaftRs.descriptor()
    }

    fn replicas(&self, mut spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        (self.0)(&mut spec);
        RaftRs.replicas(spec)
    }
}

/// Returns the findings on a workload whose counts differ between the two edits.
fn findings(workload: &str, edits: [fn(&mut ClusterSpec); 2]) -> Vec<Finding> {
    let suites = edits.map(|edit| Suite::of([Arc::new(Edited(edit)) as Arc<dyn Protocol>]).unwrap());
    let sides = suites.each_ref().map(|suite| CountedSide::Here(&suite.all()[0]));
    let surveyed = survey(sides, &[Workload::Path(CodePath::named(workload).unwrap())]).unwrap();
    assert!(surveyed[0].costs().is_some() && !surveyed[0].is_equal(), "{surveyed:?}");
    let mut found = judge_workload_counts("raft-rs", sides, &surveyed, &Policy::shipped().unwrap()).findings;
    found.retain(|one| one.verdict() != FindingVerdict::Passed);
    found
}

fn other_draws(spec: &mut ClusterSpec) {
    spec.seed = !spec.seed;
}

#[test]
fn other_random_draws_pass() {
    for workload in ["election", "failover"] {
        let found = findings(workload, [|_| (), other_draws]);
        assert!(
            found.iter().all(|one| one.verdict() == FindingVerdict::Inconclusive && one.shift().is_some()),
            "{found:?}"
        );
    }
}

#[test]
fn a_longer_outage_is_worse_and_its_repair_is_better() {
    let later: fn(&mut ClusterSpec) = |spec| {
        other_draws(spec);
        spec.timing.election_min += spec.timing.heartbeat;
        spec.timing.election_max += spec.timing.heartbeat;
    };
    let outage = |edits| {
        findings("failover", edits).into_iter().find(|one| one.metric_name() == "wait_ns_mean").unwrap()
    };
    let worse = outage([|_| (), later]);
    assert!(
        (35e6..65e6)
            .contains(&(worse.change().unwrap().head.unwrap() - worse.change().unwrap().base.unwrap())),
        "{worse:?}"
    );
    assert_eq!(
        [worse.verdict(), outage([later, |_| ()]).verdict()],
        [FindingVerdict::Regressed, FindingVerdict::Improved]
    );
}

#[test]
fn a_failure_under_a_fresh_seed_blocks_unless_the_base_fails_under_another() {
    // A workload's seed is in the upper bits of the cluster's.
    let head: fn(&mut ClusterSpec) = |spec| {
        assert!(spec.seed >> 20 != 5, "a rare bug");
        other_draws(spec);
    };
    let new = findings("election", [|_| (), head]).remove(0);
    assert_eq!((new.verdict(), new.effect), (FindingVerdict::Missing, VerdictEffect::Block));
    assert!(new.reason.as_ref().unwrap().starts_with("the head fails under seed 5: "), "{new:?}");
    let known = findings("election", [|spec| assert!(spec.seed >> 20 != 30), head]).remove(0);
    assert_eq!(known.effect, VerdictEffect::Warn);
}

#[test]
fn a_rare_failure_of_the_base_excuses_no_frequent_one_of_the_head() {
    let base: fn(&mut ClusterSpec) = |spec| assert!(spec.seed >> 20 != 3, "a rare bug");
    let frequent: fn(&mut ClusterSpec) = |spec| {
        assert!(spec.seed >> 20 < 20, "a frequent bug");
        other_draws(spec);
    };
    let failure =
        |head| findings("election", [base, head]).into_iter().find(|one| one.metric().is_none()).unwrap();
    let new = failure(frequent);
    assert_eq!((new.verdict(), new.effect), (FindingVerdict::Missing, VerdictEffect::Block));
    let repaired = failure(other_draws);
    assert_eq!(repaired.omission(), Some(Omission::OldBase));
    assert!(repaired.reason.unwrap().starts_with("the base fails under seed 3: "));
}

#[test]
fn callgrind_counts_a_workload_in_a_process_of_its_own() {
    if !has_valgrind() {
        return skip::unavailable("it needs valgrind: `apt-get install valgrind`");
    }
    let place = crate::place::Place::with("own.toml", super::OWN_SCENARIOS);
    let policy_path = place.path().join("policy.toml");
    let options = GateOptions {
        tiers: vec![Tier::Instructions],
        tiers_named: true,
        protocols: vec!["raft-rs".into()],
        base: None,
        counts_of_base: true,
        policy: Policy::parse(&policy_path, "scenarios.files = ['own.toml']\nexact.scenarios = ['mine']")
            .unwrap(),
        policy_path,
        reproduce: String::new(),
    };
    let store = consensus_bench_store::Store {
        home: place.path().into(),
        committed: None,
        fingerprint: String::new(),
    };
    let program = env!("CARGO_BIN_EXE_consensus-bench");
    let programs = Programs { base: program.into(), head: program.into() };
    let report = judge_built(&consensus_bench_suite::suite(), &store, &options, &programs, |_| ()).unwrap();
    // The closed loop has three counts, and the workload one.
    assert_eq!((report.tiers[0].judged, report.decision().exit_code), (4, 0), "{report:?}");
}
