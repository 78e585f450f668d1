//! Tests that a replica which acknowledges without its quorum is found, in either clock and as a server.

use std::sync::Arc;

use async_trait::async_trait;
use consensus_bench::suite::Suite;
use consensus_bench_data::results::Outcome;
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use protocol_core::{
    Cluster, Descriptor, LaunchError, LaunchSpec, Protocol, Quorums, Settings, Simulation, SimulationSpec,
    Timing,
};
use skip::{has_python, has_strace};

use crate::place::{Place, text};

const VIRTUAL: &str = "'virtual_fault_tolerance', seeds";
const REAL: &str = "'fault_tolerance', cycles";

const SERVER: &str = r#"format = 1
name = "log"
family = "raft"
[server]
command = ["python3", "server.py", "MODE", "{id}", "{folder}", "{host}:{client_port}", "{host}:{peer_port}", "{peers}"]
client = "lines"
acknowledged = "PROMISE"
heartbeat_ms = 100
election_ms = 2000
"#;

/// A protocol that commits with a majority, but promises to wait for all replicas.
struct PromisesAll(Arc<dyn Protocol>);

#[async_trait]
impl Protocol for PromisesAll {
    fn descriptor(&self) -> Descriptor {
        Descriptor { quorums: |replicas, _| Ok(Quorums::from([("commit", replicas)])), ..self.0.descriptor() }
    }

    fn timing(&self, scenario: Timing, settings: &Settings) -> Timing {
        self.0.timing(scenario, settings)
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        self.0.launch(spec).await
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        self.0.simulate(spec)
    }
}

fn scenario(clock: &str, kind: &str, replica: &str) -> String {
    format!(
        "[[scenario]]\nname = 's'\nstorage = 'wal'\ntimeout_ms = 10000\n\
         measure = {{ kind = {clock} = 1, rate_per_s = 100, before_s = 0.2, after_s = 0.1, event = [\
         {{ kind = '{kind}', replica = '{replica}', for_s = 1.5 }}] }}"
    )
}

/// Runs a scenario on the server in one of its modes. Returns the exit code, and what was printed without its line breaks.
fn run_server(mode: &str, promise: &str, scenario: &str) -> (Option<i32>, String) {
    let place = Place::with("server.py", include_str!("../../servers/tests/it/log_server.py"));
    let manifest = SERVER.replace("MODE", mode).replace("PROMISE", promise);
    std::fs::write(place.path().join("protocol.toml"), manifest).unwrap();
    std::fs::write(place.path().join("s.toml"), scenario).unwrap();
    let output = place.run("run --file s.toml --protocol ./protocol.toml --no-history");
    let said = text(&output.stdout) + &text(&output.stderr);
    (output.status.code(), said.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn library_is_held_to_its_own_quorum_in_either_clock() {
    for (name, clock, kind, reason) in [
        ("raft-rs", VIRTUAL, "cut", "was cut off from it)"),
        ("raft-rs", VIRTUAL, "cut_incoming", "could not receive from it)"),
        ("raft-rs", VIRTUAL, "cut_outgoing", "could not answer it)"),
        ("openraft", VIRTUAL, "crash", "was down)"),
        ("abd", VIRTUAL, "pause", "was paused)"),
        ("raft-rs", REAL, "pause", "was paused)"),
        ("openraft", REAL, "crash", "was down)"),
    ] {
        let protocol = consensus_bench_suite::suite().get(name).unwrap().protocol.clone();
        let suite = Suite::of([Arc::new(PromisesAll(protocol)) as Arc<_>]).unwrap();
        let plan = Scenarios::parse("s.toml", &scenario(clock, kind, "follower_1")).unwrap().all.remove(0);
        let row =
            job_of(&suite.all()[0], &plan, Limits::default()).run(Place::new().path(), &Default::default());
        let said = row.safety.violations.join("\n");
        assert_eq!(row.outcome, Outcome::Unsafe, "{name}, {clock}, {kind}");
        assert!(
            said.contains("only 2 of the 3 replicas") && said.contains(reason),
            "{name}, {clock}: {said}"
        );
    }
}

#[test]
fn server_that_acknowledges_while_cut_off_breaks_only_a_promise_of_a_majority() {
    skip::unless!(has_python());
    for (mode, promise, code) in
        [("alone", "disks-of-majority", 6), ("alone", "one-node", 0), ("late", "disks-of-majority", 0)]
    {
        let (ended, said) = run_server(mode, promise, &scenario(REAL, "cut", "leader"));
        assert_eq!(ended, Some(code), "{mode}, {promise}: {said}");
        assert_eq!(said.contains("replica 0 acknowledged "), code == 6, "{said}");
    }
}

#[test]
fn server_that_acknowledges_sooner_than_its_links_or_disks_allow_breaks_its_promise() {
    let second = "{ kind = 'disk_stall', replica = 'follower_2', for_s = 1.5 }";
    let stalls =
        scenario(REAL, "disk_stall", "follower_1").replace("event = [", &format!("event = [{second}, "));
    let slow = ("alone", scenario(REAL, "slow", "leader"), "because the faults added");
    let stalled = has_strace().then_some(("hasty", stalls, "no quorum could take part"));
    for (mode, scenario, why) in [slow].into_iter().chain(stalled).filter(|_| has_python()) {
        let (ended, said) = run_server(mode, "disks-of-majority", &scenario);
        assert!(ended == Some(6) && said.contains(why), "{mode}: {said}");
    }
}

#[test]
fn a_disk_fault_that_meets_no_flush_fails_the_row_of_a_server_that_promises_disks() {
    skip::unless!(has_python() && has_strace());
    // Only the leader flushes, and its pause comes too late to explain that.
    let pause = "{ kind = 'pause', replica = 'leader', at_s = 2, for_s = 0.1 }";
    let scenario =
        scenario(REAL, "disk_stall", "follower_1").replace("event = [", &format!("event = [{pause}, "));
    let (code, said) = run_server("leader", "disks-of-majority", &scenario);
    assert!(code == Some(1) && said.contains("nothing was flushed"), "{said}");
}

#[test]
fn conformance_of_a_built_in_server_names_the_program_that_has_it() {
    let said = Place::new().refuses("conformance etcd", 2);
    assert!(said.contains("consensus-bench-servers conformance") && !said.contains("cargo test"), "{said}");
}
