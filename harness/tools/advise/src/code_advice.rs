//! Advice on code, based on a profile: the functions in which a commit's CPU time is spent, and the kind of work that
//! they do. A profile shows neither the inputs nor the possible savings, so the advice gives no remedy and predicts no
//! gain. Advice on settings is based on a run's results instead; see [`crate::advice`].

use std::cmp::Reverse;

use crate::measured::{CPU_SHARE, WORK_SHARE_PREFIX, cpu_share};
use consensus_bench_data::files::FileError;
use consensus_bench_data::results::{
    Advice, Change, Confidence, Evidence, Recommendation, Severity, Status, Withheld,
};
use consensus_bench_process::output::with_own_command;
use consensus_bench_run::findings::CODE_RULES;
use consensus_bench_store::Store;

use consensus_bench_profile::{
    Attribution, CodePlace, CountedEvent, FunctionCosts, FunctionWork, ProfileError, ProfileFiles,
    ProfiledLoad, ValueWithInterval,
};
use consensus_bench_table::quantity;

/// The share of the CPU time from which a function is reported.
pub const WORTH_A_LOOK: f64 = 0.05;
/// The maximum number of functions reported for each protocol.
const MAX_FUNCTIONS: usize = 5;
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
/// The maximum number of profiles that are searched for each protocol's newest one.
const MAX_PROFILES_SEARCHED: usize = 100;

/// A rule's finding about a function.
struct Diagnosis {
    rule: &'static str,
    /// The explanation that follows the function's cost in the reason.
    explanation: String,
    /// The suggested next step.
    action: String,
    /// The dominant kind of work, with its share of the function's time.
    work: Option<(&'static str, f64)>,
}

/// Returns recommendations for the functions in a profile that are worth changing, the most expensive first.
pub fn of_profile(profile: &Attribution, places: &FunctionCosts, source: &str) -> Vec<Recommendation> {
    let mut spent = places.to_change();
    spent.extend(places.with_spread_cost(WORTH_A_LOOK));
    spent.sort_by_key(|place| Reverse(place.alone.samples));
    let worth_it = spent.iter().filter(|place| place.alone.share.value >= WORTH_A_LOOK).take(MAX_FUNCTIONS);
    let costly = worth_it.map(|place| advise_on_hotspot(place, (profile, places), source));
    costly.chain(advise_on_excess(profile, places, source)).collect()
}

/// Returns recommendations for the functions that cause the most messages or flushes, if the protocol uses more than it
/// needs.
fn advise_on_excess<'a>(
    profile: &'a Attribution,
    places: &'a FunctionCosts,
    source: &'a str,
) -> impl Iterator<Item = Recommendation> + 'a {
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
        let (count, impact) = (most(&place)?, share * (1.0 - 1.0 / over));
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
        (impact >= WORTH_A_LOOK).then(|| Recommendation {
            confidence: Confidence::Medium,
            ..new_recommendation(place, profile, rule, impact, (reason, action), vec![evidence])
        })
    })
}

/// Returns advice from the newest profile of each protocol that `is_asked` accepts. A profile of another build is
/// withheld, with the command that makes a new one.
pub fn of_newest(
    store: &Store,
    (commit, machine): (Option<&str>, &str),
    is_asked: impl Fn(&str) -> bool,
) -> Advice {
    let mut advice = Advice::default();
    let mut seen: Vec<String> = Vec::new();
    for files in ProfileFiles::all(store).take(MAX_PROFILES_SEARCHED) {
        let Ok(profile) = files.attribution() else { continue };
        let profiled = profile.profiled.clone();
        if !is_asked(&profiled.protocol) || seen.contains(&profiled.protocol) {
            continue;
        }
        seen.push(profiled.protocol.clone());
        let is_of_this_build = profiled.commit.as_deref() == commit
            && (profiled.machine.is_empty() || profiled.machine == machine);
        let reason = match files.places() {
            _ if !is_of_this_build => {
                let other = profiled
                    .commit
                    .as_deref()
                    .map_or("another build".into(), |commit| format!("commit {commit}"));
                Some(format!(
                    "its newest profile is of {other}: {} profiles this build",
                    profile_command(&profile)
                ))
            }
            Ok(Some(places)) => {
                advice.recommendations.extend(of_profile(&profile, &places, &source(&files, &profile)));
                None
            }
            Ok(None) => Some(format!(
                "its profile has no per-function costs: {} makes one",
                profile_command(&profile)
            )),
            Err(ProfileError::File(FileError::Missing { .. })) => None,
            Err(error) => Some(error.to_string()),
        };
        advice.withheld.extend(reason.map(|reason| Withheld {
            protocol: profiled.protocol,
            scenario: profiled.scenario,
            reason,
        }));
    }
    advice
}

/// Returns one line on the code of the measured protocols: the top hotspot in this build's newest profile, or the
/// command that makes a profile. Returns `None` if `measured` is empty.
pub fn in_a_line(store: &Store, build: (Option<&str>, &str), measured: &[(&str, &str)]) -> Option<String> {
    let found = of_newest(store, build, |name| measured.iter().any(|(_, protocol)| *protocol == name));
    let hotspots = found.recommendations.iter().filter_map(|one| Some((cpu_share(one)?, one)));
    let first = hotspots.max_by(|a, b| a.0.total_cmp(&b.0));
    if let Some((share, one @ Recommendation { change: Change::Code { place, .. }, .. })) = first {
        return Some(with_own_command(format!(
            "code: {} of {}'s CPU time is spent in {place}; `cargo consensus-bench recommend` has the details",
            format_percent(share),
            one.protocol,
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
        "code: `cargo consensus-bench profile {scenario} {protocol}` finds the functions that cost most"
    )))
}

/// Returns the name by which evidence refers to a profile.
pub fn source(files: &ProfileFiles, profile: &Attribution) -> String {
    let run = files.folder.parent().and_then(std::path::Path::file_name).unwrap_or_default();
    let disturbed = if profile.disturbed.is_empty() { "" } else { ", disturbed" };
    format!("profile {}{disturbed}", run.to_string_lossy())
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

fn advise_on_hotspot(
    place: &CodePlace,
    (profile, places): (&Attribution, &FunctionCosts),
    source: &str,
) -> Recommendation {
    let share = place.alone.share;
    let Diagnosis { rule, explanation, action, work } = diagnose(place);
    let cost = place
        .alone
        .ns_per_commit
        .map_or(String::new(), |ns| format!(": {} per commit", quantity::in_unit(ns.value, "ns")));
    let path = match place.path.as_slice() {
        [] => String::new(),
        path => format!(", called through {}", path.join(" → ")),
    };
    let inner =
        place.passes_on_to.as_ref().map_or(String::new(), |inner| format!(", nearly all of it in {inner}"));
    let reason = format!("{} of the CPU time{cost}{path}{inner}{explanation}", format_percent(share.value));
    let mut evidence = vec![Evidence {
        what: CPU_SHARE.into(),
        value: share.value,
        threshold: Some(WORTH_A_LOOK),
        unit: "1".into(),
        source: source.into(),
    }];
    evidence.extend(work.map(|(on, share)| Evidence {
        what: format!("{WORK_SHARE_PREFIX}{on}"),
        value: share,
        threshold: Some(MIN_WORK_SHARE),
        unit: "1".into(),
        source: source.into(),
    }));
    evidence.extend(place.causes.iter().map(|(counted, count)| Evidence {
        what: counted_label(*counted).into(),
        value: count.value,
        threshold: None,
        unit: "per commit".into(),
        source: source.into(),
    }));
    let worth = match places.sensitivity {
        Some(measured) if measured.throughput.value < MIN_CPU_SENSITIVITY => describe_longest_wait(profile),
        Some(measured) => format!(
            ". Without this cost, throughput would be {} higher, based on the measured sensitivity",
            format_percent(measured.throughput_without(share.value).value - 1.0)
        ),
        None => String::new(),
    };
    new_recommendation(place, profile, rule, share.value, (reason + &worth, action), evidence)
}

/// Builds a recommendation for a function.
fn new_recommendation(
    place: &CodePlace,
    profile: &Attribution,
    rule: &str,
    impact: f64,
    (reason, action): (String, String),
    evidence: Vec<Evidence>,
) -> Recommendation {
    Recommendation {
        rule: rule.into(),
        protocol: profile.profiled.protocol.clone(),
        scenario: profile.profiled.scenario.clone(),
        cell: None,
        severity: Severity::Medium,
        impact,
        change: Change::Code { place: format!("{} ({})", place.place(), place.name), action },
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
fn describe_longest_wait(profile: &Attribution) -> String {
    let longest =
        profile.waits.iter().flat_map(|waits| &waits.phases).max_by(|a, b| a.share.total_cmp(&b.share));
    longest.map_or(String::new(), |phase| {
        format!(
            ". CPU time does not limit this load: {} of a request's time is spent waiting for {}",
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
            ". This code cost {:.1} times as much per commit in the second half of the profile as in the first",
            growth.value
        ));
    }
    let (size, growth) = place.growth_with.iter().find(|(_, growth)| is_more(growth))?;
    Some(format!(
        ". This code costs {:.1} times as much per commit with more {}",
        growth.value,
        size.in_words()
    ))
}

/// Chooses the rule that matches a function's work.
fn diagnose(place: &CodePlace) -> Diagnosis {
    let [costly, copies, allocations, encoding, hashing, waking, growing, ..] = CODE_RULES;
    if let Some(explanation) = describe_growth(place) {
        return Diagnosis {
            rule: growing,
            explanation,
            action: "find out why its cost grows".into(),
            work: None,
        };
    }
    let much = |work: FunctionWork| place.work.get(&work).copied().filter(|share| *share >= MIN_WORK_SHARE);
    let kinds = [
        (FunctionWork::Copies, copies, "copies"),
        (FunctionWork::Encoding, encoding, "encoding and decoding"),
        (FunctionWork::Hashing, hashing, "hashes and signatures"),
        (FunctionWork::Waking, waking, "locks, channels and wake-ups"),
        (FunctionWork::Allocation, allocations, "allocations"),
        (FunctionWork::Lookups, costly, "lookups in maps and sets"),
    ];
    let found = kinds.into_iter().find_map(|(kind, rule, on)| Some((rule, on, much(kind)?)));
    let Some((rule, on, share)) = found else {
        let action = "look at what it does per commit".into();
        return Diagnosis { rule: costly, explanation: String::new(), action, work: None };
    };
    let explanation = format!(". {} of that is spent on {on}", format_percent(share));
    Diagnosis { rule, explanation, action: format!("look at its {on}"), work: Some((on, share)) }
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
    format!("{:.0} %", share * 100.0)
}

#[cfg(test)]
mod tests;
