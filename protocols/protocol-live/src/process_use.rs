//! The resource usage of processes and their descendants, as the kernel reports it.

use std::collections::BTreeMap;

use procfs_core::process::{Io, Stat};
use procfs_core::{CpuTime, ExplicitSystemInfo, FromRead, KernelStats, LoadAverage};
use protocol_core::{ProcessUse, ReplicaId};

use crate::supervisor::descendants;

/// What the parsers of `/proc` ask about the system. Only the order of bytes affects the fields that are read.
pub(crate) const SYSTEM: ExplicitSystemInfo = ExplicitSystemInfo {
    boot_time_secs: 0,
    ticks_per_second: 100,
    page_size: 0,
    is_little_endian: cfg!(target_endian = "little"),
};
/// Linux counts CPU time in hundredths of a second on every machine.
const TICK_NS: u64 = 10_000_000;

/// A reader of the usage of children. It searches for their descendants only if a process was started since, because a
/// search reads a file for each thread, and the load generator waits for it.
#[derive(Debug, Default)]
pub(crate) struct UsageReader {
    /// The id that the kernel had given out last when `families` were searched.
    newest_process: Option<u32>,
    families: BTreeMap<u32, Vec<u32>>,
}

impl UsageReader {
    /// Returns the usage of a replica's process and all its descendants, or `None` if the process is gone or the system
    /// does not report it.
    pub(crate) fn read(&mut self, replica: ReplicaId, child: u32) -> Option<ProcessUse> {
        let newest = newest_process();
        if newest.is_none() || newest != self.newest_process {
            self.newest_process = newest;
            self.families.clear();
        }
        let mut sum = read_usage(replica, child)?;
        let family = self.families.entry(child).or_insert_with(|| descendants(child));
        for more in family.iter().filter(|&&id| id != child).filter_map(|&id| read_usage(replica, id)) {
            sum.cpu_ns += more.cpu_ns;
            sum.resident_bytes += more.resident_bytes;
            sum.stored_bytes += more.stored_bytes;
        }
        Some(sum)
    }
}

/// Returns the CPU time of a child and all its descendants, or `None` if the system does not report it. The time of
/// those that still run is exact.
pub fn cpu_ns_with_descendants(child: u32) -> Option<u64> {
    let of_process = |id| {
        let stat = read_stat(id)?;
        Some(exact_cpu_ns(id).unwrap_or(own_ns(&stat)) + reaped_ns(&stat))
    };
    let others = descendants(child).into_iter().filter(|&id| id != child);
    Some(of_process(child)? + others.filter_map(of_process).sum::<u64>())
}

#[cfg(target_os = "linux")]
fn exact_cpu_ns(process: u32) -> Option<u64> {
    let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(process.cast_signed())).ok()?;
    std::time::Duration::from(clock.now().ok()?).as_nanos().try_into().ok()
}

#[cfg(not(target_os = "linux"))]
fn exact_cpu_ns(_process: u32) -> Option<u64> {
    None
}

fn newest_process() -> Option<u32> {
    Some(LoadAverage::from_file("/proc/loadavg").ok()?.latest_pid)
}

/// Returns the usage of one process, with the CPU time and the writes of the children that it has waited for.
fn read_usage(replica: ReplicaId, process: u32) -> Option<ProcessUse> {
    let stat = read_stat(process)?;
    let cpu_ns = own_ns(&stat) + reaped_ns(&stat);
    // This file is not readable for another user's process.
    let stored_bytes = Io::from_file(format!("/proc/{process}/io")).map_or(0, |io| io.write_bytes);
    let resident_bytes = stat.rss * rustix::param::page_size() as u64;
    Some(ProcessUse { replica, process, cpu_ns, resident_bytes, stored_bytes })
}

fn read_stat(process: u32) -> Option<Stat> {
    Stat::from_file(format!("/proc/{process}/stat")).ok()
}

/// Returns the CPU time of a process's threads.
fn own_ns(stat: &Stat) -> u64 {
    (stat.utime + stat.stime) * TICK_NS
}

/// Returns the CPU time of a process's descendants that have ended and were waited for.
fn reaped_ns(stat: &Stat) -> u64 {
    (stat.cutime + stat.cstime).unsigned_abs() * TICK_NS
}

/// Returns the time for which this machine's cores were busy, or `None` if the system does not report it.
pub(crate) fn busy_ns() -> Option<u64> {
    Some(busy_ticks(&machine_ticks()?)? * TICK_NS)
}

/// Returns the stolen and the total CPU time of this machine, in ticks.
pub(crate) fn read_steal_ticks() -> Option<(u64, u64)> {
    steal_ticks(&machine_ticks()?)
}

fn machine_ticks() -> Option<CpuTime> {
    Some(<KernelStats as procfs_core::FromReadSI>::from_file("/proc/stat", &SYSTEM).ok()?.total)
}

/// Returns the ticks in which the cores were busy. I/O wait counts as idle, because the core was free.
fn busy_ticks(ticks: &CpuTime) -> Option<u64> {
    Some(ticks.user + ticks.nice + ticks.system + ticks.irq? + ticks.softirq? + ticks.steal?)
}

fn steal_ticks(ticks: &CpuTime) -> Option<(u64, u64)> {
    Some((ticks.steal?, busy_ticks(ticks)? + ticks.idle + ticks.iowait?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first worker ends and the second stays, and each uses a second of CPU time. The shell uses next to none.
    #[test]
    #[cfg(target_os = "linux")]
    fn living_and_ended_descendants_count() {
        use std::io::Read;
        use std::process::{Command, Stdio};

        let work = "ulimit -S -t 1; while [ -z \"$over\" ]; do :; done";
        let worker = format!("trap over=1 XCPU; {work}");
        let script = format!("sh -c '{worker}'; sh -c '{worker}; trap \"\" XCPU; echo; read line'; true");
        let mut command = Command::new("sh");
        command.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = command.spawn().unwrap();
        let mut reader = UsageReader::default();
        reader.read(ReplicaId(0), shell.id()).unwrap();
        shell.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        let all = reader.read(ReplicaId(0), shell.id()).unwrap();
        assert!(all.cpu_ns > 1_500_000_000, "{all:?}");
        assert!(all.resident_bytes > read_usage(ReplicaId(0), shell.id()).unwrap().resident_bytes);
        assert!(cpu_ns_with_descendants(shell.id()).unwrap() > 1_500_000_000);
        shell.wait().unwrap();
    }

    #[test]
    fn what_the_kernel_writes_is_understood() {
        let stat = "9977 (a) b) 1 (c) R 9972 9972 584 0 -1 4194304 100 0 0 0 7 5 2 1 20 0 7 0 1233927 \
                    3133440 414 18446744073709551615 1 2 0 0 0 0 0 0 0 0 0 0";
        let stat = Stat::from_read(stat.as_bytes()).unwrap();
        assert_eq!((own_ns(&stat), reaped_ns(&stat), stat.rss), (120_000_000, 30_000_000, 414));
        let ticks = |line: &str| {
            let text = format!("{line}\nctxt 1\nbtime 1\nprocesses 1\n");
            <KernelStats as procfs_core::FromReadSI>::from_read(text.as_bytes(), &SYSTEM).unwrap().total
        };
        let all = ticks("cpu  5 4 3 900 90 2 1 6 7 0");
        assert_eq!((busy_ticks(&all), steal_ticks(&all)), (Some(21), Some((6, 1_011))));
        let few = ticks("cpu  1 2 3 4");
        assert_eq!((busy_ticks(&few), steal_ticks(&few)), (None, None));
    }
}
