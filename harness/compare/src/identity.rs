//! Finds the files that a side runs besides its own program: a server, a manifest's commands, and the modules that Python
//! imports for them. Python looks for those wherever they are installed, so two sides can share a library without knowing.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use consensus_bench_data::results::{ScenarioResult, System};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_owned::Temporary;
use consensus_bench_process::child::ask_within;
use consensus_bench_process::named_manifests;
use consensus_bench_run::manifests::{PYTHON_HOOK_VARIABLE, read};
use consensus_bench_run::place::program_of_server;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{Started, StartedFiles};
use serde::de::IgnoredAny;

use crate::request::{BlockLoad, ChildRequest, RowBlock};
use crate::sides::SideSetup;
use crate::timings::{BLOCK_SCENARIO, ROW_BLOCK_TIMEOUT};

/// The module that Python runs at its start, and the file beside it to which it logs.
const HOOK: &str = include_str!("identity/imports.py");
const HOOK_FILE: &str = "sitecustomize.py";
const LOG_FILE: &str = "imported";

/// Returns whether a row has measured something that its program does not contain.
pub fn is_external(row: &ScenarioResult) -> bool {
    !matches!(row.system, System::Library | System::Processes)
}

/// Returns the note that names what base and head run, each with its version.
pub fn note_on_versions([base, head]: [&str; 2]) -> String {
    if base == head {
        format!("Both sides report the same version: {base}.")
    } else {
        format!("The base runs {base}, and the head {head}.")
    }
}

/// Returns the files that `program` has started for a row, or `None` if there are none on this machine.
pub fn started_files(suite: &Suite, program: &Path, row: &ScenarioResult) -> Option<StartedFiles> {
    if !is_external(row) || row.scenario.placement.hosts.is_some() {
        return None;
    }
    let Some(manifest) = named_manifests::of_protocol(&row.protocol) else {
        let (variable, entry) = program_of_server(&row.protocol, &*suite.get(&row.protocol).ok()?.protocol)?;
        return Some(StartedFiles { started: Started::Server(variable), entry, others: BTreeSet::new() });
    };

    let setup =
        SideSetup { program: program.into(), protocol: row.protocol.clone(), settings: row.settings.clone() };
    let mut others = imported_files(&setup, &row.scenario);
    others.extend(read(&manifest.path).ok()?.named_files().iter().filter_map(|path| in_real_folder(path)));
    Some(StartedFiles {
        started: Started::Manifest(manifest.name),
        entry: in_real_folder(&manifest.path)?,
        others,
    })
}

/// Runs a side's cluster for a few commits, and returns the files of the Python modules that it has imported.
pub fn imported_files(setup: &SideSetup, scenario: &Scenario) -> BTreeSet<PathBuf> {
    let logged = || {
        let folder = Temporary::folder().ok()?;
        std::fs::write(folder.path().join(HOOK_FILE), HOOK).ok()?;
        let variables =
            ["PYTHONPATH", PYTHON_HOOK_VARIABLE].map(|name| format!("{name}={}", folder.path().display()));

        let mut command = Command::new("env");
        // `env` would take a path with `=` for another variable.
        command.args(variables).args(["sh", "-c", "exec \"$0\""]).arg(&setup.program);
        let block = RowBlock {
            protocol: setup.protocol.clone(),
            settings: setup.settings.clone(),
            cluster: scenario.cluster(BLOCK_SCENARIO),
            load: BlockLoad::Open { rate_per_s: 100.0, seconds: 0.05 },
            burn: 0,
        };
        // A cluster that fails has imported its modules even so, and the comparison reports its failure.
        let request = ChildRequest::Block(Box::new(block));
        ask_within::<IgnoredAny>(command, &setup.program, &request, ROW_BLOCK_TIMEOUT).ok();
        std::fs::read(folder.path().join(LOG_FILE)).ok()
    };

    let logged = logged().unwrap_or_default();
    let paths = logged.split(|byte| *byte == 0).map(|path| Path::new(OsStr::from_bytes(path)));
    paths.filter(|path| path.is_file()).filter_map(in_real_folder).collect()
}

/// Resolves the links in the path of a file's folder. The file keeps its name, on which a program's behaviour can depend.
fn in_real_folder(file: &Path) -> Option<PathBuf> {
    Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?))
}
