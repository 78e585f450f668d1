//! The failures of a job's episodes. A cluster that fails before its events would fail in the other episodes too, so those
//! are not tried.

use consensus_bench_load::quantity::counted;

/// The size of an episode's cluster: its replicas, and the bytes of its state.
pub(super) type Size = (usize, u64);

/// The failures so far.
#[derive(Default)]
pub(super) struct Failures {
    /// Each reason, with the episodes that failed for it.
    reasons: Vec<(String, Vec<String>)>,
    /// The sizes of the clusters that have reached their events.
    healthy: Vec<Size>,
    /// Whether the last episode failed before its events.
    failed_early: bool,
    /// The episode after which no cluster of its size or larger is tried.
    hopeless: Option<(String, Size)>,
    not_tried: usize,
}

impl Failures {
    pub(super) fn add(&mut self, episode: &str, reason: String) {
        match self.reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, episodes)) => episodes.push(episode.into()),
            None => self.reasons.push((reason, vec![episode.into()])),
        }
    }

    /// Records whether an episode failed before its events. If such a cluster has worked before, the machine may have
    /// stalled, so it gets a second chance.
    pub(super) fn record_start(&mut self, episode: &str, size: Size, failed_early: bool) {
        if !failed_early {
            self.healthy.push(size);
        } else if self.failed_early || !self.healthy.iter().any(|&healthy| is_at_least(healthy, size)) {
            self.hopeless = Some((episode.into(), size));
        }
        self.failed_early = failed_early;
    }

    /// Returns the reason for not trying an episode of this size, and counts it, or returns `None` if it should run.
    pub(super) fn skip(&mut self, size: Size) -> Option<String> {
        let (episode, _) = self.hopeless.as_ref().filter(|(_, hopeless)| is_at_least(size, *hopeless))?;
        self.not_tried += 1;
        Some(format!("not tried, because the cluster of {episode} failed before its events"))
    }

    /// Describes the failures with each reason once, or returns `None` if there are none.
    pub(super) fn describe(&self) -> Option<String> {
        let reasons =
            self.reasons.iter().map(|(reason, episodes)| format!("{}: {reason}", episodes.join(", ")));
        let not_tried = (self.not_tried > 0)
            .then(|| format!("{} would fail alike, and did not run", counted(self.not_tried, "more event")));
        (!self.reasons.is_empty()).then(|| reasons.chain(not_tried).collect::<Vec<_>>().join("; "))
    }
}

fn is_at_least(size: Size, other: Size) -> bool {
    size.0 >= other.0 && size.1 >= other.1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs episodes, each with its replicas and whether it fails early.
    fn described(episodes: &[(usize, bool)]) -> Option<String> {
        let mut failures = Failures::default();
        for (&(replicas, fails), name) in episodes.iter().zip(["a", "b", "c", "d", "e"]) {
            if failures.skip((replicas, 0)).is_none() {
                failures.record_start(name, (replicas, 0), fails);
                if fails {
                    failures.add(name, "too slow".into());
                }
            }
        }
        failures.describe()
    }

    #[test]
    fn a_cluster_that_never_worked_is_tried_once() {
        assert_eq!(
            described(&[(4, true); 5]).unwrap(),
            "a: too slow; 4 more events would fail alike, and did not run"
        );
        assert_eq!(described(&[(4, false); 5]), None);
    }

    #[test]
    fn smaller_clusters_still_run() {
        let episodes = [(4, false), (7, true), (4, false), (7, true)];
        assert_eq!(
            described(&episodes).unwrap(),
            "b: too slow; 1 more event would fail alike, and did not run"
        );
    }

    #[test]
    fn a_cluster_that_has_worked_must_fail_twice_in_a_row() {
        let episodes = [(4, false), (4, true), (4, false), (4, true), (4, false)];
        assert_eq!(described(&episodes).unwrap(), "b, d: too slow");
        let episodes = [(4, false), (4, true), (4, true), (4, false)];
        assert_eq!(
            described(&episodes).unwrap(),
            "b, c: too slow; 1 more event would fail alike, and did not run"
        );
    }
}
