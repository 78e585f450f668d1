//! Compares two programs that are already built, or two protocols of one program, such as two versions of a server or
//! two settings.

use std::time::{Duration, Instant};

use consensus_bench_compare::benchmark::{
    Benchmark, COMMIT, PATHS_NAME, commit_on, split_row, without_read_mode,
};
use consensus_bench_compare::findings::Findings;
use consensus_bench_compare::observer::Observer;
use consensus_bench_compare::pairing::{CompareOptions, Host, Pairing};
use consensus_bench_compare::shift::is_change;
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_compare::stages::compare;
use consensus_bench_compare::surveys::Surveys;
use consensus_bench_compare::timings::{Readings, record_rounds, replay};
use consensus_bench_data::scenario::{Scenario, ScenarioError, USUAL_SEED};
use consensus_bench_profile::Profiles;
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_run::workloads::CodePath;
use consensus_bench_store::Store;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::error::GateError;
use crate::listings::Listings;
use crate::options::GateOptions;
use crate::run::Programs;
use crate::sides::io_error;
use crate::tiers::Gate;
use consensus_bench_compare::policy::{PairedPolicy, Policy, sampling_plan};
use consensus_bench_compare::verdict::{Finding, Omission, Report, RowName, Scope};

/// The benchmarks, the cluster and the budget that the user has chosen for a comparison.
#[derive(Clone, Debug, Default)]
pub(crate) struct Choice {
    /// The benchmarks, each with or without a protocol. None means those of the policy.
    pub(crate) names: Vec<String>,
    /// The scenario whose cluster and clients replace those of `commit`.
    pub(crate) cluster: Option<Scenario>,
    /// The time for the first pass over all timings.
    pub(crate) budget: Option<Duration>,
}

impl Choice {
    /// Returns a function that gives a pairing the chosen benchmarks, and adds one for each row under another setting.
    fn chooser(&self, policy: &Policy) -> Result<impl Fn(Pairing) -> Vec<Pairing>, ScenarioError> {
        let listed = policy.listed_benchmarks()?;
        let named =
            |name: &String| Ok((RowName::from(name), policy.benchmarks_named(&[split_row(name).0.into()])?));
        let named: Vec<(RowName, Vec<Benchmark>)> =
            self.names.iter().map(named).collect::<Result<_, ScenarioError>>()?;
        Ok(move |pairing: Pairing| {
            let mut pairing = pairing.with_listed(if self.names.is_empty() { &listed } else { &[] });
            let mut varied = Vec::new();
            for (name, mut more) in named.clone() {
                let is_of = |side: &SideSetup| {
                    [name.protocol(), split_row(&name).1.unwrap_or_default()]
                        .contains(&side.protocol.as_str())
                };
                if !name.protocol().is_empty() && !pairing.sides.iter().any(is_of) {
                    continue;
                }
                if let Some((tunable, value)) = name.setting() {
                    varied.push(Pairing { benchmarks: more, ..pairing.with_setting(tunable, value).1 });
                    continue;
                }
                more.retain(|one| pairing.benchmarks.iter().all(|other| other.name() != one.name()));
                pairing.benchmarks.extend(more);
            }
            for (commit, cluster) in
                pairing.benchmarks.iter_mut().filter(|one| one.name() == COMMIT).zip(&self.cluster)
            {
                *commit = Benchmark::of(commit_on(cluster));
            }
            [pairing].into_iter().chain(varied).collect()
        })
    }

    /// Returns a finding for each named benchmark that has no verdict, and no error that says why.
    fn not_judged(&self, findings: &Findings) -> Vec<Finding> {
        let with_reason = |name: &String| {
            let (benchmark, protocol) = split_row(name);
            let is_named = |row: &str| {
                let (of_row, owner) = split_row(row);
                (of_row == benchmark || benchmark == PATHS_NAME && CodePath::named(of_row).is_some())
                    && (protocol.is_none() || [owner, owner.map(without_read_mode)].contains(&protocol))
            };
            let is_judged = |one: &&Finding| one.omission().is_none_or(|omission| !omission.is_excused());
            if findings.iter().filter(is_judged).any(|one| is_named(&one.row)) {
                return None;
            }
            let reason = match findings.unsupported.iter().any(|row| is_named(row)) {
                true => "the protocol has no such benchmark",
                false => "the policy or `--protocol` leaves it out, or a side can't measure it",
            };
            Some(Finding::omitted(name, Omission::UnusableBase, reason))
        };
        self.names.iter().filter_map(with_reason).collect()
    }

    fn options<'a>(&self, policy: &'a Policy) -> CompareOptions<'a> {
        CompareOptions { budget: self.budget.unwrap_or(policy.time_budget()), ..CompareOptions::new(policy) }
    }
}

/// Judges one program against another, on the selected protocols.
pub(crate) fn compare_programs(
    suite: &Suite,
    store: &Store,
    options: &GateOptions,
    programs: &Programs,
    choice: &Choice,
    progress: impl Fn(&str),
) -> Result<Report, GateError> {
    let started = Instant::now();
    let choose = choice.chooser(&options.policy)?;
    let (_folder, built) = programs.copied()?;
    let gate = Gate::from_programs(suite, store, options, built.clone());
    let mut findings =
        gate.compare_reached(&Listings::of(&built)?, choose, &choice.options(&options.policy), &progress)?;
    findings.timings.seconds = started.elapsed().as_secs_f64();
    let sides = [&programs.base, &programs.head].map(|path| path.display().to_string());
    Ok(report_of(findings, Scope::Programs, sides, choice, options))
}

/// Judges the second of two protocols of this program against the first.
pub(crate) fn compare_protocols(
    protocols: [&Registration; 2],
    options: &GateOptions,
    choice: &Choice,
    progress: impl Fn(&str),
) -> Result<Report, GateError> {
    let policy = &options.policy;
    let started = Instant::now();
    let itself = std::env::current_exe().map_err(|source| io_error("this program", source))?;
    let pairings = choice.chooser(policy)?(Pairing::within(&itself, protocols));
    let observer =
        Observer { announce: &progress, progress: &progress, confirmed: &|_, _| (), profiler: &Profiles };
    let mut findings: Findings =
        compare(&pairings, &choice.options(policy), &Surveys::default(), observer).into_iter().collect();
    findings.timings.seconds = started.elapsed().as_secs_f64();
    let sides = protocols.map(|one| one.name.clone());
    let libraries =
        protocols.map(|one| format!("{} is {}", one.name, one.protocol.descriptor().implementation));
    findings.timings.notes.push(format!("{}.", libraries.join(", and ")));
    if pairings.iter().any(|one| one.host == Host::Library && !one.measures_workloads()) {
        let note =
            "The workloads are only counted; `--scenario paths` compares their instructions and CPU time.";
        findings.timings.notes.push(note.into());
    }
    // The rows bear the head's name, whichever of the two protocols was typed.
    let names = choice.names.iter().map(|name| split_row(name).0.into()).collect();
    Ok(report_of(findings, Scope::Protocols, sides, &Choice { names, ..Choice::default() }, options))
}

/// Returns the report on two programs or protocols. `names` are the benchmarks that the user has named.
fn report_of(
    mut findings: Findings,
    scope: Scope,
    sides: [String; 2],
    names: &Choice,
    options: &GateOptions,
) -> Report {
    let not_judged = names.not_judged(&findings);
    findings.timings.findings.extend(not_judged);
    Report { reproduce: options.reproduce.clone(), ..findings.report(scope, sides) }.with_own_commands()
}

/// Compares a server with itself, in this many `comparisons`, resampled from `rounds` rounds on this machine. Returns
/// the number of false alarms, or the reason why the server can't be run.
pub(crate) fn false_verdicts(
    server: &Registration,
    scenario: &Scenario,
    policy: &PairedPolicy,
    rounds: usize,
    comparisons: usize,
    progress: impl Fn(&str),
) -> anyhow::Result<usize> {
    let mut whole = Policy::shipped()?;
    whole.paired = policy.clone();
    whole.rules = Vec::new();
    let itself = std::env::current_exe()?;
    let pairing = Pairing::within(&itself, [server; 2]).with_listed(&[Benchmark::of(commit_on(scenario))]);
    let timings = pairing.timings(&CompareOptions::new(&whole), &mut Findings::default());
    let mut specs: Vec<_> = timings.into_iter().map(|timing| timing.spec).collect();
    let plan =
        sampling_plan(policy, USUAL_SEED).adapted_to_servers(&mut specs, |_| is_server(&*server.protocol));
    let Some(spec) = specs.first() else { return Ok(0) };
    let recorded = record_rounds(spec, &plan, &[0.0; 3], rounds, progress)?;
    let mut drawn: Vec<_> =
        recorded.into_iter().map(|round| round.into_iter().map(Readings::from).collect::<Vec<_>>()).collect();
    let mut random = ChaCha8Rng::seed_from_u64(plan.seed);
    // A server's rounds are few, so each comparison also shuffles the roles of its sides.
    let differs = |_: &usize| {
        drawn.iter_mut().for_each(|round| round.shuffle(&mut random));
        drawn.shuffle(&mut random);
        replay(&spec.quantities, vec![drawn.clone()], &plan)[0].metrics.values().any(is_change)
    };
    Ok((0..comparisons).filter(differs).count())
}
