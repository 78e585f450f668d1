//! Copies the bytes of connections between nodes, with the delay, loss and cuts of their links.

mod link;
mod pump;

use std::sync::Arc;

use tokio::net::TcpStream;

pub use link::{Condition, Link};
use pump::{GreetingRewrite, pump};

/// Spawns the tasks that copy between two connections until one closes. `greeting` is a text to find in the first bytes
/// from `dialler`, and its replacement.
pub fn relay(
    dialler: TcpStream,
    target: TcpStream,
    [there, back]: [Arc<Link>; 2],
    greeting: Option<(String, String)>,
) {
    dialler.set_nodelay(true).ok();
    target.set_nodelay(true).ok();
    let (from_dialler, to_dialler) = dialler.into_split();
    let (from_target, to_target) = target.into_split();
    tokio::spawn(pump(from_target, to_dialler, back, None));
    tokio::spawn(pump(from_dialler, to_target, there, greeting.map(GreetingRewrite::new)));
}
