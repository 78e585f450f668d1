//! A server whose nodes are started as its manifest describes.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::{Order, Quorums, Role, Settings, Timing, Tunable};
use protocol_data_plane::lines;
use protocol_live::{Client, Failure, Kept, Node, Peer, Product, Service, Wiring, Worth, majorities};
use protocol_program::{Edition, Invocation};

use crate::format::{ClientName, Manifest, ServerTable, Slip, check_distinct, leak_string};
use crate::template::fill;

/// The placeholders of a node, besides tunables.
const NODE_PLACEHOLDERS: [&str; 11] = [
    "id",
    "folder",
    "host",
    "client_port",
    "peer_port",
    "other_port",
    "advertised_host",
    "advertised_port",
    "first_host",
    "first_port",
    "peers",
];
/// The placeholders of `peer`, and its default.
const PEER_PLACEHOLDERS: [&str; 3] = ["id", "host", "port"];
const DEFAULT_PEER_TEMPLATE: &str = "{host}:{port}";

pub(crate) struct ManifestService {
    product: Product,
    table: ServerTable,
    invocation: Invocation,
    edition: Edition,
    /// The heartbeat interval and the election time-out.
    times: [Tunable; 2],
    /// The server whose client is used for this server, or `None` for the line protocol.
    client: Option<Arc<dyn Service>>,
}

impl ManifestService {
    pub(crate) fn new(
        manifest: &Manifest,
        table: &ServerTable,
        invocation: Invocation,
        clients: &[Arc<dyn Service>],
    ) -> Result<ManifestService, String> {
        let (times, used) = check_server_table(manifest, table).map_err(|slip| slip.why)?;
        let own = manifest.tunables();
        let worth = Worth::from(table.acknowledged);
        let product = Product {
            name: leak_string(&manifest.name),
            program: leak_string(&table.command[0]),
            folders: &[],
            package: "",
            look_every: Duration::from_millis(50),
            family: manifest.family.into(),
            order: Order::Total,
            largest_payload_bytes: table.largest_payload_bytes,
            commit_means: leak_string(&format!("{}, as its manifest states", worth.name())),
            worth,
            quorums: match worth {
                Worth::OneNode => |nodes, _| Ok(Quorums::from([("commit", 1), ("election", nodes / 2 + 1)])),
                _ => majorities,
            },
            // A timing tunable can be set only if a template uses it.
            tunables: own
                .into_iter()
                .chain(times)
                .filter(|one| used.contains(one.name))
                .collect::<Vec<_>>()
                .leak(),
            constraints: &[],
            manners: false,
            // `Service::timing` has the manifest's times.
            timing: |_| Timing::default(),
            slowest_start: Duration::from_secs(30),
            wiring: Wiring::OneAddress,
            peer_ports: 1,
            peers_come_as_clients: table.peers_use_client_port,
            other_ports: usize::from(used.contains("other_port")),
            kept: Kept::ByEachNode,
        };
        Ok(ManifestService {
            product,
            table: table.clone(),
            invocation,
            edition: Edition::default(),
            times,
            client: find_client(table, clients)?,
        })
    }

    fn placeholder_value(&self, node: &Node, name: &str) -> Option<String> {
        let peer = |peer: &Peer| {
            let values = [peer.id.to_string(), peer.host.clone(), peer.ports[0].to_string()];
            let value =
                |name: &str| Some(values[PEER_PLACEHOLDERS.iter().position(|known| *known == name)?].clone());
            fill(self.table.peer.as_deref().unwrap_or(DEFAULT_PEER_TEMPLATE), value).ok()
        };
        Some(match name {
            "id" => node.id.to_string(),
            "folder" => node.folder.display().to_string(),
            "host" => node.host.clone(),
            "client_port" => node.client.to_string(),
            "peer_port" => node.own.first()?.to_string(),
            "other_port" => node.other.first()?.to_string(),
            "advertised_host" => node.itself().host.clone(),
            "advertised_port" => node.itself().ports.first()?.to_string(),
            "first_host" => node.peers.first()?.host.clone(),
            "first_port" => node.peers.first()?.ports.first()?.to_string(),
            "peers" => node.peers.iter().map(peer).collect::<Option<Vec<_>>>()?.join(","),
            _ => node.settings.get(self.product.tunables.iter().find(|one| one.name == name)?).to_string(),
        })
    }
}

#[async_trait]
impl Service for ManifestService {
    fn product(&self) -> Product {
        self.product
    }

    fn timing(&self, settings: &Settings) -> Timing {
        let [heartbeat, election] = self.times.map(|time| Duration::from_secs_f64(settings.get(&time) / 1e3));
        Timing { heartbeat, election_min: election, election_max: 2 * election }
    }

    fn first_bytes(&self) -> u64 {
        self.client.as_ref().map_or(0, |client| client.first_bytes())
    }

    fn processes(&self, node: &Node) -> io::Result<Vec<Command>> {
        self.edition.check(&self.invocation).map_err(|why| io::Error::other(format!("the program {why}")))?;
        // Nodes run in the manifest's folder.
        let node = &Node { folder: std::path::absolute(&node.folder)?, ..node.clone() };
        let filled = |template: &String| {
            fill(template, |name| self.placeholder_value(node, name)).map_err(io::Error::other)
        };
        for (name, template) in &self.table.files {
            // A server may rewrite its files, and needs them at a restart.
            if !node.folder.join(name).exists() {
                std::fs::write(node.folder.join(name), filled(template)?)?;
            }
        }
        let joining = self.table.join.iter().filter(|_| node.id.index() > 0);
        let arguments =
            self.invocation.arguments.iter().chain(joining).map(filled).collect::<io::Result<_>>()?;
        Ok(vec![Invocation { arguments, ..self.invocation.clone() }.command()])
    }

    async fn connect(&self, node: &Node) -> Result<Box<dyn Client>, Failure> {
        match &self.client {
            Some(client) => client.connect(node).await,
            None => {
                let refused = |error: io::Error| Failure::Refused(error.to_string());
                let stream = tokio::net::TcpStream::connect(node.address()).await.map_err(refused)?;
                stream.set_nodelay(true).map_err(refused)?;
                Ok(lines::client(stream, node.peers.len()))
            }
        }
    }
}

impl Manifest {
    /// Returns the first error that [`Manifest::check`] finds, or else the first error in the server's table, with its
    /// location.
    #[doc(hidden)]
    pub fn slip(&self) -> Option<Slip> {
        self.check_keys().err().or_else(|| check_server_table(self, self.server.as_ref()?).err())
    }
}

/// Checks the times, the names and the placeholders. Returns the times as tunables, and the placeholders that are used.
fn check_server_table(
    manifest: &Manifest,
    table: &ServerTable,
) -> Result<([Tunable; 2], BTreeSet<String>), Slip> {
    let own = manifest.tunables();
    let times = timing_tunables(table).map_err(|why| Slip::at("server.election_ms", why))?;
    let of_tunable = |index, why| Slip { index, ..Slip::at("tunable.name", why) };
    for index in 0..own.len() {
        check_distinct(&[&times, &own[..=index]].concat(), &NODE_PLACEHOLDERS)
            .map_err(|why| of_tunable(index, why))?;
    }
    let used = used_placeholders(table, &[&own[..], &times].concat())?;
    if let Some(index) = own.iter().position(|tunable| !used.contains(tunable.name)) {
        let why = format!("a tunable has no effect: use `{{{}}}` in `command` or `files`", own[index].name);
        return Err(of_tunable(index, why));
    }
    Ok((times, used))
}

fn timing_tunables(table: &ServerTable) -> Result<[Tunable; 2], String> {
    const MAX_TIME_MS: u32 = 600_000;
    let heartbeat = table.heartbeat_ms;
    let election = table.election_ms;
    if !(1 <= heartbeat && heartbeat < election && election <= MAX_TIME_MS) {
        return Err(format!(
            "`election_ms` must be longer than `heartbeat_ms`, and both within 1 to {MAX_TIME_MS}"
        ));
    }
    let time = |name, default: u32| {
        Tunable::logarithmic(name, (1.0, MAX_TIME_MS.into()), default.into())
            .trades("time to detect a failed node, and rate of false suspicions")
    };
    Ok([
        time("heartbeat_ms", heartbeat).about("time between heartbeats").role(Role::Heartbeat),
        time("election_ms", election).about("shortest silence before an election").role(Role::ElectionMin),
    ])
}

/// Returns the placeholders that the templates use. Fails if one of them is unknown.
fn used_placeholders(table: &ServerTable, tunables: &[Tunable]) -> Result<BTreeSet<String>, Slip> {
    if let Some(name) = table.files.keys().find(|name| Path::new(name).file_name() != Some(name.as_ref())) {
        let why =
            format!("`files`: {name:?} is not a plain file name; files are written into the node's folder");
        return Err(Slip::at(&format!("server.files.{name}"), why));
    }
    let peer = table.peer.as_deref().unwrap_or(DEFAULT_PEER_TEMPLATE);
    fill(peer, |name| PEER_PLACEHOLDERS.contains(&name).then(String::new)).map_err(|why| {
        Slip::at("server.peer", format!("`peer`: {why}; available: {}", PEER_PLACEHOLDERS.join(", ")))
    })?;
    let known: Vec<_> =
        NODE_PLACEHOLDERS.into_iter().chain(tunables.iter().map(|tunable| tunable.name)).collect();
    let mut used = BTreeSet::new();
    let command = table.command[1..].iter().map(|word| ("command".to_string(), word));
    let join = table.join.iter().map(|word| ("join".to_string(), word));
    for (key, template) in
        command.chain(join).chain(table.files.iter().map(|(name, text)| (format!("files.{name}"), text)))
    {
        let note = |name: &str| {
            used.insert(name.to_string());
            known.contains(&name).then(String::new)
        };
        let slip =
            |why| Slip::at(&format!("server.{key}"), format!("{why}; available: {}", known.join(", ")));
        fill(template, note).map_err(slip)?;
    }
    Ok(used)
}

fn find_client(
    table: &ServerTable,
    clients: &[Arc<dyn Service>],
) -> Result<Option<Arc<dyn Service>>, String> {
    let name = match table.client {
        ClientName::Lines => return Ok(None),
        ClientName::Etcd => "etcd",
        ClientName::Redis => "redis",
    };
    let missing = || format!("this program has no client for {name}: use `cargo consensus-bench-servers`");
    clients.iter().find(|service| service.product().name == name).cloned().map(Some).ok_or_else(missing)
}
