//! Finds free ports.

use std::io;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use serde::{Deserialize, Serialize};
use tokio::net::TcpSocket;

/// The ports to choose from. They are below Linux's ephemeral ports, so that no outgoing connection takes one while a
/// node is down.
const PORT_RANGE: Range<u16> = 15_000..30_000;

/// The offset at which this process's next search starts, with a margin for ports that were in use. Ports that were
/// handed out earlier may not be bound yet.
static NEXT_OFFSET: AtomicU32 = AtomicU32::new(0);

/// One of several equal parts of the port range. Each host of a cluster has its own part, so a port identifies a node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct PortPartition {
    index: usize,
    of: usize,
}

impl PortPartition {
    pub(crate) fn new(index: usize, of: usize) -> Self {
        PortPartition { index, of }
    }

    fn range(self) -> Range<u16> {
        let length = (PORT_RANGE.end - PORT_RANGE.start) as usize / self.of;
        let start = PORT_RANGE.start + (self.index * length) as u16;
        start..start + length as u16
    }
}

/// Returns `count` free ports. Each process starts its search at a different port.
pub(crate) fn find_free(count: usize, part: PortPartition) -> io::Result<Vec<u16>> {
    let range = part.range();
    let length = range.len() as u32;
    let search_offset = NEXT_OFFSET.fetch_add(3 * count as u32, Relaxed);
    let first = std::process::id().wrapping_mul(97).wrapping_add(search_offset) % length;
    let ports = (0..length).map(|offset| range.start + ((first + offset) % length) as u16);
    let found = take_free(ports, count);
    if found.len() < count {
        let why = format!("fewer than {count} free ports from {} to {}", range.start, range.end - 1);
        return Err(io::Error::new(io::ErrorKind::AddrInUse, why));
    }
    Ok(found)
}

/// Returns those of the given ports that are free.
pub(crate) fn filter_free(ports: Vec<u16>) -> Vec<u16> {
    let count = ports.len();
    take_free(ports.into_iter(), count)
}

fn take_free(ports: impl Iterator<Item = u16>, count: usize) -> Vec<u16> {
    // The probe does not listen: a child that another thread starts meanwhile would keep a listener open for a moment.
    let probe = |port: u16| {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, port).into())
    };
    ports.filter(|&port| probe(port).is_ok()).take(count).collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn ports_are_free_and_not_given_twice() {
        let mut ports = find_free(20, PortPartition::new(0, 1)).unwrap();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 20);
        assert!(
            find_free(20, PortPartition::new(0, 1)).unwrap().iter().all(|port| !ports.contains(port)),
            "they may not be in use yet"
        );
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, ports[0])).unwrap();
        assert!(
            !find_free(20, PortPartition::new(0, 1)).unwrap().contains(&taken.local_addr().unwrap().port())
        );
        // Exhaust only a small part of the range, because other tests need ports at the same time.
        assert!(find_free(20, PortPartition::new(0, 1_000)).is_err());
    }

    #[test]
    fn parts_have_no_port_in_common() {
        let parts: Vec<Range<u16>> = (0..4).map(|index| PortPartition::new(index, 4).range()).collect();
        assert!(parts.windows(2).all(|pair| pair[0].end == pair[1].start && !pair[0].is_empty()));
        assert_eq!((parts[0].start, parts[3].end), (PORT_RANGE.start, PORT_RANGE.end));
        let ports = find_free(5, PortPartition::new(2, 4)).unwrap();
        assert!(ports.iter().all(|port| parts[2].contains(port)));
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, ports[0])).unwrap();
        assert_eq!(filter_free(ports.clone()), ports[1..]);
        drop(taken);
    }
}
