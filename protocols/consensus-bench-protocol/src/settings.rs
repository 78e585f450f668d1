//! Values for the tunables of a protocol.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::tunable::Tunable;

/// The values of tunables, by name. A tunable without a value has its default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Settings {
    pub(crate) values: BTreeMap<String, f64>,
}

impl Settings {
    /// Returns the value that is set, or the tunable's default.
    pub fn get(&self, tunable: &Tunable) -> f64 {
        self.values.get(tunable.name).copied().unwrap_or(tunable.default)
    }

    /// Returns a copy of these settings in which `tunable` has `value` unless it is already set.
    pub fn or(&self, tunable: &Tunable, value: f64) -> Settings {
        let mut values = self.values.clone();
        values.entry(tunable.name.into()).or_insert(value);
        Settings { values }
    }

    /// Returns the values that were set explicitly.
    pub fn values(&self) -> &BTreeMap<String, f64> {
        &self.values
    }
}

/// The tunables that were changed since the launch. They are passed to a replica again after a restart.
#[derive(Default)]
pub(crate) struct LiveSettings(Vec<(&'static str, f64)>);

impl LiveSettings {
    pub(crate) fn insert(&mut self, name: &'static str, value: f64) {
        match self.0.binary_search_by_key(&name, |&(name, _)| name) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => self.0.insert(at, (name, value)),
        }
    }

    /// Returns the changed tunables, sorted by name.
    pub(crate) fn all(&self) -> &[(&'static str, f64)] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_value_of_each_tunable_is_kept() {
        let mut tuned = LiveSettings::default();
        for (name, value) in [("window", 1.0), ("batch", 2.0), ("window", 3.0)] {
            tuned.insert(name, value);
        }
        assert_eq!(tuned.all(), [("batch", 2.0), ("window", 3.0)]);
    }
}
