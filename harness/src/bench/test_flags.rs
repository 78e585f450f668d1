//! Lets `cargo test --all-targets` pass the flags of Rust's test runner to a bench target. Criterion refuses some of them, and
//! reads the process's own arguments, so the program starts again without them.

use std::os::unix::process::CommandExt;
use std::process::Command;

use consensus_bench_process::output::note;
use regex::Regex;

use super::args::pair_flags;

/// The runner's flags that Criterion lacks and that take a value.
const WITH_VALUE: [&str; 4] = ["--skip", "--test-threads", "--logfile", "-Z"];
const WITHOUT_VALUE: [&str; 2] = ["--no-capture", "-q"];

/// Starts the program again if `cargo test` has passed it arguments that Criterion refuses.
pub(super) fn hide_from_criterion() {
    let Some(arguments) = for_criterion(std::env::args().skip(1)) else { return };
    let Ok(program) = std::env::current_exe() else { return };
    let error = Command::new(program).args(arguments).exec();
    note!("the flags of `cargo test` can't be left out, because the restart failed: {error}");
}

/// Returns the arguments with one filter and without the runner's own flags, or `None` if they can stay.
fn for_criterion(arguments: impl IntoIterator<Item = String>) -> Option<Vec<String>> {
    let mut pairs = pair_flags(arguments).into_iter();
    let mut kept = Vec::new();
    let mut filters = Vec::new();
    let mut has_own_flag = false;
    while let Some((flag, value)) = pairs.next() {
        let takes_value = WITH_VALUE.contains(&flag.as_str());
        if takes_value || WITHOUT_VALUE.contains(&flag.as_str()) {
            has_own_flag = true;
            if takes_value && value.is_none() {
                pairs.next();
            }
        } else if flag.starts_with('-') {
            kept.push(value.map_or(flag.clone(), |value| format!("{flag}={value}")));
        } else {
            filters.push(flag);
        }
    }
    let has = |flag: &str| kept.iter().any(|given| given == flag);
    let is_exact = has("--exact");
    let is_pattern =
        filters.len() <= 1 && filters.iter().all(|filter| is_exact || Regex::new(filter).is_ok());
    if has("--bench") || is_pattern && !has_own_flag {
        return None;
    }
    if !is_pattern {
        let any = filters.iter().map(|filter| regex::escape(filter)).collect::<Vec<_>>().join("|");
        filters = vec![if is_exact { format!("^({any})$") } else { any }];
        kept.retain(|flag| flag != "--exact");
    }
    kept.append(&mut filters);
    Some(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_criterion_refuses_is_rewritten() {
        let rewritten =
            |line: &str| Some(for_criterion(line.split_whitespace().map(String::from))?.join(" "));
        for (given, expected) in [
            ("--skip slow", ""),
            ("--test-threads=1 --no-capture --color never cost", "--color=never cost"),
            ("one a(b", r"one|a\(b"),
            ("--exact one two", "^(one|two)$"),
        ] {
            assert_eq!(rewritten(given).as_deref(), Some(expected));
            assert_eq!(rewritten(expected), None);
        }
        assert_eq!(rewritten("--bench --skip slow"), None);
    }
}
