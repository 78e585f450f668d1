//! The results of measurements in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_load::load_kind::LoadKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::headline::named;
use super::key::{Key, Part};
use super::{ClusterConduct, Metric, Waits};
use crate::metric;
use crate::results::ScenarioResult;

/// The counts and latencies of every combination in virtual time. They are the same on every machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExactResult {
    /// The reason why the protocol was not simulated; none if it was.
    pub not_simulated: Option<String>,
    /// All combinations, ordered by topology and then by cluster size.
    pub cells: Vec<ExactCell>,
    /// The growth of costs with the cluster size, if there are at least three sizes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub growth: Vec<GrowthFit>,
    /// The number of simulator events in all combinations.
    pub events: u64,
    /// The explanation of a response time above its floor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits: Option<Waits>,
}

/// The results for one combination of topology, cluster size and load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExactCell {
    /// The topology, which places replicas and clients.
    pub topology: String,
    /// The number of replicas.
    pub replicas: usize,
    /// Clients, each with one request in flight; 0 in an open loop.
    pub clients: usize,
    /// Requests per second that an open loop offers; none in a closed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offered_per_s: Option<f64>,
    /// Commits that were counted.
    pub commits: u64,
    /// The costs and latencies of the counted commits.
    pub metrics: Vec<Metric>,
    /// The behaviour of the cluster during the counted commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conduct: Option<ClusterConduct>,
}

/// The growth of one cost with the number of replicas n, modelled as n^exponent. It is fitted by least squares on
/// logarithms, over the cluster sizes of one topology and client count.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GrowthFit {
    /// The topology, which places replicas and clients.
    pub topology: String,
    /// The number of clients.
    pub clients: usize,
    /// The name of the cost: `messages_per_batch` or `bytes_per_commit`.
    pub cost: String,
    /// The number of cluster sizes in the fit.
    pub sizes: usize,
    /// The exponent, rounded to six decimals because the last digits of logarithms differ between machines.
    pub exponent: f64,
    /// The share of the variance of the cost's logarithm that the fit explains, rounded to six decimals.
    pub r_squared: f64,
    /// The exponent of the protocol's floor over the same sizes; none if there is no floor.
    pub floor_exponent: Option<f64>,
}

impl ExactCell {
    /// Returns the metric with this name.
    pub fn metric(&self, name: impl AsRef<str>) -> Option<&Metric> {
        named(&self.metrics, name)
    }

    /// Returns the cell's `Part`, assuming a built-in topology. [`part_of`] works for all topologies.
    pub fn part(&self) -> Part {
        self.part_at(&sanitize_name(&self.topology))
    }

    /// Returns the cell's `Part`, given the name of its topology in metrics.
    fn part_at(&self, place: &str) -> Part {
        let load = match self.offered_per_s {
            Some(rate_per_s) => LoadKind::Open { rate_per_s },
            None => LoadKind::Closed { clients: self.clients },
        };
        Part::Cell { place: place.into(), replicas: self.replicas, load }
    }

    /// Returns the cell's metrics with the keys that they have in the result's list.
    pub fn listed<'a>(&'a self, places: &Places) -> impl Iterator<Item = Metric> + use<'a> {
        let part = self.part_at(places.of(&self.topology));
        self.metrics.iter().map(move |metric| part.listed(metric))
    }
}

/// Returns the part under which a result lists the metrics of one of its cells.
pub fn part_of(row: &ScenarioResult, cell: &ExactCell) -> Part {
    let cells = row.exact.as_ref().map_or(&[][..], |exact| &exact.cells);
    let place = |cell: &ExactCell| (cell.topology.clone(), cell.replicas, cell.clients, cell.offered_per_s);
    let listed = || {
        // Metrics are listed in the order of their cells.
        let before = cells.iter().take_while(|one| place(one) != place(cell));
        let first = row.metrics.get(before.map(|one| one.metrics.len()).sum::<usize>())?;
        let Part::Cell { place, .. } = first.key.part() else { return None };
        let part = cell.part_at(place);
        (part.listed(cell.metrics.first()?).key == first.key).then_some(part)
    };
    listed().unwrap_or_else(|| cell.part())
}

/// The names of topologies in metrics. They derive from each topology's name rather than its file, whose path may vary.
/// Duplicate names get a numeric suffix.
#[derive(Debug, Default)]
pub struct Places(BTreeMap<String, String>);

impl Places {
    /// Builds the map from pairs of a topology reference and the name of that topology.
    pub fn of_topologies<'a>(named: impl IntoIterator<Item = (&'a str, String)>) -> Places {
        let mut places = BTreeMap::new();
        let mut taken = BTreeSet::new();
        for (reference, name) in named {
            if places.contains_key(reference) {
                continue;
            }
            // Non-ASCII letters are kept, so that names in any language stay distinct.
            let plain: String = name.chars().map(|c| if c.is_alphanumeric() { c } else { '_' }).collect();
            let numbered = (2..).map(|number| format!("{plain}_{number}"));
            let free = std::iter::once(plain.clone()).chain(numbered).find(|name| !taken.contains(name));
            let place = free.unwrap_or(plain);
            taken.insert(place.clone());
            places.insert(reference.to_string(), place);
        }
        Places(places)
    }

    fn of<'a>(&'a self, reference: &'a str) -> &'a str {
        self.0.get(reference).map_or(reference, String::as_str)
    }
}

/// Returns the key of a fit's metric in the result's list.
pub fn growth_key(fit: &GrowthFit, places: &Places) -> Key {
    growth_key_at(fit, places.of(&fit.topology))
}

fn growth_key_at(fit: &GrowthFit, place: &str) -> Key {
    metric::GROWTH_EXPONENT.about(&fit.cost).at(Part::Growth { place: place.into(), clients: fit.clients })
}

/// Replaces all but ASCII letters and digits with `_`, because a custom topology may be referred to by its path.
fn sanitize_name(topology: &str) -> String {
    topology.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::files;

    #[test]
    fn metrics_use_topology_names_rather_than_file_names() {
        let named = |references: &[(&'static str, &str)]| {
            Places::of_topologies(references.iter().map(|(reference, name)| (*reference, name.to_string())))
        };
        let places =
            named(&[("東京.toml", "tokyo"), ("大阪.toml", "osaka"), ("東京.toml", "tokyo"), ("lan", "lan")]);
        assert_eq!(["東京.toml", "大阪.toml", "lan"].map(|file| places.of(file)), ["tokyo", "osaka", "lan"]);
        let places =
            named(&[("a.toml", "東京"), ("b.toml", "大阪"), ("c.toml", "my wan"), ("d/c.toml", "my-wan")]);
        assert_eq!(
            ["a.toml", "b.toml", "c.toml", "d/c.toml"].map(|file| places.of(file)),
            ["東京", "大阪", "my_wan", "my_wan_2"]
        );
    }

    #[test]
    fn cell_metrics_are_found_under_their_stored_names() {
        let mut result = files::sample_run().results.remove(0);
        let metrics = result.metrics[..2].to_vec();
        let cell = |topology: &str, clients| ExactCell {
            topology: topology.into(),
            replicas: 3,
            clients,
            offered_per_s: None,
            commits: 1,
            metrics: metrics.clone(),
            conduct: None,
        };
        let cells = vec![cell("東京.toml", 1), cell("大阪.toml", 1), cell("lan", 16)];
        let names = [("東京.toml", "tokyo"), ("大阪.toml", "osaka"), ("lan", "lan")];
        let places = Places::of_topologies(names.map(|(file, name)| (file, name.into())));
        result.metrics = cells.iter().flat_map(|cell| cell.listed(&places)).collect();
        result.exact = Some(ExactResult { cells: cells.clone(), ..ExactResult::default() });
        let prefixes: Vec<String> = cells.iter().map(|cell| part_of(&result, cell).prefix()).collect();
        assert_eq!(
            prefixes,
            ["tokyo_replicas_3_clients_1", "osaka_replicas_3_clients_1", "lan_replicas_3_clients_16"]
        );
        for cell in &cells {
            assert!(result.metric(metrics[0].key.at(part_of(&result, cell))).is_some());
        }
        // Earlier versions stored metrics under the names of the topology files.
        result.metrics = cells
            .iter()
            .flat_map(|cell| {
                cell.metrics.iter().map(|one| Metric { key: one.key.at(cell.part()), ..one.clone() })
            })
            .collect();
        assert_eq!(part_of(&result, &cells[2]), cells[2].part());
        assert_eq!(part_of(&result, &cells[0]), cells[0].part());
    }
}
