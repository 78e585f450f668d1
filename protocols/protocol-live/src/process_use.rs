//! The resource usage of processes, as the kernel reports it.

use protocol_core::{ProcessUse, ReplicaId};

/// Returns the resource usage of a replica's process, or `None` if the process is gone or the system does not report
/// it.
pub(crate) fn read_usage(replica: ReplicaId, process: u32) -> Option<ProcessUse> {
    let read = |file: &str| std::fs::read_to_string(format!("/proc/{process}/{file}")).ok();
    let (cpu_ns, pages) = parse_stat(&read("stat")?)?;
    // This file is not readable for another user's process.
    let stored_bytes = read("io").as_deref().and_then(parse_stored_bytes).unwrap_or(0);
    let resident_bytes = pages * rustix::param::page_size() as u64;
    Some(ProcessUse { replica, process, cpu_ns, resident_bytes, stored_bytes })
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

/// Parses the CPU time and the number of resident pages from a process's `stat` file.
fn parse_stat(stat: &str) -> Option<(u64, u64)> {
    // The name, in parentheses, may contain any character. The state, which follows it, is field 3 of proc(5).
    let (_, fields) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = fields.split_ascii_whitespace().collect();
    let number = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
    Some(((number(14)? + number(15)?) * TICK_NS, number(24)?))
}

fn parse_stored_bytes(io: &str) -> Option<u64> {
    io.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_kernel_writes_is_understood() {
        let stat = "9977 (a) b) 1 (c) R 9972 9972 584 0 -1 4194304 100 0 0 0 7 5 0 0 20 0 7 0 1233927 \
                    3133440 414 18446744073709551615 1 2";
        assert_eq!(parse_stat(stat), Some((120_000_000, 414)));
        assert_eq!(parse_stat("1 (x) R 2"), None);
        assert_eq!(parse_busy_ns("cpu  5 4 3 900 90 2 1 6 7 0\ncpu0 1 2\n"), Some(210_000_000));
        assert_eq!(parse_busy_ns("cpu 1 2"), None);
        assert_eq!(
            parse_stored_bytes("wchar: 9\nwrite_bytes: 4096\ncancelled_write_bytes: 0\n"),
            Some(4_096)
        );
    }
}
