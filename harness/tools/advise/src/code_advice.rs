//! Advice on code, based on profiles: the library's lines on which CPU time is spent, their kind of work, and a remedy
//! where there is evidence for one. A profile does not show whether that work is needed, so the advice predicts no gain.
//! Advice on settings is based on a run's results instead; see [`crate::advice`].

mod hotspots;
mod remedy;

use std::collections::{BTreeMap, BTreeSet};

use self::hotspots::{Hotspot, WORTH_A_LOOK};
use self::remedy::Remedy;
use crate::growth_advice::GROWING_WORK;
use crate::measured::{CPU_SHARE, IN_PUBLISHED_CRATE, WORK_SHARE_PREFIX, cpu_share};
use consensus_bench_data::results::{
    Advice, Change, Confidence, Evidence, Recommendation, Severity, Status, Withheld,
};
use consensus_bench_process::output::{own_file_flag, with_own_command};
use consensus_bench_run::bottlenecks::CODE_RULES;
use consensus_bench_store::Store;

use consensus_bench_profile::{
    Attribution, CodePlace, CountedEvent, FoundProfile, FunctionCosts, FunctionWork, NO_LINE_TABLES, Owner,
    Owners, ProfileFiles, ProfiledBuild, ProfiledLoad, ValueWithInterval, growing,
};
use consensus_bench_table::quantity;

/// The number of a hotspot's lines that are named, and the share of its time that each must have.
const MAX_LINES: usize = 3;
const MIN_LINE_SHARE: f64 = 0.1;
/// The number of a function's callers that are named.
const MAX_CALLERS: usize = 3;
/// The share of a function's time from which a kind of work is named.
const MIN_WORK_SHARE: f64 = 0.4;
/// The factor from which a cost per commit counts as growing. Smaller growth may come from caches and tables that fill
/// up.
const MIN_GROWTH_FACTOR: f64 = 1.25;
/// Below this sensitivity, something other than CPU time limits the load.
const MIN_CPU_SENSITIVITY: f64 = 0.3;
/// The multiples of the floor from which messages and flushes count as excessive. Healthy protocols announce some
/// commits in separate messages.
const MESSAGES_OVER_FLOOR: f64 = 2.5;
const FLUSHES_OVER_FLOOR: f64 = 1.5;
/// The maximum number of profiles that are searched for each benchmark's newest one.
const MAX_PROFILES_SEARCHED: usize = 500;

/// A profile with all that advice needs.
pub(crate) struct ReadProfile {
    profile: Attribution,
    places: FunctionCosts,
    owners: Owners,
    source: String,
}

impl ReadProfile {
    /// Reads the other files of a profile, or returns the reason why it gives no advice.
    pub(crate) fn of(
        FoundProfile { files, attribution: profile }: &FoundProfile,
    ) -> Result<ReadProfile, String> {
        if profile.disturbed.iter().any(|reason| reason == NO_LINE_TABLES) {
            return Err(NO_LINE_TABLES.into());
        }
        let missing =
            || format!("its profile has no per-function costs: {} makes one", profile_command(profile));
        Ok(ReadProfile {
            places: files.places().map_err(|error| error.to_string())?.ok_or_else(missing)?,
            owners: ProfiledBuild::read(&files.folder).owners,
            source: source(files, profile),
            profile: profile.clone(),
        })
    }

    fn is_of_adapter(&self, place: &CodePlace) -> bool {
        self.owners.adapters.contains(&place.krate)
    }
}

/// Returns recommendations from the profiles of one protocol, by descending gain. Each hotspot is named once, with the
/// benchmark in which it costs most.
pub(crate) fn of_profiles(profiles: &[ReadProfile]) -> Vec<Recommendation> {
    let functions =
        profiles.iter().flat_map(|read| read.places.functions.iter().map(move |place| (read, place)));
    let mut found = hotspots::chosen(functions, profiles);
    let spread: Vec<_> =
        profiles.iter().map(|read| (read, read.places.with_spread_cost(WORTH_A_LOOK))).collect();
    if found.is_empty() {
        let functions = spread.iter().flat_map(|(read, all)| all.iter().map(move |place| (*read, place)));
        found = hotspots::chosen(functions, profiles);
    }
    let mut advice: Vec<Recommendation> = Vec::new();
    for hotspot in &found {
        let mut one = advise_on_hotspot(hotspot, profiles.len());
        // All advice is ranked by impact and confidence, which must keep this order.
        if let Some(before) = advice.last() {
            one.impact = one.impact.min(before.impact);
            one.confidence = one.confidence.min(before.confidence);
        }
        advice.push(one);
    }
    let mut named: BTreeSet<_> = found.iter().map(|hotspot| hotspot.peak.place.identity()).collect();
    let excess = profiles.iter().flat_map(|read| advise_on_excess(&read.profile, &read.places, &read.source));
    advice.extend(excess.filter(|(place, _)| named.insert(place.identity())).map(|(_, one)| one));
    advice
}

/// Returns recommendations for the functions that cause the most messages or flushes, if the protocol uses more than it
/// needs.
fn advise_on_excess<'a>(
    profile: &'a Attribution,
    places: &'a FunctionCosts,
    source: &'a str,
) -> impl Iterator<Item = (&'a CodePlace, Recommendation)> + 'a {
    let phases = || profile.waits.iter().flat_map(|waits| &waits.phases);
    let flushing: f64 = phases().filter(|phase| phase.phase == "fsync").map(|phase| phase.share).sum();
    let own = places.all.map_or(0.0, |all| all.share.value);
    let kinds = [
        (CountedEvent::Flushes, FLUSHES_OVER_FLOOR, flushing, CODE_RULES[7], "flushes"),
        (CountedEvent::Messages, MESSAGES_OVER_FLOOR, own, CODE_RULES[8], "messages"),
    ];
    kinds.into_iter().filter_map(move |(counted, limit, share, rule, name)| {
        let over = places.over_floor.get(&counted).copied().filter(|over| *over >= limit)?;
        let most = |place: &&CodePlace| place.causes.get(&counted).map(|count| count.value);
        let place = places.functions.iter().max_by(|a, b| {
            most(a).unwrap_or(0.0).total_cmp(&most(b).unwrap_or(0.0))
        })?;
        let count = most(&place)?;
        let impact = share * (1.0 - 1.0 / over);
        let reason = format!(
            "a proposal takes {over:.1} times the {name} that such a protocol needs; this code causes {} per commit",
            quantity::count(count)
        );
        let evidence = Evidence {
            what: format!("{name} per proposal over the floor"),
            value: over,
            threshold: Some(limit),
            unit: "1".into(),
            source: source.into(),
        };
        let action = format!("check which of its {name} the protocol needs");
        let change = Change::Code { place: format!("{} ({})", place.place(), place.name), action };
        let one = new_recommendation(profile, rule, impact, change, reason, vec![evidence]);
        (impact >= WORTH_A_LOOK).then_some((place, Recommendation { confidence: Confidence::Medium, ..one }))
    })
}

/// Returns whether a profile is of the running program's build.
pub fn is_of_this_build(found: &FoundProfile) -> bool {
    ProfiledBuild::read(&found.files.folder).is_running()
}

/// Returns advice on each protocol that `is_asked` accepts, from the newest profile of each benchmark that `is_of_build`
/// accepts. A protocol with only other profiles is withheld, with the command that makes a new one.
pub fn of_newest(
    store: &Store,
    is_of_build: impl Fn(&FoundProfile) -> bool,
    is_asked: impl Fn(&str) -> bool,
) -> Advice {
    let mut by_protocol = BTreeMap::<String, Vec<FoundProfile>>::new();
    for files in ProfileFiles::all(store).take(MAX_PROFILES_SEARCHED) {
        if let Some(attribution) = files.attribution().ok().filter(|one| is_asked(&one.profiled.protocol)) {
            by_protocol
                .entry(attribution.profiled.protocol.clone())
                .or_default()
                .push(FoundProfile { files, attribution });
        }
    }
    // The hotspots of a workload that grows follow from that growth, which has its own advice.
    let growing: BTreeSet<String> =
        growing::of_this_build(store).iter().filter(|one| one.grows).map(|one| one.row()).collect();
    let mut advice = Advice::default();
    for (protocol, all) in by_protocol {
        let mut withhold = |found: &FoundProfile, reason| {
            let scenario = found.attribution.profiled.scenario.clone();
            advice.withheld.push(Withheld { protocol: protocol.clone(), scenario, reason });
        };
        let mut benchmarks = BTreeSet::new();
        let newest = all.iter().filter(|found| {
            is_of_build(found)
                && benchmarks.insert((found.attribution.name(), settings_of(&found.attribution)))
        });
        let read: Vec<ReadProfile> = newest
            .filter(|found| !growing.contains(&found.attribution.name()))
            .filter_map(|found| ReadProfile::of(found).map_err(|reason| withhold(found, reason)).ok())
            .collect();
        if benchmarks.is_empty() {
            let command = profile_command(&all[0].attribution);
            withhold(
                &all[0],
                format!("its newest profile is of another build: {command} profiles this build"),
            );
        }
        advice.recommendations.extend(of_profiles(&read));
    }
    advice.withheld.dedup_by(|a, b| a.protocol == b.protocol && a.reason == b.reason);
    advice
}

/// Returns one line on the code of the measured protocols: the top hotspot in this build's newest profile, or the
/// command that makes a profile. Returns `None` if `measured` is empty.
pub fn in_a_line(
    store: &Store,
    is_of_build: impl Fn(&FoundProfile) -> bool,
    measured: &[(&str, &str)],
) -> Option<String> {
    let found = of_newest(store, is_of_build, |name| measured.iter().any(|(_, protocol)| *protocol == name));
    let hotspots = found.recommendations.iter().filter_map(|one| Some((cpu_share(one)?, one)));
    let first = hotspots.min_by(|a, b| b.1.impact.total_cmp(&a.1.impact));
    if let Some((share, one @ Recommendation { change: Change::Code { place, .. }, .. })) = first {
        return Some(with_own_command(format!(
            "code: {} of {}'s CPU time in {} is spent in {place}; `cargo consensus-bench recommend` has the details",
            format_percent(share),
            one.protocol,
            one.scenario,
        )));
    }
    let (scenario, protocol) = measured.first()?;
    let is_of = |files: ProfileFiles| {
        files
            .attribution()
            .is_ok_and(|profile| measured.iter().any(|(_, name)| *name == profile.profiled.protocol))
    };
    if found.withheld.is_empty() && ProfileFiles::all(store).take(MAX_PROFILES_SEARCHED).any(is_of) {
        return Some("code: no function takes 5 % of the CPU time in its profile".into());
    }
    Some(with_own_command(format!(
        "code: `cargo consensus-bench profile {scenario} {protocol}{}` finds the functions that cost most",
        own_file_flag()
    )))
}

/// Returns the name by which evidence refers to a profile.
pub(crate) fn source(files: &ProfileFiles, profile: &Attribution) -> String {
    let run = files.folder.parent().and_then(std::path::Path::file_name).unwrap_or_default();
    let disturbed = if profile.disturbed.is_empty() { "" } else { ", disturbed" };
    format!("profile {}{disturbed}", run.to_string_lossy())
}

/// Returns a clause with a profile's settings, or an empty string for the defaults.
fn settings_of(profile: &Attribution) -> String {
    let settings: Vec<String> =
        profile.profiled.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if settings.is_empty() { String::new() } else { format!(" with {}", settings.join(" ")) }
}

/// Returns the command that repeats a profile.
fn profile_command(profile: &Attribution) -> String {
    let profiled = &profile.profiled;
    let load = match profiled.load {
        ProfiledLoad::Open { rate_per_s } => format!(" --rate {rate_per_s}"),
        _ => String::new(),
    };
    format!("`cargo consensus-bench profile {} {}{load}`", profiled.scenario, profiled.protocol)
}

fn advise_on_hotspot(hotspot: &Hotspot, benchmarks: usize) -> Recommendation {
    let ReadProfile { profile, places, .. } = hotspot.peak.read;
    let place = hotspot.peak.place;
    let growth = describe_growth(place);
    let mut sentences = vec![describe_cost(hotspot, benchmarks)];
    sentences.extend(describe_lines(hotspot));
    if let Some((work, share)) = hotspot.main_work().filter(|(_, share)| *share >= MIN_WORK_SHARE) {
        sentences.push(format!("{} is spent on {}", format_percent(share), work_label(work)));
    }
    sentences.extend(hotspot.remedy.map(|remedy| remedy.mechanism().into()));
    if let Some(caller) = place.serves.and_then(|index| places.functions.get(index)) {
        sentences.push(format!("Nearly all of it is for {} ({})", caller.name, caller.place()));
    }
    let rule = if growth.is_some() { GROWING_WORK } else { rule_of(hotspot) };
    sentences.extend(growth);
    if places.sensitivity.is_some_and(|measured| measured.throughput.value < MIN_CPU_SENSITIVITY) {
        sentences.extend(describe_longest_wait(profile));
    }
    let change = Change::Code {
        place: format!("{} ({})", hotspot.location(), place.name),
        action: hotspot.remedy.map(Remedy::action).unwrap_or_default().into(),
    };
    new_recommendation(profile, rule, hotspot.gain(), change, sentences.join(". "), evidence_of(hotspot))
}

/// Describes a hotspot's share of the CPU time, and its callers.
fn describe_cost(hotspot: &Hotspot, benchmarks: usize) -> String {
    let ReadProfile { profile, owners, .. } = hotspot.peak.read;
    let place = hotspot.peak.place;
    let share = hotspot.peak.share;
    let mut text = format!("{} of the CPU time{}", format_percent(share), settings_of(profile));
    if hotspot.is_of_adapter() {
        text += " (in the adapter)";
    } else if let Some(all) = owners.share(Owner::Library) {
        text += &format!(" (the whole library has {})", format_percent(all));
    }
    if let Some(ns) = place.alone.ns_per_commit {
        text +=
            &format!(": {} per commit", quantity::in_unit(ns.value * share / place.alone.share.value, "ns"));
    }
    // An async function and its future have the same name.
    let mut callers = place.path.clone();
    callers.dedup();
    callers.pop_if(|last| *last == place.name);
    if !callers.is_empty() {
        text +=
            &format!(", called through {}", callers[callers.len().saturating_sub(MAX_CALLERS)..].join(" → "));
    }
    if benchmarks > 1 {
        text += &format!(". The mean over {benchmarks} benchmarks is {}", format_percent(hotspot.mean_share));
    }
    text
}

/// Describes how a hotspot's time is divided among its lines, unless it has only one.
fn describe_lines(hotspot: &Hotspot) -> Option<String> {
    let place = hotspot.peak.place;
    if place.line.is_none() && !place.file.is_empty() {
        return Some("The compiler has given this code no line".into());
    }
    let [costliest, others @ ..] = &hotspot.lines[..] else { return None };
    if others.is_empty() {
        return None;
    }
    let all = hotspot.samples() as f64;
    let mut text =
        format!("Line {} has {} of it", costliest.line, format_percent(costliest.samples() as f64 / all));
    for other in others.iter().take(MAX_LINES - 1).filter(|one| one.samples() as f64 >= MIN_LINE_SHARE * all)
    {
        text += &format!(", line {} has {}", other.line, format_percent(other.samples() as f64 / all));
    }
    Some(text)
}

fn evidence_of(hotspot: &Hotspot) -> Vec<Evidence> {
    let place = hotspot.peak.place;
    let share = hotspot.peak.share;
    let source = &hotspot.peak.read.source;
    let mut evidence = vec![new_evidence(CPU_SHARE, share, "1", source)];
    if let Some((work, share)) = hotspot.main_work().filter(|(_, share)| *share >= MIN_WORK_SHARE) {
        let what = format!("{WORK_SHARE_PREFIX}{}", work_label(work));
        evidence
            .push(Evidence { threshold: Some(MIN_WORK_SHARE), ..new_evidence(&what, share, "1", source) });
    }
    if hotspot.remedy.is_none() {
        for (counted, count) in &place.causes {
            evidence.push(new_evidence(counted_label(*counted), count.value, "per commit", source));
        }
    } else if hotspot.allocations() > 0.0 {
        let what = counted_label(CountedEvent::Allocations);
        evidence.push(new_evidence(what, hotspot.allocations(), "per commit", source));
    }
    if ["/registry/src/", "/git/checkouts/"].iter().any(|folder| place.file.contains(folder)) {
        evidence.push(new_evidence(IN_PUBLISHED_CRATE, 1.0, "1", &place.krate));
    }
    evidence
}

fn new_evidence(what: &str, value: f64, unit: &str, source: &str) -> Evidence {
    Evidence { what: what.into(), value, threshold: None, unit: unit.into(), source: source.into() }
}

fn new_recommendation(
    profile: &Attribution,
    rule: &str,
    impact: f64,
    change: Change,
    reason: String,
    evidence: Vec<Evidence>,
) -> Recommendation {
    Recommendation {
        rule: rule.into(),
        protocol: profile.profiled.protocol.clone(),
        scenario: profile.profiled.scenario.clone(),
        cell: None,
        severity: Severity::Medium,
        impact,
        change,
        with: Default::default(),
        reason,
        evidence,
        expected: None,
        // A busy machine distorts times more than shares, so a disturbed profile is still used, with low confidence.
        confidence: if profile.disturbed.is_empty() { Confidence::Medium } else { Confidence::Low },
        status: Status::Untested,
    }
}

/// Describes the longest wait, which limits the load when CPU time does not.
fn describe_longest_wait(profile: &Attribution) -> Option<String> {
    let longest =
        profile.waits.iter().flat_map(|waits| &waits.phases).max_by(|a, b| a.share.total_cmp(&b.share));
    longest.map(|phase| {
        format!(
            "CPU time does not limit this load: {} of a request's time is spent waiting for {}",
            format_percent(phase.share),
            phase.waits_for
        )
    })
}

/// Describes the growth of a function's cost, if it grows.
fn describe_growth(place: &CodePlace) -> Option<String> {
    let is_more = |growth: &ValueWithInterval| growth.lower > MIN_GROWTH_FACTOR;
    if let Some(growth) = place.growth.filter(is_more) {
        return Some(format!(
            "This code cost {:.1} times as much per commit in the second half of the profile as in the first",
            growth.value
        ));
    }
    let (size, growth) = place.growth_with.iter().find(|(_, growth)| is_more(growth))?;
    Some(format!(
        "This code costs {:.1} times as much per commit with more {}",
        growth.value,
        size.in_words()
    ))
}

/// Returns the rule whose page explains a hotspot.
fn rule_of(hotspot: &Hotspot) -> &'static str {
    let [costly, copies, allocations, encoding, hashing, waking, ..] = CODE_RULES;
    let work = hotspot.main_work().filter(|(_, share)| *share >= MIN_WORK_SHARE).map(|(work, _)| work);
    match (hotspot.remedy, work) {
        (Some(Remedy::AvoidCopy), _) => copies,
        (Some(Remedy::Reserve | Remedy::AvoidTemporary), _) | (_, Some(FunctionWork::Allocation)) => {
            allocations
        }
        (_, Some(FunctionWork::Encoding)) => encoding,
        (_, Some(FunctionWork::Hashing)) => hashing,
        (_, Some(FunctionWork::Waking)) => waking,
        _ => costly,
    }
}

fn work_label(work: FunctionWork) -> &'static str {
    match work {
        FunctionWork::Own => "its own instructions",
        FunctionWork::Copies => "copies",
        FunctionWork::Moves => "moving values",
        FunctionWork::Allocation => "allocations",
        FunctionWork::Growth => "growing a collection",
        FunctionWork::Freeing => "dropping values",
        FunctionWork::Encoding => "encoding and decoding",
        FunctionWork::Hashing => "hashes and signatures",
        FunctionWork::Lookups => "operations on maps and sets",
        FunctionWork::Waking => "locks, channels and wake-ups",
        FunctionWork::Storage => "logs and files",
        FunctionWork::Network => "sockets and links",
    }
}

fn counted_label(counted: CountedEvent) -> &'static str {
    match counted {
        CountedEvent::Allocations => "allocations",
        CountedEvent::AllocatedBytes => "allocated bytes",
        CountedEvent::Messages => "messages to peers",
        CountedEvent::Flushes => "flushes requested",
        CountedEvent::Signatures => "signatures created or verified",
    }
}

fn format_percent(share: f64) -> String {
    format!("{:.*} %", usize::from(share < 0.095), share * 100.0)
}

#[cfg(test)]
mod tests;
