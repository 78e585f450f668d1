//! The property that every parser must satisfy for any input. It must not panic, and must return either a one-line
//! error that names the file, or a value that survives a round trip. Property tests and fuzz targets both call these
//! functions.
//!
//! Each function returns whether the input parsed.

#![allow(clippy::expect_used)]

use std::fmt::{Debug, Display};
use std::path::Path;

use consensus_bench::scenario;
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::rows::compare_exact;
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::{files, topology};
use consensus_bench_exchange::import;
use consensus_bench_exchange::import::{Imported, Options};
use consensus_bench_gate::noise::Noise;
use consensus_bench_run::safety::transactions::IsolationLevel;
use serde::Serialize;

/// The file name used in errors.
const FILE: &str = "some/file";

/// The cluster sizes for which a topology's links are computed.
const CLUSTERS: [usize; 3] = [1, 3, 14];

/// Checks the parser of a run's results.
pub fn results(bytes: &[u8]) -> bool {
    let read = |bytes: &[u8]| files::parse_results(Path::new(FILE), bytes);
    check(read(bytes), |run| read(&serde_json::to_vec(run).expect("results are JSON"))).is_some()
}

/// Checks the parser of exact values.
pub fn exact(bytes: &[u8]) -> bool {
    let read = |bytes: &[u8]| ExactValues::parse(Path::new(FILE), bytes);
    let again = |values: &ExactValues| read(values.to_text().expect("exact values are JSON").as_bytes());
    let Some(values) = check(read(bytes), again) else { return false };
    assert!(compare_exact(&values, &values).is_same(), "{values:?}");
    true
}

/// Checks the parser of a machine's noise.
pub fn noise(bytes: &[u8]) -> bool {
    let read = |bytes: &[u8]| Noise::parse(Path::new(FILE), bytes);
    check(read(bytes), |noise| read(&serde_json::to_vec(noise).expect("noise is JSON"))).is_some()
}

/// Checks the parser of the gate's policy.
pub fn policy(bytes: &[u8]) -> bool {
    // A policy that is written out states every tolerance, so only the texts are equal.
    let read = |text: &str| Policy::parse(Path::new(FILE), text).map(|policy| toml_of(&policy));
    std::str::from_utf8(bytes).is_ok_and(|text| check(read(text), |written| read(written)).is_some())
}

/// Checks the parser of scenarios.
pub fn scenario(bytes: &[u8]) -> bool {
    #[derive(Serialize)]
    struct File<'a> {
        scenario: [&'a Scenario; 1],
    }
    let read = |text: &str| scenario::parse(FILE, text);
    // Only a scenario that needs no table beside it is serialized whole.
    let again = |scenario: &Scenario| match scenario.as_stored() == *scenario {
        true => read(&toml_of(&File { scenario: [scenario] })).map(|mut one| one.remove(0)),
        false => Ok(scenario.clone()),
    };
    std::str::from_utf8(bytes)
        .is_ok_and(|text| check(read(text), |all| all.iter().map(again).collect()).is_some())
}

/// Checks the parser of topologies, and calls the methods that a run would call on the result.
pub fn topology(bytes: &[u8]) -> bool {
    let read = |text: &str| topology::parse(FILE, text);
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let Some(topology) = check(read(text), |topology| read(&toml_of(topology))) else { return false };
    for replicas in CLUSTERS {
        match topology.links(replicas) {
            Ok(links) => assert_eq!(links.len(), replicas),
            Err(error) => assert_one_line(&error),
        }
        assert_eq!(topology.client_delays(replicas).len(), replicas);
        topology.largest_one_way(replicas);
    }
    true
}

/// Checks the parsers of other tools' files.
pub fn imported(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let again = |imported: &Imported| {
        let text = serde_json::to_vec(imported).expect("imported numbers are JSON");
        Ok(serde_json::from_slice(&text).expect("imported numbers read back"))
    };
    check(
        import::parse(
            Path::new(FILE),
            text,
            &Options { promise: IsolationLevel::StrictlySerializable, ..Options::default() },
        ),
        again,
    )
    .is_some()
}

/// Checks the property, and returns the value if the input parsed.
fn check<T, E>(outcome: Result<T, E>, again: impl Fn(&T) -> Result<T, E>) -> Option<T>
where
    T: PartialEq + Debug,
    E: Display,
{
    match outcome {
        Ok(value) => {
            match again(&value) {
                Ok(copy) => assert_eq!(value, copy, "read back differently"),
                Err(error) => panic!("{value:?} does not read back: {error}"),
            }
            Some(value)
        }
        Err(error) => {
            assert_one_line(&error);
            assert!(error.to_string().contains(FILE), "{error}");
            None
        }
    }
}

fn assert_one_line(error: &impl Display) {
    let text = error.to_string();
    assert!(!text.chars().any(char::is_control), "{text:?}");
}

fn toml_of(value: &impl Serialize) -> String {
    toml::to_string(value).expect("what came from TOML can be TOML")
}
