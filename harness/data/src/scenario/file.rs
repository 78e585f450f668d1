//! Reads scenario files, fills in line numbers and paths, and checks the resulting scenarios.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;

use schemars::JsonSchema;
use serde::Deserialize;

use super::Placement;
use super::event_lines::EventLines;
use super::tables::ScenarioTable;
use super::topologies::Topologies;
use super::{Place, ScenarioError};
use crate::scenario::Scenario;
use crate::{text, topology};

/// The maximum number of generators. A higher number would be a mistake on one machine, and also exceeds any list of
/// hosts.
pub const MOST_GENERATORS: u64 = 256;

/// The profiles that ship with the harness, with the files they are read from.
const BUILT_IN: [(&str, &str); 4] = [
    ("quick", include_str!("../../scenarios/quick.toml")),
    ("full", include_str!("../../scenarios/full.toml")),
    ("calibrated", include_str!("../../scenarios/calibrated.toml")),
    ("servers", include_str!("../../scenarios/servers.toml")),
];

/// The default profile for this program's protocols.
static DEFAULT_PROFILE: OnceLock<&str> = OnceLock::new();

/// Sets the profile that is used when none is named. Call this at the start of `main`.
pub fn use_profile(name: &'static str) {
    DEFAULT_PROFILE.set(name).ok();
}

/// Returns the default profile: the one set by [`use_profile`], or else `quick`.
pub fn usual_profile() -> &'static str {
    DEFAULT_PROFILE.get().copied().unwrap_or("quick")
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ScenarioFile {
    place: Option<Place>,
    hosts: Option<String>,
    generators: Option<u64>,
    scenario: Vec<ScenarioTable>,
}

/// The scenarios of a file.
#[derive(Clone, Debug)]
pub struct Scenarios {
    /// The name of the file in error messages.
    pub source: String,
    /// The scenarios, in the file's order. There is at least one.
    pub all: Vec<Scenario>,
    /// Pairs of a scenario's name and a hint on how to state explicitly the work that the file only implies.
    pub hints: Vec<(String, String)>,
}

impl Scenarios {
    /// Returns the scenarios of a built-in profile.
    pub fn of_profile(name: &str) -> Result<Scenarios, ScenarioError> {
        let (_, text) = BUILT_IN
            .iter()
            .find(|(known, _)| *known == name)
            .ok_or_else(|| ScenarioError::UnknownProfile { name: name.into() })?;
        Scenarios::parse(&format!("preset {name}"), text)
    }

    /// Returns the names of the scenarios of all built-in profiles.
    pub fn built_in_names() -> impl Iterator<Item = String> {
        let profiles = BUILT_IN.iter().flat_map(|(name, _)| Scenarios::of_profile(name));
        profiles.flat_map(|profile| profile.all).map(|scenario| scenario.name)
    }

    /// Reads the scenarios of a file. Paths in the file are relative to the file.
    pub fn read(path: &Path) -> Result<Scenarios, ScenarioError> {
        let text =
            text::read(path).map_err(|source| ScenarioError::Unreadable { path: path.into(), source })?;
        parse_in(path.parent(), &path.display().to_string(), &text)
    }

    /// Parses and checks the text of a file. `file` is its name in error messages.
    pub fn parse(file: &str, text: &str) -> Result<Scenarios, ScenarioError> {
        parse_in(None, file, text)
    }

    /// Returns the scenario with this name.
    pub fn take(&self, name: &str) -> Result<Scenario, ScenarioError> {
        let scenario = self.all.iter().find(|scenario| scenario.name == name);
        scenario
            .cloned()
            .ok_or_else(|| unknown_scenario(name, self.all.iter().map(|scenario| scenario.name.as_str())))
    }
}

pub(super) fn known_profiles() -> String {
    BUILT_IN.map(|(name, _)| name).join(", ")
}

/// Returns the error for a name that is not among the `known` scenarios.
pub(crate) fn unknown_scenario<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> ScenarioError {
    ScenarioError::UnknownScenario { name: name.into(), known: known.collect::<Vec<_>>().join(", ") }
}

/// Returns the remedy for an unknown scenario, given the comma-separated names of the known ones.
pub(super) fn offer_scenarios(name: &str, known: &str) -> String {
    // Users easily pass a file name in place of a scenario's name.
    match name.ends_with(".toml") {
        true => format!("for the scenarios of a file: --file {name}"),
        false => text::offer(name, known.split_terminator(", "), "`cargo consensus-bench list`"),
    }
}

fn parse_in(folder: Option<&Path>, file: &str, text: &str) -> Result<Scenarios, ScenarioError> {
    let refused = |reason| ScenarioError::Syntax { file: file.into(), reason };
    let lines = EventLines::parse(text);
    let ScenarioFile { scenario: tables, place, hosts, generators } =
        text::parse(text).map_err(|reason| {
            refused(
                lines.first_error().map_or(reason, |error| text::explain_error::<ScenarioFile>(&error, text)),
            )
        })?;
    if let Some(count) = generators.filter(|count| !(1..=MOST_GENERATORS).contains(count)) {
        return Err(refused(format!("generators = {count}; expected 1 to {MOST_GENERATORS}")));
    }
    if tables.is_empty() {
        return Err(refused("it has no scenario: add a `[[scenario]]` with a `name`".into()));
    }
    let placement = Placement { place, hosts, generators };
    let mut scenarios = Scenarios { source: file.into(), all: Vec::new(), hints: Vec::new() };
    let mut names = BTreeSet::new();
    let topologies = Topologies::default();
    for (index, table) in tables.into_iter().enumerate() {
        let (mut scenario, hint) = table.into_scenario(placement.clone()).map_err(refused)?;
        if let Some(folder) = folder {
            let beside = |reference: &mut String| *reference = topology::rebase_reference(folder, reference);
            scenario.work.topologies_mut().into_iter().for_each(beside);
        }
        lines.assign_lines(index, &mut scenario);
        scenario.check_with(file, &topologies)?;
        let name = scenario.name.clone();
        // Results, logs and baselines are keyed by name, so one of two scenarios with the same name would be lost.
        if !names.insert(name.clone()) {
            return Err(refused(format!("two scenarios are called `{name}`: rename one of them")));
        }
        scenarios.hints.extend(hint.map(|hint| (name, hint)));
        scenarios.all.push(scenario);
    }
    Ok(scenarios)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(file: &str, text: &str) -> Result<Vec<Scenario>, ScenarioError> {
        Ok(Scenarios::parse(file, text)?.all)
    }

    fn read(path: &Path) -> Result<Vec<Scenario>, ScenarioError> {
        Ok(Scenarios::read(path)?.all)
    }

    const MINIMAL_FILE: &str = "[[scenario]]\nname = \"a\"\n[[scenario.phase]]\nkind = \"steady\"\nduration_s = 1\nrate_per_s = 10\n";

    #[test]
    fn the_built_in_profiles_hold_the_same_scenarios() {
        let names = |profile_name| -> Vec<String> {
            Scenarios::of_profile(profile_name)
                .unwrap()
                .all
                .into_iter()
                .map(|scenario| scenario.name)
                .collect()
        };
        assert_eq!(names("quick")[..3], ["low_load", "high_load", "stress"]);
        assert_eq!(names("quick"), names("full"));
    }

    #[test]
    fn a_scenario_needs_only_a_name_and_a_phase() {
        let scenario = &parse("s.toml", MINIMAL_FILE).unwrap()[0];
        assert_eq!((scenario.replicas, scenario.payload_bytes, scenario.clients), (3, 128, 64));
    }

    #[test]
    fn file_specifies_the_placement_of_its_scenarios() {
        let text = format!("place = \"ssh\"\nhosts = \"a,b\"\ngenerators = 2\n{MINIMAL_FILE}");
        let at = parse_in(None, "s.toml", &text).unwrap().all.remove(0).placement;
        assert_eq!(at, Placement { place: Some(Place::Ssh), hosts: Some("a,b".into()), generators: Some(2) });
        assert_eq!(parse_in(None, "s.toml", MINIMAL_FILE).unwrap().all[0].placement, Placement::default());
        let error = error_of(&format!("generators = 0\n{MINIMAL_FILE}"));
        assert_eq!(error, "s.toml: generators = 0; expected 1 to 256");
        assert!(
            error_of(&format!("place = \"moon\"\n{MINIMAL_FILE}")).contains("expected one of `processes`")
        );
    }

    #[test]
    fn bad_values_get_one_line_with_file_key_and_range() {
        for (from, to, expected) in [
            (
                "rate_per_s = 10",
                "rate_per_s = -1",
                "s.toml: scenario `a`: phase 1 (steady): rate_per_s = -1; expected 1 to 10000000",
            ),
            ("duration_s = 1", "duration_s = 0", "phase 1 (steady): duration_s = 0; expected 0.01 to 86400"),
            ("name = \"a\"", "name = \"a\"\nreplicas = 0", "replicas = 0; expected 1 to 1000"),
            ("name = \"a\"", "name = \"a/b\"", "name = a/b; expected letters"),
            ("name = \"a\"", "name = \"a\\nb\"", "scenario `a\\nb`: name = a\\nb; expected letters"),
            ("rate_per_s = 10", "rate_per_s = 1e300", "rate_per_s = 1e300; expected 1 to 10000000"),
            ("rate_per_s = 10", "rate_per_s = nan", "rate_per_s = NaN; expected 1 to 10000000"),
            (
                "name = \"a\"",
                "name = \"a\"\nreplicas = \"many\"",
                "s.toml: line 3 (`replicas = \"many\"`): invalid type",
            ),
            ("name = \"a\"", "name = \"a\"\nreplica = 3", "line 3 (`replica = 3`): unknown field `replica`"),
            (
                "rate_per_s = 10",
                "rate_per_s = 10\nramp = { increment_per_s = 1, interval_s = 0.001 }",
                "ramp.interval_s = 0.001; expected a value between duration_s / 500 and duration_s",
            ),
            ("steady", "ramp_up", "at least one `steady` or `stress` phase"),
            ("[[scenario]]", "[[scenario", "s.toml: line 1"),
        ] {
            let error = parse("s.toml", &MINIMAL_FILE.replace(from, to)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert_eq!(error.lines().count(), 1, "{error}");
        }
    }

    /// Returns a scenario whose `measure` table has this kind and these lines.
    fn measuring(kind: &str, lines: &str) -> String {
        let measure = format!("[scenario.measure]\nkind = \"{kind}\"\n{lines}\n[[scenario.phase]]");
        MINIMAL_FILE.replace("[[scenario.phase]]", &measure)
    }

    fn error_of(text: &str) -> String {
        parse("s.toml", text).unwrap_err().to_string()
    }

    #[test]
    fn misplaced_key_is_refused_with_the_correct_table() {
        for (text, expected) in [
            (
                measuring("latency", "payload_bytes = 4096"),
                "unknown field `payload_bytes`, there are no fields; it belongs in `[[scenario]]`",
            ),
            (
                measuring("load", "probe_s = 1"),
                "unknown field `probe_s`, there are no fields; it belongs in `[scenario.measure]` with \
                 `kind = \"throughput\"`",
            ),
            (measuring("resources", "replicas = 5"), "it belongs in `[[scenario]]`"),
            (
                MINIMAL_FILE.replace("name = \"a\"", "name = \"a\"\ndelay_ms = 3"),
                "; it belongs in `[scenario.network]`",
            ),
        ] {
            let error = error_of(&text);
            assert!(error.ends_with(expected), "{error}");
        }
    }

    #[test]
    fn two_scenarios_of_one_name_are_refused() {
        let error = error_of(&MINIMAL_FILE.repeat(2));
        assert_eq!(error, "s.toml: two scenarios are called `a`: rename one of them");
        parse("s.toml", &(MINIMAL_FILE.to_string() + &MINIMAL_FILE.replace("\"a\"", "\"b\""))).unwrap();
    }

    #[test]
    fn duplicate_topology_is_refused() {
        let over = |topologies: &str| {
            format!("[[scenario]]\nname = \"a\"\nmeasure = {{ kind = \"exact\", topologies = {topologies} }}")
        };
        parse("s.toml", &over("[\"lan\", \"wan3\"]")).unwrap();
        let error = error_of(&over("[\"lan\", \"wan3\", \"lan\"]"));
        assert!(error.contains("measure.topologies = `lan` twice; expected "), "{error}");
    }

    #[test]
    fn control_characters_are_removed_from_descriptions() {
        let text = MINIMAL_FILE
            .replace("name = \"a\"", "name = \"a\"\nabout = \"red \\u001B[31m\\n\\u202Eabc \\u0007\"");
        assert_eq!(parse("s.toml", &text).unwrap()[0].about, "red  [31m  abc  ");
    }

    #[test]
    fn a_file_reads_the_same_however_it_was_saved() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("s.toml");
        for (how, bytes) in text::as_saved(MINIMAL_FILE) {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(read(&path).unwrap(), parse("s.toml", MINIMAL_FILE).unwrap(), "{how}");
        }
    }

    #[test]
    fn paths_in_a_file_are_relative_to_it() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let over = |topology: &str| {
            let measure = format!("measure = {{ kind = \"exact\", topologies = [\"{topology}\"] }}");
            write("s.toml", &format!("[[scenario]]\nname = \"a\"\n{measure}\n"))
        };
        let map = write("map.toml", "name = \"ours\"\nregions = [\"here\"]\none_way_ms = [[1]]\n");
        let read_one = |path: &Path| read(path).unwrap().remove(0);
        assert_eq!(read_one(&over("map.toml")).work.topologies(), [map.to_str().unwrap()]);
        assert_eq!(read_one(&over(map.to_str().unwrap())).work.topologies(), [map.to_str().unwrap()]);
        // A built-in name takes precedence over a file of that name in the same folder.
        write("lan", "");
        assert_eq!(read_one(&over("lan")).work.topologies(), ["lan"]);
        // Tests run in the package's folder, which has this file.
        let from_here = read(&over("Cargo.toml")).unwrap_err().to_string();
        assert!(from_here.contains(folder.path().join("Cargo.toml").to_str().unwrap()), "{from_here}");
        let missing = read(&over("no-map.toml")).unwrap_err().to_string();
        assert!(missing.contains(folder.path().join("no-map.toml").to_str().unwrap()), "{missing}");
    }

    proptest::proptest! {
        #[test]
        fn no_text_makes_the_parser_panic(text in ".{0,300}", cut in 0usize..200) {
            parse("s.toml", &text).ok();
            parse("s.toml", MINIMAL_FILE.get(..cut).unwrap_or(MINIMAL_FILE)).ok();
        }
    }
}
