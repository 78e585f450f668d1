//! Advice on code, based on profiles: the library's functions in which CPU time is spent, their kind of work, and what to try.
//! A profile does not show whether that work is needed, so the advice predicts no gain. Advice on settings is based on a run's
//! results instead; see [`crate::advice`].

use std::collections::{BTreeMap, BTreeSet};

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

/// The share of the CPU time from which a function is reported.
pub(crate) const WORTH_A_LOOK: f64 = 0.05;
/// A function of the library is also reported from this share of the library's own time, if it has `MIN_SAMPLES`.
const MIN_SHARE_OF_LIBRARY: f64 = 0.05;
const MIN_SAMPLES: u64 = 10;
/// The number of functions reported for each protocol. A function of the adapter with `DOMINANT_SHARE` is added to them.
const MAX_FUNCTIONS: usize = 3;
const DOMINANT_SHARE: f64 = 0.3;
/// The share of the allocations of library and adapter from which a function's temporary blocks are reported.
const MIN_TEMPORARY_SHARE: f64 = 0.03;
/// The kinds of work that code can often do without, and that therefore count twice in the ranking.
const AVOIDABLE_WORK: [FunctionWork; 3] =
    [FunctionWork::Copies, FunctionWork::Allocation, FunctionWork::Lookups];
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

/// A profile with all that advice needs.
pub(crate) struct ReadProfile {
    profile: Attribution,
    places: FunctionCosts,
    owners: Owners,
    temporary: BTreeMap<String, f64>,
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
        let ProfiledBuild { owners, temporary, .. } = ProfiledBuild::read(&files.folder);
        Ok(ReadProfile {
            places: files.places().map_err(|error| error.to_string())?.ok_or_else(missing)?,
            owners,
            temporary,
            source: source(files, profile),
            profile: profile.clone(),
        })
    }

    fn is_of_adapter(&self, place: &CodePlace) -> bool {
        self.owners.adapters.contains(&place.krate)
    }

    /// Returns a function's temporary blocks as a share of the allocations of library and adapter.
    fn temporary_share(&self, place: &CodePlace) -> Option<f64> {
        // Debug information may give a few instructions of an inlined function the place of its caller.
        let allocates = place.causes.contains_key(&CountedEvent::Allocations);
        let blocks = self.temporary.get(&place.place()).filter(|_| allocates)?;
        let all = self.places.functions.iter().filter_map(|one| one.causes.get(&CountedEvent::Allocations));
        Some(blocks / all.map(|count| count.value).sum::<f64>())
    }

    fn is_worth_a_look(&self, place: &CodePlace) -> bool {
        let share = place.alone.share.value;
        let of_library =
            self.owners.share(Owner::Library).filter(|all| *all > 0.0 && !self.is_of_adapter(place));
        share >= WORTH_A_LOOK
            || place.alone.samples >= MIN_SAMPLES
                && of_library.is_some_and(|all| share >= MIN_SHARE_OF_LIBRARY * all)
    }
}

/// Returns recommendations from the profiles of one protocol. The library's functions come first, and each function is named
/// once, with the benchmark in which it promises most.
pub(crate) fn of_profiles(profiles: &[ReadProfile]) -> Vec<Recommendation> {
    let hotspots = |places: fn(&FunctionCosts) -> Vec<CodePlace>| -> Vec<(CodePlace, &ReadProfile)> {
        let all =
            profiles.iter().flat_map(|read| places(&read.places).into_iter().map(move |place| (place, read)));
        all.filter(|(place, read)| read.is_worth_a_look(place)).collect()
    };
    let mut found = hotspots(FunctionCosts::to_change);
    if found.is_empty() {
        found = hotspots(|places| places.with_spread_cost(WORTH_A_LOOK));
    }
    found.sort_by(|a, b| promise_of(&b.0).total_cmp(&promise_of(&a.0)));
    found.sort_by_key(|(place, read)| read.is_of_adapter(place));
    let mut named = BTreeSet::new();
    found.retain(|(place, _)| named.insert(function_of(place)));
    // Blocks that the library frees at once are the cost that is most often needless, so they get the last place.
    let hottest =
        found.iter().take(MAX_FUNCTIONS - 1).filter(|(place, read)| !read.is_of_adapter(place)).count();
    let temporary = most_temporary(profiles)
        .filter(|(place, _)| found[..hottest].iter().all(|(hot, _)| function_of(hot) != function_of(place)));
    if let Some((place, read)) = temporary {
        found.retain(|(hot, _)| function_of(hot) != function_of(place));
        found.insert(hottest, (place.clone(), read));
    }
    let (first, others) = found.split_at(found.len().min(MAX_FUNCTIONS));
    let dominant = others
        .iter()
        .find(|(place, read)| read.is_of_adapter(place) && place.alone.share.value >= DOMINANT_SHARE);
    let mut advice: Vec<Recommendation> = Vec::new();
    for (place, read) in first.iter().chain(dominant) {
        let is_temporary = temporary.is_some_and(|(chosen, _)| chosen == place);
        let mut one = advise_on_hotspot(
            place,
            read,
            if is_temporary { diagnose_temporary(place, read) } else { diagnose(place) },
        );
        // All advice is ranked by impact and confidence, which must keep this order.
        if let Some(before) = advice.last() {
            one.impact = one.impact.min(before.impact);
            if before.confidence == Confidence::Low {
                one.confidence = Confidence::Low;
            }
        }
        advice.push(one);
    }
    let mut named: BTreeSet<_> = first.iter().chain(dominant).map(|(place, _)| function_of(place)).collect();
    let excess = profiles.iter().flat_map(|read| advise_on_excess(&read.profile, &read.places, &read.source));
    advice.extend(excess.filter(|(place, _)| named.insert(function_of(place))).map(|(_, one)| one));
    advice
}

/// Returns the file and the name of the function that a place lies in. One function may have places with several lines.
fn function_of(place: &CodePlace) -> (String, String) {
    (place.file.clone(), place.name.clone())
}

/// Returns the library's function with the most temporary blocks over all profiles, and the profile in which it has most.
fn most_temporary(profiles: &[ReadProfile]) -> Option<(&CodePlace, &ReadProfile)> {
    let mut by_function = BTreeMap::<String, Vec<(f64, &CodePlace, &ReadProfile)>>::new();
    for read in profiles {
        for place in read.places.functions.iter().filter(|place| !read.is_of_adapter(place)) {
            by_function
                .entry(place.place())
                .or_default()
                .extend(read.temporary_share(place).map(|share| (share, place, read)));
        }
    }
    let sum = |shares: &[(f64, _, _)]| shares.iter().map(|(share, ..)| share).sum::<f64>();
    let most = by_function.into_values().max_by(|a, b| sum(a).total_cmp(&sum(b)))?;
    let (share, place, read) = most.into_iter().max_by(|a, b| a.0.total_cmp(&b.0))?;
    (share >= MIN_TEMPORARY_SHARE).then_some((place, read))
}

fn diagnose_temporary(place: &CodePlace, read: &ReadProfile) -> Diagnosis {
    let [_, _, allocations, ..] = CODE_RULES;
    let explanation = format!(
        ". It allocates {} blocks per commit that the library frees at once, which is {} of the allocations of library and adapter",
        quantity::count(read.temporary[&place.place()]),
        format_percent(read.temporary_share(place).unwrap_or(0.0))
    );
    Diagnosis {
        rule: allocations,
        explanation,
        action: "do without the temporary collection, or reuse one".into(),
        work: None,
    }
}

/// Returns a function's share of the CPU time, in which avoidable work counts twice.
fn promise_of(place: &CodePlace) -> f64 {
    place.alone.share.value
        * (1.0 + AVOIDABLE_WORK.iter().filter_map(|work| place.work.get(work)).sum::<f64>())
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
        let one = new_recommendation(place, profile, rule, impact, reason, action, vec![evidence]);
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

fn advise_on_hotspot(place: &CodePlace, read: &ReadProfile, diagnosis: Diagnosis) -> Recommendation {
    let ReadProfile { profile, places, source, .. } = read;
    let share = place.alone.share;
    let Diagnosis { rule, explanation, action, work } = diagnosis;
    let cost = place
        .alone
        .ns_per_commit
        .map_or(String::new(), |ns| format!(": {} per commit", quantity::in_unit(ns.value, "ns")));
    // An async function and its future have the same name.
    let mut callers = place.path.clone();
    callers.dedup();
    callers.pop_if(|last| *last == place.name);
    let path = match callers.as_slice() {
        [] => String::new(),
        path => format!(", called through {}", path[path.len().saturating_sub(MAX_CALLERS)..].join(" → ")),
    };
    let inner =
        place.passes_on_to.as_ref().map_or(String::new(), |inner| format!(", nearly all of it in {inner}"));
    let settings = settings_of(profile);
    let owner = match read.owners.share(Owner::Library) {
        _ if read.is_of_adapter(place) => " (in the adapter)".into(),
        Some(all) => format!(" (the whole library has {})", format_percent(all)),
        None => String::new(),
    };
    let reason = format!(
        "{} of the CPU time{settings}{owner}{cost}{path}{inner}{explanation}",
        format_percent(share.value)
    );
    let mut evidence = vec![Evidence {
        what: CPU_SHARE.into(),
        value: share.value,
        threshold: (share.value >= WORTH_A_LOOK).then_some(WORTH_A_LOOK),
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
    let is_published = ["/registry/src/", "/git/checkouts/"].iter().any(|folder| place.file.contains(folder));
    evidence.extend(is_published.then(|| Evidence {
        what: IN_PUBLISHED_CRATE.into(),
        value: 1.0,
        threshold: None,
        unit: "1".into(),
        source: place.krate.clone(),
    }));
    let worth = match places.sensitivity {
        Some(measured) if measured.throughput.value < MIN_CPU_SENSITIVITY => describe_longest_wait(profile),
        _ => String::new(),
    };
    new_recommendation(place, profile, rule, share.value, reason + &worth, action, evidence)
}

/// Builds a recommendation for a function.
fn new_recommendation(
    place: &CodePlace,
    profile: &Attribution,
    rule: &str,
    impact: f64,
    reason: String,
    action: String,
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
    let kinds = [
        (FunctionWork::Copies, copies, "copies", "move or share the data instead of copying it"),
        (
            FunctionWork::Encoding,
            encoding,
            "encoding and decoding",
            "encode or measure each value once, and keep the result",
        ),
        (
            FunctionWork::Hashing,
            hashing,
            "hashes and signatures",
            "hash or verify each value once, and keep the result",
        ),
        (FunctionWork::Waking, waking, "locks, channels and wake-ups", "lock or notify once for each batch"),
        (FunctionWork::Allocation, allocations, "allocations", "reuse a buffer, or reserve its size at once"),
        (
            FunctionWork::Lookups,
            costly,
            "lookups in maps and sets",
            "look each key up once, or index a vector instead",
        ),
    ];
    let shares = kinds
        .into_iter()
        .filter_map(|(kind, rule, on, action)| Some((*place.work.get(&kind)?, rule, on, action)));
    let largest = shares.max_by(|a, b| a.0.total_cmp(&b.0));
    let explanation = largest
        .map(|(share, _, on, _)| format!(". {} of that is spent on {on}", format_percent(share)))
        .unwrap_or_default();
    match largest.filter(|(share, ..)| *share >= MIN_WORK_SHARE) {
        Some((share, rule, on, action)) => {
            Diagnosis { rule, explanation, action: action.into(), work: Some((on, share)) }
        }
        None => {
            let action = "skip its work when nothing has changed, or do it once for each batch".into();
            Diagnosis { rule: costly, explanation, action, work: None }
        }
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
    format!("{:.*} %", usize::from(share < 0.01), share * 100.0)
}

#[cfg(test)]
mod tests;
