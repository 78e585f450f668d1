//! The tunables of a protocol with their values, and conversions to the units that the rules use.

use std::collections::BTreeMap;

use protocol_core::{Descriptor, Role, Settings};

use consensus_bench_data::results::Change;

/// A protocol's tunable with its current value.
#[derive(Clone, Debug, PartialEq)]
pub struct TunableValue {
    /// The name, which ends in the unit.
    pub name: String,
    /// The purpose of the tunable.
    pub role: Role,
    /// The effective value.
    pub value: f64,
    /// Value when it is not set.
    pub default: f64,
    /// Smallest and largest allowed value.
    pub range: (f64, f64),
}

/// Returns the tunables of a protocol under these settings. The list is empty if the settings are invalid for the
/// protocol.
pub(crate) fn knobs(descriptor: &Descriptor, values: &BTreeMap<String, f64>) -> Vec<TunableValue> {
    let Ok(settings) = Settings::checked(values.clone(), descriptor) else { return Vec::new() };
    let knob = |tunable: &protocol_core::Tunable| TunableValue {
        name: tunable.name.into(),
        role: tunable.role,
        value: settings.get(tunable),
        default: tunable.default,
        range: tunable.range,
    };
    descriptor.tunables.iter().map(knob).collect()
}

impl TunableValue {
    /// Returns the number of commands that fit in a batch, for a tunable that limits batches.
    pub fn commands(&self, payload_bytes: f64) -> f64 {
        if self.name.ends_with("_bytes") {
            (self.value / payload_bytes.max(1.0)).floor().max(1.0)
        } else {
            self.value
        }
    }

    /// Returns the value in nanoseconds, or `None` if its unit is not a unit of time.
    pub(crate) fn nanoseconds(&self) -> Option<f64> {
        let unit = self.name.rsplit('_').next()?;
        let scale = match unit {
            "ns" => 1.0,
            "us" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            _ => return None,
        };
        Some(self.value * scale)
    }

    /// Converts a time to this tunable's unit, rounded up and clamped to its range. Returns `None` if the unit is not a
    /// unit of time.
    pub(crate) fn of_nanoseconds(&self, ns: f64) -> Option<f64> {
        let one = TunableValue { value: 1.0, ..self.clone() }.nanoseconds()?;
        Some(self.within((ns / one).ceil()))
    }

    /// Clamps `value` to the tunable's range.
    pub(crate) fn within(&self, value: f64) -> f64 {
        value.clamp(self.range.0, self.range.1)
    }

    /// Returns the change that sets this tunable to `to`.
    pub(crate) fn change_to(&self, to: f64) -> Change {
        Change::Setting { name: self.name.clone(), from: self.value, to }
    }
}
