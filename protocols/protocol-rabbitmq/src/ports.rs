//! A port mapper for each node.
//!
//! Erlang nodes ask a port mapper (`epmd`) for the port of another node. Giving each node its own mapper lets it be
//! directed to the ports of the proxy.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use protocol_core::locked;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

type Ports = Arc<Mutex<BTreeMap<String, u16>>>;

/// The request and response tags of the mapper's protocol.
const REGISTER_REQUEST: u8 = b'x';
const REGISTER_RESPONSE: u8 = b'v';
const PORT_REQUEST: u8 = b'z';
const PORT_RESPONSE: u8 = b'w';
const NAMES_REQUEST: u8 = b'n';

/// Serves the mapper's protocol on a port until the runtime ends.
pub(crate) fn serve(port: u16, known: BTreeMap<String, u16>, runtime: &Handle) -> io::Result<()> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    listener.set_nonblocking(true)?;
    let _inside = runtime.enter();
    let listener = TcpListener::from_std(listener)?;
    let known = Arc::new(Mutex::new(known));
    runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve_connection(stream, port, known.clone()));
        }
    });
    Ok(())
}

async fn serve_connection(mut stream: TcpStream, port: u16, ports: Ports) -> io::Result<()> {
    let length = stream.read_u16().await?;
    let mut question = vec![0; length.into()];
    stream.read_exact(&mut question).await?;
    let answer = {
        let mut ports = locked(&ports);
        respond(&question, port, &mut ports)
    };
    stream.write_all(&answer).await?;
    if question.first() == Some(&REGISTER_REQUEST) {
        // A node is registered for as long as the connection is open.
        stream.read_u8().await?;
    }
    Ok(())
}

fn respond(question: &[u8], port: u16, ports: &mut BTreeMap<String, u16>) -> Vec<u8> {
    let number = |at: usize| Some(u16::from_be_bytes([*question.get(at)?, *question.get(at + 1)?]));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match question.first() {
        Some(&REGISTER_REQUEST) => {
            let name = number(9).and_then(|length| question.get(11..11 + usize::from(length)));
            if let (Some(name), Some(own)) = (name, number(1)) {
                // If the proxy's port is already known for this name, keep it.
                ports.entry(text(name)).or_insert(own);
            }
            vec![REGISTER_RESPONSE, 0, 0, 0, 0, 1]
        }
        Some(&PORT_REQUEST) => {
            let name = text(&question[1..]);
            let Some(port) = ports.get(&name) else { return vec![PORT_RESPONSE, 1] };
            // A normal node over TCP, of protocol versions 5 to 6.
            let kind: [u8; 6] = [b'M', 0, 0, 6, 0, 5];
            let length = (name.len() as u16).to_be_bytes();
            [&[PORT_RESPONSE, 0], &port.to_be_bytes()[..], &kind, &length, name.as_bytes(), &[0, 0]].concat()
        }
        // List no names, because RabbitMQ refuses to start if it finds its own. The response begins with the mapper's
        // port.
        Some(&NAMES_REQUEST) => u32::from(port).to_be_bytes().into(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_told_the_ports_that_are_known() {
        let mut ports = BTreeMap::from([("r1".to_string(), 5_000)]);
        let mut ask = |question: &[u8]| respond(question, 4_369, &mut ports);
        let of = |name: &str| [b"z", name.as_bytes()].concat();
        assert_eq!(ask(&of("r1")), [b'w', 0, 0x13, 0x88, b'M', 0, 0, 6, 0, 5, 0, 2, b'r', b'1', 0, 0]);
        assert_eq!(ask(&of("r2")), [b'w', 1]);
        for (name, own) in [("r1", 1), ("r2", 2)] {
            let register = [&[b'x', 0, own, b'M', 0, 0, 6, 0, 5, 0, 2], name.as_bytes(), &[0, 0]].concat();
            assert_eq!(ask(&register), [b'v', 0, 0, 0, 0, 1]);
        }
        assert_eq!((ask(&of("r1"))[3], ask(&of("r2"))[3]), (0x88, 2));
        assert_eq!(ask(b"n"), [0, 0, 0x11, 0x11]);
        assert_eq!((ask(b""), ask(b"x")), (vec![], vec![b'v', 0, 0, 0, 0, 1]));
    }
}
