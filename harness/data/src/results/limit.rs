//! Finds the resource that limits the rate of a deployment's cell.

use super::ExactCell;
use crate::metric::{self, Key};

/// The utilisation from which a resource counts as full.
pub const FULL_SHARE: f64 = 0.9;
/// The share of the offered rate from which an open loop counts as served.
pub const SERVED_SHARE: f64 = 0.9;

/// The limit of a rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RateLimit {
    /// A network card can't receive more.
    CardIn,
    /// A network card can't send more.
    CardOut,
    /// A replica's core is always busy.
    Core,
    /// A replica's disk is always flushing.
    Disk,
    /// No resource is full, and the clients of a closed loop wait for their answers.
    Clients,
    /// The cluster serves all that an open loop offers.
    OfferedRate,
}

impl RateLimit {
    /// Returns the limit of a deployment's cell, or `None` if an open loop falls behind although no resource is full.
    ///
    /// A full card comes first. A core or a disk can be always busy with small batches and still have room for larger
    /// ones, so neither limits an open loop that is served.
    pub fn of_cell(cell: &ExactCell) -> Option<RateLimit> {
        let value = |key: &Key| cell.metric(key).map_or(0.0, |metric| metric.value);
        let incoming = value(metric::BUSIEST_CARD_IN_SHARE);
        let outgoing = value(metric::BUSIEST_CARD_OUT_SHARE);
        let keeps_up = cell.metric(metric::BACKLOG_GROWTH_SHARE).is_none();
        let is_served = |offered: f64| keeps_up && value(metric::THROUGHPUT_PER_S) >= SERVED_SHARE * offered;
        let in_order = [
            (RateLimit::CardOut, outgoing >= FULL_SHARE && outgoing >= incoming),
            (RateLimit::CardIn, incoming >= FULL_SHARE),
            (RateLimit::OfferedRate, cell.offered_per_s.is_some_and(is_served)),
            (RateLimit::Core, value(metric::BUSIEST_CORE_SHARE) >= FULL_SHARE),
            (RateLimit::Disk, value(metric::BUSIEST_DISK_SHARE) >= FULL_SHARE),
            (RateLimit::Clients, cell.offered_per_s.is_none()),
        ];
        in_order.into_iter().find_map(|(limit, applies)| applies.then_some(limit))
    }

    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            RateLimit::CardIn => "card, in",
            RateLimit::CardOut => "card, out",
            RateLimit::Core => "CPU",
            RateLimit::Disk => "disk",
            RateLimit::Clients => "clients",
            RateLimit::OfferedRate => "offered rate",
        }
    }
}
