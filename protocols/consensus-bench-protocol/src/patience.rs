//! Timeouts that scale with the machine's load. Work that gets a third of a core takes three times as long, which does
//! not mean that the cluster hangs.

use std::num::NonZero;
use std::sync::OnceLock;
use std::time::Duration;

/// Returns `limit` multiplied by the slowdown that other programs may cause. The load is read only once, so that the
/// timeouts of a process keep their relative order.
pub fn patient(limit: Duration) -> Duration {
    static SLOWDOWN: OnceLock<u32> = OnceLock::new();
    let times = SLOWDOWN.get_or_init(|| {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        std::fs::read_to_string("/proc/loadavg").map_or(1, |load| 1 + runnable_per_core(&load, cores))
    });
    limit.saturating_mul(*times)
}

/// Returns the number of runnable threads per core, using the larger of the one-minute load average and the current
/// count.
fn runnable_per_core(load: &str, cores: usize) -> u32 {
    let mut words = load.split_whitespace();
    let average = words.next().and_then(|word| word.parse::<f64>().ok()).unwrap_or_default();
    let running =
        words.nth(2).and_then(|word| word.split_once('/')?.0.parse::<f64>().ok()).unwrap_or_default();
    (average.max(running) / cores as f64) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_grow_with_the_system_load() {
        assert_eq!(runnable_per_core("0.28 0.08 0.02 1/210 4711", 2), 0);
        assert_eq!(runnable_per_core("8.02 5.51 2.00 3/210 4711", 2), 4);
        // Compilers that have just started are not in the average yet.
        assert_eq!(runnable_per_core("0.40 0.10 0.00 6/210 4711", 2), 3);
        assert_eq!(runnable_per_core("", 2), 0);
        assert!(patient(Duration::from_secs(10)) >= Duration::from_secs(10));
    }
}
