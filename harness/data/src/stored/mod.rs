//! The forms that scenarios, rows and runs have in files, and the conversions to and from them.
//!
//! Users keep these files, so their parts can't change. A results file keeps the `scenario` and the `results` of its
//! first version, and has tables beside them for everything that these can't represent. Files without those tables are
//! read by the rules of the versions that wrote them, in `upgrade`.

mod episodes;
pub(crate) mod failure;
mod metric_names;
mod plans;
mod results;
mod system;
mod upgrade;
mod work;

pub use crate::scenario::stored::series::parse_size;
pub use failure::NOT_SERVED;
pub use metric_names::shown_as;
pub use plans::RunPlans;
pub use results::ResultsFile;
pub use work::StoredWork;
