//! The rules by which released versions read a result, and the conversions between released results and rows. Those for
//! scenarios are in `scenario::released`.

mod episodes;
pub(crate) mod failure;
mod metric_names;
mod row;
pub(crate) mod stored_work;
