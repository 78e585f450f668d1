//! The command that runs the rows of an answer again, for a remedy that adds a flag to it.

use std::collections::BTreeMap;

use consensus_bench_process::output::{own_file_flag, with_own_command};
use protocol_core::Operation;

use super::NamedRows;
use crate::distinct;

/// The flags of `run` that change a scenario or its cluster.
const CHANGING_FLAGS: [&str; 15] = [
    "--preset",
    "--place",
    "--hosts",
    "--generators",
    "--reads",
    "--network",
    "--delay",
    "--storage",
    "--replicas",
    "--seed",
    "--size",
    "--speed",
    "--rate",
    "--samples",
    "--cycles",
];

/// Returns the command with the rows' protocols and settings, and with this process's flags other than the `added` ones.
pub(super) fn run_command(named: &NamedRows, added: &[&str]) -> String {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into()).collect();
    let flags = kept_flags(&words, added);
    let scenario = named.all.first().map_or("", |row| &row.scenario.name);
    let protocols = distinct(named.all.iter().map(|row| row.protocol.as_str()));
    with_own_command(format!(
        "`cargo consensus-bench run{} --scenario {scenario} --protocol {}{}{flags}`",
        own_file_flag(),
        protocols.join(","),
        set_flags(named, flags.contains(" --reads "))
    ))
}

/// Returns a `--set` with all values of each setting. `--reads` makes the settings for reads by itself.
fn set_flags(named: &NamedRows, has_reads_flag: bool) -> String {
    let of_reads = [Operation::READ_PERCENT.name, Operation::LOG_READS.name, Operation::LEASE_READS.name];
    let mut settings = BTreeMap::<&str, Vec<String>>::new();
    for (name, value) in named.all.iter().flat_map(|row| &row.settings) {
        if !(has_reads_flag && of_reads.contains(&name.as_str())) {
            settings.entry(name).or_default().push(value.to_string());
        }
    }
    let flags = settings.iter().map(|(name, values)| {
        [" --set ", name, "=", &distinct(values.iter().map(String::as_str)).join(",")].concat()
    });
    flags.collect()
}

fn kept_flags(words: &[String], added: &[&str]) -> String {
    let mut flags = String::new();
    for (at, word) in words.iter().enumerate() {
        let (flag, value) =
            word.split_once('=').unwrap_or((word, words.get(at + 1).map_or("", String::as_str)));
        if CHANGING_FLAGS.contains(&flag) && !added.contains(&flag) {
            let quote = if value.contains(' ') { "'" } else { "" };
            flags += &format!(" {flag} {quote}{value}{quote}");
        }
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_that_change_the_run_are_kept_unless_the_remedy_adds_them() {
        let words = ["run", "-q", "--replicas", "5", "--samples=9", "--delay=1 ms", "--save-baseline", "b"];
        assert_eq!(kept_flags(&words.map(String::from), &["--samples"]), " --replicas 5 --delay '1 ms'");
    }
}
