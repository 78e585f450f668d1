//! The planted systems. The program and the server are read from manifests, as a user's are.

use std::path::Path;

use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_load::reference::{PROGRAM, REFERENCE, SERVER, program_manifest, server_manifest};
use consensus_bench_owned::Temporary;
use consensus_bench_process::child::own_program;
use consensus_bench_process::named_manifests::NamedManifest;
use consensus_bench_run::manifests;
use consensus_bench_run::suite::Suite;

use super::site::System;

/// A suite of the planted systems, with a folder for their manifests and logs.
pub(crate) struct Systems {
    pub(super) suite: Suite,
    folder: Temporary,
}

impl Systems {
    pub(crate) fn new() -> Result<Systems, String> {
        let executable = own_program().ok_or("this program can't start itself")?;
        let folder =
            log_folder().map_err(|error| format!("the folder for logs can't be created: {error}"))?;

        let mut named = Vec::new();
        for (name, manifest) in
            [(PROGRAM, program_manifest(&executable)), (SERVER, server_manifest(&executable))]
        {
            let path = folder.path().join(format!("{name}.toml"));
            std::fs::write(&path, manifest).map_err(|error| format!("{}: {error}", path.display()))?;
            named.push(NamedManifest { name: name.into(), typed: name.into(), path });
        }
        Ok(Systems { suite: manifests::added_to(&Suite::default(), &named)?, folder })
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }
}

/// Returns the name of a planted system in the suite.
pub(super) fn protocol_of(system: System) -> &'static str {
    match system {
        System::Library => REFERENCE,
        System::Program => PROGRAM,
        System::Server => SERVER,
    }
}
