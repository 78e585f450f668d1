//! The resource use and the bottlenecks of a run.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The resource samples of a run, and the bottlenecks that they indicate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ResourceUse {
    /// One sample for each sampling interval, over all phases.
    pub samples: Vec<ResourceSample>,
    /// The bottlenecks of the measured phase, the most severe first; empty if no rule found one.
    #[serde(default)]
    pub bottlenecks: Vec<Bottleneck>,
    /// The measure of memory that `memory_growth_bytes_per_s` was computed from; none without that metric.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_growth_of: Option<MemoryLevel>,
}

/// The measure of memory from which a growth rate was computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemoryLevel {
    /// Allocated heap bytes. This is the better measure, because it falls when memory is freed.
    Heap,
    /// Resident memory of the process, which may include freed memory that the allocator keeps.
    Rss,
}

/// The resource use in one sampling interval. Rates and shares are averages over the interval, and levels are read at
/// its end. A value is missing if the system does not report it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ResourceSample {
    /// The end of the interval, in seconds since the sampler's epoch.
    pub at_s: f64,
    /// The length of the interval in seconds.
    pub interval_s: f64,
    /// The utilisation of all the machine's cores, including other programs, from 0 to 1. Linux counts it in steps of
    /// 10 ms for each core, so one sample is coarse.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_machine: Option<f64>,
    /// The CPU time of this process divided by elapsed time: 1.3 means that 1.3 cores were busy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_process: Option<f64>,
    /// CPU time divided by elapsed time, summed by thread name; empty if the system does not report it. A few
    /// milliseconds of a running thread may appear in the next sample.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cpu_threads: BTreeMap<String, f64>,
    /// The time that runnable threads of this process waited for a core, divided by elapsed time. It can exceed 1 if
    /// several threads wait at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_delay: Option<f64>,
    /// The machine's load average: the number of running or waiting threads, averaged over about a minute. That is
    /// longer than most phases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_average_1m: Option<f64>,
    /// Memory of the machine in use, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_used_bytes: Option<u64>,
    /// Resident memory of this process, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rss_bytes: Option<u64>,
    /// The bytes that this process has allocated and not freed; none unless its allocator counts them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heap_live_bytes: Option<u64>,
    /// Bytes per second received and sent on all interfaces of the network namespace, including by other programs.
    /// Loopback bytes count twice, and messages over channels do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub os_network_bytes_per_s: Option<f64>,
    /// Bytes per second that all replicas sent each other, messages of every kind.
    pub transport_bytes_per_s: f64,
    /// Messages per second that all replicas sent each other.
    pub transport_messages_per_s: f64,
    /// Bytes per second that all replicas wrote to their logs.
    pub log_bytes_per_s: f64,
    /// Flushes to stable storage per second of all replicas.
    pub syncs_per_s: f64,
    /// Bytes per second that this process caused to be written to storage. It is always 0 on an in-memory file system
    /// (tmpfs).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_write_bytes_per_s: Option<f64>,
    /// Share of time in which some runnable task of the machine waited for a core.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pressure_cpu: Option<f64>,
    /// Share of time in which some task of the machine waited for storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pressure_io: Option<f64>,
    /// Share of time in which some task of the machine waited for memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pressure_memory: Option<f64>,
}

/// A resource that limited a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Bottleneck {
    /// The limiting resource.
    pub resource: Resource,
    /// The severity of the bottleneck.
    pub severity: Severity,
    /// The measured value.
    pub value: f64,
    /// The threshold that the value had to exceed (for the generator: fall below) to count as a bottleneck.
    pub threshold: f64,
    /// The unit of the value and the threshold.
    pub unit: String,
    /// A description of the observation and its meaning.
    pub evidence: String,
    /// The rule that found the bottleneck. Each rule has a page that explains it. Empty in older results.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rule: String,
    /// The share (0 to 1) of the throughput, response time or cost that the bottleneck accounts for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub impact: Option<f64>,
}

/// A resource that can limit a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    /// Cores of the machine.
    Cpu,
    /// The one thread that runs all replicas.
    ClusterThread,
    /// Memory, which would run out in a long run.
    Memory,
    /// Links between replicas: their delay, or their bandwidth.
    Network,
    /// Flushes to stable storage.
    Fsync,
    /// The run queue: runnable threads had to wait for a core.
    RunQueue,
    /// The load generator, rather than the system under test.
    Generator,
    /// The system as a whole, if no specific resource is known.
    System,
}

/// The severity of a bottleneck, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The bottleneck is worth knowing about.
    Low,
    /// The bottleneck affects the numbers.
    Medium,
    /// The numbers depend more on the bottleneck than on the protocol.
    High,
}

impl Resource {
    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Cpu => "cpu",
            Resource::ClusterThread => "cluster thread",
            Resource::Memory => "memory",
            Resource::Network => "network",
            Resource::Fsync => "fsync",
            Resource::RunQueue => "run queue",
            Resource::Generator => "generator",
            Resource::System => "system",
        }
    }
}

impl Severity {
    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Low => "low",
            Severity::Medium => "medium",
            Severity::High => "high",
        }
    }
}
