//! The reasons why a planned check has no verdict. Only a few of them excuse it, and an error is none of those.

/// The reason why a check, or a whole tier, has no verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    /// Excused: the policy or a flag turns the check off.
    TurnedOff,
    /// Excused: the protocol can't do it, or no comparison can measure it.
    Unsupported,
    /// Excused: the change can't reach it.
    Unreached,
    /// Excused, except under `--strict`: the sources have changed, and gave the base's program.
    SameProgram,
    /// Excused: only the head has it.
    New,
    /// Excused: the base is too old for it, or has shown that it fails there.
    OldBase,
    /// Excused: an optional tool is missing.
    NoTool,
    /// Excused if a loss or a violation has decided the comparison.
    Settled,
    /// Failed: it would be excused, but the policy requires it.
    Required,
    /// Failed: the base is missing or unusable.
    UnusableBase,
    /// Failed: an error ended it, or there was no time or no room for it.
    Error,
    /// Failed: the user has stopped it.
    Interrupted,
}

impl Omission {
    /// Returns whether a comparison can pass without the check.
    pub fn is_excused(self) -> bool {
        self <= Omission::Settled
    }

    /// Returns the omission, or its failure if the policy requires the check.
    pub fn unless_required(self, is_required: bool) -> Omission {
        if is_required && self.is_excused() { Omission::Required } else { self }
    }
}
