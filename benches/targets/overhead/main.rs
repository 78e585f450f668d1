//! Measures the overhead of the harness. It interleaves each library behind its adapter with the same library in a
//! minimal program that does the same work. One protocol of each family is also compared with its own replicas in a bare
//! loop.
//!
//! Channel network, memory, one thread, three replicas or four for PBFT, 256 clients, 128-byte payload.
#![expect(clippy::expect_used, reason = "the bare programs have no one to report to")]

mod bare_openraft;
mod bare_raft_rs;
mod driven;
mod hosted;
mod stepped;

use std::process::ExitCode;

use consensus_bench::bench::{Bare, Commit, overhead};

/// The number of clients in every closed loop.
const CLIENTS: usize = 256;
/// The payload size in bytes.
const PAYLOAD: usize = 128;

fn main() -> ExitCode {
    let raft_rs = || -> Commit {
        let bare = bare_raft_rs::Bare::launch(CLIENTS, PAYLOAD);
        Box::new(move |commands| bare.commit(commands))
    };
    let openraft = || -> Commit {
        let bare = bare_openraft::Bare::launch(CLIENTS, PAYLOAD);
        Box::new(move |commands| bare.commit(commands))
    };
    let suite = consensus_bench_suite::suite().knowing("raft-rs-stepped", protocol_raft_rs::RaftRs);
    let stepped = |name: &str, replicas| {
        let protocol = suite.get(name).expect("the suite should include each family").protocol.clone();
        move || stepped::launch(&*protocol, replicas, CLIENTS, PAYLOAD)
    };
    let sides = [
        Bare { protocol: "raft-rs", launch: &raft_rs },
        Bare { protocol: "openraft", launch: &openraft },
        Bare { protocol: "openraft-on-host", launch: &openraft },
        Bare { protocol: "raft-rs-stepped", launch: &stepped("raft-rs", 3) },
        Bare { protocol: "pbft", launch: &stepped("pbft", 4) },
        Bare { protocol: "plumtree", launch: &stepped("plumtree", 3) },
        Bare { protocol: "abd", launch: &stepped("abd", 3) },
    ];
    let on_host =
        hosted::Hosted(suite.get("openraft").expect("the suite should include openraft").protocol.clone());
    overhead(&suite.knowing("openraft-on-host", on_host), CLIENTS, &sides)
}
