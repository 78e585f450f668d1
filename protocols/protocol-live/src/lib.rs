//! Clusters whose nodes are processes: third-party servers, and libraries whose replicas have [a process
//! each](Distributed).
//!
//! A product defines how a node is started ([`Service`]) and how clients talk to it ([`Client`]). This crate provides
//! the rest for all products: finding the program, allocating ports and folders, ending processes with the benchmark,
//! injecting faults by signals and by a proxy between the nodes, routing requests to the leader, and reading back each
//! node's data. The code that requests run through is in `protocol-data-plane`.

pub mod acknowledgement;
mod assignment;
mod child;
mod cluster;
#[doc(hidden)]
pub mod direct;
mod distributed;
mod effects;
mod flushes;
mod folder;
mod host_probe;
mod hosts;
mod launch;
mod netem;
mod ports;
mod process;
mod process_use;
mod program;
mod protocol;
mod proxy;
mod reach;
mod read_back;
mod servers;
mod short_limits;
mod sockets;
mod start;
mod supervisor;
mod survey;
mod synchronous;
mod traced_disks;
mod watch;
mod wiring;
mod wrapped;

pub use assignment::{Assignment, Start};
#[doc(hidden)]
pub use child::{Capture, Ending, Finished, Supervised, output_of, read_lines, run_to_end};
pub use distributed::{Distributed, serve};
pub use host_probe::{HostSurvey, Times};
pub use hosts::{Agent, HostSpec, Hosts, Talk, said_to_us, serve_replicas};
#[doc(hidden)]
pub use process_use::cpu_ns_with_descendants;
pub use program::{Missing, find_program, is_from, version};
#[doc(hidden)]
pub use program::{check_script, read_version};
pub use protocol::{Server, majorities};
#[doc(hidden)]
pub use protocol_data_plane::child_output::ChildOutput;
pub use protocol_data_plane::durability::Worth;
pub use protocol_data_plane::listener::{Heard, Listener, Unknown};
pub use protocol_data_plane::node::{Node, Peer};
pub use protocol_data_plane::running::{Access, Running, Tls, endpoints};
pub use protocol_data_plane::service::{
    Client, DiskStall, Failure, Kept, Product, Room, Service, Status, Usual, Wiring,
};
pub use protocol_data_plane::traffic_recorder::Overheard;
pub use protocol_data_plane::tunables::{CONNECTIONS, COUNT_FLUSHES, ENDS_IN_ORDER, PROXY, set_by_name};
pub use protocol_data_plane::write_mode::{MANNERS_FIT, Manner};
#[doc(hidden)]
pub use short_limits::shortened_in_tests;
#[doc(hidden)]
pub use supervisor::{die_with_parent, die_with_parent_in_foreground, end_group};
pub use survey::{Survey, survey};
pub use traced_disks::out_of_reach;
