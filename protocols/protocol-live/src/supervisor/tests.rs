//! Tests of signals to families whose members try to get away.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::*;

/// A script that starts a helper outside its parent's group, environment and open files, and prints the helper's id.
const DAEMON: &str = "setsid env -i sh -c 'echo \"helper $$\"; exec sleep 600 >&- 2>&-' & wait";
/// A script whose helper also loses its mark, as it does under `su`, and its parent.
const UNMARKED_ORPHAN: &str = "bash -c 'ulimit -Sx unlimited; setsid sh -c \"echo helper \\$\\$; exec sleep 600 >&-\" &'; \
                               exec sleep 600";
/// The variable that holds the script for a process that the test kills.
const VICTIM: &str = "CONSENSUS_BENCH_SUPERVISED";

/// Starts a script, and returns it with its helper.
fn start(script: &str) -> (Child, Process) {
    let mut command = Command::new("sh");
    command.args(["-c", script]).stdout(Stdio::piped());
    die_with_parent(&mut command);
    let mut child = command.spawn().unwrap();
    let helper = helper_of(&mut child);
    // A search of the tree may miss a process while its parent exits.
    wait_until("the adoption", || Process::read(helper.id).is_some_and(|now| now.parent == child.id()));
    (child, helper)
}

fn helper_of(child: &mut Child) -> Process {
    let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    Process::read(lines.find_map(|line| line.ok()?.rsplit_once("helper ")?.1.parse().ok()).unwrap()).unwrap()
}

fn wait_until(what: &str, is_reached: impl Fn() -> bool) {
    let deadline = Instant::now() + protocol_core::patient(Duration::from_secs(20));
    while !is_reached() {
        assert!(Instant::now() < deadline, "not reached: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn killing_a_child_ends_only_its_own_daemon() {
    for script in [DAEMON, UNMARKED_ORPHAN] {
        let [(mut one, helper), (mut other, others_helper)] = [start(script), start(script)];
        kill_family(&mut one).unwrap();
        assert!(helper.is_gone(), "{script}");
        assert!(family_of(other.id()).contains(&others_helper.id), "{script}");
        end_group(&mut other);
    }
}

#[test]
fn a_daemon_that_was_seen_is_ended_after_its_launcher_has_exited() {
    let (mut child, helper) = start(UNMARKED_ORPHAN);
    remember_descendants(child.id());
    child.kill().unwrap();
    child.wait().unwrap();
    kill_family(&mut child).unwrap();
    assert!(helper.is_gone());
}

#[test]
fn a_daemon_ends_when_this_process_is_killed() {
    if let Ok(script) = std::env::var(VICTIM) {
        let (mut child, helper) = start(&script);
        remember_descendants(child.id());
        println!("helper {}", helper.id);
        child.wait().unwrap();
        return;
    }
    for script in [DAEMON, UNMARKED_ORPHAN] {
        let mut victim = Command::new(std::env::current_exe().unwrap());
        victim.args(["a_daemon_ends_when_this_process_is_killed", "--nocapture"]).env(VICTIM, script);
        let mut victim = victim.stdout(Stdio::piped()).spawn().unwrap();
        let helper = helper_of(&mut victim);
        victim.kill().unwrap();
        victim.wait().unwrap();
        wait_until(script, || helper.is_gone());
    }
}

#[test]
fn a_pause_reaches_a_daemon_and_fails_if_another_program_ends_it() {
    let (mut child, helper) = start(UNMARKED_ORPHAN);
    let paused = Paused::stop(child.id()).unwrap();
    assert!(helper.is_stopped() && !helper.is_gone());
    paused.resume(child.id()).unwrap();
    wait_until("the helper continues", || !helper.is_stopped());

    let paused = Paused::stop(child.id()).unwrap();
    kill_process(Pid::from_raw(helper.id as i32).unwrap(), Signal::CONT).unwrap();
    wait_until("the helper continues", || !helper.is_stopped());
    let error = paused.resume(child.id()).unwrap_err().to_string();
    assert!(error.starts_with(&format!("process {} (", helper.id)), "{error}");
    assert!(error.ends_with("was continued by another program during the pause"), "{error}");
    end_group(&mut child);
}

#[test]
fn a_refused_signal_is_an_error() {
    if !reaches_other_users() || Command::new("setpriv").arg("--version").output().is_err() {
        return skip::unavailable("it needs root and `setpriv`");
    }
    let (mut child, helper) =
        start("setpriv --reuid=65534 sh -c 'echo helper $$; exec sleep 600 >&-' & exec sleep 600");
    // Capabilities belong to a thread, so the rest of this process keeps them.
    let without_capability = || {
        let mut capabilities = rustix::thread::capabilities(None).unwrap();
        capabilities.effective.remove(rustix::thread::CapabilitySet::KILL);
        rustix::thread::set_capabilities(None, capabilities).unwrap();
        assert!(!reaches_other_users());
        let id = child.id();
        [signal_family(id, Signal::CONT), Paused::stop(id).map(drop), kill_family(&mut child)]
    };
    let results = std::thread::scope(|scope| scope.spawn(without_capability).join().unwrap());
    end_group(&mut child);
    assert!(helper.is_gone());
    for error in results.map(|result| result.unwrap_err().to_string()) {
        assert!(error.contains("user 65534) can't be signalled"), "{error}");
    }
}
