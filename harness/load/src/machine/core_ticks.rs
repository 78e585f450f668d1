//! Reads the working, idle and steal times of cores from `/proc/stat`.

use protocol_core::ProcessUse;

use super::family::family_of;

/// Linux reports these times in hundredths of a second.
const TICK_S: f64 = 0.01;

/// The times of one core, or their sums over all cores, in clock ticks.
#[derive(Clone, Copy)]
pub struct CoreTicks {
    /// The time spent in programs, in the kernel and in interrupts.
    pub working: u64,
    /// The time without work or pending I/O.
    pub idle: u64,
    /// The time without work while I/O was pending.
    pub io_wait: u64,
    /// The time for which a hypervisor kept the core from this machine. Steal time lowers a saturated cluster's rate,
    /// but appears neither in a thread's CPU time nor in its run delay.
    pub steal: u64,
}

impl CoreTicks {
    /// Parses the sums over all cores from the text of `/proc/stat`.
    pub fn of_machine(stat: &str) -> Option<CoreTicks> {
        CoreTicks::parse(stat.lines().next()?.strip_prefix("cpu ")?)
    }

    fn parse(numbers: &str) -> Option<CoreTicks> {
        let mut ticks = [0_u64; 8];
        let mut numbers = numbers.split_ascii_whitespace();
        for tick in &mut ticks {
            *tick = numbers.next()?.parse().ok()?;
        }
        let [user, nice, system, idle, io_wait, interrupt, soft_interrupt, steal] = ticks;
        Some(CoreTicks { working: user + nice + system + interrupt + soft_interrupt, idle, io_wait, steal })
    }
}

/// Returns the seconds of CPU time of other programs, and the number of the machine's cores. Returns `None` if the system
/// does not report them.
///
/// All descendants of this process are its own, also the clusters that wait for their turn. So are the `replicas` that
/// descend from something else, such as the ssh server of this machine.
pub fn foreign_cpu_s(replicas: &[ProcessUse]) -> Option<(f64, usize)> {
    let machine = std::fs::read_to_string("/proc/stat").ok()?;
    let all_s = CoreTicks::of_machine(&machine)?.working as f64 * TICK_S;
    let cores = machine.lines().skip(1).take_while(|line| line.starts_with("cpu")).count();
    Some((all_s - own_cpu_s(std::process::id(), replicas), cores))
}

/// Returns the seconds of CPU time of a process, its descendants and further replicas.
fn own_cpu_s(root: u32, replicas: &[ProcessUse]) -> f64 {
    let family = family_of(root);
    let family_ticks: u64 = family.iter().filter_map(|&process| process_ticks(process)).sum();

    // A replica program reports no id, and is a child.
    let outside = replicas.iter().filter(|one| one.process != 0 && !family.contains(&one.process));
    family_ticks as f64 * TICK_S + outside.map(|one| one.cpu_ns as f64 / 1e9).sum::<f64>()
}

/// Returns the ticks of a process and of its children that have ended.
fn process_ticks(process: u32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The fields utime, stime, cutime and cstime.
    stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4).map(|ticks| ticks.parse::<u64>().ok()).sum()
}

/// A reading of the times of some cores.
pub struct CoresReading(Vec<CoreTicks>);

impl CoresReading {
    /// Reads the times so far. The reading is empty if the system does not report them.
    pub fn of(cores: &[usize]) -> CoresReading {
        CoresReading::parse(&std::fs::read_to_string("/proc/stat").unwrap_or_default(), cores)
    }

    fn parse(stat: &str, cores: &[usize]) -> CoresReading {
        let of_line = |line: &str| {
            let (core, numbers) = line.strip_prefix("cpu")?.split_once(' ')?;
            let core = core.parse().ok()?;
            CoreTicks::parse(numbers).filter(|_| cores.contains(&core))
        };
        CoresReading(stat.lines().filter_map(of_line).collect())
    }

    /// Returns the most seconds of steal time of one core. A mean would hide them, because idle cores lose nothing.
    pub fn stolen_s_since(&self, before: &CoresReading) -> f64 {
        self.seconds_since(before, |ticks| ticks.steal).fold(0.0, f64::max)
    }

    /// Returns the sum of the cores' idle seconds.
    pub(super) fn idle_s_since(&self, before: &CoresReading) -> f64 {
        self.seconds_since(before, |ticks| ticks.idle).sum()
    }

    fn seconds_since(&self, before: &CoresReading, part: fn(&CoreTicks) -> u64) -> impl Iterator<Item = f64> {
        let pairs = self.0.iter().zip(&before.0);
        pairs.map(move |(after, before)| part(after).saturating_sub(part(before)) as f64 * TICK_S)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns two readings, between which three cores lost 0.1, 0.5 and 4 s, and idled ten times as long.
    fn readings(cores: &[usize]) -> [CoresReading; 2] {
        [[600, 500, 100, 0], [1_060, 510, 150, 400]].map(|ticks| {
            let lines = ["cpu ", "cpu0", "cpu1", "cpu2"].into_iter().zip(ticks);
            let lines =
                lines.map(|(name, steal)| format!("{name} 1 2 3 {} 5 6 7 {steal} 9 10\n", 10 * steal));
            CoresReading::parse(&lines.collect::<String>(), cores)
        })
    }

    #[test]
    fn steal_time_is_that_of_the_worst_core_and_idle_time_is_the_sum() {
        for (cores, expected) in [(&[0, 1][..], (0.5, 6.0)), (&[2], (4.0, 40.0)), (&[], (0.0, 0.0))] {
            let [before, after] = readings(cores);
            assert_eq!((after.stolen_s_since(&before), after.idle_s_since(&before)), expected);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_descendant_is_no_other_program_even_if_it_is_not_of_this_cluster() {
        let mut parent = super::super::family::tests::Parent::start();
        parent.work();
        let replica = |process| ProcessUse {
            replica: protocol_core::ReplicaId(0),
            process,
            cpu_ns: 5_000_000_000,
            resident_bytes: 0,
            stored_bytes: 0,
        };

        for (replicas, expected_s) in
            [(vec![], 1.0), (vec![replica(parent.id())], 1.0), (vec![replica(1)], 6.0)]
        {
            let own_s = own_cpu_s(parent.id(), &replicas);
            assert!((own_s - expected_s).abs() < 0.5, "{own_s} s with {replicas:?}");
        }
    }
}
