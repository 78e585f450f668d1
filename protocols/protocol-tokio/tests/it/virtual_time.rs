//! Tests that in virtual time the seed determines everything that a library can observe, or the host reports an error.
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "the tests do what libraries do")]

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use protocol_core::simulation::on_fresh_thread;
use protocol_core::{
    Command, CommandId, Fault, LaunchError, Protocol, ReplicaId, Simulation, SimulationSpec, Slot, Time,
};
use protocol_tokio::Port;
use tokio::time::sleep;

use crate::probe::{Echo, Probe, ping};

const MS: Duration = Duration::from_millis(1);

/// The values that a task has recorded.
struct Notes<T>(Arc<Mutex<Vec<T>>>);

impl<T> Notes<T> {
    fn push(&self, value: T) {
        self.0.lock().unwrap().push(value);
    }
}

fn spec(seed: u64) -> SimulationSpec {
    SimulationSpec::uniform(2, 10 * MS, seed)
}

fn at(ms: u64) -> Time {
    Time(ms * 1_000_000)
}

/// Runs a task in a simulation that `drive` advances, and returns the values that the task has recorded.
fn run_and_record<T: Send + 'static, F: Future<Output = ()> + Send + 'static>(
    spec: SimulationSpec,
    task: impl Fn(Port<Echo>, Vec<Command>, Notes<T>) -> F + Send + Sync + 'static,
    drive: impl FnOnce(&mut dyn Simulation) + Send,
) -> Vec<T> {
    let notes = Arc::new(Mutex::new(Vec::new()));
    let of_task = notes.clone();
    let probe = Probe::new(move |port, records| task(port, records, Notes(of_task.clone())));
    on_fresh_thread(|| drive(&mut *probe.simulate(&spec).unwrap()));
    std::mem::take(&mut *notes.lock().unwrap())
}

fn run_for_a_minute(simulation: &mut dyn Simulation) {
    simulation.run_until(at(60_000));
}

#[test]
fn each_source_of_nondeterminism_follows_the_seed() {
    let task = |_, _, notes: Notes<(&'static str, String)>| async move {
        let mut branches = String::new();
        for _ in 0..64 {
            branches.push(tokio::select! { () = async {} => 'a', () = async {} => 'b' });
        }
        notes.push(("select!", branches));
        notes.push(("hash order", format!("{:?}", (0..64).collect::<HashSet<u8>>())));
        notes.push(("rand", rand::random::<u128>().to_string()));
        let from_system = rand::TryRngCore::try_next_u64(&mut rand::rngs::OsRng);
        notes.push(("the system's generator", from_system.unwrap().to_string()));
    };
    let [first, again, other] = [1, 1, 2].map(|seed| run_and_record(spec(seed), task, run_for_a_minute));
    assert_eq!((first.len(), &first), (4, &again));
    first.iter().zip(&other).for_each(|(first, other)| assert_ne!(first, other));
}

#[test]
fn all_clocks_show_virtual_time_and_timers_fire_when_they_are_due() {
    let task = |_, _, notes: Notes<[Duration; 3]>| async move {
        let began = (Instant::now(), tokio::time::Instant::now(), SystemTime::now());
        for wait in [7, 300, 50_000] {
            sleep(wait * MS).await;
            notes.push([began.0.elapsed(), began.1.elapsed(), began.2.elapsed().unwrap()]);
        }
    };
    let mut events = 0;
    let seen = run_and_record(spec(1), task, |simulation| {
        run_for_a_minute(simulation);
        events = simulation.events();
    });
    assert_eq!(seen, [7, 307, 50_307].map(|ms| [ms * MS; 3]));
    assert!(events < 40, "{events} events for three timers");
}

#[test]
fn a_call_takes_a_round_trip_or_its_time_out() {
    let task = |port: Port<Echo>, _, notes: Notes<(bool, Duration)>| async move {
        for _ in 0..2 {
            let began = Instant::now();
            let answer = port.call(ReplicaId(1), ping(), 100 * MS).await;
            notes.push((answer.is_ok(), began.elapsed()));
        }
    };
    let seen = run_and_record(spec(1), task, |simulation| {
        simulation.run_until(at(25));
        simulation.inject(Fault::Crash(ReplicaId(1))).unwrap();
        run_for_a_minute(simulation);
    });
    assert_eq!(seen, [(true, 20 * MS), (false, 100 * MS)]);
}

#[test]
fn a_pause_stops_the_tasks_and_not_the_clock() {
    let task = |_, _, notes: Notes<Duration>| async move {
        let began = Instant::now();
        sleep(20 * MS).await;
        notes.push(began.elapsed());
    };
    let seen = run_and_record(spec(1), task, |simulation| {
        for (until, fault) in [(10, Fault::Pause(ReplicaId(0))), (500, Fault::Resume(ReplicaId(0)))] {
            simulation.run_until(at(until));
            simulation.inject(fault).unwrap();
        }
        run_for_a_minute(simulation);
    });
    assert_eq!(seen, [500 * MS]);
}

#[test]
fn crash_ends_tasks_and_keeps_only_flushed_records() {
    let task = |port: Port<Echo>, records: Vec<Command>, notes: Notes<Vec<u64>>| async move {
        notes.push(records.iter().map(|record| record.id().0).collect());
        port.persist(|| Command::new(CommandId(1), b""));
        port.sync().await;
        port.persist(|| Command::new(CommandId(2), b""));
        sleep(200 * MS).await;
        notes.push(vec![200]);
    };
    let seen = run_and_record(SimulationSpec { durable: true, ..spec(1) }, task, |simulation| {
        simulation.run_until(at(100));
        simulation.inject(Fault::Crash(ReplicaId(0))).unwrap();
        simulation.inject(Fault::Restart(ReplicaId(0))).unwrap();
        run_for_a_minute(simulation);
    });
    assert_eq!(seen, [vec![], vec![1], vec![200]]);
}

#[test]
fn a_snapshot_has_exactly_the_commands_that_were_delivered_before_it() {
    let task = |port: Port<Echo>, _, notes: Notes<Option<Slot>>| async move {
        port.deliver(Slot(0), Command::new(CommandId(0), b""));
        let snapshot = port.snapshot();
        port.deliver(Slot(1), Command::new(CommandId(1), b""));
        notes.push(snapshot.await.0);
        notes.push(port.snapshot().await.0);
    };
    assert_eq!(run_and_record(spec(1), task, run_for_a_minute), [Some(Slot(0)), Some(Slot(1))]);
}

/// Returns the error with which a simulation ends if a task calls this function after some time.
fn simulation_error(work: fn()) -> LaunchError {
    let probe = Probe::new(move |_, _| async move {
        sleep(MS).await;
        work();
    });
    let ended = catch_unwind(AssertUnwindSafe(|| run_for_a_minute(&mut *probe.simulate(&spec(1)).unwrap())));
    *ended.unwrap_err().downcast().unwrap()
}

#[test]
fn the_first_panic_of_any_task_ends_the_simulation_with_its_message() {
    let error = simulation_error(|| {
        let core = tokio::spawn(async { panic!("the log has a gap") });
        tokio::spawn(async { assert!(core.await.is_ok(), "the core has stopped") });
    });
    let error = error.to_string();
    assert!(error.contains("the log has a gap") && error.contains("virtual_time.rs"), "{error}");
}

#[test]
fn each_thing_that_cannot_be_simulated_is_named() {
    let cases: [(fn(), &str); 7] = [
        (|| drop(std::thread::spawn(|| {})), "starts a thread"),
        (|| drop(tokio::task::spawn_blocking(|| {})), "starts a thread"),
        (|| std::thread::sleep(MS), "blocks its thread"),
        (|| std::thread::park_timeout(MS), "blocks its thread"),
        (|| drop(std::net::UdpSocket::bind("127.0.0.1:0")), "opens a real socket"),
        (|| drop(std::fs::File::open("Cargo.toml").unwrap().sync_data()), "flushes a real file"),
        (
            || {
                let began = Instant::now();
                while began.elapsed() < MS {}
            },
            "busy loop",
        ),
    ];
    for (work, reason) in cases {
        let error = simulation_error(work);
        assert!(matches!(&error, LaunchError::Library(why) if why.contains(reason)), "{reason}: {error}");
    }
}

#[test]
fn thread_at_startup_fails_the_launch_instead_of_skipping() {
    let probe = Probe::new(|_, _| async { drop(tokio::task::spawn_blocking(|| {})) });
    let error = probe.simulate(&spec(1)).err().unwrap();
    assert!(matches!(&error, LaunchError::Library(why) if why.contains("starts a thread")), "{error}");
}
