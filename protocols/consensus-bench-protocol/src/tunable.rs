//! The descriptions of a protocol's tunables.

use thiserror::Error;

use crate::launch_error::LaunchError;
use crate::role::Role;

/// The scale on which a tunable's range is searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// The range is searched in equal steps.
    Linear,
    /// The range is searched in equal ratios.
    Logarithmic,
}

impl Scale {
    /// Returns the name used in lists.
    pub fn name(self) -> &'static str {
        match self {
            Scale::Linear => "linear",
            Scale::Logarithmic => "logarithmic",
        }
    }
}

/// The units whose values must be whole numbers.
const WHOLE_NUMBER_UNITS: [&str; 16] = [
    "batches",
    "bytes",
    "commands",
    "connections",
    "entries",
    "flag",
    "heartbeats",
    "hops",
    "keys",
    "messages",
    "operations",
    "replicas",
    "requests",
    "rounds",
    "ticks",
    "transactions",
];

/// A setting of a protocol.
///
/// ```
/// use protocol_core::{Role, Tunable};
///
/// const WINDOW: Tunable = Tunable::logarithmic("window_messages", (1.0, 65_536.0), 256.0)
///     .about("messages to one follower without an answer")
///     .role(Role::Window)
///     .live();
/// ```
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tunable {
    /// The name, which ends in the unit, as in `heartbeat_ms`.
    pub name: &'static str,
    /// The tunable's purpose, which the advisor uses.
    pub role: Role,
    /// A description for users.
    pub about: &'static str,
    /// The smallest and largest allowed values.
    pub range: (f64, f64),
    /// The scale on which the range is searched.
    pub scale: Scale,
    /// The value that applies if the tunable is not set.
    pub default: f64,
    /// Whether [`Cluster::set_live`](crate::Cluster::set_live) can change the value while the cluster runs.
    pub live: bool,
    /// A description of the trade-off that a run without faults does not show, or `None` if such a run shows the whole
    /// cost. The tuner changes a tunable with a trade-off only if the user names it.
    pub trades: Option<&'static str>,
}

impl Tunable {
    /// Creates a tunable whose range is searched in equal ratios, which suits counts, sizes and times. By default its
    /// role is [`Role::Other`] and its value is fixed at launch; the builder methods change that.
    pub const fn logarithmic(name: &'static str, range: (f64, f64), default: f64) -> Tunable {
        let role = Role::Other;
        let scale = Scale::Logarithmic;
        Tunable { name, role, about: "", range, scale, default, live: false, trades: None }
    }

    /// Creates a tunable whose range is searched in equal steps, such as a quorum size or a percentage.
    pub const fn linear(name: &'static str, range: (f64, f64), default: f64) -> Tunable {
        Tunable { scale: Scale::Linear, ..Tunable::logarithmic(name, range, default) }
    }

    /// Creates an on/off tunable. Its name must end in `_flag`.
    pub const fn flag(name: &'static str, default: bool) -> Tunable {
        Tunable::linear(name, (0.0, 1.0), if default { 1.0 } else { 0.0 })
    }

    /// Sets the [description](Tunable::about).
    pub const fn about(self, about: &'static str) -> Tunable {
        Tunable { about, ..self }
    }

    /// Sets the [role](Tunable::role).
    pub const fn role(self, role: Role) -> Tunable {
        Tunable { role, ..self }
    }

    /// Allows the value to change [while the cluster runs](Tunable::live).
    pub const fn live(self) -> Tunable {
        Tunable { live: true, ..self }
    }

    /// Sets the [trade-off](Tunable::trades) that a run without faults does not show.
    pub const fn trades(self, trades: &'static str) -> Tunable {
        Tunable { trades: Some(trades), ..self }
    }

    /// Returns the unit, which is the last part of the name, such as `ms`, `commands` or `flag`.
    pub fn unit(&self) -> &'static str {
        self.name.rsplit('_').next().unwrap_or_default()
    }

    /// Returns whether the tunable is a flag, whose value is 0 or 1.
    pub fn is_flag(&self) -> bool {
        self.unit() == "flag"
    }

    /// Returns an error if the value is out of range, or is fractional although its unit requires a whole number. The
    /// library would otherwise use a different value than the results report.
    pub fn check(&self, value: f64) -> Result<(), LaunchError> {
        let (low, high) = self.range;
        if !(low..=high).contains(&value) {
            return Err(LaunchError::SettingOutOfRange { name: self.name.into(), value, low, high });
        }
        if value.fract() != 0.0 && WHOLE_NUMBER_UNITS.contains(&self.unit()) {
            return Err(LaunchError::Settings(not_whole(self.name, value)));
        }
        Ok(())
    }
}

/// Returns the error message for a fractional value that must be a whole number, with a suggested value.
pub fn not_whole(name: &str, value: f64) -> String {
    format!("{name} = {value} has to be a whole number, such as {}", value.ceil())
}

/// The reason why a tunable of a running cluster was not changed. A cluster must return this error rather than ignore
/// the change.
#[derive(Clone, Debug, PartialEq, Error)]
#[allow(missing_docs)]
pub enum LiveError {
    /// The tunable cannot change while the cluster runs.
    #[error("`{name}` can't change while the cluster runs; tunables that can: {live}")]
    Unsupported {
        name: String,
        /// The names of the tunables that can change.
        live: String,
    },
    /// The value is out of range, or the system could not provide the resources that it needs.
    #[error("`{name}` = {value}: {why}")]
    Refused { name: String, value: f64, why: String },
}

impl LiveError {
    /// Returns the live tunable called `name`, or an error if there is none or `value` is invalid for it.
    pub fn check(tunables: &[Tunable], name: &str, value: f64) -> Result<Tunable, LiveError> {
        let live = || tunables.iter().filter(|tunable| tunable.live);
        let Some(tunable) = live().find(|tunable| tunable.name == name) else {
            let names: Vec<&str> = live().map(|tunable| tunable.name).collect();
            let live = if names.is_empty() { "nothing".into() } else { names.join(", ") };
            return Err(LiveError::Unsupported { name: name.into(), live });
        };
        match tunable.check(value) {
            Ok(()) => Ok(*tunable),
            Err(error) => Err(LiveError::Refused { name: name.into(), value, why: error.to_string() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timing;

    #[test]
    fn builder_methods_match_a_struct_literal() {
        let literal = Tunable {
            name: "push_flag",
            role: Role::Linger,
            about: "1: at once",
            range: (0.0, 1.0),
            scale: Scale::Linear,
            default: 1.0,
            live: true,
            trades: Some("order"),
        };
        let made = Tunable::flag("push_flag", true).about("1: at once").role(Role::Linger);
        assert_eq!(made.live().trades("order"), literal);
    }

    #[test]
    fn counts_must_be_whole_numbers() {
        let window = Tunable { name: "window_messages", range: (1.0, 256.0), ..Timing::HEARTBEAT };
        let refused = |tunable: &Tunable, value| tunable.check(value).err().map(|error| error.to_string());
        let expected =
            "these settings can't be used: window_messages = 1.9 has to be a whole number, such as 2";
        assert_eq!(refused(&window, 1.9).as_deref(), Some(expected));
        assert_eq!(refused(&window, 2.0), None);
        assert_eq!(
            refused(&window, 256.5).as_deref(),
            Some("setting `window_messages` = 256.5 is outside 1 to 256")
        );
        assert_eq!(refused(&Timing::HEARTBEAT, 1.9), None, "a time may be any");
    }
}
