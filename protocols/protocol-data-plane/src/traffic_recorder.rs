//! Records the requests of real clients, through a proxy in front of their server that forwards everything.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use protocol_core::locked;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};

use crate::listener::{Heard, Listener, Unknown};
use crate::runtime::OwnRuntime;
use crate::service::Service;

/// The maximum number of bytes per read.
const MAX_READ_BYTES: usize = 64 << 10;
/// The maximum number of distinct keys that are counted. Requests for further keys still count in the totals.
const MAX_KEYS: usize = 1_000_000;
/// The interval between two checks of whether to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The statistics of all recorded requests.
#[derive(Clone, Debug, Default)]
pub struct Overheard {
    /// The number of requests in each second.
    pub per_second: Vec<u64>,
    /// The total number of reads.
    pub reads: u64,
    /// The number of uses of each key, by the key's hash.
    pub keys: HashMap<u64, u64>,
    /// The number of written values of each size.
    pub sizes: BTreeMap<usize, u64>,
    /// The number of connections, including those without a recognised request.
    pub connections: u64,
}

impl Overheard {
    /// Records a request that arrived at time `at` after the start.
    pub fn note(&mut self, at: Duration, heard: &Heard) {
        let second = at.as_secs() as usize;
        if self.per_second.len() <= second {
            self.per_second.resize(second + 1, 0);
        }
        self.per_second[second] += 1;
        if heard.reads {
            self.reads += 1;
        } else {
            *self.sizes.entry(heard.bytes).or_default() += 1;
        }
        let mut hasher = DefaultHasher::new();
        heard.key.hash(&mut hasher);
        let key = hasher.finish();
        if self.keys.len() < MAX_KEYS || self.keys.contains_key(&key) {
            *self.keys.entry(key).or_default() += 1;
        }
    }

    /// Returns the total number of requests.
    pub fn requests(&self) -> u64 {
        self.per_second.iter().sum()
    }
}

/// Forwards connections from a local port to `server` and records their requests, until `is_over` returns `true`.
/// `ready` is called with the address that clients should use.
pub fn overhear(
    service: &Arc<dyn Service>,
    port: u16,
    server: &str,
    ready: Box<dyn FnOnce(SocketAddr) + '_>,
    is_over: &dyn Fn() -> bool,
) -> io::Result<(Overheard, Unknown)> {
    if service.listener().is_none() {
        let why = format!("the client protocol of {} can't be recorded", service.product().name);
        return Err(io::Error::new(io::ErrorKind::Unsupported, why));
    }
    // Fail now if the server is unreachable. Otherwise each client would get the error later.
    std::net::TcpStream::connect(server)?;
    let runtime = OwnRuntime::new("overhear")?;
    let socket = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    socket.set_nonblocking(true)?;
    let address = socket.local_addr()?;
    let all = Arc::new(Mutex::new((Overheard::default(), Unknown::default())));
    let service = service.clone();
    let server = server.to_string();
    let heard = all.clone();
    let started = Instant::now();
    runtime.handle().spawn(async move {
        let Ok(socket) = TcpListener::from_std(socket) else { return };
        loop {
            let Ok((client, _)) = socket.accept().await else {
                // There are too many open files. Retry until some are closed.
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            };
            let Some(listener) = service.listener() else { return };
            locked(&heard).0.connections += 1;
            tokio::spawn(forward_and_record(client, server.clone(), listener, heard.clone(), started));
        }
    });
    ready(address);
    while !is_over() {
        std::thread::sleep(POLL_INTERVAL);
    }
    drop(runtime);
    Ok(std::mem::take(&mut *locked(&all)))
}

async fn forward_and_record(
    client: TcpStream,
    server: String,
    mut listener: Box<dyn Listener>,
    all: Arc<Mutex<(Overheard, Unknown)>>,
    started: Instant,
) {
    let Ok(server) = TcpStream::connect(server).await else { return };
    client.set_nodelay(true).ok();
    server.set_nodelay(true).ok();
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    tokio::spawn(async move { copy(&mut from_server, &mut to_client).await });
    let mut buffer = vec![0; MAX_READ_BYTES];
    while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
        if to_server.write_all(&buffer[..length]).await.is_err() {
            return;
        }
        // The bytes have already been forwarded, so parsing them does not delay the request.
        let at = started.elapsed();
        listener.hear(&buffer[..length], &mut |heard| locked(&all).0.note(at, &heard));
        locked(&all).1.include(listener.take_unknown());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_second_key_and_size() {
        let mut all = Overheard::default();
        let heard = |key: &str, reads, bytes| Heard { reads, key: key.into(), bytes };
        for (ms, heard) in
            [(100, heard("a", true, 0)), (2_100, heard("a", false, 10)), (2_900, heard("b", false, 10))]
        {
            all.note(Duration::from_millis(ms), &heard);
        }
        assert_eq!((&all.per_second[..], all.reads, all.requests()), (&[1, 0, 2][..], 1, 3));
        let mut uses: Vec<u64> = all.keys.values().copied().collect();
        uses.sort_unstable();
        assert_eq!((uses, all.sizes), (vec![1, 2], BTreeMap::from([(10, 2)])));
    }
}
