//! The benchmark's own settings. A number that changes when a setting is doubled depends on the benchmark as well as on
//! the system.

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A setting of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Knob {
    /// Fault duration
    FaultLength,
    /// Offered requests per second
    Rate,
    /// Client timeout
    Timeout,
    /// Duration of the measurement
    Duration,
    /// Amount written to a log between two compactions
    Compaction,
}

impl Knob {
    /// The separator between a metric's name and the knob's name.
    pub(crate) const SEPARATOR: &str = "_with_double_";

    /// All knobs.
    pub const ALL: [Knob; 5] =
        [Knob::FaultLength, Knob::Rate, Knob::Timeout, Knob::Duration, Knob::Compaction];

    /// Returns a phrase that names the knob in a sentence.
    pub fn in_words(self) -> &'static str {
        match self {
            Knob::FaultLength => "the fault's length",
            Knob::Rate => "the offered rate",
            Knob::Timeout => "the client's time-out",
            Knob::Duration => "the run's duration",
            Knob::Compaction => "the compaction interval",
        }
    }

    /// Returns the name of a metric measured with this knob doubled, such as `response_ns_p50_with_double_rate`. A row
    /// has such a metric only if the value differed.
    pub(crate) fn name_of(self, metric: &str) -> String {
        let knob = match self {
            Knob::FaultLength => "fault_length",
            Knob::Rate => "rate",
            Knob::Timeout => "timeout",
            Knob::Duration => "duration",
            Knob::Compaction => "compaction",
        };
        format!("{metric}{}{knob}", Knob::SEPARATOR)
    }
}
