//! The rules of released versions, and the conversions between their types and plans or rows.
//!
//! Released types can't gain fields or variants. So released versions took from a name, from an empty list or from a static
//! what a plan states. Those rules hold for old files and programs, and only this module knows them.

pub(crate) mod failure;
pub(crate) mod measure;
mod metric_names;
pub(crate) mod placement;
pub(crate) mod series;
pub(crate) mod stored_work;
pub(crate) mod work;
