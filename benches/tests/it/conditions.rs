//! Tests that a condition on settings asks only for what the user can set.

use std::collections::BTreeMap;

use protocol_core::{Descriptor, Settings, Situation, Timing};

use crate::place::Place;

/// Returns the words of a text that look like settings, but are none of this protocol's.
fn foreign_settings<'a>(text: &'a str, protocol: &Descriptor) -> Vec<&'a str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.contains('_') && protocol.tunables.iter().all(|own| own.name != *word)).collect()
}

#[test]
fn conditions_and_their_messages_name_only_settings_of_their_protocol() {
    let mut broken = 0;
    for one in consensus_bench_suite::suite().all() {
        let protocol = one.protocol.descriptor();
        let mut texts: Vec<String> = protocol.constraints.iter().map(|rule| rule.says.into()).collect();
        for tunable in protocol.tunables {
            for value in [tunable.range.0, 1.0, tunable.range.1] {
                let values = BTreeMap::from([(tunable.name.into(), value)]);
                let Ok(settings) = Settings::checked(values, &protocol) else { continue };
                let timing = Timing::default().set_by(&settings);
                let situation = Situation { replicas: 4, timing, settings: &settings };
                texts.extend(protocol.constraints.iter().filter_map(|rule| (rule.broken)(&situation)));
            }
        }
        broken += texts.len() - protocol.constraints.len();
        for text in &texts {
            assert_eq!(foreign_settings(text, &protocol), [""; 0], "{}: {text}", one.name);
        }
    }
    assert!(broken > 10, "{broken}");
}

#[test]
fn a_time_out_without_a_setting_follows_the_one_that_is_set() {
    let file = "[[scenario]]\nname = 'tiny'\n\
        measure = { kind = 'exact', replicas = [4], clients = [1], warm_up_commits = 2, commits = 10 }";
    let set = "--protocol tendermint-mac,pbft,omnipaxos --set election_min_ms=3s";
    let run = Place::with("s.toml", file).json(&format!("run --file s.toml {set} --format json"));
    for row in run["results"].as_array().unwrap() {
        assert_eq!(["election_min_ms", "election_max_ms"].map(|key| &row["timing"][key]), [3_000.0, 6_000.0]);
    }
}
