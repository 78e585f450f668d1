//! Turns a control thread's readings into wake-ups, from which the delays that the run caused itself are taken out.

use std::collections::VecDeque;

use super::stalls::WakeUp;

/// The number of readings that are kept. They cover at least a second.
const KEPT_READINGS: usize = 1_024;

/// The readings of a control thread when it wakes up. All times are totals in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    /// The time since the run's epoch.
    pub(super) at_ns: u64,
    /// The CPU time of the system under test, and of the harness's threads on the watched side.
    pub(super) own_cpu_ns: u64,
    /// The watched thread's part of that time.
    pub(super) thread_cpu_ns: u64,
    /// The time for which the watched thread was ready and had no core.
    pub(super) run_delay_ns: u64,
}

/// The latest readings of one control thread.
pub(super) struct Readings(VecDeque<Reading>);

impl Readings {
    pub(super) fn new(first: Reading) -> Readings {
        let mut readings = VecDeque::with_capacity(KEPT_READINGS);
        readings.push_back(first);
        Readings(readings)
    }

    /// Discards all readings, and begins again.
    pub(super) fn restart(&mut self, first: Reading) {
        self.0.clear();
        self.0.push_back(first);
    }

    pub(super) fn last(&self) -> Reading {
        self.0.back().copied().unwrap_or_default()
    }

    /// Adds the reading of a wake-up that was due at `due_ns`.
    pub(super) fn wake_up(&mut self, due_ns: u64, now: Reading) -> WakeUp {
        let before = self.last();

        // The kernel reports a wait only at its end, so it may have begun several wake-ups ago.
        let waited_ns = now.run_delay_ns.saturating_sub(before.run_delay_ns);
        let began_ns = now.at_ns.saturating_sub(waited_ns);
        let earlier = self.0.partition_point(|reading| reading.at_ns <= began_ns).saturating_sub(1);
        let start = self.0.get(earlier).copied().unwrap_or(before);
        let own_ns = now.own_cpu_ns.saturating_sub(start.own_cpu_ns);
        let others_ns = own_ns.saturating_sub(now.thread_cpu_ns.saturating_sub(start.thread_cpu_ns));

        if self.0.len() == KEPT_READINGS {
            self.0.pop_front();
        }
        self.0.push_back(now);

        WakeUp {
            before_ns: before.at_ns,
            due_ns,
            now_ns: now.at_ns,
            own_cpu_ns: now.own_cpu_ns.saturating_sub(before.own_cpu_ns),
            waited_ns: waited_ns.saturating_sub(others_ns),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Returns what remains of a wait of 8 ms, during which the control thread woke up on time.
    fn wait_beside(own_cpu_ns_per_ms: u64) -> u64 {
        let reading =
            |ms| Reading { at_ns: ms * MS, own_cpu_ns: ms * own_cpu_ns_per_ms, ..Reading::default() };
        let mut readings = Readings::new(reading(0));
        for ms in 1..10 {
            readings.wake_up(ms * MS, reading(ms));
        }
        readings.wake_up(10 * MS, Reading { run_delay_ns: 8 * MS, ..reading(10) }).waited_ns
    }

    #[test]
    fn a_wait_is_the_machines_only_while_the_system_did_not_run() {
        assert_eq!(wait_beside(0), 8 * MS);
        assert_eq!(wait_beside(MS / 4), 6 * MS);
        assert_eq!(wait_beside(MS), 0);
    }
}
