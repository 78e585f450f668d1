//! Runs fault schedules with the base's program, to find out which violations are [known](crate::known).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use consensus_bench_compare::request::{ChildRequest, Schedules};
use consensus_bench_compare::sides::{BASE, HEAD};
use consensus_bench_owned::Temporary;
use consensus_bench_process::child::{ChildError, QUICK, ask, run_for_answer};
use consensus_bench_schedules::Violation;
use serde::Deserialize;

use crate::accepted;
use crate::batch::{Batch, BatchResult};
use crate::known::{Blame, Failures, Kind};
use crate::panic_places::Places;
use crate::sides::{Checkouts, io_error};
use crate::time::TimeBudget;

/// The base is searched for a kind of violation in this many times as many further seeds as the head ran.
const FURTHER_SEEDS_FACTOR: u64 = 2;
const MIN_FURTHER_SEEDS: u64 = 1_000;
/// The time after which a batch with failing seeds ends, and so does that search. A failing seed can take a hundred times as
/// long as one that passes.
pub(crate) const TIME_FOR_FAILING_SEEDS: Duration = Duration::from_secs(120);
const REPLAY_TIMEOUT: Duration = Duration::from_secs(600);

/// The base of a change. Its program is built when the first violation needs it.
pub(crate) struct Base<'g, 'a> {
    pub(crate) sides: &'g mut Checkouts<'a>,
    pub(crate) time: &'g mut TimeBudget,
    /// The names of all the head's protocols, and of those whose removal is accepted.
    pub(crate) protocols: &'g [String],
}

/// The result of comparing the failures of a batch.
pub(crate) enum Comparison {
    /// The change is not to blame.
    Known {
        head: Failures,
        base: Failures,
    },
    New(Blame),
    /// The change adds the protocol, so no failure of it is known.
    NoBase,
}

impl Base<'_, '_> {
    /// Returns the base's program, or `None` if the change adds the protocol or its whole workspace.
    fn program(&mut self, protocol: &str, progress: &impl Fn(&str)) -> Result<Option<PathBuf>, String> {
        let started = Instant::now();
        let built = self.sides.build_base(progress);
        self.time.exclude_build(started);
        let Some(program) = built.map_err(|error| error.to_string())? else { return Ok(None) };
        let before: Vec<String> =
            ask(&program, &ChildRequest::Protocols, QUICK).map_err(|error| error.reason())?;
        match before.iter().find(|name| !self.protocols.contains(name)) {
            _ if before.iter().any(|name| name == protocol) => Ok(Some(program)),
            // A new name must not excuse a new bug.
            Some(gone) => Err(format!(
                "it has {gone} instead of {protocol}; rename a protocol in a separate change, with a [[removed]] for its former name in {}",
                accepted::FILE
            )),
            None => Ok(None),
        }
    }

    /// Returns whether the base runs a schedule of the protocol.
    pub(crate) fn simulates(&mut self, protocol: &str, progress: &impl Fn(&str)) -> bool {
        let request = ChildRequest::Schedules(Schedules {
            protocol: protocol.into(),
            byzantine: 0,
            first_seed: 0,
            count: 1,
        });
        let program = self.program(protocol, progress).ok().flatten();
        program.is_some_and(|program| ask::<BatchResult>(&program, &request, REPLAY_TIMEOUT).is_ok())
    }

    /// Compares the head's results of a batch with the base's. `shown` collects the kinds that the base has shown.
    pub(crate) fn compare(
        &mut self,
        batch: Batch,
        protocol: &str,
        of_head: &BatchResult,
        shown: &mut BTreeSet<Kind>,
        progress: &impl Fn(&str),
    ) -> Result<Comparison, String> {
        let Some(program) = self.program(protocol, progress)? else { return Ok(Comparison::NoBase) };
        let places = Places::of(&self.sides.commits, &self.sides.top_of_base());
        let head = batch.failures(of_head, &places, HEAD);

        let failures_of = |batch: Batch| {
            let progress = |what: &str| progress(&format!("base: {what}"));
            let request = |asked| batch.request(Command::new(&program), asked);
            let ran = batch.run_despite_failures(None, protocol, progress, request);
            ran.map(|ran| batch.failures(&ran, &places, BASE)).map_err(|error: ChildError| error.reason())
        };
        let base = failures_of(batch)?;
        if let Some(blame) = head.rise_from(&base, batch.count) {
            return Ok(Comparison::New(blame));
        }
        shown.extend(base.seeds.keys().cloned());
        let further = Batch {
            first_seed: batch.first_seed + batch.count,
            count: (FURTHER_SEEDS_FACTOR * batch.count).max(MIN_FURTHER_SEEDS),
            ..batch
        };
        let mut groups = further.groups();
        let mut searched = batch.count;
        let started = Instant::now();
        while let Some(seeds) = head.of_new_kind(shown) {
            let Some(group) = groups.next().filter(|_| started.elapsed() < TIME_FOR_FAILING_SEEDS) else {
                let reason = format!("the base shows nothing of this kind in {searched} such schedules");
                return Ok(Comparison::New(Blame { seeds: seeds.clone(), reason }));
            };
            shown.extend(failures_of(group)?.seeds.into_keys());
            searched += group.count;
        }
        Ok(Comparison::Known { head, base })
    }

    /// Returns whether the base violates all the same guarantees under the schedule in a file.
    pub(crate) fn fails_too(
        &mut self,
        path: &Path,
        protocol: &str,
        violations: &[Violation],
        progress: &impl Fn(&str),
    ) -> Result<bool, String> {
        #[derive(Deserialize)]
        struct Replayed {
            violations: Vec<Violation>,
        }
        let Some(program) = self.program(protocol, progress)? else { return Ok(false) };
        let home =
            Temporary::folder().map_err(|source| io_error("folder for findings", source).to_string())?;
        let mut command = Command::new(&program);
        command
            .args(["explore", "--format", "json", "--protocol", protocol, "--replay"])
            .arg(path)
            .env("CONSENSUS_BENCH_HOME", home.path());
        let ended = run_for_answer(command, &[], REPLAY_TIMEOUT, &program).map_err(|error| error.reason())?;
        let [before]: [Replayed; 1] = serde_json::from_slice(&ended.stdout).map_err(|_| ended.reason())?;
        Ok(violations.iter().all(|now| before.violations.iter().any(|before| before.promise == now.promise)))
    }
}
