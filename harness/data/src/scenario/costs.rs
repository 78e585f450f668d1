//! The costs of work in virtual time, as a scenario specifies them.

use protocol_core::Costs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The source of the simulated costs of work: `"none"`, `"calibrated"`, or a table of costs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected \"none\", \"calibrated\", or a table of costs such as { wake_up_ns = 500 }"
)]
pub enum CostsConfig {
    /// A named set of costs.
    Named(NamedCosts),
    /// A table of costs in nanoseconds, which applies to every protocol.
    Table(WorkCosts),
}

/// A named set of costs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NamedCosts {
    /// All work is free, so only the protocol itself is measured.
    None,
    /// The costs that `consensus-bench calibrate` measured for each protocol on this machine.
    Calibrated,
}

impl Default for CostsConfig {
    fn default() -> Self {
        CostsConfig::Named(NamedCosts::None)
    }
}

impl CostsConfig {
    /// Returns whether the setting is `"none"`, under which all work is free.
    pub fn is_none(&self) -> bool {
        *self == CostsConfig::default()
    }

    /// Returns whether the costs were calibrated on this machine, which makes the results machine-specific.
    pub fn is_calibrated(&self) -> bool {
        *self == CostsConfig::Named(NamedCosts::Calibrated)
    }
}

/// The costs of a replica's work, in nanoseconds: [`Costs`] as they are written to files. Omitted costs are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct WorkCosts {
    /// The cost of each wake-up.
    pub wake_up_ns: f64,
    /// The cost of each message sent or received.
    pub message_ns: f64,
    /// The cost of each byte of a message sent or received.
    pub byte_ns: f64,
    /// The cost of each client command that the replica accepts.
    pub request_ns: f64,
    /// The cost of applying a command.
    pub delivery_ns: f64,
    /// The cost of creating a signature.
    pub sign_ns: f64,
    /// The cost of verifying a signature.
    pub verify_ns: f64,
    /// The cost of creating or verifying a message authentication code.
    pub mac_ns: f64,
    /// The cost of each flush of the log. A calibration stores this cost per machine and omits it here.
    #[serde(skip_serializing_if = "is_nothing")]
    pub fsync_ns: f64,
}

fn is_nothing(cost: &f64) -> bool {
    *cost == 0.0
}

impl WorkCosts {
    /// Returns each cost with its name.
    pub fn named(&self) -> [(&'static str, f64); 9] {
        [
            ("wake_up_ns", self.wake_up_ns),
            ("message_ns", self.message_ns),
            ("byte_ns", self.byte_ns),
            ("request_ns", self.request_ns),
            ("delivery_ns", self.delivery_ns),
            ("sign_ns", self.sign_ns),
            ("verify_ns", self.verify_ns),
            ("mac_ns", self.mac_ns),
            ("fsync_ns", self.fsync_ns),
        ]
    }
}

/// Implements the conversions between `WorkCosts` and `Costs`. An extra field in either type causes a compile error.
macro_rules! same_fields {
    ($($field:ident),*) => {
        impl From<WorkCosts> for Costs {
            fn from(work: WorkCosts) -> Costs {
                Costs { $($field: work.$field),* }
            }
        }

        impl From<Costs> for WorkCosts {
            fn from(costs: Costs) -> WorkCosts {
                WorkCosts { $($field: costs.$field),* }
            }
        }
    };
}

same_fields!(wake_up_ns, message_ns, byte_ns, request_ns, delivery_ns, sign_ns, verify_ns, mac_ns, fsync_ns);

impl WorkCosts {
    /// Multiplies all costs except the fsync by `times`.
    pub fn slower(mut self, times: f64) -> Self {
        let WorkCosts {
            wake_up_ns,
            message_ns,
            byte_ns,
            request_ns,
            delivery_ns,
            sign_ns,
            verify_ns,
            mac_ns,
            ..
        } = &mut self;
        for cost in [wake_up_ns, message_ns, byte_ns, request_ns, delivery_ns, sign_ns, verify_ns, mac_ns] {
            *cost *= times;
        }
        self
    }
}
