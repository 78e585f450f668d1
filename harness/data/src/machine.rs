//! The description of the machine, and the kernel's statistics for this process.

pub mod file_system;

use std::io::Write;
use std::path::Path;
use std::time::Instant;

use hdrhistogram::Histogram;
use sysinfo::{CpuRefreshKind, MemoryRefreshKind, RefreshKind, System};

use consensus_bench_load::machine::quota::{CpuQuota, memory_left_bytes};
pub use consensus_bench_load::machine::{
    CpuTimes, ThreadOwner, ThreadTimes, Threads, keep_to_cores_of, run_delay_ns,
};

use crate::results::{FsyncCalibration, Machine};

/// The number of flushes in one calibration.
const CALIBRATION_FLUSHES: u64 = 40;
/// Longer flushes are recorded as this duration.
const MAX_FLUSH_NS: u64 = 60_000_000_000;

/// Describes this machine.
pub fn describe() -> Machine {
    let parts = RefreshKind::nothing()
        .with_cpu(CpuRefreshKind::nothing())
        .with_memory(MemoryRefreshKind::nothing().with_ram());
    let system = System::new_with_specifics(parts);
    let unknown = || "unknown".to_string();
    let mut machine = Machine {
        fingerprint: String::new(),
        cpu_model: system.cpus().first().map_or_else(unknown, |cpu| cpu.brand().trim().to_string()),
        cores: system.cpus().len(),
        memory_bytes: system.total_memory(),
        os: System::long_os_version().unwrap_or_else(unknown),
        kernel: System::kernel_version().unwrap_or_else(unknown),
        rustc: consensus_bench_load::machine::COMPILER.to_string(),
    };
    if let Some(cores) = CpuQuota::of_this_process().cores() {
        apply_cpu_quota(&mut machine, cores);
    }
    machine.fingerprint = fingerprint(&machine);
    machine
}

/// Returns the memory still available to this process, within a container's limit and its own limits (`ulimit -v` and
/// `-d`).
pub fn free_memory_bytes() -> u64 {
    shared_memory_bytes().min(memory_under_rlimits())
}

/// Returns the memory still available to this process and its children together, within a container's or a service's limit.
pub fn shared_memory_bytes() -> u64 {
    let parts = RefreshKind::nothing().with_memory(MemoryRefreshKind::nothing().with_ram());
    System::new_with_specifics(parts).available_memory().min(memory_left_bytes().unwrap_or(u64::MAX))
}

/// Returns the memory that this process can still reserve without using it. Only its own limits (`ulimit -v` and `-d`)
/// apply.
pub fn reservable_memory_bytes() -> u64 {
    memory_under_rlimits()
}

/// Returns the memory that remains under this process's limits on address space and data.
#[cfg(target_os = "linux")]
fn memory_under_rlimits() -> u64 {
    use procfs_core::{FromRead, process::StatM};
    use rustix::process::{Resource, getrlimit};
    let (all, data) = StatM::from_file("/proc/self/statm").map_or((0, 0), |pages| (pages.size, pages.data));
    let left = |resource, pages: u64| {
        getrlimit(resource)
            .current
            .map_or(u64::MAX, |limit| limit.saturating_sub(pages * rustix::param::page_size() as u64))
    };
    left(Resource::As, all).min(left(Resource::Data, data))
}

#[cfg(not(target_os = "linux"))]
fn memory_under_rlimits() -> u64 {
    u64::MAX
}

/// Adjusts a machine's description for a CPU quota. A different quota counts as a different machine, with its own
/// numbers.
fn apply_cpu_quota(machine: &mut Machine, quota_cores: f64) {
    if quota_cores < machine.cores as f64 {
        machine.cpu_model += &format!(", limited to {} cores", (quota_cores * 1e3).round() / 1e3);
        machine.cores = quota_cores.ceil().max(1.0) as usize;
    }
}

/// Hashes the properties that affect wall-clock numbers with FNV-1a, as twelve hex digits.
fn fingerprint(machine: &Machine) -> String {
    short_digest(&format!("{}|{}|{}|{}", machine.cpu_model, machine.cores, machine.kernel, machine.rustc))
}

/// Returns a digest of twelve hex digits (the upper bits of FNV-1a).
pub fn short_digest(identity: &str) -> String {
    let digest = identity.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |digest, byte| {
        (digest ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    format!("{:012x}", digest >> 16)
}

/// Times small appends with `fdatasync` to a file without a name in `folder`.
pub fn calibrate_fsync(folder: &Path) -> std::io::Result<FsyncCalibration> {
    let mut file = tempfile::tempfile_in(folder)?;
    let mut times = Histogram::<u64>::new_with_bounds(1, MAX_FLUSH_NS, 3).map_err(std::io::Error::other)?;
    for _ in 0..CALIBRATION_FLUSHES {
        let started = Instant::now();
        file.write_all(&[0; 256])?;
        file.sync_data()?;
        times.saturating_record(started.elapsed().as_nanos() as u64);
    }
    Ok(FsyncCalibration {
        p50_ns: times.value_at_quantile(0.5),
        p99_ns: times.value_at_quantile(0.99),
        n: CALIBRATION_FLUSHES,
    })
}

/// Returns the number of this process's threads that are not ending, or 0 without `/proc`. A thread that was just joined is
/// still listed for a moment.
pub fn live_threads() -> usize {
    use procfs_core::FromRead;
    use procfs_core::process::{Stat, StatFlags};
    let is_live = |task: &std::fs::DirEntry| {
        Stat::from_file(task.path().join("stat"))
            .is_ok_and(|stat| stat.flags & StatFlags::PF_EXITING.bits() == 0)
    };
    std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten().filter(is_live).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machine_is_the_same_each_time_and_knows_its_cores() {
        let machine = describe();
        assert_eq!(machine, describe());
        assert!(machine.cores > 0 && machine.fingerprint.len() == 12);
    }

    #[test]
    fn cpu_quota_changes_the_fingerprint_only_if_it_limits() {
        let whole = Machine { cores: 64, cpu_model: "EPYC".into(), ..describe() };
        let limited = |quota| {
            let mut machine = whole.clone();
            apply_cpu_quota(&mut machine, quota);
            machine
        };
        assert_eq!(limited(64.0), whole);
        let few = limited(2.5);
        assert_eq!((few.cpu_model.as_str(), few.cores), ("EPYC, limited to 2.5 cores", 3));
        assert_eq!(limited(0.2).cores, 1);
        assert_ne!(fingerprint(&few), fingerprint(&limited(3.0)));
        assert_ne!(fingerprint(&few), fingerprint(&whole));
    }

    #[test]
    fn fsync_calibration_measures_flushes_and_leaves_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let fsync = calibrate_fsync(folder.path()).unwrap();
        // A system call alone takes longer than this.
        assert!(fsync.p50_ns > 50 && fsync.p99_ns >= fsync.p50_ns && fsync.n == CALIBRATION_FLUSHES);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
