//! The paired measurements that a newly started in-memory cluster can't provide: the CPU time over TCP, the CPU time
//! with a log, and a long life.

use std::cmp::Ordering;
use std::time::Instant;

use consensus_bench_data::child::{QUICK, ask};
use consensus_bench_data::exit::{EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_data::plan::Lifespan;
use consensus_bench_data::results::Better;
use consensus_bench_data::scenario::{Scenario, USUAL_SEED};
use consensus_bench_data::summary::FLUSHES;
use consensus_bench_run::place::{is_program, is_server};
use consensus_bench_run::suite::Registration;
use protocol_core::Order;

use super::judging::finding_of;
use crate::gate::sides::Built;
use crate::pair::{
    GOSSIP_TIMING, Match, MatchLoad, MatchPlan, Played, Player, Quantity, SATURATING_CLIENTS, causes_of,
    play, sockets_and_log,
};
use crate::part::Part;
use crate::policy::Policy;
use crate::report::{Effect, Finding, FindingVerdict, Tier};

const OVER_TCP: &str = "over_tcp";
const WITH_LOG: &str = "with_log";
const LONG_LIFE: &str = "long_life";
/// The time limit of a life, as a multiple of a block's length.
const BLOCKS_PER_LIFE: f64 = 80.0;
/// The client timeout for gossip, which may lose an update.
const GOSSIP_TIMEOUT_MS: f64 = 300.0;
/// The most findings whose causes are profiled.
const MOST_PROFILED: usize = 4;

/// Returns the rows and metrics of a protocol, as rules of the policy name them.
pub(in crate::gate) fn names_of(protocol: &str) -> Vec<(String, &'static str)> {
    let of_lives = Quantity::OF_LIVES.map(|quantity| (LONG_LIFE, quantity));
    let all = [(OVER_TCP, Quantity::CPU), (WITH_LOG, Quantity::CPU)].into_iter().chain(of_lives);
    all.map(|(scenario, quantity)| (format!("{scenario}/{protocol}"), quantity.metric)).collect()
}

/// Judges the libraries among these protocols, and returns the findings with notes on their limits. Rounds that only
/// narrow an interval stop at `until`.
pub(super) fn judge(
    protocols: &[&Registration],
    built: &Built,
    policy: &Policy,
    until: Instant,
    progress: &impl Fn(&str),
) -> (Vec<Finding>, Vec<String>) {
    let libraries = protocols.iter().filter(|one| !is_server(&*one.protocol) && !is_program(&*one.protocol));
    let matches = Vec::from_iter(libraries.flat_map(|one| matches_of(one, built, policy)));
    let plan = MatchPlan::new(policy.paired.clone(), USUAL_SEED)
        .within(until.saturating_duration_since(Instant::now()), &matches);
    let (mut findings, mut notes, mut profiled) = (Vec::new(), Vec::new(), 0);
    for (of, played) in matches.iter().zip(play(&matches, &plan, progress)) {
        notes.extend(played.caveat.iter().map(|caveat| format!("{}: {caveat}", of.name)));
        findings.extend(not_judged(of, &played, policy));
        for quantity in &of.quantities {
            let Some(&judged) = played.metrics.get(quantity.metric) else { continue };
            let mut finding = finding_of(
                policy,
                &of.name,
                quantity,
                Some(judged),
                played.medians.get(quantity.metric).copied(),
            );
            if judged.verdict == FindingVerdict::Inconclusive {
                finding.effect = Effect::Warn;
            } else if judged.verdict == FindingVerdict::Regressed && profiled < MOST_PROFILED {
                progress(&format!("paired/{}: profiles", of.name));
                finding.reason = Some(causes_of(of, quantity, &played, &built.head).join("; "))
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
pub(in crate::gate) fn flushes(protocol: &str, built: &Built, policy: &Policy) -> Option<Finding> {
    let row = format!("{WITH_LOG}/{protocol}");
    let effect =
        Some(policy.ruling(Tier::Paired, &row, FLUSHES).effect).filter(|effect| *effect != Effect::Ignore)?;
    let count =
        |program| ask::<Option<f64>>(program, &Part::Flushes { protocol: protocol.into() }, QUICK).ok()?;
    let (base, head) = (count(&built.base)?, count(&built.head)?);
    let verdict = match head.total_cmp(&base) {
        Ordering::Greater => FindingVerdict::Regressed,
        Ordering::Less => FindingVerdict::Improved,
        Ordering::Equal => FindingVerdict::Passed,
    };
    let (metric, unit, better) = (FLUSHES.into(), "1".into(), Better::Lower);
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

/// Returns the matches of a library, named after their rows. Quantities that the policy ignores are omitted.
fn matches_of(one: &Registration, built: &Built, policy: &Policy) -> Vec<Match> {
    let descriptor = one.protocol.descriptor();
    let cluster = Scenario { replicas: descriptor.size_for(3), ..Scenario::named("gate") };
    let [over_tcp, with_log] = sockets_and_log(&match descriptor.order {
        Order::Set => {
            Scenario { timing: Some(GOSSIP_TIMING), timeout_ms: GOSSIP_TIMEOUT_MS, ..cluster.clone() }
        }
        _ => cluster.clone(),
    });
    let (saturated, limit_s) =
        (MatchLoad::Saturated(SATURATING_CLIENTS), BLOCKS_PER_LIFE * policy.paired.block_ms / 1e3);
    let all = [
        (OVER_TCP, over_tcp, saturated, &[Quantity::CPU][..]),
        (WITH_LOG, with_log, saturated, &[Quantity::CPU]),
        (LONG_LIFE, cluster, MatchLoad::Life(Lifespan { commands: None, limit_s }), &Quantity::OF_LIVES),
    ];
    let player = |program| Player { program, protocol: one.name.clone(), settings: one.settings.clone() };
    let of_row = |(scenario, cluster, load, quantities): (&str, Scenario, MatchLoad, &[Quantity])| {
        let name = format!("{scenario}/{}", one.name);
        let ruled = |quantity: &Quantity| {
            let ruling = policy.ruling(Tier::Paired, &name, quantity.metric);
            // The tier's default tolerance is meant for timings, and must not loosen the tolerance for memory.
            let is_usual = ruling.tolerance == policy.paired.tolerance && quantity.tolerance > 0.0;
            (ruling.effect != Effect::Ignore)
                .then(|| quantity.tolerating(if is_usual { 0.0 } else { ruling.tolerance }))
        };
        let quantities = Vec::from_iter(quantities.iter().filter_map(ruled));
        let (old, new, copy) = (player(built.base.clone()), player(built.head.clone()), built.copy.clone());
        (!quantities.is_empty()).then_some(Match { name, cluster, load, quantities, old, copy, new })
    };
    all.into_iter().filter_map(of_row).collect()
}

/// Returns the finding for a match that did not finish. It blocks if the head caused the failure.
fn not_judged(of: &Match, played: &Played, policy: &Policy) -> Option<Finding> {
    let (verdict, effect) = match played.exit_code {
        EXIT_UNSAFE => (FindingVerdict::Unsafe, policy.safety.effect),
        EXIT_TOOL => (FindingVerdict::Missing, policy.ruling(Tier::Paired, &of.name, "").effect),
        _ => (FindingVerdict::Inconclusive, Effect::Warn),
    };
    let reason = played.why_not.as_ref()?.replacen("A can't", "the base can't", 1).replacen(
        "B can't",
        "the head can't",
        1,
    );
    Some(Finding { verdict, reason: Some(reason), ..Finding::about(&of.name, effect) })
}
