//! Measures how much of a library the safety tier's schedules execute. The working tree is built again with the
//! compiler's coverage counters, and that program runs the schedules.

mod instrumented;
mod lines;

use std::path::PathBuf;

use consensus_bench_load::interrupt::{self, EXIT_INTERRUPTED};
use consensus_bench_process::child::ChildError;
use consensus_bench_process::exit::{EXIT_TOOL, EXIT_UNCHECKED, EXIT_USAGE};
use consensus_bench_run::suite::Registration;
use consensus_bench_store::Store;
use protocol_core::LaunchError;
use thiserror::Error;

use self::instrumented::{Instrumented, LlvmTools};
use self::lines::LineCoverage;
use crate::batch::Batch;
use crate::options::{FOLDER, target_dir};
use crate::source;
use crate::source::SourceError;
use crate::source::metadata::{Metadata, Package};
use consensus_bench_compare::policy::Policy;

/// The reason why there is no coverage report.
#[derive(Debug, Error)]
pub(crate) enum CoverageError {
    #[error(
        "the toolchain has no `llvm-cov`, which reads the counters; `rustup component add llvm-tools` installs it"
    )]
    NoTools,
    #[error("the policy requests no fault schedules: `[safety]` has `schedules = 0`")]
    NoSchedules,
    #[error("no crate `{0}` is part of this workspace's build; name the library's crate with `--library`")]
    NoCrate(String),
    #[error("the program contains no code from `{0}`; name a crate that the adapter calls with `--library`")]
    NoCode(String),
    #[error("the counts are incomplete, because {0}")]
    Stopped(String),
    #[error("interrupted")]
    Interrupted,
    #[error("{0}")]
    Tool(String),
    #[error(transparent)]
    Launch(#[from] LaunchError),
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Part(#[from] ChildError),
}

impl CoverageError {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::NoSchedules | Self::NoCrate(_) | Self::NoCode(_) | Self::Launch(_) => EXIT_USAGE,
            Self::Stopped(_) => EXIT_UNCHECKED,
            Self::Interrupted | Self::Part(ChildError::Interrupted) => EXIT_INTERRUPTED,
            _ => EXIT_TOOL,
        }
    }
}

/// Runs the gate's seeds for a protocol, and returns the coverage report for the crates in `libraries`. The default is
/// the first crate that the protocol's descriptor names.
pub(crate) fn measure_coverage(
    registration: &Registration,
    libraries: &[String],
    store: &Store,
    policy: &Policy,
    progress: impl Fn(&str),
) -> Result<String, CoverageError> {
    let name = &registration.name;
    registration.simulates()?;
    if policy.safety.schedules == 0 {
        return Err(CoverageError::NoSchedules);
    }
    let batches = Batch::for_policy(registration, &policy.safety)?;
    let workspace = source::workspace(store);
    let metadata = Metadata::of_build(&workspace, &[]).map_err(CoverageError::Tool)?;
    let described =
        registration.protocol.descriptor().implementation.split([' ', ',']).next().map(String::from);
    let names = if libraries.is_empty() { Vec::from_iter(described) } else { libraries.to_vec() };
    let packages = packages_named(&metadata, &names)?;
    let tools = LlvmTools::find(&workspace).ok_or(CoverageError::NoTools)?;

    let built = |package: &str| progress(&format!("building with coverage counters: {package}"));
    let program = Instrumented::build(&workspace, &policy.build, &target_dir(store, "coverage"), &built)
        .map_err(|error| if interrupt::requested() { CoverageError::Interrupted } else { error })?;
    let mut schedules = 0;
    for batch in batches {
        let explored = batch.run_with_command(|| program.command(), name, &progress)?;
        if let Some(found) = batch.findings(name, &explored, policy.safety.effect).into_iter().next() {
            let reason = found.reason.unwrap_or_default();
            return Err(CoverageError::Stopped(format!("a schedule did not pass: {reason}")));
        }
        schedules += explored.schedules;
    }

    progress("reading the counters");
    let lcov = program.lcov(&tools, packages.iter().map(|package| package.folder()))?;
    let lines = LineCoverage::from_lcov(&lcov);
    let mut report = String::new();
    for package in packages {
        let own = lines.within(package.folder());
        let list = own.report().ok_or_else(|| CoverageError::NoCode(package.name.clone()))?;
        let library = &package.name;
        let version = &package.version;
        report += &format!("{library} {version}, under {schedules} schedules of {name}: {list}\n");
    }
    let path: PathBuf = store.home.join(FOLDER).join("coverage.lcov");
    consensus_bench_data::files::write_atomically(&path, lcov.as_bytes())
        .map_err(|error| CoverageError::Tool(error.to_string()))?;
    Ok(format!("{report}Execution counts per line, for editors and `genhtml`: {}", path.display()))
}

/// Returns every version of the named crates. Like cargo, it treats `-` and `_` in a name as equal.
fn packages_named<'a>(metadata: &'a Metadata, names: &[String]) -> Result<Vec<&'a Package>, CoverageError> {
    let is = |package: &Package, name: &str| package.name.replace('_', "-") == name.replace('_', "-");
    match names.iter().find(|name| !metadata.packages.iter().any(|package| is(package, name))) {
        Some(unknown) => Err(CoverageError::NoCrate(unknown.clone())),
        None => Ok(metadata.packages.iter().filter(|one| names.iter().any(|name| is(one, name))).collect()),
    }
}
