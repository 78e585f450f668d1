//! A protocol wrapper that delays some answers, and a process that periodically occupies a core.

use std::process::{Child, Command as Process, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use consensus_bench::load::Pacer;
use protocol_core::{
    Answers, AppliedLog, Cluster, CommandId, Committed, Descriptor, Fault, FaultError, LaunchError,
    LaunchSpec, Observation, Protocol, ReplicaId, Reply, Request, SubmitError,
};

/// One command in this many is late.
const ONE_IN: u64 = 50;

/// A protocol that delays its answer to 2 % of the commands by `tail`.
pub struct Tailed {
    pub protocol: Arc<dyn Protocol>,
    pub tail: Duration,
}

#[async_trait]
impl Protocol for Tailed {
    fn descriptor(&self) -> Descriptor {
        self.protocol.descriptor()
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        let inner = self.protocol.launch(spec).await?;
        let (late, held) = channel::<Held>();
        std::thread::spawn(move || {
            let pacer = Pacer::start();
            for held in held {
                let due = held.due.saturating_duration_since(pacer.epoch());
                pacer.sleep_until(due.as_nanos() as u64);
                held.reply.answer(held.outcome);
            }
        });
        Ok(Arc::new(TailedCluster { inner, late, tail: self.tail }))
    }
}

struct Held {
    due: Instant,
    outcome: Result<Committed, SubmitError>,
    reply: Reply,
}

struct TailedCluster {
    inner: Arc<dyn Cluster>,
    late: Sender<Held>,
    tail: Duration,
}

#[async_trait]
impl Cluster for TailedCluster {
    fn submit(&self, request: Request) {
        let id = request.command.id();
        if !id.0.is_multiple_of(ONE_IN) {
            return self.inner.submit(request);
        }
        let (late, tail) = (self.late.clone(), self.tail);
        let answers = Arc::new(Late { reply: Mutex::new(Some(request.reply)), late, tail });
        self.inner.submit(Request { reply: Reply::new(id, answers), ..request });
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        self.inner.inject(fault).await
    }

    fn observe(&self) -> Observation {
        self.inner.observe()
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        self.inner.audit()
    }

    async fn stop(&self) {
        self.inner.stop().await;
    }
}

/// Passes an answer to the thread that delays it.
struct Late {
    reply: Mutex<Option<Reply>>,
    late: Sender<Held>,
    tail: Duration,
}

impl Answers for Late {
    fn answer(&self, _: CommandId, outcome: Result<Committed, SubmitError>) {
        if let Some(reply) = self.reply.lock().unwrap().take() {
            self.late.send(Held { due: Instant::now() + self.tail, outcome, reply }).ok();
        }
    }
}

/// A child process that periodically occupies a core until it is dropped.
pub struct Thief(Child);

/// The variable that makes this program the `Thief`. It holds the busy time and the period, in µs.
const THIEF: &str = "CONSENSUS_BENCH_THIEF";

impl Thief {
    /// Starts the process with real-time priority. Returns `None` if the system does not allow that.
    pub fn start(takes: Duration, every: Duration) -> Option<Thief> {
        let mut process = Process::new("chrt");
        process.args(["--fifo", "1"]).arg(std::env::current_exe().unwrap());
        Thief::spawn(process, takes, every)
    }

    /// Starts a process of normal priority that is always busy, like a compiler.
    pub fn busy() -> Thief {
        let second = Duration::from_secs(1);
        Thief::spawn(Process::new(std::env::current_exe().unwrap()), second, second).unwrap()
    }

    fn spawn(mut process: Process, takes: Duration, every: Duration) -> Option<Thief> {
        let us = |time: Duration| time.as_micros().to_string();
        process.args(["--exact", "steals_time_when_asked"]);
        process.env(THIEF, format!("{} {}", us(takes), us(every))).stdout(Stdio::null());
        let mut child = process.spawn().ok()?;
        std::thread::sleep(Duration::from_millis(200));
        child.try_wait().unwrap().is_none().then_some(Thief(child))
    }

    /// Runs the busy loop if this process was started as the `Thief`.
    pub fn work() {
        let Ok(asked) = std::env::var(THIEF) else { return };
        let times: Vec<u64> = asked.split(' ').map(|us| 1_000 * us.parse::<u64>().unwrap()).collect();
        let pacer = Pacer::start();
        let mut due_ns = 0;
        // Exit after two hours in case the parent never kills this process.
        while due_ns < 7_200_000_000_000 {
            pacer.sleep_until(due_ns);
            while pacer.now_ns() < due_ns + times[0] {}
            due_ns += times[1];
        }
    }
}

impl Drop for Thief {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}
