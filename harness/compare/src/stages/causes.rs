//! Chooses the regressions whose causes are worth a profile.

use std::collections::BTreeMap;

use crate::observer::Regression;
use crate::timings::workloads::Surveyed;
use consensus_bench_data::metric::WORKLOAD_COUNTS;
use consensus_bench_data::metric::{CPU_NS_PER_COMMIT, RESPONSE_NS_P50, RESPONSE_NS_P99, THROUGHPUT_PER_S};

use crate::findings::Findings;
use crate::pairing::{Host, Pairing};
use crate::verdict::{Explanation, Finding, Omission, RowName, Tier};

/// The most timings that are profiled.
const MAX_TIMINGS: usize = 12;

/// A regression that can be profiled, with the place of its finding.
pub(crate) struct Candidate<'a> {
    pub(crate) pairing: usize,
    pub(crate) tier: Tier,
    pub(crate) finding: usize,
    pub(crate) regression: Regression<'a>,
}

/// Returns the regressions of the counts of the pairing with this index.
pub(crate) fn of_counts<'a>(
    index: usize,
    pairing: &'a Pairing,
    surveyed: &'a [Surveyed],
    found: &Findings,
) -> Vec<Candidate<'a>> {
    // A profile of a replica program would show only the harness.
    if pairing.host != Host::Library || pairing.head_here.is_some() {
        return Vec::new();
    }
    let regressed = found.counts.findings.iter().enumerate().filter(|(_, one)| one.is_loss());
    let candidates = regressed.filter_map(|(place, finding)| {
        let one = surveyed.iter().find(|one| finding.row == pairing.row(one.workload.name()))?;
        let key = WORKLOAD_COUNTS.iter().copied().find(|key| finding.is_on(key))?;
        let values = one.values_that_show(key.name(), finding.change()?.head? - finding.change()?.base?)?;
        let regression = Regression::Count { workload: &one.workload, key, values };
        Some(Candidate { pairing: index, tier: Tier::Exact, finding: place, regression })
    });
    candidates.collect()
}

/// Adds the causes that `profile` returns for the largest regressions. Each metric of each protocol gets a first
/// profile before any gets a second.
pub(crate) fn add_causes(
    candidates: Vec<Candidate<'_>>,
    pairings: &[Pairing],
    found: &mut [Findings],
    profile: impl Fn(&Pairing, &str, Regression<'_>) -> Explanation,
) {
    let mut sized: Vec<_> = candidates
        .into_iter()
        .map(|one| (found[one.pairing].of_tier(one.tier).findings[one.finding].clone(), one))
        .collect();
    sized.sort_by(|a, b| b.0.size().total_cmp(&a.0.size()));
    let mut seen = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::new();
    for (finding, one) in &sized {
        let rank = seen.entry((&pairings[one.pairing].name, finding.metric())).or_default();
        *rank += 1;
        ranked.push((*rank, one));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    // A comparison that a loss has ended needs its function only once.
    ranked.retain(|(rank, one)| *rank == 1 || !is_settled(&found[one.pairing]));
    let counts = ranked.iter().filter(|(rank, one)| one.tier == Tier::Exact && *rank == 1);
    let timings = ranked.iter().filter(|(_, one)| one.tier == Tier::Paired);
    for (_, one) in counts.chain(timings.take(MAX_TIMINGS)) {
        let finding = &mut found[one.pairing].of_tier(one.tier).findings[one.finding];
        let explanation = profile(&pairings[one.pairing], &finding.row, one.regression);
        finding.change_mut().into_iter().for_each(|change| change.explanation = explanation.clone());
    }
    found.iter_mut().for_each(|found| blame_followers(&mut found.timings.findings));
}

fn is_settled(found: &Findings) -> bool {
    found.timings.findings.iter().any(|finding| finding.omission() == Some(Omission::Settled))
}

/// Gives a loss of throughput or response time the function behind the CPU time of its own row, from which it follows.
fn blame_followers(timings: &mut [Finding]) {
    let of_cpu = timings.iter().filter(|finding| finding.is_on(CPU_NS_PER_COMMIT));
    let functions: BTreeMap<RowName, String> =
        of_cpu.filter_map(|one| Some((one.row.clone(), one.function()?.into()))).collect();
    for finding in timings.iter_mut().filter(|finding| finding.is_loss()) {
        let follows =
            [THROUGHPUT_PER_S, RESPONSE_NS_P50, RESPONSE_NS_P99].iter().any(|key| finding.is_on(key));
        let function = functions.get(&finding.row).cloned();
        if let Some(change) = finding.change_mut().filter(|_| follows) {
            change.explanation.function = function;
        }
    }
}
