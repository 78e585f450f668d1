//! The forms that plans, rows and runs have in files, and the conversions to and from them.
//!
//! The formats are released, so their parts can't change. A results file keeps the `scenario` and the `results` of its
//! first version, and has tables beside them for everything that these can't represent. Files without those tables are
//! read by the rules of the versions that wrote them.

mod episodes;
pub(crate) mod failure;
pub(crate) mod measure;
mod metric_names;
mod plans;
mod results;
pub(crate) mod series;
mod work;

pub use metric_names::shown_as;
pub use plans::RunPlans;
pub use results::ResultsFile;
pub use series::parse_size;
pub use work::StoredWork;
