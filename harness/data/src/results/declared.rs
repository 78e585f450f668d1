//! The declared properties of a quantity, so that no code has to infer them from a name. The declarations are in
//! `metrics.rs`.

use consensus_bench_load::quantity::{in_unit, share};

use protocol_core::Floors;

use super::window::{Formula, Per, TimeBase, Window};
use super::{Better, Class, System};

/// The properties that all values of one quantity share.
#[derive(Clone, Copy, Debug)]
pub struct Quantity {
    /// The name, to which a key adds the part and the variant.
    pub name: &'static str,
    /// The unit's usual symbol.
    pub unit: &'static str,
    /// The direction that counts as better.
    pub better: Better,
    /// The class in real time. Values counted in virtual time are always exact.
    pub class: Class,
    /// The words for the quantity that need no context, if it has any.
    pub head: &'static str,
    /// The heading of its column below a caption that gives the context. It is empty if no table shows the quantity.
    pub column: &'static str,
    /// The sentence that defines that column below a table, if it needs one.
    pub legend: &'static str,
    /// Whether a table of the costs of a commit has it only with `--verbose`.
    pub is_detail: bool,
    /// Whether tables show it in another form wherever it exists, or it repeats one of their columns.
    pub is_shown_otherwise: bool,
    /// The formula, if the quantity follows from the counts of a window.
    pub formula: Option<Formula>,
    /// The category.
    pub kind: Kind,
    /// The interpretation of the values.
    pub form: Form,
    /// The way in which the values of an episode's cycles or seeds become one.
    pub combination: Combination,
    /// The area under which a comparison shows a change.
    pub area: Area,
    /// Its place in the order in which users care about changes. The lowest comes first.
    pub priority: u8,
    /// The least relative change that a comparison tolerates, beside the policy's tolerance.
    pub tolerance: f64,
    /// The change of a whole workload that is too small to matter. A log line on a rare path stays below it.
    pub slack: f64,
    /// Whether other load on the machine's cores changes it in a comparison's blocks, and so widens its tolerance.
    pub needs_quiet: bool,
    /// Whether guarantees depend on it, so that less may mean a weaker guarantee.
    pub backs_guarantee: bool,
    /// Whether its ratio between interleaved protocols should repeat on other machines, so that receipts have it.
    pub is_in_receipts: bool,
    /// Whether protocols are ranked by its value for a whole row.
    pub is_ranked: bool,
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

impl PartialEq for Quantity {
    fn eq(&self, other: &Quantity) -> bool {
        (self.name, self.form) == (other.name, other.form)
    }
}

/// The resource or the time in which a cost is paid. Each area is a column in the grid of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Area {
    Rate,
    Cpu,
    Response,
    Pause,
    Outage,
    Memory,
    Allocations,
    Network,
    Log,
    Other,
}

impl Area {
    /// Returns the heading of the area's column.
    pub fn name(self) -> &'static str {
        match self {
            Area::Rate => "commits/s",
            Area::Cpu => "CPU",
            Area::Response => "response",
            Area::Pause => "pause",
            Area::Outage => "outage",
            Area::Memory => "memory",
            Area::Allocations => "allocations",
            Area::Network => "network",
            Area::Log => "log",
            Area::Other => "other",
        }
    }
}

/// A category of quantities that some code treats alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The time from when a request was due until its answer.
    Response,
    /// The time from when a request was sent until its answer.
    Service,
    /// A response time in virtual time, at the client or at a replica. Every request of a cell enters it.
    SimulatedResponse,
    /// The time to reach a part of the replicas, which even a late update may have.
    PartialSpread,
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
        column: "",
        legend: "",
        is_detail: false,
        is_shown_otherwise: false,
        formula: None,
        area: Area::Other,
        priority: u8::MAX,
        tolerance: 0.0,
        slack: 0.0,
        needs_quiet: false,
        backs_guarantee: false,
        is_in_receipts: false,
        is_ranked: false,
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

    /// Returns whether a table shows the quantity.
    pub fn has_column(&self) -> bool {
        !self.column.is_empty()
    }

    /// Returns the quantile of a percentile, such as 0.99.
    pub fn quantile(&self) -> Option<f64> {
        let Form::Percentile(below) = self.form else { return None };
        Some(f64::from(below) / 1e4)
    }

    pub(super) const fn cpu_class(self) -> Self {
        Quantity { class: Class::Cpu, ..self }
    }

    /// Gives the quantity a column, whose heading needs no context.
    pub(super) const fn head(self, head: &'static str) -> Self {
        Quantity { head, column: head, ..self }
    }

    /// Gives the quantity words that need no context, but no column.
    pub(super) const fn words(self, head: &'static str) -> Self {
        Quantity { head, ..self }
    }

    pub(super) const fn column(self, column: &'static str) -> Self {
        Quantity { column, ..self }
    }

    pub(super) const fn legend(self, legend: &'static str) -> Self {
        Quantity { legend, ..self }
    }

    pub(super) const fn detail(self) -> Self {
        Quantity { is_detail: true, ..self }
    }

    pub(super) const fn shown_otherwise(self) -> Self {
        Quantity { is_shown_otherwise: true, ..self }
    }

    /// Gives the quantity a formula, which runs in both clocks compute.
    pub(super) const fn per(self, per: Per, count: fn(&Window) -> Option<u64>) -> Self {
        Quantity {
            formula: Some(Formula { count, per, floor: None, only_in: None, omits_zero: false }),
            ..self
        }
    }

    pub(super) const fn floor(self, floor: fn(&Floors, f64) -> f64) -> Self {
        Quantity { formula: Some(Formula { floor: Some(floor), ..self.declared_formula() }), ..self }
    }

    pub(super) const fn only_in(self, clock: TimeBase) -> Self {
        Quantity { formula: Some(Formula { only_in: Some(clock), ..self.declared_formula() }), ..self }
    }

    pub(super) const fn omits_zero(self) -> Self {
        Quantity { formula: Some(Formula { omits_zero: true, ..self.declared_formula() }), ..self }
    }

    const fn declared_formula(self) -> Formula {
        match self.formula {
            Some(formula) => formula,
            None => panic!("`per` must come first"),
        }
    }

    /// Sets the category, and the area that usually follows from it.
    pub(super) const fn kind(self, kind: Kind) -> Self {
        let area = match kind {
            Kind::Response | Kind::Service | Kind::Stage => Area::Response,
            Kind::Outage | Kind::Recovery => Area::Outage,
            Kind::Traffic => Area::Network,
            _ => self.area,
        };
        Quantity { kind, area, ..self }
    }

    pub(super) const fn area(self, area: Area) -> Self {
        Quantity { area, ..self }
    }

    pub(super) const fn priority(self, priority: u8) -> Self {
        Quantity { priority, ..self }
    }

    pub(super) const fn tolerance(self, tolerance: f64) -> Self {
        Quantity { tolerance, ..self }
    }

    pub(super) const fn slack(self, slack: f64) -> Self {
        Quantity { slack, ..self }
    }

    pub(super) const fn needs_quiet(self) -> Self {
        Quantity { needs_quiet: true, ..self }
    }

    pub(super) const fn backs_guarantee(self) -> Self {
        Quantity { backs_guarantee: true, ..self }
    }

    pub(super) const fn in_receipts(self) -> Self {
        Quantity { is_in_receipts: true, ..self }
    }

    pub(super) const fn ranked(self) -> Self {
        Quantity { is_ranked: true, ..self }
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
