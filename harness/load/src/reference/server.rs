//! The planted node as a server that speaks the line protocol of `docs/reference/manifests.md`. One thread runs the
//! node, and each connection has a thread that passes it events.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use protocol_core::{Command, CommandId, ReplicaId, Slot};

use super::file_log::{self, FileLog};
use super::node::{Host, Node, Timer};
use super::planted::Planted;
use super::shared_log::SharedLog;

/// The name of the shared log, which lies beside the nodes' folders.
const LOG_FILE: &str = "reference.log";
const RECONNECT_INTERVAL: Duration = Duration::from_millis(10);
/// The longest time for which a peer that does not read holds up a message.
const SEND_TIMEOUT: Duration = Duration::from_millis(10);

enum Event {
    /// A client has connected, and has this number.
    Client(usize, TcpStream),
    /// The client with this number has sent a line.
    Request(usize, String),
    /// The link to a peer is up with this connection, or is down.
    Link(ReplicaId, Option<TcpStream>),
}

/// Runs a node until it is killed. The arguments are those that the manifest lists.
pub(super) fn run(arguments: &[String]) -> io::Result<()> {
    let [id, folder, client_address, peer_address, peers, settings @ ..] = arguments else {
        return Err(io::Error::other("expected ID FOLDER CLIENT_ADDRESS PEER_ADDRESS PEERS [NAME=VALUE...]"));
    };
    let id = ReplicaId(id.parse().map_err(io::Error::other)?);
    let peers: Vec<&str> = peers.split(',').collect();
    let log_path = Path::new(folder).with_file_name(LOG_FILE);
    let node = Node::new(id, peers.len(), Planted::parse(settings), FileLog::open(&log_path)?);

    let (sender, events) = channel();
    let for_clients = TcpListener::bind(client_address)?;
    let for_peers = TcpListener::bind(peer_address)?;
    for (peer, address) in ReplicaId::all(peers.len()).zip(peers).filter(|(peer, _)| *peer != id) {
        let address = address.to_string();
        let sender = sender.clone();
        thread::spawn(move || watch_peer(peer, &address, &sender));
    }
    thread::spawn(move || accept_peers(&for_peers));
    thread::spawn(move || accept_clients(&for_clients, &sender));

    Server { node, host: Sockets::new(), log_path }.serve(&events)
}

struct Server {
    node: Node<FileLog>,
    host: Sockets,
    log_path: PathBuf,
}

impl Server {
    fn serve(&mut self, events: &Receiver<Event>) -> io::Result<()> {
        self.node.start(self.host.now_ns(), &mut self.host);
        loop {
            let first = match self.host.timers.values().min() {
                Some(due_ns) => {
                    events.recv_timeout(Duration::from_nanos(due_ns.saturating_sub(self.host.now_ns()))).ok()
                }
                None => Some(events.recv().map_err(io::Error::other)?),
            };
            self.round(first.into_iter().chain(events.try_iter()).collect())?;
        }
    }

    fn round(&mut self, events: Vec<Event>) -> io::Result<()> {
        let now_ns = self.host.now_ns();
        let mut commands = Vec::new();
        for event in events {
            match event {
                Event::Client(client, stream) => _ = self.host.clients.insert(client, BufWriter::new(stream)),
                Event::Request(client, line) => commands.extend(self.take_request(client, &line)?),
                Event::Link(peer, stream) => {
                    self.node.on_link(now_ns, peer, stream.is_some(), &mut self.host);
                    self.host.peers.insert(peer, stream);
                }
            }
        }

        let expired: Vec<_> = self.host.timers.extract_if(.., |_, due_ns| *due_ns <= now_ns).collect();
        for (timer, _) in expired {
            self.node.on_timer(now_ns, timer, &mut self.host);
        }
        if !commands.is_empty() {
            self.node.on_requests(now_ns, commands, &mut self.host);
        }

        self.node.flush(self.host.now_ns(), &mut self.host);
        while let Some(token) = self.host.sync.take() {
            self.node.log.sync()?;
            self.node.on_synced(token);
            self.node.flush(self.host.now_ns(), &mut self.host);
        }

        // No command is acknowledged unless it is in the log.
        self.node.log.check()?;
        self.host.clients.retain(|_, stream| stream.flush().is_ok());
        Ok(())
    }

    /// Returns the command of a request to append, and answers any other request.
    fn take_request(&mut self, client: usize, line: &str) -> io::Result<Option<Command>> {
        let (number, verb) = line.split_once(' ').unwrap_or((line, ""));
        let request = Request { client, number: number.into() };

        if let Some(encoded) = verb.strip_prefix("append ") {
            let command = file_log::decode(encoded)?;
            self.host.waiting.insert(command.id(), request);
            return Ok(Some(command));
        }

        let Sockets { view, leader, applied, .. } = self.host;
        match verb {
            "status" => self.host.answer(&request, &format!("ok {leader} {} {applied}", view + 1)),
            "read_back" => self.read_back(&request)?,
            _ => self.host.answer(&request, "refused no such request"),
        }
        Ok(None)
    }

    /// Answers with the applied commands. They come from the file, so that the node uses only the planted memory.
    fn read_back(&mut self, request: &Request) -> io::Result<()> {
        let mut log = FileLog::open(&self.log_path)?;
        let mut slot = 0;
        let mut left = self.host.applied;
        log.read_new(|entry| {
            if let Some(command) = entry.filter(|_| left > 0) {
                self.host.answer(request, &format!("entry {slot} {}", file_log::encode(&command)));
                left -= 1;
            }
            slot += 1;
        });

        log.check()?;
        self.host.answer(request, "ok");
        Ok(())
    }
}

/// A request that waits for its answer.
struct Request {
    client: usize,
    number: String,
}

/// The connections and the clock, as the host of a node.
struct Sockets {
    started: Instant,
    clients: BTreeMap<usize, BufWriter<TcpStream>>,
    peers: BTreeMap<ReplicaId, Option<TcpStream>>,
    waiting: BTreeMap<CommandId, Request>,
    timers: BTreeMap<Timer, u64>,
    /// The token of the flush that the node has asked for.
    sync: Option<u64>,
    view: u64,
    leader: ReplicaId,
    applied: u64,
}

impl Sockets {
    fn new() -> Sockets {
        Sockets {
            started: Instant::now(),
            clients: BTreeMap::new(),
            peers: BTreeMap::new(),
            waiting: BTreeMap::new(),
            timers: BTreeMap::new(),
            sync: None,
            view: 0,
            leader: ReplicaId(0),
            applied: 0,
        }
    }

    fn now_ns(&self) -> u64 {
        self.started.elapsed().as_nanos() as u64
    }

    fn answer(&mut self, request: &Request, answer: &str) {
        if let Some(stream) = self.clients.get_mut(&request.client) {
            // The end of the round drops a connection that has failed.
            writeln!(stream, "{} {answer}", request.number).ok();
        }
    }

    fn answer_command(&mut self, command: CommandId, answer: &str) {
        if let Some(request) = self.waiting.remove(&command) {
            self.answer(&request, answer);
        }
    }
}

impl Host for Sockets {
    fn enter_view(&mut self, view: u64, leader: ReplicaId) {
        self.view = view;
        self.leader = leader;
    }

    // A server reports no counters.
    fn propose(&mut self, _commands: u64, _signatures: u64) {}

    fn deliver(&mut self, _: Slot, command: Command) {
        self.applied += 1;
        self.answer_command(command.id(), "ok");
    }

    fn acknowledge(&mut self, _: Slot, command: Command) {
        self.answer_command(command.id(), "ok");
    }

    fn reject(&mut self, command: CommandId, leader: Option<ReplicaId>) {
        // A client sends a refused command again, but not one whose outcome is unknown.
        let answer = if leader.is_some() { "refused not the leader" } else { "unknown a planted failure" };
        self.answer_command(command, answer);
    }

    fn send(&mut self, to: ReplicaId, command: Option<&Command>) {
        if let Some(Some(stream)) = self.peers.get_mut(&to) {
            // The thread that watches the peer reports a link that is down.
            stream.write_all(command.map_or(&b"\n"[..], |command| &command.encoded()[..])).ok();
        }
    }

    fn sync(&mut self, token: u64, _: &Command) {
        self.sync = Some(token);
    }

    fn set_timer(&mut self, timer: Timer, after_ns: u64) {
        self.timers.insert(timer, self.now_ns() + after_ns);
    }
}

fn accept_clients(listener: &TcpListener, events: &Sender<Event>) {
    for (client, stream) in listener.incoming().flatten().enumerate() {
        let events = events.clone();
        thread::spawn(move || read_requests(client, stream, &events));
    }
}

fn read_requests(client: usize, stream: TcpStream, events: &Sender<Event>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    events.send(Event::Client(client, stream.try_clone()?)).map_err(io::Error::other)?;

    for line in BufReader::new(stream).lines() {
        events.send(Event::Request(client, line?)).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Greets each peer, and discards what it sends.
fn accept_peers(listener: &TcpListener) {
    for mut stream in listener.incoming().flatten() {
        thread::spawn(move || {
            stream.write_all(b"\n")?;
            io::copy(&mut stream, &mut io::sink())
        });
    }
}

/// Keeps a connection to a peer, and reports when it comes and goes.
fn watch_peer(peer: ReplicaId, address: &str, events: &Sender<Event>) -> io::Result<()> {
    loop {
        if let Ok(mut stream) = connect(address) {
            events.send(Event::Link(peer, Some(stream.try_clone()?))).map_err(io::Error::other)?;
            // A peer sends nothing after its greeting, so this ends only with the connection.
            io::copy(&mut stream, &mut io::sink()).ok();
            events.send(Event::Link(peer, None)).map_err(io::Error::other)?;
        }
        thread::sleep(RECONNECT_INTERVAL);
    }
}

/// Connects to a peer and waits for its greeting, because the proxy accepts connections even if the peer is down.
fn connect(address: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_write_timeout(Some(SEND_TIMEOUT))?;
    stream.read_exact(&mut [0])?;
    Ok(stream)
}
