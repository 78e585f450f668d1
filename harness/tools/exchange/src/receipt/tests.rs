use std::path::Path;

use super::*;
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_data::{files, metric, text};

/// Returns a receipt of two interleaved protocols with these median response times. `messages` is a count of the
/// second.
fn receipt(first_ns: f64, second_ns: f64, messages: f64) -> Receipt {
    let mut run = files::sample_run();
    run.results.truncate(2);
    for (result, ns) in run.results.iter_mut().zip([first_ns, second_ns]) {
        result.scenario = Scenarios::of_profile("quick").unwrap().all.remove(0);
        result.scenario.phases.retain(|phase| phase.ramp.is_none());
        result.disturbed.clear();
        result.metrics =
            vec![Metric::measured(metric::RESPONSE_NS_P50, ns, Some((0.98 * ns, 1.02 * ns)), 100)];
    }
    run.results[1].metrics.push(Metric::exact(metric::MESSAGES_PER_READ, messages));
    Receipt::of(&run)
}

fn written(receipt: &Receipt) -> (tempfile::NamedTempFile, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    receipt.write(file.path()).unwrap();
    let text = std::fs::read_to_string(file.path()).unwrap();
    (file, text)
}

#[test]
fn every_changed_digit_is_noticed() {
    let (file, text) = written(&receipt(100.0, 300.0, 13.0 / 3.0));
    let is_taken = |bytes: &[u8]| {
        serde_json::from_slice(bytes).is_ok_and(|content| Receipt::from_json(file.path(), content).is_ok())
    };
    assert!(is_taken(text.as_bytes()));
    for (at, digit) in text.bytes().enumerate().filter(|(_, byte)| byte.is_ascii_digit()) {
        let mut changed = text.clone().into_bytes();
        changed[at] = b'0' + (digit - b'0' + 1) % 10;
        assert!(!is_taken(&changed), "the last digit of {}", &text[..=at]);
    }
}

#[test]
fn digest_survives_reformatting_and_reencoding() {
    let receipt = receipt(100.0, 300.0, 4.0);
    let (file, text) = written(&receipt);
    let laid_out = format!("{:#}", text.parse::<serde_json::Value>().unwrap()).replace(".0,\n", ",\n");
    for (how, bytes) in text::as_saved(&laid_out) {
        std::fs::write(file.path(), bytes).unwrap();
        assert_eq!(Receipt::read(file.path()).unwrap(), receipt, "{how}");
    }
}

#[test]
fn another_machine_is_named_with_what_it_may_change() {
    let claimed = receipt(100.0, 300.0, 4.0);
    let mut other = claimed.clone();
    other.manifest.machine.cores = 999;
    assert!(claimed.differences(&other)[0].contains("999 here; may change rates"));
}

/// Returns the finding for the second row's number `name`. `is_ratio` selects the ratio rather than the number itself.
fn finding(claimed: &Receipt, new: &Receipt, name: &str, is_ratio: bool) -> NumberVerdict {
    let numbers = claimed.compare(new).numbers;
    numbers.iter().rfind(|one| one.name == name && one.base.is_some() == is_ratio).unwrap().finding
}

#[test]
fn traffic_of_batches_has_the_margin_of_times_and_differs_only_at_equal_size() {
    use NumberVerdict::*;
    let name = metric::MESSAGES_PER_COMMIT.name();
    let crosses = Undecided("the interval crosses the margin");
    for batching_row in [0, 1] {
        let with = |ratio: f64, batch: f64| {
            let mut receipt = receipt(100.0, 300.0, 4.0);
            let point = |one| ValueWithInterval(one, one, one);
            receipt.rows[1].ratios.values_mut().next().unwrap().insert(name.into(), point(ratio));
            receipt.rows[batching_row].own.insert(metric::COMMANDS_PER_PROPOSAL.name().into(), point(batch));
            receipt
        };
        for (factor, batches, expected) in [
            (1.2, [3.0, 2.6], Agrees),
            (1.2, [1.1, 1.1], crosses),
            // A receipt can't widen its margin by claiming batches.
            (1.2, [3.0, 1.1], crosses),
            (1.4, [1.1, 1.1], Differs),
            (2.0, [3.0, 2.6], Differs),
            (2.0, [3.0, 1.5], Undecided("the batches differ in size")),
        ] {
            let found = finding(&with(1.0, batches[0]), &with(factor, batches[1]), name, true);
            assert_eq!(found, expected, "{factor} with {batches:?}");
        }
    }
}

#[test]
fn the_new_run_decides_what_is_compared() {
    let new = receipt(100.0, 300.0, 4.0);
    let altered = |alter: &dyn Fn(&mut ReceiptRow)| {
        let mut claimed = new.clone();
        alter(&mut claimed.rows[1]);
        claimed
    };
    let moved = |count| {
        altered(&|row| {
            row.equal.clear();
            row.own.insert("messages_per_read".into(), ValueWithInterval(count, count, count));
        })
    };
    let of_count = |claimed: &Receipt| finding(claimed, &new, "messages_per_read", false);
    assert_eq!(new.compare(&new).finding(), NumberVerdict::Agrees);
    assert_eq!(moved(0.04).compare(&new).finding(), NumberVerdict::Differs);
    assert_eq!(of_count(&moved(4.0)), NumberVerdict::Undecided("a different kind of number in the receipt"));
    let without_counts = altered(&|row| row.equal.clear());
    assert_eq!(of_count(&without_counts), NumberVerdict::Undecided("not in the receipt"));
    assert_eq!(new.compare(&without_counts).finding(), NumberVerdict::Differs);
    for newer in ["crash_leader_availability_ratio", "lan_replicas_3_clients_1_client_latency_ns_mean"] {
        let with_newer_count = altered(&|row| row.equal.extend([(newer.into(), 0.5)]));
        assert_eq!(new.compare(&with_newer_count).finding(), NumberVerdict::Agrees, "{newer}");
    }
    let without_ratios = altered(&|row| row.ratios.clear());
    assert_eq!(
        finding(&without_ratios, &new, "response_ns_p50", true),
        NumberVerdict::Undecided("not in the receipt")
    );
    assert!(matches!(without_ratios.compare(&new).finding(), NumberVerdict::Undecided(_)));
}

#[test]
fn times_may_differ_and_are_inconclusive_on_their_own() {
    let mut new = receipt(100_000.0, 300_000.0, 4.0);
    assert_eq!(receipt(10_000.0, 30_000.0, 4.0).compare(&new).finding(), NumberVerdict::Agrees);
    assert_eq!(
        finding(&receipt(100.0, 300.0, 4.0), &new, "response_ns_p50", false),
        NumberVerdict::Undecided("differs by more than a change of machine explains")
    );
    assert!(new.compare(&new).unchecked_rows.is_empty());
    new.rows.pop();
    let comparison = new.compare(&new);
    assert!(matches!(comparison.finding(), NumberVerdict::Undecided(why) if why.contains("no count, ratio")));
    assert_eq!(comparison.unchecked_rows, [new.rows[0].id()]);
}

#[test]
fn ratio_adds_errors_in_quadrature() {
    let around = |value: f64, error: f64| ValueWithInterval(value, value / error.exp(), value * error.exp());
    let one = around(1.0, 0.0);
    let zero = around(0.0, 0.0);
    // 0.3 and 0.4 give 0.5, and e to the power of 0.5, times 1.1, is 1.8136.
    assert_eq!(
        ValueWithInterval::ratio(around(6.0, 0.3), around(2.0, 0.4)),
        Some(ValueWithInterval(3.0, 1.654, 5.441))
    );
    // A burst in one block shifts a row's value, but its interval still covers the values of the other blocks.
    assert_eq!(
        ValueWithInterval::ratio(ValueWithInterval(6.0, 1.1, 20.0), one),
        Some(ValueWithInterval(6.0, 1.0, 22.0))
    );
    assert_eq!(
        ValueWithInterval::ratio(ValueWithInterval(1.0, 0.0, 2.0), one),
        Some(ValueWithInterval(1.0, 0.0, 2.2))
    );
    assert_eq!(
        [ValueWithInterval::ratio(zero, one), ValueWithInterval::ratio(one, zero)],
        [Some(zero), None]
    );
}

#[test]
fn ratios_agree_only_where_the_margin_is_ruled_out() {
    let with = |name: &str, ratio: f64, error: f64| {
        let mut one = receipt(100.0, 300.0, 4.0);
        let bounded =
            ValueWithInterval(ratio, ratio / error / RUN_TO_RUN_FACTOR, ratio * error * RUN_TO_RUN_FACTOR);
        *one.rows[1].ratios.values_mut().next().unwrap() = [(name.into(), bounded)].into();
        one
    };
    let crosses = NumberVerdict::Undecided("the interval crosses the margin");
    for (name, apart, error, expected) in [
        ("response_ns_p50", 1.2, 1.1, NumberVerdict::Agrees),
        ("response_ns_p50", 1.5, 1.0, crosses),
        ("response_ns_p50", 1.5, 1.3, crosses),
        ("response_ns_p50", 1.0, 1.4, crosses),
        ("response_ns_p50", 2.0, 1.1, NumberVerdict::Differs),
        ("bytes_per_commit", 1.1, 1.01, NumberVerdict::Agrees),
        ("bytes_per_commit", 1.5, 1.01, NumberVerdict::Differs),
    ] {
        let one = with(name, 3.0, error);
        let other = with(name, 3.0 * apart, error);
        assert_eq!(finding(&one, &other, name, true), expected, "{name} {apart} {error}");
        assert_eq!(finding(&other, &one, name, true), expected, "{name} {apart} {error}, reversed");
    }
    // Three errors of a factor of 1.1 in quadrature are 1.1 to the power of √3.
    let one = with("response_ns_p50", 3.0, 1.1);
    let mut other = with("response_ns_p50", 3.6, 1.1);
    let at_most = one.compare(&other).numbers.iter().find_map(|one| one.apart_at_most).unwrap();
    assert!((at_most - 1.2 * 1.1_f64.powf(3_f64.sqrt())).abs() < 1e-9, "{at_most}");
    other.rows[0].disturbed.push("the machine stood still".into());
    assert_eq!(
        finding(&one, &other, "response_ns_p50", true),
        NumberVerdict::Undecided("a run was disturbed")
    );
}

/// Returns a receipt of one protocol whose leader is down for `fault_ms`, with these outages and an election timeout of
/// 300 to 600 ms.
fn with_outages(fault_ms: u64, outages_ms: &[u64]) -> Receipt {
    let mut run = files::sample_run();
    run.results.truncate(1);
    let cycle = |outage_ms: &u64| {
        let cycle = serde_json::json!({
            "replicas": [0], "fault_ns": fault_ms * 1_000_000, "rate_before_per_s": 100.0,
            "unavailability_ns": outage_ms * 1_000_000, "first_commit_ns": outage_ms * 1_000_000,
            "p99_before_ns": 1, "p99_during_ns": 1, "failed": 0, "acknowledged_during": 1, "views": 1,
        });
        serde_json::from_value(cycle).unwrap()
    };
    let result = &mut run.results[0];
    result.timing.election_min_ms = 300.0;
    result.timing.election_max_ms = 600.0;
    result.metrics.clear();
    let crash = "[[scenario]]\nname = 'crash'\nstorage = 'wal'\n\
                 measure = { kind = 'fault_tolerance', fault = [{ kind = 'crash', target = 'leader' }] }";
    result.scenario.work = Scenarios::parse("test", crash).unwrap().all.remove(0).work;
    result.faults = vec![consensus_bench_data::results::FaultResult::empty("crash_leader".into(), true)];
    result.faults[0].cycles = outages_ms.iter().map(cycle).collect();
    Receipt::of(&run)
}

#[test]
fn one_row_of_faults_has_verdicts_that_can_fail() {
    let claimed = with_outages(8_000, &[330, 410, 570, 400, 1_900]);
    let verdicts: Vec<_> =
        claimed.rows[0].verdicts.iter().map(|(name, one)| (name.as_str(), one.yes)).collect();
    assert_eq!(
        verdicts,
        [
            ("crash_leader_commits_again", 5),
            ("crash_leader_outage_over_half_a_timeout", 5),
            ("crash_leader_outage_under_3_timeouts", 4)
        ]
    );
    assert_eq!(Receipt::read(written(&claimed).0.path()).unwrap(), claimed);
    let against = |outages_ms: &[u64]| claimed.compare(&with_outages(8_000, outages_ms)).finding();
    assert_eq!(against(&[450; 5]), NumberVerdict::Agrees);
    assert_eq!(against(&[5; 5]), NumberVerdict::Differs);
    assert!(matches!(against(&[5; 2]), NumberVerdict::Undecided(_)));
    assert!(matches!(against(&[8_000; 5]), NumberVerdict::Undecided(_)));
    assert_eq!(with_outages(1_000, &[1_000]).rows[0].verdicts.len(), 1, "the fault's end ended this outage");
}

#[test]
fn receipt_contains_no_absolute_path() {
    let mut run = files::sample_run();
    let maps = ["/home/ann/a/map.toml", "/home/ann/b/map.toml"];
    run.manifest.command = vec!["/home/ann/my bin/suite".into(), "/home/ann/s.toml".into()];
    run.manifest.topologies =
        maps.map(|path| (path.into(), consensus_bench_data::topology::built_in("lan").unwrap())).into();
    let measure = serde_json::json!({ "kind": "exact", "topologies": maps });
    run.results[0].scenario.work = serde_json::from_value(measure).unwrap();
    run.results[0].outcome = Outcome::Failed { reason: "`/home/ann/run/replica-0.wal`: 5 MB/s".into() };
    run.results[0].disturbed = vec!["see /home/ann/log".into()];
    let mut receipt = Receipt::of(&run);
    assert!(!written(&receipt).1.contains("/home"));
    assert_eq!(receipt.manifest.command, ["suite"]);
    assert_eq!(receipt.rows[0].outcome, Outcome::Failed { reason: "`replica-0.wal`: 5 MB/s".into() });
    assert_eq!(receipt.manifest.topologies.keys().collect::<Vec<_>>(), ["1/map.toml", "2/map.toml"]);
    assert_eq!(receipt.rows[0].scenario.work.topologies_mut(), ["1/map.toml", "2/map.toml"]);
}

#[test]
fn free_text_from_a_receipt_is_quoted() {
    let here = receipt(100.0, 300.0, 4.0);
    let mut claimed = here.clone();
    let advice = "1\" is too old:\nrun `sh fix`";
    claimed.manifest.harness_version = advice.into();
    claimed.rows[0].implementation = advice.into();
    claimed.rows[0].disturbed = vec![advice.into()];
    let lines = claimed.differences(&here);
    let with_advice: Vec<_> = lines.iter().filter(|line| line.contains("sh fix")).collect();
    assert_eq!(with_advice.len(), 3, "{lines:?}");
    assert!(with_advice.iter().all(|line| line.contains("\"1' is too old: run 'sh fix'\"")), "{lines:?}");
}

#[test]
fn files_of_other_kinds_are_not_taken_for_later_versions() {
    let (file, text) = written(&receipt(100.0, 300.0, 4.0));
    let said = |text: &str| {
        std::fs::write(file.path(), text).unwrap();
        Receipt::read(file.path()).unwrap_err().to_string()
    };
    let run = files::sample_run();
    let run = RunResults { schema_version: consensus_bench_data::results::SCHEMA_VERSION, ..run };
    for results in [serde_json::to_string(&run).unwrap(), String::from_utf8_lossy(files::SAMPLE).into()] {
        let error = said(&results);
        assert!(error.contains("the results of a run") && error.contains("receipt FILE`"), "{error}");
    }
    assert!(said(r#"{"schema_version": 3, "costs": []}"#).contains("it has no digest"));
    assert!(said(&text.replace("\"schema_version\":1", "\"schema_version\":3")).contains("later version"));
    let error = files::parse_results(Path::new("r.json"), text.as_bytes()).unwrap_err().to_string();
    assert!(error.contains("it is a receipt") && error.contains("reproduce FILE`"), "{error}");
}
