//! Protocols that the command line names by the path of a manifest, as in `--protocol ./my-raft.toml`.
//!
//! A manifest's program is built and tested once. This program then re-executes itself with the manifest in its
//! environment, where every process of the run finds it. Only the command line can add a manifest; results and receipts
//! hold just its name.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::escape::as_typed;
use consensus_bench_process::named_manifests::{self, NamedManifest, Referent};
use consensus_bench_run::manifests::{self, read};
use consensus_bench_run::place::start_again;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::RESULTS_FILE;
use protocol_program::Program;

use super::failure::Failure;
use super::step_line;

/// The file name of the manifest in a folder.
const MANIFEST_FILE: &str = "protocol.toml";

/// Returns whether a folder is a stored run, which `compare` takes in the place of a protocol.
fn has_only_results(folder: &str) -> bool {
    !Path::new(folder).join(MANIFEST_FILE).exists() && Path::new(folder).join(RESULTS_FILE).is_file()
}

/// Replaces each path of a manifest with the name of its protocol. If a manifest is new to this process, the program
/// re-executes itself and this function does not return.
pub(super) fn resolve_paths(protocols: Vec<&mut String>) -> Result<(), Failure> {
    let mut named = named_manifests::all();
    let known = named.len();
    for protocol in protocols {
        if Referent::of(protocol) != Referent::Name
            && Path::new(protocol).is_dir()
            && !has_only_results(protocol)
        {
            *protocol = Path::new(protocol).join(MANIFEST_FILE).display().to_string();
        }
        let Referent::Manifest { path: typed, variant } = Referent::of(protocol) else { continue };
        let path = std::path::absolute(typed).map_err(|error| Failure::usage(format!("{typed}: {error}")))?;
        match named.iter().find(|one| one.path == path) {
            Some(one) => *protocol = format!("{}{variant}", one.name),
            None => named.push(NamedManifest { name: build_and_test(typed)?, typed: as_typed(typed), path }),
        }
    }
    if named.len() == known {
        return Ok(());
    }
    let variable = (named_manifests::VARIABLE.into(), serde_json::to_string(&named)?.into());
    Err(Failure::tool(start_again(std::env::args_os().skip(1).collect(), BTreeMap::from([variable]))))
}

/// Returns the suite extended with the manifests of this process.
pub(super) fn extend_suite(suite: &Suite) -> Result<Suite, Failure> {
    manifests::added_to(suite, &named_manifests::all()).map_err(Failure::usage)
}

/// Rejects a name that is not a protocol but a folder with a manifest, and suggests writing it as a path.
pub(super) fn refuse_folders(protocols: Vec<&mut String>, suite: &Suite) -> Result<(), Failure> {
    match protocols
        .iter()
        .find(|name| suite.get(name).is_err() && Path::new(name).join(MANIFEST_FILE).is_file())
    {
        Some(name) => Err(Failure::usage(format!(
            "`{name}` is not a protocol but a folder with a manifest: write `./{name}`"
        ))),
        None => Ok(()),
    }
}

/// Builds a manifest's program, tests it if it is a replica program, and returns the name of its protocol.
fn build_and_test(typed: &str) -> Result<String, Failure> {
    let located = read(Path::new(typed)).map_err(|why| Failure::usage(format!("{typed}: {why}")))?;
    let name = located.manifest.name.clone();
    let line = step_line();
    line.set_message(format!("building {name}"));
    let built = located.build();
    drop(line);
    let failed = |why: String| Failure::tool(format!("{typed}: {why}"));
    built.map_err(failed)?;
    // A server's protocol is built later, because it may need a client of the suite.
    if located.is_replica_program() {
        let protocol = located.protocol(&[]).map_err(|why| Failure::usage(format!("{typed}: {why}")))?;
        Program::behind(&*protocol)
            .map_or(Ok(()), Program::try_out)
            .map_err(|error| failed(error.to_string()))?;
    }
    Ok(name)
}
