//! Tests that no run or result in a file is dropped, or merged with another.

use super::histories::Expected::{Refused, Safe, Unchecked, Unsafe};
use super::histories::assert_verdict;
use super::tools::outline;
use super::*;

const ETCD: &str = "Summary:\n  Total:\t1.0 secs.\n  Stddev:\t0.1 secs.\n  Requests/sec:\t90.0\n\n";
const K6: &str = "{\"metrics\": {\n\"iterations\": {\"count\": 10, \"rate\": 5.0}}}\n";
const OPEN_MESSAGING: &str = "{\"publishRate\": [7.0], \"aggregatedPublishLatency50pct\": 2.5}\n";
const LOG: &str = "INFO jepsen.core: Running test\nINFO - 0 :invoke :write 1\nINFO - 0 :ok :write 1\n\
                   INFO - 0 :invoke :read nil\nINFO - 0 :ok :read 1\n";

fn go_ycsb(name: &str, seconds: u32, count: u32) -> String {
    format!("{name} - Takes(s): {seconds}.0, Count: {count}, OPS: {}.0\n", count / seconds)
}

fn interval(start_s: u32) -> String {
    format!("{start_s}.0,1.000,1.0,{}\n", encoded_histogram())
}

#[test]
fn any_two_results_in_one_file_are_both_shown_or_refused() {
    let point = "{\"type\":\"Metric\",\"data\":{},\"metric\":\"http_req_duration\"}\n\
                 {\"type\":\"Point\",\"data\":{\"value\":1},\"metric\":\"http_req_duration\"}\n";
    let [json, edn] = history(&[(0, "invoke", "write", "1"), (0, "ok", "write", "1")]);
    // Without indexes, nothing shows that a history has two runs.
    let json = json.replace("\"time\"", "\"index\"");
    let records = "[{\"metric\": \"OVERALL\", \"measurement\": \"Throughput(ops/sec)\", \"value\": 5}]\n";
    let finished = "Run finished\n".to_string() + &go_ycsb("READ", 1, 5);
    let log = format!("#[Histogram log format version 1.3]\n{}", interval(0));
    let results = [YCSB, records, &finished, ETCD, K6, point, OPEN_MESSAGING, &log, LOG, &json, &edn];
    for (first, second) in results.iter().flat_map(|first| results.map(|second| (*first, second))) {
        let rows = outline(first).len() + outline(second).len();
        let both = format!("{first}{second}");
        match import_text(&both) {
            Ok(imported) => assert_eq!(imported.rows.len(), rows, "{both}"),
            Err(error) => assert!(first != second || error.contains("history of operations"), "{error}"),
        }
    }
}

#[test]
fn a_killed_run_of_go_ycsb_is_not_replaced_by_the_next() {
    let begin = "*** properties ***\n".to_string();
    let end = "Run finished, takes 2s\n".to_string();
    let killed = go_ycsb("READ", 10, 100) + &go_ycsb("READ_ERROR", 10, 900);
    let shown =
        ["READ, result 1 (unfinished) (10.0) (0.1)", "READ_ERROR, result 1 (unfinished) (90.0) (0.0)"];
    for next in [
        end.clone() + &go_ycsb("READ", 2, 1_000),
        end.clone() + &go_ycsb("READ", 20, 10_000),
        go_ycsb("READ", 10, 5_000) + &end + &go_ycsb("READ", 20, 10_000),
    ] {
        assert_eq!(outline(&(killed.clone() + &next)), [shown[0], shown[1], "READ, result 2 (500.0) (1.0)"]);
    }
    assert_eq!(outline(&(killed + &end)), shown.map(|row| row.replace(", result 1", "")));
    let loaded =
        [begin.clone(), begin, end, go_ycsb("INSERT", 1, 5), go_ycsb("TOTAL", 1, 5), go_ycsb("READ", 1, 7)];
    assert_eq!(
        outline(&loaded.concat()),
        [
            "no numbers, result 1 (unfinished) None None",
            "INSERT, result 2 (5.0) (1.0)",
            "TOTAL, result 2 (5.0) (1.0)",
            "READ, result 3 (unfinished) (7.0) (1.0)"
        ]
    );
}

#[test]
fn a_falling_maximum_of_go_ycsb_begins_a_new_run() {
    let totals =
        |seconds, us| go_ycsb("READ", seconds, 100 * seconds).replace('\n', &format!(", Max(us): {us}\n"));
    let rows = |last_us| outline(&(totals(10, 900) + "Run finished\n" + &totals(12, last_us))).len();
    assert_eq!([rows(900), rows(3)], [1, 2]);
}

#[test]
fn runs_of_ycsb_without_requests_or_without_an_end_are_shown() {
    let run = "[OVERALL], RunTime(ms), 1000\n[READ], Operations, 50\n";
    let status =
        |seconds: u32| format!("2026-01-01 10:00:00:000 {seconds} sec: 9 operations; 1 current ops/sec;\n");
    let read = "READ, result 2 (50.0) None";
    let aborted = "no numbers, result 1 (unfinished) None None";
    assert_eq!(outline(&[status(10), status(0), run.into()].concat()), [aborted, read]);
    assert_eq!(outline(&format!("Starting test.\nStarting test.\n{run}")), [aborted, read]);
    assert_eq!(outline(&format!("{run}Command line: -t\n"))[1], aborted.replace('1', "2"));
    assert_eq!(outline(&format!("Starting test.\n{}{}{run}", status(0), status(0))), ["READ (50.0) None"]);
    let idle = "[OVERALL], RunTime(ms), 5\n[OVERALL], Throughput(ops/sec), 0.0\n";
    assert_eq!(outline(&format!("{idle}{run}")), ["OVERALL, result 1 (0.0) None", read]);
    assert_eq!(outline(&format!("[READ], Return=ERROR, 7\n{run}")), ["READ, result 1 None (0.0)", read]);
    assert_eq!(outline(&format!("{run}[READ], Operations, 7\n"))[1], "READ, result 2 None None");
    assert!(import_text(&format!("{run}[READ], Return=ERR")).unwrap_err().contains("line 3 is damaged"));
    let raw =
        import_text("[OVERALL], RunTime(ms), 1000\n[READ], Total Operations, 50\n[READ], p99, 7\n").unwrap();
    assert_eq!((raw.rows[0].per_s, ns(&raw.rows[0], 99.0)), (Some(50.0), 7e3));
}

#[test]
fn every_report_and_aborted_run_of_etcd_is_shown() {
    let rates = "Watch creation summary:\n Requests/sec:\t20.0\nWatch events received summary:\n Requests/sec:\t80.0\n";
    assert_eq!(outline(rates), ["watch creations (20.0) None", "watch events (80.0) None"]);
    assert_eq!(
        outline(&format!("Put summary:\n{ETCD}Watch events summary:\nGet during watch summary:\n{ETCD}")),
        [
            "puts, result 1 (90.0) (1.0)",
            "watch events, result 1 None None",
            "gets during watches, result 2 (90.0) (1.0)"
        ]
    );
    let bar = |done: u32| format!("\r {done} / 90 [==>--] 5.00% 1s");
    assert_eq!(
        outline(&[bar(0), bar(50), bar(0), bar(90), format!("\n{ETCD}"), bar(5)].concat()),
        [
            "no numbers, result 1 (unfinished) None None",
            "requests, result 2 (90.0) (1.0)",
            "no numbers, result 3 (unfinished) None None"
        ]
    );
    let hey = ETCD.replace("Stddev", "Average");
    assert!(import_text(&format!("{ETCD}{hey}")).unwrap_err().contains("of another tool"));
}

#[test]
fn every_metric_of_a_k6_summary_is_shown() {
    let summary = r#"{"metrics": {"grpc_req_duration": {"med": 1.0, "thresholds": {"med<1": true, "max<9": false}},
        "iterations": {"count": 1000, "rate": 100.0}, "iteration_duration": {"med": 2.0}, "vus": {"value": 5},
        "commit": {"med": 3.0, "count": 500}, "conflicts": {"count": 20, "rate": 2.0}, "lag": {"value": 4, "max": 9},
        "errors": {"passes": 9, "fails": 1, "value": 0.9}, "size": {"type": "trend", "contains": "data", "values": {}}}}"#;
    assert_eq!(
        outline(summary),
        [
            "grpc_req_duration None None",
            "commit (if in ms) (50.0) None",
            "conflicts (2.0) None",
            "errors (90 % true) None None",
            "iterations (100.0) None",
            "lag (last value 4) None None",
            "size (not a time) None None",
            "grpc_req_duration failed its threshold med<1 None (0.0)"
        ]
    );
    assert_eq!(ns(row(&import_text(summary).unwrap(), "iterations"), 50.0), 2e6);
}

#[test]
fn every_metric_in_the_points_of_k6_is_shown() {
    let metric = |name: &str, kind: &str, contains: &str| {
        let point = |second: u32| {
            format!(
                r#"{{"type":"Point","metric":"{name}","data":{{"time":"2026-05-09T14:34:0{second}Z","value":3}}}}"#
            )
        };
        let data = format!(r#"{{"type":"{kind}","contains":"{contains}"}}"#);
        format!("{{\"type\":\"Metric\",\"metric\":\"{name}\",\"data\":{data}}}\n{}\n{}\n", point(0), point(2))
    };
    let idle = metric("vus", "gauge", "default");
    let text =
        idle.repeat(2) + &metric("commit", "trend", "time") + &metric("conflicts", "counter", "default");
    assert_eq!(
        outline(&text),
        ["no numbers, result 1 None None", "commit, result 2 (1.0) None", "conflicts, result 2 (3.0) None"]
    );
}

#[test]
fn runs_in_a_histogram_log_stay_apart() {
    let [first, second] = [1, 2].map(|run| format!("all, result {run} (1000.0) None"));
    assert_eq!(outline(&[0, 1, 0].map(interval).concat()), [first, second.clone()]);
    let header = "#[StartTime: 5.000 (seconds since epoch)]\n";
    assert_eq!(outline(&(header.repeat(2) + &interval(0))), ["no numbers, result 1 None None", &second]);
}

#[test]
fn runs_in_a_history_are_refused_but_logs_of_clients_are_joined() {
    assert_verdict(&LOG.repeat(2), Refused("line 6 begins another run"));
    let of = |process| {
        let entries =
            [("invoke", "write", "1"), ("ok", "write", "1"), ("invoke", "read", "nil"), ("ok", "read", "1")];
        history(&entries.map(|(kind, what, value)| (process, kind, what, value)))[1].clone()
    };
    assert_verdict(&of(0).repeat(2), Refused("`index` is 0 again, so line 5 begins another run"));
    assert_verdict(&(of(0) + &of(1)), Safe("4 operations"));
}

#[test]
fn a_completion_belongs_to_the_operation_and_key_of_its_invocation() {
    assert_verdict(
        "0 :invoke :write 1\n0 :ok :read 9",
        Refused("line 2 has the `f` read, but completes the operation in line 1"),
    );
    let with_keys = |asked: &str, answered: &str| {
        format!(
            "{{:process 0 :type :invoke :f :write :key :x :value 1}}\n{{:process 0 :type :ok :f :write}}\n\
             {{:process 0 :type :invoke :f :read {asked}}}\n{{:process 0 :type :ok :f :read :value 2 {answered}}}"
        )
    };
    assert_verdict(&with_keys(":key :y", ":key :x"), Refused("line 4 has the `key` x"));
    assert_verdict(&with_keys("", ":key :x"), Unsafe("register x"));
    assert_verdict(
        "0 :invoke :write [x 1]\n0 :ok :write [x 1]\n0 :invoke :read [x nil]\n0 :ok :read [y 1]",
        Unchecked("line 3 asks for key x, but returns key y"),
    );
}
