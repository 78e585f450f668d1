//! The rules by which released versions read a scenario, and the conversions between released scenarios and plans.
//!
//! Released types can't gain fields or variants. So released versions took from a name, from an empty list or from a static
//! what a plan states. Those rules hold for old files and programs, and only modules of this name know them.

pub(crate) mod measure;
pub(crate) mod placement;
pub(crate) mod series;
pub(crate) mod work;
