//! Sleeps until exact instants. Linux uses an absolute `clock_nanosleep` with a timer slack of 1 ns. Other systems use
//! the standard library's sleep, which is coarser.
//!
//! A pacer never spins, but a load may [spin](crate::spin) just before a request.

use std::time::{Duration, Instant};

/// The clock and timer of a load generator. It belongs to the thread that created it.
#[derive(Clone, Debug)]
pub struct Pacer {
    epoch: Instant,
    #[cfg(target_os = "linux")]
    epoch_on_monotonic: Duration,
}

impl Pacer {
    /// Creates a pacer whose offsets count from now, and minimises this thread's timer slack.
    pub fn start() -> Self {
        minimise_timer_slack();
        #[cfg(target_os = "linux")]
        {
            let (epoch, epoch_on_monotonic) =
                synchronise_clocks(|| (monotonic(), Instant::now(), monotonic()));
            Pacer { epoch, epoch_on_monotonic }
        }
        #[cfg(not(target_os = "linux"))]
        Pacer { epoch: Instant::now() }
    }

    /// Returns a pacer with the same epoch for the calling thread, and minimises that thread's timer slack.
    pub(crate) fn on_this_thread(&self) -> Self {
        minimise_timer_slack();
        self.clone()
    }

    /// Returns the instant from which offsets count.
    pub fn epoch(&self) -> Instant {
        self.epoch
    }

    /// Returns the nanoseconds since the epoch.
    pub fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    /// Sleeps until `offset_ns` after the epoch. Returns immediately if that time has passed.
    pub fn sleep_until(&self, offset_ns: u64) {
        if offset_ns <= self.now_ns() {
            return;
        }
        #[cfg(target_os = "linux")]
        self.sleep(offset_ns);
        #[cfg(not(target_os = "linux"))]
        self.sleep_relatively(offset_ns);
    }

    #[cfg(target_os = "linux")]
    fn sleep(&self, offset_ns: u64) {
        let due = self.epoch_on_monotonic + Duration::from_nanos(offset_ns);
        let due =
            rustix::time::Timespec { tv_sec: due.as_secs() as i64, tv_nsec: i64::from(due.subsec_nanos()) };
        // A signal ends the sleep early, so sleep again until the same absolute time.
        while rustix::thread::clock_nanosleep_absolute(rustix::thread::ClockId::Monotonic, &due)
            == Err(rustix::io::Errno::INTR)
        {}
    }

    /// Sleeps for the remaining time, which is all that other systems offer.
    #[cfg(any(test, not(target_os = "linux")))]
    fn sleep_relatively(&self, offset_ns: u64) {
        let due = self.epoch + Duration::from_nanos(offset_ns);
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }
}

#[cfg(target_os = "linux")]
fn monotonic() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// Returns the same instant on both clocks. On a busy machine the thread may lose its core for milliseconds between two
/// readings, so the fastest of a few tries is used. Its later reading is returned, so that no sleep ends early.
#[cfg(target_os = "linux")]
fn synchronise_clocks(mut read: impl FnMut() -> (Duration, Instant, Duration)) -> (Instant, Duration) {
    const TRIES: usize = 10;
    let mut best = read();
    for _ in 1..TRIES {
        let next = read();
        if next.2 - next.0 < best.2 - best.0 {
            best = next;
        }
    }
    (best.1, best.2)
}

fn minimise_timer_slack() {
    // Only seccomp refuses this call. Sleeps are then 50 µs coarser, which shows in the generator's lateness.
    #[cfg(target_os = "linux")]
    rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1)).ok();
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_sleep_of_other_systems_never_ends_early() {
        let pacer = Pacer::start();
        pacer.sleep_relatively(2_000_000);
        assert!(pacer.now_ns() >= 2_000_000);
    }

    #[test]
    fn epoch_uses_the_least_interrupted_clock_reading() {
        let start = Instant::now();
        let micros = Duration::from_micros;
        let mut readings = 0;
        let (epoch, on_monotonic) = synchronise_clocks(|| {
            readings += 1;
            // Every try except the third is interrupted for 5 ms, before or after reading the `Instant`.
            let at = micros(10_000 * readings);
            match readings {
                3 => (at, start + at + micros(1), at + micros(2)),
                odd if odd % 2 == 1 => (at, start + at + micros(5_000), at + micros(5_001)),
                _ => (at, start + at, at + micros(5_000)),
            }
        });
        assert_eq!((epoch, on_monotonic), (start + micros(30_001), micros(30_002)));
    }
}
