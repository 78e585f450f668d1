//! Tests the verdicts on histories in the common notations.

use super::super::*;

/// An expected verdict, with a fragment of its message.
#[derive(Clone, Copy, Debug)]
pub(super) enum Expected {
    Safe(&'static str),
    Unsafe(&'static str),
    Unchecked(&'static str),
    Refused(&'static str),
}
use Expected::{Refused, Safe, Unchecked, Unsafe};

pub(super) fn options() -> Options {
    Options::default()
}

#[track_caller]
pub(super) fn assert_verdict_with(options: &Options, text: &str, expected: Expected) {
    let imported = parse(Path::new("history"), text, options);
    let shown = imported.as_ref().map(safety).unwrap_or_else(ToString::to_string);
    let (fits, words) = match (expected, &imported) {
        (Safe(words), Ok(one)) => (!one.is_unsafe() && !one.is_unchecked(), words),
        (Unsafe(words), Ok(one)) => (one.is_unsafe(), words),
        (Unchecked(words), Ok(one)) => (!one.is_unsafe() && one.is_unchecked(), words),
        (Refused(words), Err(_)) => (true, words),
        (Safe(words) | Unsafe(words) | Unchecked(words) | Refused(words), _) => (false, words),
    };
    assert!(fits && shown.contains(words), "{expected:?}, but: {shown}\n{text}");
}

#[track_caller]
pub(super) fn assert_verdict(text: &str, expected: Expected) {
    assert_verdict_with(&options(), text, expected);
}

/// Formats a register's entries as JSON. Each entry is a process, a type, an operation and the remaining fields.
fn json(entries: &[(u32, &str, &str, &str)]) -> String {
    let line = |(process, kind, what, rest): &(u32, &str, &str, &str)| {
        format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{what}\"{rest}}}\n")
    };
    entries.iter().map(line).collect()
}

/// Returns a history in which one client writes 1 and then reads. `shown` holds the remaining fields of the read's
/// response.
fn write_then_read(shown: &str) -> String {
    json(&[
        (0, "invoke", "write", ",\"value\":1"),
        (0, "ok", "write", ",\"value\":\"OK\""),
        (0, "invoke", "read", ""),
        (0, "ok", "read", shown),
    ])
}

#[test]
fn equal_values_are_equal_however_they_are_written() {
    for one in ["1", "\"1\"", "1.0", "1e0"] {
        assert_verdict(
            &write_then_read(&format!(",\"value\":{one}")),
            Safe("the answers to 2 operations on 1 register"),
        );
    }
    assert_verdict(&write_then_read(",\"value\":\"one\""), Unsafe("returned one, which was never written"));
    assert_verdict(
        "0 :invoke :add 1\n0 :ok :add 1\n0 :invoke :add 2.5\n0 :ok :add 2.5\n0 :invoke :read nil\n0 :ok :read [1.0 2.50]",
        Safe("1 set"),
    );
    assert_verdict(
        "0 :invoke :enqueue 7\n0 :ok :enqueue 7\n0 :invoke :drain nil\n0 :ok :drain [\"7\"]",
        Safe("1 queue"),
    );
    assert_verdict(
        "0 :invoke :txn [[:append x 1]]\n0 :ok :txn [[:append x 1]]\n0 :invoke :txn [[:r x nil]]\n0 :ok :txn [[:r x [1.0]]]",
        Safe("1 list"),
    );
    assert_verdict(
        "{:type :invoke, :f :write, :value 10N, :process 0}\n{:type :ok, :f :write, :value 10N, :process 0}\n\
          {:type :invoke, :f :read, :value nil, :process 0}\n{:type :ok, :f :read, :value 10, :process 0}",
        Safe(""),
    );
}

#[test]
fn json_is_read_in_lines_in_a_list_and_over_several_lines() {
    let lines = write_then_read(",\"value\":1");
    let list = format!("[{}]", lines.trim_end().replace('\n', ","));
    let spread = lines.replace('{', "{\n  ").replace(',', ",\n  ").replace('}', "\n}");
    for text in [&lines, &list, &spread] {
        assert_verdict(text, Safe("to 2 operations"));
    }
    assert_verdict(
        &list[..list.len() - 1],
        Refused("line 1 is damaged or truncated: the text ends within a list"),
    );
    assert_verdict(&spread[..spread.len() - 3], Refused("line 18 is damaged or truncated"));
}

#[test]
fn history_without_usable_reads_is_unchecked() {
    assert_verdict(&write_then_read(",\"output\":1"), Unchecked("no response has a `value`"));
    assert_verdict(
        &write_then_read(",\"value\":1").replacen("\"value\":1", "\"input\":1", 1),
        Unchecked("line 1 has no `value`"),
    );
    assert_verdict(
        "0 :invoke :write 1\n0 :fail :write 1\n1 :invoke :read nil\n1 :info :read nil",
        Unchecked("no operation succeeded"),
    );
    assert_verdict("0 :invoke :write 1\n0 :ok :write 1", Unchecked("nothing was read"));
    assert_verdict(
        "0 :invoke :add 1\n0 :fail :add 1\n1 :invoke :read nil\n1 :ok :read []",
        Unchecked("no element was added"),
    );
    assert_verdict(
        "0 :invoke :txn [[:append x 1]]\n0 :ok :txn [[:append x 1]]",
        Unchecked("no successful transaction read anything"),
    );
    assert_verdict("{:type :ok, :f :txn, :process 0}", Unchecked("line 1 has no `value`"));
    assert_verdict(
        "0 :invoke :cas 5\n0 :ok :cas 5",
        Unchecked("has to be [old, new], and in line 1 it is not"),
    );
}

#[test]
fn empty_set_does_not_prevent_checking_other_sets() {
    let queue = "0 :invoke :enqueue 1\n0 :fail :enqueue 1\n1 :invoke :drain nil\n1 :ok :drain []";
    assert_verdict(queue, Unchecked("no element was added"));
    let empty = "0 :invoke :add [y 1]\n0 :fail :add [y 1]\n1 :invoke :read [y nil]\n1 :ok :read [y []]";
    let full = "0 :invoke :add [x 1]\n0 :ok :add [x 1]\n1 :invoke :read [x nil]\n1 :ok :read [x [1]]";
    assert_verdict(&format!("{empty}\n{full}"), Safe("2 sets"));
}

#[test]
fn a_register_that_needs_an_initial_value_is_checked_only_with_it() {
    let late = "1 :invoke :write 0\n0 :invoke :read nil\n0 :ok :read 0\n0 :invoke :write 5\n0 :ok :write 5\n\
                0 :invoke :read nil\n0 :ok :read 0\n1 :ok :write 0\n";
    assert_verdict(late, Unchecked("unless it began as 0, so say how it began with `--initial`"));
    let with = |initial: &str| Options { initial: Some(initial.into()), ..options() };
    assert_verdict_with(&with("0"), late, Safe("safe (linearizable):"));
    assert_verdict_with(&with("nil"), late, Unsafe("not linearizable"));
    let unknown = "0 :invoke :read [x nil]\n0 :ok :read [x 77]\n0 :invoke :write [x 1]\n0 :ok :write [x 1]\n";
    assert_verdict(unknown, Unchecked("register x: its responses are wrong unless it began as 77"));
    assert_verdict_with(
        &with("0"),
        unknown,
        Unsafe("the read invoked in line 1 returned 77, which was never written"),
    );
    assert_verdict("0 :invoke :read nil\n0 :ok :read nil", Unchecked("the reads: nothing was written"));
}

#[test]
fn a_lock_may_be_held_at_first() {
    let entries = "0 :invoke :release nil\n0 :ok :release nil\n1 :invoke :acquire nil\n1 :ok :acquire nil\n";
    let with = |initial: &str| Options { initial: Some(initial.into()), ..options() };
    assert_verdict(entries, Unchecked("unless it began as held"));
    assert_verdict_with(&with("held"), entries, Safe("safe (linearizable; any process may release it)"));
    assert_verdict_with(&with("free"), entries, Unsafe("not linearizable"));
    assert_verdict_with(&with("5"), entries, Unchecked("neither `free` nor `held`"));
    assert_verdict(
        &format!("{entries}0 :invoke :acquire nil\n0 :ok :acquire nil"),
        Unsafe("`release`, invoked in line 1"),
    );
}

#[test]
fn sets_and_queues_may_hold_something_at_first() {
    let with = |initial: &str| Options { initial: Some(initial.into()), ..options() };
    let set = "0 :invoke :add 1\n0 :ok :add 1\n0 :invoke :read nil\n0 :ok :read [1 5]";
    assert_verdict(set, Unchecked("unless it began as [5]"));
    assert_verdict_with(
        &with("[]"),
        set,
        Unsafe("the set contains elements that were never added, in the read in line 3: 5"),
    );
    assert_verdict_with(&with("[5]"), set, Safe("1 set"));
    assert_verdict_with(&with("[5 6]"), set, Unsafe("the set lost 6: known"));
    let queue = "0 :invoke :enqueue 1\n0 :ok :enqueue 1\n0 :invoke :drain nil\n0 :ok :drain [5 1]";
    assert_verdict(queue, Unchecked("unless it began as [5]"));
    assert_verdict_with(
        &with("[]"),
        queue,
        Unsafe("the queue returned elements that were never enqueued: 5 (line 3)"),
    );
    assert_verdict_with(&with("[5]"), queue, Safe("1 queue"));
}

#[test]
fn content_from_before_the_first_addition_is_neither_safe_nor_a_violation() {
    use super::sets_and_counters::sequence;

    for (steps, content) in [
        (["0 read [5]", "0 add 1", "0 read [1 5]"], "began as [5]"),
        (["0 read 5", "0 add 1", "0 read 6"], "began as 5"),
        (["0 dequeue 5", "0 enqueue 1", "0 drain [1]"], "began as [5]"),
    ] {
        assert_verdict(&sequence(&steps), Unchecked(content));
    }
    assert_verdict(&sequence(&["0 read 5", "0 add 1", "0 read 5"]), Unsafe("the counter returned 5"));
    let lists = |last: &str| {
        format!(
            "0 :invoke :txn [[:r x nil]]\n0 :ok :txn [[:r x [5]]]\n0 :invoke :txn [[:append x 1]]\n\
             0 :ok :txn [[:append x 1]]\n0 :invoke :txn [[:r x nil]]\n0 :ok :txn [[:r x {last}]]"
        )
    };
    assert_verdict(&lists("[5 1]"), Unchecked("unless it had elements before the history"));
    assert_verdict(&lists("[5]"), Unsafe("did not see"));
    assert_verdict(&lists("[1]"), Unsafe("saw x in different orders"));
}

#[test]
fn response_without_a_value_is_nil_or_unchecked() {
    let with = |first: &str, last: &str| {
        json(&[
            (0, "invoke", "read", ""),
            (0, "ok", "read", first),
            (0, "invoke", "write", ",\"value\":1"),
            (0, "ok", "write", ""),
            (0, "invoke", "read", ""),
            (0, "ok", "read", last),
        ])
    };
    assert_verdict(&with("", ",\"value\":1"), Safe("safe (linearizable):"));
    assert_verdict(&with(",\"value\":null", ""), Unchecked("the read in line 5 returned no `value`"));
    assert_verdict(
        &with(",\"value\":null", ",\"value\":null"),
        Unsafe("the initial value (nothing) reappeared after 1"),
    );
}

#[test]
fn version_prefixes_are_stripped_from_values() {
    let of = |key: &str, end: &str, read: u32| {
        format!(
            "0 :invoke :write {key}[nil 3]{end}\n0 :ok :write {key}[1 3]{end}\n0 :invoke :cas {key}[nil [3 4]]{end}\n\
             0 :ok :cas {key}[2 [3 4]]{end}\n0 :invoke :read {key}[nil nil]{end}\n0 :ok :read {key}[2 {read}]{end}\n"
        )
    };
    for (key, end, name) in [("", "", "the register"), ("[7 ", "]", "register 7")] {
        assert_verdict(
            &of(key, end, 4),
            Safe("versions are ignored): the answers to 3 operations on 1 register"),
        );
        assert_verdict(&of(key, end, 3), Unsafe(name));
    }
    assert_verdict(
        &write_then_read(",\"value\":{\"version\":1,\"value\":1}"),
        Unchecked("different notations"),
    );
}

#[test]
fn a_compare_and_set_may_name_its_values() {
    let of = |value: &str| {
        json(&[
            (0, "invoke", "write", ",\"value\":1"),
            (0, "ok", "write", ""),
            (0, "invoke", "cas", value),
            (0, "ok", "cas", ""),
            (0, "invoke", "read", ""),
            (0, "ok", "read", ",\"value\":2"),
        ])
    };
    assert_verdict(&of(",\"value\":{\"old\":1,\"new\":2}"), Safe("to 3 operations"));
    assert_verdict(
        &of(",\"value\":{\"old\":3,\"new\":2}"),
        Unsafe("no operation order explains the result of `cas {old: 3, new: 2}`, invoked in line 3"),
    );
}

/// Returns a history with these times, in which one client writes 1 and 2 and another client reads 1. In the order of
/// the file, the read is stale.
fn history_with_times(times: [&str; 6]) -> String {
    let [a, b, c, d, e, f] =
        times.map(|time| if time.is_empty() { String::new() } else { format!(",\"time\":{time}") });
    let with = |value: &str, time: String| format!("{value}{time}");
    json(&[
        (0, "invoke", "write", &with(",\"value\":1", a)),
        (0, "ok", "write", &with("", b)),
        (0, "invoke", "write", &with(",\"value\":2", c)),
        (0, "ok", "write", &with("", d)),
        (1, "invoke", "read", &with("", e)),
        (1, "ok", "read", &with(",\"value\":1", f)),
    ])
}

#[test]
fn times_are_dates_or_numbers_and_all_entries_have_one() {
    assert_verdict(
        &history_with_times([""; 6]),
        Unsafe("1 and 2 each replaced the other, as the operations invoked in line 1, line 3, line 5 show"),
    );
    assert_verdict(&history_with_times(["100", "300", "500", "600", "350", "400"]), Safe(""));
    let date = ["00.1Z", "00.3Z", "00.5Z", "00.6Z", "00.35Z", "00.4Z"]
        .map(|second| format!("\"2026-12-23T18:00:{second}\""));
    assert_verdict(&history_with_times(date.each_ref().map(String::as_str)), Safe(""));
    assert_verdict(
        &history_with_times(["100", "300", "500", "600", "350", ""]),
        Refused("line 6 has no `time`, but other entries do"),
    );
    assert_verdict(
        &history_with_times(["100", "300", "500", "600", "350", "\"late\""]),
        Refused("line 6: its `time` is neither a number nor a date"),
    );
    assert_verdict(
        &history_with_times(["100", "300", "500", "600", "700", "650"]),
        Refused("line 6 completes the operation of line 5, but has an earlier time"),
    );
    let in_ms = Options { ns_per_time: 1e6, ..options() };
    let epoch = [
        "1651553368714",
        "1651553368914",
        "1651553369000",
        "1651553369300",
        "1651553369400",
        "1651553369714",
    ];
    let imported = parse(
        Path::new("history"),
        &history_with_times(epoch)
            .replace("\"value\":1,\"time\":1651553369714", "\"value\":2,\"time\":1651553369714"),
        &in_ms,
    )
    .unwrap();
    let read = imported.rows.iter().find(|row| row.requests == "read").unwrap();
    assert_eq!(read.per_s, Some(1.0));
    assert!((read.ns[0].1 / 314e6 - 1.0).abs() < 0.001, "{read:?}");
}

#[test]
fn times_may_have_other_usual_names() {
    let joined = history_with_times(["100", "300", "500", "600", "350", "400"]);
    let read_ns = |name: &str| {
        let text = joined.replace("\"time\"", &format!("\"{name}\""));
        assert_verdict(&text, Safe("to 3 operations"));
        parse(Path::new("history"), &text, &options()).unwrap().rows[0].ns[0].1
    };
    for (name, ns) in [("timestamp", 50.0), ("@timestamp", 50.0), ("time_us", 50e3), ("TimestampMs", 50e6)] {
        assert!((read_ns(name) / ns - 1.0).abs() < 0.01, "{name}");
    }
    assert_verdict(
        &history_with_times(["100", "300", "500", "600", "350", ""]).replace("\"time\"", "\"timestamp\""),
        Refused("line 6 has no `timestamp`"),
    );
}

#[test]
fn an_unknown_clock_that_contradicts_the_file_leaves_no_verdict() {
    let named = |times, name: &str| history_with_times(times).replace("\"time\"", &format!("\"{name}\""));
    let joined = ["100", "300", "500", "600", "350", "400"];
    assert_verdict(&named(joined, "wall"), Unchecked("the order of its entries by `wall` differs"));
    let apart = named(joined, "start");
    let apart = apart
        .lines()
        .map(|line| line.replace("start", if line.contains("\"ok\"") { "end" } else { "start" }));
    assert_verdict(&apart.collect::<Vec<_>>().join("\n"), Unchecked("by `start` and `end`"));
    // These raise no doubt: a clock that agrees with the file, operation ids, and numbers that decrease within a
    // process.
    for numbers in
        [["1", "2", "3", "4", "5", "6"], ["1", "1", "3", "3", "2", "2"], ["5", "9", "2", "4", "1", "3"]]
    {
        assert_verdict(&named(numbers, "other"), Unsafe("each replaced the other"));
    }
}

#[test]
fn operations_with_equal_timestamps_overlap() {
    assert_verdict(&history_with_times(["1", "2", "3", "4", "4", "5"]), Safe("to 3 operations"));
    assert_verdict(&history_with_times(["1", "2", "3", "4", "5", "5"]), Unsafe("each replaced the other"));
    // The order within a process is known even if the times are equal.
    assert_verdict(
        &history_with_times(["1", "2", "3", "4", "4", "5"]).replace("\"process\":1", "\"process\":0"),
        Unsafe("each replaced"),
    );
    // Times in seconds that are read as nanoseconds do not become ties.
    assert_verdict(
        &history_with_times(["0.1", "0.2", "0.3", "0.4", "0.5", "0.6"]),
        Unsafe("each replaced the other"),
    );
    let timed = |entries: &[(u32, &str, &str, &str, u32)]| {
        let line = |(process, kind, what, value, time): &(u32, &str, &str, &str, u32)| {
            format!("{{:process {process} :type :{kind} :f :{what} :value {value} :time {time}}}\n")
        };
        entries.iter().map(line).collect::<String>()
    };
    for (change, changed, read, empty) in
        [("add", "1", "read", "[]"), ("txn", "[[:append x 1]]", "txn", "[[:r x []]]")]
    {
        let missed_at = |time| {
            let asked = if read == "txn" { empty } else { "nil" };
            timed(&[
                (0, "invoke", change, changed, 1),
                (0, "ok", change, changed, 2),
                (1, "invoke", read, asked, time),
                (1, "ok", read, empty, 4),
                (1, "invoke", read, asked, 5),
                (1, "info", read, asked, 6),
            ])
        };
        let is_unsafe = |time| parse(Path::new("history"), &missed_at(time), &options()).unwrap().is_unsafe();
        assert_eq!((is_unsafe(2), is_unsafe(3)), (false, true), "{change}");
    }
    // Two processes each complete an operation and invoke the next within one tick. The history is valid only if the
    // second process reads before the first has written.
    let chained = |last_at| {
        timed(&[
            (0, "invoke", "write", "1", 1),
            (1, "invoke", "read", "nil", 1),
            (0, "ok", "write", "1", 2),
            (0, "invoke", "read", "nil", 2),
            (1, "ok", "read", "nil", 2),
            (1, "invoke", "read", "nil", 2),
            (0, "ok", "read", "1", 3),
            (1, "ok", "read", "nil", 3),
            (1, "invoke", "read", "nil", last_at),
            (1, "ok", "read", if last_at == 3 { "1" } else { "nil" }, 5),
        ])
    };
    assert_verdict(&chained(3), Unchecked("depends on the order of entries with equal times"));
    assert_verdict(&chained(4), Unsafe("the initial value (nothing) reappeared"));
}

#[test]
fn the_text_of_an_error_may_have_several_lines() {
    let with = |kind: &str, more: &str| {
        format!(
            "0 :invoke :write 3\n0 :ok :write 3\n0 :invoke :cas [3 4]\n0 {kind} :cas [3 4] io exception\n{more}\n\
             1 :invoke :read nil\n1 :ok :read 3"
        )
    };
    for more in [
        "Channel Pipeline closed",
        "\tat java.lang.Thread.run(Thread.java:750)\n\n\t... 12 more",
        "503 Service Unavailable",
        "{:type :fail :f :read}",
        " :cause \"timeout\"}",
        "while it answered 7 :ok :read 9",
    ] {
        assert_verdict(&with(":info", more), Safe("to 2 operations"));
        assert_verdict(&with(":fail", more), Safe("to 2 operations"));
    }
    for damaged in ["2 :invo", "2", ":ok :read 3"] {
        assert_verdict(&with(":info", damaged), Refused("line 5 is damaged or truncated"));
    }
    assert_verdict(
        "0 :invoke :write 3\nChannel closed\n0 :ok :write 3",
        Refused("line 2 is damaged or truncated"),
    );
}

#[test]
fn text_histories_may_contain_faults_errors_and_line_numbers() {
    assert_verdict(
        "0\t:invoke\t:write\t3\n0\t:info\t:write\t3\tindeterminate: after 1000 ms. It is {type=UNKNOWN, at=[{10.0.0.1:27017}]}\n\
          1\t:invoke\t:read\tnil\n1\t:ok\t:read\t3",
        Safe(""),
    );
    let faults = ":nemesis\t:info\t:start-partition\t[:isolated {\"n1\" #{\"n2\" \"n3\"}}]\n".repeat(100);
    assert_verdict(
        &format!("{faults}0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1"),
        Safe(""),
    );
    assert_verdict(
        "     1\t0 :invoke :write 1\n     2\t0 :ok :write 1\n     3\t1 :invoke :read nil\n     4\t1 :ok :read 2",
        Unsafe("invoked in line 3 returned 2, which was never written"),
    );
    assert_verdict(
        "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :write 6\n1 :fail :write 6 :timeout\n2 :invoke :read nil\n2 :ok :read 6",
        Unsafe("returned 6, whose write was refused (line 3)"),
    );
    assert_verdict(
        "0 :invoke :write 1\n0\u{a0}:ok :write 1\n0 :invoke :read nil\n0 :o",
        Refused("line 4 is damaged or truncated"),
    );
}

#[test]
fn logs_of_all_jepsen_versions_are_read() {
    let log = |before: &str, read: &str| {
        let entries = ["0\t:invoke\t:add\t4", "0\t:ok\t:add\t4", "1\t:invoke\t:read\tnil", read];
        let entries = entries.map(|entry| format!("{before}{entry}\n")).concat();
        format!(
            "{before}Running test:\n (gen/seq ({{:type :invoke, :f :add, :value 0}}))}}\n{entries}\tat java.lang.Thread.run\n"
        )
    };
    for before in [
        "INFO [2019-04-01 11:25:23,700] jepsen worker 0 - jepsen.util ",
        "2020-02-29 22:14:01,012{GMT}\tINFO\t[jepsen worker 1] jepsen.util: ",
        "2026-05-09 14:34:11,123{GMT}\tINFO\t[jepsen worker 0] jepsen.print: ",
        "INFO  jepsen.util - ",
    ] {
        assert_verdict(&log(before, "1\t:ok\t:read\t#{4}"), Safe("1 set"));
        assert_verdict(
            &log(before, "1\t:ok\t:read\t#{}"),
            Unsafe("the set lost 4 (line 3): known to be there, but missing from the read in line 5"),
        );
    }
}

#[test]
fn transactions_show_lost_updates_and_reads_from_the_future() {
    let snapshots = Options { promise: IsolationLevel::SnapshotIsolation, ..options() };
    let lost = "0 :invoke :txn [[:append b 100]]\n0 :ok :txn [[:append b 100]]\n\
                1 :invoke :txn [[:r b nil] [:append b 101]]\n2 :invoke :txn [[:r b nil] [:append b 102]]\n\
                1 :ok :txn [[:r b [100]] [:append b 101]]\n2 :ok :txn [[:r b [100]] [:append b 102]]";
    assert_verdict_with(
        &snapshots,
        lost,
        Unsafe(
            "not snapshot isolation (transactions named by where they start): line 3 did not see what line 4 \
             appended to b, line 4 did not see",
        ),
    );
    assert_verdict(
        "{:type :invoke, :f :txn, :process 0, :value [[:r :x nil] [:append :x 1]]}\n\
          {:type :ok, :f :txn, :process 0, :value [[:r :x [1]] [:append :x 1]]}",
        Unsafe("the transaction of line 1 read an element of x that it appended only later"),
    );
    let answers = "{:type :ok, :value [[:append :x 1] [:r :y [1]]]}\n{:type :ok, :value [[:append :x 2] [:append :y 1]]}\n";
    assert_verdict(
        &format!("{answers}{{:type :ok, :value [[:r :x [2 1]]]}}"),
        Safe("safe (serializable; the file does not record when transactions began)"),
    );
    assert_verdict(&format!("{answers}{{:type :ok, :value [[:r :x [1 2]]]}}"), Unsafe("not read committed"));
}

#[test]
fn unknown_history_formats_are_refused() {
    assert_verdict(
        r#"[{"ClientId":0,"Input":{"Op":1,"Key":"x","Value":"1"},"Call":0,"Output":{"Value":""},"Return":10}]"#,
        Refused("not a file that can be imported"),
    );
    assert_verdict(&"[".repeat(100_000), Refused("history"));
    assert_verdict(
        &json(&[(0, "asked", "read", "")]),
        Refused("line 1: its `type` is not invoke, ok, fail or info"),
    );
    assert_verdict("{\"a\": 1}\n{\"b\": 2}", Refused("not a file that can be imported"));
    assert_verdict(
        &format!("{{:type :ok, :f :read, :process 0, :value {}", "[".repeat(100_000)),
        Refused("nested more than 50 levels deep"),
    );
}
