//! openraft with the adapter's log and state machine, but without the harness. Clients call `client_write`, and nodes
//! call each other's methods instead of using a network.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use protocol_core::{Application, Command, CommandId, CounterCell, LaunchSpec, ReplicaId};
use protocol_openraft::{LogStore, Proposal, Raft, Snapshot, StateMachine, TypeConfig, Vote};

use crate::driven::Driven;

const NODES: u64 = 3;

type Nodes = Arc<Vec<OnceLock<Raft>>>;

/// A running cluster with its clients.
pub struct Bare {
    runtime: Driven,
    leader: Raft,
    clients: usize,
    payload: usize,
}

impl Bare {
    /// Starts three nodes on one thread, with node 0 as the leader.
    pub fn launch(clients: usize, payload: usize) -> Self {
        let runtime = Driven::start();
        let leader = runtime.run(async {
            let config = protocol_openraft::config(&LaunchSpec::in_memory(NODES as usize)).expect("valid");
            let config = Arc::new(config);
            let nodes: Nodes = Arc::new((0..NODES).map(|_| OnceLock::new()).collect());
            for id in 0..NODES {
                let log = LogStore::in_memory(ReplicaId(id as u32), Arc::new(CounterCell::default()));
                let machine = StateMachine::new(Application::default(), log.clone());
                let raft = Raft::new(id, config.clone(), Links(nodes.clone()), log, machine);
                nodes[id as usize].set(raft.await.expect("the node should start")).ok();
            }
            let leader = nodes[0].get().expect("node 0 was set above").clone();
            let members: BTreeMap<u64, ()> = (0..NODES).map(|id| (id, ())).collect();
            leader.initialize(members).await.expect("a new cluster should initialise");
            leader
        });
        let bare = Bare { runtime, leader, clients, payload };
        bare.commit(1);
        bare
    }

    /// Commits `commands` in a closed loop.
    pub fn commit(&self, commands: u64) -> Duration {
        let leader = self.leader.clone();
        let payload = self.payload;
        self.runtime.closed_loop(self.clients, commands, move |numbers| {
            let leader = leader.clone();
            let payload = vec![7u8; payload];
            async move {
                for number in numbers {
                    let command = Command::new(CommandId(number), &payload);
                    // Writes fail until the node knows that it is the leader.
                    while leader.client_write(Proposal(command.clone())).await.is_err() {
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                }
            }
        })
    }
}

#[derive(Clone)]
struct Links(Nodes);

/// The connection to one node.
struct Link {
    nodes: Nodes,
    to: u64,
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, to: u64, (): &()) -> Link {
        Link { nodes: self.0.clone(), to }
    }
}

fn unreachable() -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(&io::Error::other("not started")))
}

impl Link {
    fn peer(&self) -> Result<Raft, RPCError<TypeConfig>> {
        self.nodes[self.to as usize].get().cloned().ok_or_else(unreachable)
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        self.peer()?.append_entries(request).await.map_err(|_| unreachable())
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>, RPCError<TypeConfig>>,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let peer = self.peer();
        Box::pin(async move {
            let answers = peer?.stream_append(input).map(|answer| answer.map_err(|_| unreachable()));
            Ok(Box::pin(answers) as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.peer()?.vote(request).await.map_err(|_| unreachable())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let failed = || StreamingError::Unreachable(Unreachable::new(&io::Error::other("not started")));
        let peer = self.peer().map_err(|_| failed())?;
        peer.install_full_snapshot(vote, snapshot).await.map_err(|_| failed())
    }
}
