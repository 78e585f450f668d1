//! The search space: a few levels for each tunable, derived from its range and scale.
//!
//! The levels are discrete because doubling a batch may matter whereas one more command does not, and because settings
//! that are proposed twice then need to run only once.

use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_data::text::offer;
use protocol_core::{Role, Scale, StorageSpec, Tunable};
use thiserror::Error;

use crate::trial::{SettingValues, Trial};

/// The number of doublings on each side of the current value, on a logarithmic scale.
const DOUBLINGS: i32 = 8;
/// The first non-zero level of a logarithmic scale whose current value is zero, in the tunable's unit.
const FIRST_NONZERO_LEVEL: f64 = 16.0;
/// A linear scale this long or shorter has a level for each value.
const MAX_UNIT_STEPS: f64 = 101.0;
/// The approximate number of evenly spaced levels on a longer scale. More are added at doubling distances from the
/// current value.
const COARSE_STEPS: f64 = 10.0;

/// A tunable with the values that are tried.
#[derive(Clone, Debug)]
pub struct Dimension {
    /// The tunable.
    pub tunable: Tunable,
    /// The values, in ascending order.
    pub levels: Vec<f64>,
    /// The index of the current value.
    pub base: usize,
}

/// The tunables and values that are searched.
#[derive(Clone, Debug)]
pub struct Space {
    dimensions: Vec<Dimension>,
}

/// The index of a level in each dimension.
pub type Point = Vec<usize>;

/// An error that leaves nothing to search.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs)]
pub enum SpaceError {
    /// The protocol has no such tunable.
    #[error("{protocol} has no tunable `{name}`; {}", offer_tunables(protocol, name, known))]
    Unknown { protocol: String, name: String, known: String },
    /// The tunable cannot change while a cluster runs.
    #[error("{}", not_live(protocol, name, known))]
    NotLive {
        protocol: String,
        name: String,
        /// The names of the tunables that can, or `nothing`.
        known: String,
    },
    /// The protocol has no tunable without a hidden trade-off.
    #[error(
        "{protocol} has only tunables with hidden trade-offs; name some with `--tunable`; available: {known}"
    )]
    Nothing { protocol: String, known: String },
}

/// The list of [`SpaceError::NotLive`] if no tunable can change.
pub(super) const NO_TUNABLE: &str = "nothing";

fn not_live(protocol: &str, name: &str, known: &str) -> String {
    if known == NO_TUNABLE {
        format!(
            "{protocol} has no tunable that can change while a cluster runs; `--goal` in place of `--adapt` searches for fixed values"
        )
    } else {
        format!("{protocol}: `{name}` can't change while a cluster runs; tunables that can: {known}")
    }
}

fn offer_tunables(protocol: &str, name: &str, known: &str) -> String {
    offer(name, known.split_terminator(", "), &format!("`cargo consensus-bench list {protocol}`"))
}

impl Space {
    /// Returns the space of the named tunables, or of all tunables without a hidden trade-off if `names` is empty.
    pub fn of(trial: &Trial, names: &[String]) -> Result<Space, SpaceError> {
        let tunables = trial.job.protocol.descriptor().tunables;
        let known = || tunables.iter().map(|tunable| tunable.name).collect::<Vec<_>>().join(", ");
        let protocol = trial.job.name.clone();
        if let Some(name) = names.iter().find(|name| tunables.iter().all(|tunable| tunable.name != **name)) {
            return Err(SpaceError::Unknown { protocol, name: name.clone(), known: known() });
        }
        let on_disk = trial.job.scenario.storage == StorageConfig::Wal;
        let wanted = |tunable: &&Tunable| match names {
            [] => tunable.trades.is_none() && (on_disk || tunable.name != StorageSpec::GROUP_COMMIT.name),
            names => names.iter().any(|name| name == tunable.name),
        };
        let dimensions: Vec<Dimension> = tunables
            .iter()
            .filter(wanted)
            .filter_map(|tunable| {
                let in_force = trial.in_force(&SettingValues::new(), tunable.name)?;
                Some(Dimension::of(*tunable, in_force, trial.replicas()))
            })
            .filter(|dimension| dimension.levels.len() > 1)
            .collect();
        if dimensions.is_empty() {
            return Err(SpaceError::Nothing { protocol, known: known() });
        }
        Ok(Space { dimensions })
    }

    /// Creates a space with these dimensions.
    #[cfg(test)]
    pub(crate) fn new(dimensions: Vec<Dimension>) -> Space {
        Space { dimensions }
    }

    /// Returns the dimensions.
    pub fn dimensions(&self) -> &[Dimension] {
        &self.dimensions
    }

    /// Returns the point of the current settings.
    pub fn base(&self) -> Point {
        self.dimensions.iter().map(|one| one.base).collect()
    }

    /// Returns the number of points.
    pub fn size(&self) -> usize {
        self.dimensions.iter().map(|one| one.levels.len()).product()
    }

    /// Returns the settings of a point that differ from the current settings.
    pub fn settings(&self, point: &[usize]) -> SettingValues {
        let changed = self.dimensions.iter().zip(point).filter(|(one, level)| **level != one.base);
        changed.map(|(one, &level)| (one.tunable.name.to_string(), one.levels[level])).collect()
    }

    /// Returns the point of these settings, or `None` if a name is not a dimension or a value is not a level.
    pub(crate) fn point(&self, settings: &SettingValues) -> Option<Point> {
        let mut point = self.base();
        for (name, value) in settings {
            let place = self.dimensions.iter().position(|one| one.tunable.name == name)?;
            point[place] = self.dimensions[place].levels.iter().position(|level| level == value)?;
        }
        Some(point)
    }
}

impl Dimension {
    /// Returns the levels around the current value, for a cluster of this many replicas.
    pub fn of(tunable: Tunable, in_force: f64, replicas: usize) -> Dimension {
        let (low, high) = tunable.range;
        let mut levels = if tunable.is_flag() {
            vec![0.0, 1.0]
        } else if tunable.scale == Scale::Logarithmic {
            let middle = if in_force > 0.0 { in_force } else { FIRST_NONZERO_LEVEL };
            let doublings = if in_force > 0.0 { -DOUBLINGS..=DOUBLINGS } else { 0..=DOUBLINGS + 2 };
            // Drop levels below 1: times under a millisecond belong to tunables with a smaller unit.
            let doubled =
                doublings.map(|times| rounded(middle * 2f64.powi(times))).filter(|&level| level >= 1.0);
            doubled.chain((low == 0.0).then_some(0.0)).collect()
        } else {
            linear_levels(
                low,
                if counts_replicas(&tunable) { high.min(replicas as f64) } else { high },
                in_force,
            )
        };
        levels.push(in_force);
        levels.retain(|level| (low..=high).contains(level) && !means_scenario_default(&tunable, *level));
        levels.sort_by(f64::total_cmp);
        levels.dedup();
        let base = levels.iter().position(|&level| level == in_force).unwrap_or_default();
        Dimension { tunable, levels, base }
    }
}

/// Returns all values of a short scale. For a long one, returns steps of a tenth of its range and finer steps near the
/// current value.
fn linear_levels(low: f64, high: f64, in_force: f64) -> Vec<f64> {
    if high - low <= MAX_UNIT_STEPS {
        return (0..).map(|index| low + f64::from(index)).take_while(|&level| level <= high).collect();
    }
    let step = rounded((high - low) / COARSE_STEPS);
    let coarse = (0..=COARSE_STEPS as u32).map(|index| low + f64::from(index) * step);
    let distances = (0i32..).map(|times| 2f64.powi(times)).take_while(|&distance| distance < step);
    coarse.chain(distances.flat_map(|distance| [in_force - distance, in_force + distance])).collect()
}

/// Returns whether a tunable counts replicas, and so is limited by the cluster's size.
fn counts_replicas(tunable: &Tunable) -> bool {
    matches!(tunable.role, Role::ReadQuorum | Role::WriteQuorum) || tunable.name.ends_with("_replicas")
}

/// Returns whether the level is the zero of a timing tunable. That means "use the scenario's value", which already has
/// its own level.
fn means_scenario_default(tunable: &Tunable, level: f64) -> bool {
    level == 0.0 && protocol_core::Timing::default().in_force_ms(tunable).is_some()
}

/// Rounds to an integer, because tunables count commands, bytes or milliseconds.
fn rounded(value: f64) -> f64 {
    value.round()
}
