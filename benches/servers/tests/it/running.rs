//! Tests externally managed clusters. The tests start them, in the role of their owner.

use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench::scenario;
use consensus_bench::suite::Suite;
use consensus_bench_data::results::Outcome;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;
use protocol_core::{Fault, LaunchSpec, Protocol, ReplicaId};
use protocol_live::{Access, Running, Server, Service, endpoints};

use crate::faults::LEADER_KILLED;

const BRIEF: &str = "[[scenario]]\nname = \"brief\"\nnetwork = { kind = \"tcp\" }\ntimeout_ms = 20000\n\
                     [[scenario.phase]]\nkind = \"steady\"\nduration_s = 1\nrate_per_s = 100\n";

fn attached(service: Arc<dyn Service>, addresses: &[String]) -> Server {
    let running = Running { endpoints: endpoints(&addresses.join(",")).unwrap(), access: Access::default() };
    Server::attach(service, running).unwrap()
}

const BIG: &str = "[[scenario]]\nname = \"big\"\npayload_bytes = 100000\nnetwork = { kind = \"tcp\" }\n\
                   [[scenario.phase]]\nkind = \"steady\"\nduration_s = 4\nrate_per_s = 100\n";

/// An externally started server, which is killed on drop.
struct ExternalServer(Child);

impl Drop for ExternalServer {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Once etcd exceeds its quota, it refuses the writes of all clients.
#[test]
fn run_stops_before_it_fills_an_external_store() {
    let folder = tempfile::tempdir().unwrap();
    let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [client, peer] = ports.map(|port| format!("http://{}", port.local_addr().unwrap()));
    let started = Command::new("etcd")
        .arg("--data-dir")
        .arg(folder.path())
        .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
        .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
        .args(["--initial-cluster", &format!("default={peer}"), "--quota-backend-bytes", "20000000"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    let Ok(started) = started else {
        return skip::not_installed("there is no etcd");
    };
    let _theirs = ExternalServer(started);
    let address = client.trim_start_matches("http://");
    while TcpStream::connect(address).is_err() {
        std::thread::yield_now();
    }
    let mut suite = Suite::default();
    let server = Arc::new(attached(Arc::new(protocol_etcd::Etcd), &[address.to_string()]));
    suite.register("running", server, BTreeMap::new()).unwrap();
    let run = |text: &str| {
        let mut scenarios = scenario::parse("test", text).unwrap();
        scenarios[0].replicas = 1;
        let jobs = jobs_of(&suite, &scenarios, Limits::default()).unwrap();
        jobs[0].run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default()).outcome
    };
    let Outcome::Failed { reason } = run(BIG) else { panic!("it was let go on") };
    assert!(reason.contains("a quarter of what was free") && reason.contains("of 20.0 MB"), "{reason}");
    assert_eq!(run(BRIEF), Outcome::Completed);
}

#[test]
fn external_clusters_are_measured_and_left_unchanged() {
    let services: [Arc<dyn Service>; 3] =
        [Arc::new(protocol_etcd::Etcd), Arc::new(protocol_nats::Nats), Arc::new(protocol_redis::Redis)];
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for service in services {
        let name = service.product().name;
        let theirs = match Server::find(service.clone(), None) {
            Ok(server) => server,
            Err(missing) => {
                skip::not_installed(missing);
                continue;
            }
        };
        let (cluster, addresses) =
            runtime.block_on(theirs.launch_in_the_open(LaunchSpec::in_memory(3))).unwrap();
        let mut suite = Suite::default();
        let ours = Arc::new(attached(service, &addresses));
        suite.register("running", ours.clone(), BTreeMap::new()).unwrap();
        let jobs = jobs_of(&suite, &scenario::parse("test", BRIEF).unwrap(), Limits::default()).unwrap();
        let result = jobs[0].run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
        assert_eq!(result.outcome, Outcome::Completed, "{name}: {:?}", result.safety);
        assert!(result.safety.checked && result.safety.acknowledged >= 50, "{name}: {:?}", result.safety);
        assert!(result.metric("cpu_ns_per_commit").is_none(), "{name}: that is its host's to know");
        let faults =
            jobs_of(&suite, &scenario::parse("test", LEADER_KILLED).unwrap(), Limits::default()).unwrap();
        let refused = faults[0].run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
        let Outcome::Failed { reason } = &refused.outcome else { panic!("{name}: {:?}", refused.outcome) };
        assert!(reason.starts_with("not run: this cluster is managed externally"), "{name}: {reason}");
        // Redis reports how many commands it holds.
        if name == "redis" {
            let deadline = Instant::now() + Duration::from_secs(10);
            let holds = || cluster.observe().replicas.iter().any(|replica| replica.delivered > 0);
            while holds() && Instant::now() < deadline {
                std::thread::yield_now();
            }
            assert!(!holds(), "something was left behind");
        }
        runtime.block_on(async {
            let again = ours.launch(LaunchSpec::in_memory(3)).await.unwrap();
            let refused = again.inject(Fault::Crash(ReplicaId(0))).await.unwrap_err();
            assert!(refused.to_string().contains("this cluster is managed externally"), "{refused}");
            again.stop().await;
            cluster.stop().await;
            let gone = ours.launch(LaunchSpec::in_memory(3)).await.err().unwrap().to_string();
            assert!(gone.contains(&format!("{} can't be used", addresses[0])), "{gone}");
        });
    }
}
