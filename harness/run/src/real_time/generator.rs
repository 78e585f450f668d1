//! The child process that runs one of several generators.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use consensus_bench_data::scenario::{Phase, Scenario};
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::generator::{
    Control, GeneratorShare, OpenLoop, OtherGenerators, Pacer, PartOfPhase, RequestTracker, run_phase,
};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_process::output::{note, say};
use protocol_core::{Cluster, IdSet, Settings};
use protocol_live::said_to_us;
use serde::{Deserialize, Serialize};

use super::machine_record::MachineRecord;
use crate::suite::Suite;
use consensus_bench_load::machine::stall_watch::{StallWatch, SystemClock};

/// The initial configuration of a generator process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GeneratorPart {
    pub(super) protocol: String,
    pub(super) invitation: String,
    pub(super) scenario: Scenario,
    pub(super) share: GeneratorShare,
    #[serde(default)]
    pub(super) settings: Settings,
}

/// A request from the coordinator to a generator.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum GeneratorRequest {
    /// Report the generator's clock.
    Clock,
    /// Send the generator's share of a phase, starting at `start_ns` on its own clock.
    Phase { phase: Phase, seed: u64, start_ns: u64 },
    /// Continue a ramp, given the acknowledged and due requests of all generators in the last interval.
    Ramp(u64, u64),
    /// End the phase early. This request has no answer of its own.
    Stop,
    /// Wait for the last request, and report the phases since the last such request.
    Settle,
    /// Report the submitted and acknowledged commands.
    Claims,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum GeneratorResponse {
    Clock(u64),
    /// The phase is sent, and its last requests may still be open.
    PhaseSent,
    Settled {
        phases: Vec<Sent>,
        /// The time from the end of sending until the last answer.
        draining_ns: u64,
    },
    Ramp(u64, u64),
    Claims {
        submitted: u64,
        acknowledged: IdSet,
        resubmissions: u64,
    },
}

/// A generator's measurements of one phase.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Sent {
    pub(super) record: PartOfPhase,
    /// The record of the generator's machine, or `None` if it was not watched.
    pub(super) machine: Option<MachineRecord>,
}

impl GeneratorPart {
    /// Carries out the coordinator's requests until the coordinator exits.
    pub fn serve(self, suite: &Suite) -> anyhow::Result<()> {
        let protocol = suite.get(&self.protocol)?.protocol.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let cluster = runtime.block_on(protocol.join(&self.invitation))?;
        // The coordinator reports and handles Ctrl-C.
        interrupt::listen_silently()?;
        let maker = CommandMaker::of(&protocol.descriptor(), &self.settings, self.scenario.payload_bytes);
        self.handle_requests(&cluster, &maker, &spawn_request_reader())
    }

    fn handle_requests(
        self,
        cluster: &Arc<dyn Cluster>,
        maker: &CommandMaker,
        requests: &Receiver<GeneratorRequest>,
    ) -> anyhow::Result<()> {
        let GeneratorPart { scenario, share, .. } = self;
        let pacer = Pacer::start();
        // Another process has started the cluster, perhaps on this machine.
        let watch = StallWatch::start(&pacer, None, &SystemClock::Unknown);
        let in_flight = scenario.max_in_flight.div_ceil(share.of as usize);
        let tracker = RequestTracker::new(pacer.epoch(), scenario.timeout(), in_flight)
            .of_workload(maker)
            .of_share(share);
        let tracker = Arc::new(tracker.beside(watch.as_ref().map(|watch| watch.stalls().clone())));
        let progress = Progress::default();
        let mut sent = Vec::new();
        while let Ok(request) = requests.recv() {
            let answer = match request {
                GeneratorRequest::Clock => GeneratorResponse::Clock(pacer.now_ns()),
                GeneratorRequest::Claims => GeneratorResponse::Claims {
                    submitted: tracker.submitted(),
                    acknowledged: tracker.acknowledged(),
                    resubmissions: cluster.observe().resubmissions,
                },
                GeneratorRequest::Phase { phase, seed, start_ns } => {
                    let load = OpenLoop {
                        cluster,
                        book: &tracker,
                        arrivals: scenario.arrivals,
                        payload: maker.payload(),
                        timeout: scenario.timeout(),
                        seed,
                        progress: &progress,
                    };
                    pacer.sleep_until(start_ns);
                    watch.as_ref().map(MachineRecord::take);
                    let record =
                        run_phase(&pacer, &load, &phase, Control::WithOthers(&mut Coordinator(requests)));
                    sent.push((record, watch.as_ref().map(MachineRecord::take)));
                    GeneratorResponse::PhaseSent
                }
                GeneratorRequest::Settle => {
                    let sent_until_ns = sent.last().map_or(0, |(record, _)| record.end_ns());
                    let settle =
                        |(record, machine)| Sent { record: tracker.settle(&pacer, record).into(), machine };
                    let phases = sent.drain(..).map(settle).collect();
                    let draining_ns = tracker.last_answer_ns().saturating_sub(sent_until_ns);
                    GeneratorResponse::Settled { phases, draining_ns }
                }
                GeneratorRequest::Ramp(..) | GeneratorRequest::Stop => continue,
            };
            answer.send()?;
        }
        Ok(())
    }
}

impl GeneratorResponse {
    fn send(&self) -> anyhow::Result<()> {
        say!("{}", serde_json::to_string(self)?);
        Ok(())
    }
}

/// The connection to the coordinator, which represents the other generators.
struct Coordinator<'a>(&'a Receiver<GeneratorRequest>);

impl OtherGenerators for Coordinator<'_> {
    fn sum(&mut self, own: (u64, u64)) -> (u64, u64) {
        // A failure can be ignored, because this process ends when the coordinator exits.
        GeneratorResponse::Ramp(own.0, own.1).send().ok();
        match self.0.recv() {
            Ok(GeneratorRequest::Ramp(succeeded, due)) => (succeeded, due),
            _ => own,
        }
    }
}

/// Reads requests on a separate thread, which ends this process when the coordinator exits.
fn spawn_request_reader() -> Receiver<GeneratorRequest> {
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for line in said_to_us() {
            match serde_json::from_str(&line) {
                Ok(request) => {
                    if matches!(request, GeneratorRequest::Stop) {
                        interrupt::request();
                    }
                    // `Stop` is forwarded too, because a ramp may be waiting for its next rate.
                    sender.send(request).ok();
                }
                Err(error) => note!("can't parse a request: {error}"),
            }
        }
        std::process::exit(0);
    });
    requests
}
