//! Charts of the costs per unit of work at three sizes.

use std::collections::BTreeSet;

use consensus_bench_run::workloads::growth::Growth;

use super::chart::{Axis, Card, ChartData, ChartForm, ChartPoint, ChartSeries, Scale, Style};
use super::{View, card_from_views, ids, view};

const ABOUT: &str = "A level or falling line is healthy. A cost grows if it more than doubles between the last two sizes. \
                     A hollow mark is the lower bound of a run that was stopped.";

/// Returns the card with a view for each workload and cost. Those that grow come first.
pub(crate) fn card(all: &[Growth]) -> Option<Card> {
    let mut all: Vec<&Growth> = all.iter().collect();
    all.sort_by_key(|growth| !growth.grows);
    let key = |growth: &Growth| (growth.workload.clone(), growth.cost());
    let mut seen = BTreeSet::new();
    let views = all.iter().copied().map(key).filter(|key| seen.insert(key.clone())).map(|wanted| {
        let alike: Vec<&Growth> = all.iter().copied().filter(|growth| key(growth) == wanted).collect();
        view_of(&alike)
    });
    card_from_views(ids::GROWTH, "Does a cost grow with the size of the work?", ABOUT, views.collect())
}

fn view_of(alike: &[&Growth]) -> View {
    let first = alike[0];
    let title = format!("{}: {}", first.workload, first.cost());
    let mut chart = ChartData::new(
        title.clone(),
        ChartForm::Lines,
        Axis::of(&first.size_of, "1", Scale::Log),
        Axis::of(&first.cost(), first.metric.quantity().unit, Scale::Log),
        alike.iter().copied().map(series_of).collect(),
    );
    chart.notes.extend(alike.iter().flat_map(|growth| growth.remarks()));
    view(title, "cost per unit", chart)
}

fn series_of(growth: &Growth) -> ChartSeries {
    let mut points: Vec<ChartPoint> =
        growth.values.iter().map(|&(size, value)| ChartPoint::at(size as f64, value)).collect();
    if let Some(last) = points.last_mut() {
        last.hollow = growth.is_stopped;
    }
    ChartSeries {
        name: growth.protocol.clone(),
        protocol: Some(growth.protocol.clone()),
        style: Style::Line,
        points,
    }
}
