//! Clusters whose nodes are processes: servers that others wrote, and libraries whose replicas have [a process
//! each](Distributed).
//!
//! A product says how one node is started ([`Service`]) and how clients speak to it ([`Client`]). Everything else is
//! here and the same for all: finding the program, ports and folders, processes that end with the benchmark, faults by
//! signals and by a proxy between the nodes, routing requests to the leader, and reading back what each node holds.

pub mod acknowledgement;
mod allowance;
mod assignment;
mod cluster;
#[doc(hidden)]
pub mod direct;
mod distributed;
mod durability;
mod error_messages;
mod flushes;
mod folder;
mod host_probe;
mod hosts;
mod launch;
mod listener;
mod members;
mod netem;
mod node;
mod ports;
mod process;
mod process_use;
mod program;
mod protocol;
mod proxy;
mod read_back;
mod refusals;
mod running;
mod runtime;
mod servers;
mod service;
mod serving;
mod start;
mod supervisor;
mod survey;
mod synchronous;
mod traced_disks;
mod traffic_recorder;
mod tunables;
mod wiring;
mod write_mode;

pub use assignment::{Assignment, Start};
pub use distributed::{Distributed, serve};
pub use durability::Worth;
pub use host_probe::{HostSurvey, Times};
pub use hosts::{Agent, HostSpec, Hosts, Talk, said_to_us, serve_replicas};
pub use listener::{Heard, Listener, Unknown};
pub use node::{Node, Peer};
pub use program::{Missing, find_program, is_from, version};
pub use protocol::{Server, majorities};
pub use running::{Access, Running, Tls, endpoints};
pub use service::{Client, DiskStall, Failure, Kept, Product, Room, Service, Status, Usual, Wiring};
#[doc(hidden)]
pub use supervisor::{die_with_parent, end_group, output_of};
pub use survey::{Survey, survey};
pub use traced_disks::out_of_reach;
pub use traffic_recorder::Overheard;
pub use tunables::{CONNECTIONS, COUNT_FLUSHES, ENDS_IN_ORDER, PROXY, set_by_name};
pub use write_mode::{MANNERS_FIT, Manner};
