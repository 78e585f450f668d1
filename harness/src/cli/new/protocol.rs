//! A further protocol for a package: the example under another name, in the list and with tests.

use std::path::Path;

use consensus_bench_data::output::say;
use protocol_core::EXAMPLE;

use super::{FIRST, Failure, POLICY, TESTS, check, exists, write};

/// In front of this line a protocol joins the list.
const LIST_ENDS: &str = "// `consensus-bench new --protocol NAME` adds";

pub(super) fn add_protocol(package: &Path, name: &str) -> Result<(), Failure> {
    check("protocol", name)?;
    let (list, module) = (package.join("src/lib.rs"), name.replace('-', "_"));
    let text = std::fs::read_to_string(&list).map_err(|_| {
        Failure::usage(
            "there is no src/lib.rs here: call this in the folder of a package made by `consensus-bench new FOLDER`",
        )
    })?;
    let file = package.join("src").join(file_of(name));
    if file.exists() {
        return Err(exists(&file));
    }
    write(&file, &protocol_source(name))?;
    say!("made {}", file.display());
    let (declared, entry) =
        (format!("pub mod {module};"), format!("Arc::new({module}::{}) as _,", type_of(name)));
    match text.split_once(LIST_ENDS) {
        Some((before, after)) => {
            let text = format!("{before}{entry}\n        {LIST_ENDS}{after}");
            write(&list, &with_module(&text, &declared))?;
            say!("put `{name}` into the list of {}", list.display());
        }
        None => say!("now add to {}:\n\n  {declared}\n  {entry}\n", list.display()),
    }
    add_tests(package, name)?;
    // An empty list means all.
    let policy = package.join(POLICY);
    let named = std::fs::read_to_string(&policy).ok().and_then(|text| text.parse::<toml::Table>().ok());
    let named = named.as_ref().and_then(|policy| policy.get("targets")?.get("protocols")?.as_array());
    if named.is_some_and(|names| !names.is_empty()) {
        say!("for targets of its own, add it to `protocols` in {}", policy.display());
    }
    say!("\nNext: cargo consensus-bench baseline exact --protocol {name}");
    Ok(())
}

/// The text with a module among its others, in the order that rustfmt asks for.
fn with_module(text: &str, declared: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    let is_module = |line: &&str| line.starts_with("pub mod ");
    let next = lines.iter().position(|line| is_module(line) && *line > declared);
    let place = next.or(lines.iter().rposition(is_module).map(|last| last + 1)).unwrap_or(lines.len());
    lines.insert(place, declared);
    lines.join("\n") + "\n"
}

/// Every adapter has to pass the conformance suite.
fn add_tests(package: &Path, name: &str) -> Result<(), Failure> {
    let module = name.replace('-', "_");
    let manifest = std::fs::read_to_string(package.join("Cargo.toml")).unwrap_or_default();
    let manifest = manifest.parse::<toml::Table>().unwrap_or_default();
    let called = |table: &str| manifest.get(table)?.get("name")?.as_str().map(|name| name.replace('-', "_"));
    let library = called("lib").or_else(|| called("package")).unwrap_or_else(|| "my_suite".into());
    let test = format!(
        "mod {module} {{\n    protocol_conformance::crash_tolerant_log!({library}::{module}::{});\n}}\n",
        type_of(name)
    );
    let file = package.join(TESTS);
    match std::fs::read_to_string(&file) {
        Ok(others) => {
            write(&file, &format!("{}\n\n{test}", others.trim_end()))?;
            say!("put its tests into {}", file.display());
        }
        Err(_) => say!("now add to your tests:\n\n{test}"),
    }
    Ok(())
}

pub(super) fn file_of(protocol: &str) -> String {
    format!("{}.rs", protocol.replace('-', "_"))
}

/// `my-protocol` as `MyProtocol`.
pub(super) fn type_of(protocol: &str) -> String {
    let capital = |word: &str| word[..1].to_uppercase() + &word[1..];
    protocol.split('-').map(capital).collect()
}

/// The example under another name.
pub(super) fn protocol_source(name: &str) -> String {
    let about = format!(
        "//! `{name}`: a primary numbers commands, sends them to its backups, and delivers once all have them. It tolerates \
         no fault.\n//! An example to start from; `cargo doc -p consensus-bench-protocol --open` explains the contract.\n\n"
    );
    about
        + &EXAMPLE
            .replace("struct PrimaryBackup", "/// The protocol.\npub struct PrimaryBackup")
            .replace("PrimaryBackup", &type_of(name))
            .replace(FIRST, name)
}
