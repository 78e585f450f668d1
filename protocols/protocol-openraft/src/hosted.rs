//! One replica on the tokio host, which is how the library runs in virtual time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::Config;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::{RaftDataMetrics, RaftServerMetrics};
use protocol_core::{
    Application, Boot, Change, ClusterSpec, Command, CommandId, DriverOptions, InnerState, LaunchError,
    Protocol, ReplicaId, Replicas, Settings, StorageSpec, View,
};
use protocol_tokio::Library;
use tokio::sync::mpsc;

use crate::Openraft;
use crate::changes::ChangeExecutor;
use crate::gate::GatedTasks;
use crate::log_store::{LogStore, Record};
use crate::network::{Carrier, Endpoint, Links, TransportConfig};
use crate::reads::Reads;
use crate::responder::{MONITOR_INTERVAL, RequestTicket, Responder, has_lost_its_quorum};
use crate::state_machine::StateMachine;
use crate::types::{Proposal, Raft, Rpc, TypeConfig, stop_reason};
use crate::writes::Writes;

pub(crate) type Port = protocol_tokio::Port<Hosted>;

pub(crate) struct Hosted {
    port: Port,
    raft: Raft,
    endpoint: Arc<Endpoint>,
    log: LogStore,
    commands: mpsc::UnboundedSender<Vec<Command>>,
    reads: Reads,
    changes: ChangeExecutor,
    sees_refusals: bool,
    server: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    data: WatchReceiverOf<TypeConfig, RaftDataMetrics<TypeConfig>>,
}

/// The settings of all replicas.
struct Setup {
    config: Arc<Config>,
    transport: TransportConfig,
    settings: Settings,
    is_durable: bool,
}

pub(crate) fn replicas(
    spec: &ClusterSpec,
    config: Config,
    transport: TransportConfig,
) -> Result<Replicas, LaunchError> {
    let descriptor = Openraft.descriptor();
    let settings = spec.settings.clone();
    let setup = Arc::new(Setup { config: Arc::new(config), transport, settings, is_durable: spec.durable });
    protocol_tokio::replicas(&descriptor, spec, DriverOptions::of(&descriptor), move |port, boot| {
        Hosted::start(port, boot, setup.clone())
    })
}

impl Hosted {
    async fn start(port: Port, boot: Boot<Record>, setup: Arc<Setup>) -> Result<Hosted, LaunchError> {
        let Boot { id, replicas, application, records } = boot;
        let log = LogStore::on_host(id, port.clone(), setup.is_durable, records)
            .map_err(|error| LaunchError::Library(error.to_string()))?
            .noting_commits(setup.settings.get(&Application::DELAY) > 0.0);
        // If the first replica crashed before the membership was durable, it has not requested votes yet and can start
        // over.
        let founds_cluster = id == ReplicaId(0) && log.is_pristine();
        let machine = StateMachine::new(application.clone(), log.clone()).with_apply_delay(&setup.settings);
        let carrier = Carrier::Host(port.clone());
        let tasks = GatedTasks::on_current_runtime();
        let endpoint = Arc::new(Endpoint::new(id, carrier, tasks, setup.transport.clone()));
        let config = setup.config.clone();
        let links = Links(endpoint.clone());
        let built = Raft::build(id.0.into(), config, links, log.clone(), machine.on_host(port.clone())).await;
        let raft = built.map_err(|error| LaunchError::Library(error.to_string()))?;
        endpoint.serve_with(raft.clone());
        raft.run();

        let changes = ChangeExecutor::new(raft.clone(), application, log.clone(), &setup.settings);
        changes.compact_every(StorageSpec::compaction_bytes(&setup.settings), &endpoint.tasks);
        let (commands, queue) = mpsc::unbounded_channel();
        let lease = Duration::from_millis(setup.config.election_timeout_max);
        let writes = Writes::from_settings(&setup.settings);
        endpoint.spawn(write_all(raft.clone(), port.clone(), writes, endpoint.clone(), queue));
        endpoint.spawn(report_views(raft.clone(), port.clone(), log.clone(), lease));
        if founds_cluster {
            let raft = raft.clone();
            let members: BTreeMap<_, _> = (0..replicas as u64).map(|id| (id, ())).collect();
            // This is refused only if another leader was elected first.
            endpoint.spawn(async move { drop(raft.initialize(members).await) });
        }
        let server = raft.server_metrics();
        let data = raft.data_metrics();
        let reads = Reads::from_settings(&setup.settings);
        let sees_refusals = setup.settings.get(&crate::REFUSALS) == 1.0;
        Ok(Hosted { port, raft, endpoint, log, commands, reads, changes, sees_refusals, server, data })
    }
}

impl Library for Hosted {
    type Message = Rpc;
    type Record = Record;

    // The endpoint matches responses to calls itself, because the real-time cluster needs that too.
    const MAKES_CALLS: bool = false;

    fn propose(&mut self, commands: Vec<Command>) {
        self.commands.send(commands).ok();
    }

    fn receive(&mut self, from: ReplicaId, message: Rpc) {
        self.endpoint.receive(from, message);
    }

    fn link(&mut self, peer: ReplicaId, is_up: bool) {
        if self.sees_refusals {
            self.endpoint.set_refusing(peer, !is_up);
        }
    }

    fn read(&mut self, mut reads: Vec<Command>) -> Vec<Command> {
        let apart = reads.extract_if(.., |read| self.reads.bypasses_log(read.id()));
        let tickets: Vec<_> = apart.map(|read| ticket(&self.port, read.id())).collect();
        if !tickets.is_empty() {
            self.endpoint.spawn(self.reads.answer(self.raft.clone(), tickets));
        }
        reads
    }

    fn change(&mut self, change: Change) {
        self.changes.begin(change, &self.endpoint.tasks);
    }

    /// Fills in the inner state. The library's metrics are stale while it waits for its log, so only the log is shown
    /// then.
    fn show_state(&self, state: &mut InnerState) {
        let last = self.log.fill_state(state);
        let server = self.server.borrow_watched();
        let data = self.data.borrow_watched();
        if data.last_log != last || server.vote.leader_id.term != state.term {
            state.is_leader = false;
            return state.set_voters(0, [], []);
        }
        state.is_leader = server.state.is_leader();
        state.commit_index = data.local_committed.map_or(0, |id| id.index);
        let sets = server.membership_config.membership().get_joint_config();
        let numbers = |place: usize| sets.iter().rev().nth(place).into_iter().flatten().map(|&id| id as u32);
        state.set_voters(state.last_index, numbers(0), numbers(1));
        let others = data.replication.iter().flatten().filter(|(id, _)| **id != server.id);
        state.matched.extend(others.map(|(&id, last)| (id as u32, last.map_or(0, |last| last.index))));
    }
}

impl Drop for Hosted {
    fn drop(&mut self) {
        self.log.close();
        self.endpoint.close();
        let raft = self.raft.clone();
        self.endpoint.spawn(async move { drop(raft.shutdown().await) });
    }
}

fn ticket(port: &Port, command: CommandId) -> RequestTicket {
    RequestTicket::Hosted(Some((port.clone(), command)))
}

/// Passes commands on to the library.
async fn write_all(
    raft: Raft,
    port: Port,
    writes: Writes,
    endpoint: Arc<Endpoint>,
    mut queue: mpsc::UnboundedReceiver<Vec<Command>>,
) {
    while let Some(commands) = queue.recv().await {
        let with_responder = |command: Command| {
            let responder = Responder::from_ticket(ticket(&port, command.id()));
            (Proposal(command), responder)
        };
        writes.submit(&raft, &endpoint.tasks, commands.into_iter().map(with_responder)).await;
    }
}

/// Reports terms and leaders. A leader that has lost its quorum reports no leader, so that its pending commands go back
/// to their clients.
async fn report_views(raft: Raft, port: Port, log: LogStore, lease: Duration) {
    let mut metrics = raft.server_metrics();
    let mut reported = None;
    loop {
        let (leads, leader, term) = {
            let metrics = metrics.borrow_watched();
            (metrics.state.is_leader(), metrics.current_leader, metrics.vote.leader_id.term)
        };
        let leader = leader.filter(|_| !(leads && has_lost_its_quorum(&raft, lease)));
        if reported.replace((term, leader)) != Some((term, leader)) {
            port.new_view(View(term), leader.map(|leader| ReplicaId(leader as u32)));
        }
        tokio::select! {
            biased;
            changed = metrics.changed() => if changed.is_err() { break },
            () = tokio::time::sleep(MONITOR_INTERVAL), if leads => {}
        }
    }
    assert!(log.is_closed(), "openraft stopped by itself: {}", stop_reason(&raft));
}
