//! Formats a model and its predictions for a terminal.

use consensus_bench_data::results::Estimate;
use consensus_bench_data::scenario::Deployment;
use consensus_bench_table::{Table, quantity};

use super::closed::SizeParameters;
use super::folds::{ChosenLaw, CrossValidation};
use super::{ErrorSummary, Model, ModelledLoad, PlaceModel, Prediction};

const ERROR_HEADS: [&str; 5] = ["loops", "quantity", "held out", "median error", "worst"];
const PREDICTION_HEADS: [&str; 8] = ["place", "n", "load", "commits/s", "p50", "p99", "CPU/commit", "by"];

/// Formats a whole model: its input, its laws and their errors.
pub fn text(model: &Model) -> String {
    let mut lines = vec![format!("{}, from {}", model.protocol, model.runs.join(", "))];
    for (place, deployment) in model.places() {
        lines.push(String::new());
        lines.extend(place_lines(place, deployment));
    }
    lines.join("\n")
}

fn place_lines(place: &PlaceModel, deployment: Option<&Deployment>) -> Vec<String> {
    let closed = place.cells.iter().filter(|cell| matches!(cell.load, ModelledLoad::Clients(_))).count();
    let mut lines = vec![format!(
        "{}: {closed} cells of closed loops, {} of open loops",
        place.surroundings.name_on(deployment),
        place.cells.len() - closed
    )];
    lines.extend(place.disturbed.iter().map(|reason| format!("  disturbed: {reason}")));
    if let Some(chosen) = &place.closed {
        lines.push(format!("  closed loops: {}", format_family(chosen)));
        lines.extend(place.parameters.iter().map(format_size_parameters));
    }
    if let Some(chosen) = &place.open {
        lines.push(format!("  open loops: {}", format_family(chosen)));
        let capacities = chosen.law.capacity_per_s.iter();
        let capacities: Vec<String> =
            capacities.map(|(size, rate)| format!("{size} replicas {}/s", quantity::count(*rate))).collect();
        lines.push(format!("    capacity: {}", capacities.join(", ")));
    }
    let [of_closed, of_open] = place.errors();
    if !(of_closed.is_empty() && of_open.is_empty()) {
        let mut table = Table::new(&ERROR_HEADS);
        table.add_rows(of_closed.iter().map(|summary| error_row("closed", summary)));
        table.add_rows(of_open.iter().map(|summary| error_row("open", summary)));
        lines.push(table.terminal());
    }
    lines.extend(place.missing.iter().map(|missing| format!("  not fitted: {missing}")));
    lines
}

/// Formats the chosen family and the other candidates, with their mean errors.
fn format_family<L>(chosen: &ChosenLaw<L>) -> String {
    let error = |compared: &CrossValidation| format!("{:.1} %", compared.mean_log_error * 100.0);
    let rivals: Vec<String> = chosen
        .compared
        .iter()
        .skip(1)
        .map(|compared| format!("{} ({})", compared.candidate, error(compared)))
        .collect();
    let own = chosen.compared.first().map(error).unwrap_or_default();
    match rivals.is_empty() {
        true => format!("{} (mean leave-one-out error: {own})", chosen.candidate),
        false => {
            format!("{} (mean leave-one-out error: {own}), ahead of {}", chosen.candidate, rivals.join(", "))
        }
    }
}

fn format_size_parameters(of: &SizeParameters) -> String {
    let rate = |estimate: Estimate| format_estimate(estimate, "1/s");
    let mut parts = vec![format!("λ {}", rate(of.lambda_per_s))];
    parts.extend(of.sigma.map(|sigma| format!("σ {}", format_estimate(sigma, "1"))));
    parts.extend(of.kappa.map(|kappa| format!("κ {}", format_estimate(kappa, "1"))));
    parts.push(format!("peak {}", rate(of.peak_per_s)));
    format!("    {} replicas: {}", of.replicas, parts.join(", "))
}

fn error_row(loops: &str, summary: &ErrorSummary) -> Vec<String> {
    vec![
        loops.into(),
        summary.quantity.name().into(),
        format!("{} {}", summary.cells, summary.standing.name()),
        format!("{:.1} %", summary.median * 100.0),
        format!("{:.1} %", summary.worst * 100.0),
    ]
}

/// Formats predictions and their environments as a table with notes.
pub(crate) fn predictions(found: &[(String, Prediction)]) -> String {
    let mut table = Table::new(&PREDICTION_HEADS);
    table.add_rows(found.iter().map(|(place, prediction)| prediction_row(place, prediction)));
    let mut lines = vec![table.terminal()];
    for (place, prediction) in found {
        lines.extend(
            prediction.beyond.iter().map(|beyond| format!("{place}: outside the measured range: {beyond}")),
        );
        let cost_note = prediction.cost.as_ref().and_then(|cost| cost.note.as_ref());
        lines.extend(cost_note.map(|note| format!("{place}: CPU time of a commit: {note}")));
        if prediction.saturated {
            lines.push(format!(
                "{place}: the offered load exceeds the cluster's capacity; response times grow with the length of the run"
            ));
        } else if prediction.p99_ns.is_none() {
            lines.push(format!(
                "{place}: closed loops in real time have no latencies (coordinated omission); predict a rate"
            ));
        }
    }
    lines.join("\n")
}

fn prediction_row(place: &str, prediction: &Prediction) -> Vec<String> {
    let time = |estimate: &Option<Estimate>| {
        estimate.map_or_else(|| quantity::NOTHING.into(), |estimate| format_estimate(estimate, "ns"))
    };
    vec![
        place.into(),
        prediction.setting.replicas.to_string(),
        match prediction.setting.load {
            ModelledLoad::Clients(clients) => format!("{clients} clients"),
            ModelledLoad::Rate(rate) => format!("{}/s", quantity::count(rate)),
        },
        format_estimate(prediction.throughput_per_s, "1"),
        time(&prediction.p50_ns),
        time(&prediction.p99_ns),
        time(&prediction.cost.as_ref().and_then(|cost| cost.cpu_ns)),
        prediction.by.clone(),
    ]
}

/// Formats an estimate, as in `1.20k (1.10k to 1.31k)`.
fn format_estimate(estimate: Estimate, unit: &str) -> String {
    let shown = |value| quantity::in_unit(value, unit);
    match estimate.lower.zip(estimate.upper) {
        Some((lower, upper)) => format!("{} ({} to {})", shown(estimate.value), shown(lower), shown(upper)),
        None => shown(estimate.value),
    }
}
