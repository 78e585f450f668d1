//! Finds the functions that grew between two profiles by more than the sampling error.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The number of standard errors by which a function's cost has to grow.
const MIN_Z_SCORE: f64 = 3.0;
const MAX_NAMED_FUNCTIONS: usize = 3;
/// A function is named only if its certainty is at least this fraction of the highest. This excludes callers, which
/// grow with the function but less certainly.
const MIN_RELATIVE_Z_SCORE: f64 = 0.8;

/// The samples of a profile.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FunctionSamples {
    pub(super) all: u64,
    /// The samples of the most frequently sampled functions.
    pub(super) functions: BTreeMap<String, u64>,
    /// The samples within each function of the code under test, including its callees. Earlier versions report none.
    #[serde(default)]
    pub(super) within: BTreeMap<String, u64>,
}

/// Returns the functions that grew, each with its added cost. `cpu_ns` is the whole cost on each side.
/// Functions of the code under test are preferred over all others.
pub(super) fn grown_functions([base, head]: [&FunctionSamples; 2], cpu_ns: [f64; 2]) -> Vec<(String, f64)> {
    let among = |functions_of: fn(&FunctionSamples) -> &BTreeMap<String, u64>, is_complete: bool| {
        // The cost and its variance. An unlisted function may have as many samples as the least sampled function in the
        // list.
        let cost = |samples: &FunctionSamples, seen: Option<u64>, cpu_ns: f64| {
            let seen = seen.or(functions_of(samples).values().min().copied().filter(|_| !is_complete));
            let (seen, per_sample) = (seen.unwrap_or(0) as f64, cpu_ns / samples.all.max(1) as f64);
            (per_sample * seen, per_sample.powi(2) * seen.max(1.0))
        };
        // The type of an inlined function is read from its source file, which only one side may still match.
        let is_same = |in_base: &str, function: &str| {
            let is_namesake = in_base == without_type(function) || without_type(in_base) == function;
            in_base == function || is_namesake && !functions_of(head).contains_key(in_base)
        };
        let growth = |(function, &seen): (&String, &u64)| {
            let before = functions_of(base).iter().filter(|(name, _)| is_same(name, function));
            let before = before.map(|(_, seen)| *seen).reduce(|a, b| a + b);
            let (base, head) = (cost(base, before, cpu_ns[0]), cost(head, Some(seen), cpu_ns[1]));
            (function.clone(), head.0 - base.0, (head.0 - base.0) / (base.1 + head.1).sqrt())
        };
        let mut grown = Vec::from_iter(functions_of(head).iter().map(growth));
        grown.sort_by(|a, b| b.2.total_cmp(&a.2));
        let least = MIN_Z_SCORE.max(MIN_RELATIVE_Z_SCORE * grown.first().map_or(0.0, |best| best.2));
        let certain =
            grown.into_iter().take(MAX_NAMED_FUNCTIONS).filter(|(.., certainty)| *certainty > least);
        Vec::from_iter(certain.map(|(function, ns, _)| (function, ns)))
    };
    let of_author = if base.within.is_empty() { Vec::new() } else { among(|samples| &samples.within, true) };
    if of_author.is_empty() { among(|samples| &samples.functions, false) } else { of_author }
}

/// Returns `step (raft)` for `Raft::step (raft)`.
fn without_type(function: &str) -> &str {
    function.rsplit("::").next().unwrap_or(function)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(functions: &[(&str, u64)]) -> FunctionSamples {
        FunctionSamples {
            all: 1_000,
            functions: functions.iter().map(|&(name, count)| (name.into(), count)).collect(),
            within: BTreeMap::new(),
        }
    }

    #[test]
    fn a_function_whose_callees_grew_is_named_and_its_callers_are_not() {
        let within = |functions| FunctionSamples { within: samples(functions).functions, ..samples(&[]) };
        let (base, head) =
            (within(&[("receive", 500), ("decode", 60)]), within(&[("receive", 545), ("decode", 145)]));
        let [(name, ns)] = &grown_functions([&base, &head], [1_000.0, 1_100.0])[..] else { panic!() };
        assert_eq!((name.as_str(), ns.round()), ("decode", 100.0));
    }

    #[test]
    fn a_function_whose_type_only_one_side_knows_has_not_grown_from_nothing() {
        let within = |functions| FunctionSamples { within: samples(functions).functions, ..samples(&[]) };
        let (typed, bare) = (within(&[("Raft::step (raft)", 400)]), within(&[("step (raft)", 400)]));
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
}
