//! Brings results up to date as they are read, so that no tool has to know which version wrote them. A value that a run never
//! measured stays absent.

use super::episodes::reconstruct_work;
use super::failure::served_nothing;
use super::system::system_of;
use crate::results::{Ranking, RunResults, ScenarioResult};
use crate::scenario::Place;
use crate::scenario::place::PLACE_SEPARATOR;

impl ScenarioResult {
    /// Infers the place, the system, the work and the kind of failure, which a stored row may not state. Drops the
    /// metrics that do not exist for that system.
    #[doc(hidden)]
    pub fn upgraded(mut self) -> ScenarioResult {
        self.scenario.placement.place = place_in_name(&self.protocol);
        self.system = system_of(&self);
        self.served_nothing = served_nothing(&self.outcome);
        self.scenario.work = reconstruct_work(&self);
        self
    }
}

impl RunResults {
    /// Drops an analysis that ranks a disturbed time, so that a report computes it again from the rows.
    pub(super) fn upgraded(mut self) -> RunResults {
        let is_sound = |ranking: &Ranking| !self.results.iter().any(|row| ranks_disturbed(ranking, row));
        self.analysis = self.analysis.filter(|analysis| analysis.rankings.iter().all(is_sound));
        self
    }
}

fn ranks_disturbed(ranking: &Ranking, row: &ScenarioResult) -> bool {
    !row.disturbed.is_empty()
        && ranking.scenario == row.scenario.name
        && row.metric(&ranking.metric).is_some_and(|metric| row.is_disturbed_in(metric))
        && ranking.places.iter().any(|place| place.protocol == row.row_name())
}

/// Returns the place in a protocol's name, or `None` if its replicas are threads of one process.
fn place_in_name(protocol: &str) -> Option<Place> {
    let (_, place) = protocol.rsplit_once(PLACE_SEPARATOR)?;
    Place::ALL.into_iter().find(|known| known.name() == place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::analysis_of;
    use crate::files::sample_run;

    #[test]
    fn a_disturbed_time_loses_its_stored_rank() {
        let mut run = sample_run();
        let named = |name: &str| ScenarioResult {
            protocol: name.into(),
            disturbed: Vec::new(),
            ..run.results[0].clone()
        };
        run.results = ["a", "b", "c"].map(named).into();
        run.analysis = Some(analysis_of(&run.results));
        let ranked_times = |run: &RunResults| {
            let read: RunResults = serde_json::from_str(&serde_json::to_string(run).unwrap()).unwrap();
            Some(
                read.analysis?
                    .rankings
                    .into_iter()
                    .find(|one| one.metric == "response_ns_p50")
                    .unwrap()
                    .places
                    .len(),
            )
        };
        assert_eq!(ranked_times(&run), Some(3));
        run.results[0].disturbed.push("threads waited for a core".into());
        assert_eq!(ranked_times(&run), None);
        run.analysis = Some(analysis_of(&run.results));
        assert_eq!(ranked_times(&run), Some(2));
    }
}
