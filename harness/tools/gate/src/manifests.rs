//! Prepares the base and the head for protocols that a manifest describes. Each side is a copy of this program with the
//! manifests of its commit.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;

use consensus_bench_compare::benchmark::commit;
use consensus_bench_compare::identity::imported_files;
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_load::interrupt;
use consensus_bench_process::named_manifests::{self, NamedManifest};
use consensus_bench_run::manifests::read;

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
        if path.exists() {
            read(&path).and_then(|located| located.build_until(&interrupt::requested)).map_err(failed)?;
            built.push(NamedManifest { path, ..named });
        }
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

/// Fails if the base imports a Python library that the change edits from outside its checkout at `top`. The head would import
/// the same files, and so be compared with itself. `changed` are paths from the top of the repository.
pub(crate) fn refuse_shared_library(
    program: &Path,
    manifests: &[NamedManifest],
    top: &Path,
    changed: &[&String],
) -> Result<(), SourceError> {
    let top = top.canonicalize().map_err(|source| SourceError::Io { path: top.into(), source })?;
    let changed: Vec<_> = changed.iter().filter(|file| !is_test(file)).map(|file| top.join(file)).collect();
    let edited: BTreeSet<&OsStr> = changed.iter().filter_map(|file| library_of(file, &top)).collect();

    for manifest in manifests.iter().filter(|_| !edited.is_empty()) {
        let setup =
            SideSetup { program: program.into(), protocol: manifest.name.clone(), settings: [].into() };
        for path in imported_files(&setup, &commit()).into_iter().filter(|path| !path.starts_with(&top)) {
            if let Some(library) = library_of(&path, Path::new("/")).filter(|name| edited.contains(name)) {
                return Err(SourceError::SharedLibrary { library: library.display().to_string(), path });
            }
        }
    }
    Ok(())
}

/// Returns the name of the outermost Python package below `top` that contains a file, or else that of the file as a module.
fn library_of<'a>(file: &'a Path, top: &Path) -> Option<&'a OsStr> {
    let folders = file.ancestors().skip(1).take_while(|folder| *folder != top);
    match folders.filter(|folder| folder.join("__init__.py").is_file()).last() {
        Some(package) => package.file_name(),
        None => file.file_stem().filter(|_| file.extension().is_some_and(|extension| extension == "py")),
    }
}

/// Returns whether a file is a test by the conventions of pytest and unittest.
fn is_test(file: &str) -> bool {
    file.split('/').any(|part| {
        ["test", "tests", "conftest.py"].contains(&part)
            || part.starts_with("test_")
            || part.ends_with("_test.py")
    })
}
