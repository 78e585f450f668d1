use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, NumberKind};

use super::*;

fn set(values: &[(&str, f64)]) -> BTreeMap<String, f64> {
    values.iter().map(|(name, value)| (name.to_string(), *value)).collect()
}

fn truth_of(values: &[(&str, f64)], quantity: &str) -> f64 {
    let answers = experiments(&set(values)).unwrap().into_iter().flat_map(|one| one.answers);
    answers.into_iter().find(|answer| answer.quantity == quantity).unwrap().truth.unwrap().0
}

#[test]
fn true_answers_follow_from_the_planted_values() {
    assert_eq!(truth_of(&[("work_us", 40.0)], "commits/s"), 25_000.0);
    assert_eq!(truth_of(&[("kept_bytes", 64.0)], "young heap, less the floor"), 640_000.0);
    assert_eq!(truth_of(&[("delay_us", 8_000.0)], "p99"), 16e6);
    let on_time = |period_ms| truth_of(&[("silence_ms", 300.0), ("silence_period_ms", period_ms)], "on time");
    // The fault of 900 ms contains one silence in the first case, and two and a third in the second. The
    // requests of the first 200 ms of each are late.
    assert!((on_time(0.0) - 7.0 / 9.0).abs() < 1e-9);
    assert!((on_time(400.0) - 4.0 / 9.0).abs() < 1e-9);
}

#[test]
fn ambiguous_planted_values_are_refused_with_a_remedy() {
    for (values, remedy) in [
        (&[("work", 1.0)][..], "available: work_us,"),
        (&[("tail_percent", 1.0)], "from 2 to 45"),
        (&[("work_us", f64::NAN)], "from 0.1 to 2000"),
        (&[("kept_bytes", 64.5)], "whole number"),
        (&[("tail_us", 500.0)], "plant a longer tail"),
        (&[("silence_period_ms", 200.0)], "at least 250, or 0"),
    ] {
        let error = experiments(&set(values)).err().unwrap().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}

#[test]
fn a_number_outside_its_tolerance_is_wrong_unless_it_is_marked() {
    let finding = |value: Option<f64>, kind, disturbed: &[&str]| {
        let answer = KnownAnswer {
            quantity: "highest rate",
            metric: metric::SUSTAINABLE_PER_S,
            truth: Some((100.0, TIGHT_TOLERANCE)),
        };
        let mut measured =
            value.map(|value| Number::of(&Metric::measured(metric::SUSTAINABLE_PER_S, value, None, 5)));
        measured.iter_mut().for_each(|number| number.kind = kind);
        AnswerCheck {
            answer,
            measured,
            disturbed: disturbed.iter().map(|reason| reason.to_string()).collect(),
        }
        .finding()
    };
    assert_eq!(finding(Some(96.0), NumberKind::Range, &[]), AccuracyFinding::Holds);
    assert_eq!(finding(Some(106.0), NumberKind::Range, &[]), AccuracyFinding::Wrong);
    assert_eq!(finding(None, NumberKind::Range, &[]), AccuracyFinding::Wrong);
    assert_eq!(finding(Some(80.0), NumberKind::Range, &["busy"]), AccuracyFinding::Marked);
    assert_eq!(finding(Some(80.0), NumberKind::AtLeast, &[]), AccuracyFinding::Marked);
    assert_eq!(finding(Some(120.0), NumberKind::AtLeast, &[]), AccuracyFinding::Wrong);
}
