//! The link from a run's page to Criterion's own report. The run's folder keeps the report's place in `criterion.json`.

use std::path::{Component, Path, PathBuf};

use consensus_bench_data::files::{Document, FileError};
use maud::{Markup, html};
use serde::{Deserialize, Serialize};

const FILE: &str = "criterion.json";
/// The number of parts of `target/criterion/report/index.html`.
const PARTS_IN_PROJECT: usize = 4;
const DOCUMENT: Document = Document { what: "link to Criterion's report", version: 1 };

#[derive(Serialize, Deserialize)]
struct LinkFile {
    /// Criterion's index page, relative to the run's folder, so that both can move together.
    page: PathBuf,
}

/// Notes in a run's folder that Criterion has written its report to `page`.
pub fn write(folder: &Path, page: &Path) -> Result<(), FileError> {
    let Some(page) = relative(folder, page) else { return Ok(()) };
    DOCUMENT.write(&folder.join(FILE), &LinkFile { page })
}

/// Returns Criterion's report on the run in `folder`, or `None` if there was none or it has been removed.
pub(crate) fn read(folder: &Path) -> Result<Option<PathBuf>, FileError> {
    match DOCUMENT.read(&folder.join(FILE)) {
        Err(FileError::Missing { .. }) => Ok(None),
        read => read.map(|file: LinkFile| folder.join(file.page).canonicalize().ok()),
    }
}

/// Renders the link to Criterion's `report` for a page that is written to `path`. There is none if it would lead
/// through the root folder or into another project, and so spell out a private path.
pub(crate) fn link(report: &Path, path: &Path) -> Option<Markup> {
    let folder = std::path::absolute(path).ok()?.parent()?.to_owned();
    if folder.canonicalize().ok()?.components().nth(1) != report.canonicalize().ok()?.components().nth(1) {
        return None;
    }
    let way = relative(&folder, report)?;
    if way.components().filter(|part| matches!(part, Component::Normal(_))).count() > PARTS_IN_PROJECT {
        return None;
    }

    let encoded = |&byte: &u8| match byte {
        _ if byte.is_ascii_alphanumeric() || b"/.-_".contains(&byte) => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    let address: String = way.as_os_str().as_encoded_bytes().iter().map(encoded).collect();
    Some(html! {
        a href=(address) title="It shows the newest samples of every benchmark that Criterion has timed." {
            "Criterion's report"
        }
    })
}

/// Returns the relative path from a folder to a file, or `None` if one of them does not exist.
fn relative(from: &Path, to: &Path) -> Option<PathBuf> {
    pathdiff::diff_paths(to.canonicalize().ok()?, from.canonicalize().ok()?)
}

#[cfg(test)]
mod tests {
    use consensus_bench_store::Store;

    use super::*;
    use crate::material::Material;
    use crate::page::{page, page_at};
    use crate::samples;

    #[test]
    fn the_link_works_from_the_place_of_the_page_while_the_report_exists() {
        let target = tempfile::tempdir().unwrap();
        let (home, report) = (target.path().join("home"), target.path().join("my #1/index.html"));
        let folder = home.join("run");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::create_dir_all(report.parent().unwrap()).unwrap();
        std::fs::write(&report, "").unwrap();
        let store = Store { home: home.clone(), committed: None, fingerprint: String::new() };
        let mut run = samples::run();
        run.results.truncate(1);
        let material = || Material::of_run(&store, run.clone(), &folder);
        assert!(!page(&material()).contains("Criterion"));

        write(&folder, &report).unwrap();
        assert!(page(&material()).contains("href=\"../../my%20%231/index.html\""));
        let combined = Material::together(vec![material()]);
        assert!(page_at(&combined, &home.join("report.html")).contains("href=\"../my%20%231/index.html\""));

        std::fs::remove_file(&report).unwrap();
        assert!(!page(&material()).contains("Criterion"));
    }

    #[test]
    fn no_link_names_the_folders_of_a_project() {
        let home = tempfile::tempdir().unwrap();
        let project = home.path().join("bank");
        let report = project.join("target/criterion/report/index.html");
        std::fs::create_dir_all(report.parent().unwrap()).unwrap();
        std::fs::write(&report, "").unwrap();

        assert!(link(&report, &project.join("page.html")).is_some());
        assert!(link(&report, &home.path().join("page.html")).is_none());
    }
}
