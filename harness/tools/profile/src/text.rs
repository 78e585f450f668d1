//! Formats profiles for a terminal.

use std::collections::BTreeSet;

use super::{
    AllocationSites, Attribution, CodePlace, ComparedCost, CostChange, CpuShare, Difference, FunctionCosts,
    NO_LINE_TABLES, Owner, Owners, TakenProfile, ValueWithInterval, Waits,
};
use consensus_bench_table::{Table, quantity};

/// The maximum number of rows in a table of crates, functions or allocation sites.
const MAX_ROWS: usize = 12;
/// The maximum number of characters shown of a function's name.
const MAX_NAME_CHARACTERS: usize = 70;

/// The number of functions that are named as taking the most time.
const TOP_FUNCTIONS: usize = 3;

/// Formats a profile: its sampling, the costs of the author's functions, kinds of work, crates, functions and waits.
pub(crate) fn profile_text(attribution: &Attribution, places: &FunctionCosts) -> String {
    let profiled = &attribution.profiled;
    let mut heading = format!("{}: {}", attribution.name(), profiled.load.in_words());
    if !profiled.settings.is_empty() {
        let settings = profiled.settings.iter().map(|(name, value)| format!("{name}={value}"));
        heading += &format!(", {}", settings.collect::<Vec<_>>().join(" "));
    }
    let kinds: Vec<CpuShare<String>> =
        attribution.kinds.iter().map(|share| share.with_name(share.of.name().to_string())).collect();
    let mut parts = vec![format!("{heading}\n{}", sampling_text(attribution))];
    parts.extend([
        places_text(places),
        shares_table("kind of work", &kinds, kinds.len()),
        shares_table("crate", &attribution.crates, MAX_ROWS),
        shares_table("function (including its standard library calls)", &attribution.functions, MAX_ROWS),
    ]);
    parts.extend(attribution.waits.as_ref().map(waits_text));
    if let Some(runtime) = attribution.runtime {
        let per_commit = runtime
            .parks_per_commit
            .map_or(String::new(), |parks| format!(", {} per commit", quantity::count(parks)));
        parts.push(format!(
            "cluster's runtime: busy {}, slept {} times/s{per_commit}, {} tasks",
            quantity::share(runtime.busy),
            quantity::count(runtime.parks_per_s),
            runtime.tasks
        ));
    }
    parts.extend(attribution.disturbed.iter().map(|reason| format!("DISTURBED: {reason}")));
    parts.join("\n\n")
}

/// Formats a line for each profile, with the shares of its owners and the library's costliest function.
pub(crate) fn owners_text(profiles: &[(TakenProfile, Owners)]) -> String {
    let mut table = Table::new(&["benchmark", "library", "adapter", "harness", "costliest in the library"])
        .right_aligned(&[1, 2, 3]);
    for (taken, owners) in profiles {
        if owners.samples.is_empty() {
            return NO_LINE_TABLES.into();
        }
        let shares = Owner::ALL.map(|owner| format_percent(owners.share(owner).unwrap_or(0.0)));
        let costliest =
            taken.places.to_change().into_iter().find(|place| !owners.adapters.contains(&place.krate));
        let costliest =
            costliest.map(|place| format!("{} {}", place.name, format_percent(place.alone.share.value)));
        table.add_row(
            [taken.attribution.name()].into_iter().chain(shares).chain([costliest.unwrap_or_default()]),
        );
    }
    table.terminal()
}

/// Formats the author's functions, omitting those that only call another one.
fn places_text(places: &FunctionCosts) -> String {
    let (passing, shown): (Vec<&CodePlace>, Vec<&CodePlace>) =
        places.functions.iter().partition(|place| place.passes_on_to.is_some());
    if shown.is_empty() {
        return "No sample was in the adapter or in the library that it wraps.".into();
    }
    let per_commit = shown.iter().any(|place| place.inclusive.ns_per_commit.is_some());
    let mut heads = vec!["your code", "with callees", "by itself"];
    heads.extend(per_commit.then_some("CPU/commit"));
    let mut table = Table::new(&heads);
    for place in shown.iter().take(MAX_ROWS) {
        let mut row = vec![
            format!("{}\n  {}", shorten_name(&place.name), place.place()),
            format_percent(place.inclusive.share.value),
            format_percent(place.own.share.value),
        ];
        if per_commit {
            let ns = place.inclusive.ns_per_commit;
            row.push(ns.map_or(quantity::NOTHING.into(), |ns| quantity::in_unit(ns.value, "ns")));
        }
        table.add_row(row);
    }
    let mut lines = vec![table.terminal()];
    if let Some(all) = &places.all {
        lines.push(format!(
            " in total {}; the rest is the benchmark and its runtime",
            format_percent(all.share.value)
        ));
    }
    let spent = places.to_change();
    let spent: Vec<String> = spent
        .iter()
        .take(TOP_FUNCTIONS)
        .map(|place| format!("{} {}", shorten_name(&place.name), format_percent(place.alone.share.value)))
        .collect();
    lines.push(format!(" costliest functions, including their library calls: {}", spent.join(", ")));
    if shown.len() > MAX_ROWS {
        lines.push(format!(" {} more functions cost less", shown.len() - MAX_ROWS));
    }
    if !passing.is_empty() {
        lines.push(format!(" functions left out because they only call another: {}", passing.len()));
    }
    let without_lines: BTreeSet<&str> = shown
        .iter()
        .take(MAX_ROWS)
        .filter(|place| place.file.is_empty())
        .map(|place| place.krate.as_str())
        .collect();
    lines.extend(without_lines.into_iter().map(|krate| {
        format!(
            " {krate} was built without line tables; to see source lines and inlined functions, add to the workspace's Cargo.toml:\n   [profile.release.package.{krate}]\n   debug = \"line-tables-only\""
        )
    }));
    lines.join("\n")
}

/// Formats the sample count, the sampling rate and any cap on it, and the CPU time per commit.
fn sampling_text(attribution: &Attribution) -> String {
    let facts = &attribution.sampling;
    let mut line = format!("{} samples", facts.samples);
    if let (Some(cpu_s), Some(rate)) = (facts.cpu_s, facts.per_cpu_s) {
        line += &format!(" of {cpu_s:.2} CPU seconds in {:.2} s: {rate:.0} per CPU second", facts.wall_s);
        if facts.capped {
            line +=
                &format!(" ({:.0} requested; the kernel's clock tick limits the rate)", facts.asked_per_s);
        }
    }
    if let Some(cpu) = attribution.cpu_ns_per_commit {
        line += &format!("\nCPU per commit {}", quantity::in_unit(cpu.value, "ns"));
        line += &quantity::interval(cpu.value, cpu.lower, cpu.upper, "ns")
            .map_or(String::new(), |spread| format!(" {spread}"));
    }
    line
}

fn shares_table(head: &str, shares: &[CpuShare<String>], most: usize) -> String {
    let per_commit = shares.iter().any(|share| share.ns_per_commit.is_some());
    let mut heads = vec![head, "share", "95 % interval", "samples"];
    heads.extend(per_commit.then_some("CPU/commit"));
    let mut table = Table::new(&heads);
    for share in shares.iter().take(most) {
        let mut row = vec![
            shorten_name(&share.of),
            format_percent(share.share),
            format!("{} to {}", format_percent(share.lower), format_percent(share.upper)),
            share.samples.to_string(),
        ];
        if per_commit {
            row.push(
                share.ns_per_commit.map_or(quantity::NOTHING.into(), |ns| quantity::in_unit(ns.value, "ns")),
            );
        }
        table.add_row(row);
    }
    let mut text = table.terminal();
    if shares.len() > most {
        let rest: f64 = shares[most..].iter().map(|share| share.share).sum();
        text += &format!("\n {} more, {} together", shares.len() - most, format_percent(rest));
    }
    text
}

fn waits_text(waits: &Waits) -> String {
    let mut table =
        Table::new(&["part of a request's time", "mean", "share", "waits for"]).right_aligned(&[1, 2]);
    for phase in &waits.phases {
        table.add_row([
            phase.phase.clone(),
            quantity::in_unit(phase.mean_ns, "ns"),
            format_percent(phase.share),
            phase.waits_for.clone(),
        ]);
    }
    let mut text = table.terminal();
    text += &format!("\n {} from request to response", quantity::in_unit(waits.service_ns, "ns"));
    if let Some(off_cpu_ns) = waits.off_cpu_ns_at_least {
        text += &format!(", including off-CPU time of at least {}", quantity::in_unit(off_cpu_ns, "ns"));
    }
    text
}

/// Formats the difference between two profiles.
pub(crate) fn difference_text(difference: &Difference) -> String {
    let mut parts = Vec::new();
    let mut judged = 0;
    let totals: Vec<CostChange> = difference.total.iter().cloned().collect();
    for (head, changes) in
        [("CPU", &totals), ("kind of work", &difference.kinds), ("crate", &difference.crates)]
    {
        let changes: Vec<&CostChange> = changes.iter().filter(|change| change.is_seen()).collect();
        judged += changes.len();
        if !changes.is_empty() {
            parts.push(changes_table(head, &changes, difference.measured));
        }
    }
    parts.push(format!(
        "{} \"?\" marks changes that may be chance. The intervals cover sampling error, not differences\n\
         between processes. By chance, about one in twenty of these {judged} changes lies outside its interval.",
        match difference.measured {
            ComparedCost::NsPerCommit => "CPU time per commit.",
            ComparedCost::Share => "Shares of the CPU time, because a profile does not count commits.",
        }
    ));
    parts.extend(difference.notes.iter().map(|note| format!("NOTE: {note}")));
    parts.join("\n\n")
}

fn changes_table(head: &str, changes: &[&CostChange], measured: ComparedCost) -> String {
    let mut table = Table::new(&[head, "before", "after", "change", "95 % interval", ""]);
    for change in changes.iter().take(MAX_ROWS) {
        let ValueWithInterval { value, lower, upper } = change.change;
        table.add_row([
            shorten_name(&change.of),
            measured.number(change.before.value),
            measured.number(change.after.value),
            measured.signed(value),
            format!("{} to {}", measured.signed(lower), measured.signed(upper)),
            verdict(change).to_string(),
        ]);
    }
    let mut text = table.terminal();
    if changes.len() > MAX_ROWS {
        text += &format!("\n {} more with smaller changes", changes.len() - MAX_ROWS);
    }
    text
}

fn verdict(change: &CostChange) -> &'static str {
    match change.is_certain() {
        false => "?",
        true if change.change.value > 0.0 => "grew",
        true => "shrank",
    }
}

/// Formats the allocation sites with their counts per commit.
pub(crate) fn allocations_text(sites: &AllocationSites) -> String {
    let mut table = Table::new(&["allocated by", "per commit", "bytes/commit", "share"]);
    for site in sites.sites.iter().take(MAX_ROWS) {
        table.add_row([
            shorten_name(&site.function),
            quantity::count(site.allocations_per_commit),
            quantity::count(site.bytes_per_commit),
            format_percent(site.share),
        ]);
    }
    format!(
        "{}: {} allocations and {} per commit, over {} commits\n\n{}",
        sites.name(),
        quantity::count(sites.allocations_per_commit),
        quantity::in_unit(sites.bytes_per_commit, "bytes"),
        sites.commits,
        table.terminal()
    )
}

/// Formats a share to a tenth of a per cent, because sampling is no more precise.
fn format_percent(share: f64) -> String {
    format!("{:.1} %", share * 100.0)
}

/// Shortens a long name in the middle, because its start identifies the crate and its end the function.
fn shorten_name(name: &str) -> String {
    let length = name.chars().count();
    if length <= MAX_NAME_CHARACTERS {
        return name.into();
    }
    let half = MAX_NAME_CHARACTERS / 2;
    let (first, last): (String, String) =
        (name.chars().take(half).collect(), name.chars().skip(length - half + 1).collect());
    format!("{first}…{last}")
}

#[cfg(test)]
mod tests {
    use consensus_bench_load::generator::SpanTotals;

    use super::super::{
        EditablePackages, Frame, LocatableSamples, MeasuredLoad, ProfiledLoad, ProfiledWorkload, RuntimeUse,
        Samples, Stack, attribute, difference,
    };
    use super::*;

    fn attribution(raft: u64, crypto: u64) -> Attribution {
        let stack = |function: &str, samples| Stack {
            thread: "cluster".into(),
            frames: vec![Frame { function: function.into(), file: String::new() }],
            samples,
        };
        let samples = Samples {
            stacks: vec![stack("raft::raft::Raft<T>::step", raft), stack("blake3::hash", crypto)],
            asked_per_s: 997.0,
            cpu_s: Some((raft + crypto) as f64 / 249.0),
            wall_s: 3.0,
            disturbed: vec!["threads waited for a core during 3.1 % of the time (limit 2 %)".into()],
            ..Samples::default()
        };
        let profiled = ProfiledWorkload {
            scenario: "high_load".into(),
            protocol: "raft-rs".into(),
            settings: [("max_inflight_messages".to_string(), 16.0)].into(),
            load: ProfiledLoad::Closed { clients: 64 },
            commits: Some(1_000),
            machine: "abc".into(),
            commit: None,
        };
        let cpu = ValueWithInterval { value: 4_000.0, lower: 3_900.0, upper: 4_120.0 };
        let mut attribution = attribute(&samples, profiled, Some(cpu));
        let mut spans = SpanTotals::default();
        spans.record(&protocol_core::Phases {
            submission_ns: 20_000,
            replication_ns: 1_000,
            quorum_wait_ns: 200_000,
            application_ns: 500,
            fsync_ns: 120_000,
        });
        spans.add_service_ns(230_000);
        attribution.waits = Waits::of(&spans, 0.0, Some(4_000.0));
        attribution.runtime = Some(RuntimeUse {
            busy: 0.91,
            parks_per_s: 1_234.0,
            parks_per_commit: Some(0.01),
            tasks: 4,
            queued: 0,
        });
        attribution
    }

    #[test]
    fn a_profile_reads_from_the_whole_to_the_function_to_the_wait() {
        insta::assert_snapshot!(profile_text(&attribution(500, 250), &FunctionCosts::default()));
    }

    #[test]
    fn the_authors_functions_come_first_without_those_that_only_call_another() {
        let stack = |functions: &[&str], samples| Stack {
            thread: "cluster".into(),
            frames: functions
                .iter()
                .map(|function| Frame { function: function.to_string(), file: String::new() })
                .collect(),
            samples,
        };
        let decode = ["curve25519_dalek::field::pow2k", "hs::keys::decode", "hs::votes::collect", "hs::step"];
        let samples = Samples {
            stacks: vec![
                stack(&decode, 77),
                stack(&decode[2..], 3),
                stack(&["tokio::runtime::park::park"], 20),
            ],
            ..Samples::default()
        };
        let cpu = Some(ValueWithInterval::exactly(89e6));
        let measured = MeasuredLoad { cpu_ns_per_commit: cpu, commits_of_halves: None };
        let attribution = attribute(&samples, ProfiledWorkload::default(), cpu);
        let places = FunctionCosts::of(
            &LocatableSamples { samples, ..LocatableSamples::default() },
            &EditablePackages::default(),
            measured,
        );
        let shown = profile_text(&attribution, &places);
        assert!(shown.find("your code").unwrap() < shown.find("kind of work").unwrap());
        insta::assert_snapshot!(places_text(&places));
    }

    #[test]
    fn a_difference_says_what_grew_and_what_may_not_have() {
        insta::assert_snapshot!(difference_text(&difference(&attribution(500, 250), &attribution(480, 700))));
    }

    #[test]
    fn long_names_keep_both_ends() {
        let name = format!("raft::{}::step", "x".repeat(100));
        let short = shorten_name(&name);
        assert_eq!(short.chars().count(), MAX_NAME_CHARACTERS);
        assert!(short.starts_with("raft::x") && short.ends_with("x::step"));
        assert_eq!(shorten_name("raft::step"), "raft::step");
    }
}
