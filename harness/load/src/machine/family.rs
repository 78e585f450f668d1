//! The CPU time of other processes, with that of their descendants.

use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::time::{Duration, Instant};

/// The shortest time between two searches. A search reads a file for each thread.
const SEARCH_INTERVAL: Duration = Duration::from_millis(20);

/// A clock of the CPU time that some processes and their descendants use. It is cheap enough to be read every
/// millisecond, because it finds new descendants only when it is asked to `search`.
#[derive(Clone, Debug)]
pub struct FamilyClock {
    roots: Vec<u32>,
    /// The last reading of each living process.
    readings_ns: BTreeMap<u32, u64>,
    total_ns: u64,
    searched: Instant,
    /// The id that the kernel had given out last, at that search.
    newest_process: Option<u32>,
}

impl FamilyClock {
    /// Creates the clock of these processes, or returns `None` if the system does not list descendants. This process
    /// itself never counts.
    pub fn of(roots: Vec<u32>) -> Option<FamilyClock> {
        std::fs::metadata("/proc/thread-self/children").ok()?;
        let mut clock = FamilyClock {
            roots,
            readings_ns: BTreeMap::new(),
            total_ns: 0,
            searched: Instant::now(),
            newest_process: newest_process(),
        };
        clock.add_members();
        Some(clock)
    }

    /// Returns the CPU time so far. It never decreases, and a process that was just found adds all its time.
    pub(super) fn cpu_ns(&mut self) -> u64 {
        self.readings_ns.retain(|&process, before_ns| {
            let Some(now_ns) = process_clock_ns(process) else { return false };
            self.total_ns += now_ns.saturating_sub(*before_ns);
            *before_ns = now_ns;
            true
        });
        self.total_ns
    }

    /// Looks for new descendants, unless it has just done so or no process was started since.
    pub(super) fn search(&mut self) {
        if self.searched.elapsed() < SEARCH_INTERVAL {
            return;
        }
        let newest = newest_process();
        if newest.is_none() || newest != self.newest_process {
            self.add_members();
            self.newest_process = newest;
            self.searched = Instant::now();
        }
    }

    fn add_members(&mut self) {
        for process in self.roots.iter().flat_map(|&root| family_of(root)) {
            if process != std::process::id() {
                self.readings_ns.entry(process).or_insert(0);
            }
        }
    }
}

/// Returns a process and its descendants.
pub(super) fn family_of(root: u32) -> Vec<u32> {
    let mut family = vec![root];
    let mut next = 0;
    while let Some(&process) = family.get(next) {
        for thread in read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
            let children = read_to_string(thread.path().join("children")).unwrap_or_default();
            family.extend(children.split_ascii_whitespace().filter_map(|child| child.parse::<u32>().ok()));
        }
        next += 1;
    }
    family
}

fn newest_process() -> Option<u32> {
    read_to_string("/proc/loadavg").ok()?.split_ascii_whitespace().next_back()?.parse().ok()
}

#[cfg(target_os = "linux")]
fn process_clock_ns(process: u32) -> Option<u64> {
    super::clock_ns(nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(process.cast_signed())).ok()?)
}

#[cfg(not(target_os = "linux"))]
fn process_clock_ns(_process: u32) -> Option<u64> {
    None
}

#[cfg(test)]
#[cfg(target_os = "linux")]
pub(super) mod tests {
    use std::io::{Read, Write};
    use std::process::{Child, Command, Stdio};

    use super::*;

    /// A shell that starts a worker on request. The worker uses a second of CPU time, and stays.
    pub(in crate::machine) struct Parent(Child);

    impl Parent {
        pub(in crate::machine) fn start() -> Parent {
            let worker =
                "trap over=1 XCPU; ulimit -S -t 1; while [ -z \"$over\" ]; do :; done; echo; read line";
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("read line; sh -c '{worker}'; true")]);
            Parent(shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
        }

        pub(in crate::machine) fn id(&self) -> u32 {
            self.0.id()
        }

        pub(in crate::machine) fn work(&mut self) {
            self.0.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
            self.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        }
    }

    impl Drop for Parent {
        fn drop(&mut self) {
            self.0.wait().unwrap();
        }
    }

    #[test]
    fn a_later_descendant_counts_once_it_is_found_and_after_its_end() {
        let mut parent = Parent::start();
        let mut clock = FamilyClock::of(vec![parent.id()]).unwrap();
        parent.work();
        assert!(clock.cpu_ns() < 500_000_000);

        clock.search();
        assert!(clock.cpu_ns() > 900_000_000);

        drop(parent);
        assert!(clock.cpu_ns() > 900_000_000);
    }
}
