//! Converts results without plans to rows. Such results come from old files and from released functions.

use super::episodes::reconstruct_work;
use super::failure::served_nothing;
use crate::results::ScenarioResult;
use crate::row::{Record, Row};
use crate::scenario::{Place, Where};

impl From<ScenarioResult> for Row {
    fn from(result: ScenarioResult) -> Row {
        let placement = Where { place: Place::in_name(&result.protocol), ..Where::default() };
        let served_nothing = served_nothing(&result.outcome);
        let work = reconstruct_work(&result);
        Row { work, deployment: None, placement, record: Record::default(), served_nothing, result }
    }
}

impl ScenarioResult {
    /// Returns whether each replica ran in its own process.
    pub(crate) fn has_replica_processes(&self) -> bool {
        Place::in_name(&self.protocol).is_some()
    }
}
