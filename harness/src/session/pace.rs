//! Limits how often a run writes its results. Each write includes all results, so writing after each of a thousand
//! quick scenarios would take most of the run's time.

use std::time::{Duration, Instant};

/// Writing takes at most about 1/`RUN_TO_WRITE_RATIO` of the run's time. A real-time run still writes after every job,
/// because a job takes seconds and a write takes milliseconds.
const RUN_TO_WRITE_RATIO: u32 = 10;
/// The time that writing may take in any run. It is enough for each row of a sweep.
const ALLOWANCE: Duration = Duration::from_secs(2);

/// The time that a run has spent writing its results.
pub(super) struct WriteThrottle {
    started: Instant,
    written_for: Duration,
    last: Duration,
}

impl WriteThrottle {
    pub(super) fn start() -> WriteThrottle {
        WriteThrottle { started: Instant::now(), written_for: Duration::ZERO, last: Duration::ZERO }
    }

    /// Returns whether there is time for another write, assuming that it takes as long as the last one.
    pub(super) fn is_due(&self) -> bool {
        self.written_for < ALLOWANCE || is_due(self.started.elapsed(), self.written_for, self.last)
    }

    pub(super) fn record_write(&mut self, begin: Instant) {
        self.last = begin.elapsed();
        self.written_for += self.last;
    }
}

fn is_due(running_for: Duration, written_for: Duration, next: Duration) -> bool {
    (written_for + next) * RUN_TO_WRITE_RATIO <= running_for
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a run and returns the total number of results written. Each result takes `each` to measure and a
    /// millisecond to write.
    fn written(results: u32, each: Duration) -> u32 {
        let mut clock = Duration::ZERO;
        let mut written_for = Duration::ZERO;
        let mut last = Duration::ZERO;
        for so_far in 1..=results {
            clock += each;
            if is_due(clock, written_for, last) {
                last = so_far * Duration::from_millis(1);
                clock += last;
                written_for += last;
            }
        }
        written_for.as_millis() as u32
    }

    #[test]
    fn writing_stays_a_small_part_however_many_results_there_are() {
        for results in [100, 1_000, 10_000, 100_000] {
            // Writing may take one millisecond for every five spent measuring.
            let written = written(results, Duration::from_millis(5));
            assert!(written <= results, "{written} results were written for {results}");
        }
    }

    #[test]
    fn real_time_run_writes_after_every_pair() {
        assert_eq!(written(100, Duration::from_secs(3)), (1..=100).sum::<u32>());
    }
}
