//! Toy clusters that behave well or badly on purpose, for the tests of the harness.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use consensus_bench_run::job::Limits;
use protocol_core::{
    AppliedLog, Cluster, Committed, Descriptor, Family, Fault, FaultError, Floors, LaunchError, LaunchSpec,
    Observation, Phases, ProcessUse, Protocol, ReplicaId, ReplicaStatus, Request, Simulation, SimulationSpec,
    Slot,
};

pub const CPU_NS_OF_PROCESS: u64 = 7_000_000;

/// The behaviour of a toy cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conduct {
    /// Applies every command on every replica, then answers.
    Good,
    /// Accepts commands and never answers.
    Silent,
    /// Answers after 20 ms.
    Late,
    /// Blocks clients after the first hundred commands, permanently.
    Blocking,
    /// Never finishes launching.
    NeverLaunches,
    /// Panics at launch, also in virtual time.
    Panics,
    /// Acknowledges every tenth command without applying it on replica 2.
    Forgets,
    /// Applies every tenth command twice on replica 1.
    AppliesTwice,
    /// Swaps two neighbouring commands on replica 2, early enough that both are always sent.
    Reorders,
    /// Replica 0 has applied only the first hundred commands at the first audit, like a process that is audited before
    /// the others.
    AuditedEarly,
    /// Applies a command that no client sent.
    Invents,
    /// Panics when it is observed, from the hundredth command on.
    PanicsWhenObserved,
    /// Answers after 20 ms, and reports a process that takes `CPU_NS_OF_PROCESS` for each command.
    InProcess,
}

impl Conduct {
    /// Returns the time limits for this toy. They are short only where the test needs them to expire, because a busy
    /// machine may delay any toy for seconds.
    pub fn limits(self) -> Limits {
        let second = Duration::from_secs(1);
        // The harness waits for the whole `settle` time if the replicas never agree.
        let patient = Limits { settle: second, ..Limits::default() };
        match self {
            Conduct::Silent | Conduct::NeverLaunches => Limits { start: 3 * second, ..patient },
            Conduct::Blocking => Limits { start: 3 * second, grace: second, ..patient },
            _ => patient,
        }
    }
}

/// A toy protocol of three replicas.
pub struct Toy {
    conduct: Conduct,
    /// The number of clusters that were stopped.
    pub stopped: Arc<AtomicU64>,
}

impl Toy {
    pub fn new(conduct: Conduct) -> Self {
        Toy { conduct, stopped: Arc::default() }
    }
}

struct ToyCluster {
    stopped: Arc<AtomicU64>,
    conduct: Conduct,
    slots: AtomicU64,
    /// The lock held from taking a slot until it is applied, because clients submit from several threads.
    turn: Mutex<()>,
    logs: Vec<Mutex<AppliedLog>>,
    held_back: Mutex<Option<protocol_core::Command>>,
    early_log: Mutex<Option<AppliedLog>>,
}

#[async_trait]
impl Protocol for Toy {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            cluster_sizes: (3, 3),
            floors: |_| Floors::without_cryptography(4.0, 2.0),
            ..Descriptor::new("toy", Family::Raft)
        }
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        match self.conduct {
            Conduct::NeverLaunches => std::future::pending().await,
            Conduct::Panics => panic_quietly(),
            conduct => Ok(Arc::new(ToyCluster {
                conduct,
                stopped: self.stopped.clone(),
                slots: AtomicU64::new(0),
                turn: Mutex::default(),
                logs: (0..spec.replicas).map(|_| Mutex::default()).collect(),
                held_back: Mutex::new(None),
                early_log: Mutex::new(None),
            })),
        }
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        if self.conduct == Conduct::Panics {
            panic!("no cluster of seed {}", spec.seed);
        }
        Err(LaunchError::NotSimulated { protocol: "toy", why: "it is a toy" })
    }
}

/// Panics without a message, because printing a backtrace can exceed a cluster's time limit for stopping.
fn panic_quietly() -> ! {
    std::panic::resume_unwind(Box::new("on purpose"))
}

impl ToyCluster {
    fn apply(&self, replica: usize, slot: Slot, command: &protocol_core::Command) {
        self.logs[replica].lock().unwrap().apply(slot, command);
    }

    fn apply_on(&self, replica: usize, slot: Slot, request: &Request) {
        let tenth = slot.0 % 10 == 9;
        match (self.conduct, replica) {
            (Conduct::Forgets, 2) if tenth => {}
            (Conduct::AppliesTwice, 1) if tenth => {
                self.apply(replica, slot, &request.command);
                self.apply(replica, slot, &request.command);
            }
            (Conduct::Reorders, 2) if slot.0 == 9 => {
                *self.held_back.lock().unwrap() = Some(request.command.clone());
            }
            (Conduct::Reorders, 2) => {
                let held_back = self.held_back.lock().unwrap().take();
                match held_back {
                    Some(earlier) => {
                        self.apply(replica, Slot(slot.0 - 1), &request.command);
                        self.apply(replica, slot, &earlier);
                    }
                    None => self.apply(replica, slot, &request.command),
                }
            }
            (Conduct::AuditedEarly, 0) if slot.0 == 100 => {
                *self.early_log.lock().unwrap() = Some(self.logs[0].lock().unwrap().clone());
                self.apply(replica, slot, &request.command);
            }
            (Conduct::Invents, _) if slot.0 == 5 => {
                let never_sent = protocol_core::CommandId(1 << 20);
                self.apply(replica, slot, &protocol_core::Command::new(never_sent, b""));
            }
            _ => self.apply(replica, slot, &request.command),
        }
    }
}

#[async_trait]
impl Cluster for ToyCluster {
    fn submit(&self, request: Request) {
        let turn = self.turn.lock().unwrap();
        let slot = Slot(self.slots.fetch_add(1, SeqCst));
        match self.conduct {
            // Leak the request, because dropping its reply would answer it.
            Conduct::Silent => return std::mem::forget(request),
            Conduct::Blocking if slot.0 >= 100 => loop {
                std::thread::park();
            },
            _ => {}
        }
        for replica in 0..self.logs.len() {
            self.apply_on(replica, slot, &request);
        }
        drop(turn);
        let done = Ok(Committed { slot, output: 0, phases: Phases::default() });
        if matches!(self.conduct, Conduct::Late | Conduct::InProcess) {
            std::thread::spawn(move || {
                std::thread::sleep(Duration::from_millis(20));
                request.reply.answer(done);
            });
            return;
        }
        request.reply.answer(done);
    }

    async fn inject(&self, fault: Fault) -> Result<(), FaultError> {
        Err(FaultError::Unsupported { fault, why: "a toy".into() })
    }

    fn observe(&self) -> Observation {
        if self.conduct == Conduct::PanicsWhenObserved && self.slots.load(SeqCst) >= 100 {
            panic_quietly();
        }
        let status = |log: &Mutex<AppliedLog>| {
            let log = log.lock().unwrap();
            ReplicaStatus {
                live: true,
                delivered: log.delivered(),
                digest: log.digest(),
                ..ReplicaStatus::default()
            }
        };
        Observation { replicas: self.logs.iter().map(status).collect(), ..Observation::default() }
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        let mut early = self.early_log.lock().unwrap().take();
        ReplicaId::all(self.logs.len())
            .zip(&self.logs)
            .map(|(id, log)| (id, early.take().unwrap_or_else(|| log.lock().unwrap().clone())))
            .collect()
    }

    fn processes(&self) -> Vec<ProcessUse> {
        let cpu_ns = self.slots.load(SeqCst) * CPU_NS_OF_PROCESS;
        let process =
            ProcessUse { replica: ReplicaId(0), process: 1, cpu_ns, resident_bytes: 0, stored_bytes: 0 };
        Vec::from_iter((self.conduct == Conduct::InProcess).then_some(process))
    }

    async fn stop(&self) {
        self.stopped.fetch_add(1, SeqCst);
    }
}
