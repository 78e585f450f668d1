//! The coordinator's side of one replica: the connection, and the requests and tasks that await an answer.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use protocol_core::{CommandId, ReplicaId, Request, SharedClient, SubmitError, locked};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::wire::{Answer, Order, Report, State, Task, read, write};

type ReportCallback = Box<dyn FnOnce(Report) + Send>;

/// The coordinator's handle to one replica.
#[derive(Default)]
pub struct Link {
    session: Mutex<Session>,
    state: Mutex<State>,
}

#[derive(Default)]
struct Session {
    /// The channel to the replica, or `None` while the replica is down.
    orders: Option<UnboundedSender<Order>>,
    requests: HashMap<CommandId, Request>,
    tasks: VecDeque<ReportCallback>,
}

impl Link {
    /// Returns the state that the replica last reported.
    pub fn state(&self) -> State {
        locked(&self.state).clone()
    }

    /// Returns whether the connection to the replica is open.
    pub fn is_up(&self) -> bool {
        locked(&self.session).orders.is_some()
    }

    /// Sends a request to the replica, or returns the request as the error if the replica is down.
    #[allow(clippy::disallowed_methods, reason = "a client of the real clock")]
    pub(super) fn offer(&self, request: Request) -> Result<(), Request> {
        let mut open = locked(&self.session);
        let Some(orders) = &open.orders else { return Err(request) };
        let timeout = request.deadline.saturating_duration_since(Instant::now());
        let command = request.command.clone();
        let watches = request.watches;
        if orders.send(Order::Submit { command, timeout, watches }).is_err() {
            return Err(request);
        }
        open.requests.insert(request.command.id(), request);
        Ok(())
    }

    /// Sends a task to the replica, and returns `false` if the replica is down. `done` is dropped without being called
    /// if the replica goes down before it reports.
    pub fn ask(&self, task: Task, done: impl FnOnce(Report) + Send + 'static) -> bool {
        let mut open = locked(&self.session);
        let asked = open.orders.as_ref().is_some_and(|orders| orders.send(Order::Task(task)).is_ok());
        if asked {
            open.tasks.push_back(Box::new(done));
        }
        asked
    }

    /// Fails the requests whose deadline has passed, for example because the replica is paused.
    pub(super) fn expire(&self, now: Instant) {
        let expired: Vec<Request> = {
            let late = |_: &CommandId, request: &mut Request| request.deadline <= now;
            locked(&self.session).requests.extract_if(late).map(|(_, request)| request).collect()
        };
        expired.into_iter().for_each(|request| request.reply.answer(Err(SubmitError::TimedOut)));
    }

    /// Spawns a task that serves the connection until the replica goes down.
    pub fn serve(self: &Arc<Self>, id: ReplicaId, connection: Connection, client: &Arc<SharedClient>) {
        let Connection { mut answers, writer, state } = connection;
        let (orders, outgoing) = unbounded_channel();
        *locked(&self.state) = state;
        locked(&self.session).orders = Some(orders);
        let link = self.clone();
        let client = client.clone();
        tokio::spawn(async move {
            let reading = async {
                while let Ok(answer) = read(&mut answers).await {
                    link.handle_answer(id, answer, &client);
                }
            };
            tokio::select! {
                () = reading => {}
                _ = write(writer, outgoing) => {}
            }
            link.went_down(id, &client);
        });
    }

    fn handle_answer(&self, id: ReplicaId, answer: Answer, client: &SharedClient) {
        match answer {
            Answer::Command(command, outcome) => {
                let Some(request) = locked(&self.session).requests.remove(&command) else { return };
                match outcome {
                    Err(SubmitError::Redirected { leader }) => client.refused(id, request, leader),
                    Err(SubmitError::Unavailable) => client.refused(id, request, None),
                    Err(SubmitError::Lost) => client.lost(id, request),
                    Ok(committed) => request.reply.acknowledge(id, committed),
                    outcome => request.reply.answer(outcome),
                }
            }
            Answer::Report(Report::State(state)) => {
                let last = std::mem::replace(&mut *locked(&self.state), *state.clone());
                // Notify the client only on a change, because an isolated leader keeps reporting itself as the leader.
                if state.leader == Some(id) && (last.leader, last.view) != (state.leader, state.view) {
                    client.leader_is(id);
                }
            }
            Answer::Report(report) => {
                let done = locked(&self.session).tasks.pop_front();
                if let Some(done) = done {
                    done(report);
                }
            }
        }
    }

    /// Marks the replica as down, and reports its pending requests to the client as lost.
    pub fn went_down(&self, id: ReplicaId, client: &SharedClient) {
        let Session { requests, .. } = std::mem::take(&mut *locked(&self.session));
        requests.into_values().for_each(|request| client.lost(id, request));
    }
}

/// A new connection to a running replica.
pub struct Connection {
    answers: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    /// The first state that the replica reported.
    pub state: State,
}

impl Connection {
    /// Connects, and waits for the replica's first state.
    pub async fn open(address: SocketAddr, password: u64) -> io::Result<Self> {
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        stream.write_u64(password).await?;
        let (reader, writer) = stream.into_split();
        let mut answers = BufReader::new(reader);
        match read(&mut answers).await? {
            Answer::Report(Report::State(state)) => Ok(Connection { answers, writer, state: *state }),
            _ => Err(io::Error::other("the replica did not report its status")),
        }
    }
}
