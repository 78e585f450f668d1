//! Metric keys. A key consists of a declared quantity, the part of the run that it belongs to, and a variant. Code
//! starts from the constants in `metrics.rs`, and [`Key::parse`] reads the names that come from outside.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use consensus_bench_load::load_kind::LoadKind;

use super::declared::{Combination, Quantity};
use super::window::Window;
use super::{Knob, Metric, OF, OUTSIDE_STALLS};

/// The identity of a metric. `Display` writes its name.
///
/// Keys are compared and ordered by their names, because files hold nothing else and a name can be ambiguous: a fault
/// or a topology may have any name. A key therefore always equals the key that is parsed from its name.
#[derive(Clone)]
pub struct Key {
    /// The name that follows from the fields. It is kept so that a comparison does not format anything.
    name: Cow<'static, str>,
    fields: Fields,
}

/// The components of a [`Key`], which has an accessor for each.
#[derive(Clone)]
pub(crate) struct Fields {
    pub(crate) part: Part,
    pub(crate) subject: Option<String>,
    pub(crate) quantity: &'static Quantity,
    pub(crate) variant: Variant,
    pub(crate) doubled: Option<Knob>,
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
    /// Returns the key of a quantity itself, in the whole run.
    pub(crate) const fn declared(quantity: &'static Quantity) -> Key {
        Key { name: Cow::Borrowed(quantity.name), fields: Fields::plain(quantity) }
    }

    /// Returns the name that files and output use.
    pub const fn name(&self) -> &str {
        match &self.name {
            Cow::Borrowed(name) => name,
            Cow::Owned(name) => name.as_str(),
        }
    }

    /// Returns the measured quantity.
    pub const fn quantity(&self) -> &'static Quantity {
        self.fields.quantity
    }

    /// Returns the part of the run in which the metric was measured.
    pub fn part(&self) -> &Part {
        &self.fields.part
    }

    /// Returns the subject of a [split](Quantity::is_split) quantity: a message variant, a read mode, or a cost that
    /// grows. The subject of an [unknown](Quantity::UNKNOWN) quantity is its name.
    pub fn subject(&self) -> Option<&str> {
        self.fields.subject.as_deref()
    }

    /// Returns the variant of the quantity.
    pub fn variant(&self) -> Variant {
        self.fields.variant
    }

    /// Returns the way in which the values of an episode's cycles or seeds become this metric.
    pub fn combination(&self) -> Combination {
        match self.variant() {
            Variant::Lowest => Combination::Minimum,
            Variant::Highest => Combination::Maximum,
            _ => self.quantity().combination,
        }
    }

    /// Returns the benchmark setting that was doubled for this measurement.
    pub fn doubled(&self) -> Option<Knob> {
        self.fields.doubled
    }

    /// Returns the metric's value in a window, or `None` if it has no formula or the window lacks what that needs.
    pub fn value_in(&self, window: &Window) -> Option<f64> {
        let (count, divisor) = self.quantity().formula?.fraction(window)?;
        Some(count / divisor).filter(|value| value.is_finite())
    }

    /// Returns the key with its part replaced. The rate of a cell is rounded, as it is in the name.
    pub fn at(&self, mut part: Part) -> Key {
        if let Part::Cell { load: LoadKind::Open { rate_per_s }, .. } = &mut part {
            *rate_per_s = rate_per_s.round_ties_even();
        }
        Fields { part, ..self.fields.clone() }.into()
    }

    /// Returns the key with its variant replaced.
    pub fn with(&self, variant: Variant) -> Key {
        Fields { variant, ..self.fields.clone() }.into()
    }

    /// Returns the key with its subject replaced.
    pub fn about(&self, subject: &str) -> Key {
        Fields { subject: Some(subject.into()), ..self.fields.clone() }.into()
    }

    /// Returns the key with its doubled setting replaced.
    pub fn with_doubled(&self, doubled: Option<Knob>) -> Key {
        Fields { doubled, ..self.fields.clone() }.into()
    }

    /// Returns the key for display, which shows a response time outside stalls as the plain response time.
    pub fn shown(&self) -> Key {
        if self.variant() == Variant::OutsideStalls { self.with(Variant::Plain) } else { self.clone() }
    }

    /// Returns whether both keys have the same declared quantity, in any part and variant.
    pub fn has_quantity_of(&self, other: &Key) -> bool {
        self.quantity().name == other.quantity().name
    }

    /// Returns whether the key is the plain variant without a doubled knob.
    pub(crate) fn is_plain(&self) -> bool {
        self.variant() == Variant::Plain && self.doubled().is_none()
    }

    /// Returns whether the key is plain and has the quantity of `other`, in any part.
    pub fn is(&self, other: &Key) -> bool {
        self.has_quantity_of(other) && self.is_plain()
    }
}

/// The key with the empty name, which no metric has.
impl AsRef<str> for Key {
    fn as_ref(&self) -> &str {
        self.name()
    }
}

impl Default for Key {
    fn default() -> Key {
        Key::declared(&Quantity::UNKNOWN)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        self.name == other.name
    }
}

impl PartialEq<&Key> for Key {
    fn eq(&self, other: &&Key) -> bool {
        self.name == other.name
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        self.name.cmp(&other.name)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.name(), formatter)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl Fields {
    /// Returns the fields of a quantity itself, in the whole run.
    pub(crate) const fn plain(quantity: &'static Quantity) -> Fields {
        Fields { part: Part::Whole, subject: None, quantity, variant: Variant::Plain, doubled: None }
    }
}

impl From<Fields> for Key {
    fn from(fields: Fields) -> Key {
        let prefix = fields.part.prefix();
        let words = [prefix.as_str(), fields.subject.as_deref().unwrap_or_default(), fields.quantity.name];
        let mut name = words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_");
        name += fields.variant.suffix();
        match &fields.part {
            Part::Host(host) => name += &format!("{OF}{host}"),
            Part::Rung(rate) => name += &format!("{OF}{rate}"),
            _ => {}
        }
        Key { name: fields.doubled.map(|knob| knob.name_of(&name)).unwrap_or(name).into(), fields }
    }
}

impl Part {
    /// Returns a metric of this part, with its key in the result's list.
    pub fn listed(&self, metric: &Metric) -> Metric {
        Metric { key: metric.key.at(self.clone()), ..metric.clone() }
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

    /// Returns the size of the part's cluster, if the part has a size of its own.
    pub fn replicas(&self) -> Option<usize> {
        match *self {
            Part::Size(replicas) | Part::Loop { replicas, .. } | Part::Cell { replicas, .. } => {
                Some(replicas)
            }
            _ => None,
        }
    }
}
