//! Adds a protocol to a package: copies the example under a new name, registers it, and adds its tests.

use std::path::Path;

use consensus_bench_process::output::say;

use super::{FIRST_PROTOCOL, Failure, MANIFEST, POLICY, TESTS, already_exists_error, check_name, write};

/// The line before which a new protocol is inserted into the list.
const LIST_END_MARKER: &str = "// `consensus-bench new --protocol NAME` adds";
const CONTRACT_CRATE: &str = "consensus-bench-protocol";
const HOST_CRATE: &str = "protocol-tokio";
const TOKIO_DEPENDENCY: &str = r#"tokio = { version = "1", features = ["macros", "rt", "sync", "time"] }"#;

pub(super) fn add_protocol(package: &Path, name: &str, template: Template) -> Result<(), Failure> {
    check_name("protocol", name)?;
    let list = package.join("src/lib.rs");
    let module = name.replace('-', "_");
    if !list.exists() {
        return Err(Failure::usage(
            "there is no src/lib.rs here: call this in the folder of a package made by `consensus-bench new FOLDER`",
        ));
    }
    let text = consensus_bench_data::text::read(&list)
        .map_err(|error| Failure::usage(format!("{}: {error}", list.display())))?;
    let file = package.join("src").join(file_name_for(name));
    if file.exists() {
        return Err(already_exists_error(&file));
    }
    write(&file, &template.source(name))?;
    say!("made {}", file.display());
    if template == Template::Tokio {
        add_host(&package.join(MANIFEST))?;
    }
    let declared = format!("pub mod {module};");
    let entry = format!("Arc::new({module}::{}) as _,", type_name_for(name));
    match text.split_once(LIST_END_MARKER) {
        Some((before, after)) => {
            let text = format!("{before}{entry}\n        {LIST_END_MARKER}{after}");
            write(&list, &with_module(&text, &declared))?;
            say!("added `{name}` to the list in {}", list.display());
        }
        None => say!("now add to {}:\n\n  {declared}\n  {entry}\n", list.display()),
    }
    add_tests(package, name)?;
    // An empty list means all.
    let policy = package.join(POLICY);
    let named = std::fs::read_to_string(&policy).ok().and_then(|text| text.parse::<toml::Table>().ok());
    let named = named.as_ref().and_then(|policy| policy.get("targets")?.get("protocols")?.as_array());
    if named.is_some_and(|names| !names.is_empty()) {
        say!("to check it in the gate's tier `targets`, add it to `protocols` in {}", policy.display());
    }
    if package.join("baselines/exact.json").exists() {
        say!("\nNext: cargo consensus-bench baseline exact --protocol {name}");
    }
    Ok(())
}

/// Adds `protocol-tokio` and tokio to a Cargo manifest, or prints how to add them.
fn add_host(manifest: &Path) -> Result<(), Failure> {
    let before = std::fs::read_to_string(manifest).unwrap_or_default();
    match Template::Tokio.add_dependencies(&before) {
        Some(text) if text == before => {}
        Some(text) => {
            write(manifest, &text)?;
            say!("added `{HOST_CRATE}` to the dependencies in {}", manifest.display());
        }
        None => say!("now add `{HOST_CRATE}` to [dependencies], from the same source as `{CONTRACT_CRATE}`"),
    }
    if !std::fs::read_to_string(manifest).is_ok_and(|text| text.contains(TOKIO_DEPENDENCY)) {
        say!("the example needs these features of tokio in [dependencies]:\n\n  {TOKIO_DEPENDENCY}\n");
    }
    Ok(())
}

/// Returns `text` with the module declaration inserted in rustfmt's order.
fn with_module(text: &str, declared: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    let is_module = |line: &&str| line.starts_with("pub mod ");
    let next = lines.iter().position(|line| is_module(line) && *line > declared);
    let place = next.or(lines.iter().rposition(is_module).map(|last| last + 1)).unwrap_or(lines.len());
    lines.insert(place, declared);
    lines.join("\n") + "\n"
}

/// Adds the conformance tests, which every adapter must pass, for the new protocol.
fn add_tests(package: &Path, name: &str) -> Result<(), Failure> {
    let module = name.replace('-', "_");
    let manifest = std::fs::read_to_string(package.join(MANIFEST)).unwrap_or_default();
    let manifest = manifest.parse::<toml::Table>().unwrap_or_default();
    let called = |table: &str| manifest.get(table)?.get("name")?.as_str().map(|name| name.replace('-', "_"));
    let library = called("lib").or_else(|| called("package")).unwrap_or_else(|| "my_suite".into());
    let entry = format!("Checks::of({library}::{module}::{}).schedules(100),", type_name_for(name));
    let file = package.join(TESTS);
    match std::fs::read_to_string(&file).unwrap_or_default().split_once(LIST_END_MARKER) {
        Some((before, after)) => {
            write(&file, &format!("{before}{entry}\n        {LIST_END_MARKER}{after}"))?;
            say!("added its tests to {}", file.display());
        }
        None => {
            say!("now add to the list of `protocol_conformance::run` in {}:\n\n  {entry}\n", file.display())
        }
    }
    Ok(())
}

pub(super) fn file_name_for(protocol: &str) -> String {
    format!("{}.rs", protocol.replace('-', "_"))
}

/// Converts `my-protocol` to `MyProtocol`.
pub(super) fn type_name_for(protocol: &str) -> String {
    let capital = |word: &str| word[..1].to_uppercase() + &word[1..];
    protocol.split('-').map(capital).collect()
}

/// The example that a new protocol starts from.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Template {
    /// The template for a library that is called with inputs and returns outputs.
    StateMachine,
    /// The template for a library that spawns its own tasks.
    Tokio,
}

impl Template {
    fn example(self) -> &'static str {
        match self {
            Template::StateMachine => protocol_core::EXAMPLE,
            // The harness must not link the host, which replaces functions of the C library.
            Template::Tokio => include_str!("../../../templates/on_tokio.rs"),
        }
    }

    /// Returns whether any example contains this word, for example as the name of a type.
    pub(super) fn any_has_word(word: &str) -> bool {
        let words = |template: Template| template.example().split(|letter: char| !letter.is_alphanumeric());
        [Template::StateMachine, Template::Tokio].into_iter().flat_map(words).any(|other| other == word)
    }

    /// Returns the example under another name.
    pub(super) fn source(self, name: &str) -> String {
        let explained_by = if self == Template::Tokio { HOST_CRATE } else { CONTRACT_CRATE };
        let about = format!(
            "//! `{name}`: an elected primary copies its log to its backups, and delivers what a majority has saved.\n//! An example to start from; `cargo doc -p {explained_by} --open` explains what it uses.\n\n"
        );
        let example =
            self.example().replace("struct PrimaryBackup", "/// The protocol.\npub struct PrimaryBackup");
        about + &example.replace("PrimaryBackup", &type_name_for(name)).replace(FIRST_PROTOCOL, name)
    }

    /// Returns a manifest with the dependencies that the example needs, or `None` if it has no line for the contract.
    pub(super) fn add_dependencies(self, manifest: &str) -> Option<String> {
        let parsed = manifest.parse::<toml::Table>().ok()?;
        let dependencies = parsed.get("dependencies")?.as_table()?;
        let is_contract =
            |line: &&str| line.split_once('=').is_some_and(|(key, _)| key.trim() == CONTRACT_CRATE);
        let mut lines = manifest.lines().skip_while(|line| !line.trim_start().starts_with("[dependencies]"));
        let contract = lines.find(is_contract).filter(|line| !line.contains("workspace = "))?;
        // The host crate is beside the contract, whether the source is a clone, a git repository or a registry.
        let (source, _) = contract.split_once('=')?.1.rsplit_once('}')?;
        let source =
            source.replace(&format!("protocols/{CONTRACT_CRATE}"), &format!("protocols/{HOST_CRATE}"));
        let host = format!("{HOST_CRATE} ={source}}} # runs a library's tasks in real and in virtual time");
        let needed = [(HOST_CRATE, host.as_str()), ("tokio", TOKIO_DEPENDENCY)];
        let missing = needed
            .into_iter()
            .filter(|(name, _)| self == Template::Tokio && !dependencies.contains_key(*name));
        let added: String = missing.flat_map(|(_, line)| ["\n", line]).collect();
        Some(manifest.replacen(contract, &format!("{contract}{added}"), 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_added_once_however_the_manifest_lists_them() {
        let contract =
            "[dependencies]\nconsensus-bench-protocol = { path = '../protocols/consensus-bench-protocol' }\n";
        for rest in [
            "",
            "tokio.version = '1'",
            "[dependencies.tokio]\nversion = '1'",
            "[dev-dependencies]\ntokio = '1'",
        ] {
            let added = Template::Tokio.add_dependencies(&format!("{contract}{rest}")).unwrap();
            let dependencies = &added.parse::<toml::Table>().unwrap()["dependencies"];
            assert_eq!(dependencies[HOST_CRATE]["path"].as_str(), Some("../protocols/protocol-tokio"));
            assert!(dependencies.get("tokio").is_some(), "{added}");
            assert_eq!(Template::Tokio.add_dependencies(&added), Some(added));
        }
    }
}
