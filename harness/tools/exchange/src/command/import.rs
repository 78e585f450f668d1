//! `consensus-bench import`: reads results and histories that other tools recorded.

use std::path::{Path, PathBuf};

use crate::import::{
    Imported, Options, ViolationReport, file_of, findings_page, import, imported_table, put_beside,
    put_files_beside,
};
use clap::{Args, ValueEnum};
use consensus_bench_data::escape::printable;
use consensus_bench_data::files::{self, FileError};
use consensus_bench_process::exit::{EXIT_OK, EXIT_UNCHECKED, EXIT_UNSAFE, record_violation};
use consensus_bench_process::output::{report_error, say, with_own_command};
use consensus_bench_run::safety::transactions::IsolationLevel;
use consensus_bench_schedules::FINDINGS;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::store;

/// The arguments of `import`.
#[derive(Args)]
pub struct Import {
    /// An HdrHistogram log, a history of operations (JSON, or Jepsen's file or folder), or a result of etcd's benchmark, k6,
    /// the OpenMessaging Benchmark or YCSB; also compressed with gzip
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Name for the imported results; by default the file name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Unit of the values in a histogram log, which does not record its unit
    #[arg(long, value_enum, default_value_t = TimeUnit::Ns)]
    unit: TimeUnit,
    /// Unit of the times in a history, if they are numbers and the name of their field has no unit
    #[arg(long, value_enum, default_value_t = TimeUnit::Ns)]
    time_unit: TimeUnit,
    /// Initial value of the objects in a history: for registers and counters a value such as 0 or nil, for sets and queues a
    /// list such as [1 2], and for locks `held` or `free`. A history that needs one is not checked without it
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    initial: Option<String>,
    /// Isolation level to check, for a history with transactions
    #[arg(long, value_enum, default_value_t = IsolationFlag::StrictSerializable)]
    promise: IsolationFlag,
    /// Attaches the results to a run (its id, or `latest`), whose report shows them in a separate section
    #[arg(long, value_name = "RUN")]
    beside: Option<String>,
}

#[derive(Clone, Copy, ValueEnum)]
enum TimeUnit {
    Ns,
    Us,
    Ms,
    S,
}

impl TimeUnit {
    fn ns(self) -> f64 {
        match self {
            TimeUnit::Ns => 1.0,
            TimeUnit::Us => 1e3,
            TimeUnit::Ms => 1e6,
            TimeUnit::S => 1e9,
        }
    }
}

#[derive(Clone, Copy, ValueEnum)]
enum IsolationFlag {
    ReadCommitted,
    SnapshotIsolation,
    Serializable,
    StrictSerializable,
}

impl Import {
    /// Runs the command and returns its exit code.
    pub fn run(&self) -> Result<u8, Failure> {
        if self.name.is_some() && self.files.len() > 1 {
            let count = self.files.len();
            return Err(Failure::usage(format!("--name applies to one file, but {count} were given")));
        }
        let promise = match self.promise {
            IsolationFlag::ReadCommitted => IsolationLevel::ReadCommitted,
            IsolationFlag::SnapshotIsolation => IsolationLevel::SnapshotIsolation,
            IsolationFlag::Serializable => IsolationLevel::Serializable,
            IsolationFlag::StrictSerializable => IsolationLevel::StrictlySerializable,
        };
        let options = Options {
            name: self.name.clone(),
            ns_per_unit: self.unit.ns(),
            promise,
            ns_per_time: self.time_unit.ns(),
            initial: self.initial.clone(),
        };
        // Resolve the destination first, because reading the files may take a long time.
        let folder = self.beside.as_deref().map(run_folder).transpose()?;
        let files: Vec<_> = self.files.iter().map(|path| file_of(path)).collect();
        let read: Vec<_> = files.iter().map(|file| import(file, &options)).collect();
        let has_violation = read.iter().flatten().any(|(imported, _)| imported.is_unsafe());
        if has_violation {
            record_violation();
        }
        let mut imported = Vec::new();
        let mut findings = Vec::new();
        for outcome in read {
            match outcome {
                Ok((one, found)) => {
                    imported.push(one);
                    findings.push(found);
                }
                // A violation is described even if another file can't be read.
                Err(error) if has_violation => report_error(&error),
                Err(error) => return Err(error.into()),
            }
        }
        let told = |(imported, findings): (&Imported, &Vec<ViolationReport>)| {
            imported_table(imported) + &write_and_describe_findings(imported, findings)
        };
        let tables: Vec<String> = imported.iter().zip(&findings).map(told).collect();
        say!(
            "{}\n\nNot ranked against results of consensus-bench: loads and machines differ.",
            tables.join("\n\n")
        );
        let code = if has_violation {
            EXIT_UNSAFE
        } else if imported.iter().any(Imported::is_unchecked) {
            EXIT_UNCHECKED
        } else {
            EXIT_OK
        };
        if let Some(folder) = folder.filter(|_| imported.len() == self.files.len()) {
            let names = self.attach_to_run(&folder, files, imported)?.join(", ");
            let run = self.beside.as_deref().unwrap_or_default();
            let hint = with_own_command(format!("`cargo consensus-bench report {run}` shows them"));
            say!("kept with {run} as {}; {hint}", printable(&names));
        }
        Ok(code)
    }

    /// Stores the imported results in a run's folder and returns the names under which they are stored.
    fn attach_to_run(
        &self,
        folder: &Path,
        files: Vec<PathBuf>,
        imported: Vec<Imported>,
    ) -> Result<Vec<String>, FileError> {
        match &self.name {
            Some(name) => put_beside(folder, imported).map(|()| vec![name.clone()]),
            None => put_files_beside(folder, files.into_iter().zip(imported).collect()),
        }
    }
}

/// Writes an HTML page with diagrams of the findings, and returns a text with the first finding's operations and the
/// page's path. If the page can't be written, the error is reported and the verdict is still shown.
fn write_and_describe_findings(imported: &Imported, findings: &[ViolationReport]) -> String {
    let Some(first) = findings.first() else { return String::new() };
    let page = findings_page(&imported.name, findings);
    // Histories of different runs are all called `history`, so the file is named after a digest of the page.
    let name = format!("history-{}.html", &files::digest(page.as_bytes())[..8]);
    let path = store().home.join(FINDINGS).join(name);
    // If the folder cannot be created, the write below reports the error.
    path.parent().map(std::fs::create_dir_all);
    let diagram = match files::write_atomically(&path, page.as_bytes()) {
        Ok(()) => format!("diagram: {}", path.display()),
        Err(error) => {
            report_error(&error);
            format!("no diagram: {error}")
        }
    };
    format!("\n{}\n{}", first.operations_table().trim_end(), printable(&diagram))
}

fn run_folder(run: &str) -> Result<PathBuf, Failure> {
    let folder = store().locate(run)?.1;
    folder.ok_or_else(|| Failure::usage(format!("`{run}` is not one run: name a run's id, or `latest`")))
}
