//! The adapter for etcd. Every command is stored under its own key, or in a register.

mod manners;
mod messages;
mod overhear;
mod room;
mod tunables;

use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{BufMut, Bytes, BytesMut};
use http::uri::PathAndQuery;
use protocol_core::{Command as Entry, Family, Operation, Order, ReplicaId, Settings, Slot};
use protocol_live::{
    Access, Client, DiskStall, Failure, Kept, Listener, MANNERS_FIT, Manner, Node, Peer, Product, Room,
    Service, Status, Tls, Usual, Wiring, Worth, majorities,
};
use tonic::Code;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};

use messages::{
    AuthenticateRequest, AuthenticateResponse, DeleteRequest, DeleteResponse, KeyValue, PutRequest,
    PutResponse, RangeRequest, RangeResponse, StatusRequest, StatusResponse,
};

/// The number of keys per page when all keys are read back.
const KEYS_PER_PAGE: i64 = 10_000;
/// The maximum size of a request (`--max-request-bytes`), and a request's overhead in addition to the value.
const MAX_REQUEST_BYTES: usize = 1_572_864;
const REQUEST_OVERHEAD_BYTES: usize = 256;
/// The size of the two log files that a member allocates at start-up.
const INITIAL_WAL_BYTES: u64 = 128_000_000;
/// The byte that follows the common key prefix: for commands, for clients and their locks, and for registers.
const COMMAND_PREFIX: u8 = b'c';
const CLIENT_PREFIX: u8 = b'l';
const REGISTER_PREFIX: u8 = b'r';

/// The key-value store etcd, version 3.4 or later.
pub struct Etcd;

#[async_trait]
impl Service for Etcd {
    fn product(&self) -> Product {
        Product {
            name: "etcd",
            program: "etcd",
            folders: &[],
            package: "etcd-server",
            look_every: Duration::from_millis(50),
            family: Family::Raft,
            order: Order::Total,
            largest_payload_bytes: Some(MAX_REQUEST_BYTES - REQUEST_OVERHEAD_BYTES),
            commit_means: "a majority has flushed it to disk, and the leader has applied it",
            worth: Worth::DisksOfMajority,
            quorums: majorities,
            tunables: &tunables::ALL,
            manners: true,
            constraints: &[tunables::ELECTION_SPANS_HEARTBEATS, MANNERS_FIT],
            timing: tunables::timing,
            slowest_start: Duration::from_secs(30),
            wiring: Wiring::OneAddress,
            peer_ports: 1,
            peers_come_as_clients: false,
            other_ports: 0,
            kept: Kept::ByEachNode,
        }
    }

    fn product_of(&self, version: &str) -> Product {
        Product { tunables: tunables::for_version(version), ..self.product() }
    }

    fn first_bytes(&self) -> u64 {
        INITIAL_WAL_BYTES
    }

    fn stays(&self) -> Option<&'static str> {
        Some(
            "the history of its keys, which uses space until the owner compacts it (`etcdctl compact`) and \
             defragments the members (`etcdctl defrag`)",
        )
    }

    fn usual(&self) -> Option<Usual> {
        let outage = Duration::from_millis(1_300);
        Some(Usual { core_ns_per_commit: 303_000.0, work_ns: 37_500_000.0, outage })
    }

    fn on_disk_stall(&self) -> Option<DiskStall> {
        Some(DiskStall::ReplacedAfter(Duration::from_millis(1_200)))
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        let url = |host: &str, port: u16| format!("http://{host}:{port}");
        let seen = |peer: &Peer| url(&peer.host, peer.ports[0]);
        let members: Vec<String> =
            node.peers.iter().map(|peer| format!("n{}={}", peer.id, seen(peer))).collect();
        let for_clients = url(&node.host, node.client);
        let mut command = Command::new(&node.program);
        command
            .args(["--name", &format!("n{}", node.id)])
            .arg("--data-dir")
            .arg(node.folder.join("data"))
            .args(["--listen-client-urls", &for_clients, "--advertise-client-urls", &for_clients])
            .args(["--listen-peer-urls", &url(&node.host, node.own[0])])
            .args(["--initial-advertise-peer-urls", &seen(node.itself())])
            .args(["--initial-cluster", &members.join(","), "--initial-cluster-token", "consensus-bench"])
            .args(["--quota-backend-bytes", room::LAUNCH_QUOTA_BYTES])
            .args(tunables::arguments(&node.settings))
            .args(["--logger", "zap", "--log-level", "warn"]);
        Ok(vec![command])
    }

    fn attach(&self, _: &Access) -> Result<(), String> {
        Ok(())
    }

    /// Returns raft-rs, which is a port of etcd's Raft library.
    fn core(&self) -> Option<&'static str> {
        Some("raft-rs")
    }

    fn listener(&self) -> Option<Box<dyn Listener>> {
        Some(Box::new(overhear::RequestParser::default()))
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        let scheme = if node.access.tls.is_some() { "https" } else { "http" };
        let mut endpoint = Endpoint::from_shared(format!("{scheme}://{}", node.address()))
            .map_err(|error| connect_failure(&error))?;
        if let Some(tls) = &node.access.tls {
            endpoint = endpoint.tls_config(load_tls_config(tls)?).map_err(|error| connect_failure(&error))?;
        }
        let channel = endpoint.tcp_nodelay(true).connect().await.map_err(|error| connect_failure(&error))?;
        // A page of large values is a single message, and tonic's default limit is 4 MB.
        let grpc = tonic::client::Grpc::new(channel).max_decoding_message_size(1 << 30);
        let space = node.space.clone();
        let settings = node.settings.clone();
        let quota = room::Quota::for_node(node);
        let mut connection = Connection { grpc, node: node.id, space, settings, quota, token: None };
        if let Some((name, password)) = node.access.user.clone() {
            let who = AuthenticateRequest { name, password };
            let known: AuthenticateResponse =
                connection.unary_call("/etcdserverpb.Auth/Authenticate", who).await?;
            connection.token = Some(
                known
                    .token
                    .parse()
                    .map_err(|_| Failure::Refused("the authentication token is not valid text".into()))?,
            );
        }
        Ok(Box::new(connection))
    }
}

/// Converts a connection error to its root cause. The outer errors add no information.
fn connect_failure(error: &dyn std::error::Error) -> Failure {
    let causes = std::iter::successors(Some(error), |error| error.source());
    Failure::Refused(causes.last().map(ToString::to_string).unwrap_or_default())
}

fn load_tls_config(tls: &Tls) -> Result<ClientTlsConfig, Failure> {
    let read = |path: &Path| {
        std::fs::read(path).map_err(|error| Failure::Refused(format!("{}: {error}", path.display())))
    };
    let config = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read(&tls.authority)?));
    Ok(match &tls.identity {
        Some((certificate, key)) => config.identity(Identity::from_pem(read(certificate)?, read(key)?)),
        None => config,
    })
}

#[derive(Clone)]
struct Connection {
    grpc: tonic::client::Grpc<Channel>,
    node: ReplicaId,
    /// The prefix of all keys.
    space: String,
    settings: Settings,
    quota: room::Quota,
    token: Option<AsciiMetadataValue>,
}

impl Connection {
    async fn unary_call<Q, A>(&self, path: &'static str, question: Q) -> Result<A, Failure>
    where
        Q: prost::Message + Send + Sync + 'static,
        A: prost::Message + Default + Send + Sync + 'static,
    {
        let codec = tonic_prost::ProstCodec::<Q, A>::default();
        let mut grpc = self.ready().await?;
        let path = PathAndQuery::from_static(path);
        let answer = grpc.unary(self.with_token(question), path, codec).await;
        answer.map(tonic::Response::into_inner).map_err(|status| classify_error(&status))
    }

    async fn ready(&self) -> Result<tonic::client::Grpc<Channel>, Failure> {
        let mut grpc = self.grpc.clone();
        grpc.ready().await.map_err(|error| Failure::Refused(error.to_string()))?;
        Ok(grpc)
    }

    fn with_token<Q>(&self, question: Q) -> tonic::Request<Q> {
        let mut question = tonic::Request::new(question);
        if let Some(token) = &self.token {
            question.metadata_mut().insert("token", token.clone());
        }
        question
    }

    async fn fetch_status(&self) -> Result<StatusResponse, Failure> {
        self.unary_call("/etcdserverpb.Maintenance/Status", StatusRequest {}).await
    }

    async fn put(&self, put: PutRequest) -> Result<(), Failure> {
        self.unary_call::<_, PutResponse>("/etcdserverpb.KV/Put", put).await.map(drop)
    }

    async fn range(&self, request: RangeRequest) -> Result<Vec<KeyValue>, Failure> {
        Ok(self.unary_call::<_, RangeResponse>("/etcdserverpb.KV/Range", request).await?.kvs)
    }

    /// Builds a key. The number is big-endian, so keys sort in numeric order.
    fn key(&self, kind: u8, number: u64) -> Bytes {
        let mut key = BytesMut::with_capacity(self.space.len() + 9);
        key.put_slice(self.space.as_bytes());
        key.put_u8(kind);
        key.put_u64(number);
        key.freeze()
    }

    /// Returns the first key after all keys of this kind.
    fn prefix_end(&self, kind: u8) -> Bytes {
        [self.space.as_bytes(), &[kind + 1]].concat().into()
    }
}

/// Classifies an error. Certain messages show that etcd did not propose the write, so that it had no effect.
fn classify_error(status: &tonic::Status) -> Failure {
    const NOT_PROPOSED: [&str; 3] =
        ["etcdserver: no leader", "etcdserver: too many requests", "tcp connect error"];
    let why = status.message().to_string();
    let refused =
        status.code() != Code::DeadlineExceeded && NOT_PROPOSED.iter().any(|known| why.contains(known));
    if refused { Failure::Refused(why) } else { Failure::Unknown(why) }
}

#[async_trait]
impl Client for Connection {
    /// Checks that the client may write, by deleting the still empty key range.
    async fn prepare(&self) -> Result<(), Failure> {
        self.clean_up().await
    }

    async fn call(&self, operation: Operation, command: Entry) -> Result<u64, Failure> {
        let id = command.id();
        let put = |key, value| PutRequest { key, value, lease: 0 };
        match operation {
            Operation::Append => {
                let put = put(self.key(COMMAND_PREFIX, id.0), command.into_encoded());
                self.write(Manner::of(id, &self.settings), put).await.map(|()| 0)
            }
            Operation::Write { key: register } => {
                self.put(put(self.key(REGISTER_PREFIX, register), command.into_encoded())).await.map(|()| 0)
            }
            Operation::Read { key: register } => {
                let one =
                    RangeRequest { key: self.key(REGISTER_PREFIX, register), ..RangeRequest::default() };
                let found = self.range(one).await?;
                Ok(found
                    .into_iter()
                    .find_map(|found| Entry::from_encoded(found.value).ok())
                    .map_or(0, |seen| seen.id().0 + 1))
            }
        }
    }

    async fn clean_up(&self) -> Result<(), Failure> {
        let all =
            DeleteRequest { key: self.space.clone().into(), range_end: self.prefix_end(REGISTER_PREFIX) };
        self.unary_call::<_, DeleteResponse>("/etcdserverpb.KV/DeleteRange", all).await.map(drop)
    }

    async fn status(&self) -> Result<Status, Failure> {
        let status = self.fetch_status().await?;
        let header = status.header.unwrap_or_default();
        // etcd identifies members by its own ids, so each member can report only whether it is the leader itself.
        let leads = status.leader != 0 && status.leader == header.member_id;
        // The empty key space has revision 1.
        let held = u64::try_from(header.revision - 1).unwrap_or(0);
        Ok(Status { leader: leads.then_some(self.node), term: status.raft_term, held })
    }

    async fn room(&self) -> Result<Option<Room>, Failure> {
        let status = self.fetch_status().await?;
        Ok(Some(self.quota.room(&status).await))
    }

    async fn read_back(&self, take: &mut (dyn FnMut(Slot, Entry) + Send)) -> Result<(), Failure> {
        let mut from = self.key(COMMAND_PREFIX, 0);
        let mut found = Vec::new();
        loop {
            let range_end = self.prefix_end(COMMAND_PREFIX);
            let page = self
                .range(RangeRequest { key: from, range_end, limit: KEYS_PER_PAGE, serializable: true })
                .await?;
            let Some(last) = page.last() else { break };
            from = [&last.key, &[0][..]].concat().into();
            found.extend(page.into_iter().map(|pair| (pair.mod_revision as u64, pair.value)));
        }
        found.sort_unstable_by_key(|(revision, _)| *revision);
        for (revision, value) in found {
            let command = Entry::from_encoded(value).map_err(|error| Failure::Refused(error.to_string()))?;
            take(Slot(revision), command);
        }
        Ok(())
    }
}
