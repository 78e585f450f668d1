//! Tests importing the results of load generators, and storing them with a run.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

#[test]
fn ycsb_counts_what_failed() {
    let text = "[OVERALL], RunTime(ms), 10000\n[READ], Operations, 500\n[READ], Return=OK, 450\n[READ], Return=BATCHED_OK, 50\n\
                [READ], Return=ERROR, 500\n[READ-FAILED], Operations, 500\n";
    let imported = import_text(text).unwrap();
    assert_eq!((row(&imported, "READ").success, row(&imported, "READ").per_s), (Some(0.5), Some(50.0)));
    let port = "READ - Takes(s): 10.0, Count: 300, OPS: 30.0, Avg(us): 10\nREAD_ERROR - Takes(s): 10.0, Count: 100, OPS: 10.0, Avg(us): 10\n";
    assert_eq!(row(&import_text(port).unwrap(), "READ").success, Some(0.75));
}

#[test]
fn each_result_of_ycsb_has_its_own_run_time() {
    let result = |ms: u32, what: &str, count: u32| {
        format!(
            "[OVERALL], RunTime(ms), {ms}\n[{what}], Operations, {count}\n[{what}], 99thPercentileLatency(us), 9\n"
        )
    };
    let text =
        result(100_000, "INSERT", 1_000_000) + &result(1_000, "READ", 5_000) + &result(2_000, "READ", 5_000);
    let imported = import_text(&text).unwrap();
    let rates = imported.rows.iter().map(|row| (row.requests.as_str(), row.per_s)).collect::<Vec<_>>();
    assert_eq!(
        rates,
        [
            ("INSERT, result 1", Some(10_000.0)),
            ("READ, result 2", Some(5_000.0)),
            ("READ, result 3", Some(2_500.0))
        ]
    );
    let unnamed = import_text(&text.replacen("RunTime(ms)", "Run time", 1)).unwrap();
    assert_eq!((unnamed.rows[0].per_s, unnamed.rows[1].per_s), (None, Some(5_000.0)));
    let unknown = import_text("[OVERALL], RunTime(ms), 100\n[READ], 99thPercentileLatency(us), 9\n").unwrap();
    assert_eq!(row(&unknown, "READ").per_s, None);
}

#[test]
fn ycsb_is_read_from_spreadsheets_and_json() {
    let sheet =
        "[OVERALL];RunTime(ms);10110,0\n[READ];Operations;491\n[READ];99thPercentileLatency(us);5403,5\n";
    let read = import_text(sheet).unwrap().rows.remove(0);
    assert_eq!((read.per_s.unwrap().round(), ns(&read, 99.0)), (49.0, 5_403_500.0));
    let remarks = "[OVERALL], RunTime(ms), 1000, checked\n[READ], Operations, 491, checked\n";
    assert_eq!(import_text(remarks).unwrap().rows[0].per_s, Some(491.0));
    let commas =
        import_text("[OVERALL], RunTime(ms), 1000\n[READ], 99thPercentileLatency(us), 5403,5\n").unwrap_err();
    assert!(commas.contains("line 2: `5403,5` may be one number or two"), "{commas}");
    let json = [("OVERALL", "RunTime(ms)", 1_000), ("READ", "Operations", 500), ("READ", "Return=OK", 500)]
        .map(|(metric, what, value)| {
            format!(r#"{{"metric": "{metric}", "measurement": "{what}", "value": {value}}}"#)
        });
    for text in [json.join("\n"), json.concat(), format!("[{}]", json.join(", "))] {
        let imported = import_text(&text).unwrap();
        assert_eq!((imported.tool.as_str(), row(&imported, "READ").per_s), ("YCSB", Some(500.0)));
    }
}

#[test]
fn the_benchmark_of_etcd_has_rates_percentiles_and_errors() {
    let text = " 10000 / 10000 [====] 100.00% 2s\n\nSummary:\n  Total:\t2.0000 secs.\n  Slowest:\t0.0300 secs.\n  \
                Fastest:\t0.0010 secs.\n  Average:\t0.0040 secs.\n  Stddev:\t0.0020 secs.\n  Requests/sec:\t4500.0000\n\n\
                Response time histogram:\n  0.0010 [1]\t|\n  0.0300 [8999]\t|∎∎\n\nLatency distribution:\n  \
                10% in 0.0020 secs.\n  50% in 0.0035 secs.\n  99% in 12.000 ms.\n  99.9% in 0.0250 secs.\n";
    let imported = import_text(text).unwrap();
    let read = row(&imported, "requests");
    assert_eq!(
        (imported.tool.as_str(), read.per_s, read.success),
        ("etcd benchmark", Some(4_500.0), Some(1.0))
    );
    let times: Vec<_> = read.ns.iter().map(|(percent, ns)| (*percent, ns.round())).collect();
    assert_eq!(times, [(50.0, 3.5e6), (99.0, 12e6), (99.9, 25e6), (100.0, 30e6)]);
    let errors =
        "\nError distribution:\n  [600]\tetcdserver: too many requests\n  [400]\t[::1]:2379: 5% in use\n";
    let two = import_text(&format!("{text}{errors}{text}")).unwrap();
    assert_eq!((two.rows[0].success, row(&two, "requests, result 2").success), (Some(0.9), Some(1.0)));
    assert!(import_text(errors).unwrap_err().contains("no request succeeded"));
    assert!(import_text(&text[..text.len() - 9]).unwrap_err().contains("line 19 is damaged or truncated"));
    assert!(
        import_text(text.split("Requests/sec").next().unwrap())
            .unwrap_err()
            .contains("is the file truncated?")
    );
}

#[test]
fn k6_2_lists_its_metrics() {
    let text = r#"{"version": "1.0.0", "config": {"duration": 10.0}, "results": {"metrics": [
        {"name": "http_reqs", "type": "counter", "values": {"count": 1000}},
        {"name": "http_req_failed", "type": "rate", "values": {"matches": 10, "total": 1000, "rate": 0.01}},
        {"name": "http_req_duration", "type": "trend", "values": {"avg": 2.0, "max": 20.0, "med": 1.5, "p90": 3.0, "p95": 4.0}}]}}"#;
    let read = import_text(text).unwrap().rows.remove(0);
    assert_eq!(
        (read.per_s, read.success, ns(&read, 50.0), ns(&read, 95.0)),
        (Some(100.0), Some(0.99), 1.5e6, 4e6)
    );
}

#[test]
fn histogram_logs_allow_trailing_whitespace_and_report_damaged_lines() {
    let line = format!("0.127,1.007,2.769,{}", encoded_histogram());
    let head = "#[Histogram log format version 1.2]\n\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n";
    for text in [format!("{head}{line}\n\n\n"), format!("{head}{line} \n").replace("]\n", "] \n")] {
        assert_eq!(import_text(&text).unwrap().rows.len(), 1);
    }
    let joined = import_text(&format!("{head}{line}\n{line}{line}\n")).unwrap_err();
    assert!(joined.contains("the histogram in line 4 can't be decoded"), "{joined}");
    let cut = import_text(&format!("{head}{line}\n1.0,1.0\n")).unwrap_err();
    assert!(cut.contains("line 4 is damaged or truncated"), "{cut}");
}

#[test]
fn gzip_is_read_and_other_archives_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let known = Options { promise: IsolationLevel::Serializable, ..Options::default() };
    let path = folder.path().join("ycsb.gz");
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(YCSB.as_bytes()).unwrap();
    let packed = packed.finish().unwrap();
    std::fs::write(&path, &packed).unwrap();
    assert_eq!(import(&path, &known).unwrap().0.rows, import_text(YCSB).unwrap().rows);
    std::fs::write(&path, &packed[..packed.len() / 2]).unwrap();
    assert!(import(&path, &known).unwrap_err().to_string().contains("its gzip is damaged or truncated"));
    std::fs::write(&path, b"PK\x03\x04 and more").unwrap();
    assert!(import(&path, &known).unwrap_err().to_string().contains("unpack it first, with `unzip`"));
}

#[test]
fn files_with_equal_names_get_a_folder_prefix() {
    let folder = tempfile::tempdir().unwrap();
    let imported = import_text(YCSB).unwrap();
    let of = |run: &str| (folder.path().join(run).join("file.txt"), imported.clone());
    let put = |files| put_files_beside(folder.path(), files).unwrap();
    assert_eq!(put(vec![of("one"), of("two")]), ["file", "two/file"]);
    assert_eq!(put(vec![of("three")]), ["three/file"]);
    assert_eq!(put(vec![of("two")]), ["two/file"], "the same file again");
    let names: Vec<String> = beside(folder.path()).unwrap().into_iter().map(|one| one.name).collect();
    assert_eq!(names, ["file", "three/file", "two/file"]);
}

/// Returns the name, the rate and the success ratio of each row.
pub(super) fn outline(text: &str) -> Vec<String> {
    let row =
        |row: &ImportedRow| format!("{} {:?} {:?}", row.requests, row.per_s, row.success).replace("Some", "");
    import_text(text).unwrap().rows.iter().map(row).collect()
}

#[test]
fn old_versions_of_ycsb_answer_with_a_code() {
    let text = "[OVERALL], RunTime(ms), 1000\n[READ], Operations, 100\n[READ], Return=0, 75\n[READ], Return=-1, 25\n";
    assert_eq!(outline(text), ["READ (100.0) (0.75)"]);
}

#[test]
fn runs_of_go_ycsb_stay_apart() {
    let line = |name: &str, count: u32| {
        format!("{name} - Takes(s): {count}.0, Count: {count}, OPS: {count}.0, Avg(us): 5\n")
    };
    let end = "Run finished, takes 1s\n".to_string();
    let text = [
        end.clone(),
        line("READ_ERROR", 9),
        end.clone(),
        line("READ", 30),
        line("TOTAL", 30),
        line("UPDATE_ERROR", 10),
        line("READ", 2),
        line("READ", 4),
        end,
        line("READ", 5),
    ];
    assert_eq!(
        outline(&text.concat()),
        [
            "READ_ERROR, result 1 (9.0) (0.0)",
            "READ, result 2 (30.0) (1.0)",
            "TOTAL, result 2 (30.0) (0.75)",
            "UPDATE_ERROR, result 2 (10.0) (0.0)",
            "READ, result 3 (5.0) (1.0)"
        ]
    );
    let unfinished = [line("READ", 2), line("READ", 4), line("READ", 1)].concat();
    assert_eq!(outline(&unfinished), ["READ, result 1 (4.0) (1.0)", "READ, result 2 (1.0) (1.0)"]);
}

#[test]
fn k6_shows_dropped_iterations_and_failed_checks() {
    let summary = r#"{"metrics": {"http_req_duration": {"med": 4.0}, "checks": {"passes": 1, "fails": 1, "value": 0.5},
        "iterations": {"count": 10, "rate": 1.0}, "dropped_iterations": {"count": 90, "rate": 9.0}}}"#;
    assert_eq!(
        outline(summary)[1..],
        ["checks None (0.5)", "dropped_iterations (9.0) (0.0)", "iterations (1.0) (0.1)"]
    );
    let point = |metric: &str, value: u32| {
        format!(r#"{{"metric":"{metric}","type":"Point","data":{{"value":{value}}}}}"#)
    };
    let points = [point("iterations", 1), point("dropped_iterations", 3), point("checks", 1)].join("\n");
    assert_eq!(
        outline(&points),
        ["checks None (1.0)", "dropped_iterations None (0.0)", "iterations None (0.25)"]
    );
}

#[test]
fn errors_of_etcd_belong_to_their_own_requests() {
    let summary = "Summary:\n  Total:\t1.0 secs.\n  Stddev:\t0.1 secs.\n  Requests/sec:\t90.0\n\n";
    let errors = "Error distribution:\n  [10]\tthe store is full\n";
    let mixed = format!("Total Read Ops: 90\nDetails:\n{summary}Total Write Ops: 10\nDetails:\n{errors}");
    assert_eq!(outline(&mixed), ["reads (90.0) (1.0)", "writes (0.0) (0.0)"]);
    let runs = format!("{errors}{summary} 10 / 10 [===] 100.00% 0s\n\n{errors}");
    assert_eq!(
        outline(&runs),
        [
            "requests, result 1 (0.0) (0.0)",
            "requests, result 2 (90.0) (1.0)",
            "requests, result 3 (0.0) (0.0)"
        ]
    );
}

#[test]
fn messages_that_all_failed_are_shown() {
    let text = r#"{"publishRate": [0.0], "publishErrorRate": [50.0], "aggregatedPublishLatency50pct": 0.0}"#;
    assert_eq!(outline(text), ["publish (0.0) (0.0)"]);
}

#[test]
fn interrupted_runs_and_other_tools_results_are_not_ignored() {
    let line = |name: &str| format!("{name} - Takes(s): 1.0, Count: 5, OPS: 5.0\n");
    let text = line("INSERT_ERROR") + "***** properties *****\nRun finished\n" + &line("READ");
    assert_eq!(
        outline(&text),
        ["INSERT_ERROR, result 1 (unfinished) (5.0) (0.0)", "READ, result 2 (5.0) (1.0)"]
    );
    assert!(
        import_text(&(text + "Summary:\nStddev: 1 secs.")).unwrap_err().contains("results of another tool")
    );
    let run = "{\"type\":\"Metric\",\"data\":{},\"metric\":\"http_req_duration\"}\n\
               {\"type\":\"Point\",\"data\":{\"value\":1},\"metric\":\"http_req_duration\"}\n";
    assert_eq!(
        outline(&run.repeat(2)),
        [1, 2].map(|run| format!("http_req_duration, result {run} None None"))
    );
}
