//! Tests observing third-party clients through a relay in front of an external server.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use protocol_live::{Access, Running, Server, endpoints};

const SET: &[u8] = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n";
const GET: &[u8] = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";

/// Starts an echo server, and returns its address.
fn echo() -> String {
    let door = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = door.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for client in door.incoming() {
            let mut client = client.unwrap();
            let mut buffer = [0; 1_024];
            while let Ok(length @ 1..) = client.read(&mut buffer) {
                client.write_all(&buffer[..length]).unwrap();
            }
        }
    });
    address
}

#[test]
fn client_requests_are_forwarded_and_counted() {
    let address = echo();
    let running = Running { endpoints: endpoints(&address).unwrap(), access: Access::default() };
    let server = Server::attach(Arc::new(protocol_redis::Redis), running).unwrap();
    let over = Arc::new(AtomicBool::new(false));
    let said = over.clone();
    let ready = move |door| {
        std::thread::spawn(move || {
            let mut client = TcpStream::connect(door).unwrap();
            for request in [SET, GET, GET] {
                client.write_all(request).unwrap();
                let mut answer = vec![0; request.len()];
                client.read_exact(&mut answer).unwrap();
                assert_eq!(answer, request);
            }
            said.store(true, Relaxed);
        });
    };
    let (all, _) = server.overhear(0, &address, ready, || over.load(Relaxed)).unwrap();
    assert_eq!((all.requests(), all.reads, all.connections, all.keys.len()), (3, 2, 1, 1));
    assert_eq!(all.sizes.into_iter().collect::<Vec<_>>(), [(5, 1)]);
    let nobody = server.overhear(0, "127.0.0.1:1", |_| (), || true).unwrap_err();
    assert!(nobody.to_string().contains("refused"), "{nobody}");
}
