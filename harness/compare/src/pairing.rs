//! The inputs of a comparison: the sides of each protocol, and the options that all protocols share.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::counts::side::CountedSide;
use crate::request::ChildRequest;
use crate::sides::{BASE, HEAD, SideSetup};
use crate::timings::SamplingPlan;
use consensus_bench_callgrind::has_line_tables;
use consensus_bench_data::metric::TOTAL_INSTRUCTIONS;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_process::child::{ChildError, QUICK, ask};
use consensus_bench_run::place::is_server;
use consensus_bench_run::reading::{ReadMode, read_modes};
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{PATHS, Workload};
use protocol_core::{Operation, Order, Tunable};

use crate::benchmark::{Benchmark, COMMIT, without_read_mode};
use crate::edits::EditedFile;
use crate::policy::{Policy, sampling_plan};
use crate::verdict::{Tier, TierReport, VerdictEffect};

/// The note on sides that were measured by different harnesses.
pub const OTHER_HARNESS: &str = "the harness differs between the sides, so a change in time, instructions or heap need not be the \
    library's, and a gain may hide a loss; build the base with this version of consensus-bench";

/// Returns whether two programs are known to have different harnesses.
pub fn harnesses_differ([base, head]: [&Path; 2]) -> bool {
    let version = |program| match ask::<u32>(program, &ChildRequest::Harness, QUICK) {
        Ok(version) => Some(version),
        // The first harness did not know this request.
        Err(ChildError::NotUnderstood { .. }) => Some(0),
        Err(_) => None,
    };
    base != head && version(base).zip(version(head)).is_some_and(|(base, head)| base != head)
}

/// One protocol in the programs of base and head, with the benchmarks on which they are compared.
#[derive(Clone)]
pub struct Pairing {
    /// The part of a row's name that follows the benchmark. It begins with the head's protocol.
    pub name: String,
    /// The base and the head.
    pub sides: [SideSetup; 2],
    /// The programs of base and head with their debug sections.
    pub debug_programs: [PathBuf; 2],
    /// The files that the change edits, as far as they are known.
    pub edits: Arc<[EditedFile]>,
    /// The tunables of the head's protocol, if a few workloads are to be counted under other settings too.
    pub tunables: &'static [Tunable],
    /// The head's protocol, if this process must count it because it can't be started as a child.
    pub head_here: Option<Registration>,
    /// The place of the replicas.
    pub host: Host,
    /// Whether the protocol is gossip.
    pub is_gossip: bool,
    /// The read modes, each of which has a row in a scenario with reads.
    pub read_modes: Vec<ReadMode>,
    /// Whether both sides are known to be the same, so that nothing needs to run.
    pub is_same: bool,
    /// Whether the change may reach the protocol. One that it cannot reach is counted, but not timed.
    pub is_reached: bool,
    /// The benchmarks.
    pub benchmarks: Vec<Benchmark>,
    /// Whether the benchmarks are the policy's, as opposed to those that the user has named.
    pub has_listed: bool,
}

/// The place of a protocol's replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    /// They are in the measuring process.
    Library,
    /// They are in a replica program, or in processes of their own.
    Processes,
    /// They are third-party servers.
    Servers,
}

impl Host {
    /// Returns the place of a protocol's replicas.
    pub fn of(protocol: &Registration) -> Host {
        match &*protocol.protocol {
            behind if is_server(behind) => Host::Servers,
            behind if behind.is_program() || protocol.place.is_some() => Host::Processes,
            _ => Host::Library,
        }
    }
}

impl Pairing {
    /// Creates the pairing of a library, without benchmarks.
    pub fn new(sides: [SideSetup; 2]) -> Pairing {
        Pairing {
            name: sides[HEAD].protocol.clone(),
            debug_programs: sides.each_ref().map(|side| side.program.clone()),
            edits: Arc::default(),
            tunables: &[],
            is_reached: true,
            head_here: None,
            host: Host::Library,
            is_gossip: false,
            read_modes: Vec::new(),
            is_same: false,
            benchmarks: Vec::new(),
            has_listed: false,
            sides,
        }
    }

    /// Returns a warning if the programs of the sides have different harnesses.
    pub fn note_on_harness(&self) -> Option<String> {
        let programs = self.sides.each_ref().map(|side| side.program.as_path());
        (self.head_here.is_none() && harnesses_differ(programs)).then(|| OTHER_HARNESS.into())
    }

    /// Creates the pairing of two protocols of one program, without benchmarks.
    pub fn within(program: &Path, protocols: [&Registration; 2]) -> Pairing {
        let sides = protocols.map(|one| SideSetup {
            program: program.into(),
            protocol: one.name.clone(),
            settings: one.settings.clone(),
        });
        let [of_base, of_head] = protocols.map(|one| read_modes(&one.protocol.descriptor()));
        Pairing {
            read_modes: of_head.into_iter().filter(|mode| of_base.contains(mode)).collect(),
            host: protocols
                .map(Host::of)
                .into_iter()
                .find(|host| *host != Host::Library)
                .unwrap_or(Host::Library),
            is_gossip: protocols.iter().any(|one| one.protocol.descriptor().order == Order::Set),
            ..Pairing::new(sides)
        }
    }

    /// Returns the pairing with those of the policy's benchmarks that suit it. Of the timed ones, replicas outside the
    /// measuring process have only `commit`.
    pub fn with_listed(self, listed: &[Benchmark]) -> Pairing {
        let suits = |one: &&Benchmark| match one {
            Benchmark::Timed { .. } => self.host == Host::Library || one.name() == COMMIT,
            _ => self.host != Host::Servers,
        };
        let benchmarks = listed.iter().filter(suits).cloned().collect();
        Pairing { benchmarks, has_listed: !listed.is_empty(), ..self }
    }

    /// Returns the name of a benchmark's row.
    pub fn row(&self, benchmark: &str) -> String {
        format!("{benchmark}/{}", self.name)
    }

    /// Returns the pairing once for each of its read modes, with `percent` of the commands as reads. A side whose name has
    /// a mode keeps it.
    pub(crate) fn reading(&self, percent: f64) -> Vec<Pairing> {
        let mut reading = self.clone();
        for side in &mut reading.sides {
            side.settings.insert(Operation::READ_PERCENT.name.into(), percent);
        }
        if self.sides.iter().any(|side| without_read_mode(&side.protocol) != side.protocol) {
            return vec![reading];
        }
        let in_mode = |mode: &ReadMode| {
            let mut pairing = Pairing { name: mode.name_of(&self.name), ..reading.clone() };
            pairing.sides.iter_mut().for_each(|side| side.settings.extend(mode.settings.clone()));
            pairing
        };
        self.read_modes.iter().map(in_mode).collect()
    }

    /// Returns a setting as a row's name has it, and the pairing in which both sides have that setting.
    pub fn with_setting(&self, name: &str, value: f64) -> (String, Pairing) {
        let setting = format!("{name}={value}");
        let mut varied = Pairing { name: format!("{}/{setting}", self.name), ..self.clone() };
        varied.sides.iter_mut().for_each(|side| _ = side.settings.insert(name.into(), value));
        (setting, varied)
    }

    /// Returns the sides for profiles. They have line tables only if both have them, so that both name the same functions.
    pub fn profiled_sides(&self) -> [SideSetup; 2] {
        let programs = match self.debug_programs.iter().all(|program| has_line_tables(program)) {
            true => self.debug_programs.each_ref(),
            false => self.sides.each_ref().map(|side| &side.program),
        };
        [BASE, HEAD].map(|side| SideSetup { program: programs[side].clone(), ..self.sides[side].clone() })
    }

    /// Returns the sides for counting.
    pub(crate) fn counted_sides(&self) -> [CountedSide<'_>; 2] {
        let head = self.head_here.as_ref().map_or(CountedSide::Program(&self.sides[HEAD]), CountedSide::Here);
        [CountedSide::Program(&self.sides[BASE]), head]
    }

    pub(crate) fn workloads(&self) -> Vec<Workload> {
        self.benchmarks.iter().filter_map(Benchmark::workload).cloned().collect()
    }

    /// Returns whether the instructions of a workload are judged. Callgrind counts only the process that it starts.
    pub(crate) fn has_instructions(&self, workload: &Workload, options: &CompareOptions<'_>) -> bool {
        let ruling =
            options.policy.ruling(Tier::Instructions, &self.row(workload.name()), TOTAL_INSTRUCTIONS.name());
        self.measures_workloads() && self.head_here.is_none() && ruling.effect != VerdictEffect::Ignore
    }

    /// Returns whether workloads get instructions and CPU time besides their counts. Those of a replica program would be only the
    /// harness's. Between two protocols they take minutes, because all of them differ, so the user has to name them.
    pub fn measures_workloads(&self) -> bool {
        self.host == Host::Library && !(self.has_listed && self.has_two_protocols())
    }

    /// Returns whether a confirmed loss ends the comparison.
    pub(crate) fn ends_at_loss(&self) -> bool {
        self.has_listed && !self.has_two_protocols()
    }

    pub(crate) fn has_all_paths(&self) -> bool {
        PATHS.iter().all(|path| self.benchmarks.iter().any(|one| one.name() == path.name))
    }

    /// Returns whether the sides are two protocols, of which either may lack a benchmark.
    pub(crate) fn has_two_protocols(&self) -> bool {
        self.sides[BASE].protocol != self.sides[HEAD].protocol
    }
}

/// The options of a comparison.
#[derive(Clone, Copy)]
pub struct CompareOptions<'a> {
    /// The policy.
    pub policy: &'a Policy,
    /// The only tier that is judged, for a caller that judges counts and timings at different times.
    pub only: Option<Tier>,
    /// The tiers that such a caller has judged already, with its acceptances.
    pub earlier: &'a [TierReport],
    /// Whether this call or a later one judges the timings.
    pub is_timed_too: bool,
    /// The rules that replace those of the policy.
    pub overrides: RuleOverrides,
    /// The time for the first pass over all timings. Blocks are shortened to fit.
    pub budget: Duration,
    /// The time after which nothing begins. Without one, the policy sets the limit.
    pub until: Option<Instant>,
    /// Whether a violation that the base has too is only a warning.
    pub tolerates_known: bool,
    /// The extra CPU time per commit that a study injects into the head, as a fraction.
    pub injected_slowdown: f64,
    /// The seed of the order of processes.
    pub seed: u64,
}

/// The rules of timings that Criterion's flags set.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RuleOverrides {
    /// The tolerance that replaces the policy's, and that instructions and quantities with their own have at least.
    pub tolerance: Option<f64>,
    /// The significance level.
    pub significance: Option<f64>,
}

impl<'a> CompareOptions<'a> {
    /// Creates the options under which the policy alone decides.
    pub fn new(policy: &'a Policy) -> Self {
        CompareOptions {
            policy,
            only: None,
            earlier: &[],
            is_timed_too: true,
            overrides: RuleOverrides::default(),
            budget: policy.time_budget(),
            until: None,
            tolerates_known: policy.tolerates_known(),
            injected_slowdown: 0.0,
            seed: USUAL_SEED,
        }
    }

    /// Returns the rules for running and judging timings.
    pub fn sampling_plan(&self) -> SamplingPlan {
        let mut plan = sampling_plan(&self.policy.paired, self.seed);
        plan.policy.significance = self.overrides.significance.unwrap_or(plan.policy.significance);
        plan.injected_slowdown = self.injected_slowdown;
        plan
    }

    /// Returns the first tier that is judged, which gets the notes on all.
    pub(crate) fn first_tier(&self) -> Option<Tier> {
        [Tier::Exact, Tier::Paired, Tier::Instructions].into_iter().find(|tier| self.judges(*tier))
    }

    pub(crate) fn judges(&self, tier: Tier) -> bool {
        self.only.is_none_or(|only| only == tier) && self.policy.runs(tier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workloads_of_two_protocols_are_only_counted_unless_they_are_named() {
        let policy = Policy::shipped().unwrap();
        let options = CompareOptions::new(&policy);
        let listed = policy.listed_benchmarks().unwrap();
        let workload = Workload::Path(&PATHS[0]);
        let is_measured = |head: &str, listed: &[Benchmark]| {
            let side =
                |name: &str| SideSetup { program: "p".into(), protocol: name.into(), settings: [].into() };
            let pairing = Pairing::new(["a", head].map(side)).with_listed(listed);
            [
                pairing.has_instructions(&workload, &options),
                pairing.workload_cpu(&workload, &options).is_some(),
            ]
        };
        assert_eq!(is_measured("b", &listed), [false; 2]);
        assert_eq!(is_measured("b", &[]), [true; 2]);
        assert_eq!(is_measured("a", &listed), [true; 2]);
    }
}
