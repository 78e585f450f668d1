//! Maps of the topologies used in virtual time.

use consensus_bench_data::results::RunResults;
use consensus_bench_data::topology::{self, Topology};

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{card_from_views, ids, view};
use crate::material::Material;

const ABOUT: &str = "One-way delays between regions. Distances on the map approximate the delays.";

/// Returns the card for all topologies with more than one region.
pub(super) fn card(material: &Material) -> Option<Card> {
    let mut known: Vec<Topology> = Vec::new();
    for run @ RunResults { results: rows, .. } in &material.runs {
        let used = rows.iter().flat_map(|row| row.scenario.work.topologies());
        for name in used {
            let own = run.manifest.topologies.get(name).cloned();
            known.extend(own.or_else(|| topology::built_in(name).ok()));
        }
    }
    let mut views = Vec::new();
    for (index, topology) in known.iter().enumerate() {
        if topology.regions.len() > 1 && !known[..index].contains(topology) {
            views.push(view(topology.name.clone(), "delays", chart(topology)));
        }
    }
    card_from_views(ids::TOPOLOGY, "Where are the replicas?", ABOUT, views)
}

fn chart(topology: &Topology) -> ChartData {
    let series = topology.regions.iter().zip(&topology.one_way_ms).map(|(from, delays)| ChartSeries {
        name: from.clone(),
        protocol: None,
        style: Style::Marks,
        points: delays.iter().enumerate().map(|(to, ms)| ChartPoint::at(to as f64, ms * 1e6)).collect(),
    });
    let mut chart = ChartData::new(
        format!("{}: one-way delays between {} regions", topology.name, topology.regions.len()),
        ChartForm::Map,
        Axis::named("to", topology.regions.clone()),
        Axis::of("one-way delay", "ns", Scale::Linear),
        series.collect(),
    );
    if !topology.about.is_empty() {
        chart.notes.push(topology.about.clone());
    }
    chart
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::{ExactPlan, Work};

    use super::*;
    use crate::samples;

    #[test]
    fn custom_topologies_come_from_manifest_and_are_drawn_once() {
        let mut run = samples::material().runs.remove(0);
        let own = Topology { name: "ours".into(), ..topology::built_in("wan3").unwrap() };
        run.manifest.topologies.insert("ours.toml".into(), own);
        for row in &mut run.results {
            let topologies = vec!["lan".into(), "ours.toml".into(), "wan5".into(), "gone.toml".into()];
            row.scenario.work = Work::Exact(ExactPlan { topologies, ..ExactPlan::default() });
        }
        let card = card(&Material::of_runs("a", vec![run.clone(), run])).unwrap();
        let titles: Vec<&str> = card.views.iter().map(|view| view.chart.title.as_str()).collect();
        assert_eq!(
            titles,
            ["ours: one-way delays between 3 regions", "wan5: one-way delays between 5 regions"]
        );
    }
}
