//! Chooses folders for logs. A flush has to reach a disk, but the default temporary folder is in memory on many
//! systems.

use std::io;
use std::path::Path;

use consensus_bench_owned::Temporary;

/// The folder of Linux for shared memory.
pub const SHARED_MEMORY: &str = "/dev/shm";

/// Returns the name of the in-memory file system that holds `folder`, or `None` if the folder is on a disk or the
/// system does not report it.
pub fn in_memory(folder: &Path) -> Option<&'static str> {
    #[cfg(target_os = "linux")]
    {
        // linux/magic.h.
        const MAGIC_NUMBERS: [(u64, &str); 2] = [(0x0102_1994, "tmpfs"), (0x8584_58f6, "ramfs")];
        // The width of the number depends on the processor, and the upper half is never used.
        let magic = rustix::fs::statfs(folder).ok()?.f_type as u64 & 0xffff_ffff;
        MAGIC_NUMBERS.iter().find(|(known, _)| *known == magic).map(|(_, name)| *name)
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = folder;
        None
    }
}

/// Returns the free space of the file system that holds `folder`, or `None` if the system does not report it.
pub fn free_bytes(folder: &Path) -> Option<u64> {
    let found = rustix::fs::statvfs(folder).ok()?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Returns a temporary folder whose flushes cost nothing, or `None` where no such file system has room for logs.
pub fn folder_in_memory() -> Option<Temporary> {
    const MIN_FREE_BYTES: u64 = 512 << 20;
    let shared = Path::new(SHARED_MEMORY);
    (in_memory(shared).is_some() && free_bytes(shared)? >= MIN_FREE_BYTES)
        .then(|| Temporary::folder_in(shared).ok())?
}

/// Creates a temporary folder for logs. If the default temporary folder is in memory, it is created next to this
/// program.
pub fn log_folder() -> io::Result<Temporary> {
    let usual = Temporary::folder()?;
    if in_memory(usual.path()).is_none() {
        return Ok(usual);
    }
    let program = std::env::current_exe()?;
    let beside = program.parent().and_then(|folder| Temporary::folder_in(folder).ok());
    Ok(beside.unwrap_or(usual))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_in_memory_is_known_by_its_name() {
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
        let mut found = mounts.lines().filter_map(|line| {
            let mut parts = line.split(' ').skip(1);
            Some((parts.next()?, parts.next()?))
        });
        if let Some((folder, _)) = found.find(|(_, kind)| *kind == "tmpfs") {
            assert_eq!(in_memory(Path::new(folder)), Some("tmpfs"), "{folder}");
        }
        assert_eq!(in_memory(Path::new("/proc")), None);
        assert_eq!(in_memory(Path::new("/no such folder")), None);
        assert!(log_folder().unwrap().path().is_dir());
    }
}
