//! Takes private text out of what is made for other people: promoted baselines, pages, exports, receipts and comments.
//!
//! A hook's command may hold a token, and an absolute path names its user and project. Neither is of use on another
//! machine. [`shared_json`] works on the stored form, so that it also covers every field that is added later.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The placeholder for a hook's command. That a row had hooks still matters, because it was then not interleaved with
/// others. A shell takes this for a comment.
pub const HIDDEN_HOOK: &str = "# left out";

/// The folders that are the same on every machine. Advice names the settings in them.
const SYSTEM_FOLDERS: [&str; 2] = ["/proc/", "/sys/"];
/// The characters besides white space after which a path can begin. The semicolon ends an entity of HTML.
const BEFORE_PATH: &str = "`'\"(=[,:;>“";
/// The characters besides white space that end a path.
const AFTER_PATH: &str = "`'\"<>,:;&)]”";

/// Returns the JSON of a value without the commands of hooks, and with each absolute path shortened to its last part.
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
    arguments.iter().map(|argument| shared_argument(argument)).collect::<Vec<_>>().join(" ")
}

/// Shortens each absolute path in plain text, Markdown, JSON or markup to its last part.
pub fn shared_text(text: &str) -> String {
    let mut shared = String::with_capacity(text.len());
    let mut copied = 0;
    for (start, _) in text.match_indices('/') {
        if start >= copied
            && let Some(path) = private_path(&text[..start], &text[start..])
        {
            shared.push_str(&text[copied..start]);
            shared.push_str(last_part(path));
            copied = start + path.len();
        }
    }
    shared + &text[copied..]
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
        ("command" | "topology" | "topologies", _) => shared_argument(text),
        _ => shared_text(text),
    }
}

/// Shortens the paths in one argument, such as `--protocol=/a/one.toml,/b/other.toml`.
fn shared_argument(argument: &str) -> String {
    let parts = argument.split_inclusive([',', '=']);
    parts.map(|part| if part.starts_with('/') { last_part(part).into() } else { shared_text(part) }).collect()
}

/// Returns the private path with which `rest` begins, if the text `before` lets one begin there.
fn private_path<'a>(before: &str, rest: &'a str) -> Option<&'a str> {
    let can_begin = before.chars().next_back().is_none_or(|c| c.is_whitespace() || BEFORE_PATH.contains(c));
    let is_address = rest.starts_with("//") && !rest.starts_with("///");
    if !can_begin || is_address || follows_closing_tag(before) {
        return None;
    }
    // A path with spaces is quoted for the shell.
    let quoted = rest
        .find(['\'', '"', '`', '<', '\n'])
        .filter(|&end| before.ends_with('\'') && rest[end..].starts_with('\''));
    let end = quoted.or_else(|| rest.find(|c: char| c.is_whitespace() || AFTER_PATH.contains(c)));
    let path = &rest[..end.unwrap_or(rest.len())];
    let is_private =
        path.trim_matches('/').contains('/') && !SYSTEM_FOLDERS.iter().any(|one| path.starts_with(one));
    if is_private { Some(path) } else { None }
}

/// Returns whether a text ends with a tag such as `</b>`, after which a slash continues a word.
fn follows_closing_tag(text: &str) -> bool {
    text.ends_with('>') && text.rfind('<').is_some_and(|start| text[start..].starts_with("</"))
}

fn last_part(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::sample_run;

    #[test]
    fn private_paths_are_shortened_in_any_text() {
        for (text, expected) in [
            ("`/home/ann/run/replica-0.wal`: 5 MB/s", "`replica-0.wal`: 5 MB/s"),
            ("'/home/ann/my bin/suite' run --file=/home/ann/s.toml", "'suite' run --file=s.toml"),
            (
                "<td>/home/ann/a.rs:12</td><td>&quot;/srv/b/&quot;</td>",
                "<td>a.rs:12</td><td>&quot;b&quot;</td>",
            ),
            ("PATH=/home/ann/bin:/opt/ann/tools, file:///home/ann/x", "PATH=bin:tools, file:x"),
        ] {
            assert_eq!(shared_text(text), expected);
        }
    }

    #[test]
    fn what_only_looks_like_a_private_path_stays() {
        let text = "cost/raft-rs/a, 5 /s, 1 / 2, <b>1</b>/2/3<br/> https://example.org/a/b ../a/b /proc/sys/vm <a href='#'/>";
        assert_eq!(shared_text(text), text);
    }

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
