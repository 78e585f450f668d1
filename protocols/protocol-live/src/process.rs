//! Starts, signals and monitors the processes of servers, all from one thread.
//!
//! Linux can kill a process when the *thread* that started it ends. One thread therefore starts all processes and lives
//! as long as the cluster. No server outlives the benchmark, however the benchmark ends.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use protocol_core::locked;
use protocol_data_plane::child_output::ChildOutput;
use protocol_data_plane::runtime::use_all_cores;
use rustix::process::Signal;

use crate::child::Capture;
use crate::supervisor::{die_with_parent, end_group, kill_family, signal_family};

/// The key of a process: the node's index, and the process's index within the node. The server has index 0.
pub(crate) type ProcessKey = (usize, usize);

type Children = BTreeMap<ProcessKey, Child>;
type Task = Box<dyn FnOnce(&mut Children) + Send>;

/// A handle to the thread that is the parent of all processes. Dropping it kills them.
pub(crate) struct Processes {
    tasks: Option<Sender<Task>>,
    thread: Option<JoinHandle<()>>,
    /// The output of each node process since its latest start, with the report of its exit once that was made.
    outputs: Mutex<BTreeMap<ProcessKey, (Capture, Option<String>)>>,
}

impl Processes {
    pub(crate) fn new() -> io::Result<Self> {
        let (tasks, due) = channel::<Task>();
        let thread = std::thread::Builder::new().name("servers".into()).spawn(move || {
            use_all_cores();
            let mut children = Children::new();
            while let Ok(task) = due.recv() {
                task(&mut children);
            }
            children.values_mut().for_each(end_group);
        })?;
        Ok(Processes { tasks: Some(tasks), thread: Some(thread), outputs: Mutex::default() })
    }

    /// Runs a task on the parent thread, and waits for the result.
    fn run_on_parent_thread<T: Send + 'static>(
        &self,
        task: impl FnOnce(&mut Children) -> T + Send + 'static,
    ) -> io::Result<T> {
        let (answer, done) = channel();
        let task: Task = Box::new(move |children| {
            answer.send(task(children)).ok();
        });
        let gone = || io::Error::other("the thread that supervises the servers has ended");
        self.tasks.as_ref().ok_or_else(gone)?.send(task).map_err(|_| gone())?;
        done.recv().map_err(|_| gone())
    }

    /// Starts a process with `input` as its standard input. Its output is appended to `log`.
    pub(crate) fn start(
        &self,
        name: ProcessKey,
        mut command: Command,
        input: impl Into<Stdio>,
        log: &Path,
    ) -> io::Result<()> {
        let log = File::options().create(true).append(true).open(log)?;
        command.stdin(input).stdout(log.try_clone()?).stderr(log);
        self.spawn(name, command)
    }

    /// Starts a process of a node with `input` as its standard input, and captures its output.
    pub(crate) fn start_node(
        &self,
        name: ProcessKey,
        mut command: Command,
        input: impl Into<Stdio>,
    ) -> io::Result<()> {
        let capture = Capture::redirect(command.stdin(input))?;
        self.spawn(name, command)?;
        locked(&self.outputs).insert(name, (capture, None));
        Ok(())
    }

    fn spawn(&self, name: ProcessKey, mut command: Command) -> io::Result<()> {
        self.run_on_parent_thread(move |children| {
            die_with_parent(&mut command);
            let child = command.spawn().map_err(|error| {
                let remedy =
                    if error.kind() == io::ErrorKind::WouldBlock { ": raise `ulimit -u`" } else { "" };
                io::Error::new(
                    error.kind(),
                    format!("{}: {error}{remedy}", command.get_program().to_string_lossy()),
                )
            })?;
            children.insert(name, child);
            Ok(())
        })?
    }

    /// Sends a signal to a process and its descendants. For `SIGKILL`, waits until the process has exited.
    pub(crate) fn signal(&self, name: ProcessKey, signal: Signal) -> io::Result<()> {
        self.run_on_parent_thread(move |children| {
            let Some(child) = children.get_mut(&name) else { return Ok(()) };
            if signal != Signal::KILL {
                return signal_family(child.id(), signal);
            }
            kill_family(child)?;
            children.remove(&name);
            Ok(())
        })?
    }

    /// Returns the output of a node's server since its latest start.
    pub(crate) fn output_of_node(&self, node: usize) -> ChildOutput {
        locked(&self.outputs).get(&(node, 0)).map(|(capture, _)| capture.so_far()).unwrap_or_default()
    }

    /// Returns the exit status and the output of a node whose server has exited, or whose auxiliary process has failed.
    pub(crate) fn exit_of_node(&self, node: usize) -> Option<String> {
        let look = move |children: &mut Children| {
            children.range_mut((node, 0)..(node + 1, 0)).find_map(|(&(_, index), child)| {
                let status = child.try_wait().ok()??;
                (index == 0 || !status.success()).then_some((index, status))
            })
        };
        let (index, status) = self.run_on_parent_thread(look).ok()??;
        let mut outputs = locked(&self.outputs);
        let (capture, report) = outputs.get_mut(&(node, index))?;
        let whose = if index == 0 { "" } else { "an auxiliary process ended: " };
        let remedy = if status.success() { " (a node's command must stay in the foreground)" } else { "" };
        Some(
            report
                .get_or_insert_with(|| format!("{whose}{status}{remedy}; {}", capture.after_exit().as_log()))
                .clone(),
        )
    }

    /// Returns the exit status of a process that has exited unexpectedly.
    pub(crate) fn exit_status(&self, name: ProcessKey) -> Option<String> {
        let look =
            move |children: &mut Children| Some(children.get_mut(&name)?.try_wait().ok()??.to_string());
        self.run_on_parent_thread(look).ok()?
    }

    /// Returns the ids of all processes.
    pub(crate) fn all(&self) -> Vec<(ProcessKey, u32)> {
        self.run_on_parent_thread(|children| {
            children.iter().map(|(&name, child)| (name, child.id())).collect()
        })
        .unwrap_or_default()
    }

    /// Returns the process ids of one node.
    pub(crate) fn pids_of_node(&self, node: usize) -> Vec<u32> {
        self.all().into_iter().filter(|((of, _), _)| *of == node).map(|(_, process)| process).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        drop(self.tasks.take());
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_data_plane::error_messages::last_words;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn processes_are_logged_and_killed_with_their_children() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let processes = Processes::new().unwrap();
        processes
            .start((0, 0), shell("echo 'bind: address already in use'; exit 3"), Stdio::null(), &log)
            .unwrap();
        processes
            .start((0, 1), shell("sleep 100 & echo $!; wait"), Stdio::null(), &folder.path().join("child"))
            .unwrap();
        while processes.exit_status((0, 0)).is_none() {
            std::thread::yield_now();
        }
        assert!(processes.exit_status((0, 0)).unwrap().contains('3'));
        assert_eq!(last_words(&log), "bind: address already in use");
        let names: Vec<ProcessKey> = processes.all().into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, [(0, 0), (0, 1)]);
        let child = || std::fs::read_to_string(folder.path().join("child")).unwrap_or_default();
        while child().trim().is_empty() {
            std::thread::yield_now();
        }
        let status = format!("/proc/{}/stat", child().trim());
        let runs = || std::fs::read_to_string(&status).is_ok_and(|stat| !stat.contains(") Z "));
        assert!(runs() || cfg!(not(target_os = "linux")));
        drop(processes);
        while runs() {
            std::thread::yield_now();
        }
    }

    #[test]
    fn an_exit_is_reported_with_the_output_of_that_start() {
        let processes = Processes::new().unwrap();
        let exit_of = |name: ProcessKey, script: &str| {
            processes.start_node(name, shell(script), Stdio::null()).unwrap();
            while processes.exit_status(name).is_none() {
                std::thread::yield_now();
            }
            processes.exit_of_node(name.0)
        };
        assert_eq!(
            exit_of((0, 0), "echo error: old; exit 3").unwrap(),
            "exit status: 3; its log: «error: old»"
        );
        assert_eq!(
            exit_of((0, 0), "echo new").unwrap(),
            "exit status: 0 (a node's command must stay in the foreground); its log: «new»"
        );
        assert_eq!(exit_of((1, 1), "echo done"), None);
        let failed = exit_of((1, 2), "echo lost; exit 4").unwrap();
        assert_eq!(failed, "an auxiliary process ended: exit status: 4; its log: «lost»");
    }

    #[test]
    fn missing_program_is_named_in_the_error() {
        let folder = tempfile::tempdir().unwrap();
        let command = Command::new("/no/such");
        let log = folder.path().join("log");
        let error = Processes::new().unwrap().start((0, 0), command, Stdio::null(), &log);
        assert!(error.unwrap_err().to_string().starts_with("/no/such: "));
    }
}
