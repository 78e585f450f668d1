//! The protocols of one scenario, run so that they can be compared in as little time as possible: in turns where the
//! clock matters, and on all cores at once where it is virtual.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::channel;

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_gate::turns::{can_take_turns, run_in_turns};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{Line, Progress};
use consensus_bench_run::run::Pair;

use super::Session;

impl Session {
    /// Runs pairs with their ids, those of a scenario together. This program must answer as a part of itself (see
    /// [`part`](crate::part)).
    pub(crate) fn run_compared(&mut self, pairs: &[(String, Pair)]) {
        if !self.admits_to_baseline(pairs) {
            return;
        }
        for of_scenario in pairs.chunk_by(|(_, a), (_, b)| a.scenario.name == b.scenario.name) {
            if self.is_over() {
                break;
            }
            if can_take_turns(of_scenario) {
                self.run_together(of_scenario, "in turns", run_in_turns);
            } else if can_run_at_once(of_scenario) {
                self.run_together(of_scenario, "at once", run_at_once);
            } else {
                self.run_one_by_one(of_scenario);
            }
        }
    }

    fn run_one_by_one(&mut self, pairs: &[(String, Pair)]) {
        for (id, pair) in pairs {
            if !self.is_over() {
                self.run(id, pair);
            }
        }
    }

    /// Runs pairs by a function that gives the results of those that ran, each with its pair's place.
    fn run_together(
        &mut self,
        pairs: &[(String, Pair)],
        how: &str,
        run: impl FnOnce(&[(String, Pair)], &Path, &Progress) -> Vec<(usize, ScenarioResult)>,
    ) {
        let Some((_, first)) = pairs.first() else { return };
        let name = &first.scenario.name;
        let folder = match self.folder() {
            Ok(folder) => folder,
            Err(error) => return self.failed(name, &error.to_string()),
        };
        pairs.iter().for_each(|(_, pair)| self.keep_topologies(pair));
        let progress = Progress::default();
        let id = format!("{name}: {} protocols {how}", pairs.len());
        let line = Line::show(&id, &progress, self.options.verbosity);
        let results = run(pairs, &folder.path, &progress);
        drop(line);
        for (place, result) in results {
            let (id, pair) = &pairs[place];
            self.enter(id, pair, &folder, result);
        }
    }
}

/// Virtual time passes alike whatever else runs, and hooks expect to be alone.
fn can_run_at_once(pairs: &[(String, Pair)]) -> bool {
    let fits = |pair: &Pair| pair.scenario.measure.is_virtual() && pair.scenario.hooks.is_empty();
    pairs.len() > 1 && pairs.iter().all(|(_, pair)| fits(pair))
}

/// Runs pairs on all cores, each on one. An interrupt starts no more of them.
fn run_at_once(pairs: &[(String, Pair)], folder: &Path, progress: &Progress) -> Vec<(usize, ScenarioResult)> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(pairs.len());
    let next = AtomicUsize::new(0);
    let (sender, ended) = channel();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let (sender, next) = (sender.clone(), &next);
            scope.spawn(move || {
                let take = || (!interrupt::requested()).then(|| next.fetch_add(1, Relaxed));
                while let Some((place, (_, pair))) = take().and_then(|place| Some((place, pairs.get(place)?)))
                {
                    sender.send((place, pair.run(folder, &Progress::default()))).ok();
                }
            });
        }
        drop(sender);
        let mut results: Vec<(usize, ScenarioResult)> = Vec::with_capacity(pairs.len());
        for result in ended {
            results.push(result);
            progress.step(&format!("{} of {}", results.len(), pairs.len()));
        }
        results.sort_by_key(|(place, _)| *place);
        results
    })
}
