//! Reads the resource usage of the machine and of this process. sysinfo provides memory, load, network and storage, and
//! `kernel` adds what only Linux has.

use std::path::Path;
use std::sync::LazyLock;

use consensus_bench_data::machine::CpuTimes;
use consensus_bench_load::resources::without_counting;
use sysinfo::{
    MemoryRefreshKind, Networks, Process, ProcessRefreshKind, ProcessesToUpdate, System, get_current_pid,
};

#[cfg(target_os = "linux")]
use super::kernel::KernelReader;
use super::reading::SystemReading;

static COUNTS_STORAGE: LazyLock<bool> =
    LazyLock::new(|| !cfg!(target_os = "linux") || Path::new("/proc/self/io").exists());

/// A reader of the system. sysinfo allocates hundreds of times for each reading, so its use of the heap is not counted.
pub(super) struct SystemReader {
    /// The state of sysinfo, until the reader is dropped.
    sysinfo: Option<(System, Networks)>,
    #[cfg(target_os = "linux")]
    kernel: KernelReader,
}

impl SystemReader {
    pub(super) fn new() -> Self {
        SystemReader {
            sysinfo: without_counting(|| Some((System::new(), Networks::new()))),
            #[cfg(target_os = "linux")]
            kernel: KernelReader::new(),
        }
    }

    /// Reads all values that this system has.
    pub(super) fn read(&mut self) -> SystemReading {
        let exact_cpu_ns = CpuTimes::now().map(|times| times.process_ns);
        let read =
            |(system, networks): &mut _| without_counting(|| read_sysinfo(system, networks, exact_cpu_ns));
        let reading = self.sysinfo.as_mut().map(read).unwrap_or_default();
        #[cfg(target_os = "linux")]
        let reading = self.kernel.complete(reading);
        reading
    }

    /// Returns the thread names, in the order of [`SystemReading::thread_cpu_ns`].
    pub(super) fn thread_names(&self) -> Vec<String> {
        #[cfg(target_os = "linux")]
        return self.kernel.thread_names();
        #[cfg(not(target_os = "linux"))]
        Vec::new()
    }
}

impl Drop for SystemReader {
    fn drop(&mut self) {
        without_counting(|| self.sysinfo = None);
    }
}

/// Returns the resident bytes of this process.
#[cfg(any(test, not(target_os = "linux")))]
pub(super) fn resident_bytes() -> Option<u64> {
    let memory = ProcessRefreshKind::nothing().with_memory();
    without_counting(|| this_process(&mut System::new(), memory).map(Process::memory))
}

/// Reads what sysinfo has. It counts CPU time in ticks of about 10 ms, so an exact clock is preferred.
fn read_sysinfo(system: &mut System, networks: &mut Networks, exact_cpu_ns: Option<u64>) -> SystemReading {
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    // On Linux, sysinfo opens seven files of `/sys` for each interface, and those may be of another network namespace.
    if !cfg!(target_os = "linux") {
        networks.refresh(true);
    }
    let memory_used_bytes = (system.total_memory() > 0).then(|| system.used_memory());
    let what = ProcessRefreshKind::nothing().with_memory().with_disk_usage();
    let process = this_process(system, if exact_cpu_ns.is_some() { what } else { what.with_cpu() });
    let traffic = networks.values().map(|data| data.total_received().wrapping_add(data.total_transmitted()));
    SystemReading {
        process_cpu_ns: exact_cpu_ns.or(process.map(|process| process.accumulated_cpu_time() * 1_000_000)),
        load_average_1m: Some(System::load_average().one),
        memory_used_bytes,
        rss_bytes: process.map(Process::memory),
        network_bytes: traffic.reduce(u64::wrapping_add),
        // sysinfo reports 0 where the kernel keeps no such counter.
        storage_write_bytes: process
            .filter(|_| *COUNTS_STORAGE)
            .map(|process| process.disk_usage().total_written_bytes),
        ..SystemReading::default()
    }
}

fn this_process(system: &mut System, what: ProcessRefreshKind) -> Option<&Process> {
    let id = get_current_pid().ok()?;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[id]), false, what.without_tasks());
    system.process(id)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn every_value_is_read_and_traffic_is_seen() {
        const SENT_BYTES: usize = 20_000;
        let mut reader = SystemReader::new();
        let before = reader.read();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        TcpStream::connect(listener.local_addr().unwrap()).unwrap().write_all(&[1; SENT_BYTES]).unwrap();
        listener.accept().unwrap().0.read_exact(&mut [0; SENT_BYTES]).unwrap();
        let after = reader.read();
        // The loopback interface both sends and receives each byte.
        assert!(after.network_bytes.unwrap() - before.network_bytes.unwrap() >= 2 * SENT_BYTES as u64);
        assert!(after.machine_cpu.unwrap().all >= after.machine_cpu.unwrap().busy);
        assert!(after.process_cpu_ns.unwrap() > 0 && after.rss_bytes.unwrap() > 0);
        assert!(after.memory_used_bytes.unwrap() > resident_bytes().unwrap());
        assert!(after.load_average_1m.unwrap() >= 0.0 && !after.thread_cpu_ns.is_empty());
        assert_eq!(reader.thread_names().len(), after.thread_cpu_ns.len());
    }
}
