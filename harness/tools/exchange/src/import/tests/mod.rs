mod histories;
mod model;
mod queues;
mod runs;
mod sets_and_counters;
mod tools;
mod violations;

use super::*;

fn import_text(text: &str) -> Result<Imported, String> {
    let known =
        Options { ns_per_unit: 1e3, promise: IsolationLevel::StrictlySerializable, ..Options::default() };
    parse(Path::new("some/file.txt"), text, &known).map_err(|error| error.to_string())
}

fn row<'a>(imported: &'a Imported, requests: &str) -> &'a ImportedRow {
    imported.rows.iter().find(|row| row.requests == requests).unwrap()
}

fn ns(row: &ImportedRow, percent: f64) -> f64 {
    row.ns.iter().find(|(known, _)| *known == percent).unwrap().1
}

const YCSB: &str = "Command line: -t\n[OVERALL], RunTime(ms), 2000\n[OVERALL], Throughput(ops/sec), 500.0\n\
    [TOTAL_GCs], Count, 3\n[READ], Operations, 600\n[READ], AverageLatency(us), 130.5\n[READ], MaxLatency(us), 9000\n\
    [READ], 95thPercentileLatency(us), 200\n[READ], 99thPercentileLatency(us), 295.0\n[READ], Return=OK, 594\n\
    [CLEANUP], Operations, 1\n[Intended-READ], 99thPercentileLatency(us), 665087\n";

#[test]
fn percentiles_that_omit_failed_requests_are_bounds() {
    let imported = import_text(YCSB).unwrap();
    let read = cells(&imported).into_iter().find(|cells| cells[0] == "READ").unwrap();
    assert_eq!(read[4..8], ["≥ 200 µs", "≥ 295 µs", "-", "≥ 9.00 ms"]);
    assert!(imported_table(&imported).contains("≥ marks a lower bound"));

    let without_failures = import_text(&YCSB.replace("594", "600")).unwrap();
    assert!(!imported_table(&without_failures).contains('≥'));
}

/// Returns the percentiles of 100 sequential writes. Every tenth ends with `kind` after 5 s, and the others succeed in 1 ms.
fn percentiles_of_writes(kind: &str) -> Vec<String> {
    let mut history = String::new();
    for write in 0..100u64 {
        let began_ns = write * 10_000_000_000;
        let (kind, took_ns) = if write % 10 == 9 { (kind, 5_000_000_000) } else { ("ok", 1_000_000) };
        for (kind, time) in [("invoke", began_ns), (kind, began_ns + took_ns)] {
            history +=
                &format!("{{:process {write}, :type :{kind}, :f :write, :value {write}, :time {time}}}\n");
        }
    }
    cells(&import_text(&history).unwrap()).remove(0)[3..6].to_vec()
}

#[test]
fn operations_without_an_answer_count_with_their_wait() {
    assert_eq!(percentiles_of_writes("info"), ["1.00 ms", "≥ 5.00 s", "≥ 5.00 s"]);
    assert_eq!(percentiles_of_writes("fail"), ["1.00 ms"; 3], "a refusal is an answer");
}

#[test]
fn ycsb_has_times_with_and_without_waiting() {
    let imported = import_text(YCSB).unwrap();
    assert_eq!((imported.tool.as_str(), imported.name.as_str(), imported.rows.len()), ("YCSB", "file", 3));
    assert_eq!(row(&imported, "OVERALL").per_s, Some(500.0));
    let read = row(&imported, "READ");
    assert_eq!((read.with_waiting, read.per_s, read.success), (Some(false), Some(300.0), Some(0.99)));
    assert_eq!((ns(read, 99.0), ns(read, 100.0)), (295e3, 9e6));
    let intended = row(&imported, "Intended-READ");
    assert_eq!((intended.with_waiting, ns(intended, 99.0)), (Some(true), 665_087e3));
    assert!(intended.success == Some(0.99) && intended.is_bound(99.0));
    assert!(
        import_text("[OVERALL], RunTime(ms), soon").unwrap_err().contains("line 1: `soon` is not a number")
    );
    // The same results as a spreadsheet saves them.
    let saved =
        YCSB.replace("], ", "]\";\"").replace(", ", "\";\"").replace('[', "\"[").replace('\n', "\";\n");
    assert_eq!(import_text(&saved).unwrap().rows, import_text(YCSB).unwrap().rows);
    // go-ycsb prints every interval, and then the whole run.
    let of = |count: u32, p99: u32| {
        format!(
            "READ   - Takes(s): 9.9, Count: {count}, OPS: 50.5, Avg(us): 812, Max(us): 9999, 50th(us): 700, 99th(us): {p99}\n"
        )
    };
    let imported = import_text(&(of(10, 1) + "Run finished, takes 10s\n" + &of(500, 900))).unwrap();
    assert_eq!(
        (imported.rows.len(), ns(&imported.rows[0], 99.0), imported.rows[0].per_s),
        (1, 900e3, Some(50.5))
    );
}

#[test]
fn k6_summaries_and_points_are_imported() {
    let values = r#""avg": 1.5, "med": 1.25, "max": 20, "p(90)": 2, "p(95)": 3"#;
    let flat = format!(
        r#"{{"metrics": {{"http_req_duration": {{{values}}}, "http_reqs": {{"count": 10, "rate": 5.5}},
            "http_req_failed": {{"value": 0.25}}, "http_req_waiting": {{{values}}}}}}}"#
    );
    let nested = format!(
        r#"{{"root_group": {{}}, "metrics": {{"http_req_duration": {{"type": "trend", "values": {{{values}}}}},
            "http_reqs": {{"values": {{"rate": 5.5}}}}, "http_req_failed": {{"values": {{"rate": 0.25}}}}}}}}"#
    );
    for summary in [flat, nested] {
        let imported = import_text(&summary).unwrap();
        let [row] = &imported.rows[..] else { panic!("{imported:?}") };
        assert_eq!(
            (row.per_s, row.success, ns(row, 50.0), ns(row, 95.0)),
            (Some(5.5), Some(0.75), 1.25e6, 3e6)
        );
    }
    let point = |second: u32, ms: u32| {
        format!(
            r#"{{"metric":"http_req_duration","type":"Point","data":{{"time":"2026-05-09T14:34:{second}.5+02:00","value":{ms},"tags":null}}}}"#
        )
    };
    let first = r#"{"type":"Metric","data":{"type":"trend","contains":"time"},"metric":"http_req_duration"}"#;
    let points = format!("{first}\n{}\n\n{}\n{}\n", point(10, 1), point(11, 2), point(12, 3));
    let imported = import_text(&points).unwrap();
    assert_eq!(imported.rows[0].per_s, Some(1.5));
    assert!((ns(&imported.rows[0], 50.0) / 2e6 - 1.0).abs() < 0.001);
    let cut = import_text(&points[..points.len() - 30]).unwrap_err();
    assert!(cut.contains("line 5 is damaged or truncated") && cut.lines().count() == 1, "{cut}");
}

#[test]
fn open_messaging_results_include_the_publish_delay() {
    let text = r#"{"driver": "Kafka", "publishRate": [99.0, 101.0], "publishErrorRate": [0.0, 0.0], "consumeRate": [100],
        "aggregatedPublishLatency50pct": 2.5, "aggregatedPublishLatency99pct": 9.0, "aggregatedPublishDelayLatency99pct": 40,
        "aggregatedEndToEndLatency50pct": 0.0, "aggregatedEndToEndLatency99pct": 0.0}"#;
    let imported = import_text(text).unwrap();
    let names: Vec<&str> = imported.rows.iter().map(|row| row.requests.as_str()).collect();
    assert_eq!(names, ["publish", "wait before publishing", "end to end"]);
    assert_eq!((imported.rows[0].per_s, imported.rows[0].success), (Some(100.0), Some(1.0)));
    assert_eq!((ns(&imported.rows[0], 99.0), ns(&imported.rows[1], 99.0)), (9e6, 40e3));
}

/// Returns a histogram of the values from 1 to 1,000, encoded as in a log.
fn encoded_histogram() -> String {
    use base64::Engine;
    use hdrhistogram::serialization::{Serializer, V2DeflateSerializer};
    let mut histogram = hdrhistogram::Histogram::<u64>::new(3).unwrap();
    (1..=1_000).for_each(|value| histogram.record(value).unwrap());
    let mut bytes = Vec::new();
    V2DeflateSerializer::new().serialize(&histogram, &mut bytes).unwrap();
    base64::engine::general_purpose::STANDARD.encode(&bytes)
}

#[test]
fn histogram_logs_have_a_row_for_each_tag() {
    let encoded = encoded_histogram();
    let line = |tag: &str, at: u32| format!("{tag}{at}.0,1.000,1.0,{encoded}\n");
    let log = "#[Histogram log format version 1.3]\n\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n"
        .to_string() + &line("", 0) + &line("Tag=write-rt,", 0) + &line("Tag=write-rt,", 1);
    let imported = import_text(&log).unwrap();
    let write = row(&imported, "write-rt");
    assert_eq!((write.with_waiting, write.per_s, ns(write, 50.0)), (None, Some(1_000.0), 500e3));
    assert_eq!(row(&imported, "all").per_s, Some(1_000.0));
    let cut = import_text(&log[..log.len() - 40]).unwrap_err();
    assert!(
        cut.contains("some/file.txt: HdrHistogram log: the histogram in line 5 can't be decoded"),
        "{cut}"
    );
}

/// Formats a register's history as JSON and as EDN. Each entry is a process, a type, an operation and a value.
fn history(entries: &[(u32, &str, &str, &str)]) -> [String; 2] {
    let json = |(index, (process, kind, what, value)): (usize, &(u32, &str, &str, &str))| {
        let value = if *value == "nil" { "null".into() } else { value.replace(' ', ",") };
        format!(
            r#"{{"process": {process}, "type": "{kind}", "f": "{what}", "value": {value}, "time": {}}}"#,
            index * 1_000
        )
    };
    let edn = |(index, (process, kind, what, value)): (usize, &(u32, &str, &str, &str))| {
        format!(
            "{{:type :{kind}, :f :{what}, :value {value}, :process {process}, :time {}, :index {index}}}",
            index * 1_000
        )
    };
    let text = |lines: Vec<String>| lines.join("\n") + "\n";
    [
        text(entries.iter().enumerate().map(json).collect()),
        text(entries.iter().enumerate().map(edn).collect()),
    ]
}

fn verdicts(entries: &[(u32, &str, &str, &str)]) -> Vec<HistoryVerdict> {
    history(entries).iter().map(|text| import_text(text).unwrap().verdict.unwrap()).collect()
}

#[test]
fn a_stale_read_is_found_in_both_notations() {
    let entries = [
        (0, "invoke", "write", "1"),
        (0, "ok", "write", "1"),
        (0, "invoke", "write", "2"),
        (1, "invoke", "read", "nil"),
        (1, "ok", "read", "1"),
        (0, "ok", "write", "2"),
        (1, "invoke", "read", "nil"),
        (1, "ok", "read", "1"),
    ];
    for verdict in verdicts(&entries) {
        assert_eq!((verdict.operations, verdict.keys), (4, 1));
        assert_eq!(
            verdict.violations,
            [
                "the register is not linearizable: 1 and 2 each replaced the other, as the operations invoked in line 1, line 3, line 7 show"
            ]
        );
    }
    for verdict in verdicts(&entries[..6]) {
        assert_eq!((verdict.violations.len(), verdict.undecided.len()), (0, 0), "{verdict:?}");
    }
}

#[test]
fn a_history_has_response_times_and_refusals() {
    let entries = [
        (0, "invoke", "read", "nil"),
        (0, "ok", "read", "nil"),
        (0, "invoke", "read", "nil"),
        (0, "fail", "read", "nil"),
    ];
    for text in history(&entries) {
        let imported = import_text(&text).unwrap();
        let read = row(&imported, "read");
        assert_eq!((ns(read, 50.0), read.success, read.with_waiting), (1_000.0, Some(0.5), Some(false)));
    }
}

#[test]
fn repeated_writes_and_compare_and_sets_are_checked() {
    let mut entries = vec![
        (0, "invoke", "write", "[\"x\" 1]"),
        (0, "ok", "write", "[\"x\" 1]"),
        (0, "invoke", "write", "[\"x\" 1]"),
        (0, "info", "write", "[\"x\" 1]"),
        (1, "invoke", "cas", "[\"x\" [1 3]]"),
        (1, "ok", "cas", "[\"x\" [1 3]]"),
        (1, "invoke", "cas", "[\"x\" [7 8]]"),
        (1, "fail", "cas", "[\"x\" [7 8]]"),
        (1, "invoke", "read", "[\"x\" nil]"),
        (1, "ok", "read", "[\"x\" 1]"),
    ];
    // Use only EDN, because `nil` inside a list is not valid JSON.
    let edn = |entries: &[_]| import_text(&history(entries)[1]).unwrap();
    assert!(!edn(&entries).is_unsafe(), "the write without an answer took effect late");
    entries.extend([(2, "invoke", "read", "[\"x\" nil]"), (2, "ok", "read", "[\"x\" 3]")]);
    let imported = edn(&entries);
    let violations = imported.verdict.as_ref().unwrap().violations.join(" ");
    assert!(
        violations
            .contains("register x is not linearizable: no operation order explains the result of `read 3`"),
        "{violations}"
    );
    let shown = imported_table(&imported);
    assert!(shown.contains("numbers are withheld") && !shown.contains("p99"), "{shown}");
}

#[test]
fn a_set_has_to_keep_what_it_acknowledged() {
    let entries = |last: &'static str| {
        [
            (0, "invoke", "add", "1"),
            (0, "ok", "add", "1"),
            (0, "invoke", "add", "2"),
            (0, "info", "add", "2"),
            (1, "invoke", "read", "nil"),
            (1, "ok", "read", last),
        ]
    };
    for (last, violations) in [("[1]", 0), ("[1 2]", 0), ("[2]", 1), ("[2 9]", 2), ("[]", 1)] {
        verdicts(&entries(last))
            .iter()
            .for_each(|verdict| assert_eq!(verdict.violations.len(), violations, "{last}: {verdict:?}"));
    }
}

#[test]
fn a_lock_has_one_holder_at_a_time() {
    let mut entries = vec![
        (0, "invoke", "acquire", "nil"),
        (1, "invoke", "acquire", "nil"),
        (0, "ok", "acquire", "nil"),
        (0, "invoke", "release", "nil"),
        (0, "ok", "release", "nil"),
        (1, "ok", "acquire", "nil"),
    ];
    for verdict in verdicts(&entries) {
        assert_eq!((verdict.checked.as_str(), verdict.violations.len()), ("lock", 0), "{verdict:?}");
    }
    entries.extend([(0, "invoke", "acquire", "nil"), (0, "ok", "acquire", "nil")]);
    for verdict in verdicts(&entries) {
        assert_eq!(
            verdict.violations,
            [
                "the lock is not linearizable: no operation order explains the result of `acquire`, invoked in line 7"
            ]
        );
    }
}

#[test]
fn a_queue_has_to_give_back_what_it_acknowledged() {
    let entries = |out: &'static str, rest: &'static str| {
        [
            (0, "invoke", "enqueue", "1"),
            (0, "ok", "enqueue", "1"),
            (0, "invoke", "enqueue", "2"),
            (0, "ok", "enqueue", "2"),
            (1, "invoke", "dequeue", "nil"),
            (1, "ok", "dequeue", out),
            (2, "invoke", "drain", "nil"),
            (2, "ok", "drain", rest),
        ]
    };
    for (out, rest, violations) in
        [("1", "[2]", 0), ("2", "[1 2]", 0), ("nil", "[1]", 1), ("9", "[1 2]", 1), ("1", "[]", 1)]
    {
        verdicts(&entries(out, rest)).iter().for_each(|verdict| {
            assert_eq!(verdict.violations.len(), violations, "{out} {rest}: {verdict:?}")
        });
    }
    let undecided = |entries: &[_]| verdicts(entries).iter().map(|verdict| verdict.undecided.len()).max();
    assert_eq!(undecided(&entries("1", "[2]")[..6]), Some(1), "nothing shows what was left");
    // A dequeue with an unknown outcome may have removed the missing element.
    let mut unknown = entries("nil", "[1]");
    unknown[5].1 = "info";
    verdicts(&unknown).iter().for_each(|verdict| assert!(verdict.violations.is_empty(), "{verdict:?}"));
}

#[test]
fn transactions_are_checked_against_the_given_isolation_level() {
    // Write skew: each transaction reads what the other changes. Snapshot isolation allows this, but serializability
    // does not.
    let skewed = "0 :invoke :txn [[:r x nil] [:append y 1]]\n1 :invoke :txn [[:r y nil] [:append x 1]]\n\
                  0 :ok :txn [[:r x []] [:append y 1]]\n1 :ok :txn [[:r y []] [:append x 1]]\n";
    let of = |promise| {
        let known = Options { promise, ..Options::default() };
        parse(Path::new("skewed.txt"), skewed, &known).unwrap()
    };
    let imported = of(IsolationLevel::StrictlySerializable);
    let shown = imported_table(&imported);
    assert!(
        shown.contains("withheld: not serializable (transactions named by where they start): ")
            && shown.contains("line 1 did not see what line 2 appended to x")
            && shown.contains("line 2 did not see what line 1 appended to y"),
        "{shown}"
    );
    let shown = imported_table(&of(IsolationLevel::SnapshotIsolation));
    assert!(shown.contains("safe (snapshot isolation): the answers to 2 operations on 2 lists"), "{shown}");
    let as_text = "0 :invoke :txn [[:append x 1]]\n0 :ok :txn [[:append x 1]]\n\
                   0 :invoke :txn [[:r x nil]]\n0 :ok :txn [[:r x [\"1\"]]]\n";
    assert!(!import_text(as_text).unwrap().is_unsafe(), "a number is one as text too");
    let registers = "0 :invoke :txn [[:w x 1]]\n0 :ok :txn [[:w x 1]]\n";
    let shown = imported_table(&import_text(registers).unwrap());
    assert!(shown.contains("neither an append nor a read of a list"), "{shown}");
}

#[test]
fn an_unwritten_value_is_never_safe() {
    let lines = |last: u32| {
        format!(
            "; by hand\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t7\n1 :invoke :write 3\n1 :ok :write 3\n\n\
             0 :invoke :read nil\n0 :ok :read {last}\n"
        )
    };
    assert!(import_text(&lines(3)).unwrap().is_unchecked());
    assert!(import_text(&lines(7)).unwrap().is_unsafe());
    assert!(import_text(&lines(5)).unwrap().is_unsafe());
    // A value whose write was refused is not accepted as the initial value.
    let refused = "0 :invoke :write 3\n0 :fail :write 3\n0 :invoke :read nil\n0 :ok :read 3\n";
    assert!(import_text(refused).unwrap().is_unsafe());
}

#[test]
fn history_is_extracted_from_a_jepsen_log() {
    let log = "2026-05-09 14:34:10,123{GMT}\tINFO\t[main] jepsen.core: Running test\n\
               2026-05-09 14:34:11,123{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:invoke\t:write\t3\n\
               2026-05-09 14:34:12,123{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:ok\t:write\t3\n\
               java.lang.Exception: timeout\n\tat jepsen.util$timeout.invoke(util.clj:300)\n\
               2026-05-09 14:34:12,123{GMT}\tINFO\t[nemesis] jepsen.util: :nemesis\t:info\t:start\tnil\n\
               INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok\t:read\t";
    assert!(!import_text(&format!("{log}3\n")).unwrap().is_unsafe());
    assert!(import_text(&format!("{log}4\n")).unwrap().is_unsafe());
    let history =
        "0 :invoke :write 3\n0 :info :write 3 \"jepsen.util: timeout\"\n1 :invoke :read nil\n1 :ok :read 4\n";
    assert_eq!(
        import_text(history).unwrap().verdict.unwrap().operations,
        1,
        "a history that names it is read whole"
    );
}

#[test]
fn incomplete_histories_are_refused() {
    let error = |entries: &[_]| history(entries).map(|text| import_text(&text).unwrap_err());
    for error in error(&[(0, "invoke", "read", "nil"), (3, "ok", "read", "1")]) {
        assert!(error.contains("line 2: process 3 completes an operation that it never invoked"), "{error}");
    }
    for error in error(&[(0, "invoke", "read", "nil"), (0, "invoke", "read", "nil")]) {
        assert!(
            error.contains(
                "line 2: process 0 invokes another operation before the one in line 1 has completed"
            ),
            "{error}"
        );
    }
    for text in history(&[(0, "invoke", "read", "nil"), (0, "ok", "read", "1")]) {
        let error = import_text(&text[..text.len() - 10]).unwrap_err();
        assert!(error.contains("line 2 is damaged or truncated") && error.lines().count() == 1, "{error}");
    }
    let others = import_text(&history(&[(0, "invoke", "poll", "[]"), (0, "ok", "poll", "[]")])[1]).unwrap();
    assert!(imported_table(&others).contains("safety was not checked for the operations poll"));
    assert!(import_text("").unwrap_err().contains("it is empty"));
    assert!(import_text("{\"metrics\": {").unwrap_err().contains("damaged or truncated JSON"));
    assert!(import_text("just some text").unwrap_err().contains("not a file that can be imported"));
}

#[test]
fn stored_import_replaces_one_of_the_same_name() {
    let folder = tempfile::tempdir().unwrap();
    assert!(beside(folder.path()).unwrap().is_empty());
    let imported = import_text(YCSB).unwrap();
    put_beside(folder.path(), vec![imported.clone()]).unwrap();
    put_beside(folder.path(), vec![imported.clone()]).unwrap();
    assert_eq!(beside(folder.path()).unwrap(), [imported]);
}
