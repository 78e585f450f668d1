//! Formats the results of a tuning.

use std::fmt::{Display, Formatter};

use crate::measured::setting_owner;
use consensus_bench_process::output::with_own_command;
use protocol_core::Operation;

use super::{Finalist, JudgedTuning, ProposedSetting, TargetVerdict, Tuning};
use crate::trial::{SettingValues, TrialVerdict};

impl Display for Tuning {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let reason = self.now_p99_ns.and(self.stands.as_deref());
        self.write(f, reason.map(|reason| ("is missed", reason)))
    }
}

impl Display for JudgedTuning {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let how = match self.target_verdict {
            Some(TargetVerdict::Unreachable) => "is unreachable",
            Some(TargetVerdict::NotJudged) => "was not judged",
            _ => "is missed",
        };
        self.tuning.write(f, self.unmet.as_deref().map(|reason| (how, reason)))
    }
}

impl Tuning {
    /// Writes the results. `unmet` says how and why the target is not met.
    fn write(&self, f: &mut Formatter<'_>, unmet: Option<(&str, &str)>) -> std::fmt::Result {
        let target = self.target.as_ref().map_or_else(String::new, |target| format!(", {target}"));
        let goal = self.goal.name();
        let load = &self.load;
        let place = &self.place;
        writeln!(f, "{}/{}: {goal}{target}, {load}; {place}", self.scenario, self.protocol)?;
        writeln!(f, "  searched {} in {}", self.tunables.join(", "), self.searched_in)?;
        write!(f, "  {} trials in {} blocks", self.trials, self.blocks)?;
        if self.pruned + self.failed > 0 {
            write!(f, " ({} pruned early, {} did not commit)", self.pruned, self.failed)?;
        }
        match self.known {
            0 => writeln!(f, "; no earlier trials")?,
            known => writeln!(f, "; started from {known} trials of earlier tunings")?,
        }
        if !self.dropped.is_empty() {
            writeln!(f, "  made no difference, unchanged: {}", self.dropped.join(", "))?;
        }
        for finalist in &self.finalists {
            writeln!(f, "  side by side: {}", describe_finalist(finalist))?;
        }
        let missed = self.target.as_ref().zip(self.now_p99_ns);
        if let Some((target, p99_ns)) = missed {
            writeln!(f, "  the current settings miss {target}: p99 reaches {:.3} ms", p99_ns / 1e6)?;
        }
        match (&self.best, self.target.as_ref().zip(unmet), &self.stands) {
            (Some(best), ..) => match missed {
                Some((target, _)) => {
                    writeln!(f, "Meets {target}, measured again: {}", describe_finalist(best))?
                }
                None => writeln!(f, "Better, measured again: {}", describe_finalist(best))?,
            },
            (None, Some((target, (how, reason))), _) => writeln!(f, "{target} {how}: {reason}.")?,
            (None, None, Some(why)) => writeln!(f, "Keeping current settings: {why}.")?,
            (None, None, None) => writeln!(f, "Keeping current settings.")?,
        }
        for ProposedSetting { name, .. } in self.best.iter().flat_map(|best| &best.changes) {
            if let Some(owner) = setting_owner(name) {
                writeln!(f, "  {name} is a setting of {owner}")?;
            }
        }
        for what in &self.disturbed {
            writeln!(f, "  * disturbed {what} (these blocks are not counted)")?;
        }
        Ok(())
    }

    /// Returns the previous settings combined with a finalist's changes.
    pub(crate) fn settings_with(&self, finalist: &Finalist) -> SettingValues {
        let mut settings = self.settings.clone();
        settings.extend(finalist.changes.iter().map(|change| (change.name.clone(), change.to)));
        settings
    }

    /// Returns the command that runs the scenario with a finalist's settings.
    pub fn command(&self, finalist: &Finalist) -> String {
        let mut settings = self.settings_with(finalist);
        // Only `--reads` overrides a scenario's own share of reads.
        let reads = settings.remove(Operation::READ_PERCENT.name);
        let reads = reads.map(|percent| format!(" --reads {percent}")).unwrap_or_default();
        let set: String = settings.iter().map(|(name, value)| format!(" --set {name}={value}")).collect();
        with_own_command(format!(
            "cargo consensus-bench run --protocol {} --scenario {}{reads}{set}",
            self.protocol, self.scenario
        ))
    }
}

fn describe_finalist(finalist: &Finalist) -> String {
    let changes: Vec<String> = finalist
        .changes
        .iter()
        .map(|ProposedSetting { name, from, to }| format!("{name} {from} → {to}"))
        .collect();
    let effect = finalist.effect.as_ref().map_or_else(String::new, |effect| {
        format!(
            ": {} × {:.3} [{:.3}, {:.3}], {}",
            effect.metric, effect.ratio, effect.lower, effect.upper, effect.basis
        )
    });
    let expected = finalist.expected.map_or_else(String::new, |ratio| format!(" (expected × {ratio:.3})"));
    let refused = match &finalist.verdict {
        TrialVerdict::Refused { reason } => format!(" (refused: {reason})"),
        _ => String::new(),
    };
    let price = match finalist.price.as_slice() {
        [] => String::new(),
        price => format!("; a trade-off: {}", price.join(", ")),
    };
    format!("{}{effect}{price}{expected}{refused}", changes.join(", "))
}
