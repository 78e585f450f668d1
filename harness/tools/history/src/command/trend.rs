//! `consensus-bench history trend`: shows lasting changes over many runs.

mod conditions;

use crate::{
    DEFAULT_SIGNIFICANCE, Direction, Drift, History, LevelChange, MOST_OBSERVATIONS, MetricSeries,
    Observation, SeriesOptions, Trend, Trends, drifts,
};
use consensus_bench_data::results::NumberKind;
use consensus_bench_process::output::say;
use consensus_bench_stats::median;
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{self, NOTHING};

use self::conditions::Conditions;
use super::{Failure, Filters, Format, no_match_message, open_history, text};

/// The target width of a sparkline, in characters.
const SPARKLINE_WIDTH: usize = 60;

/// The sparkline's bars, from low to high.
const SPARKLINE_BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The allowed range of `--significance`. The permutation test cannot resolve smaller values.
const SIGNIFICANCE_RANGE: std::ops::RangeInclusive<f64> = 0.001..=0.1;

/// The arguments of `history trend`.
#[derive(clap::Args)]
pub struct TrendArguments {
    /// Only this metric, named as `show` prints it; also shows series without a change
    #[arg(long, value_name = "NAME")]
    metric: Option<String>,
    #[command(flatten)]
    filters: Filters,
    /// Includes disturbed runs
    #[arg(long)]
    with_disturbed: bool,
    /// Chance of a false alarm per series
    #[arg(long, value_name = "P", default_value_t = DEFAULT_SIGNIFICANCE, allow_negative_numbers = true)]
    significance: f64,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

pub(super) fn run(arguments: &TrendArguments) -> Result<(), Failure> {
    if !SIGNIFICANCE_RANGE.contains(&arguments.significance) {
        let asked = arguments.significance;
        return Err(Failure::usage(format!("`--significance {asked}` is outside 0.001 to 0.1")));
    }
    let filter = arguments.filters.filter(None)?;
    let history = open_history()?;
    let metric = arguments.metric.clone();
    let with_disturbed = arguments.with_disturbed;
    let options = SeriesOptions { metric, with_disturbed };
    let (all, older) = history.newest_of_series(&filter, &options, MOST_OBSERVATIONS)?;
    if all.entries == 0 {
        return Err(Failure::usage(no_match_message(&history, &filter)?));
    }
    let mut trends = Trends::of_newest(all, older, arguments.significance);
    for Trend { series, changes, .. } in &mut trends.trends {
        let is_absent = |level| kind_of_level(&history, series, level) == Some(NumberKind::Absent);
        changes.retain(|change| !is_absent(change.before) && !is_absent(change.after));
    }

    let is_shown = |trend: &Trend| arguments.metric.is_some() || !trend.changes.is_empty();
    match arguments.format {
        Format::Text => say!("{}", format_trends(&history, &trends, is_shown)),
        Format::Json => {
            trends.trends.retain(is_shown);
            let mut json = serde_json::to_value(&trends)?;
            for (index, trend) in trends.trends.iter().enumerate() {
                json["trends"][index]["drifts"] = serde_json::to_value(drifts(trend))?;
            }
            say!("{}", serde_json::to_string_pretty(&json)?);
        }
    }
    Ok(())
}

/// Formats the selected trends, followed by a summary of the analysed series.
fn format_trends(history: &History, trends: &Trends, is_shown: impl Fn(&Trend) -> bool) -> String {
    let mut conditions = Conditions::of(history, &trends.trends);
    let mut paragraphs = Vec::new();
    for trend in trends.trends.iter().filter(|trend| is_shown(trend)) {
        let conditions = conditions.describe(&trend.series);
        paragraphs.push(format_trend(history, trend, conditions, trends.fewest_observations));
    }
    paragraphs.push(format_summary(trends));
    paragraphs.join("\n\n")
}

/// Formats a trend with its name, its sparkline and its changes.
fn format_trend(history: &History, trend: &Trend, conditions: Option<String>, fewest: usize) -> String {
    let series = &trend.series;
    let count = trend.series.observations.len();
    let place = series.fingerprint.as_ref().map_or("any machine".into(), |print| format!("machine {print}"));
    let mut lines = format!("{} of {}, namespace {}, {place}\n", series.metric, series.key, series.namespace);
    if let Some(conditions) = conditions {
        lines += &format!("{conditions}\n");
    }
    if count < fewest {
        let runs = if count == 1 { "run" } else { "runs" };
        return lines + &format!("{count} {runs}; {fewest} are needed to find a change");
    }
    let drifts = drifts(trend);
    lines += &format!("{} {count} runs", sparkline(trend, &drifts));
    if trend.left_out > 0 {
        lines += &format!(", the newest of {}", count + trend.left_out);
    }
    if trend.changes.is_empty() {
        return lines + ", no change";
    }
    let heads = ["", "change", "before", "after", "p", "since", "commits", "run", "id"];
    let mut table = Table::new(&heads).right_aligned(&[1, 2, 3, 4, 8]);
    for (number, change) in trend.changes.iter().enumerate() {
        match drifts.iter().find(|drift| drift.changes.contains(&number)) {
            None => table.add_row(change_row(history, series, "step", change, &change.first)),
            Some(drift) if drift.changes.start == number => {
                let &Drift { from, to, direction, before, after, relative, .. } = drift;
                let [start, first, last] = [from, from + 1, to].map(|index| &series.observations[index]);
                let p = trend.changes[drift.changes.clone()].iter().map(|part| part.p).fold(1.0, f64::min);
                let first = first.clone();
                let commit_before = start.commit.clone();
                let whole = LevelChange {
                    first,
                    index: from + 1,
                    commit_before,
                    direction,
                    before,
                    after,
                    relative,
                    p,
                };
                table.add_row(change_row(
                    history,
                    series,
                    &format!("drift over {} runs", to - from),
                    &whole,
                    last,
                ));
            }
            Some(_) => {}
        }
    }
    format!("{lines}\n{}", table.terminal())
}

/// Returns the table row for a step or a drift. `last` is the observation at which the change was complete.
fn change_row(
    history: &History,
    series: &MetricSeries,
    shape: &str,
    change: &LevelChange,
    last: &Observation,
) -> [String; 9] {
    let levels = [change.before, change.after].map(|level| (bound_mark(history, series, level), level));
    let has_bound = levels.iter().any(|(mark, _)| !mark.is_empty());
    let [before, after] = levels
        .map(|(mark, level)| format!("{mark}{}", quantity::of_metric(&series.metric, level, &series.unit)));

    let direction = match change.direction {
        Direction::Worse => "worse",
        Direction::Better => "better",
        Direction::Neither => "changed",
    };
    let commit = |commit: &Option<String>| commit.clone().unwrap_or_else(|| "unknown".into());
    [
        format!("{direction}, {shape}"),
        change.relative.filter(|_| !has_bound).map_or_else(|| NOTHING.into(), quantity::change),
        before,
        after,
        format!("{:.3}", change.p),
        text::format_time(change.first.recorded_unix_ms),
        format!("{}..{}", commit(&change.commit_before), commit(&last.commit)),
        change.first.run_id.clone(),
        change.first.entry.to_string(),
    ]
}

/// Returns the mark before a level that is only a bound.
fn bound_mark(history: &History, series: &MetricSeries, level: f64) -> &'static str {
    match kind_of_level(history, series, level) {
        Some(NumberKind::AtLeast) => "≥ ",
        Some(NumberKind::BelowResolution) => "< ",
        _ => "",
    }
}

/// Returns the kind of number that a level is. A series has bare values, so the entry nearest to the level decides.
fn kind_of_level(history: &History, series: &MetricSeries, level: f64) -> Option<NumberKind> {
    let distance = |seen: &Observation| (seen.value - level).abs();
    let nearest =
        series.observations.iter().min_by(|one, other| distance(one).total_cmp(&distance(other)))?;

    let row = history.get(nearest.entry).ok()?.row;
    Some(row.number_of(row.metric(&series.metric)?).kind)
}

/// Draws the values as a sparkline scaled from their minimum to their maximum, with a vertical line at each step.
fn sparkline(trend: &Trend, drifts: &[Drift]) -> String {
    let values: Vec<f64> = trend.series.observations.iter().map(|Observation { value, .. }| *value).collect();
    let is_step = |number: &usize| !drifts.iter().any(|drift| drift.changes.contains(number));
    let mut ends: Vec<_> =
        (0..trend.changes.len()).filter(is_step).map(|number| trend.changes[number].index).collect();
    ends.push(values.len());
    let per_bar = values.len().div_ceil(SPARKLINE_WIDTH);
    let mut start = 0;
    let segments: Vec<Vec<f64>> = ends
        .into_iter()
        .map(|end| {
            let segment = &values[start..end];
            start = end;
            segment.chunks(per_bar).filter_map(|bar| median(&mut bar.to_vec())).collect()
        })
        .collect();
    let bars = || segments.iter().flatten().copied();
    let least = bars().fold(f64::INFINITY, f64::min);
    let most = bars().fold(f64::NEG_INFINITY, f64::max);
    let level = |value: f64| {
        let share = (value - least) / (most - least);
        // If all values are equal, draw them at mid-height.
        let share = if share.is_finite() { share } else { 0.5 };
        SPARKLINE_BARS[((share * SPARKLINE_BARS.len() as f64) as usize).min(SPARKLINE_BARS.len() - 1)]
    };
    let drawn: Vec<String> =
        segments.iter().map(|bars| bars.iter().map(|bar| level(*bar)).collect()).collect();
    drawn.join("│")
}

/// Summarises how many series were analysed and which entries were left out.
fn format_summary(trends: &Trends) -> String {
    let Trends { judged, too_few, fewest_observations: fewest, most_of_too_few: most, .. } = trends;
    let changed = trends.trends.iter().filter(|trend| !trend.changes.is_empty()).count();
    let mut lines = Vec::new();
    if *judged > 0 {
        let by_chance = quantity::count(trends.significance * *judged as f64);
        lines.push(format!(
            "{changed} of {judged} series with enough runs changed; by chance alone at most {by_chance} would change"
        ));
    }
    if *too_few > 0 {
        lines.push(format!(
            "{too_few} series with fewer than the {fewest} runs that are needed; the longest has {most}"
        ));
    }
    if judged + too_few == 0 {
        lines.push("no entry has numbers".into());
    }
    if trends.disturbed_entries > 0 {
        let entries = format_entry_count(trends.disturbed_entries);
        lines.push(format!(
            "{entries} disturbed: left out of times and rates; `--with-disturbed` includes them"
        ));
    }
    if trends.incomplete_entries > 0 {
        let entries = format_entry_count(trends.incomplete_entries);
        lines.push(format!("{entries} left out: interrupted, failed or not safe"));
    }
    lines.join("\n")
}

fn format_entry_count(count: usize) -> String {
    format!("{count} {}", if count == 1 { "entry" } else { "entries" })
}

#[cfg(test)]
mod tests;
