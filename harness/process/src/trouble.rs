//! The situations for which the manual has help, and the line that points to it.

use std::fmt;

/// A section of the troubleshooting page. It is displayed as a line that names that section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// A comparison blocks a change.
    Blocked,
    /// Other work has disturbed a row.
    Disturbed,
    /// A loss is neither shown nor ruled out.
    Inconclusive,
    /// The gate's builds took long.
    SlowBuild,
    /// A protocol fails under a schedule.
    FailedSchedule,
    /// A check could not run.
    NothingJudged,
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The paths are written in full, so that the test of the manual's links finds them.
        let section = match self {
            Trouble::Blocked => "docs/guides/troubleshooting.md#the-gate-blocked-me",
            Trouble::Disturbed => "docs/guides/troubleshooting.md#a-result-is-disturbed",
            Trouble::Inconclusive => "docs/guides/troubleshooting.md#a-verdict-is-inconclusive",
            Trouble::SlowBuild => "docs/guides/troubleshooting.md#the-build-is-slow",
            Trouble::FailedSchedule => "docs/guides/troubleshooting.md#a-schedule-fails",
            Trouble::NothingJudged => "docs/guides/troubleshooting.md#nothing-was-judged",
        };
        write!(f, "help: {section} of consensus-bench")
    }
}
