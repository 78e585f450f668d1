//! Parses stored metric names into keys. Results, histories, policies and findings hold only the names of metrics, and
//! no other file parses them.

use std::str::FromStr;

use consensus_bench_load::load_kind::LoadKind;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::metric;
use crate::results::declared::Quantity;
use crate::results::key::{Fields, Key, Part, Variant};
use crate::results::{Knob, OF, OUTSIDE_STALLS};

const VARIANTS: [Variant; 5] =
    [Variant::Plain, Variant::OutsideStalls, Variant::OverFloor, Variant::Lowest, Variant::Highest];

impl Key {
    /// Parses a metric's name. The key always formats back to the same name, with an unknown quantity if necessary.
    pub fn parse(name: &str) -> Key {
        if let Some(quantity) = Quantity::named(name) {
            return Key::declared(quantity);
        }
        let parsed = parse_fields(name).map(Key::from).filter(|key| key.name() == name);
        parsed.unwrap_or_else(|| undeclared(name).into())
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Key, D::Error> {
        String::deserialize(deserializer).map(|name| Key::parse(&name))
    }
}

/// Returns the display name of a metric chosen by [`outside_or_all`](crate::results::outside_or_all), such as
/// `response_ns_p99` for both values.
pub fn shown_as(name: &str) -> &str {
    name.strip_suffix(OUTSIDE_STALLS).unwrap_or(name)
}

impl Knob {
    /// Splits a name created by [`name_of`](Knob::name_of) into the metric's name and the knob.
    pub(crate) fn in_name(name: &str) -> Option<(&str, Knob)> {
        let (metric, _) = name.rsplit_once(Knob::SEPARATOR)?;
        Some((metric, Knob::ALL.into_iter().find(|knob| knob.name_of(metric) == name)?))
    }
}

fn parse_fields(name: &str) -> Option<Fields> {
    let (name, doubled) = Knob::in_name(name).map_or((name, None), |(name, knob)| (name, Some(knob)));
    let (name, whose) = name.split_once(OF).map_or((name, None), |(name, whose)| (name, Some(whose)));
    let of_variant =
        |variant: Variant| Some(Fields { variant, ..parse_declared(name.strip_suffix(variant.suffix())?)? });
    let fields = VARIANTS.into_iter().find_map(of_variant).unwrap_or_else(|| undeclared(name));
    let part = match whose {
        Some(rate) if fields.quantity == metric::CURVE_CPU_NS_PER_COMMIT.quantity() => {
            Part::Rung(rate.parse().ok()?)
        }
        Some(host) => Part::Host(host.into()),
        None => fields.part.clone(),
    };
    Some(Fields { part, doubled, ..fields })
}

/// Finds the longest declared quantity at the end of `name`, and parses the prefix before it.
fn parse_declared(name: &str) -> Option<Fields> {
    let cuts = name.match_indices('_').map(|(at, _)| (&name[..at], &name[at + 1..]));
    let mut cuts = [("", name)].into_iter().chain(cuts);
    let (before, quantity) = cuts.find_map(|(before, end)| Some((before, Quantity::named(end)?)))?;
    let fields = |part, subject: Option<&str>| {
        Some(Fields { part, subject: subject.map(String::from), ..Fields::plain(quantity) })
    };
    if before.is_empty() || !quantity.is_split {
        return fields(parse_part(before), None);
    }
    if quantity == metric::GROWTH_EXPONENT.quantity() {
        let (place, rest) = before.rsplit_once("_clients_")?;
        let (clients, cost) = rest.split_once('_')?;
        return fields(Part::Growth { place: place.into(), clients: clients.parse().ok()? }, Some(cost));
    }
    let (before, subject) = before.rsplit_once('_').unwrap_or(("", before));
    fields(parse_part(before), Some(subject))
}

fn parse_part(prefix: &str) -> Part {
    let cell = |before, load| match split_numbered_suffix(before, "replicas")? {
        (place, replicas) if !place.is_empty() => Some(Part::Cell { place: place.into(), replicas, load }),
        _ => None,
    };
    let numbered = if let Some((before, clients)) = split_numbered_suffix(prefix, "clients") {
        match split_numbered_suffix(before, "replicas") {
            Some(("", replicas)) => Some(Part::Loop { replicas, clients }),
            _ => cell(before, LoadKind::Closed { clients }),
        }
    } else if let Some((before, rate)) = split_numbered_suffix(prefix, "rate") {
        cell(before, LoadKind::Open { rate_per_s: rate })
    } else if let Some(("", replicas)) = split_numbered_suffix(prefix, "replicas") {
        Some(Part::Size(replicas))
    } else if let Some(("", count)) = split_numbered_suffix(prefix, "groups") {
        Some(Part::Groups(count))
    } else {
        prefix.is_empty().then_some(Part::Whole)
    };
    numbered.unwrap_or_else(|| Part::Episode(prefix.into()))
}

/// Splits a text that ends in `WORD_NUMBER` into the preceding text and the number.
fn split_numbered_suffix<'a, T: FromStr>(text: &'a str, word: &str) -> Option<(&'a str, T)> {
    let (before, number) = text.rsplit_once('_')?;
    let (before, last) = before.rsplit_once('_').unwrap_or(("", before));
    Some((before, number.parse().ok().filter(|_| last == word)?))
}

/// Returns the fields of an undeclared metric. Advice and external programs have their own metrics, and those that end
/// in `_share` are shown in per cent.
fn undeclared(name: &str) -> Fields {
    let quantity = if name.ends_with("_share") { &Quantity::UNKNOWN_SHARE } else { &Quantity::UNKNOWN };
    Fields { subject: Some(name.into()), ..Fields::plain(quantity) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use proptest::prelude::*;

    use super::*;
    use crate::exact_values::ExactValues;
    use crate::files;

    fn parts() -> Vec<Part> {
        let cell = |place: &str, load| Part::Cell { place: place.into(), replicas: 13, load };
        vec![
            Part::Whole,
            Part::Episode("move_leader".into()),
            Part::Episode("flush_error_once_follower".into()),
            Part::Episode("join_10mb".into()),
            Part::Groups(1_000),
            Part::Size(5),
            Part::Loop { replicas: 3, clients: 64 },
            cell("far_follower", LoadKind::Closed { clients: 1 }),
            cell("東京_2", LoadKind::Open { rate_per_s: 2_500.0 }),
            cell("lan", LoadKind::Open { rate_per_s: 2.5 }),
            cell("lan", LoadKind::Open { rate_per_s: 333.7 }),
            cell("my_replicas_3_clients_1", LoadKind::Closed { clients: 8 }),
            Part::Host("user@node_max-2".into()),
        ]
    }

    fn components(key: &Key) -> (&Part, Option<&str>, &Quantity, Variant, Option<Knob>) {
        (key.part(), key.subject(), key.quantity(), key.variant(), key.doubled())
    }

    #[test]
    fn a_key_equals_the_parsed_key_even_if_its_name_is_ambiguous() {
        for episode in ["reads", "replicas_3", "lan_replicas_3_clients_1", "a@b", ""] {
            let key = metric::UNAVAILABILITY_NS.at(Part::Episode(episode.into()));
            let parsed = Key::parse(key.name());
            assert_ne!(components(&parsed), components(&key));
            assert_eq!(parsed, key);
            assert!(parsed.cmp(&key).is_eq());
        }
    }

    #[test]
    fn unknown_quantities_are_stored_under_their_names() {
        let stored = r#"["gc_pause_share","gc_pauses@a","response_ns_p99"]"#;
        let keys: Vec<Key> = serde_json::from_str(stored).unwrap();
        assert_ne!(keys[0], keys[1]);
        assert_eq!(keys[2], metric::RESPONSE_NS_P99);
        assert_eq!(serde_json::to_string(&keys).unwrap(), stored);
    }

    #[test]
    fn every_declared_quantity_is_read_back_from_every_part() {
        let mut keys = vec![metric::CURVE_CPU_NS_PER_COMMIT.at(Part::Rung(1_234.5))];
        let growth = Part::Growth { place: "wan_3".into(), clients: 64 };
        keys.push(metric::GROWTH_EXPONENT.about("messages_per_batch").at(growth));
        let own_parts = [metric::CURVE_CPU_NS_PER_COMMIT, metric::GROWTH_EXPONENT];
        for key in Quantity::all().map(Key::declared).filter(|key| !own_parts.contains(&key)) {
            let key = if key.quantity().is_split { key.about("lease") } else { key };
            keys.extend(parts().into_iter().map(|part| key.at(part)));
        }
        for (key, variant) in keys.iter().flat_map(|key| VARIANTS.map(|variant| (key, variant))) {
            for doubled in [None, Some(Knob::FaultLength)] {
                let key = key.with(variant).with_doubled(doubled);
                assert_eq!(components(&Key::parse(key.name())), components(&key));
            }
        }
    }

    #[test]
    fn every_metric_of_stored_results_is_a_declared_quantity() {
        let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let stored = files::read_results(&top.join("harness/tests/it/report-run/results.json")).unwrap();
        let oldest = files::sample_run();
        let mut names = BTreeSet::new();
        for result in stored.results.iter().chain(&oldest.results) {
            let phases = result.phases.iter().flat_map(|phase| &phase.metrics);
            let faults = result.faults.iter().flat_map(|fault| &fault.metrics);
            let cells = result.exact.iter().flat_map(|exact| &exact.cells).flat_map(|cell| &cell.metrics);
            names.extend(
                result.metrics.iter().chain(phases).chain(faults).chain(cells).map(|one| one.key.to_string()),
            );
        }
        let counts = ExactValues::read(&top.join("baselines/exact.json")).unwrap();
        names.extend(counts.metrics().map(|(_, name)| name.to_string()));
        names.extend(include_str!("../../stored-counts.txt").lines().map(String::from));
        assert!(names.len() > 1_000, "{}", names.len());
        for name in names {
            let key = Key::parse(&name);
            assert!(Quantity::named(key.quantity().name).is_some(), "{name}");
            assert_eq!(key.name(), name);
            if let Part::Episode(episode) = key.part() {
                assert!(!episode.contains("replicas") && !episode.contains("groups"), "{name}: {key:?}");
            }
        }
    }

    #[test]
    fn names_are_those_that_stored_results_have() {
        let cell = Part::Cell { place: "lan".into(), replicas: 3, load: LoadKind::Closed { clients: 1 } };
        let outage = metric::UNAVAILABILITY_NS.at(Part::Episode("crash_leader".into()));
        let p99 = metric::RESPONSE_NS_P99;
        for (key, name) in [
            (
                metric::SENT_PER_COMMIT.about("MsgAppend").at(cell),
                "lan_replicas_3_clients_1_MsgAppend_sent_per_commit",
            ),
            (outage.with(Variant::Lowest), "crash_leader_unavailability_ns_min"),
            (outage.with_doubled(Some(Knob::Rate)), "crash_leader_unavailability_ns_with_double_rate"),
            (p99.with(Variant::OutsideStalls), "response_ns_p99_outside_stalls"),
            (p99.at(Part::Host("a".into())), "response_ns_p99@a"),
            (metric::CURVE_CPU_NS_PER_COMMIT.at(Part::Rung(5_000.0)), "curve_cpu_ns_per_commit@5000"),
            (metric::BUSY_RESPONSE_NS_P50.at(Part::Groups(10)), "groups_10_busy_response_ns_p50"),
            (metric::BEST_PER_S.at(Part::Size(5)), "replicas_5_best_per_s"),
        ] {
            assert_eq!(key.name(), name);
        }
    }

    proptest! {
        #[test]
        fn any_name_round_trips_through_its_key(
            name in "(_|@|é|07|3|groups|replicas|clients|rate|_max|cores|_sent_per_commit|_growth_exponent|_with_double_rate){0,8}",
        ) {
            prop_assert_eq!(Key::parse(&name).to_string(), name);
        }
    }
}
