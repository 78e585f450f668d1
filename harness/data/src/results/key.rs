//! Metric keys. A key consists of a declared quantity, the part of the run that it belongs to, and a variant. Names are
//! generated from keys, and [`Key::of`] parses a name back into a key.

use std::fmt;

use consensus_bench_load::load_kind::LoadKind;

use super::declared::Quantity;
use super::{Class, Knob, Metric, OF, OUTSIDE_STALLS};

/// The structured form of a metric's name. `Display` writes the name.
#[derive(Clone, Debug, PartialEq)]
pub struct Key {
    /// The part of the run in which the metric was measured.
    pub part: Part,
    /// The subject of a [split](Quantity::is_split) quantity: a message variant, a read mode, or a cost that grows. For
    /// an [unknown](Quantity::UNKNOWN) quantity this field holds the name.
    pub subject: Option<String>,
    /// The measured quantity.
    pub quantity: &'static Quantity,
    /// The variant of the quantity.
    pub variant: Variant,
    /// The benchmark setting that was doubled for this measurement.
    pub doubled: Option<Knob>,
}

/// The part of a run that a metric belongs to.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// The whole run, or the phase, fault or cell whose list contains the metric.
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
        /// The [name in metrics](super::Places) of its topology.
        place: String,
        /// The size of its cluster.
        replicas: usize,
        /// Its load.
        load: LoadKind,
    },
    /// The cells of all sizes that a law of growth is fitted to.
    Growth {
        /// The name of their topology in metrics.
        place: String,
        /// Their clients.
        clients: usize,
    },
    /// A host, or a generator, which is named after its host.
    Host(String),
    /// The step of the throughput ladder with this offered rate per second.
    Rung(f64),
}

/// The variant of a quantity that a metric holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The quantity itself.
    Plain,
    /// The value without the requests in flight during a stall of the machine.
    OutsideStalls,
    /// The value divided by the theoretical minimum for this kind of protocol.
    OverFloor,
    /// The lowest of all cycles or seeds.
    Lowest,
    /// The highest of all cycles or seeds.
    Highest,
}

impl Variant {
    /// Returns the suffix that the variant adds to a name.
    pub(crate) fn suffix(self) -> &'static str {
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
    /// Returns the key of a declared quantity.
    ///
    /// # Panics
    /// If the quantity is not declared, which is a mistake in this program.
    pub fn new(quantity: &str) -> Key {
        let declared = Quantity::named(quantity);
        Key::from(declared.unwrap_or_else(|| panic!("{quantity} is missing in results/metrics.rs")))
    }

    /// Returns the key with its part replaced.
    pub fn at(self, part: Part) -> Key {
        Key { part, ..self }
    }

    /// Returns the key with its variant replaced.
    pub fn with(self, variant: Variant) -> Key {
        Key { variant, ..self }
    }

    /// Returns the key with its subject replaced.
    pub fn about(self, subject: &str) -> Key {
        Key { subject: Some(subject.into()), ..self }
    }

    /// Returns the name used in results.
    pub fn name(&self) -> String {
        self.to_string()
    }

    /// Returns the name without the part, as used in the list of a fault or a cell.
    pub fn name_in_part(&self) -> String {
        self.clone().at(Part::Whole).name()
    }

    /// Returns the key for display, which shows a response time outside stalls as the plain response time.
    pub fn shown(self) -> Key {
        if self.variant == Variant::OutsideStalls { self.with(Variant::Plain) } else { self }
    }

    /// Returns whether the key is the plain variant of `quantity` without a doubled knob, in any part.
    pub fn is(&self, quantity: &str) -> bool {
        self.quantity.name == quantity && self.variant == Variant::Plain && self.doubled.is_none()
    }

    /// Creates the metric for a real-time value. The bounds of its interval are kept only if both are finite.
    pub fn measured(&self, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Metric {
        let Quantity { unit, better, class, .. } = *self.quantity;
        let (lower, upper) = bounds.filter(|(lower, upper)| lower.is_finite() && upper.is_finite()).unzip();
        Metric { name: self.name(), value, lower, upper, unit: unit.into(), better, class, n }
    }

    /// Creates the metric for a count or duration in virtual time.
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
        name += self.variant.suffix();
        match &self.part {
            Part::Host(host) => name += &format!("{OF}{host}"),
            Part::Rung(rate) => name += &format!("{OF}{rate}"),
            _ => {}
        }
        formatter.write_str(&self.doubled.map(|knob| knob.name_of(&name)).unwrap_or(name))
    }
}

impl Part {
    /// Returns the name that `quantity` of this part has in the result's list.
    pub fn name_of(&self, quantity: &str) -> String {
        Key::new(quantity).at(self.clone()).name()
    }

    /// Returns a metric of this part, renamed for the result's list.
    pub fn listed(&self, metric: &Metric) -> Metric {
        Metric { name: Key::of(&metric.name).at(self.clone()).name(), ..metric.clone() }
    }

    /// Returns the prefix of this part's metric names. It is empty for the whole run and for parts that add a suffix
    /// instead.
    pub fn prefix(&self) -> String {
        match self {
            Part::Whole | Part::Host(_) | Part::Rung(_) => String::new(),
            Part::Episode(name) => name.clone(),
            Part::Groups(count) => format!("groups_{count}"),
            Part::Size(replicas) => format!("replicas_{replicas}"),
            Part::Loop { replicas, clients } => format!("replicas_{replicas}_clients_{clients}"),
            Part::Cell { place, replicas, load: LoadKind::Closed { clients } } => {
                format!("{place}_replicas_{replicas}_clients_{clients}")
            }
            Part::Cell { place, replicas, load: LoadKind::Open { rate_per_s: rate } } => {
                format!("{place}_replicas_{replicas}_rate_{rate:.0}")
            }
            Part::Growth { place, clients } => format!("{place}_clients_{clients}"),
        }
    }

    /// Returns the prefix with spaces in place of underscores.
    pub fn in_words(&self) -> String {
        self.prefix().replace('_', " ")
    }
}
