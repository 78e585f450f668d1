//! The resource usage of replicas that are separate processes.

use std::collections::BTreeMap;

use protocol_core::{HostUse, ProcessUse, ReplicaId};

use super::reading::SystemReading;

/// The prefix that marks a host's busy time in the list of thread times.
pub(super) const HOST_PREFIX: &str = "host ";

/// The usage of all processes seen so far. Processes that have ended are kept, so that counters never decrease.
#[derive(Debug, Default)]
pub(super) struct ProcessTracker {
    seen: BTreeMap<(ReplicaId, u32), ProcessUse>,
    /// The number of replicas in the first reading. A cluster starts with all its replicas.
    replicas: usize,
    /// Whether the cluster has processes that cannot be observed.
    is_hidden: bool,
    /// The busy time of the cores of each other host.
    hosts: BTreeMap<String, u64>,
}

impl ProcessTracker {
    /// Replaces this process's usage in `reading` with the usage of `processes`. Does nothing for a cluster without
    /// processes.
    pub(super) fn read(&mut self, processes: &[ProcessUse], hosts: &[HostUse], reading: &mut SystemReading) {
        if processes.iter().any(|one| one.process == 0) {
            // The processes cannot be observed, and this process's usage does not represent them.
            self.is_hidden = true;
            reading.process_cpu_ns = None;
            reading.rss_bytes = None;
            reading.storage_write_bytes = None;
            reading.network_bytes = None;
            return;
        }
        if self.seen.is_empty() {
            let Some(last) = processes.iter().map(|one| one.replica.index()).max() else { return };
            self.replicas = last + 1;
            self.hosts = hosts.iter().map(|host| (host.name.clone(), host.busy_ns)).collect();
        }
        // A host that did not answer this time keeps its previous count.
        for host in hosts {
            if let Some(busy_ns) = self.hosts.get_mut(&host.name) {
                *busy_ns = host.busy_ns;
            }
        }
        // Processes that have ended use no memory.
        self.seen.values_mut().for_each(|times| times.resident_bytes = 0);
        self.seen.extend(processes.iter().map(|&one| ((one.replica, one.process), one)));
        let sum = |of: fn(&ProcessUse) -> u64| Some(self.seen.values().map(of).sum());
        reading.process_cpu_ns = sum(|times| times.cpu_ns);
        reading.rss_bytes = sum(|times| times.resident_bytes);
        // A process whose writes are unknown reports none.
        reading.storage_write_bytes = sum(|times| times.stored_bytes).filter(|&bytes| bytes > 0);
        // The traffic between other hosts does not pass this one.
        reading.network_bytes = reading.network_bytes.filter(|_| self.hosts.is_empty());
        let of_replica = |index| {
            let own = self.seen.iter().filter(move |((replica, _), _)| replica.index() == index);
            own.map(|(_, times)| times.cpu_ns).sum()
        };
        let all = (0..self.replicas).map(of_replica).chain(self.hosts.values().copied());
        reading.thread_cpu_ns.splice(0..0, all);
    }

    /// Returns whether the cluster has separate processes.
    pub(super) fn has_processes(&self) -> bool {
        self.replicas > 0 || self.is_hidden
    }

    /// Returns the names of the replicas and hosts, whose CPU times precede those of the threads.
    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        let hosts = self.hosts.keys().map(|name| format!("{HOST_PREFIX}{name}"));
        (0..self.replicas).map(|index| format!("node {index}")).chain(hosts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_of_external_processes_is_unknown() {
        let mut own =
            SystemReading { rss_bytes: Some(5), process_cpu_ns: Some(7), ..SystemReading::default() };
        let elsewhere =
            ProcessUse { replica: ReplicaId(0), process: 0, cpu_ns: 0, resident_bytes: 0, stored_bytes: 0 };
        let mut tracker = ProcessTracker::default();
        tracker.read(&[elsewhere], &[], &mut own);
        assert!(tracker.has_processes(), "the heap of this process is not theirs");
        assert_eq!((own.rss_bytes, own.process_cpu_ns), (None, None));
    }

    #[test]
    fn ended_process_keeps_its_cpu_time_but_not_its_memory() {
        let mut servers = ProcessTracker::default();
        let mut own = SystemReading { rss_bytes: Some(5), ..SystemReading::default() };
        servers.read(&[], &[], &mut own);
        assert_eq!((own.rss_bytes, servers.names().count()), (Some(5), 0), "no cluster of servers");

        let this = ProcessUse {
            replica: ReplicaId(1),
            process: 7,
            cpu_ns: 100,
            resident_bytes: 4_096,
            stored_bytes: 0,
        };
        let host = |busy_ns| HostUse { name: "a".into(), busy_ns };
        let mut first =
            SystemReading { thread_cpu_ns: vec![7], network_bytes: Some(9), ..SystemReading::default() };
        servers.read(&[this], &[host(50)], &mut first);
        assert_eq!((first.rss_bytes, &first.thread_cpu_ns[..]), (Some(4_096), &[0, 100, 50, 7][..]));
        assert_eq!((first.network_bytes, first.storage_write_bytes), (None, None));
        assert_eq!(servers.names().collect::<Vec<_>>(), ["node 0", "node 1", "host a"]);

        let mut after = SystemReading::default();
        servers.read(&[], &[], &mut after);
        assert_eq!(after.thread_cpu_ns, [0, 100, 50], "a host that does not answer keeps its count");
        assert_eq!((after.rss_bytes, after.process_cpu_ns), (Some(0), Some(100)));
    }
}
