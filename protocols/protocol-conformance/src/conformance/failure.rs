//! The verdict of a check. A failure is one paragraph with the requirement, the observed result, the cluster and the
//! seed. Ordinary backtraces are suppressed, because their hundred lines would hide it.

use std::any::Any;
use std::cell::RefCell;
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, set_hook, take_hook};
use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;

use async_trait::async_trait;
use protocol_core::simulation::on_fresh_thread;
use protocol_core::{
    Cluster, ClusterSpec, LaunchError, LaunchSpec, Observation, Protocol, Replicas, Settings, Simulation,
    SimulationSpec,
};

use super::demands;

/// The maximum number of characters shown of a failure's cause.
const MAX_CAUSE_CHARS: usize = 1_000;

thread_local! {
    /// The check that this thread runs, and the cluster that it launched last.
    static RUNNING: RefCell<Option<RunningCheck>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct RunningCheck {
    check: String,
    cluster: String,
    /// The latest panic message.
    caught: String,
    /// The reason why the check, or a part of it, was skipped.
    not_tried: Option<String>,
    /// Whether the protocol's replicas never restart.
    never_restarts: bool,
    /// Whether the whole check was skipped.
    is_skipped: bool,
    /// The shortest time for which the check waited for something that must not happen.
    waited: Option<(Duration, Clock)>,
}

/// The clock on which a check waits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Clock {
    Real,
    Virtual,
}

/// Runs a part of this thread's check on a fresh thread, which is needed to compare two simulations.
pub(crate) fn on_check_thread<T: Send>(part: impl FnOnce() -> T + Send) -> T {
    let running = RUNNING.take();
    let (ended, running) = on_fresh_thread(|| {
        RUNNING.set(running);
        (catch_unwind(AssertUnwindSafe(part)), RUNNING.take())
    });
    RUNNING.set(running);
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The outcome of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The check passed for everything that the protocol supports.
    Passed,
    /// The check was not tried, for this reason.
    Skipped(String),
    /// The check failed. The text has the requirement, the observed result and the cluster.
    Failed(String),
}

/// Runs a check, which receives the protocol and fails by panicking. The text says how long the check waited for
/// something that must not happen, if it did.
pub(super) fn run(
    protocol: &dyn Protocol,
    check: &str,
    run: impl FnOnce(&dyn Protocol),
) -> (Verdict, Option<String>) {
    begin_check(check);
    let never_restarts = protocol.descriptor().particulars.never_restarts;
    RUNNING.with_borrow_mut(|running| running.iter_mut().for_each(|one| one.never_restarts = never_restarts));
    let ended = catch_unwind(AssertUnwindSafe(|| run(&LaunchRecorder(protocol))));
    let RunningCheck { caught, cluster, not_tried, is_skipped, waited, .. } =
        RUNNING.take().unwrap_or_default();
    let waited = waited.map(|(time, clock)| {
        format!(
            "{:.1} s{}",
            time.as_secs_f64(),
            if clock == Clock::Virtual { " of virtual time" } else { "" }
        )
    });
    let verdict = match ended {
        Ok(()) => {
            not_tried.filter(|_| is_skipped || cluster.is_empty()).map_or(Verdict::Passed, Verdict::Skipped)
        }
        Err(panic) if panic.is::<NoRestart>() => {
            Verdict::Skipped("it has passed up to a restart, and its replicas never restart".into())
        }
        Err(panic) => {
            // A replica that fails with an error unwinds without a message.
            let cause = panic.downcast_ref::<LaunchError>().map_or(caught, ToString::to_string);
            Verdict::Failed(format!(
                "{} ({})",
                with_requirement(check, &cause),
                cluster.trim_start_matches(", ")
            ))
        }
    };
    (verdict, waited)
}

/// Records that this thread's check waited for something that must not happen. The shortest wait is reported.
pub(super) fn record_wait(time: Duration, clock: Clock) {
    RUNNING.with_borrow_mut(|running| {
        if let Some(check) = running {
            check.waited = check.waited.into_iter().chain([(time, clock)]).min();
        }
    });
}

/// The reason why a check ends early.
struct NoRestart;

/// Ends this thread's check as not tried if the protocol's replicas never restart.
pub(super) fn before_a_restart() {
    if RUNNING.with_borrow(|running| running.as_ref().is_some_and(|one| one.never_restarts)) {
        std::panic::resume_unwind(Box::new(NoRestart));
    }
}

/// Forgets the cluster that was launched last, because it was no part of the check.
pub(super) fn forget_launch() {
    RUNNING.with_borrow_mut(|running| running.iter_mut().for_each(|one| one.cluster.clear()));
}

/// Records that this thread's check, or the part `what` of it, was not tried.
///
/// # Panics
///
/// Panics if an ordinary test has called the check, because that test would count as passed.
pub(super) fn not_tried(what: &str, why: &str) {
    let is_recorded = RUNNING.with_borrow_mut(|running| {
        let Some(running) = running else { return false };
        running.not_tried = Some(why.into());
        running.is_skipped |= running.check == what;
        true
    });
    assert!(is_recorded, "not tried: {what}: {why}");
}

fn begin_check(check: &str) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = take_hook();
        set_hook(Box::new(move |panic| {
            protocol_core::panics::note(panic);
            let kept = RUNNING.with_borrow_mut(|running| {
                running.as_mut().map(|running| running.caught = describe_panic(panic))
            });
            if kept.is_none() || std::env::var("RUST_BACKTRACE").is_ok_and(|wanted| wanted == "full") {
                usual(panic);
            }
        }));
    });
    RUNNING.set(Some(RunningCheck { check: check.into(), ..RunningCheck::default() }));
}

fn describe_panic(panic: &PanicHookInfo) -> String {
    let cause = panic.payload_as_str().unwrap_or("a panic without a message");
    // Only the checks' own assertions are known to have the expected value on the right.
    let is_own =
        panic.location().is_some_and(|place| Path::new(place.file()).parent() == Path::new(file!()).parent());
    let reworded = reword_assert_eq(cause).filter(|_| is_own);
    let cause = reworded.as_deref().unwrap_or(cause);
    let shown = cause.char_indices().nth(MAX_CAUSE_CHARS).map_or(cause, |(end, _)| &cause[..end]);
    let cut = if shown.len() < cause.len() { " …" } else { "" };
    format!("{shown}{cut}")
}

/// Rewords the message of a failed `assert_eq!` without "left" and "right". Returns `None` for any other panic.
fn reword_assert_eq(cause: &str) -> Option<String> {
    let (what, values) =
        cause.strip_prefix("assertion `left == right` failed: ")?.split_once("\n  left: ")?;
    let (found, expected) = values.split_once("\n right: ")?;
    Some(format!("{what}: found {found}, expected {expected}"))
}

/// Prefixes the cause with the check's requirement. Both go on one line, because the gate shows only the first line of
/// a failed test.
fn with_requirement(check: &str, cause: &str) -> String {
    demands::requirement(check).map_or_else(|| cause.to_string(), |demand| format!("{demand} Seen: {cause}"))
}

/// A wrapper that records each launch of a protocol. It forwards every method of [`Protocol`] that callers use.
struct LaunchRecorder<'a>(&'a dyn Protocol);

fn record_launch(replicas: usize, place: &str, seed: u64, settings: &Settings) {
    let mut cluster = format!(", {replicas} replicas {place}, seed {seed}");
    for (name, value) in settings.values() {
        write!(cluster, ", {name} = {value}").ok();
    }
    RUNNING.with_borrow_mut(|running| running.iter_mut().for_each(|one| one.cluster.clone_from(&cluster)));
}

#[async_trait]
impl Protocol for LaunchRecorder<'_> {
    protocol_core::forward_description!(0);

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        record_launch(spec.replicas, "in virtual time", spec.seed, &spec.settings);
        self.0.replicas(spec)
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        let place = format!("on {} and {}", spec.network.kind.name(), spec.storage.name());
        record_launch(spec.replicas, &place, spec.seed, &spec.settings);
        self.0.launch(spec).await
    }

    async fn join(&self, invitation: &str) -> Result<Arc<dyn Cluster>, LaunchError> {
        self.0.join(invitation).await
    }

    fn is_program(&self) -> bool {
        self.0.is_program()
    }

    fn as_any(&self) -> Option<&dyn Any> {
        self.0.as_any()
    }

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        record_launch(spec.replicas, "in virtual time", spec.seed, &spec.settings);
        self.0.simulate(spec)
    }
}

/// Returns a summary of a cluster's status, in one or two lines.
pub fn brief(seen: &Observation) -> String {
    let mut text = match (seen.leader, seen.view) {
        (Some(leader), Some(view)) => format!("replica {leader} leads in view {}", view.0),
        (None, Some(view)) => format!("no leader in view {}", view.0),
        _ => "no leader".to_string(),
    };
    let delivered: Vec<String> = seen.replicas.iter().map(|one| one.delivered.to_string()).collect();
    write!(text, "; deliveries by replica: {}", delivered.join(", ")).ok();
    for (id, replica) in seen.replicas.iter().enumerate() {
        match &replica.failure {
            Some(failure) => write!(text, "; replica {id} stopped: {failure}").ok(),
            None if !replica.live => write!(text, "; replica {id} is down").ok(),
            None => None,
        };
        if let Some(first) = replica.misbehaviour.first() {
            write!(text, "; replica {id} accuses replica {}: {}", first.replica, first.what).ok();
        }
    }
    if seen.resubmissions > 0 {
        write!(text, "; {} commands were sent again", seen.resubmissions).ok();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_names_what_was_found_and_expected() {
        let compare = |answers: u64| assert_eq!(answers, 90, "answers");
        let panic = catch_unwind(|| compare(30)).unwrap_err();
        let cause = panic.downcast_ref::<String>().unwrap();
        assert_eq!(reword_assert_eq(cause).as_deref(), Some("answers: found 30, expected 90"));
        assert_eq!(reword_assert_eq("command 0 got no answer"), None);
    }
}
