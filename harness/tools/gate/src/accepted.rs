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
use self::slowdown::{Slowdown, entry_for, is_slowdown};
use consensus_bench_compare::policy::PolicyError;
use consensus_bench_compare::verdict::{
    Entry, Excuse, Finding, FindingVerdict, Tier, TierReport, TierStatus, Topic, VerdictEffect, worsening_of,
};

/// The path of the file within a workspace.
pub(crate) const FILE: &str = "ci/accepted.toml";
/// The most violations for which an entry is printed.
const MAX_PRINTED_FINDINGS: usize = 3;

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

/// An accepted violation. It applies until it is removed from the file.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct KnownFinding {
    protocol: String,
    /// The last part of the finding's row: a seed, or the name of a committed schedule.
    schedule: String,
    /// The violation as the report gives it.
    violation: String,
    reason: String,
}

/// The acceptances that are in force, each with its line number.
#[derive(Default)]
pub(crate) struct Acceptances {
    slowdowns: Vec<(usize, Slowdown)>,
    findings: Vec<(usize, KnownFinding)>,
    removals: Vec<(usize, Removed)>,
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
        for earlier in toml::from_str::<Tables>(of_base).unwrap_or_default().slowdown {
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

    /// Returns the protocols whose removal is accepted.
    pub(crate) fn removed_protocols(&self) -> impl Iterator<Item = &String> {
        self.removals.iter().filter(|(_, one)| one.benchmark.is_none()).map(|(_, one)| &one.protocol)
    }

    /// Returns the line and the reason of the acceptance that excuses a finding.
    pub(crate) fn excuse_for(&self, tier: Tier, finding: &Finding) -> Option<(usize, &str)> {
        match (tier, finding.verdict) {
            (Tier::Safety, FindingVerdict::Unsafe) => {
                let known = self.findings.iter().find(|(_, known)| known.matches(finding));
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
            finding.excuse_with(Excuse::Accepted { file: FILE, line, reason: reason.into() });
        }
        if let Some(line) = unmatched {
            let reason =
                format!("{FILE}, line {line}: this acceptance matches nothing; correct it or remove it");
            report.status = TierStatus::Failed { reason, of_baseline: false };
        }
    }

    /// Returns notes on the entries that nearly match a finding that blocks, and the entries that would accept such
    /// findings. `protocols` are all protocols of the suite.
    pub(crate) fn advice(&self, tiers: &[TierReport], protocols: &[&str]) -> (Vec<String>, Option<Entry>) {
        let findings = tiers.iter().flat_map(|tier| tier.findings.iter().map(|found| (tier.tier, found)));
        let gone = findings
            .clone()
            .filter(|(_, found)| found.effect == VerdictEffect::Block && found.topic == Topic::Removal);
        let removals: BTreeSet<String> =
            gone.map(|(_, found)| removed::entry_for(found, protocols)).collect();
        let blocking = findings.filter(|(_, found)| {
            found.effect == VerdictEffect::Block && protocols.contains(&found.row.protocol())
        });
        let violations = blocking
            .clone()
            .filter(|(tier, found)| (*tier, found.verdict) == (Tier::Safety, FindingVerdict::Unsafe));
        let mut near = BTreeMap::new();
        let mut entries: Vec<String> = removals.into_iter().collect();
        let quoted = |text: &str| toml::Value::from(printable(text)).to_string();
        // Entries for some of many failing schedules would not let the change pass.
        let are_few = violations.clone().count() <= MAX_PRINTED_FINDINGS;
        let mut has_seed = false;
        for (_, found) in violations.filter(|_| are_few) {
            let protocol = found.row.protocol();
            let schedule = found.row.detail().unwrap_or_default();
            has_seed |= schedule.contains("seed=");
            let is_unused = |line: &usize| {
                let mut excuses =
                    tiers.iter().flat_map(|tier| &tier.findings).flat_map(|other| &other.excuse);
                !excuses.any(|excuse| matches!(excuse, Excuse::Accepted { line: used, .. } if used == line))
            };
            for (line, known) in
                self.findings.iter().filter(|(line, known)| known.protocol == protocol && is_unused(line))
            {
                let key = (known.schedule == schedule)
                    .then_some("violation")
                    .or(known.has_violation_of(found).then_some("schedule"));
                near.extend(
                    key.map(|key| (*line, format!("its `{key}` differs from that of {}", found.row))),
                );
            }
            let [protocol, schedule, violation] = [protocol, schedule, violation_of(found)].map(quoted);
            entries.push(format!("[[finding]]\nprotocol = {protocol}\nschedule = {schedule}\nviolation = {violation}\nreason = \"\""));
        }
        let mut slower = BTreeMap::<&str, Vec<(Tier, &Finding)>>::new();
        for (tier, found) in blocking.filter(|(tier, found)| is_slowdown(*tier, found)) {
            for (line, one) in self.slowdowns.iter().filter(|(_, one)| one.protocol == found.row.protocol()) {
                near.insert(*line, one.describe_miss(tier, found));
            }
            slower.entry(found.row.protocol()).or_default().push((tier, found));
        }
        for (protocol, mut found) in slower {
            // A timing that is worse by about its tolerance may block in the next run.
            let timings =
                tiers.iter().filter(|tier| tier.tier == Tier::Paired).flat_map(|tier| &tier.findings);
            let undecided = timings.filter(|one| {
                let is_worse = worsening_of(one) > Some(0.0)
                    && one.shift.is_some_and(|shift| shift.lower * shift.upper > 0.0);
                one.verdict == FindingVerdict::Inconclusive && one.row.protocol() == protocol && is_worse
            });
            found.extend(undecided.map(|one| (Tier::Paired, one)));
            entries.push(entry_for(protocol, &found));
        }
        // A protocol's seeds stop at its first violation that is not accepted.
        let rest = if has_seed { " and go on to the later seeds, which may fail too" } else { "" };
        let to_paste = (!entries.is_empty()).then(|| Entry {
            purpose: format!("to accept this{rest}, add to {FILE}, and give the reason"),
            text: entries.join("\n\n"),
        });
        let near = near.into_iter().map(|(line, why)| format!("{FILE}, line {line} nearly matches: {why}"));
        (near.collect(), to_paste)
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
        finding.row == format!("safety/{}/{}", self.protocol, self.schedule) && self.has_violation_of(finding)
    }

    /// Returns whether the violations are equal except for white space and the tier's name, which reports add.
    fn has_violation_of(&self, finding: &Finding) -> bool {
        let letters = |text: &str| {
            printable(text.trim_start_matches("safety: ")).split_whitespace().collect::<String>()
        };
        letters(violation_of(finding)) == letters(&self.violation)
    }
}

/// Returns the violation of a finding as an acceptance quotes it.
pub(crate) fn violation_of(finding: &Finding) -> &str {
    finding.reason.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric::Key;
    use consensus_bench_data::results::Better;

    use super::*;
    use crate::tiers::empty_report;
    use consensus_bench_compare::verdict::{GateVerdict, gate_verdict};

    const SLOWER: &str = "\n[[slowdown]]\nprotocol = 'a'\nmetrics = ['instructions_per_commit']\nup_to_percent = 10\nreason = 'checksums'\n";

    fn verdict(text: &str, of_base: &str, changes: &[(&str, &str, f64)]) -> GateVerdict {
        judged(text, of_base, changes).0
    }

    /// Returns the verdict and the advice.
    fn judged(
        text: &str,
        of_base: &str,
        changes: &[(&str, &str, f64)],
    ) -> (GateVerdict, (Vec<String>, Option<Entry>)) {
        let finding = |&(protocol, metric, head): &(&str, &str, f64)| Finding {
            metric: Some(Key::parse(&format!("{metric}_per_commit"))),
            better: Better::Lower,
            verdict: FindingVerdict::Regressed,
            base: Some(100.0),
            head: Some(head),
            ..Finding::about(&format!("instructions/{protocol}"), VerdictEffect::Block)
        };
        let mut report = TierReport {
            findings: changes.iter().map(finding).collect(),
            ..empty_report(Tier::Instructions)
        };
        let accepted = Acceptances::parse(text, of_base, &["a", "b"]).unwrap();
        accepted.apply(&mut report, |_| true);
        let tiers = [report];
        (gate_verdict(&tiers), accepted.advice(&tiers, &["a", "b"]))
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
        let pasted = advice.1.unwrap().text.replace("\"\"", "'checksums'");
        assert_eq!(judged(&pasted, "", &changes), (GateVerdict::Pass, (Vec::new(), None)));
    }

    #[test]
    fn the_printed_entry_covers_each_finding_up_to_its_own_size_and_nothing_else() {
        let report = |changes: &[(&str, &str, f64, Option<f64>)]| {
            let finding = |&(row, metric, base, head): &(&str, &str, f64, Option<f64>)| Finding {
                metric: Some(Key::parse(metric)),
                better: Better::Lower,
                verdict: head.map_or(FindingVerdict::Missing, |_| FindingVerdict::Regressed),
                base: Some(base),
                head,
                ..Finding::about(row, VerdictEffect::Block)
            };
            TierReport { findings: changes.iter().map(finding).collect(), ..empty_report(Tier::Exact) }
        };
        let found = [
            ("idle/a", "total_messages", 100.0, Some(278.0)),
            ("idle/a", "total_flushes", 0.0, Some(40.0)),
            ("loss/a", "total_messages", 100.0, Some(105.0)),
            ("my \"own\"/a:lease/seed=2", "held_heap_bytes", 100.0, None),
        ];
        let advice = Acceptances::default().advice(&[report(&found)], &["a"]);
        let pasted = advice.1.unwrap().text.replace("reason = \"\"", "reason = 'a fix'");
        assert!(
            pasted.contains("up_to.idle = { total_flushes = \"50\", total_messages = \"179 %\" }"),
            "{pasted}"
        );
        let accepted = Acceptances::parse(&pasted, "", &["a"]).unwrap();
        let verdict = |changes| {
            let mut report = report(changes);
            accepted.apply(&mut report, |_| true);
            gate_verdict(&[report])
        };
        assert_eq!(verdict(&found), GateVerdict::Pass);
        let others = [
            ("loss/a", "total_messages", 100.0, Some(110.0)),
            ("loss/a", "total_flushes", 100.0, Some(103.0)),
            ("idle/a", "total_flushes", 0.0, Some(51.0)),
            ("restart/a", "total_messages", 100.0, Some(103.0)),
        ];
        for other in others.chunks(1) {
            assert_eq!(verdict(other), GateVerdict::Regression, "{other:?}");
        }
        let error = Acceptances::parse(&pasted.replace("179 %", "inf %"), "", &["a"]).err().unwrap();
        assert!(error.contains("up_to.idle.total_messages"), "{error}");
    }

    #[test]
    fn the_printed_entry_of_a_seed_says_that_later_seeds_may_fail() {
        let purpose = |row| {
            let finding =
                Finding { verdict: FindingVerdict::Unsafe, ..Finding::about(row, VerdictEffect::Block) };
            let tiers = [TierReport { findings: vec![finding], ..empty_report(Tier::Safety) }];
            Acceptances::default().advice(&tiers, &["a"]).1.unwrap().purpose
        };
        assert!(purpose("safety/a/wide_seed=7").contains("the later seeds, which may fail too"));
        assert!(purpose("safety/a/split.schedule").starts_with("to accept this, add to"));
    }

    #[test]
    fn the_printed_entry_accepts_what_is_gone_and_no_failure() {
        let judged = |text: &str, row: &str, topic| {
            let about = Finding::about(row, VerdictEffect::Block);
            let finding = Finding { verdict: FindingVerdict::Missing, topic, ..about };
            let mut tiers = [TierReport { findings: vec![finding], ..empty_report(Tier::Exact) }];
            let accepted = Acceptances::parse(text, "", &["a"]).unwrap();
            accepted.apply(&mut tiers[0], |_| true);
            (gate_verdict(&tiers), accepted.advice(&tiers, &["a"]).1)
        };
        for row in ["paths/old", "snapshot/a"] {
            let entry = judged("", row, Topic::Removal).1.unwrap().text.replace("\"\"", "'why'");
            assert_eq!(judged(&entry, row, Topic::Removal), (GateVerdict::Pass, None));
            assert_eq!(judged(&entry, row, Topic::Benchmark).0, GateVerdict::BaselineMissing);
            assert_eq!(judged(&entry, "idle/a", Topic::Removal).0, GateVerdict::BaselineMissing);
        }
        let error =
            Acceptances::parse("[[removed]]\nprotocol = 'a'\nreason = 'why'", "", &["a"]).err().unwrap();
        assert!(error.starts_with("line 1: `a` is not removed"), "{error}");
    }

    #[test]
    fn an_entry_that_an_earlier_release_printed_is_read() {
        let printed = SLOWER.replace("['", "['counts', '").replace("10", "inf");
        assert_eq!(verdict(&printed, "", &[("a", "instructions", 300.0)]), GateVerdict::Pass);
    }

    #[test]
    fn a_slowdown_excuses_only_its_protocol_metric_size_and_change() {
        let accepted = ("a", "instructions", 109.0);
        assert_eq!(verdict(SLOWER, "", &[accepted]), GateVerdict::Pass);
        for other in [("b", "instructions", 105.0), ("a", "allocations", 105.0), ("a", "instructions", 111.0)]
        {
            assert_eq!(verdict(SLOWER, "", &[accepted, other]), GateVerdict::Regression, "{other:?}");
        }
        assert_eq!(verdict(SLOWER, SLOWER, &[accepted]), GateVerdict::Regression, "the base has it");
        let reworded = SLOWER.replace("checksums", "Checksums.");
        assert_eq!(
            verdict(&reworded, SLOWER, &[accepted]),
            GateVerdict::Regression,
            "only its reason is new"
        );
        assert_eq!(verdict(&SLOWER.repeat(2), SLOWER, &[accepted]), GateVerdict::Pass, "a second entry");
        assert_eq!(verdict(SLOWER, SLOWER, &[]), GateVerdict::Pass);
        assert_eq!(verdict(SLOWER, "", &[]), GateVerdict::ToolFailure, "it matches nothing");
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
