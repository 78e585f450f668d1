//! The axes of the matrix.

use std::fmt;

use consensus_bench_data::metric::Quantity;
use consensus_bench_data::results;
#[cfg(test)]
use consensus_bench_data::scenario::Work;

/// A runner that measures one kind of system on one clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Site {
    pub(super) runner: Runner,
    pub(super) system: System,
    pub(super) clock: Clock,
}

/// The code that produces numbers: a kind of work, or a tool that measures or reads by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Runner {
    Load,
    Latency,
    Resources,
    Throughput,
    Scalability,
    Exact,
    Groups,
    LongLife,
    FixedWork,
    Path,
    Events,
    /// The intervals of `tune --adapt`.
    Intervals,
    /// The blocks of a comparison.
    Blocks,
    Import,
}

/// A kind of system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum System {
    Library,
    Program,
    Server,
}

/// The clock that the numbers are read from. A simulation whose CPU time is measured counts as real.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Clock {
    Virtual,
    Real,
}

impl Site {
    pub(super) fn all() -> impl Iterator<Item = Site> {
        let mut all = Vec::new();
        for clock in [Clock::Virtual, Clock::Real] {
            for runner in Runner::ALL {
                all.extend(System::ALL.map(|system| Site { runner, system, clock }));
            }
        }
        all.into_iter()
    }

    pub(super) fn is_real(self) -> bool {
        self.clock == Clock::Real
    }
}

impl fmt::Display for Site {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clock = if self.is_real() { "real" } else { "virtual" };
        write!(formatter, "{clock}/{}/{}", self.runner.name(), self.system.name())
    }
}

impl Runner {
    pub(super) const ALL: [Runner; 14] = [
        Runner::Load,
        Runner::Latency,
        Runner::Resources,
        Runner::Throughput,
        Runner::Scalability,
        Runner::Exact,
        Runner::Groups,
        Runner::LongLife,
        Runner::FixedWork,
        Runner::Path,
        Runner::Events,
        Runner::Intervals,
        Runner::Blocks,
        Runner::Import,
    ];

    /// Returns the runner of a kind of work. A new kind needs a runner here, and then a plan.
    #[cfg(test)]
    pub(super) fn of(work: &Work) -> Runner {
        match work {
            Work::Load => Runner::Load,
            Work::Latency => Runner::Latency,
            Work::Resources => Runner::Resources,
            Work::Throughput(_) => Runner::Throughput,
            Work::Scalability(_) => Runner::Scalability,
            Work::Exact(_) => Runner::Exact,
            Work::Groups { .. } => Runner::Groups,
            Work::LongLife(_) => Runner::LongLife,
            Work::FixedWork(_) => Runner::FixedWork,
            Work::Path => Runner::Path,
            Work::Events { .. } => Runner::Events,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Runner::Load => "load",
            Runner::Latency => "latency",
            Runner::Resources => "resources",
            Runner::Throughput => "throughput",
            Runner::Scalability => "scalability",
            Runner::Exact => "exact",
            Runner::Groups => "groups",
            Runner::LongLife => "long_life",
            Runner::FixedWork => "fixed_work",
            Runner::Path => "workload",
            Runner::Events => "events",
            Runner::Intervals => "tune",
            Runner::Blocks => "compare",
            Runner::Import => "import",
        }
    }
}

impl System {
    pub(super) const ALL: [System; 3] = [System::Library, System::Program, System::Server];

    /// Returns whether a quantity's declaration says that it exists for this system.
    pub(super) fn has(self, quantity: &Quantity) -> bool {
        quantity.exists_for(match self {
            System::Library => results::System::Library,
            System::Program => results::System::Program,
            System::Server => results::System::Server,
        })
    }

    fn name(self) -> &'static str {
        match self {
            System::Library => "library",
            System::Program => "program",
            System::Server => "server",
        }
    }
}
