//! Adds the protocols of manifests to a suite.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::text;
use consensus_bench_process::named_manifests::{self, NamedManifest};
use protocol_manifest::{Manifest, Slip};

use crate::suite::Suite;

pub use protocol_manifest::Located;
pub use protocol_program::PYTHON_HOOK_VARIABLE;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Reads and validates a manifest without running anything. An error is one line without the file's name.
///
/// Every manifest is read here, so an assistant is refused however it has spelled the path.
pub fn read(path: &Path) -> Result<Located, String> {
    if std::env::var_os(named_manifests::FORBIDDEN).is_some() {
        let why = "an assistant can't name a manifest, because that runs its commands: use the command line";
        return Err(why.into());
    }
    let file = path.metadata().map_err(|error| error.to_string())?;
    if !file.is_file() || file.len() > MAX_FILE_BYTES {
        return Err("a manifest must be a file of at most 1 MiB".into());
    }
    let written = text::read(path).map_err(|error| error.to_string())?;
    let manifest: Manifest = text::parse(&written)?;
    if let Some(Slip { path, index, why }) = manifest.slip() {
        return Err(text::at_key(&written, &path, index, &why));
    }
    let path = std::path::absolute(path).map_err(|error| error.to_string())?;
    Ok(Located { manifest, folder: path.parent().unwrap_or(&path).into() })
}

/// Returns the suite extended by these manifests, whose programs must already be built.
pub fn added_to(suite: &Suite, manifests: &[NamedManifest]) -> Result<Suite, String> {
    let mut suite = suite.clone();
    for NamedManifest { name, typed, path } in manifests {
        let failed = |why: String| format!("{typed}: {why}");
        if suite.get(name).is_ok() {
            return Err(failed(format!(
                "another protocol is called `{name}`: change `name` in the manifest"
            )));
        }
        let protocol = read(path).and_then(|located| located.protocol(&suite.clients)).map_err(failed)?;
        suite.register(name, protocol, BTreeMap::new()).map_err(|error| failed(error.to_string()))?;
    }
    Ok(suite)
}
