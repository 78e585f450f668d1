//! The tables of scalability: throughput by replicas and clients, and the Universal Scalability Law fitted to it.

use std::collections::BTreeSet;

use consensus_bench_data::results::{Estimate, Scalability, ScalabilityCell, ScenarioResult, UslFit};

use super::quantity::{self, NOTHING};
use super::{Table, omission_reason};

const FIT_HEADS: [&str; 7] = ["replicas", "λ", "σ", "κ", "peak clients", "peak commits/s", "r²"];

const LEGEND: &str = "\
Below each throughput are its 95 % interval and its efficiency: throughput per client, relative to the fewest clients.
λ: commits/s of one client; σ: contention; κ: coherency (Universal Scalability Law, intervals of 95 % over the rounds).";

/// Renders the throughput grid and the fits of each protocol. Returns an empty string if no row has them.
pub(crate) fn scalability_table(rows: &[&ScenarioResult]) -> String {
    let shown = rows.iter().filter(|result| omission_reason(result).is_none());
    let mut parts: Vec<String> = shown
        .filter_map(|result| Some(render_protocol(&result.row_name(), result.scalability.as_ref()?)))
        .collect();
    if parts.is_empty() {
        return String::new();
    }
    parts.push(LEGEND.into());
    parts.join("\n\n")
}

fn render_protocol(name: &str, found: &Scalability) -> String {
    let mut lines = vec![format!("{name}: commits/s by replicas and clients"), throughput_grid(found)];
    if !found.fits.is_empty() {
        lines.extend(["Fitted law".into(), fits_table(found)]);
    }
    let not_fitted = found.not_fitted.iter();
    lines.extend(not_fitted.map(|size| format!("{} replicas: no fit: {}", size.replicas, size.reason)));
    lines.join("\n")
}

fn throughput_grid(found: &Scalability) -> String {
    let clients: BTreeSet<usize> = found.cells.iter().map(|cell| cell.clients).collect();
    let sizes: BTreeSet<usize> = found.cells.iter().map(|cell| cell.replicas).collect();
    let heads: Vec<String> = clients.iter().map(|clients| format!("c = {clients}")).collect();
    let mut all_heads = vec!["replicas"];
    all_heads.extend(heads.iter().map(String::as_str));
    let mut table = Table::new(&all_heads).ruled(true);
    for size in sizes {
        let of = |clients: &usize| {
            let found = found.cells.iter().find(|cell| cell.replicas == size && cell.clients == *clients);
            found.map_or_else(|| NOTHING.into(), format_cell)
        };
        let mut row = vec![size.to_string()];
        row.extend(clients.iter().map(of));
        table.add_row(row);
    }
    table.terminal()
}

fn format_cell(cell: &ScalabilityCell) -> String {
    let ends = cell.lower.zip(cell.upper);
    let spread = ends.and_then(|(lower, upper)| quantity::interval(cell.throughput_per_s, lower, upper, "1"));
    let efficiency = cell.efficiency.map(|efficiency| format!("eff. {:.0} %", efficiency * 100.0));
    let mut lines = vec![quantity::count(cell.throughput_per_s)];
    lines.extend(spread);
    lines.extend(efficiency);
    lines.join("\n")
}

fn fits_table(found: &Scalability) -> String {
    let mut table = Table::new(&FIT_HEADS).ruled(true);
    for fit in &found.fits {
        table.add_row(fit_row(fit));
    }
    table.terminal()
}

fn fit_row(fit: &UslFit) -> Vec<String> {
    vec![
        fit.replicas.to_string(),
        format_estimate(fit.lambda_per_s),
        format_estimate(fit.sigma),
        format_estimate(fit.kappa),
        fit.peak_clients.map_or_else(|| "rises on".into(), format_estimate),
        match (fit.peak_clients, fit.peak_per_s) {
            (_, None) => "no limit seen".into(),
            (None, Some(limit)) => format!("towards {}", format_estimate(limit)),
            (Some(_), Some(peak)) => format_estimate(peak),
        },
        // Round down, as for any share, so that 1 appears only for a perfect fit.
        format!("{:.3}", (fit.r_squared * 1e3).floor() / 1e3),
    ]
}

/// Formats a value above its confidence interval, whose upper end may be open.
fn format_estimate(estimate: Estimate) -> String {
    let value = format_number(estimate.value);
    match (estimate.lower, estimate.upper) {
        (Some(lower), Some(upper)) => {
            format!("{value}\n[{}, {}]", format_number(lower), format_number(upper))
        }
        (Some(lower), None) => format!("{value}\n[{}, …]", format_number(lower)),
        (None, _) => value,
    }
}

/// Formats a value with three digits. Very small values, which are common for κ, use scientific notation.
fn format_number(value: f64) -> String {
    if value != 0.0 && value.abs() < 1e-3 { format!("{value:.2e}") } else { quantity::count(value) }
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::analysis::{CellRounds, scalability};
    use consensus_bench_data::files;
    use consensus_bench_data::results::Outcome;

    use super::*;

    /// Returns a result whose four cluster sizes have a peak, a limit, neither, and too few points to fit.
    fn sample() -> ScenarioResult {
        let mut result = files::sample_run().results.remove(0);
        let law = |lambda: f64, sigma: f64, kappa: f64| {
            move |c: f64| lambda * c / (1.0 + sigma * (c - 1.0) + kappa * c * (c - 1.0))
        };
        let mut rounds = Vec::new();
        let mut measure = |replicas, clients: &[usize], throughput: &dyn Fn(f64) -> f64| {
            for &clients in clients {
                let rate = throughput(clients as f64);
                let rounds_per_s = [0.97, 0.99, 1.0, 1.01, 1.03].map(|by| by * rate).into();
                rounds.push(CellRounds { replicas, clients, rounds_per_s });
            }
        };
        let clients = [1, 4, 16, 64, 256, 1_024];
        measure(3, &clients, &law(40_000.0, 0.02, 0.0001));
        measure(5, &clients, &law(30_000.0, 0.03, 0.0));
        measure(7, &clients, &|c| 100.0 * c);
        measure(9, &[1, 16], &law(10_000.0, 0.1, 0.0));
        result.scalability = Some(scalability(&rounds, 1).0);
        result
    }

    #[test]
    fn throughput_stands_by_replicas_and_clients_with_the_fit_below() {
        let mut other = sample();
        other.protocol = "openraft".into();
        let found = other.scalability.as_mut().unwrap();
        found.cells.truncate(2);
        found.cells[0].lower = None;
        found.cells[1].efficiency = None;
        found.fits.clear();
        found.not_fitted.clear();
        let shown = scalability_table(&[&sample(), &other]);
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
    }

    #[test]
    fn rows_without_numbers_are_not_shown() {
        let mut broken = sample();
        broken.outcome = Outcome::Unsafe;
        let mut other = sample();
        other.scalability = None;
        assert_eq!(scalability_table(&[&broken, &other]), "");
        assert_eq!(scalability_table(&[]), "");
    }
}
