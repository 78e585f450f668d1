//! Tests the verdicts on queues.

use super::histories::Expected::{Safe, Unchecked, Unsafe};
use super::histories::{assert_verdict, assert_verdict_with, options};
use super::sets_and_counters::sequence;
use super::*;

#[test]
fn every_copy_of_an_element_has_to_come_out() {
    let with = |rest| sequence(&["0 enqueue 7", "1 dequeue 7", "0 enqueue 7", rest]);
    assert_verdict(&with("1 drain []"), Unsafe("the queue lost 7 (line 5)"));
    assert_verdict(
        &with("1 drain [7]"),
        Safe("before its enqueue; any order and any empty answer is accepted)"),
    );
    assert_verdict(&with("1 drain [7 7]"), Safe("but it returned 1 duplicate"));
    // A duplicate does not make up for a copy that is enqueued later.
    let early = sequence(&["0 enqueue 7", "1 dequeue 7", "1 dequeue 7", "0 enqueue 7", "1 drain []"]);
    assert_verdict(&early, Unsafe("the queue lost 7 (line 7)"));
}

#[test]
fn an_element_comes_out_only_after_its_enqueue_began() {
    let early = sequence(&["1 dequeue 7", "0 enqueue 7", "1 drain []"]);
    assert_verdict(&early, Unsafe("returned elements that were enqueued only later: 7 (line 1)"));
    for (enqueue, drain) in
        [("0 enqueue 7", "1 drain [99]"), ("0 enqueue a", "1 drain [b]"), ("fail 0 enqueue 7", "1 drain [7]")]
    {
        assert_verdict(&sequence(&[enqueue, drain]), Unsafe("that were never enqueued"));
    }
    assert_verdict(&sequence(&["0 enqueue 7", "1 drain [{:body 7}]"]), Unchecked("different notations"));
    assert_verdict(&sequence(&["0 add a", "1 read [b]"]), Unsafe("that were never added"));
}

#[test]
fn unknown_outcomes_explain_only_what_they_may_have_taken() {
    let with = |first, second| sequence(&["0 enqueue 1", "0 enqueue 2", first, second]);
    assert_verdict(
        &with("info 1 dequeue nil", "2 drain [2]"),
        Unchecked("1 acknowledged element never came out"),
    );
    assert_verdict(&with("info 1 dequeue nil", "2 drain []"), Unsafe("lost at least 1 of 1 (line 1), 2"));
    assert_verdict(&with("2 drain [2]", "info 1 dequeue nil"), Unsafe("lost 1 (line 1)"));
    assert_verdict(&with("info 1 drain nil", "2 drain [2]"), Unchecked("removed by the `drain` in line 5"));
    assert_verdict(&with("1 dequeue 1", "2 drain :exhausted"), Unchecked("removed by the `drain` in line 7"));
    assert_verdict(
        &with("1 dequeue 9", "info 2 drain nil"),
        Unsafe(". Safety was not checked for the queue"),
    );
    let without_value = with("1 dequeue 1", "2 drain [2]").replace(":f :dequeue :value 1", ":f :dequeue");
    assert_verdict(&without_value, Unchecked("removed by the `dequeue` in line 5"));
}

#[test]
fn enqueues_after_the_last_drain_are_not_called_safe() {
    let with = |more: &[&str]| sequence(&[&["0 enqueue 1", "1 drain [1]", "0 enqueue 2"], more].concat());
    assert_verdict(&with(&[]), Safe("leaving out 1 addition too late for the last drain"));
    assert_verdict(
        &with(&["0 enqueue 3"]),
        Unchecked("2 of 3 acknowledged additions came after the last drain"),
    );
    assert_verdict(&with(&["fail 1 drain nil"]), Unchecked("the final drain in line 7 did not succeed"));
}

#[test]
fn nothing_that_the_check_ignores_is_called_safe() {
    assert_verdict(
        &sequence(&["0 enqueue 1", "1 read [9]", "1 drain [1]"]),
        Unchecked("the reads of the queue, the first in line 3"),
    );
    assert_verdict(&sequence(&["0 acquire nil", "1 read 9"]), Unchecked("the reads of the lock"));
    assert_verdict(&sequence(&["0 enqueue nil", "1 drain []"]), Unchecked("line 1 has no `value`"));
    let five = Options { initial: Some("5".into()), ..options() };
    assert_verdict_with(
        &five,
        &sequence(&["0 enqueue 1", "1 drain [1]"]),
        Unchecked("initial value is not a list"),
    );
}

#[test]
fn a_later_drain_does_not_excuse_a_loss() {
    let lost = ["0 enqueue 1", "0 enqueue 2", "0 drain [1]", "info 1 dequeue nil", "0 drain []"];
    assert_verdict(&sequence(&lost), Unsafe("the queue lost 2 (line 3)"));
    let taken = ["0 enqueue 1", "0 drain [1]", "0 enqueue 2", "info 1 dequeue nil", "0 drain []"];
    assert_verdict(&sequence(&taken), Unchecked("1 acknowledged element never came out"));
}
