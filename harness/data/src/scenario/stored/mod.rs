//! The form that a plan's work has in a stored scenario, and the work that older scenarios only imply.

pub(crate) mod measure;
pub(crate) mod series;
