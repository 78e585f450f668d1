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

/// The most combinations that lists in `--set` may give. All rows of a scenario in real time have their clusters at once.
pub(crate) const MOST_COMBINATIONS: usize = 32;

/// Parses the values of `--set` for a command that takes one value of each setting.
pub fn parse(settings: &[String]) -> Result<SettingValues, Failure> {
    let only = |(name, values): (String, Vec<f64>)| match values[..] {
        [value] => Ok((name, value)),
        _ => Err(Failure::usage(format!(
            "`--set {name}` has {} values, but this command takes one: give one, or compare them with `cargo \
             consensus-bench run --set {name}={}`",
            values.len(),
            values.iter().map(f64::to_string).collect::<Vec<_>>().join(",")
        ))),
    };
    parse_lists(settings)?.into_iter().map(only).collect()
}

/// Parses the values of `--set`, which may be lists, and returns all their combinations. The last list varies fastest.
pub fn combinations(settings: &[String]) -> Result<Vec<SettingValues>, Failure> {
    let lists = parse_lists(settings)?;
    let count = lists.iter().fold(1_u128, |count, (_, values)| count.saturating_mul(values.len() as u128));
    if count > MOST_COMBINATIONS as u128 {
        return Err(Failure::usage(format!(
            "`--set` gives {count} combinations, and the limit is {MOST_COMBINATIONS}: list fewer values, or let `cargo \
             consensus-bench tune` search them"
        )));
    }
    let mut all = vec![SettingValues::new()];
    for (name, values) in lists {
        let with = |others: &SettingValues, value| {
            others.clone().into_iter().chain([(name.clone(), value)]).collect()
        };
        all = all.iter().flat_map(|others| values.iter().map(|&value| with(others, value))).collect();
    }
    Ok(all)
}

/// Returns each setting's distinct values. A later `--set` replaces a single value, but no list.
fn parse_lists(settings: &[String]) -> Result<Vec<(String, Vec<f64>)>, Failure> {
    let mut lists: Vec<(String, Vec<f64>)> = Vec::new();
    for setting in settings {
        let (name, values) = parse_list(setting).ok_or_else(|| {
            let form = match setting.contains(',') {
                true => "a list of numbers, as in NAME=1,8,64, each without a comma; repeat `--set` for each setting",
                false => "NAME=VALUE with a number as the value, as in 65536; 64KiB, 2ms and `off` need a name that \
                          ends in its unit or in `_flag`, as `cargo consensus-bench list` shows it",
            };
            Failure::usage(format!("`--set {setting}` is not {form}"))
        })?;
        if lists.iter().any(|(earlier, values)| *earlier == name && values.len() > 1) {
            return Err(Failure::usage(format!(
                "`--set {name}` is given twice: put all its values into one list"
            )));
        }
        lists.retain(|(earlier, _)| *earlier != name);
        lists.push((name, values));
    }
    Ok(lists)
}

fn parse_list(setting: &str) -> Option<(String, Vec<f64>)> {
    let (name, list) = setting.split_once('=')?;
    let mut values = Vec::new();
    for (index, typed) in list.split(',').enumerate() {
        // `10,000` is one number, and no list of 10 and 0.
        if index > 0 && typed.len() == 3 && typed.starts_with('0') && typed.parse::<u16>().is_ok() {
            return None;
        }
        let value = text::typed_number(name.trim(), typed)?;
        values.extend(Some(value).filter(|value| !values.contains(value)));
    }
    Some((name.trim().into(), values))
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
    fn a_later_value_replaces_a_value_but_no_list() {
        assert_eq!(parse(&["a=1".into(), "a=2".into()]).unwrap()["a"], 2.0);
        assert!(combinations(&["a=1,2".into(), "a=3".into()]).unwrap_err().message.contains("given twice"));
    }

    #[test]
    fn values_may_have_units_and_switches_words() {
        let all = combinations(&["linger_us=50,2ms".into(), "pre_vote_flag=false".into()]).unwrap();
        assert_eq!((all[1]["linger_us"], all[1]["pre_vote_flag"]), (2_000.0, 0.0));
        assert_eq!(combinations(&["linger_us=10,0,0.5,100".into()]).unwrap().len(), 4);
        assert!(combinations(&["linger_us=10,000".into()]).unwrap_err().message.contains("without a comma"));
    }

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

    fn set(words: &str) -> Vec<String> {
        words.split(' ').map(String::from).collect()
    }

    #[test]
    fn lists_give_all_combinations_up_to_the_limit() {
        let all = combinations(&set("a=9 b=1,8,1 c=5 a=2,3")).unwrap();
        let values: Vec<Vec<f64>> = all.into_iter().map(|one| one.into_values().collect()).collect();
        assert_eq!(values, [[2.0, 1.0, 5.0], [3.0, 1.0, 5.0], [2.0, 8.0, 5.0], [3.0, 8.0, 5.0]]);
        assert_eq!(combinations(&[]).unwrap(), [SettingValues::new()]);
        let error = combinations(&set("a=1,2,3,4,5,6 b=1,2,3,4,5,6")).unwrap_err().message;
        assert!(error.starts_with("`--set` gives 36 combinations, and the limit is 32"), "{error}");
        for malformed in ["a=1,", "a=1,,2", "a=1,b=2"] {
            assert!(combinations(&set(malformed)).unwrap_err().message.contains("as in NAME=1,8,64"));
        }
    }

    #[test]
    fn a_list_is_refused_where_one_value_is_needed() {
        let error = parse(&set("a=1,8")).unwrap_err().message;
        assert!(
            error.contains("takes one: give one, or compare them with") && error.ends_with("--set a=1,8`")
        );
    }
}
