//! The charts of a report and their data, from which both the pictures and the exports are made.

mod arrangement;
pub mod axes;
pub mod chart;
mod cost;
mod faults;
mod fixed_work;
mod groups;
pub(crate) mod growth;
mod life;
mod load;
mod map;
mod marks;
mod over_time;
mod parts;
mod percentiles;
mod phases;
mod rows;
mod scalability;
mod settings;
pub mod svg;
mod topologies;
mod trend;
mod wide_area;

pub(crate) use arrangement::Arrangement;
pub use chart::ChartData;
pub(crate) use chart::{Card, View};
pub(crate) use svg::draw;

use crate::material::Material;

/// The maximum number of points drawn for a series.
pub(crate) const MOST_POINTS: usize = 160;

/// The ids of the cards, which advice and verdicts link to.
pub mod ids {
    /// The throughput in fixed work.
    pub(crate) const FIXED_WORK: &str = "fixed-work";
    /// Latency against throughput.
    pub(crate) const LOAD: &str = "latency-throughput";
    /// Percentile curves.
    pub(crate) const PERCENTILES: &str = "percentiles";
    /// Throughput and latency over time.
    pub(crate) const OVER_TIME: &str = "over-time";
    /// The phases of a stress test, in a panel for each protocol.
    pub(crate) const PHASES: &str = "phases";
    /// Commits around a fault.
    pub(crate) const OUTAGE: &str = "outage";
    /// The time to recover from each fault.
    pub(crate) const RECOVERY: &str = "recovery";
    /// The breakdown of a request's time.
    pub(crate) const PARTS: &str = "latency-parts";
    /// CPU, memory and network over time.
    pub(crate) const RESOURCES: &str = "resources";
    /// Throughput by clients and replicas.
    pub(crate) const SCALABILITY: &str = "scalability";
    /// Messages and bytes of a commit.
    pub(crate) const COST: &str = "cost";
    /// Costs per unit of work at three sizes.
    pub(crate) const GROWTH: &str = "growth";
    /// The rate against a setting's value.
    pub(crate) const RATE_BY_SETTING: &str = "rate-by-setting";
    /// The response time against a setting's value.
    pub(crate) const RESPONSE_BY_SETTING: &str = "response-by-setting";
    /// Response times by topology.
    pub(crate) const WIDE_AREA: &str = "wide-area";
    /// Pauses, memory and ageing in a long life.
    pub(crate) const LIFE: &str = "long-life";
    /// Response times and costs by number of groups.
    pub(crate) const GROUPS: &str = "groups";
    /// Metrics over earlier runs.
    pub(crate) const TREND: &str = "trend";
    /// The locations of the replicas.
    pub(crate) const TOPOLOGY: &str = "topology";
    /// Flame graphs.
    pub(crate) const PROFILE: &str = "profile";
}

/// Returns all charts that the material has data for, downsampled to at most `most_points` points per series.
pub(crate) fn cards(material: &Material, most_points: usize) -> Vec<Card> {
    let all = [
        settings::rate_card(material),
        settings::response_card(material),
        fixed_work::card(material),
        load::card(material),
        over_time::load_card(material),
        faults::outage_card(material),
        growth::card(&material.growth),
        faults::recovery_card(material),
        percentiles::card(material),
        parts::card(material),
        cost::card(material),
        scalability::card(material),
        over_time::resources_card(material),
        trend::card(material),
        topologies::card(material),
        phases::card(material),
        wide_area::card(material),
        life::card(material),
        groups::card(material),
    ];
    let mut cards: Vec<Card> = all.into_iter().flatten().collect();
    let has_variants = material.results().any(|row| !row.variant.is_empty());
    for view in cards.iter_mut().flat_map(|card| &mut card.views) {
        view.chart.thin(most_points);
        if has_variants {
            settings::tell_variants_apart(&mut view.chart);
        }
    }
    cards
}

/// Returns what a hollow mark means in a card.
pub(crate) fn meaning_of_hollow(card: &Card) -> &'static str {
    match card.id.as_str() {
        ids::LOAD => "a rate that was not sustained",
        ids::TREND => "a step to a new level, or the end of a drift",
        ids::RECOVERY => "the time is shorter if a line joins the axis, and may otherwise be longer",
        _ => "the value is lower if a line joins the axis, and otherwise higher",
    }
}

/// Returns what a protocol's thin line without marks means in a card.
pub(crate) fn meaning_of_thin(card: &Card) -> &'static str {
    match card.id.as_str() {
        ids::COST => "the least that each kind of protocol needs",
        ids::PERCENTILES => "single load generators",
        ids::SCALABILITY => "the Universal Scalability Law, fitted to the marks",
        _ => "the rate offered to each protocol",
    }
}

/// Returns a card with these views, or `None` if there is nothing to draw.
fn card_from_views(id: &str, title: &str, about: &str, mut views: Vec<View>) -> Option<Card> {
    views.retain(|view| !view.chart.is_empty());
    (!views.is_empty()).then(|| Card { id: id.into(), title: title.into(), about: about.into(), views })
}

/// Returns the view of a chart that has only one scale.
fn view(subject: impl Into<String>, metric: impl Into<String>, chart: ChartData) -> View {
    View { subject: subject.into(), metric: metric.into(), scale: String::new(), chart }
}

/// Returns two views of a chart: on a logarithmic scale first, and then on a linear one.
fn both_scales(subject: &str, metric: &str, chart: ChartData) -> [View; 2] {
    let linear = chart.on(chart::Scale::Linear);
    let of = |scale: &str, chart| View {
        subject: subject.into(),
        metric: metric.into(),
        scale: scale.into(),
        chart,
    };
    [of("logarithmic", chart), of("linear", linear)]
}

#[cfg(test)]
mod tests;
