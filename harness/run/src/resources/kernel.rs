//! Reads from Linux's `/proc` what sysinfo has no counter for: the busy time of the machine, the time and the run delay of each
//! thread, pressure, and the traffic of this process's network namespace.

use consensus_bench_data::machine::Threads;
use consensus_bench_load::machine::CoreTicks;
use consensus_bench_load::machine::proc_file::ProcFile;

use super::reading::{CoreTime, SystemReading};

/// A reader that keeps its files open.
pub(super) struct KernelReader {
    machine_stat: Option<ProcFile>,
    process_stat: Option<ProcFile>,
    interfaces: Option<ProcFile>,
    pressure: [Option<ProcFile>; 3],
    threads: Threads,
}

impl KernelReader {
    /// Opens the files that exist.
    pub(super) fn new() -> Self {
        KernelReader {
            machine_stat: ProcFile::open("/proc/stat"),
            process_stat: ProcFile::open("/proc/self/stat"),
            interfaces: ProcFile::open("/proc/self/net/dev"),
            pressure: ["cpu", "io", "memory"].map(|what| ProcFile::open(format!("/proc/pressure/{what}"))),
            threads: Threads::default(),
        }
    }

    /// Adds the kernel's counters to a reading.
    pub(super) fn complete(&mut self, reading: SystemReading) -> SystemReading {
        let threads = self.threads.read(read_and_parse(&mut self.process_stat, number_of_threads));
        SystemReading {
            machine_cpu: read_and_parse(&mut self.machine_stat, machine_stat),
            thread_cpu_ns: threads.iter().map(|thread| thread.cpu_ns).collect(),
            run_delay_ns: (!threads.is_empty())
                .then(|| threads.iter().map(|thread| thread.run_delay_ns).sum()),
            network_bytes: read_and_parse(&mut self.interfaces, traffic_bytes),
            pressure_us: self.pressure.each_mut().map(|file| read_and_parse(file, pressure_some)),
            ..reading
        }
    }

    /// Returns the thread names, in the order of [`SystemReading::thread_cpu_ns`].
    pub(super) fn thread_names(&self) -> Vec<String> {
        self.threads.names().map(str::to_string).collect()
    }
}

/// Returns the resident bytes of this process that no file backs. The others are mostly the program's code, of which each
/// protocol touches a part.
pub(super) fn anonymous_bytes() -> Option<u64> {
    read_and_parse(&mut ProcFile::open("/proc/self/smaps_rollup"), |text| {
        let kib = text.split_once("\nAnonymous:")?.1.split_ascii_whitespace().next()?;
        Some(kib.parse::<u64>().ok()? * 1024)
    })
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

fn number_of_threads(process_stat: &str) -> Option<usize> {
    // The name in parentheses may contain anything, even spaces and parentheses. After it, the state is field 3 of
    // proc(5).
    process_stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(20 - 3)?.parse().ok()
}

/// Parses the bytes that all interfaces have received and sent. Two lines of headings precede those of the interfaces.
fn traffic_bytes(text: &str) -> Option<u64> {
    let mut sum = None;
    for line in text.lines().skip(2) {
        let mut counters = line.split_once(':')?.1.split_ascii_whitespace();
        let received: u64 = counters.next()?.parse().ok()?;
        let sent: u64 = counters.nth(7)?.parse().ok()?;
        sum = Some(received.wrapping_add(sent).wrapping_add(sum.unwrap_or(0)));
    }
    sum
}

/// Parses the microseconds in which at least one task waited.
fn pressure_some(text: &str) -> Option<u64> {
    let some = text.lines().find(|line| line.starts_with("some "))?;
    some.rsplit_once("total=")?.1.parse().ok()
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
        assert_eq!(number_of_threads(stat), Some(7));

        let interfaces = "Inter-| Receive\n face |bytes\n    lo: 100 1 0 0 0 0 0 0 100 1 0 0 0 0 0 0\n\
                          eth0:7000 2 0 0 0 0 0 9 30 3 0 0 0 0 0 0\n";
        assert_eq!(traffic_bytes(interfaces), Some(7_230));

        let pressure = "some avg10=2.82 avg60=0.62 avg300=0.97 total=883780245\nfull avg10=0.00 total=0\n";
        assert_eq!(pressure_some(pressure), Some(883_780_245));
    }

    #[test]
    fn truncated_or_malformed_text_gives_no_value() {
        for text in ["", "cpu 1 2 3", "cpu  a b c d e f g h", "1 (x) R 2", "a b", "h\nh\nlo 5"] {
            assert!(machine_stat(text).is_none() && traffic_bytes(text).is_none(), "{text}");
            assert_eq!((number_of_threads(text), pressure_some(text)), (None, None), "{text}");
        }
    }
}
