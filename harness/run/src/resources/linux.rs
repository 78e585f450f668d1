//! Reads resource usage from Linux's `/proc`.

use consensus_bench_data::machine::{CpuTimes, Threads};

use super::reading::{CoreTime, SystemReading};
use consensus_bench_load::machine::CoreTicks;
use consensus_bench_load::machine::proc_file::ProcFile;

/// The unit of `/proc/meminfo`.
const KIB: u64 = 1024;

/// A reader that keeps its `/proc` files open.
pub(super) struct SystemReader {
    machine_stat: Option<ProcFile>,
    process_stat: Option<ProcFile>,
    load_average: Option<ProcFile>,
    memory: Option<ProcFile>,
    network: Option<ProcFile>,
    storage: Option<ProcFile>,
    pressure: [Option<ProcFile>; 3],
    threads: Threads,
    page_bytes: u64,
}

impl SystemReader {
    /// Opens the files that exist.
    pub(super) fn new() -> Self {
        SystemReader {
            machine_stat: ProcFile::open("/proc/stat"),
            process_stat: ProcFile::open("/proc/self/stat"),
            load_average: ProcFile::open("/proc/loadavg"),
            memory: ProcFile::open("/proc/meminfo"),
            network: ProcFile::open("/proc/self/net/dev"),
            storage: ProcFile::open("/proc/self/io"),
            pressure: ["cpu", "io", "memory"].map(|what| ProcFile::open(format!("/proc/pressure/{what}"))),
            threads: Threads::default(),
            page_bytes: rustix::param::page_size() as u64,
        }
    }

    /// Reads everything.
    pub(super) fn read(&mut self) -> SystemReading {
        let process = read_and_parse(&mut self.process_stat, process_stat);
        let [pressure_cpu, pressure_io, pressure_memory] = &mut self.pressure;
        let threads = self.threads.read(process.map(|(running, _)| running as usize));
        SystemReading {
            machine_cpu: read_and_parse(&mut self.machine_stat, machine_stat),
            process_cpu_ns: CpuTimes::now().map(|times| times.process_ns),
            thread_cpu_ns: threads.iter().map(|thread| thread.cpu_ns).collect(),
            run_delay_ns: (!threads.is_empty())
                .then(|| threads.iter().map(|thread| thread.run_delay_ns).sum()),
            load_average_1m: read_and_parse(&mut self.load_average, load_average),
            memory_used_bytes: read_and_parse(&mut self.memory, memory_used),
            rss_bytes: process.map(|(_, pages)| pages * self.page_bytes),
            network_bytes: read_and_parse(&mut self.network, network_bytes),
            storage_write_bytes: read_and_parse(&mut self.storage, storage_write_bytes),
            pressure_us: [
                read_and_parse(pressure_cpu, pressure_some),
                read_and_parse(pressure_io, pressure_some),
                read_and_parse(pressure_memory, pressure_some),
            ],
        }
    }

    /// Returns the thread names, in the order of [`SystemReading::thread_cpu_ns`].
    pub(super) fn thread_names(&self) -> Vec<String> {
        self.threads.names().map(str::to_string).collect()
    }
}

fn read_and_parse<T>(file: &mut Option<ProcFile>, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
    parse(file.as_mut()?.read()?)
}

/// Parses the busy and total time of all cores, in clock ticks. I/O wait counts as idle, because the core was free.
/// Time stolen by the hypervisor counts as busy.
fn machine_stat(text: &str) -> Option<CoreTime> {
    let CoreTicks { working, idle, io_wait, steal } = CoreTicks::of_machine(text)?;
    let busy = working + steal;
    Some(CoreTime { busy, all: busy + idle + io_wait })
}

/// Parses the numbers of threads and of resident pages.
fn process_stat(text: &str) -> Option<(u64, u64)> {
    // The name in parentheses may contain anything, even spaces and parentheses. After it, the state is field 3 of
    // proc(5).
    let (_, fields) = text.rsplit_once(')')?;
    let mut fields = fields.split_ascii_whitespace();
    let threads = fields.nth(20 - 3)?.parse().ok()?;
    let pages = fields.nth(24 - 20 - 1)?.parse().ok()?;
    Some((threads, pages))
}

fn load_average(text: &str) -> Option<f64> {
    text.split_ascii_whitespace().next()?.parse().ok()
}

/// Parses the bytes of memory that are not available without swapping.
fn memory_used(text: &str) -> Option<u64> {
    Some((parse_field(text, "MemTotal:")?.checked_sub(parse_field(text, "MemAvailable:")?)?) * KIB)
}

/// Parses the bytes received and sent on all interfaces.
fn network_bytes(text: &str) -> Option<u64> {
    let mut sum = 0_u64;
    // After two header lines, each line has `NAME:`, eight receive counters, and then the transmit counters.
    for line in text.lines().skip(2) {
        let mut numbers = line.split_once(':')?.1.split_ascii_whitespace();
        let received: u64 = numbers.next()?.parse().ok()?;
        let sent: u64 = numbers.nth(7)?.parse().ok()?;
        sum = sum.wrapping_add(received).wrapping_add(sent);
    }
    Some(sum)
}

fn storage_write_bytes(text: &str) -> Option<u64> {
    parse_field(text, "write_bytes:")
}

/// Parses the microseconds in which at least one task waited.
fn pressure_some(text: &str) -> Option<u64> {
    let some = text.lines().find(|line| line.starts_with("some "))?;
    some.rsplit_once("total=")?.1.parse().ok()
}

/// Parses the number on the line that starts with `name`.
fn parse_field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_kernel_writes_is_understood() {
        let stat = "cpu  843258 24389 115802 1459993 6351 7 1798 187 5 0\ncpu0 1 2 3 4 5 6 7 8 0 0\n";
        let busy = 843_258 + 24_389 + 115_802 + 7 + 1_798 + 187;
        let time = machine_stat(stat).unwrap();
        assert_eq!((time.busy, time.all), (busy, busy + 1_459_993 + 6_351));

        let stat = "9977 (a) b) 1 (c) R 9972 9972 584 0 -1 4194304 100 0 0 0 0 0 0 0 20 0 7 0 1233927 \
                    3133440 414 18446744073709551615 1 2";
        assert_eq!(process_stat(stat), Some((7, 414)));

        assert_eq!(load_average("0.95 0.44 0.68 1/123 4567\n"), Some(0.95));
        let memory = "MemTotal:  4000 kB\nMemFree:  100 kB\nMemAvailable:  1500 kB\n";
        assert_eq!(memory_used(memory), Some(2_500 * 1_024));

        let network = "Inter-| Receive | Transmit\n face |bytes packets errs drop fifo frame compressed \
                       multicast|bytes packets errs drop fifo colls carrier compressed\n    lo: 100 1 0 0 \
                       0 0 0 0 100 1 0 0 0 0 0 0\n  eth0:7 1 0 0 0 0 0 0 3000 1 0 0 0 0 0 0\n";
        assert_eq!(network_bytes(network), Some(3_207));

        let io = "rchar: 1\nwchar: 2\nread_bytes: 3\nwrite_bytes: 4096\ncancelled_write_bytes: 5\n";
        assert_eq!(storage_write_bytes(io), Some(4_096));

        let pressure = "some avg10=2.82 avg60=0.62 avg300=0.97 total=883780245\nfull avg10=0.00 total=0\n";
        assert_eq!(pressure_some(pressure), Some(883_780_245));
    }

    #[test]
    fn truncated_or_malformed_text_gives_no_value() {
        for text in ["", "cpu 1 2 3", "cpu  a b c d e f g h", "1 (x) R 2", "a b", "h\nh\nlo 5"] {
            assert!(machine_stat(text).is_none() && process_stat(text).is_none(), "{text}");
            assert!(network_bytes(text).is_none_or(|bytes| bytes == 0), "{text}");
            assert_eq!(
                (memory_used(text), storage_write_bytes(text), pressure_some(text)),
                (None, None, None)
            );
        }
        assert_eq!(load_average("busy"), None);
    }

    #[test]
    fn reads_the_standard_values_on_this_system() {
        let mut reader = SystemReader::new();
        let reading = reader.read();
        assert!(reading.machine_cpu.unwrap().all >= reading.machine_cpu.unwrap().busy);
        assert!(reading.process_cpu_ns.unwrap() > 0 && reading.rss_bytes.unwrap() > 0);
        assert!(reading.memory_used_bytes.unwrap() > reading.rss_bytes.unwrap());
        assert!(reading.load_average_1m.unwrap() >= 0.0 && reading.network_bytes.is_some());
        assert_eq!(reader.thread_names().len(), reading.thread_cpu_ns.len());
        assert!(!reading.thread_cpu_ns.is_empty());
    }
}
