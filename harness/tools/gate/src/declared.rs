//! Keeps a change from excusing itself unseen. A change that edits the policy is judged under the base's policy too, and
//! what only its own policy lets pass is reported as declared. So are the edits themselves, because some of them keep a
//! measurement from being made.

use std::collections::BTreeSet;

use consensus_bench_compare::timings::BlockQuantity;
use consensus_bench_data::text;
use toml::Value;

use crate::commits::Commits;
use crate::options::GateOptions;

use consensus_bench_compare::policy::{Policy, with_tolerance_of_row};
use consensus_bench_compare::verdict::{
    Excuse, Fact, Finding, FindingVerdict, Objection, Omission, Tier, TierReport, TierStatus, VerdictEffect,
};

/// The most edits of one file that are listed.
const MAX_LISTED_EDITS: usize = 8;

/// Returns the options with a policy that is as strict as that of either side. The sides can't be built from a working
/// tree with changes, so that is judged under its own policy.
pub(crate) fn under_both_policies(commits: &Commits, options: &GateOptions) -> GateOptions {
    let of_base = commits.both_if_clean().and_then(|(base, _)| base.policy.as_ref());
    let policy = of_base.map_or_else(|| options.policy.clone(), |base| options.policy.stricter_with(base));
    GateOptions { policy, ..options.clone() }
}

/// Marks the findings as declared that block under `strict` but not under `own`, the policy of the change.
pub(crate) fn excuse(mut report: TierReport, strict: &Policy, own: &Policy) -> TierReport {
    let tier = report.tier;
    for finding in report.findings.iter_mut().filter(|_| strict != own) {
        let objection = Objection::of_finding(finding).filter(|one| *one != Objection::Inconclusive);
        let blocks = finding.effect == VerdictEffect::Block && objection.is_some();
        if let Some(edit) = blocks.then(|| excusing_edit(tier, finding, own)).flatten() {
            *finding = finding
                .clone()
                .excused(Excuse::Declared(format!("it passes only because the change's policy {edit}")));
        }
    }
    match &report.status {
        TierStatus::Omitted(omission, reason) if !omission.is_excused() && !own.runs(tier) => {
            let reason = format!(
                "the change's policy ignores this whole tier, and under the base's it fails: {reason}"
            );
            TierReport {
                findings: report.findings,
                ..TierReport::new(tier).omitted(Omission::TurnedOff, reason)
            }
        }
        _ => report,
    }
}

/// Describes how a policy lets a finding pass, or returns `None` if it does not.
fn excusing_edit(tier: Tier, finding: &Finding, own: &Policy) -> Option<String> {
    let ruling = own.ruling(tier, &finding.row, finding.metric_name());
    let is_of_safety = tier == Tier::Safety || finding.harm().is_some();
    if (if is_of_safety { own.safety.effect } else { ruling.effect }) != VerdictEffect::Block {
        return Some("does not block it".into());
    }
    let change = finding.change()?;
    if tier == Tier::Targets {
        let value = change.head?;
        let is_met = ruling.at_most.is_none_or(|most| value <= most)
            && ruling.at_least.is_none_or(|least| value >= least);
        return (is_met && change.verdict == FindingVerdict::Regressed).then(|| "has a looser target".into());
    }
    let timed = BlockQuantity::LIFE_QUANTITIES
        .into_iter()
        .find(|one| finding.is_on(one.metric) && tier == Tier::Paired);
    let tolerance = match change.verdict {
        FindingVerdict::Changed => {
            own.record_rule(tier, &finding.row, finding.metric_name(), change.better).tolerance
        }
        _ => timed.map_or(ruling.tolerance, |one| with_tolerance_of_row(one, own, &finding.row).tolerance),
    };
    let [before, now] = [change.tolerance, tolerance].map(|share| (share * 1e6).round() / 1e4);
    (tolerance > change.tolerance && finding.worsening()?.abs() <= tolerance)
        .then(|| format!("raises the tolerance from {before} % to {now} %"))
}

/// Returns a declared finding for each edit of the policy and its scenario files, and for the committed schedules that the
/// change edits or removes.
pub(crate) fn edits(commits: &Commits, options: &GateOptions) -> Vec<Finding> {
    let Some((base, head)) = commits.both() else { return Vec::new() };
    let mut findings = Vec::new();
    let mut declare = |kind: &str, edits: Vec<String>| {
        let more = edits.len().checked_sub(MAX_LISTED_EDITS + 1).map(|more| format!("and {} more", more + 1));
        let listed = edits.into_iter().take(MAX_LISTED_EDITS).chain(more).collect::<Vec<_>>().join(", ");
        let finding = Finding::new(format!("edited/{kind}"), Fact::Edit, VerdictEffect::Warn);
        findings
            .extend((!listed.is_empty()).then(|| finding.because(format!("{listed}: the reviewer decides"))));
    };
    if let Some(before) = &base.policy {
        let [before, now] = [before, &options.policy].map(|policy| Value::try_from(policy).ok());
        declare("policy", differences("", before.as_ref(), now.as_ref()));
    }
    let of_file = |path: std::path::PathBuf| {
        let parse = |bytes: Vec<u8>| text::decode(bytes).ok()?.parse().ok().map(Value::Table);
        let before = parse(
            head.repository.file_at(&base.commit, &head.repository.place_of(&path).to_string_lossy())?,
        )?;
        Some(differences("", Some(&before), parse(std::fs::read(path).ok()?).as_ref()))
    };
    declare("scenarios", options.policy.scenario_files().filter_map(of_file).flatten().collect());
    let folder = head.path_of("ci/schedules/");
    let schedules =
        base.changed_files.iter().filter(|file| file.starts_with(&folder) && file.ends_with(".schedule"));
    declare(
        "schedules",
        schedules.filter(|file| head.repository.file_at(&base.commit, file).is_some()).cloned().collect(),
    );
    findings
}

/// Describes each value below `key` that differs. Entries of a list are matched by their `name`, if they have one.
fn differences(key: &str, before: Option<&Value>, now: Option<&Value>) -> Vec<String> {
    let below = |name: &str| if key.is_empty() { name.to_string() } else { format!("{key}.{name}") };
    let by_name = |list: &[Value]| {
        let named = |entry: &Value| Some((entry.get("name")?.as_str()?.to_string(), entry.clone()));
        list.iter().map(named).collect::<Option<toml::Table>>().map(Value::Table)
    };
    match (before, now) {
        _ if before == now => Vec::new(),
        (Some(Value::Table(before)), Some(Value::Table(now))) => {
            let names: BTreeSet<_> = before.keys().chain(now.keys()).collect();
            names
                .into_iter()
                .flat_map(|name| differences(&below(name), before.get(name), now.get(name)))
                .collect()
        }
        (Some(Value::Array(before)), Some(Value::Array(now))) => match by_name(before).zip(by_name(now)) {
            Some((before, now)) => differences(key, Some(&before), Some(&now)),
            None => {
                let [before, now] =
                    [before, now].map(|list| list.iter().map(Value::to_string).collect::<BTreeSet<_>>());
                let removed = before.difference(&now).map(|entry| format!("{key} loses {entry}"));
                let mut edits: Vec<_> = removed
                    .chain(now.difference(&before).map(|entry| format!("{key} gains {entry}")))
                    .collect();
                edits.extend(edits.is_empty().then(|| format!("{key} is reordered")));
                edits
            }
        },
        (Some(before), Some(now)) => vec![format!("{key} {before} → {now}")],
        (None, Some(now)) if !now.is_table() => vec![format!("{key} is set to {now}")],
        _ => vec![format!("{key} is {}", if now.is_some() { "added" } else { "removed" })],
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_compare::verdict::Change;
    use consensus_bench_data::metric::Key;

    use super::*;

    fn policy(text: &str) -> Policy {
        Policy::parse("policy.toml".as_ref(), text).unwrap()
    }

    #[test]
    fn only_what_the_edited_policy_lets_pass_is_declared() {
        let judged = |tier, metric: &str, head, own: &str| {
            let own = policy(own);
            let row = "long_life/a";
            let strict = own.stricter_with(&policy(""));
            assert!(strict.runs(tier));
            let ruling = strict.ruling(tier, row, metric);
            let change = Change::of(&Key::parse(metric)).judged(FindingVerdict::Regressed, [100.0, head]);
            let finding = Finding::new(
                row,
                Fact::Change(Change { tolerance: ruling.tolerance, ..change }),
                ruling.effect,
            );
            excuse(TierReport { findings: vec![finding], ..TierReport::new(tier) }, &strict, &own)
                .findings
                .remove(0)
                .details()
        };
        let of = |head, own| judged(Tier::Instructions, "instructions_per_commit", head, own);
        let raised = of(121.0, "instructions.tolerance = 0.5").unwrap();
        assert!(raised.contains("raises the tolerance from 0.75 % to 50 %"), "{raised}");
        assert!(of(121.0, "instructions.effect = 'ignore'").unwrap().contains("does not block it"));
        assert_eq!(
            [of(151.0, "instructions.tolerance = 0.5"), of(121.0, "exact.tolerance = 0.5")],
            [None, None]
        );
        assert_eq!(judged(Tier::Paired, "settled_heap_bytes", 110.0, "paired.tolerance = 0.5"), None);
    }

    #[test]
    fn edits_are_listed_with_both_values() {
        let of = |before: &str, now: &str| {
            let [before, now] = [before, now].map(|text| Value::Table(text.parse().unwrap()));
            differences("", Some(&before), Some(&now))
        };
        assert_eq!(
            of(
                "safety.schedules = 100\nexact.scenarios = ['cost', 'wan']",
                "safety.schedules = 2\nexact.scenarios = ['cost']"
            ),
            ["exact.scenarios loses \"wan\"", "safety.schedules 100 → 2"]
        );
        assert_eq!(
            of(
                "scenario = [{ name = 'a', seed = 1 }, { name = 'b' }]",
                "scenario = [{ name = 'a', seed = 2 }]"
            ),
            ["scenario.a.seed 1 → 2", "scenario.b is removed"]
        );
    }
}
