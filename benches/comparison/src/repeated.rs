//! Scenarios that run several times on new clusters, and the one number that stands for all their runs.

use consensus_bench::results::{Number, NumberKind};

const SINGLE: &str = include_str!("../on-disk.toml");
const REPEATED: &str = include_str!("../repeated.toml");
/// The placeholder for the number of a run in a scenario's name.
const PLACEHOLDER: &str = "RUN";
const RUNS: [&str; 3] = ["1", "2", "3"];

/// Returns the text of all scenarios of the first table. The single ones follow the first run, so that the runs are
/// minutes apart.
pub fn scenarios() -> String {
    let [first, later @ ..] = RUNS.map(|run| REPEATED.replace(PLACEHOLDER, run));
    first + SINGLE + &later.concat()
}

/// Expands comma-separated names of scenarios to those of all their runs, in the order of [`scenarios`].
pub fn names(names: &str) -> String {
    let of_run = |run: &'static str| {
        let wanted = names.split(',').filter(move |name| run == RUNS[0] || name.ends_with(PLACEHOLDER));
        wanted.map(move |name| name.replace(PLACEHOLDER, run))
    };
    Vec::from_iter(RUNS.into_iter().flat_map(of_run)).join(",")
}

/// The run whose value stands for all runs.
#[derive(Clone, Copy)]
pub enum Summary {
    Median,
    /// The smallest value. A system's own pause recurs in every run, and the machine can only lengthen it.
    Minimum,
}

impl Summary {
    /// Returns the chosen value with the range of all runs, or `None` if there are no runs. A single run keeps its own
    /// interval, and a bound stays a bound.
    pub fn of_runs(self, mut runs: Vec<Number>) -> Option<Number> {
        runs.sort_by(|one, other| one.metric.value.total_cmp(&other.metric.value));
        let (lowest, highest) = (runs.first()?, runs.last()?);
        let mut chosen = match self {
            Summary::Median => runs[runs.len() / 2].clone(),
            Summary::Minimum => lowest.clone(),
        };
        if runs.len() > 1 && chosen.kind.is_value() {
            chosen.kind = NumberKind::Range;
            chosen.metric.lower = Some(lowest.metric.value);
            chosen.metric.upper = highest.kind.is_value().then_some(highest.metric.value);
            chosen.metric.n = runs.len() as u64;
        }
        Some(chosen)
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench::results::Metric;

    use super::*;

    #[test]
    fn a_stalled_run_widens_the_range_but_is_not_the_value() {
        let run = |ms: f64| Number::of(&Metric::measured("longest_pause_ns", ms * 1e6, None, 1));
        let text = |summary: Summary, runs: &[Number]| summary.of_runs(runs.into()).unwrap().text_with(" ");
        let mut runs = [300.0, 12.0, 15.0].map(run);
        assert_eq!(text(Summary::Median, &runs), "15.0 ms (12.0 to 300, n=3)");
        assert_eq!(text(Summary::Minimum, &runs), "12.0 ms (12.0 to 300, n=3)");
        runs[0].kind = NumberKind::AtLeast;
        assert_eq!(text(Summary::Median, &runs), "15.0 ms (12.0 to ∞, n=3)");
        assert_eq!(text(Summary::Median, &runs[..2]), "≥ 300 ms");
    }

    #[test]
    fn only_repeated_scenarios_get_several_names() {
        let names = names("tail_RUN,rates_of_servers");
        assert_eq!(names, "tail_1,rates_of_servers,tail_2,tail_3");
        for name in names.split(',') {
            assert_eq!(scenarios().matches(&format!("name = \"{name}\"")).count(), 1, "{name}");
        }
    }
}
