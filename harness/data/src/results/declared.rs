//! The declared properties of a quantity, so that no code has to infer them from a name. The declarations are in
//! `metrics.rs`.

use consensus_bench_load::quantity::{in_unit, share};

use super::{Better, Class, System};

/// The properties that all values of one quantity share.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Quantity {
    /// The name, to which a key adds the part and the variant.
    pub name: &'static str,
    /// The unit's usual symbol.
    pub unit: &'static str,
    /// The direction that counts as better.
    pub better: Better,
    /// The class in real time. Values counted in virtual time are always exact.
    pub class: Class,
    /// The heading of the quantity's column, if it has one.
    pub head: &'static str,
    /// The category.
    pub kind: Kind,
    /// The interpretation of the values.
    pub form: Form,
    /// The way in which the values of an episode's cycles or seeds become one.
    pub combination: Combination,
    /// Whether protocols are ranked by it in every episode or size that has it.
    pub is_ranked_in_parts: bool,
    /// Whether it has a value for each of several subjects.
    pub is_split: bool,
    /// The systems for which it exists. The rows of other systems do not have it.
    pub systems: &'static [System],
}

/// The system whose threads and heap are those of the benchmark's process.
pub(super) const IN_PROCESS: &[System] = &[System::Library];
/// The systems whose replicas, or the links and logs of their program, share the cluster's thread.
pub(super) const ON_CLUSTER_THREAD: &[System] = &[System::Library, System::Program];
/// The systems whose replicas use the contract's network and log, which count and time all that they do.
pub(super) const INSTRUMENTED: &[System] = &[System::Library, System::Program, System::Processes];
/// The systems whose processes are sampled while they run.
pub(super) const SAMPLED: &[System] = &[System::Library, System::Processes, System::Server];
/// The systems that the benchmark starts, and so can observe from outside.
pub(super) const STARTED: &[System] = &[System::Library, System::Program, System::Processes, System::Server];

/// A category of quantities that some code treats alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The time from when a request was due until its answer.
    Response,
    /// The time from when a request was sent until its answer.
    Service,
    /// One stage of a request's latency.
    Stage,
    /// A time without commits.
    Outage,
    /// A time that can't end before the outage does.
    Recovery,
    /// A number of requests, which follows rate and length by definition.
    Requests,
    /// Messages, bytes or fsyncs of a commit.
    Traffic,
    /// The use of CPU or memory.
    Resource,
    /// None of these.
    Other,
}

/// The interpretation of a quantity's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// A value in its unit.
    Value,
    /// A part of a whole, shown in per cent.
    Share,
    /// A percentile, given as the number of observations in 10,000 that lie below it.
    Percentile(u16),
    /// A percentile within each cycle of a fault. Its observations are the cycles.
    CyclePercentile,
    /// A value whose bounds are two observations that enclose the true value.
    Bracket,
    /// A theoretical minimum, which is calculated and not observed.
    Floor,
}

/// The way in which the values of an episode's cycles or seeds become one. It is the same in both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Combination {
    /// Their median.
    Median,
    /// Their 90th percentile.
    P90,
    /// The lowest of them.
    Minimum,
    /// The highest of them.
    Maximum,
    /// Their sum.
    Sum,
    /// The share among the requests of all cycles together.
    ShareOfRequests,
    /// The share of the cycles in which something happened.
    ShareOfCycles,
}

pub(super) const fn lower(name: &'static str, unit: &'static str) -> Quantity {
    Quantity { better: Better::Lower, ..descriptive(name, unit) }
}

pub(super) const fn higher(name: &'static str, unit: &'static str) -> Quantity {
    Quantity { better: Better::Higher, ..descriptive(name, unit) }
}

/// Declares a descriptive quantity, for which neither direction is better.
pub(super) const fn descriptive(name: &'static str, unit: &'static str) -> Quantity {
    Quantity {
        name,
        unit,
        better: Better::Neither,
        class: Class::Wall,
        head: "",
        kind: Kind::Other,
        form: Form::Value,
        combination: Combination::Median,
        is_ranked_in_parts: false,
        is_split: false,
        systems: &System::ALL,
    }
}

impl Quantity {
    /// The quantity of a name that is not declared.
    pub const UNKNOWN: Quantity = descriptive("", "1");
    /// The quantity of an undeclared name that denotes a share.
    pub(crate) const UNKNOWN_SHARE: Quantity = Quantity::UNKNOWN.form(Form::Share);

    /// Formats a value for display: a share in per cent, and any other value in `unit`.
    pub fn text(&self, value: f64, unit: &str) -> String {
        if self.form == Form::Share { share(value) } else { in_unit(value, unit) }
    }

    /// Returns whether the rows of a system can have this quantity.
    pub fn exists_for(&self, system: System) -> bool {
        self.systems.contains(&system)
    }

    pub(super) const fn only(self, systems: &'static [System]) -> Self {
        Quantity { systems, ..self }
    }

    pub(super) const fn cpu_class(self) -> Self {
        Quantity { class: Class::Cpu, ..self }
    }

    pub(super) const fn head(self, head: &'static str) -> Self {
        Quantity { head, ..self }
    }

    pub(super) const fn kind(self, kind: Kind) -> Self {
        Quantity { kind, ..self }
    }

    pub(super) const fn form(self, form: Form) -> Self {
        Quantity { form, ..self }
    }

    pub(super) const fn combined(self, combination: Combination) -> Self {
        Quantity { combination, ..self }
    }

    pub(super) const fn ranked_in_parts(self) -> Self {
        Quantity { is_ranked_in_parts: true, ..self }
    }

    pub(super) const fn split(self) -> Self {
        Quantity { is_split: true, ..self }
    }
}
