//! The one function that decides. It gives every command its first word and its exit code.

use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_process::exit::{
    EXIT_BASELINE, EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_TOOL, EXIT_UNSAFE,
};

use super::finding::{Fact, Finding, VerdictEffect};
use super::omission::Omission;
use super::tier::TierReport;
use super::{Report, Scope};
use crate::shift::FindingVerdict;

/// A reason not to pass a change. The first one that a report has decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Objection {
    /// A guarantee is violated.
    Violation,
    /// A cost is worse.
    Loss,
    /// The user has stopped the comparison.
    Interrupted,
    /// A benchmark of the head fails.
    Failure,
    /// Only the base has a protocol, a benchmark or a metric.
    Absence,
    /// The committed counts are out of date.
    Outdated,
    /// The base is missing or unusable, or nothing was judged.
    NoBaseline,
    /// A check has ended with an error.
    Unfinished,
    /// A value may be worse.
    Inconclusive,
    /// A proof has shown no gain.
    NoGain,
}

/// The first word of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// The policy objects to the change, and the command fails.
    Blocked,
    /// The policy objects to the change, but no flag makes the command fail for that.
    Worse,
    /// A check has failed, and so does the command.
    NoVerdict,
    /// Nothing is worse, but a proof lacks its gain or leaves a loss open. The command fails.
    NotProven,
    /// Every check is judged or excused, and nothing blocks.
    Passed,
    /// A proof has passed and shown a gain.
    Proven,
}

/// The decision on a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The first word.
    pub word: Word,
    /// The objection that decides.
    pub objection: Option<Objection>,
    /// The command's exit code.
    pub exit_code: u8,
}

impl Report {
    /// Decides on the change.
    pub fn decision(&self) -> Decision {
        let (tolerated, failing): (Vec<_>, Vec<_>) =
            self.objections().into_iter().partition(|objection| self.tolerates(*objection));
        let Some(&objection) = failing.first() else {
            let objection = tolerated.into_iter().find(|objection| objection.is_against_change());
            let word = match objection {
                Some(_) => Word::Worse,
                None if self.scope == Scope::Proof => Word::Proven,
                None => Word::Passed,
            };
            return Decision { word, objection, exit_code: EXIT_OK };
        };
        let (word, exit_code) = match objection {
            Objection::Violation => (Word::Blocked, EXIT_UNSAFE),
            Objection::Loss => (Word::Blocked, EXIT_REGRESSION),
            Objection::Failure => (Word::Blocked, EXIT_TOOL),
            Objection::Absence | Objection::Outdated => (Word::Blocked, EXIT_BASELINE),
            Objection::Interrupted => (Word::NoVerdict, EXIT_INTERRUPTED),
            Objection::NoBaseline => (Word::NoVerdict, EXIT_BASELINE),
            Objection::Unfinished => (Word::NoVerdict, EXIT_TOOL),
            Objection::Inconclusive if self.scope != Scope::Proof => (Word::NoVerdict, EXIT_INCONCLUSIVE),
            Objection::Inconclusive | Objection::NoGain => (Word::NotProven, EXIT_INCONCLUSIVE),
        };
        Decision { word, objection: Some(objection), exit_code }
    }

    /// Returns whether the command succeeds in spite of an objection.
    pub(crate) fn tolerates(&self, objection: Objection) -> bool {
        match objection {
            Objection::Loss | Objection::Absence | Objection::Outdated => {
                self.scope == Scope::Stored && !self.demands.fails_on_regression
            }
            Objection::Inconclusive => !self.demands.is_strict && self.scope != Scope::Proof,
            _ => false,
        }
    }

    /// Returns everything that the policy holds against the change, the gravest first.
    pub fn objections(&self) -> Vec<Objection> {
        let mut all = Objection::of_tiers(&self.tiers);
        // One cost in which two protocols differ does not tell which is faster.
        if self.scope == Scope::Protocols && all.contains(&Objection::Interrupted) {
            all.retain(|objection| *objection != Objection::Loss);
        }
        if self.scope == Scope::Proof {
            all.retain(|objection| *objection != Objection::Inconclusive);
            all.extend(self.possible_loss().map(|_| Objection::Inconclusive));
            all.extend(self.gain().is_none().then_some(Objection::NoGain));
        } else if self.tiers.iter().all(|tier| tier.judged == 0)
            && all.iter().all(|one| *one == Objection::Inconclusive)
        {
            all.insert(0, Objection::NoBaseline);
        }
        all
    }

    /// Returns whether the policy holds this against the change.
    pub fn has(&self, objection: Objection) -> bool {
        self.objections().contains(&objection)
    }
}

impl Objection {
    /// Returns whether the objection is to the change itself. All others say that the comparison is incomplete.
    pub fn is_against_change(self) -> bool {
        self <= Objection::Outdated && self != Objection::Interrupted
    }

    /// Returns what a finding has against a change, whether or not the policy lets it block.
    pub fn of_finding(finding: &Finding) -> Option<Objection> {
        Some(match (&finding.fact, finding.verdict()) {
            (_, FindingVerdict::Declared) => return None,
            (Fact::Omitted(omission), _) => return Objection::of_omission(*omission),
            (_, FindingVerdict::Inconclusive) => Objection::Inconclusive,
            (Fact::Violation(_), _) => Objection::Violation,
            (Fact::Failure, _) => Objection::Failure,
            // Any count that differs from the committed one, even a better one, would hide the next change.
            (Fact::Outdated(_), _) => Objection::Outdated,
            (_, FindingVerdict::Regressed) => Objection::Loss,
            (_, FindingVerdict::Missing) => Objection::Absence,
            _ => return None,
        })
    }

    /// Returns the objection to a check that has no verdict, or `None` if it is excused.
    pub fn of_omission(omission: Omission) -> Option<Objection> {
        match omission {
            Omission::SameProgram => Some(Objection::Inconclusive),
            Omission::UnusableBase => Some(Objection::NoBaseline),
            Omission::Required | Omission::Error => Some(Objection::Unfinished),
            Omission::Interrupted => Some(Objection::Interrupted),
            _ => None,
        }
    }

    /// Returns the objections of tiers, and of their findings that the policy lets block, the gravest first.
    pub fn of_tiers(tiers: &[TierReport]) -> Vec<Objection> {
        let findings = tiers.iter().flat_map(|tier| &tier.findings);
        let blocking = findings.filter(|finding| finding.effect == VerdictEffect::Block);
        let of_tiers = tiers.iter().filter_map(TierReport::omission);
        let mut all: Vec<Objection> = blocking.clone().filter_map(Objection::of_finding).collect();
        all.extend(of_tiers.clone().filter_map(Objection::of_omission));
        let is_cut_short =
            of_tiers.chain(blocking.filter_map(Finding::omission)).any(|one| one == Omission::Settled);
        if is_cut_short && all.iter().all(|objection| *objection > Objection::Loss) {
            all.push(Objection::Unfinished);
        }
        all.sort();
        all.dedup();
        all
    }
}

#[cfg(test)]
mod tests;
