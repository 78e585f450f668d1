//! Serializes a report as JSON. The JSON Schema is committed as `harness/gate.schema.json`.

use thiserror::Error;

use super::json::GateReport;

/// The reason why a report can't be written as JSON.
#[derive(Debug, Error)]
#[error("the report as JSON: it could not be read back: {reason}")]
pub struct ReportError {
    reason: String,
}

/// Serializes a report, and checks that it parses back unchanged. JSON has no infinity, and such an error should appear
/// now rather than when the file is read.
pub fn json_text(report: &GateReport) -> Result<String, ReportError> {
    let text = serde_json::to_string_pretty(report)
        .map_err(|error| ReportError { reason: error.to_string() })?
        + "\n";
    match serde_json::from_str::<GateReport>(&text) {
        Ok(again) if again == *report => Ok(text),
        Ok(_) => Err(ReportError { reason: "a number changed".into() }),
        Err(error) => Err(ReportError { reason: error.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use proptest::prelude::*;

    use super::*;
    use crate::view::samples;

    #[test]
    fn a_report_is_whole_in_its_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("gate.json");
        let report = GateReport::from(&samples::everything());
        std::fs::write(&path, json_text(&report).unwrap()).unwrap();
        assert_eq!(GateReport::read(&path).unwrap(), report);
        insta::assert_snapshot!(json_text(&report).unwrap());
    }

    #[test]
    fn invalid_reports_give_one_line_file_errors() {
        let text = json_text(&GateReport::from(&samples::everything())).unwrap();
        let error =
            |text: &str| GateReport::parse(Path::new("g.json"), text.as_bytes()).unwrap_err().to_string();
        for (broken, expected) in [
            ("", "g.json: truncated (EOF while parsing a value at line 1 column 0); "),
            (&text[..text.len() / 2], "g.json: truncated (EOF while parsing"),
            ("hello", "g.json: not JSON: expected value at line 1 column 1"),
            ("{}", "g.json: invalid report of a gate: missing field `schema_version` at line 1 column 2"),
            (
                &text.replacen("\"schema_version\": 1", "\"schema_version\": 9", 1),
                "g.json: written by a later version (schema 9, this one reads up to 1): update ",
            ),
            (
                &text.replacen("\"verdict\": \"unsafe\"", "\"verdict\": \"spl\\nendid\"", 1),
                "g.json: invalid report of a gate: unknown variant `spl endid`",
            ),
        ] {
            let error = error(broken);
            assert!(error.starts_with(expected), "{error}");
            assert_eq!(error.lines().count(), 1, "{error}");
        }
        let missing = GateReport::read(Path::new("/nowhere/g.json")).unwrap_err().to_string();
        assert_eq!(missing, "/nowhere/g.json: there is no such file");
    }

    #[test]
    fn infinity_and_nan_are_refused() {
        let mut report = GateReport::from(&samples::everything());
        report.tiers[0].seconds = f64::INFINITY;
        let error = json_text(&report).unwrap_err().to_string();
        assert!(
            error.starts_with("the report as JSON: it could not be read back: invalid type: null"),
            "{error}"
        );
        // `None` and NaN look the same in JSON, but are different values.
        let mut report = GateReport::from(&samples::everything());
        report.tiers[1].findings[0].head = Some(f64::NAN);
        assert!(json_text(&report).is_err());
    }

    proptest! {
        #[test]
        fn any_report_round_trips_through_json(report in samples::any_report()) {
            let report = GateReport::from(&report);
            let text = json_text(&report).unwrap();
            prop_assert_eq!(GateReport::parse(Path::new("g.json"), text.as_bytes()).unwrap(), report);
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            GateReport::parse(Path::new("g.json"), &bytes).ok();
        }
    }
}
