//! The TCP sockets of this machine and of its processes. Linux lists them, and reading them for the same user's
//! processes needs no root.

use std::collections::BTreeSet;
use std::fs::{read_dir, read_link};
use std::io;
use std::path::PathBuf;

use procfs_core::FromReadSI;
use procfs_core::net::{TcpNetEntries, TcpState};

use crate::process_use::SYSTEM;

/// A listener or one end of a connection, which some process has open.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: u16,
    /// The port of the other end, or 0 for a listener.
    pub(crate) remote: u16,
    pub(crate) inode: u64,
    pub(crate) is_established: bool,
}

/// Returns all open TCP sockets. The IPv6 table is included, because IPv6 sockets can carry IPv4 connections.
///
/// The kernel may omit a socket if others are closed while the table is being read.
pub(crate) fn tcp_sockets() -> Vec<Socket> {
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
    tables.iter().flat_map(|table| TcpNetEntries::from_file(table, &SYSTEM)).flat_map(open_sockets).collect()
}

fn open_sockets(table: TcpNetEntries) -> impl Iterator<Item = Socket> {
    table.0.into_iter().filter(|entry| entry.inode != 0).map(|entry| Socket {
        local: entry.local_address.port(),
        remote: entry.remote_address.port(),
        inode: entry.inode,
        is_established: entry.state == TcpState::Established,
    })
}

/// Returns the inodes of the sockets that listen on a port.
pub(crate) fn listeners_at(table: &[Socket], port: u16) -> BTreeSet<u64> {
    let listeners = table.iter().filter(|socket| (socket.local, socket.remote) == (port, 0));
    listeners.map(|socket| socket.inode).collect()
}

/// Returns the inodes of a process's sockets, or `None` if this process may not see them.
pub(crate) fn sockets_of(process: u32) -> Option<BTreeSet<u64>> {
    let inode = |target: &PathBuf| target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok();
    Some(files_of(process)?.iter().filter_map(inode).collect())
}

/// Returns the paths of a process's open files, or `None` if this process may not see them.
pub(crate) fn files_of(process: u32) -> Option<Vec<PathBuf>> {
    let is_denied = |error: &io::Error| error.kind() == io::ErrorKind::PermissionDenied;
    let files = read_dir(format!("/proc/{process}/fd"));
    if files.as_ref().is_err_and(is_denied) {
        return None;
    }
    let targets: Vec<_> = files.into_iter().flatten().flatten().map(|file| read_link(file.path())).collect();
    let may_see = !targets.iter().any(|target| target.as_ref().is_err_and(is_denied));
    may_see.then(|| targets.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_sockets_are_read_with_their_ports() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
            0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 111 1 0 100 0 0 10 0\n\
            1: 0100007F:D431 0100007F:1F90 01 00000000:00000000 00:00000000 00000000     0        0 222 1 0 20 4 30 10 -1\n\
            2: 0100007F:D432 0100007F:1F90 06 00000000:00000000 03:00000000 00000000     0        0 0 3 0\n";
        let listener = Socket { local: 0x1F90, remote: 0, inode: 111, is_established: false };
        let connection = Socket { local: 0xD431, remote: 0x1F90, inode: 222, is_established: true };
        let table = TcpNetEntries::from_read(table.as_bytes(), &SYSTEM).unwrap();
        assert_eq!(open_sockets(table).collect::<Vec<_>>(), [listener, connection]);
    }
}
