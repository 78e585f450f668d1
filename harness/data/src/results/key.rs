//! What a metric is: a declared quantity, the part of a run that it belongs to, and its variant. Names are made from keys,
//! and code that has a name asks [`Key::of`] what it means.

use std::fmt;

use super::declared::Quantity;
use super::{CellLoad, Class, Knob, Metric, OF, OUTSIDE_STALLS};

/// The meaning of a metric's name, which its `Display` writes.
#[derive(Clone, Debug, PartialEq)]
pub struct Key {
    /// Where it was measured.
    pub part: Part,
    /// What a [split](Quantity::is_split) quantity is about: a variant of messages, a way of reading, or a cost that grows.
    /// An [unknown](Quantity::UNKNOWN) quantity has its name here.
    pub subject: Option<String>,
    /// What was measured.
    pub quantity: &'static Quantity,
    /// Which of its values this is.
    pub variant: Variant,
    /// The setting of the benchmark that was doubled for it.
    pub doubled: Option<Knob>,
}

/// The part of a run that a metric belongs to.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// The whole run, or whatever holds the metric: a phase, a fault or a cell.
    Whole,
    /// The episode of this name.
    Episode(String),
    /// This many groups in one process.
    Groups(u64),
    /// All closed loops on a cluster of this many replicas.
    Size(usize),
    /// One closed loop of a sweep.
    Loop {
        /// The size of its cluster.
        replicas: usize,
        /// Its clients.
        clients: usize,
    },
    /// One combination in virtual time.
    Cell {
        /// What [metrics call](super::Places) its topology.
        place: String,
        /// The size of its cluster.
        replicas: usize,
        /// Its load.
        load: CellLoad,
    },
    /// The cells of all sizes that a law of growth is fitted to.
    Growth {
        /// What metrics call their topology.
        place: String,
        /// Their clients.
        clients: usize,
    },
    /// A host, or a generator, which is named after its host.
    Host(String),
    /// The rung of the ladder with this offered rate per second.
    Rung(f64),
}

/// Which value of a quantity a metric holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The quantity itself.
    Plain,
    /// Without the requests that were under way while the machine stood still.
    OutsideStalls,
    /// Divided by the least that a protocol of its kind needs.
    OverFloor,
    /// The lowest of all cycles or seeds.
    Lowest,
    /// The highest of all cycles or seeds.
    Highest,
}

impl Variant {
    /// What it adds to a name.
    pub(crate) fn ending(self) -> &'static str {
        match self {
            Variant::Plain => "",
            Variant::OutsideStalls => OUTSIDE_STALLS,
            Variant::OverFloor => "_over_floor",
            Variant::Lowest => "_min",
            Variant::Highest => "_max",
        }
    }
}

impl Key {
    /// The key of a declared quantity.
    ///
    /// # Panics
    /// If the quantity is not declared, which is a mistake in this program.
    pub fn new(quantity: &str) -> Key {
        let declared = Quantity::named(quantity);
        Key::from(declared.unwrap_or_else(|| panic!("{quantity} is missing in results/metrics.rs")))
    }

    /// The same in another part of the run.
    pub fn at(self, part: Part) -> Key {
        Key { part, ..self }
    }

    /// Another variant of it.
    pub fn with(self, variant: Variant) -> Key {
        Key { variant, ..self }
    }

    /// The same about one subject.
    pub fn about(self, subject: &str) -> Key {
        Key { subject: Some(subject.into()), ..self }
    }

    /// The name in results.
    pub fn name(&self) -> String {
        self.to_string()
    }

    /// The name in the list of its own part, such as a fault or a cell.
    pub fn name_in_part(&self) -> String {
        self.clone().at(Part::Whole).name()
    }

    /// The key under which it is shown: a response time outside stalls stands for the response time.
    pub fn shown(self) -> Key {
        if self.variant == Variant::OutsideStalls { self.with(Variant::Plain) } else { self }
    }

    /// Whether it is this quantity itself, in whichever part.
    pub fn is(&self, quantity: &str) -> bool {
        self.quantity.name == quantity && self.variant == Variant::Plain && self.doubled.is_none()
    }

    /// Its metric with a value of real time, and the bounds of its interval if these are finite.
    pub fn measured(&self, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Metric {
        let Quantity { unit, better, class, .. } = *self.quantity;
        let (lower, upper) = bounds.filter(|(lower, upper)| lower.is_finite() && upper.is_finite()).unzip();
        Metric { name: self.name(), value, lower, upper, unit: unit.into(), better, class, n }
    }

    /// Its metric with a count or a time of virtual time.
    pub fn exact(&self, value: f64) -> Metric {
        Metric { class: Class::Exact, ..self.measured(value, None, 1) }
    }
}

impl From<&'static Quantity> for Key {
    fn from(quantity: &'static Quantity) -> Key {
        Key { part: Part::Whole, subject: None, quantity, variant: Variant::Plain, doubled: None }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = self.part.prefix();
        let words = [prefix.as_str(), self.subject.as_deref().unwrap_or_default(), self.quantity.name];
        let mut name = Vec::from_iter(words.into_iter().filter(|word| !word.is_empty())).join("_");
        name += self.variant.ending();
        match &self.part {
            Part::Host(host) => name += &format!("{OF}{host}"),
            Part::Rung(rate) => name += &format!("{OF}{rate}"),
            _ => {}
        }
        formatter.write_str(&self.doubled.map(|knob| knob.name_of(&name)).unwrap_or(name))
    }
}

impl Part {
    /// The name of one of its quantities in the list of the whole result.
    pub fn name_of(&self, quantity: &str) -> String {
        Key::new(quantity).at(self.clone()).name()
    }

    /// One of its own metrics as the list of the whole result has it.
    pub fn listed(&self, metric: &Metric) -> Metric {
        Metric { name: Key::of(&metric.name).at(self.clone()).name(), ..metric.clone() }
    }

    /// What the names of its metrics begin with; empty for the parts that follow the name.
    pub fn prefix(&self) -> String {
        match self {
            Part::Whole | Part::Host(_) | Part::Rung(_) => String::new(),
            Part::Episode(name) => name.clone(),
            Part::Groups(count) => format!("groups_{count}"),
            Part::Size(replicas) => format!("replicas_{replicas}"),
            Part::Loop { replicas, clients } => format!("replicas_{replicas}_clients_{clients}"),
            Part::Cell { place, replicas, load: CellLoad::Clients(clients) } => {
                format!("{place}_replicas_{replicas}_clients_{clients}")
            }
            Part::Cell { place, replicas, load: CellLoad::RatePerS(rate) } => {
                format!("{place}_replicas_{replicas}_rate_{rate:.0}")
            }
            Part::Growth { place, clients } => format!("{place}_clients_{clients}"),
        }
    }

    /// Its prefix as words.
    pub fn in_words(&self) -> String {
        self.prefix().replace('_', " ")
    }
}
