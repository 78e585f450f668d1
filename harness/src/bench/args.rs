//! The flags that Criterion and the harness share. Criterion validates and documents them; this module parses those
//! that also apply to the harness.

use std::process::Command;
use std::time::Duration;

use consensus_bench_load::progress::Verbosity;
use consensus_bench_process::child::{QUICK, output_of};
use consensus_bench_process::exit::EXIT_USAGE;
use consensus_bench_process::output::note;
use regex::Regex;

use crate::session::{Baselines, Preferences};

/// Criterion's flags that take a value. They are listed so that a value is not mistaken for the filter.
const FLAGS_WITH_VALUE: [&str; 20] = [
    "-b",
    "-c",
    "-s",
    "--baseline",
    "--baseline-lenient",
    "--color",
    "--colour",
    "--confidence-level",
    "--format",
    "--load-baseline",
    "--measurement-time",
    "--noise-threshold",
    "--nresamples",
    "--output-format",
    "--plotting-backend",
    "--profile-time",
    "--sample-size",
    "--save-baseline",
    "--significance-level",
    "--warm-up-time",
];

/// The flags that say how Criterion samples, analyses and prints. The harness's own rows have no use for them.
const FOR_CLOSED_LOOPS: [&str; 8] = [
    "--confidence-level",
    "--measurement-time",
    "--nresamples",
    "--output-format",
    "--plotting-backend",
    "--quick",
    "--sample-size",
    "--warm-up-time",
];

/// The flags of a bench target that apply to the harness.
#[derive(Clone, Debug, Default)]
pub struct BenchArgs {
    /// The pattern that a benchmark's id must match.
    pub filter: Option<Regex>,
    /// The complete id of the only benchmark to run, with `--exact`.
    pub exact: Option<String>,
    /// The name under which the results are saved.
    pub save_baseline: Option<String>,
    /// The name of the baseline to compare with.
    pub baseline: Option<String>,
    /// Whether a missing baseline is tolerated.
    pub lenient: bool,
    /// Whether to run every benchmark once and briefly, as a test.
    pub test: bool,
    /// Whether to only list the benchmarks.
    pub list: bool,
    /// Whether to only profile the benchmarks.
    pub profile: bool,
    /// Whether `--verbose` was given.
    pub(super) verbose: bool,
    /// Whether `--quiet` was given.
    pub(super) quiet: bool,
    /// Whether `--output-format` was given, which means that a program reads Criterion's output.
    pub(super) has_format: bool,
    /// Whether the results stay out of the history and of Criterion's baseline.
    pub(super) discards_samples: bool,
    /// The baseline that is compared instead of new measurements.
    pub(super) load_baseline: Option<String>,
    /// The length of each profile, in seconds.
    pub(super) profile_s: Option<f64>,
    /// The times of `--warm-up-time` and `--measurement-time`, in seconds.
    pub(super) warm_up_s: Option<f64>,
    pub(super) measurement_s: Option<f64>,
    /// The first flag that acts only on the closed loops that Criterion times.
    pub(super) for_closed_loops: Option<String>,
    pub(super) preferences: Preferences,
}

/// The environment variable that holds the baseline flag hidden from Criterion.
const BASELINE_VARIABLE: &str = "CONSENSUS_BENCH_HIDDEN_BASELINE";

impl BenchArgs {
    /// Parses this process's flags. Exits with an error message if Criterion would panic on one.
    pub fn from_env() -> Self {
        let hidden = std::env::var(BASELINE_VARIABLE).ok();
        Self::parse(std::env::args().skip(1).chain(hidden)).unwrap_or_else(|error| {
            note!("error: {error}");
            std::process::exit(i32::from(EXIT_USAGE))
        })
    }

    /// Reads the flags of a bench target, without the program's name.
    pub(super) fn parse(arguments: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let mut args = BenchArgs::default();
        let mut filter = None;
        let mut exact = false;
        let mut bench = false;
        let mut ignored = false;
        for (flag, value) in pair_flags(arguments) {
            check_value(&flag, value.as_deref().unwrap_or_default())?;
            let number = value.as_ref().and_then(|value| value.parse().ok());
            if FOR_CLOSED_LOOPS.contains(&flag.as_str()) {
                args.for_closed_loops.get_or_insert(flag.clone());
            }
            match flag.as_str() {
                "-s" | "--save-baseline" => args.save_baseline = value,
                "-b" | "--baseline" => args.baseline = value,
                "--baseline-lenient" => (args.baseline, args.lenient) = (value, true),
                "-v" | "--verbose" => args.verbose = true,
                "--quiet" => args.quiet = true,
                "--output-format" => args.has_format = true,
                "--discard-baseline" => args.discards_samples = true,
                "--load-baseline" => args.load_baseline = value,
                "--profile-time" => (args.profile, args.profile_s) = (true, number),
                "--warm-up-time" => args.warm_up_s = number,
                "--measurement-time" => args.measurement_s = number,
                "--noise-threshold" => args.preferences.rules.tolerance = number,
                "--significance-level" => args.preferences.rules.significance = number,
                "-n" | "--noplot" => args.preferences.has_no_pages = true,
                "-c" | "--color" | "--colour" => {
                    args.preferences.colours =
                        value.filter(|value| value != "auto").map(|value| value == "always");
                }
                "--test" => args.test = true,
                "--list" => args.list = true,
                "--exact" => exact = true,
                "--bench" => bench = true,
                "--ignored" => ignored = true,
                _ if flag.starts_with('-') => {}
                _ => filter = Some(flag),
            }
        }
        // `cargo test` runs bench targets without `--bench`; Criterion then tests them as well.
        args.test |= !bench;
        match filter {
            // `--ignored` selects only ignored benchmarks, and there are none, so use the empty id, which matches
            // nothing. Test runners such as nextest skip everything that is listed under this flag.
            _ if ignored => args.exact = Some(String::new()),
            Some(id) if exact => args.exact = Some(id),
            Some(pattern) => {
                args.filter = Some(Regex::new(&pattern).map_err(|error| describe_filter_error(&error))?)
            }
            None => {}
        }
        Ok(args)
    }

    /// Returns the seconds for which Criterion runs a benchmark that has these default times.
    pub(super) fn sampling_s(&self, warm_up: Duration, measurement: Duration) -> f64 {
        let warm_up_s = self.warm_up_s.unwrap_or(warm_up.as_secs_f64());
        self.profile_s.unwrap_or(warm_up_s + self.measurement_s.unwrap_or(measurement.as_secs_f64()))
    }

    /// Returns the amount of progress output. A test or a list has none.
    pub(super) fn verbosity(&self) -> Verbosity {
        if self.quiet || self.list || self.test && !self.verbose {
            Verbosity::Quiet
        } else {
            Verbosity::Normal
        }
    }

    /// Returns whether the growth of timed workloads is measured. A comparison judges the largest size, and another format is
    /// for a program to read.
    pub(super) fn wants_growth(&self) -> bool {
        !(self.test || self.list || self.profile || self.has_format) && self.baseline.is_none()
    }

    /// Returns whether the filter selects the benchmark `id`.
    pub fn wants(&self, id: &str) -> bool {
        let exact = self.exact.as_deref().is_none_or(|exact| exact == id);
        exact && self.filter.as_ref().is_none_or(|filter| filter.is_match(id))
    }
}

/// Returns whether a test runner has started this bench target. Unlike `cargo bench`, it passes no `--bench`.
pub(super) fn is_started_as_test() -> bool {
    std::env::args().all(|argument| argument != "--bench")
}

/// Describes an invalid filter in one line. The regex error has several lines, which show the pattern with a marker
/// below it.
fn describe_filter_error(error: &regex::Error) -> String {
    let text = error.to_string();
    let cause = text.lines().last().unwrap_or_default();
    let cause = cause.strip_prefix("error: ").unwrap_or(cause);
    format!("the filter is not a regular expression: {cause}; escape a special character with `\\`")
}

/// Refuses a value that Criterion parses and then panics on.
fn check_value(flag: &str, value: &str) -> Result<(), String> {
    let (range, expected) = match flag {
        "--sample-size" => (10.0..f64::INFINITY, "at least 10"),
        "--warm-up-time" | "--measurement-time" | "--nresamples" | "--noise-threshold" => {
            (1e-9..1e9, "a number above 0")
        }
        "--profile-time" => (1.0..1e9, "at least 1"),
        "--confidence-level" | "--significance-level" => {
            (f64::MIN_POSITIVE..1.0, "a fraction between 0 and 1")
        }
        "--plotting-backend"
            if value == "gnuplot" && output_of(Command::new("gnuplot").arg("--version"), QUICK).is_err() =>
        {
            return Err(
                "`--plotting-backend gnuplot` needs gnuplot; install it, or leave the flag out".into()
            );
        }
        _ => return Ok(()),
    };
    match value.parse() {
        Ok(number) if !range.contains(&number) => {
            Err(format!("`{flag} {value}` is out of range; expected {expected}"))
        }
        _ => Ok(()),
    }
}

/// Allows a run to compare with one baseline and save another. Criterion refuses that combination of flags, although it
/// compares nothing here, so the program re-executes itself without the `--baseline` argument. Does nothing unless both
/// flags are given.
pub(super) fn hide_baseline_from_criterion() {
    #[cfg(unix)]
    {
        use std::os::unix::process::CommandExt;
        let Some((hidden, others)) = split_baseline_flag(std::env::args().skip(1)) else { return };
        let Ok(program) = std::env::current_exe() else { return };
        let error = Command::new(program).args(others).env(BASELINE_VARIABLE, hidden).exec();
        note!("--baseline can't be combined with --save-baseline, because the restart failed: {error}");
    }
}

/// Splits the arguments into the `--baseline` flag and the rest. Returns `None` unless `--save-baseline` is given too.
fn split_baseline_flag(arguments: impl IntoIterator<Item = String>) -> Option<(String, Vec<String>)> {
    let (compared, others): (Vec<_>, Vec<_>) = pair_flags(arguments)
        .into_iter()
        .partition(|(flag, _)| ["-b", "--baseline", "--baseline-lenient"].contains(&flag.as_str()));
    let saves = others.iter().any(|(flag, _)| ["-s", "--save-baseline"].contains(&flag.as_str()));
    let whole = |(flag, value): (String, Option<String>)| match value {
        Some(value) => format!("{flag}={value}"),
        None => flag,
    };
    let hidden = compared.into_iter().next().filter(|_| saves)?;
    Some((whole(hidden), others.into_iter().map(whole).collect()))
}

/// Pairs each flag with its value, as Criterion does. Positional arguments have no value.
pub(super) fn pair_flags(arguments: impl IntoIterator<Item = String>) -> Vec<(String, Option<String>)> {
    let mut arguments = arguments.into_iter();
    let mut flags = Vec::new();
    while let Some(mut argument) = arguments.next() {
        // Short flags may be combined, as in `-vb main`.
        while argument.len() > 2 && ["-v", "-n"].iter().any(|flag| argument.starts_with(flag)) {
            flags.push((format!("-{}", argument.remove(1)), None));
        }
        let (flag, mut value) = match argument.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => (flag.to_string(), Some(value.to_string())),
            _ => match argument.split_at_checked(2) {
                // Accept `-sNAME` and `-s=NAME`.
                Some((flag, value)) if !value.is_empty() && FLAGS_WITH_VALUE.contains(&flag) => {
                    (flag.to_string(), Some(value.strip_prefix('=').unwrap_or(value).to_string()))
                }
                _ => (argument, None),
            },
        };
        if FLAGS_WITH_VALUE.contains(&flag.as_str()) && value.is_none() {
            value = arguments.next();
        }
        flags.push((flag, value));
    }
    flags
}

impl From<&BenchArgs> for Baselines {
    fn from(args: &BenchArgs) -> Self {
        Baselines { save: args.save_baseline.clone(), compare: args.baseline.clone(), lenient: args.lenient }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> BenchArgs {
        BenchArgs::parse(line.split_whitespace().map(String::from)).unwrap()
    }

    #[test]
    fn values_of_flags_are_not_taken_for_the_filter() {
        let args = parse("--sample-size 10 --save-baseline main openraft --warm-up-time=1 --bench");
        assert_eq!(args.save_baseline.as_deref(), Some("main"));
        assert!(args.wants("high_load/openraft/open_loop") && !args.wants("high_load/raft-rs/open_loop"));
        assert!(!args.test);
    }

    #[test]
    fn a_baseline_is_hidden_only_where_another_is_saved() {
        let split_baseline_flag = |line: &str| split_baseline_flag(line.split_whitespace().map(String::from));
        assert_eq!(split_baseline_flag("--bench --baseline old raft"), None);
        let (hidden, others) =
            split_baseline_flag("--bench --save-baseline new --baseline old raft").unwrap();
        assert_eq!(
            (hidden.as_str(), others.join(" ").as_str()),
            ("--baseline=old", "--bench --save-baseline=new raft")
        );
        let both = BenchArgs::parse(others.into_iter().chain([hidden])).unwrap();
        assert_eq!((both.save_baseline.as_deref(), both.baseline.as_deref()), (Some("new"), Some("old")));
    }

    #[test]
    fn a_short_flag_may_have_its_value_attached() {
        for line in
            ["--bench -sold", "--bench -s=old", "--bench -s old", "--bench -vns old", "--bench -nsold"]
        {
            assert_eq!(parse(line).save_baseline.as_deref(), Some("old"), "{line}");
        }
    }

    #[test]
    fn other_flags_are_parsed_in_any_position() {
        let parse = |line: &str| BenchArgs::parse(line.split_whitespace().map(String::from)).unwrap();
        let plain = parse("--bench --colour auto openraft");
        assert_eq!(
            format!("{:?}", BenchArgs { filter: None, ..plain }),
            format!("{:?}", BenchArgs::default())
        );
        let all = parse(
            "--output-format=bencher --load-baseline old --quick --significance-level 0.05 --baseline x",
        );
        assert!(all.has_format && all.preferences.rules.significance == Some(0.05));
        assert_eq!(
            [all.load_baseline, all.for_closed_loops],
            ["old", "--output-format"].map(|one| Some(one.into()))
        );
    }

    #[test]
    fn a_target_run_by_cargo_test_is_in_test_mode() {
        assert!(parse("").test && parse("--test --bench").test);
        assert!(parse("--bench --list").list);
    }

    #[test]
    fn no_benchmark_is_ignored() {
        let ids = ["high_load/raft-rs/open_loop", "cost/pbft"];
        assert!(ids.iter().all(|id| !parse("--list --format terse --ignored").wants(id)));
        assert!(ids.iter().all(|id| parse("--list --format terse --include-ignored").wants(id)));
    }

    #[test]
    fn a_filter_that_is_not_a_regular_expression_is_explained_in_one_line() {
        let error = BenchArgs::parse(["--bench", "raft(", "--exact"].map(String::from));
        assert!(error.is_ok(), "an id is taken as it is");
        let error = BenchArgs::parse(["--bench", "raft("].map(String::from)).unwrap_err();
        assert_eq!(
            error,
            "the filter is not a regular expression: unclosed group; escape a special character with `\\`"
        );
    }

    #[test]
    fn an_exact_filter_is_the_whole_id() {
        let args = parse("--bench --exact commit/raft-rs");
        assert!(args.wants("commit/raft-rs") && !args.wants("commit/raft-rs/clients=1"));
    }
}
