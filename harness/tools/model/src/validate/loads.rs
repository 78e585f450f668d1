//! The loads on which virtual time is compared with real time. The costs are not fitted to any of them: the calibration
//! uses closed loops with other client counts and other payloads.

use std::f64::consts::LN_2;
use std::time::Duration;

use consensus_bench_data::scenario::{NetworkConfig, Scenario, StorageConfig, TransportKind};
use consensus_bench_load::load_kind::LoadKind as LoopKind;
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::Registration;

use super::ComparedQuantity;

/// The largest acceptable relative errors of virtual time.
const MAX_P50_ERROR: f64 = 0.10;
const MAX_P99_ERROR: f64 = 0.25;
const MAX_THROUGHPUT_ERROR: f64 = 0.20;

/// The way in which requests arrive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ValidationLoadKind {
    /// Poisson arrivals at this rate, in requests per second.
    Open(f64),
    /// This many clients, each with one request in flight.
    Closed(usize),
    /// Poisson arrivals at this rate, and the leader crashes.
    LeaderCrash(f64),
}

/// One load on one kind of cluster.
#[derive(Clone, Debug)]
pub struct ValidationLoad {
    /// Name, as given to `--load`.
    pub name: &'static str,
    /// A description of the load.
    pub about: &'static str,
    /// The way in which requests arrive.
    pub kind: ValidationLoadKind,
    /// One-way delay of every link, in milliseconds.
    pub delay_ms: f64,
    /// The storage of the logs.
    pub storage: StorageConfig,
}

impl ValidationLoad {
    /// Returns the load as an open or a closed loop.
    pub(super) fn loop_kind(&self) -> LoopKind {
        match self.kind {
            ValidationLoadKind::Open(rate_per_s) | ValidationLoadKind::LeaderCrash(rate_per_s) => {
                LoopKind::Open { rate_per_s }
            }
            ValidationLoadKind::Closed(clients) => LoopKind::Closed { clients },
        }
    }

    /// Returns whether the leader crashes during this load.
    pub(super) fn has_crash(&self) -> bool {
        matches!(self.kind, ValidationLoadKind::LeaderCrash(_))
    }

    /// Returns the largest acceptable error of a quantity under this load, or `None` if there is no limit. The
    /// throughput of an open loop is not compared, because below saturation it equals the offered rate.
    pub(crate) fn aim(&self, quantity: ComparedQuantity) -> Option<f64> {
        match (quantity, self.loop_kind()) {
            (ComparedQuantity::Throughput | ComparedQuantity::PerCpuSecond, LoopKind::Closed { .. }) => {
                Some(MAX_THROUGHPUT_ERROR)
            }
            (ComparedQuantity::P50, _) => Some(MAX_P50_ERROR),
            (ComparedQuantity::P99, _) => Some(MAX_P99_ERROR),
            (
                ComparedQuantity::Throughput | ComparedQuantity::PerCpuSecond | ComparedQuantity::Recovery,
                _,
            ) => None,
        }
    }

    /// Returns whether the load is light enough for servers, whose commits take a thousand times as long as those of
    /// libraries.
    pub(crate) fn is_for_servers(&self) -> bool {
        match self.loop_kind() {
            LoopKind::Open { rate_per_s } => rate_per_s <= 1_000.0,
            LoopKind::Closed { clients } => clients <= 64,
        }
    }

    /// Returns the median idle time between requests.
    pub(crate) fn pause(&self) -> Duration {
        match self.loop_kind() {
            LoopKind::Open { rate_per_s } => Duration::from_secs_f64(LN_2 / rate_per_s),
            LoopKind::Closed { .. } => Duration::ZERO,
        }
    }

    /// Returns the load's scenario for a protocol, without phases. It has three replicas, or the nearest size that the
    /// protocol supports.
    pub fn scenario(&self, registration: &Registration) -> Scenario {
        let is_server = is_server(&*registration.protocol);
        let kind = if is_server { TransportKind::Tcp } else { TransportKind::default() };
        Scenario {
            replicas: registration.sizes_near(&[3]).first().copied().unwrap_or(3),
            network: NetworkConfig { kind, delay_ms: self.delay_ms, ..NetworkConfig::default() },
            storage: self.storage,
            // Longer than any outage, so that clients retry until the cluster has recovered.
            timeout_ms: 8_000.0,
            ..Scenario::named(&format!("validate_{}", self.name))
        }
    }
}

/// Returns all loads.
pub(crate) fn loads() -> Vec<ValidationLoad> {
    use ValidationLoadKind::{Closed, LeaderCrash, Open};
    let load = |name, about, kind, delay_ms| ValidationLoad {
        name,
        about,
        kind,
        delay_ms,
        storage: StorageConfig::Memory,
    };
    let on_disk = |load: ValidationLoad| ValidationLoad { storage: StorageConfig::Wal, ..load };
    vec![
        load("open_low", "500 requests/s, perfect links", Open(500.0), 0.0),
        load("open_medium", "10,000 requests/s, perfect links", Open(10_000.0), 0.0),
        load("lan_low", "500 requests/s, links of 0.25 ms", Open(500.0), 0.25),
        load("lan_medium", "5,000 requests/s, links of 0.25 ms", Open(5_000.0), 0.25),
        load("far_low", "500 requests/s, links of 5 ms", Open(500.0), 5.0),
        load("far_medium", "5,000 requests/s, links of 5 ms", Open(5_000.0), 5.0),
        load("closed_1", "1 client, perfect links", Closed(1), 0.0),
        load("closed_64", "64 clients, perfect links", Closed(64), 0.0),
        load("lan_closed_1", "1 client, links of 0.25 ms", Closed(1), 0.25),
        load("lan_closed_64", "64 clients, links of 0.25 ms", Closed(64), 0.25),
        load("saturation", "1,024 clients, perfect links", Closed(1_024), 0.0),
        on_disk(load("wal_low", "200 requests/s, perfect links, a log on disk", Open(200.0), 0.0)),
        on_disk(load(
            "leader_crash",
            "the leader crashes under 1,000 requests/s, a log on disk",
            LeaderCrash(1_000.0),
            0.0,
        )),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calibration::CalibrationDesign;

    #[test]
    fn no_load_is_one_that_costs_are_fitted_to() {
        let fitted = CalibrationDesign::default();
        for load in loads() {
            let scenario = Scenario::named(load.name);
            assert!(!fitted.payloads.contains(&scenario.payload_bytes));
            if let ValidationLoadKind::Closed(clients) = load.kind {
                assert!(!fitted.clients.contains(&clients), "{}", load.name);
            }
        }
    }
}
