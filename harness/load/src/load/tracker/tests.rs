//! Tests how the tracker counts answers, failures and timeouts.

use super::*;
use protocol_core::{Phases, Slot};

const COMMITTED: Result<Committed, SubmitError> = Ok(Committed {
    slot: Slot(1),
    output: 0,
    phases: Phases { submission_ns: 0, replication_ns: 0, quorum_wait_ns: 0, application_ns: 0, fsync_ns: 0 },
});

#[test]
fn latency_counts_from_the_intended_time_and_failures_count_too() {
    let tracker = RequestTracker::new(Instant::now() - Duration::from_secs(1), Duration::from_secs(10), 2);
    let now = tracker.now_ns();
    let first = tracker.send(now - 5_000_000, now);
    let second = tracker.send(now, now);
    assert_eq!(tracker.send(now, now), None, "only two may be in flight");
    tracker.answer(first.unwrap(), COMMITTED);
    tracker.answer(second.unwrap(), Err(SubmitError::Unavailable));
    tracker.answer(second.unwrap(), COMMITTED);
    let recorder = tracker.turn(Recorder::new(Duration::from_secs(10)));
    assert!(recorder.response.min() < recorder.response.max());
    assert!(recorder.service.max() < recorder.response.max());
    assert_eq!((recorder.sent, recorder.succeeded, recorder.refused, recorder.shed), (2, 1, 1, 1));
    assert_eq!((recorder.response.len(), recorder.late), (3, 1));
    assert_eq!(tracker.acknowledged().len(), 2, "an answer that comes late is still a promise");
    assert_eq!((tracker.open(), tracker.submitted()), (0, 2));
}

#[test]
fn requests_without_an_answer_time_out_once() {
    let tracker = RequestTracker::new(Instant::now() - Duration::from_secs(5), Duration::from_secs(1), 10);
    let now = tracker.now_ns();
    let old = tracker.send(now - 4_000_000_000, now - 4_000_000_000).unwrap();
    tracker.send(now, now);
    tracker.give_up_overdue();
    tracker.give_up_overdue();
    tracker.answer(old, COMMITTED);
    let recorder = tracker.turn(Recorder::new(Duration::from_secs(1)));
    assert_eq!((recorder.timed_out, recorder.late, tracker.open()), (1, 1, 1));
}

#[test]
fn traced_tracker_keeps_the_route_of_a_late_acknowledgement() {
    let tracker =
        RequestTracker::new(Instant::now() - Duration::from_secs(5), Duration::from_secs(1), 10).traced();
    let [late, refused] = [7, 8].map(|sent| tracker.send(0, sent).unwrap());
    tracker.give_up_overdue();
    tracker.note_resubmission(late);
    tracker.acknowledge(late, ReplicaId(2), COMMITTED.unwrap());
    tracker.answer(refused, Err(SubmitError::Unavailable));
    let [late, refused] = tracker.take_sent()[..] else { panic!() };
    assert!(late.sent_ns == 7 && late.acknowledged_ns.is_some() && late.route.was_resubmitted);
    assert_eq!((late.route.acknowledged_by, refused), (Some(ReplicaId(2)), SentRequest::new(8, false)));
}

#[test]
fn unsupported_requests_do_not_count_as_fast_responses() {
    let tracker = RequestTracker::new(Instant::now() - Duration::from_secs(5), Duration::from_secs(1), 10);
    let now = tracker.now_ns();
    for (error, is_slow) in [(SubmitError::Unavailable, false), (SubmitError::Unsupported("limit"), true)] {
        tracker.answer(tracker.send(now, now).unwrap(), Err(error));
        let recorder = tracker.turn(Recorder::new(Duration::from_secs(1)));
        assert_eq!((recorder.refused, recorder.response.max() >= 990_000_000), (1, is_slow), "{error}");
    }
}

#[test]
fn answer_after_an_unnoticed_timeout_counts_as_timed_out() {
    let tracker = RequestTracker::new(Instant::now() - Duration::from_secs(5), Duration::from_millis(90), 10);
    let now = tracker.now_ns();
    let late = tracker.send(now - 100_000_000, now - 100_000_000).unwrap();
    tracker.answer(late, COMMITTED);
    let recorder = tracker.turn(Recorder::new(Duration::from_millis(90)));
    assert_eq!((recorder.succeeded, recorder.timed_out, recorder.late), (0, 1, 1));
    assert!(recorder.response.max() >= 100_000_000 && tracker.acknowledged().len() == 1);
}

#[test]
fn requests_from_the_warm_up_leave_no_time_and_no_failure() {
    let tracker = RequestTracker::new(Instant::now() - Duration::from_secs(60), Duration::from_secs(30), 10);
    let now = tracker.now_ns();
    let [_, slow, refused] =
        [40, 20, 20].map(|age_s| now - age_s * 1_000_000_000).map(|sent| tracker.send(sent, sent).unwrap());
    tracker.end_warm_up();
    let counted = tracker.send(now, now).unwrap();
    tracker.give_up_overdue();
    tracker.answer(slow, COMMITTED);
    tracker.answer(refused, Err(SubmitError::Unavailable));
    tracker.answer(counted, COMMITTED);
    let recorder = tracker.turn(Recorder::new(Duration::from_secs(30)));
    assert_eq!((recorder.response.len(), recorder.service.len(), recorder.failed()), (1, 1, 0));
    assert_eq!((recorder.succeeded, tracker.acknowledged().len(), tracker.open()), (2, 2, 0));
}
