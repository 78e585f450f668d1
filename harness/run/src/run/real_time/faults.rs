//! Faults under a constant load, each on its own cluster, again and again.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::files::{file_name, write_atomically};
use consensus_bench_data::results::{FaultCycle, FaultResult, Metric, Outcome, Safety, ScenarioResult};
use consensus_bench_data::scenario::{DiskTrouble, FaultKind, FaultPlan, PlannedFault, Scenario};
use consensus_bench_load::interrupt;
use consensus_bench_load::load::{Ended, Trace};
use consensus_bench_load::progress::Progress;
use protocol_core::{Observation, ReplicaId, check_size};

use super::super::blow::Setback;
use super::super::fault_script::FaultScript;
use super::super::standing::{all_delivered, is_led, most_delivered, view};
use super::super::{Pair, RunError};
use super::failover::{Failover, Sights};
use super::fault_load::under_load;
use super::scene::{Scene, sleep, sleep_until, wait_for_next_look};
use super::stage::Stage;
use crate::measure::{
    DiskCycle, FaultMarks, Succession, disk_metrics, fault_cycle, fault_metrics, fault_metrics_of_scenario,
    keep_one_timeline, read_metrics, restart_metric, succession_metrics,
};
use crate::place::{no_fault_of, runs_already};

/// Gives every fault of the plan, and fills the result with what was measured.
pub(crate) fn run(
    pair: &Pair,
    plan: &FaultPlan,
    folder: &Path,
    progress: &Progress,
    result: &mut ScenarioResult,
) -> Result<(), RunError> {
    if runs_already(&*pair.protocol) {
        let why = "others run this cluster, so nothing is broken in it; scenarios without faults measure it, such as \
                   low_load, high_load and throughput";
        return Err(RunError::Failed(why.into()));
    }
    let mut failed = Vec::new();
    for fault in plan.planned() {
        if interrupt::requested() {
            break;
        }
        let episode = Episode::of(pair, plan, fault)?;
        let mut found = FaultResult::empty(fault.name(), episode.script.tolerated());
        let out_of_reach = episode.script.trouble().and_then(|trouble| no_fault_of(&*pair.protocol, trouble));
        if let Some(why) = episode.script.means_nothing().or(out_of_reach) {
            found.not_measured = Some(why.into());
            result.faults.push(found);
            // Nothing ran, and so nothing went wrong.
            result.safety.checked = true;
            continue;
        }
        match episode.run(folder, progress, result) {
            Ok((cycles, metrics, mut safety)) => {
                (found.cycles, found.metrics) = (cycles, metrics);
                found.note_check(&mut safety);
                result.safety.include(safety);
            }
            // What was cut off has not failed.
            Err(_) if interrupt::requested() => break,
            // What a cluster can't be given is said; what it does not survive fails the pair.
            Err(error) if error.is_no_failure() => found.not_measured = Some(error.to_string()),
            Err(error) => {
                found.not_measured = Some(error.to_string());
                failed.push(format!("{}: {error}", found.fault));
            }
        }
        result.faults.push(found);
    }
    result.metrics = fault_metrics_of_scenario(&result.faults);
    if !failed.is_empty() {
        result.outcome = Outcome::Failed { reason: failed.join("; ") };
    } else if interrupt::requested() {
        result.outcome = Outcome::Interrupted;
    }
    Ok(())
}

/// One fault on one cluster.
struct Episode<'a> {
    pair: &'a Pair,
    plan: &'a FaultPlan,
    fault: PlannedFault,
    scenario: Scenario,
    script: FaultScript,
}

impl<'a> Episode<'a> {
    fn of(pair: &'a Pair, plan: &'a FaultPlan, fault: PlannedFault) -> Result<Self, RunError> {
        let replicas = fault.replicas().unwrap_or(pair.scenario.replicas);
        let scenario = Scenario { replicas, ..pair.scenario.clone() };
        let script =
            FaultScript::new(fault, replicas, &pair.protocol.descriptor(), &pair.checked_settings()?);
        Ok(Episode { pair, plan, fault, scenario, script })
    }

    fn run(
        &self,
        folder: &Path,
        progress: &Progress,
        result: &mut ScenarioResult,
    ) -> Result<(Vec<FaultCycle>, Vec<Metric>, Safety), Setback> {
        check_size(&self.pair.protocol.descriptor(), self.scenario.replicas)?;
        let stage = Stage::launch(self.pair, &self.scenario, folder)?;
        result.fsync = stage.fsync();
        let sights = Sights::default();
        let conduct = |scene: &Scene| Conductor { episode: self, scene, progress }.cycles();
        let (scene, cycles, load) = under_load(self.pair, self.plan, (&stage, &sights), progress, conduct)?;
        let marks = cycles?;
        let mut safety = stage.check(load.claims.clone())?;
        let may_forget =
            safety.violations.is_empty() && self.script.trouble().is_some_and(DiskTrouble::forgets);
        if may_forget {
            progress.step(&format!("{}, restart of all", self.fault.name()));
            scene.restart_all(self.scenario.replicas, self.pair.limits.settle)?;
            // The same commands again: what is missing now was in memory only.
            safety = stage.check(load.claims)?;
        }
        if let Some(registers) = load.registers {
            registers.judge(&mut safety);
        }
        if let (Some(stopped), true) = (stage.replica_stopped(), safety.violations.is_empty()) {
            return Err(stopped.into());
        }
        let disks: Vec<DiskCycle> = marks.iter().filter_map(|(_, _, disk)| *disk).collect();
        let (marks, successions): (Vec<FaultMarks>, Vec<Succession>) =
            marks.into_iter().map(|(marks, succession, _)| (marks, succession)).unzip();
        let requests = load.trace.clone().together();
        let (cycles, mut metrics) = self.judge(&load.trace, &requests, &marks);
        metrics.extend(succession_metrics(&successions, self.scenario.seed));
        if matches!(self.fault, PlannedFault::Listed(fault) if fault.kind == FaultKind::Crash) {
            metrics.extend(restart_metric(&marks, self.scenario.seed));
        }
        metrics.extend(disk_metrics(&disks, self.scenario.seed));
        if safety.violations.is_empty() {
            self.write_failover(folder, (&cycles, &marks, &successions), &sights, &requests)?;
        }
        safety.violations.extend(self.script.false_acknowledgements(&cycles));
        Ok((cycles, metrics, safety))
    }

    /// The cycles in numbers. Who leads registers may answer reads alone when it can write no more, and so writes are what
    /// counts there, with reads beside them.
    fn judge(&self, trace: &Trace, all: &[Ended], marks: &[FaultMarks]) -> (Vec<FaultCycle>, Vec<Metric>) {
        let cycles_of =
            |ends: &[Ended]| marks.iter().map(|marks| fault_cycle(ends, marks)).collect::<Vec<_>>();
        let (tolerated, seed) = (self.script.tolerated(), self.scenario.seed);
        let reads_apart = !self.script.leaderless() && !trace.reads.is_empty();
        let mut cycles = cycles_of(if reads_apart { &trace.writes } else { all });
        let mut metrics = fault_metrics(&cycles, tolerated, seed);
        if reads_apart {
            metrics.extend(read_metrics(&cycles_of(&trace.reads), seed));
        }
        keep_one_timeline(&mut cycles);
        (cycles, metrics)
    }
}

impl Episode<'_> {
    /// Writes the cycle whose timeline was kept as a trace, if another replica took over in it.
    fn write_failover(
        &self,
        folder: &Path,
        (cycles, marks, successions): (&[FaultCycle], &[FaultMarks], &[Succession]),
        sights: &Sights,
        requests: &[Ended],
    ) -> Result<(), RunError> {
        let kept = cycles.iter().zip(marks).zip(successions).find(|((cycle, _), _)| cycle.timeline.is_some());
        let Some(((cycle, marks), succession)) = kept.filter(|(_, seen)| seen.new_leader_ns.is_some()) else {
            return Ok(());
        };
        let title = format!("{}: {}", self.pair.name, self.fault.name());
        let trace = Failover { title, marks, succession, cycle, sights, requests }.trace();
        let name = format!("{}.{}.{}.trace", self.scenario.name, self.pair.name, self.fault.name());
        let path = folder.join(file_name(&name, "json"));
        write_atomically(&path, trace.to_string().as_bytes())
            .map_err(|error| RunError::Failed(error.to_string()))
    }
}

/// Gives the fault and takes it back, in time with the load.
struct Conductor<'a> {
    episode: &'a Episode<'a>,
    scene: &'a Scene<'a>,
    progress: &'a Progress,
}

/// What was seen in one cycle; the last of disks only.
type Seen = (FaultMarks, Succession, Option<DiskCycle>);

impl Conductor<'_> {
    fn cycles(&self) -> Result<Vec<Seen>, Setback> {
        let Episode { plan, fault, .. } = self.episode;
        let count = fault.cycles().unwrap_or(plan.cycles);
        let mut marks = Vec::with_capacity(count);
        for cycle in 0..count {
            if interrupt::requested() {
                break;
            }
            self.progress.step(&format!("{}, cycle {} of {count}", fault.name(), cycle + 1));
            let cycle = self.cycle(cycle);
            // One that was cut short says nothing, and takes nothing from those before it.
            if interrupt::requested() {
                break;
            }
            match cycle {
                // Seldom nothing is flushed for so long. Who never flushes need not be tried again.
                Err(Setback::Unseen) if !marks.is_empty() => {}
                cycle => marks.push(cycle?),
            }
        }
        Ok(marks)
    }

    fn cycle(&self, cycle: usize) -> Result<Seen, Setback> {
        let Episode { plan, fault, script, .. } = self.episode;
        let scene = self.scene;
        let calm_ns = scene.now_ns();
        sleep(plan.before_s);
        let before = self.leader()?;
        let hit = script.targets(before.leader, cycle);
        let fault_ns = scene.now_ns();
        let given = scene.strike(&script.begin(before.leader, &hit));
        let held_ns = scene.now_ns();
        let for_s = fault.for_s().unwrap_or(plan.for_s);
        let lasted = given.and_then(|()| Ok(self.last(for_s, &before, (&hit, fault_ns))?));
        let disk = script.trouble().zip(hit.first().copied());
        let answers_reads = match disk.filter(|_| lasted.is_ok()) {
            Some((_, id)) => scene.stage.answers_reads(id),
            None => Ok(None),
        };
        let end_ns = scene.now_ns();
        // Taken back in any case, so that the check below finds a cluster that can settle.
        let taken_back = scene.take_back(&script.end(&hit));
        let succession = lasted?;
        taken_back?;
        let ended_ns = scene.now_ns();
        let mut disk = match disk {
            Some((trouble, id)) => Some((id, scene.disk_cycle(trouble, id)?)),
            None => None,
        };
        if let Some((id, cycle)) = &mut disk {
            cycle.answers_reads = answers_reads?;
            cycle.replaced = self.is_replaceable(&before, &hit).then_some(succession.new_leader_ns.is_some());
            scene.or_start_again((*id, cycle), |limit| Ok(scene.served_within(limit)?))?;
        }
        self.served_again()?;
        sleep(plan.after_s);
        let watched_ns = scene.now_ns();
        if let Some((id, cycle)) = &mut disk {
            scene.or_start_again((*id, cycle), |limit| Ok(self.caught_up_within(limit)?.is_some()))?;
        }
        let limit = self.episode.pair.limits.settle;
        let after = self.caught_up_within(limit)?.ok_or(RunError::NotCaughtUp(limit))?;
        let marks = FaultMarks {
            replicas: hit.iter().map(|id| id.0).collect(),
            calm_ns,
            fault_ns,
            held_ns,
            end_ns,
            ended_ns,
            watched_ns: if disk.is_some() { watched_ns } else { scene.now_ns() },
            tolerated: script.tolerated(),
            views: view(&after).saturating_sub(view(&before)),
        };
        Ok((marks, succession, disk.map(|(_, cycle)| cycle)))
    }

    /// Whether the fault hit a leader that others can replace.
    fn is_replaceable(&self, before: &Observation, hit: &[ReplicaId]) -> bool {
        let script = &self.episode.script;
        let leads = !script.leaderless() && before.leader.is_some_and(|leader| hit.contains(&leader));
        leads && script.tolerated()
    }

    /// Lets a fault last, and watches who takes over when it hit the leader.
    fn last(
        &self,
        for_s: f64,
        before: &Observation,
        (hit, fault_ns): (&[ReplicaId], u64),
    ) -> Result<Succession, RunError> {
        let start = Instant::now();
        let until = start + Duration::from_secs_f64(for_s);
        let mut seen = Succession::default();
        while self.is_replaceable(before, hit) && seen.new_leader_ns.is_none() {
            if interrupt::requested() || Instant::now() >= until {
                break;
            }
            let now = self.scene.look()?;
            if view(&now) > view(before) {
                seen.new_term_ns.get_or_insert_with(|| self.scene.now_ns() - fault_ns);
            }
            if is_led(&now) && now.leader.is_some_and(|leader| !hit.contains(&leader)) {
                seen.new_leader_ns = Some(self.scene.now_ns() - fault_ns);
            }
            wait_for_next_look(start);
        }
        sleep_until(until);
        Ok(seen)
    }

    /// Waits for a leader. In leaderless protocols, the first replica counts as the leader: all
    /// coordinate alike, each a share of the commands.
    fn leader(&self) -> Result<Observation, RunError> {
        if self.episode.script.leaderless() {
            return Ok(Observation { leader: Some(ReplicaId(0)), ..self.scene.look()? });
        }
        let limit = self.episode.pair.limits.settle;
        self.scene.wait_until(limit, is_led)?.ok_or(RunError::NoLeader(limit))
    }

    fn served_again(&self) -> Result<(), RunError> {
        let limit = self.episode.pair.limits.settle;
        if self.scene.served_within(limit)? { Ok(()) } else { Err(RunError::NotServed(limit)) }
    }

    /// Waits until all replicas live and have what any of them had now; where a replica may go without a
    /// write for ever, until they live.
    fn caught_up_within(&self, limit: Duration) -> Result<Option<Observation>, RunError> {
        let most = self.episode.script.owed_to_all(most_delivered(&self.scene.look()?));
        self.scene.wait_until(limit, |now| all_delivered(now, most))
    }
}
