//! Measures the network and the disks of a cluster's hosts before any node runs on them.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol_core::{HostsMeasured, Span};

use super::{Host, HostAnswer, HostOrder, LinkMeasurement, unexpected_answer};

/// The number of round trips or flushes to time, unless they take longer than [`MAX_TOTAL_TIME`] in total.
const MAX_ROUNDS: usize = 30;
const MAX_TOTAL_TIME: Duration = Duration::from_millis(300);
/// The bandwidth probe sends `CHUNK_COUNT` chunks of this size.
const CHUNK_BYTES: usize = 64 * 1024;
const CHUNK_COUNT: usize = 64;
/// The timeout for connecting to the other side and for its answers.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Measures each host's disk and its link to the next host. Returns `None` for a single host.
pub(super) fn measure(hosts: &[(Arc<dyn Host>, SocketAddr)]) -> io::Result<Option<HostsMeasured>> {
    if hosts.len() < 2 {
        return Ok(None);
    }
    let links = measure_links(hosts)?;
    let mut trips: Vec<u64> = links.iter().map(|link| link.round_trip_ns).collect();
    let mut rates: Vec<u64> = links.iter().map(|link| link.bytes_per_s).collect();
    let mut flushes = Vec::new();
    for (host, _) in hosts {
        if let HostAnswer::Flush(ns) = host.request(HostOrder::Flush)? {
            flushes.push(ns);
        }
    }
    let spans = (Span::of(&mut trips), Span::of(&mut rates), Span::of(&mut flushes));
    let (Some(round_trip_ns), Some(bytes_per_s), Some(flush_ns)) = spans else { return Ok(None) };
    Ok(Some(HostsMeasured { round_trip_ns, bytes_per_s, flush_ns, links_by_kernel: false }))
}

/// Measures the link from each host to the next. A single host has no links.
pub(super) fn measure_links(hosts: &[(Arc<dyn Host>, SocketAddr)]) -> io::Result<Vec<LinkMeasurement>> {
    let mut links = Vec::new();
    for (index, (host, _)) in hosts.iter().enumerate().filter(|_| hosts.len() > 1) {
        let (next, address) = &hosts[(index + 1) % hosts.len()];
        next.execute(HostOrder::Echo(*address))?;
        match host.request(HostOrder::Probe(*address))? {
            HostAnswer::Link(link) => links.push(link),
            other => return Err(unexpected_answer(&other)),
        }
    }
    Ok(links)
}

/// Answers one [`probe`] on a separate thread.
pub(super) fn echo(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address)?;
    std::thread::spawn(move || -> io::Result<()> {
        let (mut stream, _) = listener.accept()?;
        // Release the port, because a replica will need it.
        drop(listener);
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
        // A zero byte is echoed at once. Any other byte is echoed after the bulk data that follows it has arrived.
        let mut kind = [0];
        let mut piece = vec![0; CHUNK_BYTES];
        loop {
            stream.read_exact(&mut kind)?;
            if kind[0] != 0 {
                for _ in 0..CHUNK_COUNT {
                    stream.read_exact(&mut piece)?;
                }
            }
            stream.write_all(&kind)?;
        }
    });
    Ok(())
}

/// Measures the median round-trip time to an [`echo`], and the bandwidth towards it.
pub(super) fn probe(address: SocketAddr) -> io::Result<LinkMeasurement> {
    let mut stream = TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    let mut answer = [0];
    let round_trip_ns = median_ns(|| {
        stream.write_all(&[0])?;
        stream.read_exact(&mut answer)
    })?;
    let started = Instant::now();
    let piece = vec![0; CHUNK_BYTES];
    stream.write_all(&[1])?;
    for _ in 0..CHUNK_COUNT {
        stream.write_all(&piece)?;
    }
    stream.read_exact(&mut answer)?;
    let sending_s = started.elapsed().saturating_sub(Duration::from_nanos(round_trip_ns)).as_secs_f64();
    let bytes_per_s = ((CHUNK_BYTES * CHUNK_COUNT) as f64 / sending_s.max(1e-9)) as u64;
    Ok(LinkMeasurement { round_trip_ns, bytes_per_s })
}

/// Measures the median latency of a small write and flush in a folder, in nanoseconds.
pub(super) fn measure_flush(folder: &Path) -> io::Result<u64> {
    let mut file = tempfile::tempfile_in(folder)?;
    median_ns(|| {
        file.write_all(&[0; 256])?;
        file.sync_data()
    })
}

fn median_ns(mut round: impl FnMut() -> io::Result<()>) -> io::Result<u64> {
    let begun = Instant::now();
    let mut times = Vec::with_capacity(MAX_ROUNDS);
    while times.is_empty() || (times.len() < MAX_ROUNDS && begun.elapsed() < MAX_TOTAL_TIME) {
        let started = Instant::now();
        round()?;
        times.push(started.elapsed().as_nanos() as u64);
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::PortPartition;

    #[test]
    fn a_link_has_a_round_trip_and_a_rate() {
        let address = SocketAddr::from((
            [127, 0, 0, 1],
            crate::ports::find_free(1, PortPartition::new(0, 1)).unwrap()[0],
        ));
        echo(address).unwrap();
        let LinkMeasurement { round_trip_ns, bytes_per_s } = probe(address).unwrap();
        // A system call takes longer than 1 µs, and no memory reaches 1 TB/s.
        assert!(round_trip_ns > 1_000 && (1_000_000..1_000_000_000_000).contains(&bytes_per_s));
        assert!(probe(address).is_err(), "an echo is for one");
    }

    #[test]
    fn a_flush_leaves_nothing_behind() {
        let folder = tempfile::tempdir().unwrap();
        assert!(measure_flush(folder.path()).unwrap() > 0);
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    }
}
