//! Tests that every read of a set or a counter is checked.

use super::histories::Expected::{Safe, Unchecked, Unsafe};
use super::histories::{assert_verdict, assert_verdict_with, options};
use super::*;

/// Builds a sequential history. Each operation is `process operation value`, optionally preceded by `final`, `info` or
/// `fail`.
pub(super) fn sequence(operations: &[&str]) -> String {
    let entries = |operation: &&str| {
        let (mark, rest) = operation.split_at(operation.find(|c: char| c.is_ascii_digit()).unwrap());
        let [process, what, value] = rest.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{operation}")
        };
        let asked = if matches!(what, "add" | "enqueue") { value } else { "nil" };
        let is_final = mark == "final ";
        let kind = if mark.is_empty() || is_final { "ok" } else { mark };
        format!(
            "{{:process {process} :type :invoke :f :{what} :value {asked} :final? {is_final}}}\n\
             {{:process {process} :type :{kind} :f :{what} :value {value}}}\n"
        )
    };
    operations.iter().map(entries).collect()
}

fn starting_as(initial: &str) -> Options {
    Options { initial: Some(initial.into()), ..options() }
}

#[test]
fn a_first_read_with_more_than_was_added_is_wrong_only_from_a_given_start() {
    for (operations, start, empty) in
        [(["0 add 1", "1 read 6"], "5", "0"), (["0 add 1", "1 read [9 1]"], "[9]", "[]")]
    {
        let history = sequence(&operations);
        assert_verdict(&history, Unchecked("say how it began with `--initial`"));
        assert_verdict_with(&starting_as(start), &history, Safe(""));
        assert_verdict_with(&starting_as(empty), &history, Unsafe(""));
    }
}

#[test]
fn any_read_of_a_set_can_invent_an_element() {
    let with = |read| sequence(&["0 add 1", "fail 0 add 3", read, "0 add 2", "1 read [1 2]"]);
    assert_verdict(
        &with("1 read [1]"),
        Safe(
            "safe (no element was lost, invented or read before its addition; this is weaker than linearizability):",
        ),
    );
    assert_verdict_with(
        &starting_as("[]"),
        &with("1 read [1 99]"),
        Unsafe("that were never added, in the read in line 5: 99"),
    );
    assert_verdict(&with("1 read [1 3]"), Unsafe("that were never added, in the read in line 5: 3 (line 3)"));
    assert_verdict(
        &with("1 read [1 2]"),
        Unsafe("that were added only later, in the read in line 5: 2 (line 7)"),
    );
    assert_verdict(
        &with("1 read [1 1]"),
        Unsafe("more often than they were added, in the read in line 5: 1 (line 1)"),
    );
    assert_verdict(
        &sequence(&["0 add 1", "1 read [1 1]", "0 add 1"]),
        Unsafe("more often than they were added"),
    );
    assert_verdict(&with("1 read busy"), Unchecked(""));
    assert_verdict(&sequence(&["fail 0 add 3", "1 read [3]"]), Unsafe("never added"));
}

#[test]
fn a_read_that_misses_an_element_is_stale_or_shows_a_loss() {
    let with = |first, second| sequence(&["0 add 1", "0 add 2", first, second]);
    assert_verdict(
        &with("1 read [1]", "1 read [1 2]"),
        Safe("addition, but the read invoked in line 5 was stale"),
    );
    assert_verdict(
        &with("1 read [1]", "2 read [1 2]"),
        Unchecked("the last read of a process, in line 5, lacks 2 (line 3)"),
    );
    assert_verdict(
        &with("final 1 read [1]", "final 2 read [1 2]"),
        Unsafe("lost 2 (line 3): known to be there, but missing from the read in line 5"),
    );
    assert_verdict(&with("1 read [1 2]", "1 read nil"), Unsafe("lost 1 (line 1), 2 (line 3)"));
    // An addition with an unknown outcome has taken effect once a read shows it.
    assert_verdict(&sequence(&["info 0 add 1", "1 read [1]", "1 read []"]), Unsafe("lost 1 (line 3)"));
}

#[test]
fn a_counter_stays_between_what_is_acknowledged_and_what_is_attempted() {
    let with = |read: &str| sequence(&["0 add 5", "info 1 add 3", "info 2 add -1", "fail 0 add 100", read]);
    assert_verdict(&with("0 read 6"), Unchecked("is within its bounds, but it was not checked"));
    for value in [4, 8] {
        assert_verdict(&with(&format!("0 read {value}")), Safe("to 2 operations on 1 counter"));
    }
    for value in [3, 9] {
        let text = with(&format!("0 read {value}"));
        assert_verdict_with(
            &starting_as("0"),
            &text,
            Unsafe("to the read invoked in line 9, but the additions allow only 4 to 8"),
        );
    }
    assert_verdict(&with("0 read 5.5"), Unchecked("invoked in line 9 has no 64-bit integer"));
    let ten = sequence(&["0 add 5", "1 read 10"]);
    assert_verdict_with(
        &starting_as("0"),
        &ten,
        Unsafe("the counter returned 10 to the read invoked in line 3, but the additions allow only 5"),
    );
    assert_verdict_with(&starting_as("5"), &ten, Safe("1 counter"));
    assert_verdict(
        "0 :invoke :add [x 2]\n1 :invoke :read [x nil]\n1 :ok :read [x 2]\n0 :ok :add [x 2]",
        Safe("1 counter"),
    );
}

#[test]
fn a_counter_moves_between_two_reads_as_the_additions_do() {
    let with = |other| sequence(&["info 0 add 1", other, "final 2 read 1", "final 3 read 0"]);
    assert_verdict(
        &with("fail 1 add -1"),
        Unsafe("and later 0 to that in line 7, but the additions between"),
    );
    assert_verdict(&sequence(&["info 0 add 1", "1 read 0", "1 read 1"]), Safe("1 counter"));
    assert_verdict(&sequence(&["info 0 add 1", "1 read 1", "2 add 1", "1 read 1"]), Unsafe("and later 1"));
}

#[test]
fn a_counter_with_final_reads_may_lag_before_them() {
    let with = |early, last| sequence(&["0 add 5", early, last]);
    assert_verdict(&with("1 read 0", "final 1 read 5"), Safe("but the read invoked in line 3 was stale"));
    assert_verdict(&with("1 read 0", "1 read 5"), Unsafe("returned 0"));
    assert_verdict(&with("1 read 6", "final 1 read 5"), Unsafe("returned 6"));
    assert_verdict(&with("1 read 5", "final 1 read 0"), Unsafe("returned 0"));
}

#[test]
fn additions_that_no_read_follows_are_not_called_safe() {
    let with = |more: &[&str]| sequence(&[&["0 add 1", "1 read [1]", "0 add 2"], more].concat());
    assert_verdict(&with(&[]), Safe("leaving out 1 addition too late for the last read"));
    assert_verdict(&with(&["0 add 3"]), Unchecked("2 of 3 acknowledged additions came after the last read"));
    let failed = with(&[]) + "{:process 1 :type :invoke :f :read :final? true}";
    assert_verdict(&failed, Unchecked("the final read in line 7 did not succeed"));
    let overlapping =
        sequence(&["0 add 1"]) + "{:process 1 :type :invoke :f :read}" + &sequence(&["0 add 2"]);
    assert_verdict(
        &(overlapping + "{:process 1 :type :ok :f :read :value [1]}"),
        Safe("leaving out 1 addition"),
    );
    let lagging = sequence(&["0 add 5", "1 read 0"]) + "{:process 1 :type :invoke :f :read :final? true}";
    assert_verdict(&lagging, Unchecked("the final read in line 5 did not succeed"));
    assert_verdict(&sequence(&["1 read 0", "0 add 1"]), Unchecked("1 of 1 acknowledged additions"));
    assert_verdict(&sequence(&["0 add 1", "1 read [99]"]), Unsafe("never added"));
}

#[test]
fn no_read_lags_behind_an_earlier_final_read() {
    let counter = |read| sequence(&["0 add 1", "final 0 read 1", "0 add 1", read, "final 0 read 2"]);
    assert_verdict(&counter("0 read 0"), Unsafe("returned 0 to the read invoked in line 7"));
    assert_verdict(&counter("0 read 1"), Safe("the read invoked in line 7 was stale"));
    let set = |read| sequence(&["0 add 1", "final 0 read [1]", "0 add 2", read, "0 read [1 2]"]);
    assert_verdict(&set("0 read []"), Unsafe("lost 1 (line 3)"));
    assert_verdict(&set("0 read [1]"), Safe("the read invoked in line 7 was stale"));
}

#[test]
fn a_lagging_last_read_is_undecided_if_the_final_read_failed() {
    let failed = "{:process 1 :type :invoke :f :read :final? true}";
    let undecided = "the final read in line 7 did not succeed, so what the read in line 5 lacks may be lost";
    assert_verdict(&(sequence(&["0 add 5", "1 read 5", "1 read 0"]) + failed), Unchecked(undecided));
    assert_verdict(&(sequence(&["0 add 1", "0 add 2", "1 read [1]"]) + failed), Unchecked(undecided));
    assert_verdict(&(sequence(&["0 add 5", "1 read 0", "1 read 5"]) + failed), Safe("was stale"));
}
