//! Reads resource usage through sysinfo on systems without `/proc`. It is slower and provides fewer values.

use sysinfo::{Networks, Pid, ProcessRefreshKind, ProcessesToUpdate, System, get_current_pid};

use super::reading::SystemReading;

/// A reader that holds the sysinfo handles.
pub(super) struct SystemReader {
    system: System,
    networks: Networks,
    process: Option<Pid>,
}

impl SystemReader {
    /// Finds this process and the network's interfaces.
    pub(super) fn new() -> Self {
        SystemReader {
            system: System::new(),
            networks: Networks::new_with_refreshed_list(),
            process: get_current_pid().ok(),
        }
    }

    /// Reads all available values. Threads, run delay, pressure and the machine's busy time are missing. sysinfo's CPU
    /// usage is not a counter, and depends on when it was last queried.
    pub(super) fn read(&mut self) -> SystemReading {
        self.system.refresh_memory();
        self.networks.refresh(true);
        let what = ProcessRefreshKind::nothing().with_cpu().with_memory().with_disk_usage();
        if let Some(pid) = self.process {
            self.system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, what);
        }
        let process = self.process.and_then(|pid| self.system.process(pid));
        let network = |sum: u64, interface: &sysinfo::NetworkData| {
            sum.wrapping_add(interface.total_received()).wrapping_add(interface.total_transmitted())
        };
        SystemReading {
            process_cpu_ns: process.map(|process| process.accumulated_cpu_time() * 1_000_000),
            // Windows has no load average, and sysinfo reports 0 there.
            load_average_1m: (!cfg!(windows)).then(|| System::load_average().one),
            memory_used_bytes: Some(self.system.used_memory()),
            rss_bytes: process.map(|process| process.memory()),
            network_bytes: Some(self.networks.values().fold(0, network)),
            storage_write_bytes: process.map(|process| process.disk_usage().total_written_bytes),
            ..SystemReading::default()
        }
    }

    /// Returns no names, because threads are unknown here.
    pub(super) fn thread_names(&self) -> Vec<String> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The two readers must agree on a system where both work.
    #[test]
    #[cfg(target_os = "linux")]
    fn sysinfo_and_proc_agree() {
        let mut portable = SystemReader::new();
        let mut linux = super::super::linux::SystemReader::new();
        let first = linux.read();
        let read = portable.read();
        let last = linux.read();
        // sysinfo counts in ticks of the clock, of which there are at least a hundred a second.
        let tick_ns = 10_000_000;
        assert!(read.process_cpu_ns.unwrap() <= last.process_cpu_ns.unwrap() + tick_ns);
        assert!(read.process_cpu_ns.unwrap() + 2 * tick_ns >= first.process_cpu_ns.unwrap());
        assert!(read.network_bytes.unwrap() >= first.network_bytes.unwrap());
        assert!(read.network_bytes.unwrap() <= last.network_bytes.unwrap());
        assert!(read.storage_write_bytes.unwrap() >= first.storage_write_bytes.unwrap());
        let near = |a: u64, b: u64| a.max(b) < 2 * a.min(b);
        assert!(near(read.rss_bytes.unwrap(), last.rss_bytes.unwrap()));
        assert!(near(read.memory_used_bytes.unwrap(), last.memory_used_bytes.unwrap()));
        assert!(portable.thread_names().is_empty() && read.thread_cpu_ns.is_empty());
    }
}
