//! The quotas of CPU time and memory of the container or service that this process runs in. Linux keeps them in control
//! groups. Groups are nested, and the limits of all enclosing groups apply.

use std::path::{Component, Path, PathBuf};

use procfs_core::process::MountInfo;
use procfs_core::{FromRead, ProcessCGroups};

use serde::{Deserialize, Serialize};

/// The control groups that may limit the CPU time of a process, innermost first.
#[derive(Clone, Debug, Default)]
pub struct CpuQuota {
    groups: Vec<PathBuf>,
}

/// Counts of a quota's periods, which usually last 100 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Periods {
    /// The number of periods in which the group ran.
    pub all: u64,
    /// The number of periods in which the group exhausted its quota and had to wait for the next period.
    pub throttled: u64,
}

impl CpuQuota {
    /// Returns the quota of this process. It has no limit if the system has no control groups.
    pub fn of_this_process() -> Self {
        CpuQuota { groups: own_groups("cpu") }
    }

    /// Returns the number of cores that this process may keep busy, or `None` if there is no limit.
    pub fn cores(&self) -> Option<f64> {
        self.groups.iter().filter_map(|group| read_core_limit(group)).min_by(f64::total_cmp)
    }

    /// Returns each group's period counts so far.
    pub(super) fn periods(&self) -> Vec<Periods> {
        self.groups.iter().map(|group| read_periods(group).unwrap_or_default()).collect()
    }
}

impl Periods {
    /// Returns the share of periods in which the quota was exhausted, or `None` if it never was.
    pub fn throttled_share(self) -> Option<f64> {
        (self.throttled > 0).then(|| (self.throttled as f64 / self.all.max(self.throttled) as f64).min(1.0))
    }

    /// Returns whichever counts have the larger share of throttled periods.
    pub fn worse(self, other: Periods) -> Periods {
        if other.throttled_share() > self.throttled_share() { other } else { self }
    }

    pub(super) fn since(self, earlier: Periods) -> Periods {
        Periods {
            all: self.all.saturating_sub(earlier.all),
            throttled: self.throttled.saturating_sub(earlier.throttled),
        }
    }
}

/// Returns the memory that the control groups of this process still allow, or `None` if they set no limit.
pub fn memory_left_bytes() -> Option<u64> {
    own_groups("memory").iter().filter_map(|group| read_memory_left(group)).min()
}

fn own_groups(controller: &str) -> Vec<PathBuf> {
    let read = |file| std::fs::read_to_string(Path::new("/proc/self").join(file)).unwrap_or_default();
    cgroup_folders(controller, &read("cgroup"), &read("mountinfo"))
}

/// Returns the folders of the groups that contain a process, given `/proc/PID/cgroup` and `/proc/PID/mountinfo`.
/// Version 1 has a hierarchy for each kind of limit, version 2 has a single hierarchy, and a system may have both.
fn cgroup_folders(controller: &str, of_process: &str, mounts: &str) -> Vec<PathBuf> {
    let mounts: Vec<_> = mounts.lines().flat_map(MountInfo::from_line).collect();
    let mut groups = Vec::new();
    for group in ProcessCGroups::from_read(of_process.as_bytes()).into_iter().flatten() {
        let is_its_hierarchy = |mount: &&MountInfo| match &*mount.fs_type {
            "cgroup" => {
                group.controllers.iter().any(|kind| kind == controller)
                    && mount.super_options.contains_key(controller)
            }
            "cgroup2" => group.controllers.is_empty(),
            _ => false,
        };
        let Some(MountInfo { root, mount_point, .. }) = mounts.iter().find(is_its_hierarchy) else {
            continue;
        };
        // A container sees its own group as the root, whatever prefix the path has.
        let below = Path::new(&group.pathname).strip_prefix(root).ok();
        let below = below.filter(|below| !below.components().any(|part| part == Component::ParentDir));
        let own: PathBuf = mount_point.join(below.unwrap_or(Path::new(""))).components().collect();
        groups.extend(own.ancestors().take_while(|group| group.starts_with(mount_point)).map(PathBuf::from));
    }
    groups
}

/// Returns the number of cores that a group may keep busy, or `None` if the group itself has no limit.
fn read_core_limit(group: &Path) -> Option<f64> {
    let read = |file: &str| std::fs::read_to_string(group.join(file)).ok();
    let (quota, period) = match read("cpu.max") {
        Some(both) => {
            both.trim().split_once(' ').map(|(quota, period)| (quota.to_string(), period.to_string()))?
        }
        None => (read("cpu.cfs_quota_us")?, read("cpu.cfs_period_us")?),
    };
    // Without a limit, version 2 reports `max` and version 1 reports a negative number.
    let (quota, period): (f64, f64) = (quota.trim().parse().ok()?, period.trim().parse().ok()?);
    (quota > 0.0 && period > 0.0).then_some(quota / period)
}

fn read_periods(group: &Path) -> Option<Periods> {
    let text = std::fs::read_to_string(group.join("cpu.stat")).ok()?;
    Some(Periods { all: statistic(&text, "nr_periods")?, throttled: statistic(&text, "nr_throttled")? })
}

/// Returns the memory that a group still allows, or `None` if the group itself has no limit.
fn read_memory_left(group: &Path) -> Option<u64> {
    let read = |file: &str| std::fs::read_to_string(group.join(file)).ok();
    let limit: u64 = read("memory.max").or_else(|| read("memory.limit_in_bytes"))?.trim().parse().ok()?;
    // A group's usage includes the page cache, which can be reclaimed, so only its anonymous memory is subtracted.
    let text = read("memory.stat").unwrap_or_default();
    let used = statistic(&text, "anon").or_else(|| statistic(&text, "total_rss"));
    Some(limit.saturating_sub(used.unwrap_or(0)))
}

fn statistic(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?.trim().parse().ok()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A folder that imitates a control group.
    pub(crate) struct FakeGroup(tempfile::TempDir);

    impl FakeGroup {
        pub(crate) fn new(files: &[(&str, &str)]) -> Self {
            let group = FakeGroup(tempfile::tempdir().unwrap());
            files.iter().for_each(|(name, text)| group.write(name, text));
            group
        }

        pub(crate) fn write(&self, name: &str, text: &str) {
            std::fs::write(self.0.path().join(name), text).unwrap();
        }

        pub(crate) fn quota(&self) -> CpuQuota {
            CpuQuota { groups: vec![self.0.path().into()] }
        }
    }

    #[test]
    fn smallest_quota_of_both_cgroup_versions_applies() {
        let of = |files: &[(&str, &str)]| FakeGroup::new(files);
        let second = of(&[("cpu.max", "20000 100000\n")]);
        let first = of(&[("cpu.cfs_quota_us", "150000\n"), ("cpu.cfs_period_us", "100000\n")]);
        assert_eq!((second.quota().cores(), first.quota().cores()), (Some(0.2), Some(1.5)));
        let both = CpuQuota { groups: [first.quota().groups, second.quota().groups].concat() };
        assert_eq!(both.cores(), Some(0.2));
        let free = of(&[("cpu.max", "max 100000\n")]);
        let free_too = of(&[("cpu.cfs_quota_us", "-1\n"), ("cpu.cfs_period_us", "100000\n")]);
        assert_eq!(
            (free.quota().cores(), free_too.quota().cores(), of(&[]).quota().cores()),
            (None, None, None)
        );
    }

    #[test]
    fn throttled_periods_are_counted_in_both_versions() {
        let group = FakeGroup::new(&[("cpu.stat", "nr_periods 40\nnr_throttled 10\nthrottled_time 77\n")]);
        assert_eq!(group.quota().periods(), [Periods { all: 40, throttled: 10 }]);
        group.write(
            "cpu.stat",
            "usage_usec 9\nuser_usec 5\nnr_periods 60\nnr_throttled 15\nthrottled_usec 8\n",
        );
        let later = group.quota().periods()[0];
        assert_eq!(later.since(Periods { all: 40, throttled: 10 }).throttled_share(), Some(0.25));
        // A hierarchy without CPU limits reports only the usage.
        group.write("cpu.stat", "usage_usec 9\n");
        assert_eq!(group.quota().periods()[0].throttled_share(), None);
    }

    #[test]
    fn memory_is_limited_by_the_own_group_in_both_versions() {
        let left = |files: &[(&str, &str)]| read_memory_left(FakeGroup::new(files).0.path());
        assert_eq!(left(&[("memory.max", "900\n"), ("memory.stat", "anon 200\nfile 600\n")]), Some(700));
        assert_eq!(
            left(&[("memory.limit_in_bytes", "900\n"), ("memory.stat", "total_rss 300\n")]),
            Some(600)
        );
        assert_eq!(left(&[("memory.max", "max\n")]), None);
        let mount = "40 36 0:36 / /groups rw - cgroup cgroup rw,memory\n";
        let groups = cgroup_folders("memory", "4:memory:/service\n1:cpu:/other\n", mount);
        assert_eq!(groups, ["/groups/service", "/groups"].map(PathBuf::from));
    }

    const HOST: &str = "\
24 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw
30 24 0:26 / /sys/fs/cgroup ro - tmpfs tmpfs ro,mode=755
33 30 0:29 / /sys/fs/cgroup/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct
34 30 0:30 / /sys/fs/cgroup/cpuset rw shared:10 - cgroup cgroup rw,cpuset
35 30 0:31 / /sys/fs/cgroup/unified rw shared:11 - cgroup2 cgroup2 rw,nsdelegate
";

    fn folder_names(of_process: &str, mounts: &str) -> Vec<String> {
        cgroup_folders("cpu", of_process, mounts).iter().map(|group| group.display().to_string()).collect()
    }

    #[test]
    fn groups_are_listed_innermost_first() {
        let v1 = "5:cpuset:/elsewhere\n4:cpu,cpuacct:/pods/one\n1:name=systemd:/x\n0::/\n";
        let cpu = "/sys/fs/cgroup/cpu,cpuacct";
        let expected =
            [format!("{cpu}/pods/one"), format!("{cpu}/pods"), cpu.into(), "/sys/fs/cgroup/unified".into()];
        assert_eq!(folder_names(v1, HOST), expected);
        let v2 = "29 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n";
        assert_eq!(folder_names("0::/user.slice\n", v2), ["/sys/fs/cgroup/user.slice", "/sys/fs/cgroup"]);
    }

    #[test]
    fn container_group_is_the_mount_point() {
        let named = "33 30 0:29 /docker/4f /sys/fs/cgroup/cpu ro - cgroup cgroup rw,cpu\n";
        assert_eq!(folder_names("4:cpu:/docker/4f\n", named), ["/sys/fs/cgroup/cpu"]);
        assert_eq!(
            folder_names("4:cpu:/docker/4f/inner\n", named),
            ["/sys/fs/cgroup/cpu/inner", "/sys/fs/cgroup/cpu"]
        );
        let private = "29 24 0:26 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n";
        assert_eq!(folder_names("0::/\n", private), ["/sys/fs/cgroup"]);
        // The process was moved to a group outside its namespace.
        assert_eq!(folder_names("0::/../other\n", private), ["/sys/fs/cgroup"]);
        assert_eq!(folder_names("0::/\n", ""), [""; 0]);
    }
}
