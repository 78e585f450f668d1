//! The rules by which released versions read a scenario, and the conversions between released scenarios and plans.
//!
//! Released types can't gain fields or variants. Released versions therefore inferred from a name, an empty list or a
//! static the settings that a plan states explicitly. These rules still apply to old files and programs, and only
//! modules named `released` implement them.

pub(crate) mod measure;
pub(crate) mod placement;
pub(crate) mod series;
pub(crate) mod work;
