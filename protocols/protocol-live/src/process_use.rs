//! The resource usage of processes and their descendants, as the kernel reports it.

use std::collections::BTreeMap;

use protocol_core::{ProcessUse, ReplicaId};

use crate::supervisor::descendants;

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
        Some(exact_cpu_ns(id).unwrap_or(stat.own_ns) + stat.reaped_ns)
    };
    let own_ns = of_process(child)?;
    Some(
        own_ns + descendants(child).into_iter().filter(|&id| id != child).filter_map(of_process).sum::<u64>(),
    )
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
    std::fs::read_to_string("/proc/loadavg").ok()?.split_ascii_whitespace().nth(4)?.parse().ok()
}

/// Returns the usage of one process, with the CPU time and the writes of the children that it has waited for.
fn read_usage(replica: ReplicaId, process: u32) -> Option<ProcessUse> {
    let Stat { own_ns, reaped_ns, pages } = read_stat(process)?;
    // This file is not readable for another user's process.
    let io = std::fs::read_to_string(format!("/proc/{process}/io")).ok();
    let stored_bytes = io.as_deref().and_then(parse_stored_bytes).unwrap_or(0);
    let resident_bytes = pages * rustix::param::page_size() as u64;
    Some(ProcessUse { replica, process, cpu_ns: own_ns + reaped_ns, resident_bytes, stored_bytes })
}

/// Returns the time for which this machine's cores were busy, or `None` if the system does not report it.
pub(crate) fn busy_ns() -> Option<u64> {
    parse_busy_ns(&std::fs::read_to_string("/proc/stat").ok()?)
}

/// Parses the busy time from `/proc/stat`. I/O wait counts as idle, because the core was free.
fn parse_busy_ns(stat: &str) -> Option<u64> {
    let ticks: Vec<u64> = stat
        .strip_prefix("cpu ")?
        .lines()
        .next()?
        .split_ascii_whitespace()
        .map_while(|ticks| ticks.parse().ok())
        .collect();
    let [user, nice, system, _idle, _waiting, interrupts, soft_interrupts, stolen, ..] = ticks[..] else {
        return None;
    };
    Some((user + nice + system + interrupts + soft_interrupts + stolen) * TICK_NS)
}

/// Linux counts CPU time in hundredths of a second on every machine.
const TICK_NS: u64 = 10_000_000;

/// The numbers of a process's `stat` file.
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    /// The CPU time of its threads.
    own_ns: u64,
    /// The CPU time of its descendants that have ended and were waited for.
    reaped_ns: u64,
    /// The number of resident pages.
    pages: u64,
}

fn read_stat(process: u32) -> Option<Stat> {
    parse_stat(&String::from_utf8_lossy(&std::fs::read(format!("/proc/{process}/stat")).ok()?))
}

fn parse_stat(stat: &str) -> Option<Stat> {
    // The name, in parentheses, may contain any character. The state, which follows it, is field 3 of proc(5).
    let (_, fields) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = fields.split_ascii_whitespace().collect();
    let number = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
    Some(Stat {
        own_ns: (number(14)? + number(15)?) * TICK_NS,
        reaped_ns: (number(16)? + number(17)?) * TICK_NS,
        pages: number(24)?,
    })
}

fn parse_stored_bytes(io: &str) -> Option<u64> {
    io.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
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
                    3133440 414 18446744073709551615 1 2";
        assert_eq!(parse_stat(stat), Some(Stat { own_ns: 120_000_000, reaped_ns: 30_000_000, pages: 414 }));
        assert_eq!(parse_stat("1 (x) R 2"), None);
        assert_eq!(parse_busy_ns("cpu  5 4 3 900 90 2 1 6 7 0\ncpu0 1 2\n"), Some(210_000_000));
        assert_eq!(parse_busy_ns("cpu 1 2"), None);
        assert_eq!(
            parse_stored_bytes("wchar: 9\nwrite_bytes: 4096\ncancelled_write_bytes: 0\n"),
            Some(4_096)
        );
    }
}
