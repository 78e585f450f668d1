//! The paired measurements that a newly started in-memory cluster can't provide: the CPU time over TCP, the CPU time
//! with a log, and a long life.

use std::cmp::Ordering;
use std::time::Instant;

use consensus_bench_data::child::{QUICK, ask};
use consensus_bench_data::exit::{EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_data::metric;
use consensus_bench_data::plan::{Lifespan, Plan};
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_paired::request::ChildRequest;
use consensus_bench_paired::{
    BlockQuantity, ComparisonError, ComparisonLoad, GOSSIP_TIMING, PairedComparison, PairedResult,
    SATURATING_CLIENTS, SideSetup, run_comparisons, tcp_and_log_variants,
};
use consensus_bench_profile::find_causes;
use consensus_bench_run::place::{is_program, is_server};
use consensus_bench_run::suite::Registration;
use protocol_core::Order;

use super::judging::paired_finding;
use crate::gate::sides::BuiltPrograms;
use crate::policy::{Policy, sampling_plan};
use crate::report::{Finding, FindingVerdict, Tier, VerdictEffect};

const OVER_TCP: &str = "over_tcp";
const WITH_LOG: &str = "with_log";
const LONG_LIFE: &str = "long_life";
/// The time limit of a life, as a multiple of a block's length.
const BLOCKS_PER_LIFE: f64 = 80.0;
/// The client timeout for gossip, which may lose an update.
const GOSSIP_TIMEOUT_MS: f64 = 300.0;
/// The most findings whose causes are profiled.
const MAX_PROFILED: usize = 4;

/// Returns the rows and metrics of a protocol, as rules of the policy name them.
pub(in crate::gate) fn metric_names(protocol: &str) -> Vec<(String, &'static str)> {
    let of_lives = BlockQuantity::LIFE_QUANTITIES.map(|quantity| (LONG_LIFE, quantity));
    let all = [(OVER_TCP, BlockQuantity::CPU), (WITH_LOG, BlockQuantity::CPU)].into_iter().chain(of_lives);
    all.map(|(scenario, quantity)| (format!("{scenario}/{protocol}"), quantity.metric.name())).collect()
}

/// Judges the libraries among these protocols, and returns the findings with notes on their limits. Rounds that only
/// narrow an interval stop at `until`.
pub(super) fn judge(
    protocols: &[&Registration],
    built: &BuiltPrograms,
    policy: &Policy,
    until: Instant,
    progress: &impl Fn(&str),
) -> (Vec<Finding>, Vec<String>) {
    let libraries = protocols.iter().filter(|one| !is_server(&*one.protocol) && !is_program(&*one.protocol));
    let comparisons = Vec::from_iter(libraries.flat_map(|one| library_comparisons(one, built, policy)));
    let plan = sampling_plan(&policy.paired, USUAL_SEED)
        .fit_to_budget(until.saturating_duration_since(Instant::now()), &comparisons);
    let (mut findings, mut notes, mut profiled) = (Vec::new(), Vec::new(), 0);
    for (spec, result) in comparisons.iter().zip(run_comparisons(&comparisons, &plan, progress)) {
        notes.extend(result.caveat.iter().map(|caveat| format!("{}: {caveat}", spec.name)));
        findings.extend(unfinished_finding(spec, &result, policy));
        for quantity in &spec.quantities {
            let Some(&judged) = result.metrics.get(quantity.metric) else { continue };
            let mut finding = paired_finding(
                policy,
                &spec.name,
                quantity,
                Some(judged),
                result.medians.get(quantity.metric).copied(),
            );
            if judged.verdict == FindingVerdict::Inconclusive {
                finding.effect = VerdictEffect::Warn;
            } else if judged.verdict == FindingVerdict::Regressed && profiled < MAX_PROFILED {
                progress(&format!("paired/{}: profiles", spec.name));
                finding.reason = Some(find_causes(spec, quantity, &result, &built.head).join("; "))
                    .filter(|causes| !causes.is_empty());
                profiled += 1;
            }
            findings.push(finding);
        }
    }
    (findings, notes)
}

/// Returns the finding on a protocol's sequential flushes, or `None` if a side cannot count them. The gate itself
/// judges them in its exact tier, where a change can be declared.
pub(in crate::gate) fn judge_flushes(
    protocol: &str,
    built: &BuiltPrograms,
    policy: &Policy,
) -> Option<Finding> {
    let row = format!("{WITH_LOG}/{protocol}");
    let effect = Some(policy.ruling(Tier::Paired, &row, metric::FLUSHES_IN_SEQUENCE.name()).effect)
        .filter(|effect| *effect != VerdictEffect::Ignore)?;
    let count = |program| {
        ask::<Option<f64>>(program, &ChildRequest::Flushes { protocol: protocol.into() }, QUICK).ok()?
    };
    let (base, head) = (count(&built.base)?, count(&built.head)?);
    let verdict = match head.total_cmp(&base) {
        Ordering::Greater => FindingVerdict::Regressed,
        Ordering::Less => FindingVerdict::Improved,
        Ordering::Equal => FindingVerdict::Passed,
    };
    let (metric, unit, better) = (metric::FLUSHES_IN_SEQUENCE.to_string(), "1".into(), Better::Lower);
    Some(Finding {
        metric,
        unit,
        better,
        verdict,
        base: Some(base),
        head: Some(head),
        ..Finding::about(&row, effect)
    })
}

/// Returns the comparisons of a library, named after their rows. Quantities that the policy ignores are omitted.
fn library_comparisons(one: &Registration, built: &BuiltPrograms, policy: &Policy) -> Vec<PairedComparison> {
    let descriptor = one.protocol.descriptor();
    let cluster = Plan { replicas: descriptor.size_for(3), ..Plan::named("gate") };
    let [over_tcp, with_log] = tcp_and_log_variants(&match descriptor.order {
        Order::Set => Plan { timing: Some(GOSSIP_TIMING), timeout_ms: GOSSIP_TIMEOUT_MS, ..cluster.clone() },
        _ => cluster.clone(),
    });
    let (saturated, limit_s) =
        (ComparisonLoad::Saturated(SATURATING_CLIENTS), BLOCKS_PER_LIFE * policy.paired.block_ms / 1e3);
    let all = [
        (OVER_TCP, over_tcp, saturated, &[BlockQuantity::CPU][..]),
        (WITH_LOG, with_log, saturated, &[BlockQuantity::CPU]),
        (
            LONG_LIFE,
            cluster,
            ComparisonLoad::Life(Lifespan { commands: None, limit_s }),
            &BlockQuantity::LIFE_QUANTITIES,
        ),
    ];
    let setup = |program| SideSetup { program, protocol: one.name.clone(), settings: one.settings.clone() };
    let of_row = |(scenario, cluster, load, quantities): (&str, Plan, ComparisonLoad, &[BlockQuantity])| {
        let name = format!("{scenario}/{}", one.name);
        let ruled = |quantity: &BlockQuantity| {
            let ruling = policy.ruling(Tier::Paired, &name, quantity.metric.name());
            // The tier's default tolerance is meant for timings, and must not loosen the tolerance for memory.
            let is_usual = ruling.tolerance == policy.paired.tolerance && quantity.tolerance > 0.0;
            (ruling.effect != VerdictEffect::Ignore)
                .then(|| quantity.with_min_tolerance(if is_usual { 0.0 } else { ruling.tolerance }))
        };
        let quantities = Vec::from_iter(quantities.iter().filter_map(ruled));
        let (base, head, copy) = (setup(built.base.clone()), setup(built.head.clone()), built.copy.clone());
        (!quantities.is_empty()).then_some(PairedComparison {
            name,
            cluster,
            load,
            quantities,
            base,
            copy,
            head,
        })
    };
    all.into_iter().filter_map(of_row).collect()
}

/// Returns the finding for a comparison that did not finish. It blocks if the head caused the failure.
fn unfinished_finding(spec: &PairedComparison, result: &PairedResult, policy: &Policy) -> Option<Finding> {
    let (verdict, effect) = match result.exit_code {
        EXIT_UNSAFE => (FindingVerdict::Unsafe, policy.safety.effect),
        EXIT_TOOL => (FindingVerdict::Missing, policy.ruling(Tier::Paired, &spec.name, "").effect),
        _ => (FindingVerdict::Inconclusive, VerdictEffect::Warn),
    };
    let reason = match result.failure.as_ref()? {
        ComparisonError::Base(reason) => format!("the base can't be run: {reason}"),
        ComparisonError::Head(reason) => format!("the head can't be run: {reason}"),
        error => error.to_string(),
    };
    Some(Finding { verdict, reason: Some(reason), ..Finding::about(&spec.name, effect) })
}
