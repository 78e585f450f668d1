//! Tests how the tracker counts answers, failures and timeouts.

use protocol_core::Slot;

use super::*;

const COMMITTED: Result<Committed, SubmitError> = Ok(Committed {
    slot: Slot(1),
    output: 0,
    phases: Phases { submission_ns: 0, replication_ns: 0, quorum_wait_ns: 0, application_ns: 0, fsync_ns: 0 },
});

/// Returns a tracker whose clock began a minute ago, and its current window.
fn tracker(timeout: Duration, max_in_flight: usize) -> (RequestTracker, WindowId) {
    let tracker = RequestTracker::new(Instant::now() - Duration::from_secs(60), timeout, max_in_flight);
    let window = tracker.begin_window(tracker.new_recorder());
    (tracker, window)
}

#[test]
fn latency_counts_from_the_intended_time_and_failures_count_too() {
    let (tracker, window) = tracker(Duration::from_secs(10), 2);
    let now = tracker.now_ns();
    let first = tracker.send(now - 5_000_000, now);
    let second = tracker.send(now, now);
    assert_eq!(tracker.send(now, now), None, "only two may be in flight");
    tracker.answer(first.unwrap(), COMMITTED);
    tracker.answer(second.unwrap(), Err(SubmitError::Unavailable));
    tracker.answer(second.unwrap(), COMMITTED);
    let Recorder { requests, service, .. } = tracker.take_if_ended(window).unwrap();
    assert!(service.min() + 4_000_000 < requests.response.min());
    assert_eq!(requests.counts, Counts { due: 3, answered: 1, failed: 2, timed_out: 0, arrived: 1 });
    assert_eq!((requests.response.len(), service.len(), tracker.late()), (3, 3, 1));
    assert_eq!(tracker.acknowledged().len(), 2, "an answer that comes late is still a promise");
    assert_eq!((tracker.open(), tracker.submitted()), (0, 2));
}

#[test]
fn requests_without_an_answer_time_out_once() {
    let (tracker, _) = tracker(Duration::from_secs(30), 10);
    let now = tracker.now_ns();
    let old = tracker.send(now - 40_000_000_000, now - 40_000_000_000).unwrap();
    tracker.send(now, now);
    tracker.give_up_overdue();
    tracker.give_up_overdue();
    tracker.answer(old, COMMITTED);
    assert_eq!((tracker.total().timed_out, tracker.late(), tracker.open()), (1, 1, 1));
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
fn refused_requests_do_not_count_as_fast_responses() {
    for error in [SubmitError::Unavailable, SubmitError::Unsupported("limit")] {
        let (tracker, window) = tracker(Duration::from_secs(1), 10);
        let now = tracker.now_ns();
        tracker.answer(tracker.send(now, now).unwrap(), Err(error));
        let Recorder { requests, service, .. } = tracker.take_if_ended(window).unwrap();
        assert_eq!(requests.counts.failed, 1, "{error}");
        assert!(requests.response.min() >= 990_000_000 && service.min() >= 990_000_000, "{error}");
    }
}

#[test]
fn answer_after_an_unnoticed_timeout_counts_as_timed_out() {
    let (tracker, window) = tracker(Duration::from_millis(90), 10);
    let now = tracker.now_ns();
    let late = tracker.send(now - 100_000_000, now - 100_000_000).unwrap();
    tracker.answer(late, COMMITTED);
    let requests = tracker.take_if_ended(window).unwrap().requests;
    assert_eq!((requests.counts.answered, requests.counts.timed_out, tracker.late()), (0, 1, 1));
    assert!(requests.response.max() >= 90_000_000 && tracker.acknowledged().len() == 1);
}

#[test]
fn requests_of_an_earlier_window_leave_no_time_and_no_failure() {
    let (tracker, earlier) = tracker(Duration::from_secs(30), 10);
    let now = tracker.now_ns();
    let [_, slow, refused] =
        [40, 20, 20].map(|age_s| now - age_s * 1_000_000_000).map(|sent| tracker.send(sent, sent).unwrap());
    let later = tracker.begin_window(tracker.new_recorder());
    let counted = tracker.send(now, now).unwrap();
    tracker.give_up_overdue();
    assert!(tracker.take_if_ended(earlier).is_none());
    tracker.answer(slow, COMMITTED);
    tracker.answer(refused, Err(SubmitError::Unavailable));
    tracker.answer(counted, COMMITTED);
    let [earlier, later] = [earlier, later].map(|window| tracker.take_if_ended(window).unwrap());
    assert_eq!(earlier.requests.counts, Counts { due: 3, answered: 1, failed: 1, timed_out: 1, arrived: 0 });
    assert_eq!(later.requests.counts, Counts { due: 1, answered: 1, failed: 0, timed_out: 0, arrived: 2 });
    assert_eq!((later.requests.response.len(), later.service.len(), tracker.acknowledged().len()), (1, 1, 2));
}
