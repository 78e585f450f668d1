//! Collects the values of entries with equal conditions: a series for each metric, and for times also for each machine.

use std::collections::BTreeMap;

use consensus_bench_data::results::{Class, Metric, ScenarioResult};
use consensus_bench_data::scenario::Scenario;

use super::{MetricSeries, Observation};

/// The series of one row. It expects the newest entry first.
pub(super) struct RowSeries {
    namespace: String,
    key: String,
    scenario: Scenario,
    settings: BTreeMap<String, f64>,
    /// The maximum number of observations kept per series.
    most: usize,
    /// The origins of the entries, which all their metrics share.
    origins: Vec<Observation>,
    /// The fingerprints of the machines, in order of first appearance.
    machines: Vec<String>,
    /// The metrics, sorted by name.
    metrics: Vec<MetricValues>,
}

/// The values of one metric.
struct MetricValues {
    name: String,
    /// The metric in the newest entry that has it, for its unit, direction and class.
    newest: Metric,
    /// The values from each machine. An exact metric has all of them in the first place.
    by_machine: Vec<Values>,
}

#[derive(Clone, Default)]
struct Values {
    /// The values, newest first, each with the index of its origin.
    kept: Vec<(usize, f64)>,
    /// The number of older values that were dropped.
    older: usize,
    /// The index of the origin that was added last.
    last: Option<usize>,
}

/// An entry whose values are being added.
pub(super) struct Adding<'a> {
    row: &'a mut RowSeries,
    origin: usize,
    machine: usize,
    is_disturbed: bool,
    /// The index of the first metric that may still follow.
    next: usize,
}

impl RowSeries {
    /// Creates series without metrics, which are named after `row`.
    pub(super) fn new(namespace: &str, key: &str, row: &ScenarioResult, most: usize) -> RowSeries {
        RowSeries {
            namespace: namespace.into(),
            key: key.into(),
            scenario: row.scenario.clone(),
            settings: row.settings.clone(),
            most,
            origins: Vec::new(),
            machines: Vec::new(),
            metrics: Vec::new(),
        }
    }

    /// Prepares for those metrics of `row` that have one of the `names`, or for all if there are no names.
    pub(super) fn declare(&mut self, row: &ScenarioResult, names: &[&str]) {
        for metric in &row.metrics {
            let name = metric.key.name();
            if (names.is_empty() || names.contains(&name))
                && let Err(place) = self.metrics.binary_search_by(|known| known.name.as_str().cmp(name))
            {
                let values =
                    MetricValues { name: name.into(), newest: metric.clone(), by_machine: Vec::new() };
                self.metrics.insert(place, values);
            }
        }
    }

    /// Begins to add the values of an entry, or adds those that were not declared at the last attempt.
    pub(super) fn adding(&mut self, origin: Observation, machine: &str, is_disturbed: bool) -> Adding<'_> {
        if self.origins.last().is_none_or(|last| last.entry != origin.entry) {
            self.origins.push(origin);
        }
        let index = self.machines.iter().position(|known| known == machine).unwrap_or(self.machines.len());
        if index == self.machines.len() {
            self.machines.push(machine.into());
        }
        Adding { origin: self.origins.len() - 1, machine: index, is_disturbed, next: 0, row: self }
    }

    /// Returns the series that have values, each with its number of older ones.
    pub(super) fn finish(self) -> Vec<(MetricSeries, usize)> {
        let mut all = Vec::new();
        for MetricValues { name, newest, by_machine } in &self.metrics {
            for (values, machine) in
                by_machine.iter().zip(&self.machines).filter(|(one, _)| one.last.is_some())
            {
                let oldest_first = values.kept.iter().rev();
                let series = MetricSeries {
                    namespace: self.namespace.clone(),
                    key: self.key.clone(),
                    metric: name.clone(),
                    unit: newest.unit.clone(),
                    better: newest.better,
                    class: newest.class,
                    fingerprint: if newest.class == Class::Exact { None } else { Some(machine.clone()) },
                    scenario: self.scenario.clone(),
                    settings: self.settings.clone(),
                    observations: oldest_first
                        .map(|&(origin, value)| Observation { value, ..self.origins[origin].clone() })
                        .collect(),
                };
                all.push((series, values.older));
            }
        }
        all
    }
}

impl Adding<'_> {
    /// Adds the value of a metric, or returns `false` if it was not declared. The names must come in ascending order.
    pub(super) fn add(&mut self, name: &str, value: f64) -> bool {
        let rest = &mut self.row.metrics[self.next..];
        let Some(skipped) = rest.iter().position(|known| known.name == name) else { return false };
        self.next += skipped + 1;
        let MetricValues { newest, by_machine, .. } = &mut rest[skipped];
        if self.is_disturbed && newest.can_be_disturbed() {
            return true;
        }
        let machine = if newest.class == Class::Exact { 0 } else { self.machine };
        if by_machine.len() <= machine {
            by_machine.resize(machine + 1, Values::default());
        }
        let values = &mut by_machine[machine];
        if values.last.replace(self.origin) == Some(self.origin) {
            return true;
        }
        if values.kept.len() == self.row.most {
            values.older += 1;
        } else {
            values.kept.push((self.origin, value));
        }
        true
    }
}
