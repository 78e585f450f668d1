//! The planted properties, and what follows from them for a command or a moment.

use protocol_core::{CommandId, Tunable};

use super::settings::*;

/// The values of the settings, with times in nanoseconds and shares from 0 to 1.
#[derive(Clone, Copy)]
pub(super) struct Planted {
    /// The work per command of a young replica and of an old replica.
    pub(super) work_ns: [u64; 2],
    pub(super) young_commands: u64,
    /// Whether the replica knows that it runs in virtual time. Its work is then a fixed computation instead of a fixed
    /// time, because a long life expects work to scale with the machine's speed.
    pub(super) is_virtual: bool,
    pub(super) growth_law: u8,
    pub(super) pause_ns: u64,
    pub(super) pause_period_commands: u64,
    pub(super) flushes: u64,
    pub(super) kept_bytes: usize,
    pub(super) kept_commands: u64,
    /// The delays of ordinary commands and of commands in the tail.
    pub(super) delays_ns: [u64; 2],
    tail_share: f64,
    failing_share: f64,
    unanswered_share: f64,
    pub(super) service_ns: u64,
    pub(super) busy_ns: u64,
    asleep_ns: u64,
    stop_period_ns: u64,
    silence_ns: u64,
    /// The period with which the outage recurs, or 0 for a single outage.
    silence_period_ns: u64,
    pub(super) lost_ns: u64,
    pub(super) messages: u64,
    pub(super) beat_ns: u64,
    pub(super) allocations: u64,
    pub(super) signatures: u64,
}

/// The leader's treatment of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Served,
    Failed,
    Unanswered,
}

impl Planted {
    /// Creates the properties from the value of each setting.
    pub(super) fn new(value: impl Fn(&Tunable) -> f64) -> Planted {
        let ns = |tunable: &Tunable, unit_ns: f64| (value(tunable) * unit_ns).round() as u64;
        let kept_commands = value(&KEPT_COMMANDS) as u64;

        Planted {
            work_ns: [ns(&WORK, 1e3), ns(&WORK, 1e3 * (1.0 + value(&AGEING) / 100.0))],
            young_commands: value(&YOUNG_COMMANDS) as u64,
            is_virtual: false,
            growth_law: value(&GROWTH) as u8,
            pause_ns: ns(&PAUSE, 1e6),
            pause_period_commands: (value(&PAUSE_PERIOD) as u64).max(1),
            flushes: value(&FLUSHES) as u64,
            kept_bytes: value(&KEPT) as usize,
            kept_commands: if kept_commands == 0 { u64::MAX } else { kept_commands },
            delays_ns: [ns(&DELAY, 1e3), ns(&TAIL, 1e3)],
            tail_share: value(&TAIL_SHARE) / 100.0,
            failing_share: value(&FAILING) / 100.0,
            unanswered_share: value(&UNANSWERED) / 100.0,
            service_ns: ns(&SERVICE, 1e3),
            busy_ns: ns(&BUSY, 1e6),
            asleep_ns: ns(&ASLEEP, 1e6),
            stop_period_ns: ns(&STOP_PERIOD, 1e6).max(1),
            silence_ns: ns(&SILENCE, 1e6),
            silence_period_ns: ns(&SILENCE_PERIOD, 1e6),
            lost_ns: ns(&LOST, 1e6),
            messages: value(&MESSAGES) as u64,
            beat_ns: ns(&BEAT, 1e6),
            allocations: value(&ALLOCATIONS) as u64,
            signatures: value(&SIGNATURES) as u64,
        }
    }

    /// Creates the properties from settings of the form `name=number`. Those that are missing have their defaults.
    pub(super) fn parse(settings: &[impl AsRef<str>]) -> Planted {
        Planted::new(|tunable| {
            let value =
                settings.iter().find_map(|line| line.as_ref().strip_prefix(tunable.name)?.strip_prefix('='));
            value.and_then(|value| value.parse().ok()).unwrap_or(tunable.default)
        })
    }

    /// Adapts the properties to virtual time, where work takes no time and is done only if it ages.
    pub(super) fn in_virtual_time(self) -> Planted {
        let [young_ns, old_ns] = self.work_ns;
        let work_ns = if young_ns == old_ns { [0, 0] } else { self.work_ns };
        Planted { work_ns, is_virtual: true, ..self }
    }

    /// Returns the fate of a command. It follows from the id, so that a retry meets the same fate.
    pub(super) fn fate(&self, id: CommandId) -> Fate {
        let unserved_share = self.failing_share + self.unanswered_share;
        if unserved_share == 0.0 || !is_chosen(id.0, unserved_share) {
            return Fate::Served;
        }

        let unserved_before = (id.0 as f64 * unserved_share.min(1.0)) as u64;
        if is_chosen(unserved_before, self.failing_share / unserved_share) {
            Fate::Failed
        } else {
            Fate::Unanswered
        }
    }

    /// Returns whether a command is in the tail, given the number of commands that were served before it.
    pub(super) fn is_in_tail(&self, served_before: u64) -> bool {
        is_chosen(served_before, self.tail_share)
    }

    /// Returns the end of the stop that includes this time, if there is one. Each period ends with its stop, so that a
    /// cluster starts undisturbed.
    pub(super) fn end_of_stop(&self, at_ns: u64) -> Option<u64> {
        let stop_ns = self.asleep_ns + self.busy_ns;
        if stop_ns == 0 {
            return None;
        }

        let end_ns = (at_ns / self.stop_period_ns + 1) * self.stop_period_ns;
        (end_ns - at_ns <= stop_ns).then_some(end_ns)
    }

    /// Returns the end of the silence that includes this time, if the former leader crashed at `crash_ns`.
    pub(super) fn end_of_silence(&self, crash_ns: u64, at_ns: u64) -> Option<u64> {
        let since_crash = at_ns.saturating_sub(crash_ns);
        let since_start = since_crash.checked_rem(self.silence_period_ns).unwrap_or(since_crash);
        (since_start < self.silence_ns).then(|| at_ns - since_start + self.silence_ns)
    }
}

/// Returns whether an item belongs to a share of all items. The share is spread evenly, so that every range has its
/// exact part of it.
fn is_chosen(index: u64, share: f64) -> bool {
    ((index + 1) as f64 * share) as u64 > (index as f64 * share) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_and_unanswered_commands_each_get_their_own_share() {
        let planted = Planted::parse(&["failing_percent=12.5", "unanswered_percent=37.5"]);
        let count = |fate| (0..800).filter(|&id| planted.fate(CommandId(id)) == fate).count();

        assert_eq!(count(Fate::Failed), 100);
        assert_eq!(count(Fate::Unanswered), 300);
    }

    #[test]
    fn a_stop_is_the_end_of_each_period() {
        let planted = Planted::parse(&["asleep_ms=30", "busy_ms=50"]);

        assert_eq!(planted.end_of_stop(1_919_999_999), None);
        assert_eq!(planted.end_of_stop(1_920_000_000), Some(2_000_000_000));
        assert_eq!(planted.end_of_stop(2_000_000_000), None);
    }
}
