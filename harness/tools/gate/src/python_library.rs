//! Finds a Python library that the change edits, and that both sides would import from one place. It would be compared with itself.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use consensus_bench_compare::benchmark::commit;
use consensus_bench_compare::identity::imported_files;
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_process::named_manifests::NamedManifest;
use percent_encoding::percent_decode_str;

use crate::source::SourceError;

/// The extensions of the files from which modules are built.
const SOURCES: [&str; 10] = ["py", "pyx", "pxd", "c", "h", "cc", "cpp", "cxx", "hpp", "rs"];
/// The folders whose sources are no part of a library.
const ASIDES: [&str; 4] = ["doc", "docs", "examples", "scripts"];
/// The folders into which pip installs.
const SITES: [&str; 2] = ["site-packages", "dist-packages"];

/// A change, seen from the checkout of its base.
pub(crate) struct Change<'a> {
    /// The top of the working tree.
    pub(crate) repository: &'a Path,
    /// The top of the base's checkout.
    pub(crate) checkout: &'a Path,
    /// The changed files, as paths from the top.
    pub(crate) files: &'a [&'a String],
}

/// Fails if the base's program imports an edited library from outside its checkout.
pub(crate) fn refuse_shared(
    program: &Path,
    manifests: &[NamedManifest],
    change: &Change<'_>,
) -> Result<(), SourceError> {
    let real =
        |path: &Path| path.canonicalize().map_err(|source| SourceError::Io { path: path.into(), source });
    let repository = real(change.repository)?;
    let top = real(change.checkout)?;

    let files = change.files.iter().filter(|file| !is_test(file));
    let changed: Vec<PathBuf> = files.clone().map(|file| top.join(file)).collect();
    let edited: BTreeSet<&OsStr> = changed.iter().filter_map(|file| library_of(file, &top)).collect();
    let sources: Vec<&String> = files.filter(|file| is_source(file)).copied().collect();
    if edited.is_empty() && sources.is_empty() {
        return Ok(());
    }

    for manifest in manifests {
        let setup =
            SideSetup { program: program.into(), protocol: manifest.name.clone(), settings: [].into() };
        let (own, shared): (Vec<_>, Vec<_>) =
            imported_files(&setup, &commit()).into_iter().partition(|path| path.starts_with(&top));

        // Each side has its own copy of the adapter. Any other source may be built into a module of any name.
        let adapter = real(&manifest.path)?.parent().filter(|folder| *folder != top).map(Path::to_path_buf);
        let is_of_adapter = |file: &PathBuf| {
            own.contains(file) || adapter.as_ref().is_some_and(|folder| file.starts_with(folder))
        };
        let others = sources.iter().filter(|file| !is_of_adapter(&top.join(file)));
        let others: Vec<PathBuf> = others.map(|file| repository.join(file)).collect();

        for path in shared {
            let Some(library) = library_of(&path, Path::new("/")) else { continue };
            let is_edited = |project: PathBuf| others.iter().any(|file| file.starts_with(&project));
            if edited.contains(library) || project_of(&path, &repository).is_some_and(is_edited) {
                return Err(SourceError::SharedLibrary { library: library.display().to_string(), path });
            }
        }
    }
    Ok(())
}

/// Returns the name of the outermost Python package below `top` that contains a file, or else that of the file as a module.
fn library_of<'a>(file: &'a Path, top: &Path) -> Option<&'a OsStr> {
    let folders = file.ancestors().skip(1).take_while(|folder| *folder != top);
    let is_module = file.extension().is_some_and(|extension| extension == "py" || extension == "so");
    match folders.filter(|folder| folder.join("__init__.py").is_file()).last() {
        Some(package) => package.file_name(),
        None => file.file_stem().filter(|_| is_module),
    }
}

/// Returns the folder of the repository that has the sources of an imported module, or `None` if the module is from elsewhere.
fn project_of(module: &Path, repository: &Path) -> Option<PathBuf> {
    let Some(site) = module.ancestors().find(|folder| SITES.iter().any(|name| folder.ends_with(name))) else {
        // An editable installation imports from the working tree.
        return module.starts_with(repository).then(|| repository.into());
    };

    let entry = format!("{},", module.strip_prefix(site).ok()?.display());
    let mut distributions = std::fs::read_dir(site).ok()?.flatten().map(|found| found.path());
    distributions.find_map(|distribution| {
        let origin = origin_of(&distribution).filter(|origin| origin.starts_with(repository))?;
        let record = std::fs::read_to_string(distribution.join("RECORD")).ok()?;
        // A wheel lies somewhere in its project.
        let project = if origin.is_dir() { origin } else { repository.into() };
        record.lines().any(|line| line.starts_with(&entry)).then_some(project)
    })
}

/// Returns the folder or the file from which pip has installed a distribution (PEP 610).
fn origin_of(distribution: &Path) -> Option<PathBuf> {
    let text = std::fs::read(distribution.join("direct_url.json")).ok()?;
    let origin: serde_json::Value = serde_json::from_slice(&text).ok()?;
    let path = percent_decode_str(origin["url"].as_str()?.strip_prefix("file://")?).decode_utf8_lossy();
    Path::new(&*path).canonicalize().ok()
}

/// Returns whether a module can be built from a file.
fn is_source(file: &str) -> bool {
    let has_extension = file.rsplit_once('.').is_some_and(|(_, extension)| SOURCES.contains(&extension));
    has_extension && !ASIDES.iter().any(|folder| Path::new(file).starts_with(folder))
}

/// Returns whether a file is a test by the conventions of pytest and unittest.
fn is_test(file: &str) -> bool {
    file.split('/').any(|part| {
        ["test", "tests", "conftest.py"].contains(&part)
            || part.starts_with("test_")
            || part.ends_with("_test.py")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installed_module_belongs_to_the_folder_that_pip_has_recorded() {
        let folder = tempfile::tempdir().unwrap();
        let repository = folder.path().canonicalize().unwrap();
        let project = repository.join("my project");
        let site = repository.join(".venv/site-packages");
        let distribution = site.join("mine-1.0.dist-info");
        std::fs::create_dir_all(&project).unwrap();
        std::fs::create_dir_all(&distribution).unwrap();

        let origin = format!(r#"{{"url": "file://{}/my%20project"}}"#, repository.display());
        std::fs::write(distribution.join("direct_url.json"), origin).unwrap();
        std::fs::write(distribution.join("RECORD"), "mine/__init__.py,sha256=a,1\n").unwrap();

        assert_eq!(project_of(&site.join("mine/__init__.py"), &repository), Some(project));
        assert_eq!(project_of(&site.join("other/__init__.py"), &repository), None);
    }
}
