//! The slow-downs, known findings and removals that a project accepts in a committed file. Each entry excuses only the findings
//! that it names.

mod removed;
mod slowdown;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use consensus_bench_data::escape::printable;
use consensus_bench_data::text;
use consensus_bench_run::suite::LIST_COMMAND;
use schemars::JsonSchema;
use serde::Deserialize;
use toml::Spanned;

use self::removed::Removed;
use self::slowdown::{Slowdown, entry_for, is_slowdown, quoted};
use consensus_bench_compare::policy::PolicyError;
use consensus_bench_compare::verdict::{
    Excuse, Fact, Finding, Omission, Tier, TierReport, TierStatus, VerdictEffect,
};

/// The path of the file within a workspace.
pub(crate) const FILE: &str = "ci/accepted.toml";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Tables {
    #[serde(default)]
    #[schemars(with = "Vec<Slowdown>")]
    slowdown: Vec<Spanned<Slowdown>>,
    #[serde(default)]
    #[schemars(with = "Vec<KnownFinding>")]
    finding: Vec<Spanned<KnownFinding>>,
    #[serde(default)]
    #[schemars(with = "Vec<Removed>")]
    removed: Vec<Spanned<Removed>>,
}

/// Accepted violations: those of some kinds, or that of one schedule.
#[derive(Deserialize, JsonSchema, PartialEq)]
#[serde(deny_unknown_fields)]
struct KnownFinding {
    protocol: String,
    /// The kinds that are accepted under every schedule. Once the base has the entry, its own failures say what is known.
    #[serde(default)]
    kinds: Vec<String>,
    /// The last part of the finding's row: a seed, or the name of a committed schedule.
    #[serde(default)]
    schedule: String,
    /// The violation of that schedule, as the report gives it.
    #[serde(default)]
    violation: String,
    reason: String,
}

/// The acceptances that are in force, each with its line number.
#[derive(Default)]
pub(crate) struct Acceptances {
    slowdowns: Vec<(usize, Slowdown)>,
    findings: Vec<(usize, KnownFinding)>,
    removals: Vec<(usize, Removed)>,
    /// The lines of the accepted kinds that the base has too.
    inherited: Vec<usize>,
    /// Notes on the entries that are no longer in force.
    pub(crate) notes: Vec<String>,
}

impl Acceptances {
    /// Reads a project's file. `of_base` is the base's version of the file, and `protocols` are all protocols of the
    /// suite.
    pub(crate) fn read(
        project: &Path,
        of_base: Option<&[u8]>,
        protocols: &[&str],
    ) -> Result<Acceptances, PolicyError> {
        let path = PathBuf::from(FILE);
        let text = match text::read(&project.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Acceptances::default()),
            text => text.map_err(|source| PolicyError::Unreadable { path: path.clone(), source })?,
        };
        let of_base = of_base.and_then(|bytes| text::decode(bytes.into()).ok());
        Acceptances::parse(&text, &of_base.unwrap_or_default(), protocols)
            .map_err(|reason| PolicyError::NotUnderstood { path, reason })
    }

    fn parse(text: &str, of_base: &str, protocols: &[&str]) -> Result<Acceptances, String> {
        let tables: Tables = text::parse(text)?;
        let mut spent = BTreeMap::<_, usize>::new();
        let before = toml::from_str::<Tables>(of_base).unwrap_or_default();
        for earlier in before.slowdown {
            *spent.entry(earlier.get_ref().grant()).or_default() += 1;
        }
        let lines = text::Lines::of(text);
        let line_of = |offset| lines.number_at(offset);
        let empty_reason =
            |line| format!("line {line}: the reason is empty; tell the reviewer why this is accepted");
        let check = |line: usize, protocol: &str, reason: &str| match (
            protocols.contains(&protocol),
            reason.trim(),
        ) {
            (false, _) => Err(format!(
                "line {line}: no protocol is called `{protocol}`; {}",
                text::offer(protocol, protocols.iter().copied(), LIST_COMMAND)
            )),
            (_, "") => Err(empty_reason(line)),
            _ => Ok(()),
        };
        let mut accepted = Acceptances::default();
        for table in tables.slowdown {
            let line = line_of(table.span().start);
            let one = table.into_inner();
            if let Some(left @ 1..) = spent.get_mut(&one.grant()) {
                *left -= 1;
                accepted.notes.push(format!(
                    "{FILE}, line {line}: this slow-down was accepted for an earlier change \
                    and no longer applies; remove it, or add another entry after it"
                ));
                continue;
            }
            check(line, &one.protocol, &one.reason)?;
            one.check().map_err(|reason| format!("line {line}: {reason}"))?;
            accepted.slowdowns.push((line, one));
        }
        for table in tables.finding {
            let line = line_of(table.span().start);
            let one = table.into_inner();
            check(line, &one.protocol, &one.reason)?;
            if one.kinds.is_empty() == (one.schedule.is_empty() || one.violation.is_empty()) {
                return Err(format!("line {line}: give either `kinds`, or both `schedule` and `violation`"));
            }
            let is_inherited = before
                .finding
                .iter()
                .any(|old| (&old.get_ref().protocol, &old.get_ref().kinds) == (&one.protocol, &one.kinds));
            if is_inherited && !one.kinds.is_empty() {
                accepted.inherited.push(line);
            }
            accepted.findings.push((line, one));
        }
        for table in tables.removed {
            let line = line_of(table.span().start);
            let one = table.into_inner();
            match (&one.benchmark, protocols.contains(&one.protocol.as_str())) {
                (None, true) => {
                    return Err(format!(
                        "line {line}: `{}` is not removed; name a `benchmark`, or delete the entry",
                        one.protocol
                    ));
                }
                _ if one.reason.trim().is_empty() => return Err(empty_reason(line)),
                _ => accepted.removals.push((line, one)),
            }
        }
        Ok(accepted)
    }

    /// Drops the accepted kinds that the base has too, for a gate that compares the failures of both sides. They would otherwise
    /// hide that more seeds fail.
    pub(crate) fn leave_kinds_to_base(&mut self) {
        self.findings.retain(|(line, _)| !self.inherited.contains(line));
    }

    /// Returns the protocols whose removal is accepted.
    pub(crate) fn removed_protocols(&self) -> impl Iterator<Item = &String> {
        self.removals.iter().filter(|(_, one)| one.benchmark.is_none()).map(|(_, one)| &one.protocol)
    }

    /// Returns the line and the reason of the acceptance that excuses a finding.
    pub(crate) fn excuse_for(&self, tier: Tier, finding: &Finding) -> Option<(usize, &str)> {
        match (tier, &finding.fact) {
            _ if finding.excuse.is_some() => None,
            (Tier::Safety, Fact::Violation(_)) => {
                let own = self.findings.iter().filter(|(_, known)| known.protocol == finding.row.protocol());
                let is_accepted = |kind: &String| own.clone().any(|(_, known)| known.kinds.contains(kind));
                let has_all_kinds = kinds_of(finding).iter().all(is_accepted);
                let known = own
                    .clone()
                    .find(|(_, known)| known.matches(finding) && (known.kinds.is_empty() || has_all_kinds));
                known.map(|(line, known)| (*line, known.reason.as_str()))
            }
            _ if is_slowdown(tier, finding) => {
                let found = self.slowdowns.iter().find(|(_, one)| one.covers(tier, finding));
                found.map(|(line, one)| (*line, one.reason.as_str()))
            }
            _ => {
                let removal = self.removals.iter().find(|(_, one)| one.covers(finding));
                removal.map(|(line, one)| (*line, one.reason.as_str()))
            }
        }
    }

    /// Marks the excused findings of a tier as declared, for the reviewer to decide. The tier fails if an acceptance
    /// matches nothing although its protocol was judged in full, according to `is_judged`.
    pub(crate) fn apply(&self, report: &mut TierReport, is_judged: impl Fn(&str) -> bool) {
        let unmatched =
            self.first_unmatched_line(report, is_judged).filter(|_| report.status == TierStatus::Ran);
        for finding in &mut report.findings {
            let Some((line, reason)) = self.excuse_for(report.tier, finding) else { continue };
            *finding = finding.clone().excused(Excuse::Accepted { file: FILE, line, reason: reason.into() });
        }
        if let Some(line) = unmatched {
            let reason =
                format!("{FILE}, line {line}: this acceptance matches nothing; correct it or remove it");
            report.status = TierStatus::Omitted(Omission::Error, reason);
        }
    }

    /// Returns notes on the entries that nearly match a finding that blocks, and the entries that would accept such
    /// findings. `protocols` are all protocols of the suite.
    pub(crate) fn advice(&self, tiers: &[TierReport], protocols: &[&str]) -> (Vec<String>, Option<String>) {
        let findings = tiers.iter().flat_map(|tier| tier.findings.iter().map(|found| (tier.tier, found)));
        let blocking = findings.clone().filter(|(_, found)| found.effect == VerdictEffect::Block);
        let gone = blocking.clone().filter(|(_, found)| found.fact == Fact::Removal);
        let mut entries = Vec::from_iter(
            gone.map(|(_, found)| removed::entry_for(found, protocols)).collect::<BTreeSet<_>>(),
        );
        let mut near = BTreeMap::new();
        let is_unused = |line: &usize| {
            !findings.clone().any(|(_, other)| matches!(other.excuse, Some(Excuse::Accepted { line: used, .. }) if used == *line))
        };
        for protocol in protocols {
            let own = blocking.clone().filter(|(_, found)| found.row.protocol() == *protocol);
            let violations: Vec<&Finding> =
                own.clone().map(|(_, found)| found).filter(|found| found.schedule().is_some()).collect();
            for (line, known) in
                self.findings.iter().filter(|(line, known)| known.protocol == *protocol && is_unused(line))
            {
                near.extend(violations.iter().find_map(|found| Some((*line, known.describe_miss(found)?))));
            }
            entries.extend(entry_for_kinds(protocol, &violations));
            let slower: Vec<_> = own.filter(|(tier, found)| is_slowdown(*tier, found)).collect();
            for (line, one) in self.slowdowns.iter().filter(|(_, one)| one.protocol == *protocol) {
                near.extend(slower.first().map(|(tier, found)| (*line, one.describe_miss(*tier, found))));
            }
            if !slower.is_empty() {
                let all: Vec<_> =
                    findings.clone().filter(|(_, found)| found.row.protocol() == *protocol).collect();
                entries.push(entry_for(protocol, &all));
            }
        }
        let near = near.into_iter().map(|(line, why)| format!("{FILE}, line {line} nearly matches: {why}"));
        (near.collect(), (!entries.is_empty()).then(|| entries.join("\n\n")))
    }

    fn first_unmatched_line(&self, report: &TierReport, is_judged: impl Fn(&str) -> bool) -> Option<usize> {
        let findings = || report.findings.iter();
        if report.tier == Tier::Safety {
            // A protocol's seeds stop at its first violation that is not accepted.
            let is_new = |found: &&Finding| self.excuse_for(Tier::Safety, found).is_none();
            let has_ended =
                |protocol: &str| findings().filter(is_new).any(|found| found.row.protocol() == protocol);
            let is_missed = |known: &KnownFinding| {
                !findings().any(|found| known.matches(found)) && !has_ended(&known.protocol)
            };
            let missed =
                self.findings.iter().find(|(_, known)| is_judged(&known.protocol) && is_missed(known));
            return missed.map(|(line, _)| *line);
        }
        // A timing near its tolerance regresses in one run and passes in the next, so any worsening is a match.
        let is_missed = |one: &Slowdown| !findings().any(|found| one.names(report.tier, found));
        let missed = self.slowdowns.iter().find(|(_, one)| {
            is_judged(&one.protocol) && one.first_tier() == Some(report.tier) && is_missed(one)
        });
        missed.map(|(line, _)| *line)
    }
}

impl KnownFinding {
    fn matches(&self, finding: &Finding) -> bool {
        let is_of_schedule =
            finding.row.detail().as_ref() == Some(&self.schedule) && self.has_violation_of(finding);
        finding.row.protocol() == self.protocol
            && (is_of_schedule || kinds_of(finding).iter().any(|kind| self.kinds.contains(kind)))
    }

    /// Describes how the entry of one schedule nearly matches a finding, if it does.
    fn describe_miss(&self, finding: &Finding) -> Option<String> {
        let key = match finding.row.detail().as_ref() == Some(&self.schedule) {
            true => "violation",
            false if self.has_violation_of(finding) => "schedule",
            false => return None,
        };
        Some(format!("its `{key}` differs from that of {}", finding.row))
    }

    /// Returns whether the violations are equal except for white space and the tier's name, which reports add.
    fn has_violation_of(&self, finding: &Finding) -> bool {
        let letters = |text: &str| {
            printable(text.trim_start_matches("safety: ")).split_whitespace().collect::<String>()
        };
        letters(violation_of(finding)) == letters(&self.violation)
    }
}

fn kinds_of(finding: &Finding) -> &[String] {
    finding.schedule().map_or(&[], |schedule| &schedule.kinds)
}

/// Returns the entry that accepts each kind of these violations once, or `None` if they have no kinds.
fn entry_for_kinds(protocol: &str, violations: &[&Finding]) -> Option<String> {
    let kinds: BTreeSet<String> =
        violations.iter().flat_map(|found| kinds_of(found)).map(|kind| quoted(kind)).collect();
    let kinds = Some(Vec::from_iter(kinds).join(", ")).filter(|kinds| !kinds.is_empty())?;
    Some(format!(
        "[[finding]]\nprotocol = {}\nkinds = [{kinds}]\nreason = \"a bug that is not fixed yet\"",
        quoted(protocol)
    ))
}

/// Returns the violation of a finding as an acceptance quotes it.
pub(crate) fn violation_of(finding: &Finding) -> &str {
    finding.reason.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use consensus_bench_compare::verdict::{Change, FailingSchedule, FindingVerdict};
    use consensus_bench_data::metric::Key;
    use consensus_bench_data::results::Better;

    use super::*;

    use consensus_bench_compare::verdict::Objection;

    const SLOWER: &str = "\n[[slowdown]]\nprotocol = 'a'\nmetrics = ['instructions_per_commit']\nup_to_percent = 10\nreason = 'checksums'\n";

    fn verdict(text: &str, of_base: &str, changes: &[(&str, &str, f64)]) -> Option<Objection> {
        judged(text, of_base, changes).0
    }

    /// Returns the verdict and the advice.
    fn judged(
        text: &str,
        of_base: &str,
        changes: &[(&str, &str, f64)],
    ) -> (Option<Objection>, (Vec<String>, Option<String>)) {
        let finding = |&(protocol, metric, head): &(&str, &str, f64)| {
            let change = Change::of(&Key::parse(&format!("{metric}_per_commit")))
                .judged(FindingVerdict::Regressed, [100.0, head]);
            Finding::new(format!("instructions/{protocol}"), Fact::Change(change), VerdictEffect::Block)
        };
        let mut report = TierReport {
            findings: changes.iter().map(finding).collect(),
            ..TierReport::new(Tier::Instructions)
        };
        let accepted = Acceptances::parse(text, of_base, &["a", "b"]).unwrap();
        accepted.apply(&mut report, |_| true);
        let tiers = [report];
        (Objection::of_tiers(&tiers).first().copied(), accepted.advice(&tiers, &["a", "b"]))
    }

    #[test]
    fn the_printed_entry_accepts_the_change_and_a_near_miss_is_named() {
        let changes =
            [("a", "instructions", 121.0), ("a", "allocations", 105.0), ("b", "instructions", 102.0)];
        let advice = judged(SLOWER, "", &changes[..1]).1;
        assert!(advice.0[0].contains(
            "line 2 nearly matches: it accepts 10 %, but instructions_per_commit got worse by 21.0 %"
        ));
        let advice = judged("", "", &changes).1;
        let pasted = advice.1.unwrap();
        assert_eq!(judged(&pasted, "", &changes), (None, (Vec::new(), None)));
    }

    fn counts(changes: &[(&str, &str, f64, Option<f64>)]) -> TierReport {
        let finding = |&(row, metric, base, head): &(&str, &str, f64, Option<f64>)| {
            let verdict = head.map_or(FindingVerdict::Missing, |_| FindingVerdict::Regressed);
            let change = Change {
                verdict,
                better: Better::Lower,
                base: Some(base),
                head,
                ..Change::of(&Key::parse(metric))
            };
            Finding::new(row, Fact::Change(change), VerdictEffect::Block)
        };
        TierReport { findings: changes.iter().map(finding).collect(), ..TierReport::new(Tier::Exact) }
    }

    fn passes(text: &str, mut report: TierReport) -> bool {
        Acceptances::parse(text, "", &["a"]).unwrap().apply(&mut report, |_| false);
        Objection::of_tiers(&[report]).is_empty()
    }

    #[test]
    fn the_printed_entry_has_four_lines_and_covers_each_metric_up_to_its_largest_loss() {
        let found = [
            ("idle/a", "total_messages", 100.0, Some(278.0)),
            ("idle/a", "total_flushes", 0.0, Some(40.0)),
            ("loss/a", "total_flushes", 1e4, Some(1.05e4)),
            ("my \"own\"/a:lease/seed=2", "held_heap_bytes", 100.0, None),
            ("cost/a", "lan_replicas_3_clients_1_messages_per_commit", 100.0, Some(110.0)),
        ];
        let pasted = Acceptances::default().advice(&[counts(&found)], &["a"]).1.unwrap();
        let limits = r#"{ counts = "11 %", held_heap_bytes = "gone", total_flushes = "6 % or 50", total_messages = "179 %" }"#;
        assert!(pasted.lines().count() == 4 && pasted.ends_with(limits), "{pasted}");
        assert!(passes(&pasted, counts(&found)));
        let others = [
            ("loss/a", "total_messages", 100.0, Some(290.0)),
            ("loss/a", "total_flushes", 100.0, Some(110.0)),
            ("idle/a", "total_flushes", 0.0, Some(51.0)),
            ("idle/a", "total_messages", 100.0, None),
            ("idle/a", "total_allocations", 100.0, Some(112.0)),
            ("idle/b", "total_messages", 100.0, Some(103.0)),
        ];
        for other in others.chunks(1) {
            assert!(!passes(&pasted, counts(other)), "{other:?}");
        }
        let error = Acceptances::parse(&pasted.replace("179 %", "inf %"), "", &["a"]).err().unwrap();
        assert!(error.contains("up_to.*.total_messages"), "{error}");
    }

    #[test]
    fn a_limit_of_one_benchmark_covers_no_other() {
        let entry = "[[slowdown]]\nprotocol = 'a'\nreason = 'why'\nup_to.idle = { total_messages = '9 %', total_flushes = '50' }";
        assert!(passes(
            entry,
            counts(&[
                ("idle/a", "total_messages", 100.0, Some(105.0)),
                ("idle/a", "total_flushes", 9.0, Some(40.0))
            ])
        ));
        assert!(!passes(entry, counts(&[("loss/a", "total_messages", 100.0, Some(105.0))])));
    }

    #[test]
    fn the_printed_entry_has_room_for_the_timings_that_the_loss_has_made_needless() {
        let timings = |findings| TierReport { findings, ..TierReport::new(Tier::Paired) };
        let loss = counts(&[("idle/a", "total_messages", 100.0, Some(130.0))]);
        let settled = timings(vec![Finding::omitted("others/a", Omission::Settled, "why")]);
        let pasted = Acceptances::default().advice(&[loss, settled], &["a"]).1.unwrap();
        let slower =
            |head| timings(counts(&[("over_tcp/a", "cpu_ns_per_commit", 100.0, Some(head))]).findings);
        assert!(passes(&pasted, slower(150.0)) && !passes(&pasted, slower(170.0)), "{pasted}");
    }

    fn violations(kinds_of_seeds: &[&[&str]]) -> TierReport {
        let finding = |(seed, kinds): (usize, &&[&str])| {
            let schedule = FailingSchedule {
                kinds: kinds.iter().map(ToString::to_string).collect(),
                ..FailingSchedule::default()
            };
            Finding::new(
                format!("safety/a/seed={seed}"),
                Fact::Violation(Some(schedule)),
                VerdictEffect::Block,
            )
        };
        TierReport {
            findings: kinds_of_seeds.iter().enumerate().map(finding).collect(),
            ..TierReport::new(Tier::Safety)
        }
    }

    #[test]
    fn the_printed_entry_accepts_each_kind_of_failure_once_and_no_other_kind() {
        let found = || violations(&[&["agreement"][..], &["liveness"]].repeat(500));
        let pasted = Acceptances::default().advice(&[found()], &["a"]).1.unwrap();
        assert!(pasted.lines().count() == 4 && passes(&pasted, found()), "{pasted}");
        assert!(
            !passes(&pasted, violations(&[&["durability"]]))
                && !passes(&pasted, violations(&[&["agreement", "durability"]]))
        );
    }

    #[test]
    fn accepted_kinds_give_way_to_the_failures_of_a_base_that_has_them() {
        let entry = "[[finding]]\nprotocol = 'a'\nkinds = ['agreement']\nreason = 'why'";
        let excuses = |of_base: &str| {
            let mut accepted = Acceptances::parse(entry, of_base, &["a"]).unwrap();
            accepted.leave_kinds_to_base();
            accepted.excuse_for(Tier::Safety, &violations(&[&["agreement"]]).findings[0]).is_some()
        };
        assert!(excuses("") && !excuses(entry));
    }

    #[test]
    fn the_printed_entry_accepts_what_is_gone_and_no_failure() {
        let judged = |text: &str, row: &str, fact| {
            let finding = Finding::new(row, fact, VerdictEffect::Block);
            let mut tiers = [TierReport { findings: vec![finding], ..TierReport::new(Tier::Exact) }];
            let accepted = Acceptances::parse(text, "", &["a"]).unwrap();
            accepted.apply(&mut tiers[0], |_| true);
            (Objection::of_tiers(&tiers).first().copied(), accepted.advice(&tiers, &["a"]).1)
        };
        for row in ["paths/old", "snapshot/a"] {
            let entry = judged("", row, Fact::Removal).1.unwrap();
            assert_eq!(judged(&entry, row, Fact::Removal), (None, None));
            assert_eq!(judged(&entry, row, Fact::Failure).0, Some(Objection::Failure));
            assert_eq!(judged(&entry, "idle/a", Fact::Removal).0, Some(Objection::Absence));
        }
        let error =
            Acceptances::parse("[[removed]]\nprotocol = 'a'\nreason = 'why'", "", &["a"]).err().unwrap();
        assert!(error.starts_with("line 1: `a` is not removed"), "{error}");
    }

    #[test]
    fn an_entry_that_an_earlier_release_printed_is_read() {
        let printed = SLOWER.replace("['", "['counts', '").replace("10", "inf");
        assert_eq!(verdict(&printed, "", &[("a", "instructions", 300.0)]), None);
    }

    #[test]
    fn a_slowdown_excuses_only_its_protocol_metric_size_and_change() {
        let accepted = ("a", "instructions", 109.0);
        assert_eq!(verdict(SLOWER, "", &[accepted]), None);
        for other in [("b", "instructions", 105.0), ("a", "allocations", 105.0), ("a", "instructions", 111.0)]
        {
            assert_eq!(verdict(SLOWER, "", &[accepted, other]), Some(Objection::Loss), "{other:?}");
        }
        assert_eq!(verdict(SLOWER, SLOWER, &[accepted]), Some(Objection::Loss), "the base has it");
        let reworded = SLOWER.replace("checksums", "Checksums.");
        assert_eq!(verdict(&reworded, SLOWER, &[accepted]), Some(Objection::Loss), "only its reason is new");
        assert_eq!(verdict(&SLOWER.repeat(2), SLOWER, &[accepted]), None, "a second entry");
        assert_eq!(verdict(SLOWER, SLOWER, &[]), None);
        assert_eq!(verdict(SLOWER, "", &[]), Some(Objection::Unfinished), "it matches nothing");
    }

    #[test]
    fn entries_are_not_compared_in_pairs() {
        let entry = |number| SLOWER.replace("= 10", &format!("= 1{number:05}"));
        let [text, of_base] =
            [0..10_000, 9_999..20_000].map(|numbers| numbers.map(entry).collect::<String>());
        let accepted = Acceptances::parse(&text, &of_base, &["a"]).unwrap();
        assert_eq!((accepted.slowdowns.len(), accepted.notes.len()), (9_999, 1));
        assert!(accepted.notes[0].contains("line 59996: "), "{:?}", accepted.notes);
    }

    #[test]
    fn a_mistake_is_refused_with_its_line() {
        for (right, wrong, words) in [
            ("'checksums'", "' '", "the reason is empty"),
            ("reason = 'checksums'", "", "missing field `reason`"),
            ("'a'", "'*'", "no protocol is called `*`"),
            ("instructions_per", "messages_per", "`metrics` must list some of"),
            ("10", "inf", "expected a number above 0"),
        ] {
            let error = Acceptances::parse(&SLOWER.replace(right, wrong), "", &["a"]).err().unwrap();
            assert!(error.starts_with("line 2") && error.contains(words), "{error}");
        }
    }
}
