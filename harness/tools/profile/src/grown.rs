//! Finds the functions that explain why a cost grew between two profiles.
//!
//! The compiler may merge functions with identical code, which are then named as one of them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use consensus_bench_compare::edits::EditedFile;
use consensus_bench_compare::verdict::Explanation;
use serde::{Deserialize, Serialize};

use crate::edited::{has_function, without_type};
use crate::flame_graph::{Labels, difference_graph};
use crate::outline::Outline;
use crate::owners::OwnedStacks;
use crate::{FoldedStacks, Stack};

/// The number of standard errors by which a function's cost has to grow.
const MIN_Z_SCORE: f64 = 3.0;
const MAX_NAMED_FUNCTIONS: usize = 3;
/// A function is named only if its certainty is at least this fraction of the highest. This excludes callers, which
/// grow with the function but less certainly.
const MIN_RELATIVE_Z_SCORE: f64 = 0.8;
/// The growth of a function that explains the whole growth, as a multiple of it. The upper end allows for errors of
/// measurement; beyond it, most of the function's cost has come from elsewhere.
const EXPLAINING_RATIO: RangeInclusive<f64> = 0.2..=2.0;
/// A function's growth counts as moved or renamed code if another function has lost such a multiple of it.
const MOVED_RATIO: RangeInclusive<f64> = 0.7..=1.4;

/// The most that the named functions explain together, as a multiple of the growth.
const MAX_EXPLAINED: f64 = 1.25;

/// The samples of a profile.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FunctionSamples {
    pub(super) all: u64,
    /// The samples of the most frequently sampled functions.
    pub(super) functions: BTreeMap<String, u64>,
    /// The samples within each function of the code under test, including its callees.
    #[serde(default)]
    pub(super) within: BTreeMap<String, u64>,
    /// The collapsed stacks as a flame graph shows them.
    #[serde(default)]
    pub(super) outline: String,
}

impl FunctionSamples {
    /// Returns the samples with only the edited functions, for which all their callees then count.
    fn of_edited(&self, edits: &[EditedFile]) -> FunctionSamples {
        let mut edited = FunctionSamples { outline: String::new(), ..self.clone() };
        edited.within.retain(|name, _| edits.iter().any(|file| has_function(file, without_package(name))));
        edited
    }

    /// Returns the samples of a function without those of its callees.
    fn own_of(&self, function: &str) -> u64 {
        let name = without_type(without_package(function));
        let namesakes =
            self.functions.iter().filter(|(other, _)| without_type(without_package(other)) == name);
        namesakes.map(|(_, samples)| samples).sum()
    }
}

/// Returns the collapsed stacks as a flame graph shows them.
pub(super) fn outline_of(stacks: &[Stack]) -> String {
    Outline::of(&OwnedStacks::of(stacks)).folded.text()
}

/// Explains the growth of a cost. `totals` is the whole cost on each side, and `amount` formats a part of it.
pub(super) fn explain(
    sides: [&FunctionSamples; 2],
    totals: [f64; 2],
    edits: &[EditedFile],
    amount: impl Fn(f64) -> String,
) -> Explanation {
    let edited = sides.map(|side| side.of_edited(edits));
    let mut grown =
        certain_growth(sides, totals, &[[0, 1].map(|side| Costs::within(&edited[side], totals[side]))]);
    if grown.is_empty() {
        grown = grown_functions(sides, totals);
    }
    // A function whose growth exceeds what the earlier ones leave unexplained is their caller.
    let mut left = MAX_EXPLAINED * (totals[1] - totals[0]);
    grown.retain(|(_, added)| {
        let is_own_cause = *added <= left;
        left -= if is_own_cause { *added } else { 0.0 };
        is_own_cause
    });
    Explanation {
        function: grown.first().map(|(function, _)| without_package(function).into()),
        others: grown.iter().skip(1).map(|(function, _)| without_package(function).into()).collect(),
        causes: grown
            .into_iter()
            .map(|(function, added)| format!("+{} in {function}", amount(added)))
            .collect(),
        graph: draw_growth(sides, totals),
        library: None,
    }
}

fn draw_growth(sides: [&FunctionSamples; 2], totals: [f64; 2]) -> Option<String> {
    let [base, head] = [0, 1].map(|side| {
        let stacks = FoldedStacks::parse(&sides[side].outline).ok()?;
        Some(stacks.scaled(1e6 * totals[side] / totals[1] / stacks.samples() as f64))
    });
    let labels = Labels {
        title: "from base to head",
        subtitle: "widths from the head; red grew, blue shrank",
        unit: "ppm of the head's cost",
    };
    String::from_utf8(difference_graph(&base?, &head?, &labels).ok()?).ok()
}

/// Returns the functions that explain the growth of a cost, each with its part of it. `totals` is the whole cost on each
/// side. Functions of the code under test are preferred over all others.
fn grown_functions(sides: [&FunctionSamples; 2], totals: [f64; 2]) -> Vec<(String, f64)> {
    let own = [0, 1].map(|side| Costs::own(sides[side], totals[side]));
    let within = [0, 1].map(|side| Costs::within(sides[side], totals[side]));
    let views = if sides.iter().any(|side| side.within.is_empty() && side.all > 0) {
        vec![own]
    } else {
        vec![within, own]
    };
    certain_growth(sides, totals, &views)
}

/// Returns the functions that explain the growth in the first view of base and head in which any does.
fn certain_growth(
    sides: [&FunctionSamples; 2],
    totals: [f64; 2],
    views: &[[Costs<'_>; 2]],
) -> Vec<(String, f64)> {
    let whole = totals[1] - totals[0];
    if whole <= 0.0 || sides[0].all == 0 && totals[0] > 0.0 {
        return Vec::new();
    }
    let losses: Vec<Excess<'_>> = views.iter().flat_map(|[base, head]| base.excesses_over(head)).collect();
    for [base, head] in views {
        let mut grown = head.excesses_over(base);
        grown.retain(|one| has_name(one.function) && EXPLAINING_RATIO.contains(&(one.cost / whole)));
        let may_have_moved =
            |one: &Excess<'_>| losses.iter().any(|lost| MOVED_RATIO.contains(&(lost.cost / one.cost)));
        // A function that seems to have moved may be the cause after all, so beside it no small growth is named.
        let least = if grown.iter().any(may_have_moved) { whole / 2.0 } else { 0.0 };
        grown.retain(|one| !may_have_moved(one) && one.cost >= least);
        grown.sort_by(|a, b| b.z_score.total_cmp(&a.z_score));
        if let Some(best) = grown.first() {
            let mut certain: Vec<_> =
                grown.iter().filter(|one| one.z_score > MIN_RELATIVE_Z_SCORE * best.z_score).collect();
            // A caller grows by as much as the function that it calls, but had a cost before, or has little of its own.
            let own = |one: &Excess<'_>| sides[1].own_of(one.function);
            certain.sort_by(|a, b| b.new_share.total_cmp(&a.new_share).then(own(b).cmp(&own(a))));
            return certain
                .iter()
                .take(MAX_NAMED_FUNCTIONS)
                .map(|one| (one.function.into(), one.cost.min(whole)))
                .collect();
        }
    }
    Vec::new()
}

/// The costs of one side's functions.
struct Costs<'a> {
    samples: &'a BTreeMap<String, u64>,
    /// The most samples that an unlisted function may have.
    unlisted: u64,
    per_sample: f64,
}

/// The cost that a function has on one side beyond that on the other.
struct Excess<'a> {
    function: &'a str,
    cost: f64,
    /// The excess as a share of the function's whole cost.
    new_share: f64,
    z_score: f64,
}

impl<'a> Costs<'a> {
    fn own(side: &'a FunctionSamples, total: f64) -> Costs<'a> {
        let unlisted = side.functions.values().min().copied().unwrap_or(0);
        Costs { samples: &side.functions, unlisted, per_sample: total / side.all.max(1) as f64 }
    }

    fn within(side: &'a FunctionSamples, total: f64) -> Costs<'a> {
        Costs { samples: &side.within, unlisted: 0, per_sample: total / side.all.max(1) as f64 }
    }

    /// Returns the functions that cost more than on the other side, beyond the sampling error.
    fn excesses_over(&self, other: &Costs<'_>) -> Vec<Excess<'a>> {
        let unmatched: Vec<_> =
            other.samples.iter().filter(|(name, _)| !self.samples.contains_key(*name)).collect();
        let mut excesses = Vec::new();
        for (function, &here) in self.samples {
            let namesakes = unmatched.iter().filter(|(name, _)| are_namesakes(name, function));
            let there = namesakes.map(|&(_, seen)| seen).chain(other.samples.get(function));
            let there = there.copied().reduce(|a, b| a + b).unwrap_or(other.unlisted);
            let cost = self.per_sample * here as f64 - other.per_sample * there as f64;
            let z_score = cost / (self.variance(here) + other.variance(there)).sqrt();
            if z_score > MIN_Z_SCORE {
                let new_share = cost / (self.per_sample * here as f64);
                excesses.push(Excess { function, cost, new_share, z_score });
            }
        }
        excesses
    }

    fn variance(&self, samples: u64) -> f64 {
        self.per_sample.powi(2) * samples.max(1) as f64
    }
}

/// Returns whether two names can mean one function. The package and the type of an inlined function are read from its
/// sources, which only one side may still have.
fn are_namesakes(one: &str, other: &str) -> bool {
    let one = without_package(one);
    let other = without_package(other);
    one == other || one == without_type(other) || without_type(one) == other
}

/// Returns whether a reader can look a function up, which a closure without its enclosing function does not allow.
pub(super) fn has_name(function: &str) -> bool {
    !without_package(function).starts_with(['{', '('])
}

/// Returns `step` for `step (raft)` and for `raft/src/raft.rs: step`.
pub(super) fn without_package(function: &str) -> &str {
    match function.split_once(".rs: ") {
        Some((_, name)) => name,
        None => function
            .strip_suffix(')')
            .and_then(|rest| rest.rsplit_once(" ("))
            .map_or(function, |(name, _)| name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(functions: &[(&str, u64)]) -> FunctionSamples {
        FunctionSamples {
            all: 1_000,
            functions: functions.iter().map(|&(name, count)| (name.into(), count)).collect(),
            ..FunctionSamples::default()
        }
    }

    #[test]
    fn a_closure_is_never_named() {
        for closure in
            ["{closure#0} (raft)", "raft/src/raft.rs: {closure#0}", "raft/src/raft.rs: {async_block#1}"]
        {
            let base = samples(&[(closure, 100), ("step", 900)]);
            let head = samples(&[(closure, 550), ("step", 450)]);
            assert_eq!(explain([&base, &head], [1_000.0, 2_000.0], &[], |_| "all".into()).function, None);
        }
    }

    #[test]
    fn the_graph_weighs_each_side_by_its_cost() {
        let [base, head] = ["t;a 10\nt;b 10", "t;a 5\nt;b 15"]
            .map(|text| FunctionSamples { outline: text.into(), ..samples(&[]) });
        let graph = draw_growth([&base, &head], [100.0, 200.0]).unwrap();
        assert!(graph.contains("25.00%; 0.00%") && graph.contains("75.00%; +50.00%"), "{graph}");
        assert_eq!(draw_growth([&samples(&[]), &head], [100.0, 200.0]), None);
    }

    #[test]
    fn a_function_whose_callees_grew_is_named_and_its_callers_are_not() {
        let within = |functions| FunctionSamples { within: samples(functions).functions, ..samples(&[]) };
        let base = within(&[("receive", 500), ("decode", 60)]);
        let head = within(&[("receive", 545), ("decode", 145)]);
        let [(name, ns)] = &grown_functions([&base, &head], [1_000.0, 1_100.0])[..] else { panic!() };
        assert_eq!((name.as_str(), ns.round()), ("decode", 100.0));
    }

    #[test]
    fn a_function_that_takes_nearly_all_time_comes_before_its_callers() {
        let base =
            FunctionSamples { within: samples(&[("read", 90), ("send", 500)]).functions, ..samples(&[]) };
        let within = samples(&[("read", 990), ("ask", 980), ("check", 980), ("send", 10)]).functions;
        let head = FunctionSamples { within, ..samples(&[("raft/src/reads.rs: check", 980)]) };
        let grown = grown_functions([&base, &head], [1_000.0, 50_000.0]);
        assert_eq!(grown.iter().map(|(name, _)| name).collect::<Vec<_>>(), ["check", "ask", "read"]);
        assert_eq!(
            explain([&base, &head], [1_000.0, 50_000.0], &[], |_| "all".into()).causes,
            ["+all in check"]
        );
    }

    #[test]
    fn an_edited_function_is_named_in_place_of_the_callee_that_it_calls_more_often() {
        let within = |functions| FunctionSamples { within: samples(functions).functions, ..samples(&[]) };
        let base = within(&[("Log::append (raft)", 300), ("term (raft)", 20)]);
        let head = within(&[("Log::append (raft)", 500), ("term (raft)", 300)]);
        let functions =
            vec![consensus_bench_compare::edits::EditedFunction { name: "Log::append".into(), lines: None }];
        let [path, package, in_package, before] = Default::default();
        let edits = [EditedFile { path, package, in_package, before, functions }];
        let named =
            |edits| explain([&base, &head], [1_000.0, 1_400.0], edits, |_| String::new()).function.unwrap();
        assert_eq!([named(&[]), named(&edits)], ["term", "Log::append"]);
    }

    #[test]
    fn a_function_whose_type_only_one_side_knows_has_not_grown_from_nothing() {
        let within = |functions| FunctionSamples { within: samples(functions).functions, ..samples(&[]) };
        let typed = within(&[("Raft::step (raft)", 400)]);
        let bare = within(&[("step (raft)", 400)]);
        assert_eq!(grown_functions([&typed, &bare], [1_000.0, 1_010.0]), []);
        assert_eq!(grown_functions([&bare, &typed], [1_000.0, 1_010.0]), []);
        assert_eq!(
            grown_functions([&bare, &typed], [1_000.0, 2_000.0]),
            [("Raft::step (raft)".into(), 400.0)]
        );
    }

    #[test]
    fn only_growth_beyond_the_sampling_error_is_named() {
        let base = samples(&[("step", 600), ("send", 398), ("tick", 2)]);
        let head = samples(&[("step", 560), ("send", 350), ("audit", 90)]);
        let [(name, ns)] = &grown_functions([&base, &head], [1_000.0, 1_100.0])[..] else { panic!() };
        assert_eq!((name.as_str(), ns.round()), ("audit", 97.0));
        assert_eq!(grown_functions([&base, &base], [1_000.0, 1_010.0]), []);
    }

    #[test]
    fn a_function_is_named_only_if_its_growth_has_the_size_of_the_difference() {
        let base = samples(&[("step", 500), ("send", 499), ("tick", 1)]);
        let head = samples(&[("handle", 999), ("tick", 1)]);
        for total in [3_900.0, 4_000.0, 4_005.0] {
            assert_eq!(grown_functions([&base, &head], [4_000.0, total]), []);
        }
    }

    #[test]
    fn renamed_code_is_not_named_beside_a_real_growth() {
        let base = samples(&[("old", 500), ("send", 499), ("tick", 1)]);
        let head = samples(&[("new", 250), ("send", 749), ("tick", 1)]);
        assert_eq!(grown_functions([&base, &head], [1_000.0, 2_000.0]), [("send".into(), 999.0)]);
    }

    #[test]
    fn a_small_growth_is_not_blamed_beside_one_that_may_have_moved() {
        let base = samples(&[("old", 800), ("send", 199), ("tick", 1)]);
        let head = samples(&[("new", 500), ("other", 250), ("send", 249), ("tick", 1)]);
        assert_eq!(grown_functions([&base, &head], [1_000.0, 2_000.0]), []);
    }

    #[test]
    fn a_function_is_recognised_in_a_package_of_another_name() {
        let base = samples(&[("step (base)", 900), ("send (base)", 100)]);
        let head = samples(&[("step (foca)", 450), ("send (foca)", 550)]);
        assert_eq!(grown_functions([&base, &head], [1_000.0, 2_000.0]), [("send (foca)".into(), 1_000.0)]);
    }
}
