//! Why a protocol takes more CPU time: both programs sample themselves under the same load, and the functions that grew by more
//! than sampling explains are named. Kept programs have no debug sections, so an inlined function counts as its caller.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_data::child::ask;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_profile::take_profile;
use consensus_bench_run::run::RunError;
use consensus_bench_run::suite::Suite;
use serde::{Deserialize, Serialize};

use crate::pair::{LIMIT, Match, MatchLoad, Player};
use crate::part::{BlockLoad, Part, RowBlock};

/// How long each side samples. The kernel often allows only 250 samples a second.
const SECONDS: f64 = 4.0;
/// Standard errors by which a function has to grow.
const CERTAIN: f64 = 2.5;
const MOST_NAMED: usize = 3;

/// The samples of a profile.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Samples {
    all: u64,
    /// Those in the functions that have most.
    functions: BTreeMap<String, u64>,
}

/// Profiles the load of a block in this process.
pub(crate) fn sample_block(suite: &Suite, block: &RowBlock, seconds: f64) -> Result<Samples, RunError> {
    let load = match block.load {
        BlockLoad::Closed { clients, .. } => LoadKind::Closed { clients },
        BlockLoad::Open { rate_per_s, .. } => LoadKind::Open { rate_per_s },
        BlockLoad::Heap { .. } | BlockLoad::Fault => return Ok(Samples::default()),
    };
    let (pair, folder) = block.staged(suite)?;
    let taken = take_profile(&pair, load.into(), Duration::from_secs_f64(seconds), folder.path());
    let profile = taken.map_err(|error| RunError::Failed(error.to_string()))?.attribution;
    let functions = profile.functions.into_iter().map(|share| (share.of, share.samples)).collect();
    Ok(Samples { all: profile.sampling.samples, functions })
}

/// The functions that grew, where a commit took these nanoseconds before and after; none if a side can't profile itself.
pub(super) fn grown_in(of: &Match, cpu_ns: [f64; 2]) -> Option<Vec<(String, f64)>> {
    let MatchLoad::Timed(load) = of.load else { return None };
    let sample = |player: &Player| {
        let block = Box::new(of.block_of(player, BlockLoad::of(load, 0, SECONDS)));
        ask::<Samples>(&player.program, &Part::Profile { block, seconds: SECONDS }, LIMIT).ok()
    };
    Some(grown([&sample(&of.old)?, &sample(&of.new)?], cpu_ns))
}

fn grown([before, after]: [&Samples; 2], cpu_ns: [f64; 2]) -> Vec<(String, f64)> {
    // The cost and its variance. A function that is not listed may have as many samples as the last one that is.
    let cost = |samples: &Samples, function: &str, cpu_ns: f64| {
        let seen = samples.functions.get(function).or(samples.functions.values().min());
        let all = samples.all.max(1) as f64;
        let share = seen.copied().unwrap_or(0) as f64 / all;
        (cpu_ns * share, cpu_ns.powi(2) * share * (1.0 - share) / all)
    };
    let growth = |function: &String| {
        let (old, new) = (cost(before, function, cpu_ns[0]), cost(after, function, cpu_ns[1]));
        (new.0 - old.0 > CERTAIN * (old.1 + new.1).sqrt()).then(|| (function.clone(), new.0 - old.0))
    };
    let mut grown = Vec::from_iter(after.functions.keys().filter_map(growth));
    grown.sort_by(|a, b| b.1.total_cmp(&a.1));
    grown.truncate(MOST_NAMED);
    grown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(functions: &[(&str, u64)]) -> Samples {
        Samples {
            all: 1_000,
            functions: functions.iter().map(|&(name, count)| (name.into(), count)).collect(),
        }
    }

    #[test]
    fn only_what_grew_beyond_the_error_of_sampling_is_named() {
        let before = samples(&[("step", 600), ("send", 398), ("tick", 2)]);
        let after = samples(&[("step", 560), ("send", 350), ("audit", 90)]);
        let [(name, ns)] = &grown([&before, &after], [1_000.0, 1_100.0])[..] else { panic!() };
        assert_eq!((name.as_str(), ns.round()), ("audit", 97.0));
        assert_eq!(grown([&before, &before], [1_000.0, 1_010.0]), []);
    }
}
