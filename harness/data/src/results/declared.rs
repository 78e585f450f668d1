//! What is declared of a quantity, so that no reader has to guess it from the name. The declarations are in `metrics.rs`.

use consensus_bench_load::quantity::{in_unit, share};

use super::{Better, Class};

/// What all values of one quantity have in common.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Quantity {
    /// Its name, to which a key adds the part and the variant.
    pub name: &'static str,
    /// In words of the field.
    pub unit: &'static str,
    /// Which way is better.
    pub better: Better,
    /// In real time. What is counted in virtual time is exact.
    pub class: Class,
    /// The head of its column, wherever it has one.
    pub head: &'static str,
    /// What it is about.
    pub kind: Kind,
    /// How its values are read.
    pub form: Form,
    /// Whether protocols are ranked by it in every episode or size that has it.
    pub is_ranked_in_parts: bool,
    /// Whether it has a value for each of several subjects.
    pub is_split: bool,
}

/// What a quantity is about, as far as some reader treats such quantities alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The time from when a request was due until its answer.
    Response,
    /// The time from when it was sent.
    Service,
    /// One stage of that time.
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

/// How the values of a quantity are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// A value in its unit.
    Value,
    /// A part of a whole, shown in per cent.
    Share,
    /// The value that this many of 10,000 observations stay below.
    Percentile(u16),
    /// A percentile within each cycle of a fault. Its observations are the cycles.
    CyclePercentile,
    /// Its bounds are two observations with the true value between them.
    Bracket,
    /// The least that is possible, which is calculated and not observed.
    Floor,
}

pub(super) const fn lower(name: &'static str, unit: &'static str) -> Quantity {
    Quantity { better: Better::Lower, ..describes(name, unit) }
}

pub(super) const fn higher(name: &'static str, unit: &'static str) -> Quantity {
    Quantity { better: Better::Higher, ..describes(name, unit) }
}

/// Neither way is better.
pub(super) const fn describes(name: &'static str, unit: &'static str) -> Quantity {
    let (better, class, kind, form) = (Better::Neither, Class::Wall, Kind::Other, Form::Value);
    Quantity { name, unit, better, class, head: "", kind, form, is_ranked_in_parts: false, is_split: false }
}

impl Quantity {
    /// The quantity of a name that is not declared.
    pub const UNKNOWN: Quantity = describes("", "1");
    /// The same for a part of a whole.
    pub const UNKNOWN_SHARE: Quantity = Quantity::UNKNOWN.form(Form::Share);

    /// A value as people read it: a share in per cent, everything else in this unit.
    pub fn text(&self, value: f64, unit: &str) -> String {
        if self.form == Form::Share { share(value) } else { in_unit(value, unit) }
    }

    pub(super) const fn of_cpu(self) -> Self {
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

    pub(super) const fn ranked_in_parts(self) -> Self {
        Quantity { is_ranked_in_parts: true, ..self }
    }

    pub(super) const fn split(self) -> Self {
        Quantity { is_split: true, ..self }
    }
}
