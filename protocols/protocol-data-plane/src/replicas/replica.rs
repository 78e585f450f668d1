//! The process of one replica.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol_core::{
    Answers, Cluster, CommandId, Committed, LaunchSpec, Protocol, ReplicaId, Reply, Request, Seat,
    SubmitError, patient,
};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::listener::ClientListener;
use super::wire::{Answer, Order, Report, State, Task, read, write};

/// The time for which a replica waits for its coordinator to connect.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between two polls of the replica's state.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs one replica until its coordinator disconnects. Clients connect to `control` and must send the password first.
pub fn serve(
    protocol: &dyn Protocol,
    spec: LaunchSpec,
    replica: ReplicaId,
    seat: Seat,
    control: TcpListener,
    password: u64,
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let served = runtime.block_on(run(protocol, spec, replica, seat, control, password));
    runtime.shutdown_background();
    served
}

async fn run(
    protocol: &dyn Protocol,
    spec: LaunchSpec,
    replica: ReplicaId,
    seat: Seat,
    control: TcpListener,
    password: u64,
) -> io::Result<()> {
    let mut control = ClientListener::new(control, password)?;
    let cluster = seat.launch(protocol.launch(spec)).await.map_err(io::Error::other)?;
    // An adapter that ignores the `Seat` launches all replicas, and would do so again in every replica's process.
    let launched = cluster.observe().replicas;
    if launched.iter().enumerate().any(|(id, one)| one.live && id != replica.index()) {
        cluster.stop().await;
        return Err(io::Error::other(
            "its adapter can't run a replica on its own, so replicas can't be placed in separate processes or on other \
             hosts",
        ));
    }
    let coordinator = tokio::time::timeout(patient(COORDINATOR_TIMEOUT), control.accept());
    let coordinator = coordinator.await.map_err(|_| io::Error::other("no coordinator connected"))??;
    let others = async {
        while let Ok(generator) = control.accept().await {
            let cluster = cluster.clone();
            tokio::spawn(async move { serve_client(&*cluster, None, generator).await });
        }
        // If accepting fails, the replica keeps serving its existing clients.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = serve_client(&*cluster, Some(replica), coordinator) => {}
        () = others => {}
    }
    cluster.stop().await;
    Ok(())
}

/// Serves one client until it disconnects. Only the coordinator, for which `watched` is set, receives this replica's
/// status. Other clients need only the leader.
async fn serve_client(cluster: &dyn Cluster, watched: Option<ReplicaId>, client: TcpStream) {
    let (read_half, write_half) = client.into_split();
    let (answers, outgoing) = unbounded_channel();
    let client = Arc::new(AnswerSender(answers.clone()));
    tokio::select! {
        _ = write(write_half, outgoing) => {}
        _ = execute_orders(cluster, BufReader::new(read_half), &client) => {}
        () = report_state_changes(cluster, watched, &answers) => {}
    }
}

#[allow(clippy::disallowed_methods, reason = "a client of the real clock")]
async fn execute_orders(
    cluster: &dyn Cluster,
    mut orders: BufReader<impl tokio::io::AsyncRead + Unpin>,
    client: &Arc<AnswerSender>,
) -> io::Result<()> {
    loop {
        let report = match read(&mut orders).await? {
            Order::Submit { command, timeout, watches } => {
                let now = Instant::now();
                let reply = Reply::new(command.id(), client.clone());
                let deadline = now.checked_add(timeout).unwrap_or(now + COORDINATOR_TIMEOUT);
                cluster.submit(Request { watches, ..Request::new(command, now, deadline, reply) });
                continue;
            }
            Order::Task(Task::Inject(fault)) => {
                Report::Done(cluster.inject(fault).await.map_err(|error| error.to_string()))
            }
            Order::Task(Task::BreakDisk(id, fault)) => {
                Report::Done(cluster.break_disk(id, fault).await.map_err(|error| error.why))
            }
            Order::Task(Task::SetLive { name, value }) => {
                Report::Done(cluster.set_live(&name, value).map_err(|error| error.to_string()))
            }
            Order::Task(Task::Change(at, change)) => {
                Report::Done(cluster.change(at, change).map_err(|error| error.to_string()))
            }
            Order::Task(Task::Audit) => {
                Report::Audited(cluster.audit().into_iter().next().map(|(_, log)| Box::new(log)))
            }
        };
        client.0.send(Answer::Report(report)).ok();
    }
}

async fn report_state_changes(
    cluster: &dyn Cluster,
    watched: Option<ReplicaId>,
    answers: &UnboundedSender<Answer>,
) {
    let mut last = None;
    loop {
        let mut seen = cluster.observe();
        let state = State {
            leader: seen.leader,
            view: seen.view.map_or(0, |view| view.0),
            disk: watched.map(|own| cluster.disk_seen(own)).unwrap_or_default(),
            standing: watched.map(|own| cluster.standing(own)).unwrap_or_default(),
            status: watched.map(|own| seen.replicas.swap_remove(own.index())).unwrap_or_default(),
            clients: cluster.client_rule(),
        };
        if last.as_ref() != Some(&state) {
            answers.send(Answer::Report(Report::State(Box::new(state.clone())))).ok();
            last = Some(state);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Forwards the answers of the replica to a client's connection.
struct AnswerSender(UnboundedSender<Answer>);

impl Answers for AnswerSender {
    fn answer(&self, id: CommandId, outcome: Result<Committed, SubmitError>) {
        self.0.send(Answer::Command(id, outcome)).ok();
    }
}
