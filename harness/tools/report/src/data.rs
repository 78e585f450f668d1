//! Exports the data of every chart for other tools: CSV with a line for each point, and JSON with everything.

use consensus_bench_data::escape::for_spreadsheets;
use consensus_bench_data::sharing::shared_text;

use crate::charts::cards;
use crate::charts::chart::{Card, ChartData, View};
use crate::charts::svg::shown;
use crate::material::Material;

/// The limit on exported points, which are not downsampled.
const NO_POINT_LIMIT: usize = usize::MAX;

/// Serializes all charts as one JSON document.
pub fn json(material: &Material) -> Result<String, serde_json::Error> {
    serde_json::to_string_pretty(&cards(material, NO_POINT_LIMIT)).map(|json| shared_text(&json))
}

/// Returns the names and contents of two files for each chart: `NAME.csv` and `NAME.json`.
pub fn files(material: &Material) -> Result<Vec<(String, String)>, serde_json::Error> {
    let mut files = Vec::new();
    for card in cards(material, NO_POINT_LIMIT) {
        // The linear view has the same data as the logarithmic one.
        for (index, view) in card.views.iter().enumerate().filter(|(_, view)| view.scale != "linear") {
            let name = file_name(&card, view, index);
            files.push((format!("{name}.csv"), csv(&view.chart)));
            files.push((format!("{name}.json"), serde_json::to_string_pretty(&view.chart)?));
        }
    }
    Ok(files.into_iter().map(|(name, text)| (name, shared_text(&text))).collect())
}

/// Returns the file name for a view. The index distinguishes names that differ only in punctuation.
fn file_name(card: &Card, view: &View, index: usize) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let metric: String = format!("{} {}", view.subject, view.metric).chars().take(80).map(plain).collect();
    format!("{}-{index}-{metric}", card.id)
}

/// Returns the CSV with a line for each point. Categories are written by name.
fn csv(chart: &ChartData) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let x = column_heading("x", &chart.x.label, &chart.x.unit);
    let y = column_heading("y", &chart.y.label, &chart.y.unit);
    // Writing into memory does not fail.
    writer.write_record(["series", "protocol", &x, &y, "lower", "upper", "note"]).ok();
    for series in &chart.series {
        for point in &series.points {
            let value = |value: f64, axis: &crate::charts::chart::Axis| {
                if axis.categories.is_empty() {
                    value.to_string()
                } else {
                    for_spreadsheets(&shown(value, axis))
                }
            };
            let end = |end: Option<f64>| end.map(|end| end.to_string()).unwrap_or_default();
            let record = [
                for_spreadsheets(&series.name),
                for_spreadsheets(series.protocol.as_deref().unwrap_or_default()),
                value(point.x, &chart.x),
                value(point.y, &chart.y),
                end(point.lower),
                end(point.upper),
                for_spreadsheets(&point.note),
            ];
            writer.write_record(record).ok();
        }
    }
    String::from_utf8(writer.into_inner().unwrap_or_default()).unwrap_or_default()
}

fn column_heading(axis: &str, label: &str, unit: &str) -> String {
    if unit.is_empty() { format!("{axis}: {label}") } else { format!("{axis}: {label} [{unit}]") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::charts::chart::Scale;
    use crate::samples;

    #[test]
    fn csv_escapes_formulas_in_names_but_not_numbers() {
        let mut chart = cards(&samples::material(), NO_POINT_LIMIT).remove(0).views.remove(0).chart;
        chart.x.categories = vec!["@category".into()];
        chart.y.categories = Vec::new();
        chart.x.scale = Scale::Categories;
        chart.series.truncate(1);
        let series = &mut chart.series[0];
        series.name = "-series".into();
        series.protocol = Some("=protocol".into());
        series.points.truncate(1);
        let point = &mut series.points[0];
        point.x = 0.0;
        point.y = -2.5;
        point.lower = Some(-3.0);
        point.upper = None;
        point.note = "+note".into();
        assert_eq!(csv(&chart).lines().nth(1), Some("'-series,'=protocol,'@category,-2.5,-3,,'+note"));
    }
}
