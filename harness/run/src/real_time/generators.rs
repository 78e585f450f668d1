//! Coordinates several generator processes that send one load, on this machine or on the replicas' hosts.
//!
//! Each generator computes the whole schedule and sends its share from a start time agreed in advance. While the load
//! runs, they exchange only the counts that steer a ramp. This process watches the cluster, sends none of the scheduled
//! requests, and merges the generators' measurements. Each request is timed on its generator's clock.

use std::io;
use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::Metric;
use consensus_bench_data::scenario::{Phase, Placement};
use consensus_bench_load::generator::{
    Control, GeneratorShare, OpenLoop, OtherGenerators, Pacer, PhaseRecord, RequestTracker, SentPhase,
    run_phase,
};
use consensus_bench_load::interrupt;
use protocol_core::{Cluster, patient};
use protocol_live::Talk;
use serde_json::json;

use super::generator::{GeneratorPart, GeneratorRequest, GeneratorResponse, Sent};
use super::machine_record::MachineRecord;
use crate::job::Job;
use crate::measure::{GeneratorRecord, generator_names};
use crate::place::start_on_hosts;
use crate::runner::RunError;
use crate::safety::Claims;

/// The number of round trips used to compare two processes' clocks. The fastest round trip is used.
const CLOCK_SYNC_ROUNDS: usize = 16;
/// The lead time of an agreed start, in addition to the time that the request takes to arrive.
const START_LEAD_NS: u64 = 20_000_000;
/// The time that a generator may take to answer, in addition to the duration of its work.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// The generator processes of a cluster's load. There are none if this process sends the load.
#[derive(Default)]
pub(super) struct Generators {
    all: Vec<Generator>,
    /// The maximum error of the agreed start times.
    clock_error_ns: u64,
}

/// The phases of a load whose requests have all ended.
pub(super) struct SettledLoad {
    pub(super) phases: Vec<SettledPhase>,
    /// The time from the end of sending until the last answer.
    pub(super) draining_ns: u64,
}

/// The measurements of a phase by all generators.
pub(super) struct SettledPhase {
    pub(super) record: PhaseRecord,
    /// The record of the other generators' machines, if any was watched.
    pub(super) machine: Option<MachineRecord>,
    /// The measurements of each of the other generators.
    pub(super) generators: Vec<GeneratorRecord>,
}

impl SettledPhase {
    /// Merges the parts of the other generators, which have these names, into this process's record.
    fn new(own: PhaseRecord, parts: Vec<Sent>, names: &[String]) -> SettledPhase {
        let of_generator = |(part, name): (&Sent, &String)| {
            // A quota's throttling is no stall of the machine.
            let is_throttled = part.machine.as_ref().is_some_and(|machine| machine.periods.throttled > 0);
            let outside_stalls = part.record.windows().filter_map(|window| window.outside_stalls.clone());
            GeneratorRecord {
                name: name.clone(),
                responses: part.record.windows().map(|window| window.requests.response.clone()).collect(),
                outside_stalls: outside_stalls.filter(|_| !is_throttled).collect(),
            }
        };
        let generators = parts.iter().zip(names).map(of_generator).collect();
        let (records, machines): (Vec<_>, Vec<_>) =
            parts.into_iter().map(|part| (part.record, part.machine)).unzip();
        let record = if records.is_empty() { own } else { own.together(records) };
        SettledPhase {
            record,
            machine: machines.into_iter().flatten().reduce(MachineRecord::merge),
            generators,
        }
    }
}

struct Generator {
    talk: Talk,
    /// The generator's clock minus this process's clock.
    clock_offset_ns: i128,
}

impl Generators {
    /// Starts the requested number of generators.
    pub(super) fn start(
        job: &Job,
        placement: &Placement,
        cluster: &dyn Cluster,
    ) -> Result<Generators, RunError> {
        let Some(of) = placement.generators else { return Ok(Generators::default()) };
        let Some(invitation) = cluster.invitation() else {
            return Err(RunError::Failed(
                "can't use several generators: the cluster accepts commands from this process only".into(),
            ));
        };
        let settings = job.checked_settings()?;
        let question = |generator| {
            let protocol = job.name.clone();
            let scenario = job.scenario.clone();
            let share = GeneratorShare { generator, of };
            let invitation = invitation.clone();
            let settings = settings.clone();
            let part = GeneratorPart { protocol, invitation, scenario, share, settings };
            let mut question = json!(part);
            question["part"] = "generator".into();
            question.to_string()
        };
        let talks = start_on_hosts(placement, (0..of).map(question).collect()).map_err(failed)?;
        let all = talks.into_iter().map(|talk| Generator { talk, clock_offset_ns: 0 }).collect();
        Ok(Generators { all, ..Generators::default() })
    }

    /// Returns this process's share of the load, which is that of an observer, or `None` without other generators.
    pub(super) fn own_share(&self) -> Option<GeneratorShare> {
        let of = self.all.len() as u64;
        (of > 0).then_some(GeneratorShare { generator: of, of })
    }

    /// Sends a phase. `control` applies only if this process sends the whole load.
    pub(super) fn send_phase(
        &mut self,
        pacer: &Pacer,
        load: &OpenLoop<'_>,
        phase: &Phase,
        control: Control<'_>,
    ) -> Result<SentPhase, RunError> {
        if self.all.is_empty() {
            return Ok(run_phase(pacer, load, phase, control));
        }
        self.estimate_clock_offsets(pacer).map_err(failed)?;
        // The error is half the slowest round trip.
        let start_ns = pacer.now_ns() + START_LEAD_NS + 4 * self.clock_error_ns;
        for generator in &self.all {
            let theirs = (i128::from(start_ns) + generator.clock_offset_ns).max(0) as u64;
            let request = GeneratorRequest::Phase { phase: phase.clone(), seed: load.seed, start_ns: theirs };
            generator.send(&request).map_err(failed)?;
        }
        pacer.sleep_until(start_ns);
        let record = run_phase(pacer, load, phase, Control::WithOthers(self));
        if interrupt::requested() {
            // A generator that has exited is reported when its answer is read.
            self.all.iter().for_each(|generator| drop(generator.send(&GeneratorRequest::Stop)));
        }
        // A generator that cannot keep up takes up to twice the planned time.
        let patience = patient(RESPONSE_TIMEOUT) + Duration::from_secs_f64(phase.duration_s);
        for generator in &self.all {
            let mut answer = generator.receive(patience).map_err(failed)?;
            // After an interrupt, a generator's ramp counts may still be unread.
            while let (GeneratorResponse::Ramp(..), true) = (&answer, interrupt::requested()) {
                answer = generator.receive(patience).map_err(failed)?;
            }
            if !matches!(answer, GeneratorResponse::PhaseSent) {
                return Err(generator.unexpected_response(&answer));
            }
        }
        Ok(record)
    }

    /// Waits until the requests of all generators have ended. `sent` has all phases since the last call.
    pub(super) fn settle(
        &self,
        pacer: &Pacer,
        tracker: &RequestTracker,
        sent: Vec<SentPhase>,
    ) -> Result<SettledLoad, RunError> {
        for generator in &self.all {
            generator.send(&GeneratorRequest::Settle).map_err(failed)?;
        }
        let sent_until_ns = sent.last().map_or(0, SentPhase::end_ns);
        let own: Vec<PhaseRecord> = sent.into_iter().map(|phase| tracker.settle(pacer, phase)).collect();
        let mut longest_ns = tracker.last_answer_ns().saturating_sub(sent_until_ns);
        let mut theirs = Vec::new();
        for generator in &self.all {
            match generator.receive(patient(RESPONSE_TIMEOUT) + tracker.timeout()).map_err(failed)? {
                GeneratorResponse::Settled { phases, draining_ns } => {
                    theirs.push(phases.into_iter());
                    longest_ns = longest_ns.max(draining_ns);
                }
                other => return Err(generator.unexpected_response(&other)),
            }
        }
        let hosts: Vec<&str> = self.all.iter().map(|generator| generator.talk.name()).collect();
        let names = generator_names(&hosts);
        let merge =
            |own| SettledPhase::new(own, theirs.iter_mut().filter_map(Iterator::next).collect(), &names);
        Ok(SettledLoad { phases: own.into_iter().map(merge).collect(), draining_ns: longest_ns })
    }

    /// Returns the merged claims of all clients, and the number of commands that generators resent.
    pub(super) fn claims(&self, mut own: Claims) -> Result<(Claims, u64), RunError> {
        let mut sent_again = 0;
        for generator in &self.all {
            generator.send(&GeneratorRequest::Claims).map_err(failed)?;
            match generator.receive(patient(RESPONSE_TIMEOUT)).map_err(failed)? {
                GeneratorResponse::Claims { submitted, acknowledged, resubmissions } => {
                    own.submitted = own.submitted.max(submitted);
                    let theirs: Vec<_> = acknowledged.difference(&own.acknowledged).collect();
                    for id in theirs {
                        own.acknowledged.insert(id);
                    }
                    sent_again += resubmissions;
                }
                other => return Err(generator.unexpected_response(&other)),
            }
        }
        Ok((own, sent_again))
    }

    /// Returns the number of generators and the error of their clocks as metrics.
    pub(super) fn metrics(&self) -> Vec<Metric> {
        if self.all.is_empty() {
            return Vec::new();
        }
        let count = self.all.len() as f64;
        let error_ns = self.clock_error_ns as f64;
        vec![
            Metric::measured(metric::GENERATORS, count, None, 1),
            Metric::measured(metric::GENERATOR_CLOCK_ERROR_NS, error_ns, None, 1),
        ]
    }

    /// Estimates each generator's clock offset from the fastest round trip, which has the smallest error.
    fn estimate_clock_offsets(&mut self, pacer: &Pacer) -> io::Result<()> {
        for generator in &mut self.all {
            let mut fastest = u64::MAX;
            for _ in 0..CLOCK_SYNC_ROUNDS {
                let asked_ns = pacer.now_ns();
                generator.send(&GeneratorRequest::Clock)?;
                let GeneratorResponse::Clock(theirs) = generator.receive(patient(RESPONSE_TIMEOUT))? else {
                    return Err(io::Error::other("a generator sent an unexpected response"));
                };
                let took = pacer.now_ns() - asked_ns;
                if took < fastest {
                    fastest = took;
                    generator.clock_offset_ns = i128::from(theirs) - i128::from(asked_ns + took / 2);
                }
            }
            self.clock_error_ns = self.clock_error_ns.max(fastest / 2);
        }
        Ok(())
    }
}

impl OtherGenerators for Generators {
    fn sum(&mut self, own: (u64, u64)) -> (u64, u64) {
        let mut all = own;
        for generator in &self.all {
            // A generator that has exited is noticed at the end of the phase.
            if let Ok(GeneratorResponse::Ramp(succeeded, due)) = generator.receive(patient(RESPONSE_TIMEOUT))
            {
                all = (all.0 + succeeded, all.1 + due);
            }
        }
        self.all.iter().for_each(|generator| drop(generator.send(&GeneratorRequest::Ramp(all.0, all.1))));
        all
    }
}

impl Generator {
    fn send(&self, request: &GeneratorRequest) -> io::Result<()> {
        self.talk.say(&serde_json::to_string(request)?)
    }

    fn receive(&self, patience: Duration) -> io::Result<GeneratorResponse> {
        let line = self.talk.hear(patience)?;
        let wrong = |_| {
            io::Error::other(format!(
                "{}: the response is not from a load generator: {line}",
                self.talk.name()
            ))
        };
        serde_json::from_str(&line).map_err(wrong)
    }

    fn unexpected_response(&self, answer: &GeneratorResponse) -> RunError {
        RunError::Failed(format!(
            "{}: the generator sent an unexpected response: {answer:?}",
            self.talk.name()
        ))
    }
}

fn failed(error: io::Error) -> RunError {
    RunError::Failed(format!("a load generator failed: {error}"))
}
