//! Checks the shapes and ranges of a topology. Each error is one line with the file, the key and the remedy.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::{PerLink, Topology, TopologyError};
use crate::escape::escape_value;

/// The characters allowed in names of topologies and regions, which appear in file names and tables.
const NAME_CHARACTERS: &str = "letters, digits, `_` and `-`";

/// Checks a topology. `file` is its name in error messages.
pub(super) fn check(file: &str, topology: &Topology) -> Result<(), TopologyError> {
    let regions = &topology.regions;
    TopologyChecker { file, regions, names: regions.iter().map(String::as_str).collect() }.check(topology)
}

struct TopologyChecker<'a> {
    file: &'a str,
    regions: &'a [String],
    /// The regions, for look-ups.
    names: BTreeSet<&'a str>,
}

impl TopologyChecker<'_> {
    fn check(&self, topology: &Topology) -> Result<(), TopologyError> {
        self.require(is_valid_name(&topology.name), "name", &escape_value(&topology.name), NAME_CHARACTERS)?;
        self.check_regions()?;
        self.check_matrix("one_way_ms", &topology.one_way_ms, 0.0..=60_000.0, "0 to 60000")?;
        self.check_links("jitter_ms", &topology.jitter_ms, 0.0..=60_000.0, "0 to 60000")?;
        self.check_links("loss", &topology.loss, 0.0..=1.0, "0 to 1")?;
        self.check_links("duplication", &topology.duplication, 0.0..=1.0, "0 to 1")?;
        if let Some(rate) = &topology.bandwidth_bytes_per_s {
            self.check_links("bandwidth_bytes_per_s", rate, 1.0..=1e15, "1 to 1e15")?;
        }
        if let Some(placement) = &topology.placement {
            let some = !placement.is_empty();
            self.require(some, "placement", "[]", "one region for each replica, or no `placement` key")?;
            let mut places = placement.iter().enumerate();
            places.try_for_each(|(replica, region)| {
                self.check_region_exists(&format!("placement[{replica}]"), region)
            })?;
        }
        topology.client.as_ref().map_or(Ok(()), |region| self.check_region_exists("client", region))
    }

    fn check_regions(&self) -> Result<(), TopologyError> {
        self.require(!self.regions.is_empty(), "regions", "[]", "at least one region")?;
        let mut seen = BTreeSet::new();
        for (index, region) in self.regions.iter().enumerate() {
            self.require(
                is_valid_name(region),
                &format!("regions[{index}]"),
                &escape_value(region),
                NAME_CHARACTERS,
            )?;
            if !seen.insert(region) {
                return Err(TopologyError::RepeatedRegion { file: self.file.into(), region: region.clone() });
            }
        }
        Ok(())
    }

    fn check_links(
        &self,
        key: &str,
        links: &PerLink,
        range: RangeInclusive<f64>,
        allowed: &'static str,
    ) -> Result<(), TopologyError> {
        match links {
            PerLink::Every(value) => self.check_range(key, *value, &range, allowed),
            PerLink::Each(matrix) => self.check_matrix(key, matrix, range, allowed),
        }
    }

    fn check_matrix(
        &self,
        key: &str,
        matrix: &[Vec<f64>],
        range: RangeInclusive<f64>,
        allowed: &'static str,
    ) -> Result<(), TopologyError> {
        self.check_length(key, matrix.len(), "rows")?;
        for (from, row) in self.regions.iter().zip(matrix) {
            self.check_length(&format!("{key} from `{from}`"), row.len(), "values")?;
            let outside = self.regions.iter().zip(row).find(|(_, value)| !range.contains(*value));
            if let Some((to, value)) = outside {
                self.check_range(&format!("{key} from `{from}` to `{to}`"), *value, &range, allowed)?;
            }
        }
        Ok(())
    }

    fn check_length(&self, key: &str, found: usize, entries: &'static str) -> Result<(), TopologyError> {
        let regions = self.regions.len();
        if found == regions {
            return Ok(());
        }
        Err(TopologyError::Shape { file: self.file.into(), key: key.into(), found, entries, regions })
    }

    fn check_region_exists(&self, key: &str, region: &str) -> Result<(), TopologyError> {
        if self.names.contains(region) {
            return Ok(());
        }
        let known = self.regions.join(", ");
        Err(TopologyError::UnknownRegion {
            file: self.file.into(),
            key: key.into(),
            region: escape_value(region),
            known,
        })
    }

    fn check_range(
        &self,
        key: &str,
        value: f64,
        range: &RangeInclusive<f64>,
        allowed: &'static str,
    ) -> Result<(), TopologyError> {
        // The debug form keeps 1e300 short.
        self.require(range.contains(&value), key, &format!("{value:?}"), allowed)
    }

    fn require(
        &self,
        holds: bool,
        key: &str,
        value: &str,
        allowed: &'static str,
    ) -> Result<(), TopologyError> {
        if holds {
            return Ok(());
        }
        Err(TopologyError::OutOfRange {
            file: self.file.into(),
            key: key.into(),
            value: value.into(),
            allowed,
        })
    }
}

fn is_valid_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-')
}
