//! A node of the mock server, which runs as a process of this test program. All nodes write to one log, and the node
//! that holds the lock is the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// The variable that makes this program a node. It holds the node's index, its port, the shared folder and the defect.
pub const NODE: &str = "CONSENSUS_BENCH_MOCK_NODE";

/// The entry point of a node. It does nothing in a normal test run.
#[test]
fn serves_where_it_was_started_as_a_node() {
    let Ok(told) = std::env::var(NODE) else { return };
    let [id, port, folder, slip] = told.splitn(4, ' ').collect::<Vec<_>>()[..] else { panic!("{told}") };
    if slip == "EndsAtStart" {
        eprintln!("starting\nERROR: listen tcp 127.0.0.1:{port}: bind: address already in use\nbye");
        std::process::exit(3);
    }
    let ends_after = if slip == "EndsOnTheWay" { 100 } else { u64::MAX };
    let flushes = slip.starts_with("Flushes");
    let _running = (slip == "FlushesInVain").then(|| clear_log_if_alone(Path::new(folder)));
    let listener = TcpListener::bind(("127.0.0.1", port.parse().unwrap())).unwrap();
    let node = Arc::new(Node {
        folder: folder.into(),
        seen: Mutex::default(),
        leads: Mutex::default(),
        ends_after,
        flushes,
    });
    let candidate = (node.clone(), id.to_string());
    std::thread::spawn(move || candidate.0.lead(&candidate.1));
    for connection in listener.incoming() {
        let node = node.clone();
        let connection = connection.unwrap();
        std::thread::spawn(move || node.answer(connection));
    }
}

/// Empties the log if no other node is running. Returns the lock that shows this node as running.
fn clear_log_if_alone(folder: &Path) -> File {
    let path = folder.join("running");
    let probe = File::create(&path).unwrap();
    if probe.try_lock().is_ok() {
        File::create(folder.join("log")).unwrap();
    }
    drop(probe);
    let running = File::open(path).unwrap();
    running.lock_shared().unwrap();
    running
}

struct Node {
    folder: PathBuf,
    seen: Mutex<LogSummary>,
    leads: Mutex<Option<Store>>,
    ends_after: u64,
    flushes: bool,
}

/// A summary of the part of the log that has been read.
#[derive(Default)]
struct LogSummary {
    bytes: u64,
    commands: u64,
    registers: BTreeSet<String>,
}

/// The state of a leader.
struct Store {
    log: File,
    /// The last command written to each register.
    registers: BTreeMap<String, String>,
    _lock: File,
}

impl Node {
    /// Waits for the lock and becomes the leader. The operating system releases the lock when its holder exits.
    fn lead(&self, id: &str) {
        let open =
            |name: &str| File::options().create(true).append(true).open(self.folder.join(name)).unwrap();
        let lock = open("lock");
        lock.lock().unwrap();
        std::fs::write(self.folder.join("leader"), id).unwrap();
        let mut store = Store { log: open("log"), registers: BTreeMap::new(), _lock: lock };
        for line in std::fs::read_to_string(self.folder.join("log")).unwrap().lines() {
            store.apply_line(line);
        }
        *self.leads.lock().unwrap() = Some(store);
    }

    fn answer(&self, connection: TcpStream) {
        let mut answers = connection.try_clone().unwrap();
        for request in BufReader::new(connection).lines().map_while(Result::ok) {
            let answer = self.answer_to(&request);
            if answers.write_all(format!("{answer}\n").as_bytes()).is_err() {
                return;
            }
        }
    }

    fn answer_to(&self, request: &str) -> String {
        if request == "status" {
            let leader = std::fs::read_to_string(self.folder.join("leader")).unwrap_or_default();
            return format!("{leader} {}", self.stored_count());
        }
        if request == "all" {
            // A read waits behind a flush.
            drop(self.leads.lock());
            let log = std::fs::read_to_string(self.folder.join("log")).unwrap_or_default();
            return log
                .lines()
                .filter_map(|line| line.split_once(' '))
                .map(|(_, command)| format!("{command} "))
                .collect();
        }
        let mut leads = self.leads.lock().unwrap();
        let Some(store) = &mut *leads else { return "refused".into() };
        match request.split_once(' ').unwrap() {
            ("get", key) => store.registers.get(key).cloned().unwrap_or_default(),
            (_, written) => {
                store.log.write_all(format!("{written}\n").as_bytes()).unwrap();
                if self.flushes
                    && let Err(error) = store.log.sync_data()
                {
                    eprintln!("fatal: {error}");
                    std::process::exit(5);
                }
                store.apply_line(written);
                if self.stored_count() >= self.ends_after {
                    eprintln!("panic: no space left on device");
                    std::process::exit(4);
                }
                "done".into()
            }
        }
    }

    /// Returns the number of appended commands plus the number of written registers.
    fn stored_count(&self) -> u64 {
        let mut seen = self.seen.lock().unwrap();
        let new = String::from_utf8(read_from(&self.folder.join("log"), seen.bytes)).unwrap();
        // A line may be half written.
        for line in new.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            seen.bytes += line.len() as u64;
            match line.split_once(' ') {
                Some(("-", _)) | None => seen.commands += 1,
                Some((key, _)) => drop(seen.registers.insert(key.into())),
            }
        }
        seen.commands + seen.registers.len() as u64
    }
}

impl Store {
    /// Applies a line of the log to its register.
    fn apply_line(&mut self, line: &str) {
        if let Some((key, command)) = line.split_once(' ').filter(|(key, _)| *key != "-") {
            self.registers.insert(key.into(), command.into());
        }
    }
}

fn read_from(log: &Path, start: u64) -> Vec<u8> {
    let mut new = Vec::new();
    if let Ok(mut file) = File::open(log) {
        file.seek(SeekFrom::Start(start)).unwrap();
        file.read_to_end(&mut new).unwrap();
    }
    new
}
