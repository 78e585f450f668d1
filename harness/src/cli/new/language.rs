//! `new --language`: creates a replica program with its manifest, and workflows that need no Rust code from the user.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use consensus_bench_data::escape::as_typed;
use consensus_bench_process::output::say;
use protocol_program::templates::{C, GO, MANIFEST, PYTHON};

use super::source::PackageSource;
use super::{
    Failure, README, WORKFLOWS, canonical_path, check_name, fill_workflow_folder, repository_root,
    write_files,
};

const WORKFLOW: &str = include_str!("../../../templates/program.yml");

#[derive(Clone, Copy, ValueEnum)]
pub(super) enum Language {
    Go,
    C,
    Python,
}

pub(super) fn make_example(asked: &Path, language: Language, source: Option<&str>) -> Result<(), Failure> {
    let folder = canonical_path(asked);
    let name = folder.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    check_name("package", &name)?;
    let repository = repository_root(&folder);
    let top = repository.as_deref().unwrap_or(&folder);
    let source = PackageSource::find(source)?.relative_to(top, repository.as_deref());
    let example = match language {
        Language::Go => GO,
        Language::C => C,
        Language::Python => PYTHON,
    };
    let named = |(file, text): (&str, &str)| {
        (
            folder.join(file),
            if [MANIFEST, README].contains(&file) { text.replace("NAME", &name) } else { text.into() },
        )
    };
    let others = [(README, include_str!("../../../templates/program.md")), ("baselines/.gitkeep", "")];
    let mut files: Vec<(PathBuf, String)> = example.into_iter().chain(others).map(named).collect();
    let place = folder.strip_prefix(top).unwrap_or(Path::new("")).display().to_string();
    let [(gate, _), (comment, comment_text)] = WORKFLOWS;
    files.push((
        top.join(gate),
        fill_workflow_folder(WORKFLOW, &place).replace("SOURCE", &arguments_to_install(&source)),
    ));
    files.push((top.join(comment), comment_text.into()));
    write_files(files, &folder, top, &["target", "replica.bin", "installed"], &name)?;
    if matches!(&source, PackageSource::Folder(clone) if clone.is_absolute()) {
        say!(
            "The workflow installs consensus-bench from a local folder: replace that path with `--git ADDRESS --rev COMMIT`."
        );
    }
    say!("Next:\n");
    if folder != canonical_path(Path::new(".")) {
        say!("  cd {}", as_typed(&asked.to_string_lossy()));
    }
    for command in
        ["conformance", "run --scenario cost --protocol", "baseline exact --protocol", "gate --protocol"]
    {
        say!("  consensus-bench {command} ./{MANIFEST}");
    }
    Ok(())
}

/// Returns the arguments that tell `cargo install` where to find consensus-bench.
fn arguments_to_install(source: &PackageSource) -> String {
    const PACKAGE: &str = "consensus-bench-suite";
    match source {
        PackageSource::Folder(clone) => {
            format!("--path {}", as_typed(&clone.join("benches").to_string_lossy()))
        }
        PackageSource::Git { address, revision: None } => format!("--git {} {PACKAGE}", as_typed(address)),
        PackageSource::Git { address, revision: Some(revision) } => {
            format!("--git {} --rev {} {PACKAGE}", as_typed(address), as_typed(revision))
        }
        PackageSource::Registry => format!("{PACKAGE}@{}", env!("CARGO_PKG_VERSION")),
    }
}
