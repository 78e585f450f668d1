//! Steal time, for which a hypervisor kept a core from this machine. It lowers a saturated cluster's rate, but appears
//! neither in a thread's CPU time nor in its run delay.

/// The unit of `/proc/stat`.
const TICK_S: f64 = 0.01;

/// A reading of the steal time of some cores, in ticks.
pub(super) struct StealTime(Vec<u64>);

impl StealTime {
    /// Reads the steal time so far. The reading is empty if the system does not report it.
    pub(super) fn of(cores: &[usize]) -> StealTime {
        StealTime::parse(&std::fs::read_to_string("/proc/stat").unwrap_or_default(), cores)
    }

    fn parse(stat: &str, cores: &[usize]) -> StealTime {
        let of_line = |line: &str| {
            let mut fields = line.strip_prefix("cpu")?.split(' ');
            let core = fields.next()?.parse().ok()?;
            fields.nth(7)?.parse().ok().filter(|_| cores.contains(&core))
        };
        StealTime(stat.lines().filter_map(of_line).collect())
    }

    /// Returns the most seconds that one core has lost. A mean would hide them, because idle cores lose nothing.
    pub(super) fn seconds_since(&self, before: &StealTime) -> f64 {
        let ticks = self.0.iter().zip(&before.0).map(|(after, before)| after.saturating_sub(*before));
        ticks.max().unwrap_or(0) as f64 * TICK_S
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_worst_of_the_given_cores_counts() {
        let reading = |ticks: [u64; 4], cores: &[usize]| {
            let lines = ["cpu ", "cpu0", "cpu1", "cpu2"].into_iter().zip(ticks);
            let lines = lines.map(|(name, stolen)| format!("{name} 1 2 3 4 5 6 7 {stolen} 9 10\n"));
            StealTime::parse(&String::from_iter(lines), cores)
        };
        let stolen_s =
            |cores| reading([1_060, 510, 150, 400], cores).seconds_since(&reading([600, 500, 100, 0], cores));
        assert_eq!([stolen_s(&[0, 1]), stolen_s(&[2]), stolen_s(&[])], [0.5, 4.0, 0.0]);
    }
}
