//! The properties that every load can meet, and the arithmetic of the rates and response times that they cause.

use consensus_bench_data::metric::{self, Form, Key};
use consensus_bench_load::reference::{
    ASLEEP, BUSY, DELAY, FAILING, SERVICE, STOP_PERIOD, TAIL, TAIL_SHARE, UNANSWERED,
};
use protocol_core::Tunable;

use super::answer::{Answer, Truth};
use super::parameters::Parameters;
use super::site::{Site, System};

/// A system stops for a quarter of each period, so a measurement that overlooks the stops is far off.
const STOP_NS: f64 = 100e6;
pub(super) const STOP_PERIOD_S: f64 = 0.4;
/// The clients' time-out where every request is to be answered.
pub(super) const PATIENT_TIMEOUT_MS: f64 = 20_000.0;
/// The number of clients that keeps a queue in front of a planted capacity.
const SATURATING_CLIENTS: usize = 64;
/// A quantile must be this far from a step in the response times to have an unambiguous value.
const STEP_MARGIN: f64 = 0.0019;
/// In real time, the machine decides a shorter time above the median: on a virtual machine, one sleep in a hundred ends 2 ms late.
const SHORTEST_TAIL_NS: f64 = 25e6;
/// The same for the wait behind a stop or a backlog, whose beginning is known only to a few milliseconds.
const SHORTEST_WAIT_NS: f64 = 40e6;

/// A way in which a system answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Property {
    /// Most requests take the delay, and a few take much longer.
    Tail,
    /// Every request takes the delay.
    Delay,
    /// Some requests are refused, and the others take the delay.
    Failures,
    /// Some requests get no answer, and the others take the delay.
    TimeOuts,
    /// The system serves one request at a time, and is offered more.
    Capacity,
    /// The system sleeps periodically.
    Asleep,
    /// The system periodically computes without answering.
    Busy,
}

/// A property with its values at a site.
#[derive(Clone, Copy)]
pub(super) struct Planted<'a> {
    pub(super) property: Property,
    pub(super) parameters: &'a Parameters,
    pub(super) site: Site,
    /// The round trip between a client and the system.
    pub(super) hop_ns: f64,
}

/// The numbers that a load must measure.
#[derive(Clone, Copy)]
pub(super) struct Expected {
    /// The rate of answers. It is a bound if an open loop was served in full.
    pub(super) rate: Truth,
    pub(super) success: f64,
    pub(super) times: Times,
    is_real: bool,
}

/// The distribution of response times.
#[derive(Clone, Copy)]
pub(super) enum Times {
    /// A share of the requests takes a longer time than the others. A time-out makes that time a bound.
    Steps { usual_ns: f64, slow_ns: f64, slow_share: f64, is_timeout: bool },
    /// Beyond the usual time, a share of the requests waits for a time that is uniform from zero to the longest.
    Uniform { usual_ns: f64, longest_ns: f64, share: f64 },
}

impl Property {
    /// All properties. A runner's first experiment is part of every check, and a tail reveals the most.
    pub(super) const ALL: [Property; 7] = [
        Property::Tail,
        Property::Delay,
        Property::Failures,
        Property::TimeOuts,
        Property::Capacity,
        Property::Asleep,
        Property::Busy,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Property::Tail => "tail",
            Property::Delay => "delay",
            Property::Failures => "failures",
            Property::TimeOuts => "time-outs",
            Property::Capacity => "capacity",
            Property::Asleep => "asleep",
            Property::Busy => "busy",
        }
    }
}

impl Planted<'_> {
    /// Returns the settings that plant the property under an open loop.
    pub(super) fn open_settings(&self) -> Vec<(Tunable, f64)> {
        let planted =
            |tunables: &[Tunable]| tunables.iter().map(|one| (*one, self.parameters.get(*one))).collect();
        match self.property {
            Property::Tail => planted(&[DELAY, TAIL, TAIL_SHARE]),
            Property::Delay => planted(&[DELAY]),
            Property::Failures => planted(&[DELAY, FAILING]),
            Property::TimeOuts => planted(&[DELAY, UNANSWERED]),
            Property::Capacity => planted(&[SERVICE]),
            Property::Asleep => vec![(ASLEEP, STOP_NS / 1e6), (STOP_PERIOD, STOP_PERIOD_S * 1e3)],
            Property::Busy => vec![(BUSY, STOP_NS / 1e6), (STOP_PERIOD, STOP_PERIOD_S * 1e3)],
        }
    }

    /// Returns the settings for a closed loop, whose rate between two stops must be planted too.
    pub(super) fn closed_settings(&self) -> Vec<(Tunable, f64)> {
        let mut settings = self.open_settings();
        if matches!(self.property, Property::Asleep | Property::Busy) {
            settings.push((SERVICE, self.parameters.get(SERVICE)));
        }
        settings
    }

    pub(super) fn timeout_ms(&self) -> f64 {
        match self.property {
            Property::Failures | Property::TimeOuts => (5.0 * self.delay_ns() / 1e6).max(250.0),
            _ => PATIENT_TIMEOUT_MS,
        }
    }

    /// Returns the time after which an open loop has as many answers as requests. An overload begins without a backlog.
    pub(super) fn warm_up_s(&self) -> f64 {
        match self.property {
            Property::Capacity => 0.0,
            Property::Tail => 0.2 + self.parameters.get(TAIL) / 1e6,
            _ => 0.2 + self.delay_ns() / 1e9,
        }
    }

    /// Returns the rate of an open loop: twice a planted capacity, and otherwise the usual one.
    pub(super) fn offered_per_s(&self, usual_per_s: f64) -> f64 {
        if self.property == Property::Capacity { 2e9 / self.service_ns() } else { usual_per_s }
    }

    /// Returns the number of clients with which a closed loop sends about this many requests per second.
    pub(super) fn clients_for(&self, per_s: f64) -> usize {
        match self.property {
            Property::Capacity | Property::Asleep | Property::Busy => SATURATING_CLIENTS,
            _ => ((per_s * self.cycle_ns(1) / 1e9).round() as usize).clamp(4, 1_000),
        }
    }

    /// Returns what an open loop with constant arrivals measures in this time, which is a whole number of periods.
    pub(super) fn open(&self, rate_per_s: f64, seconds: f64) -> Expected {
        let (rate, times) = match self.property {
            // At twice the capacity, a request waits for as long as the overload has lasted when it is due.
            Property::Capacity => (
                Truth::Value(1e9 / self.service_ns()),
                Times::Uniform { usual_ns: self.hop_ns, longest_ns: seconds * 1e9, share: 1.0 },
            ),
            Property::Asleep | Property::Busy => {
                let share = STOP_NS / 1e9 / STOP_PERIOD_S;
                (
                    Truth::AtLeast(rate_per_s),
                    Times::Uniform { usual_ns: self.hop_ns, longest_ns: STOP_NS, share },
                )
            }
            Property::Failures | Property::TimeOuts => {
                (Truth::Value(rate_per_s * self.success()), self.steps(1))
            }
            Property::Tail | Property::Delay => (Truth::AtLeast(rate_per_s), self.steps(1)),
        };
        Expected { rate, success: self.success(), times, is_real: self.site.is_real() }
    }

    /// Converts the answer on a time of an open loop to a bound if the load is an overload, in which every time grows with the
    /// length of the run.
    pub(super) fn with_backlog(&self, answer: Answer) -> Answer {
        match answer.truth {
            Truth::Value(ns) if self.property == Property::Capacity && answer.key.quantity().unit == "ns" => {
                Answer { truth: Truth::AtLeast(ns), ..answer }
            }
            _ => answer,
        }
    }

    /// Returns what a closed loop measures.
    pub(super) fn closed(&self, clients: usize) -> Expected {
        let rate = Truth::Value(self.closed_per_s(clients));
        Expected { rate, success: self.success(), times: self.steps(clients), is_real: self.site.is_real() }
    }

    /// Returns the answers per second of a closed loop.
    pub(super) fn closed_per_s(&self, clients: usize) -> f64 {
        self.success() * clients as f64 * 1e9 / self.cycle_ns(clients)
    }

    /// Returns the mean time from one request of a client to its next.
    fn cycle_ns(&self, clients: usize) -> f64 {
        // A server's failure ends a request. Other clients try again until their time-out.
        if self.property == Property::Failures && self.site.system == System::Server {
            return self.success() * self.delay_ns();
        }
        self.steps(clients).mean_ns()
    }

    /// Returns the response times of this many clients.
    fn steps(&self, clients: usize) -> Times {
        let queue_ns = clients as f64 * self.service_ns();
        let (usual_ns, slow_ns, slow_share) = match self.property {
            Property::Delay => (self.delay_ns(), 0.0, 0.0),
            Property::Tail => {
                let tail_ns = self.parameters.get(TAIL) * 1e3 + self.hop_ns;
                (self.delay_ns(), tail_ns, self.parameters.get(TAIL_SHARE) / 100.0)
            }
            Property::Failures | Property::TimeOuts => {
                (self.delay_ns(), self.timeout_ms() * 1e6, 1.0 - self.success())
            }
            Property::Capacity => (queue_ns, 0.0, 0.0),
            // Each stop holds up one request of every client.
            Property::Asleep | Property::Busy => {
                (queue_ns, queue_ns + STOP_NS, queue_ns / (STOP_PERIOD_S * 1e9 - STOP_NS))
            }
        };
        Times::Steps { usual_ns, slow_ns, slow_share, is_timeout: self.success() < 1.0 }
    }

    fn success(&self) -> f64 {
        match self.property {
            Property::Failures => 1.0 - self.parameters.get(FAILING) / 100.0,
            Property::TimeOuts => 1.0 - self.parameters.get(UNANSWERED) / 100.0,
            _ => 1.0,
        }
    }

    fn delay_ns(&self) -> f64 {
        self.parameters.get(DELAY) * 1e3 + self.hop_ns
    }

    fn service_ns(&self) -> f64 {
        self.parameters.get(SERVICE) * 1e3
    }
}

impl Expected {
    /// Returns the answers for those of the metrics that have an unambiguous one. Each is the rate, the success, or a
    /// percentile, the deviation or else the mean of response times.
    pub(super) fn answers(&self, keys: &[&Key]) -> Vec<Answer> {
        keys.iter().filter_map(|key| Some(Answer::new(key, self.truth(key)?))).collect()
    }

    fn truth(&self, key: &Key) -> Option<Truth> {
        if key.has_quantity_of(metric::THROUGHPUT_PER_S) {
            return Some(self.rate);
        }
        if key.has_quantity_of(metric::SUCCESS_RATIO) {
            return Some(Truth::Value(self.success));
        }
        if key.has_quantity_of(metric::RESPONSE_NS_SD) {
            return self.times.deviation_ns().map(Truth::Value);
        }

        match key.quantity().form {
            Form::Percentile(below) => self.quantile(f64::from(below) / 1e4),
            _ if self.success < 1.0 => Some(Truth::AtLeast(self.times.mean_ns())),
            _ => Some(Truth::Value(self.times.mean_ns())),
        }
    }

    fn quantile(&self, quantile: f64) -> Option<Truth> {
        let beyond = 1.0 - quantile;
        match self.times {
            Times::Steps { slow_share, .. } if (beyond - slow_share).abs() < STEP_MARGIN => None,
            Times::Steps { slow_ns, slow_share, is_timeout, .. } if beyond < slow_share => {
                Some(if is_timeout { Truth::AtLeast(slow_ns) } else { Truth::Value(slow_ns) })
            }
            Times::Steps { usual_ns, .. } => {
                let is_noise = self.is_real && quantile > 0.5 && usual_ns < SHORTEST_TAIL_NS;
                if is_noise { None } else { Some(Truth::Value(usual_ns)) }
            }
            Times::Uniform { usual_ns, longest_ns, share } => {
                let wait_ns = longest_ns * (1.0 - beyond / share);
                if wait_ns < SHORTEST_WAIT_NS { None } else { Some(Truth::Value(usual_ns + wait_ns)) }
            }
        }
    }
}

impl Times {
    pub(super) fn mean_ns(self) -> f64 {
        match self {
            Times::Steps { usual_ns, slow_ns, slow_share, .. } => {
                usual_ns + slow_share * (slow_ns - usual_ns)
            }
            Times::Uniform { usual_ns, longest_ns, share } => usual_ns + share * longest_ns / 2.0,
        }
    }

    /// Returns the standard deviation, unless it is zero or time-outs leave it unknown.
    fn deviation_ns(self) -> Option<f64> {
        match self {
            Times::Steps { is_timeout: true, .. } | Times::Steps { slow_share: 0.0, .. } => None,
            Times::Steps { usual_ns, slow_ns, slow_share, .. } => {
                Some((slow_ns - usual_ns) * (slow_share * (1.0 - slow_share)).sqrt())
            }
            Times::Uniform { longest_ns, share, .. } => {
                Some(longest_ns * (share / 3.0 - share * share / 4.0).sqrt())
            }
        }
    }
}
