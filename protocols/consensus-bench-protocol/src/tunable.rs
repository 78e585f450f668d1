//! Tunables of a protocol as data.

use thiserror::Error;

use crate::launch_error::LaunchError;
use crate::role::Role;

/// How a tunable's range is best searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// In equal steps.
    Linear,
    /// In equal ratios.
    Logarithmic,
}

impl Scale {
    /// The name in lists.
    pub fn name(self) -> &'static str {
        match self {
            Scale::Linear => "linear",
            Scale::Logarithmic => "logarithmic",
        }
    }
}

/// Units of things that come one by one.
const COUNTED: [&str; 16] = [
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
    /// Name, ending in its unit: `heartbeat_ms`.
    pub name: &'static str,
    /// What it is for, as advice understands it.
    pub role: Role,
    /// What it does.
    pub about: &'static str,
    /// Smallest and largest allowed value.
    pub range: (f64, f64),
    /// How to search the range.
    pub scale: Scale,
    /// Value when it is not set.
    pub default: f64,
    /// Whether it can change while the cluster runs, by [`Cluster::set_live`](crate::Cluster::set_live).
    pub live: bool,
    /// What it gives or takes that a load without faults does not show, in words: a search for the best
    /// settings leaves it alone unless it is named. None when the load shows its whole price.
    pub trades: Option<&'static str>,
}

impl Tunable {
    /// A number whose range is searched in equal ratios, as counts, sizes and times are. Its role is
    /// [`Role::Other`], and it has its value from the launch on, unless the methods below say otherwise.
    pub const fn logarithmic(name: &'static str, range: (f64, f64), default: f64) -> Tunable {
        let (role, scale) = (Role::Other, Scale::Logarithmic);
        Tunable { name, role, about: "", range, scale, default, live: false, trades: None }
    }

    /// A number whose range is searched in equal steps, such as a quorum or a share.
    pub const fn linear(name: &'static str, range: (f64, f64), default: f64) -> Tunable {
        Tunable { scale: Scale::Linear, ..Tunable::logarithmic(name, range, default) }
    }

    /// A switch, whose name ends in `_flag`.
    pub const fn flag(name: &'static str, default: bool) -> Tunable {
        Tunable::linear(name, (0.0, 1.0), if default { 1.0 } else { 0.0 })
    }

    /// Says what it [does](Tunable::about).
    pub const fn about(self, about: &'static str) -> Tunable {
        Tunable { about, ..self }
    }

    /// Says what it is [for](Tunable::role).
    pub const fn role(self, role: Role) -> Tunable {
        Tunable { role, ..self }
    }

    /// Lets it change [while the cluster runs](Tunable::live).
    pub const fn live(self) -> Tunable {
        Tunable { live: true, ..self }
    }

    /// Says what a load without faults [does not show](Tunable::trades).
    pub const fn trades(self, trades: &'static str) -> Tunable {
        Tunable { trades: Some(trades), ..self }
    }

    /// The unit, which ends the name: `ms`, `commands`, `flag`.
    pub fn unit(&self) -> &'static str {
        self.name.rsplit('_').next().unwrap_or_default()
    }

    /// Whether it is a switch: 0 or 1.
    pub fn is_flag(&self) -> bool {
        self.unit() == "flag"
    }

    /// Refuses a value outside the range, and a fraction of what is counted: the library would get another value than
    /// the results name.
    pub fn check(&self, value: f64) -> Result<(), LaunchError> {
        let (low, high) = self.range;
        if !(low..=high).contains(&value) {
            return Err(LaunchError::SettingOutOfRange { name: self.name.into(), value, low, high });
        }
        if value.fract() != 0.0 && COUNTED.contains(&self.unit()) {
            return Err(LaunchError::Settings(not_whole(self.name, value)));
        }
        Ok(())
    }
}

/// What is wrong with a fraction where only whole numbers are possible, and what to give instead.
pub fn not_whole(name: &str, value: f64) -> String {
    format!("{name} = {value} has to be a whole number, such as {}", value.ceil())
}

/// Why a tunable of a running cluster was not changed. Never silently nothing.
#[derive(Clone, Debug, PartialEq, Error)]
#[allow(missing_docs)]
pub enum LiveError {
    /// It can't change while the cluster runs.
    #[error("`{name}` can't change while the cluster runs; tunables that can: {live}")]
    Unsupported {
        name: String,
        /// Names of those that can.
        live: String,
    },
    /// The value is outside its range, or the system refused what it takes.
    #[error("`{name}` = {value}: {why}")]
    Refused { name: String, value: f64, why: String },
}

impl LiveError {
    /// Finds the tunable of a name that can change live, and refuses a value that it can't have.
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
    fn constructors_and_literals_make_the_same() {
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
    fn what_is_counted_has_no_fractions() {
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
