//! The section on hosts: the response times that each load generator measured, and the CPU load of each machine.

use std::collections::BTreeMap;

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{Metric, ScenarioResult};
use consensus_bench_table::{Cell, Table};
use maud::{Markup, html};

use crate::identity::Appearances;
use crate::material::{Material, Rows};

/// The columns, each with its metric and heading.
const COLUMNS: [(&Key, &str); 5] = [
    (metric::RESPONSE_NS_P50, "median response"),
    (metric::RESPONSE_NS_P99, "p99 of responses"),
    (metric::STALLED_SHARE, "requests during stalls"),
    (metric::BUSY_CORES, "busy cores"),
    (metric::CORES, "cores it may use"),
];

/// Renders a table for each scenario that ran on several hosts or with several generators. Returns `None` if there is
/// no such scenario.
pub(crate) fn section(material: &Material, looks: &Appearances) -> Option<Markup> {
    let tables: Vec<Markup> = material.scenarios().iter().filter_map(|rows| table(rows, looks)).collect();
    if tables.is_empty() {
        return None;
    }
    Some(html! {
        p { "The response times that each load generator measured, and the total CPU load of its host. A generator \
             that differs from the others has a slower link or a busier host." }
        @for table in tables { (table) }
    })
}

fn table(rows: &Rows, looks: &Appearances) -> Option<Markup> {
    let of_hosts: Vec<(&ScenarioResult, BTreeMap<String, Vec<&Metric>>)> =
        rows.shown().map(|result| (result, by_host(result))).filter(|(_, hosts)| !hosts.is_empty()).collect();
    if of_hosts.is_empty() {
        return None;
    }
    let value = |metrics: &[&Metric], key: &Key| {
        let of = |metric: &&&Metric| metric.key.is(key);
        metrics.iter().find(of).map_or("-".into(), |metric| key.quantity().text(metric.value, &metric.unit))
    };
    let heads = [&["protocol", "host"][..], &COLUMNS.map(|(_, head)| head)].concat();
    let mut table = Table::new(&heads).scrolling(format!("Hosts in {}", rows.title));
    for (result, hosts) in &of_hosts {
        for (host, metrics) in hosts {
            let names = [looks.name_cell(&result.protocol, &rows.name_of(result)), Cell::from(host)];
            let values = COLUMNS.map(|(key, _)| Cell::from(value(metrics, key)));
            table.add_row_of(Some(&result.protocol), names.into_iter().chain(values));
        }
    }
    Some(html! { h3 { (rows.title) } (table.html()) })
}

/// Groups the metrics that belong to a single host or generator by its name.
fn by_host(row: &ScenarioResult) -> BTreeMap<String, Vec<&Metric>> {
    let mut hosts: BTreeMap<String, Vec<&Metric>> = BTreeMap::new();
    for metric in row.sound_metrics() {
        if let Part::Host(host) = metric.key.part() {
            hosts.entry(host.clone()).or_default().push(metric);
        }
    }
    hosts
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::summary::cpu_of_rung;

    use super::*;
    use crate::samples;

    #[test]
    fn a_rate_of_the_curve_is_not_taken_for_a_host() {
        let mut result = samples::rows().remove(0);
        result.metrics =
            vec![cpu_of_rung(5_000.0, 900.0, 5), Metric::measured(&Key::parse("cores@a"), 2.0, None, 1)];
        assert_eq!(by_host(&result).into_keys().collect::<Vec<_>>(), ["a"]);
    }
}
