use std::path::Path;

use super::*;
use crate::{files, scenario, text};

/// Two protocols in turns: the second takes so long, and sends so many messages.
fn receipt(first_ns: f64, second_ns: f64, messages: f64) -> Receipt {
    let mut run = files::parse_results(Path::new("sample"), files::SAMPLE).unwrap();
    run.results.truncate(2);
    for (result, ns) in run.results.iter_mut().zip([first_ns, second_ns]) {
        result.scenario = scenario::profile("quick").unwrap().remove(0);
        result.scenario.phases.retain(|phase| phase.ramp.is_none());
        result.metrics = vec![Metric::measured("response_ns_p50", ns, Some((0.98 * ns, 1.02 * ns)), 100)];
    }
    run.results[1].metrics.push(Metric::exact("messages_per_read", messages));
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
        serde_json::from_slice(bytes).is_ok_and(|content| Receipt::of_content(file.path(), content).is_ok())
    };
    assert!(is_taken(text.as_bytes()));
    for (at, digit) in text.bytes().enumerate().filter(|(_, byte)| byte.is_ascii_digit()) {
        let mut changed = text.clone().into_bytes();
        changed[at] = b'0' + (digit - b'0' + 1) % 10;
        assert!(!is_taken(&changed), "the last digit of {}", &text[..=at]);
    }
}

#[test]
fn it_reads_the_same_however_it_was_laid_out_and_saved() {
    let receipt = receipt(100.0, 300.0, 4.0);
    let (file, text) = written(&receipt);
    let laid_out = format!("{:#}", text.parse::<serde_json::Value>().unwrap()).replace(".0,\n", ",\n");
    for (how, bytes) in text::as_saved(&laid_out) {
        std::fs::write(file.path(), bytes).unwrap();
        assert_eq!(Receipt::read(file.path()).unwrap(), receipt, "{how}");
    }
}

#[test]
fn a_slower_machine_keeps_counts_and_ratios_and_a_slower_protocol_does_not() {
    use Holds::*;
    let claimed = receipt(100.0, 300.0, 4.0);
    let verdicts = |other: &Receipt| {
        let all = claimed.check(other);
        [Expectation::Equal, Expectation::Ratio, Expectation::Own]
            .map(|kind| all.iter().rfind(|one| one.expectation == kind).unwrap().holds())
    };
    assert_eq!(verdicts(&receipt(200.0, 630.0, 4.0)), [Equal, Within, Differs]);
    assert_eq!(verdicts(&receipt(60.0, 305.0, 4.000_001)), [Differs, Differs, Within]);
    let mut other = claimed.clone();
    other.rows.pop();
    other.manifest.machine.cores = 999;
    assert_eq!(verdicts(&other), [Missing; 3]);
    assert!(claimed.differences(&other)[0].contains("999 here; may change rates"));
}

#[test]
fn the_words_of_a_receipt_are_quoted() {
    let here = receipt(100.0, 300.0, 4.0);
    let mut claimed = here.clone();
    let advice = "1\" is too old:\nrun `sh fix`";
    claimed.manifest.harness_version = advice.into();
    claimed.rows[0].implementation = advice.into();
    claimed.rows[0].disturbed = vec![advice.into()];
    let lines = claimed.differences(&here);
    let with_advice = Vec::from_iter(lines.iter().filter(|line| line.contains("sh fix")));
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
    let run = files::parse_results(Path::new("sample"), files::SAMPLE).unwrap();
    let run = RunResults { schema_version: crate::results::SCHEMA_VERSION, ..run };
    for results in [serde_json::to_string(&run).unwrap(), String::from_utf8_lossy(files::SAMPLE).into()] {
        let error = said(&results);
        assert!(error.contains("the results of a run") && error.contains("receipt FILE`"), "{error}");
    }
    assert!(said(r#"{"schema_version": 3, "costs": []}"#).contains("it has no digest"));
    assert!(said(&text.replace("\"schema_version\":1", "\"schema_version\":3")).contains("later version"));
    let error = files::parse_results(Path::new("r.json"), text.as_bytes()).unwrap_err().to_string();
    assert!(error.contains("it is a receipt") && error.contains("reproduce FILE`"), "{error}");
}
