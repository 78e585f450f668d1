//! Prepares the base and the head for protocols that a manifest describes. Each side is a copy of this program with the
//! manifests of its commit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_data::files::digest_of_file;
use consensus_bench_load::interrupt;
use consensus_bench_process::named_manifests::{self, NamedManifest};
use consensus_bench_run::manifests::{Located, read};

use crate::source::{Repository, SourceError};

/// Returns whether only manifests are judged, so that cargo has nothing to build.
pub(crate) fn cover_all(protocols: &[String]) -> bool {
    !protocols.is_empty() && protocols.iter().all(|name| named_manifests::of_protocol(name).is_some())
}

/// Builds the named manifests in the checkout of a commit at `top`. A manifest that the commit lacks is left out.
pub(crate) fn build(
    repository: &Repository,
    top: &Path,
    side: &str,
) -> Result<Vec<NamedManifest>, SourceError> {
    let mut built = Vec::new();
    for named in named_manifests::all() {
        let failed =
            |why: String| SourceError::Build { name: side.into(), output: format!("{}: {why}", named.typed) };
        let place = repository.place_of(&named.path);
        if place.as_os_str().is_empty() {
            return Err(failed(
                "it is outside this repository; run the gate in the repository of the manifest".into(),
            ));
        }
        let path = std::path::absolute(top.join(place)).map_err(|error| failed(error.to_string()))?;
        if !path.exists() {
            continue;
        }

        let located = read(&path).map_err(failed)?;
        let before = shared_files(&located, top);
        located.build_until(&interrupt::requested).map_err(failed)?;

        // The working tree's manifest was built first, so a file that both sides install exists already.
        let after = shared_files(&located, top);
        if let Some((path, _)) = before.into_iter().find(|(path, digest)| after.get(path) != Some(digest)) {
            return Err(SourceError::SharedProgram { path });
        }
        built.push(NamedManifest { path, ..named });
    }
    Ok(built)
}

/// Makes a copy of this program use these manifests instead of the named ones.
pub(crate) fn write_beside(program: &Path, manifests: &[NamedManifest]) -> Result<(), SourceError> {
    let path = named_manifests::file_beside(program);
    let written = serde_json::to_vec(manifests)
        .map_err(std::io::Error::other)
        .and_then(|text| std::fs::write(&path, text));
    written.map_err(|source| SourceError::Io { path, source })
}

/// Returns the digests of the files outside the checkout at `top` that a manifest's command names.
fn shared_files(located: &Located, top: &Path) -> BTreeMap<PathBuf, String> {
    let top = top.canonicalize().unwrap_or_else(|_| top.into());
    let files = located.named_files().into_iter().filter_map(|path| path.canonicalize().ok());
    let outside = files.filter(|path| !path.starts_with(&top));
    outside.filter_map(|path| Some((path.clone(), digest_of_file(&path).ok()?))).collect()
}
