//! Values of tunables, from `--set NAME=VALUE` or from a settings file.
//!
//! A file has a table per protocol: `[settings.raft-rs]` with lines such as `linger_us = 128.0`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use consensus_bench_data::files::write_atomically;
use consensus_bench_data::results::SettingValues;
use consensus_bench_data::text;
use consensus_bench_run::suite::Suite;
use protocol_core::Operation;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::failure::Failure;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SettingsFile {
    settings: BTreeMap<String, SettingValues>,
}

/// Parses the values of `--set`.
pub fn parse(settings: &[String]) -> Result<SettingValues, Failure> {
    let parse = |setting: &String| {
        let (name, value) = setting.split_once('=')?;
        Some((name.trim().to_string(), value.trim().parse().ok()?))
    };
    let refused =
        |setting| Failure::usage(format!("`--set {setting}` is not NAME=VALUE with a number as the value"));
    settings.iter().map(|setting| parse(setting).ok_or_else(|| refused(setting))).collect()
}

/// Returns the values of `--set`, followed by the setting that `--reads` stands for. Fails if both give that setting.
pub fn with_reads(set: &[String], reads: Option<f64>) -> Result<Vec<String>, Failure> {
    let name = Operation::READ_PERCENT.name;
    if reads.is_some() && parse(set)?.contains_key(name) {
        return Err(Failure::usage(format!(
            "`--set {name}` and `--reads` are the same setting: give only `--reads`"
        )));
    }
    Ok(set.iter().cloned().chain(reads.map(|percent| format!("{name}={percent}"))).collect())
}

/// Reads a settings file. Fails if the file does not exist.
fn read(path: &Path) -> Result<SettingsFile, Failure> {
    let text = text::read(path).map_err(|error| file_error(path, error))?;
    text::parse(&text).map_err(|reason| file_error(path, reason))
}

/// Returns the settings, by protocol, in a file that is about to be written. The map is empty if the file does not
/// exist yet.
pub fn kept(path: &Path) -> Result<BTreeMap<String, SettingValues>, Failure> {
    match path.try_exists() {
        Ok(false) => Ok(BTreeMap::new()),
        _ => Ok(read(path)?.settings),
    }
}

/// Selects the named protocols (all if `names` is empty), and applies the settings of `file` and then those of `--set`.
pub fn applied(
    suite: &Suite,
    names: &[String],
    file: Option<&Path>,
    set: &[String],
) -> Result<Suite, Failure> {
    let suite = file.map_or(Ok(suite.clone()), |path| apply_file(suite, path))?;
    Ok(suite.select(names)?.with_settings(&parse(set)?)?)
}

/// Returns the suite with a file's settings applied. Fails if the file names a protocol or tunable that the suite
/// lacks.
fn apply_file(suite: &Suite, path: &Path) -> Result<Suite, Failure> {
    let file = read(path)?;
    let mut suite = suite.clone();
    for (protocol, settings) in &file.settings {
        suite.set(protocol, settings).map_err(|error| file_error(path, error))?;
    }
    Ok(suite)
}

/// Writes a protocol's settings to a file that `apply_file` can read, and keeps the settings of other protocols. The
/// protocol's previous settings are replaced, not merged, because only this exact combination was verified.
pub fn write(path: &Path, protocol: &str, settings: &SettingValues) -> Result<(), Failure> {
    let mut all = kept(path)?;
    all.insert(protocol.into(), settings.clone());
    let file = SettingsFile { settings: all };
    let text = toml::to_string(&file).map_err(|error| file_error(path, error))?;
    let head = "# Written by `cargo consensus-bench tune --output`; `cargo consensus-bench run --settings` reads it.\n\n";
    write_atomically(path, format!("{head}{text}").as_bytes()).map_err(|error| file_error(path, error))
}

fn file_error(path: &Path, reason: impl Display) -> Failure {
    Failure::usage(format!("{}: {reason}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_become_a_setting_unless_it_is_given_too() {
        let set = ["keys=8".to_string()];
        assert_eq!(with_reads(&set, Some(2.5)).unwrap(), ["keys=8", "read_percent=2.5"]);
        let set = ["read_percent=10".to_string()];
        assert_eq!(with_reads(&set, None).unwrap(), set);
        assert!(with_reads(&set, Some(10.0)).unwrap_err().message.ends_with("give only `--reads`"));
    }

    #[test]
    fn writing_one_protocols_settings_keeps_those_of_others() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("tuned.toml");
        assert!(kept(&path).unwrap().is_empty());
        let set = |name: &str, value| SettingValues::from([(name.to_string(), value)]);
        write(&path, "raft-rs", &set("linger_us", 16.0)).unwrap();
        write(&path, "pbft", &set("window_batches", 8.0)).unwrap();
        write(&path, "raft-rs", &set("max_inflight_messages", 4.0)).unwrap();
        let expected = [("pbft", set("window_batches", 8.0)), ("raft-rs", set("max_inflight_messages", 4.0))];
        assert_eq!(
            kept(&path).unwrap(),
            expected.map(|(name, settings)| (name.to_string(), settings)).into()
        );
        let written = std::fs::read_to_string(&path).unwrap();
        for (how, bytes) in text::as_saved(&written) {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(kept(&path).unwrap().len(), 2, "{how}");
        }
        std::fs::write(&path, "settings = 1").unwrap();
        let error = write(&path, "pbft", &set("window_batches", 8.0)).unwrap_err().to_string();
        assert!(error.contains("tuned.toml: ") && error.lines().count() == 1, "{error}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "settings = 1");
    }
}
