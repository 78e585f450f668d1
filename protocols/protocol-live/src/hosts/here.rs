//! This machine as a host, either for its own cluster or for a cluster that another machine controls.

use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use protocol_core::{ReplicaId, StorageSpec, locked};
use protocol_data_plane::error_messages::last_words;
use rustix::process::Signal;

use super::talk::said_to_us;
use super::{Answer, Host, Order, Programs, clock, network};
use crate::assignment::{Assignment, Start};
use crate::folder::{DataFolder, is_full};
use crate::host_probe::{look, usable_cores};
use crate::netem::Netem;
use crate::ports;
use crate::process::Processes;
use crate::process_use::{busy_ns, used_by};
use crate::servers::{Installed, Servers, log_of};
use crate::traced_disks::TracedDisks;

/// The kind of nodes that a host runs.
#[derive(Clone)]
pub(crate) enum Crew {
    /// Replicas of a library, each in a process of this program.
    Replicas(Arc<Start>),
    /// Third-party servers.
    Servers(Installed),
}

impl Crew {
    /// Returns the program versions that every host must have.
    pub(super) fn programs(&self) -> io::Result<Programs> {
        let server = match self {
            Crew::Replicas(_) => None,
            Crew::Servers(installed) => Some(installed.implementation.into()),
        };
        Ok(Programs { itself: own_program()?, server })
    }
}

pub(super) struct ThisHost {
    /// The servers and the proxy between them. This field is dropped before `processes`.
    servers: Mutex<Option<Servers>>,
    netem: Mutex<Option<Netem>>,
    disks: Mutex<TracedDisks>,
    processes: Arc<Processes>,
    crew: Crew,
    folder: Mutex<Option<DataFolder>>,
}

impl ThisHost {
    pub(super) fn new(crew: Crew, folder: Option<DataFolder>) -> io::Result<Self> {
        let (processes, folder) = (Arc::new(Processes::new()?), Mutex::new(folder));
        let (servers, netem, disks) = Default::default();
        Ok(ThisHost { servers, netem, disks, processes, crew, folder })
    }

    fn folder(&self) -> io::Result<PathBuf> {
        let folder = locked(&self.folder);
        folder
            .as_ref()
            .map(|folder| folder.path().to_owned())
            .ok_or_else(|| io::Error::other("this host was not prepared"))
    }

    fn start_replica(&self, start: &Start, mut assignment: Assignment) -> io::Result<()> {
        let folder = self.folder()?;
        let id = assignment.replica;
        if let StorageSpec::Wal { folder: logs } = &mut assignment.spec.storage {
            logs.clone_from(&folder);
        }
        let (command, input) = start(&assignment)?;
        let file = folder.join(format!("replica-{id}.json"));
        std::fs::write(&file, input)?;
        self.processes.start((id.index(), 0), command, File::open(file)?, &self.log(&folder, id))
    }

    fn log(&self, folder: &Path, id: ReplicaId) -> PathBuf {
        match &self.crew {
            Crew::Replicas(_) => folder.join(format!("replica-{id}.log")),
            Crew::Servers(installed) => log_of(&installed.folder_of(folder, id)),
        }
    }

    fn words(&self, id: ReplicaId) -> io::Result<String> {
        let folder = self.folder()?;
        if is_full(&folder) {
            return Ok(format!("no space left on device: {}", folder.display()));
        }
        Ok(last_words(&self.log(&folder, id)))
    }

    fn signal(&self, id: ReplicaId, signal: Signal) -> io::Result<Answer> {
        self.processes.signal((id.index(), 0), signal).map(|()| Answer::Done)
    }

    fn ended(&self, id: ReplicaId) -> Option<String> {
        let how = self.processes.ended((id.index(), 0))?;
        Some(format!("{} ({how})", self.words(id).ok()?))
    }

    fn with_servers<T>(&self, act: impl FnOnce(&Servers) -> io::Result<T>) -> io::Result<T> {
        locked(&self.servers).as_ref().map_or_else(|| Err(io::Error::other("this host runs no servers")), act)
    }
}

impl Host for ThisHost {
    fn tell(&self, order: Order) -> io::Result<Answer> {
        match (order, &self.crew) {
            (Order::Prepare { durable, ports, part }, _) => {
                let mut folder = locked(&self.folder);
                // A host that already has a folder is the caller's own machine, so its programs need no comparison.
                let has = if folder.is_none() { Some(self.crew.programs()?) } else { None };
                if folder.is_none() {
                    *folder = Some(DataFolder::of_host(durable)?);
                }
                Ok(Answer::Ready { ports: ports::free(ports, part)?, has })
            }
            (Order::Clock, _) => Ok(Answer::Clock(clock::now())),
            (Order::Free(wanted), _) => Ok(Answer::Ports(ports::free_of(wanted))),
            (Order::Replica(assignment), Crew::Replicas(start)) => {
                self.start_replica(&**start, *assignment).map(|()| Answer::Done)
            }
            (Order::Servers(setup), Crew::Servers(installed)) => {
                let servers = Servers::start(installed, &self.folder()?, *setup, self.processes.clone())?;
                *locked(&self.servers) = Some(servers);
                Ok(Answer::Done)
            }
            (Order::Replica(_) | Order::Servers(_), _) => {
                Err(io::Error::other("this host is running something else"))
            }
            (Order::Again(id), _) => self.with_servers(|all| all.start_again(id)).map(|()| Answer::Done),
            (Order::Kill(id), _) => self.signal(id, Signal::KILL),
            (Order::Terminate(id), _) => self.signal(id, Signal::TERM),
            (Order::Stop(id), _) => self.signal(id, Signal::STOP),
            (Order::Continue(id), _) => self.signal(id, Signal::CONT),
            (Order::Ended(id), _) => Ok(Answer::Ended(self.ended(id))),
            (Order::Words(id), _) => self.words(id).map(Answer::Words),
            (Order::Ways(ways), _) => {
                *locked(&self.netem) = Some(Netem::start(&ways)?);
                Ok(Answer::Done)
            }
            (Order::Links(fault), _) => {
                let changed = match &*locked(&self.netem) {
                    Some(netem) => netem.change(fault),
                    None => self.with_servers(|all| all.change_links(fault)),
                };
                changed.map(|()| Answer::Done)
            }
            (Order::BreakDisk(id, fault), _) => {
                let process = self.processes.all().into_iter().find(|(name, _)| *name == (id.index(), 0));
                let (_, process) =
                    process.ok_or_else(|| io::Error::other("the host's process has exited"))?;
                self.with_servers(|all| locked(&self.disks).give((id, fault), process, all.traceable(id)?))
                    .map(|()| Answer::Done)
            }
            (Order::DiskSeen(id), _) => Ok(Answer::Disk(locked(&self.disks).seen(id))),
            (Order::Bypass, _) => self.with_servers(|all| Ok(Answer::Bypass(all.bypass()))),
            (Order::Look, _) => {
                let mut seen = self.with_servers(|all| Ok(all.look()))?;
                let ended = |&id: &ReplicaId| Some((id, self.ended(id)?));
                seen.ended = seen.nodes.iter().filter_map(ended).collect();
                Ok(Answer::Seen(seen))
            }
            (Order::Echo(address), _) => network::echo(address).map(|()| Answer::Done),
            (Order::Probe(address), _) => network::probe(address).map(Answer::Link),
            (Order::Survey { folder, lasts }, _) => {
                look(&folder.unwrap_or_else(std::env::temp_dir), lasts).map(Answer::Survey)
            }
            (Order::Flush, _) => network::flush(&self.folder()?).map(Answer::Flush),
            (Order::Busy, _) => Ok(Answer::Busy(busy_ns())),
            (Order::Cores, _) => Ok(Answer::Cores(usable_cores())),
            (Order::Use, _) => {
                let all = self.processes.all().into_iter();
                let used = all.filter_map(|((id, _), process)| used_by(ReplicaId(id as u32), process));
                Ok(Answer::Use(used.collect()))
            }
        }
    }
}

/// Returns a hash of this program's executable.
fn own_program() -> io::Result<u64> {
    let (mut program, mut hasher) = (File::open(std::env::current_exe()?)?, DefaultHasher::new());
    let mut part = vec![0; 1 << 20];
    loop {
        match program.read(&mut part)? {
            0 => return Ok(hasher.finish()),
            read => hasher.write(&part[..read]),
        }
    }
}

/// Runs replicas of a library on this machine as ordered on standard input, until the orders end.
pub fn serve_replicas(start: Arc<Start>) -> io::Result<()> {
    serve(Crew::Replicas(start))
}

/// Runs servers on this machine as ordered on standard input, until the orders end.
pub(crate) fn serve_servers(installed: Installed) -> io::Result<()> {
    serve(Crew::Servers(installed))
}

fn serve(crew: Crew) -> io::Result<()> {
    let host = ThisHost::new(crew, None)?;
    let mut output = io::stdout().lock();
    for line in said_to_us() {
        let answer = host.tell(serde_json::from_str(&line)?);
        let answer = answer.unwrap_or_else(|error| Answer::Failed(error.to_string()));
        writeln!(output, "{}", serde_json::to_string(&answer)?)?;
        output.flush()?;
    }
    Ok(())
}
