//! `consensus-bench import`: numbers and histories that other tools recorded.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use consensus_bench_data::exit::{EXIT_OK, EXIT_UNCHECKED, EXIT_UNSAFE};
use consensus_bench_data::files::FileError;
use consensus_bench_data::output::{printable, say, with_own_command};
use consensus_bench_import::{
    Imported, Known, Options, import_with, imported_table, put_beside, put_files_beside,
};
use consensus_bench_run::safety::transactions::Promise;

use super::failure::Failure;
use super::store;

#[derive(Args)]
pub(super) struct Import {
    /// An HdrHistogram log, a history of operations (JSON, or what Jepsen writes), or a result of etcd's benchmark, k6,
    /// the OpenMessaging Benchmark or YCSB; also compressed with gzip
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// What the numbers are about; by default the file's name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Unit of the values in a histogram log, which does not tell it
    #[arg(long, value_enum, default_value_t = Unit::Ns)]
    unit: Unit,
    /// Unit of the times in a history, if they are numbers and the name of their field has no unit
    #[arg(long, value_enum, default_value_t = Unit::Ns)]
    time_unit: Unit,
    /// What the registers of a history held at first, as its entries have values: 0, nil, … By default it is what explains the
    /// answers, and the verdict says so. Sets and queues have a list, [1 2], and by default nothing
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    initial: Option<String>,
    /// What the system promises of its transactions, in a history that has some
    #[arg(long, value_enum, default_value_t = Promised::StrictSerializable)]
    promise: Promised,
    /// Keeps them with this run, whose report then shows them in a section of their own: a run's id, or `latest`
    #[arg(long, value_name = "RUN")]
    beside: Option<String>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Unit {
    Ns,
    Us,
    Ms,
    S,
}

impl Unit {
    fn ns(self) -> f64 {
        match self {
            Unit::Ns => 1.0,
            Unit::Us => 1e3,
            Unit::Ms => 1e6,
            Unit::S => 1e9,
        }
    }
}

#[derive(Clone, Copy, ValueEnum)]
enum Promised {
    ReadCommitted,
    SnapshotIsolation,
    Serializable,
    StrictSerializable,
}

impl Import {
    pub(super) fn run(&self) -> Result<u8, Failure> {
        if self.name.is_some() && self.files.len() > 1 {
            let count = self.files.len();
            return Err(Failure::usage(format!("--name names one file, and there are {count}")));
        }
        let promise = match self.promise {
            Promised::ReadCommitted => Promise::ReadCommitted,
            Promised::SnapshotIsolation => Promise::SnapshotIsolation,
            Promised::Serializable => Promise::Serializable,
            Promised::StrictSerializable => Promise::StrictlySerializable,
        };
        let mut options =
            Options::from(Known { name: self.name.clone(), ns_per_unit: self.unit.ns(), promise });
        options.ns_per_time = self.time_unit.ns();
        options.initial = self.initial.clone();
        // Where they go is known before they are read, which may take long.
        let folder = self.beside.as_deref().map(folder_of).transpose()?;
        let imported: Vec<Imported> =
            self.files.iter().map(|file| import_with(file, &options)).collect::<Result<_, _>>()?;
        let tables: Vec<String> = imported.iter().map(imported_table).collect();
        say!(
            "{}\n\nNot ranked beside results of consensus-bench: loads and machines differ.",
            tables.join("\n\n")
        );
        let code = if imported.iter().any(Imported::is_unsafe) {
            EXIT_UNSAFE
        } else if imported.iter().any(Imported::is_unchecked) {
            EXIT_UNCHECKED
        } else {
            EXIT_OK
        };
        if let Some(folder) = folder {
            let names = self.keep(&folder, imported)?.join(", ");
            let run = self.beside.as_deref().unwrap_or_default();
            let hint = with_own_command(format!("`cargo consensus-bench report {run}` shows them"));
            say!("kept with {run} as {}; {hint}", printable(&names));
        }
        Ok(code)
    }

    /// Puts numbers into a run's folder, and gives their names there.
    fn keep(&self, folder: &Path, imported: Vec<Imported>) -> Result<Vec<String>, FileError> {
        match &self.name {
            Some(name) => put_beside(folder, imported).map(|()| vec![name.clone()]),
            None => put_files_beside(folder, self.files.iter().cloned().zip(imported).collect()),
        }
    }
}

fn folder_of(run: &str) -> Result<PathBuf, Failure> {
    let folder = store().locate(run)?.1;
    folder.ok_or_else(|| Failure::usage(format!("`{run}` is not one run: name a run's id, or `latest`")))
}
