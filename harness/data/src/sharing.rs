//! Takes private text out of what is made for other people: promoted baselines, pages, exports, receipts and comments.
//!
//! A hook's command may hold a token, a server's log a password, and an absolute path names its user and project.
//! [`shared_json`] works on the stored form, so that it also covers every field that is added later.

mod logs;
mod paths;

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use logs::{remove_logs, remove_output};
use paths::{last_part, shorten_in_argument, shorten_in_text};

/// The placeholder for a hook's command. That a row had hooks still matters, because it was then not interleaved with
/// others. A shell takes this for a comment.
pub const HIDDEN_HOOK: &str = "# left out";

/// Returns the JSON of a value without the commands of hooks and the output of children, and with each absolute path
/// shortened to its last part.
pub fn shared_json(value: &impl Serialize) -> serde_json::Result<Value> {
    let mut json = serde_json::to_value(value)?;
    let topologies = numbered_topologies(&json);
    hide(&mut json, "", &topologies);
    Ok(json)
}

/// Returns the value that is read back from [`shared_json`].
pub fn shared<T: Serialize + DeserializeOwned>(value: &T) -> serde_json::Result<T> {
    serde_json::from_value(shared_json(value)?)
}

/// Returns a command line whose absolute paths are shortened. Such a path may contain spaces.
pub fn shared_command(arguments: &[String]) -> String {
    arguments.iter().map(|argument| shorten_in_argument(argument)).collect::<Vec<_>>().join(" ")
}

/// Returns plain text, Markdown, JSON or markup without the logs of nodes, and with each absolute path shortened to its
/// last part.
pub fn shared_text(text: &str) -> String {
    shorten_in_text(&remove_logs(text))
}

/// Returns new names for the manifest's topology files. They are numbered, because files in different folders may have
/// the same name.
fn numbered_topologies(json: &Value) -> BTreeMap<String, String> {
    let kept = json.pointer("/manifest/topologies").and_then(Value::as_object);
    let absolute = kept.into_iter().flat_map(|kept| kept.keys()).filter(|path| path.starts_with('/'));
    (1..)
        .zip(absolute)
        .map(|(number, path)| (path.clone(), format!("{number}/{}", last_part(path))))
        .collect()
}

/// Hides what is private in the value of the field `name`.
fn hide(value: &mut Value, name: &str, topologies: &BTreeMap<String, String>) {
    match value {
        Value::String(text) => *text = shared_string(text, name, topologies),
        Value::Array(items) => items.iter_mut().for_each(|item| hide(item, name, topologies)),
        Value::Object(fields) => {
            for (key, mut field) in std::mem::take(fields) {
                hide(&mut field, if name == "hooks" { name } else { &key }, topologies);
                fields.insert(shared_string(&key, "", topologies), field);
            }
        }
        _ => {}
    }
}

fn shared_string(text: &str, name: &str, topologies: &BTreeMap<String, String>) -> String {
    match (name, topologies.get(text)) {
        ("hooks", _) => HIDDEN_HOOK.into(),
        (_, Some(numbered)) => numbered.clone(),
        ("command" | "topology" | "topologies", _) => shorten_in_argument(text),
        _ => shorten_in_text(&remove_output(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::sample_run;

    #[test]
    fn a_shared_run_differs_only_in_its_hooks_and_paths() {
        let mut run = sample_run();
        assert_eq!(shared(&run).unwrap(), run);
        let mut expected = run.clone();
        run.manifest.command =
            ["run", "--file", "/home/ann/my plans/s.toml", "--protocol=/a/b,/c/d"].map(Into::into).into();
        expected.manifest.command = ["run", "--file", "s.toml", "--protocol=b,d"].map(Into::into).into();
        run.results[0].scenario.hooks.post = vec!["curl -H 'Bearer token'".into()];
        expected.results[0].scenario.hooks.post = vec![HIDDEN_HOOK.into()];
        run.results[0].disturbed = vec!["/home/ann/bin/miner used the core".into()];
        expected.results[0].disturbed = vec!["miner used the core".into()];
        assert_eq!(shared(&run).unwrap(), expected);
    }
}
