//! `consensus-bench report`: writes an HTML report of one run, of several runs combined, or of a comparison of two
//! runs.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use consensus_bench_compare::rows::compare_rows;
use consensus_bench_data::files::{is_standard_output, write_atomically};
use consensus_bench_exchange::export::{ToolFormat, export};
use consensus_bench_history::now_unix_ms;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say};
use consensus_bench_report::material::Material;
use consensus_bench_report::page::{compare_page, page_at};
use consensus_bench_report::{DEFAULT_FILE, data, terminal};
use consensus_bench_store::{NamedRuns, Store};
use consensus_bench_table::quantity::counted;

use super::failure::Failure;
use super::store;
use crate::call::newest_runs;

/// The file name, in the store's home, of a report that does not belong to a single run.
const COMBINED_FILE: &str = "together.html";

#[derive(Args)]
pub(super) struct ReportCommand {
    /// Runs by id, `latest`, baselines, or paths; two are compared. By default the newest run, with all
    /// targets of its `cargo bench`
    #[arg(value_name = "RUN")]
    runs: Vec<String>,
    /// Combines several runs into one report, such as all targets of one `cargo bench`. Rows with other settings
    /// or cargo features stand side by side; otherwise the last one counts
    #[arg(long)]
    together: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = ReportFormat::Html)]
    format: ReportFormat,
    /// Output file, `-` for standard output. Text goes to standard output by default. A page goes to `report.html` in
    /// the run's folder (beside the runs for a whole `cargo bench`), to `compare.html` in the head's folder for two runs,
    /// and to `together.html` beside the runs for combined runs or a baseline. If that fails, it goes to the temporary folder
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Also writes the data of every chart to this folder, as CSV and JSON; the base gets the subfolder A, and the head B
    #[arg(long, value_name = "FOLDER")]
    data: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ReportFormat {
    /// A self-contained page
    Html,
    /// A summary for the terminal
    Text,
    /// The data of every chart
    Json,
    /// Every metric as OpenMetrics text, for Prometheus
    #[value(name = "openmetrics")]
    OpenMetrics,
}

impl ReportCommand {
    pub(super) fn run(&self) -> Result<u8, Failure> {
        if let Some(path) = self.output.as_ref().filter(|path| path.file_name().is_none()) {
            return Err(Failure::usage(format!("--output {} is not a file name", path.display())));
        }
        let store = store();
        match self.runs.as_slice() {
            [a, b] if !self.together => self.compare(&store, a, b),
            [_, _, _, ..] if !self.together => Err(Failure::usage(format!(
                "{} runs can't be compared: name two, or combine them with --together",
                self.runs.len()
            ))),
            [] => match newest_runs(&store).as_slice() {
                [one] => self.show_single(&store, load(&store, one)?),
                targets => {
                    let page = store.home.join(DEFAULT_FILE);
                    self.show(&Material::of_targets(&store, targets).map_err(Failure::no_run)?, &page)
                }
            },
            [one] => self.show_single(&store, load(&store, one)?),
            several => {
                let (together, replaced) =
                    Material::load_together(&store, several).map_err(Failure::no_run)?;
                if replaced > 0 {
                    note!("{} replaced by the same row of a later run", counted(replaced, "row"));
                }
                self.show_single(&store, together)
            }
        }
    }

    fn show_single(&self, store: &Store, material: Material) -> Result<u8, Failure> {
        self.show(&material, &self.page_path(store, &material))
    }

    /// Writes the report in the requested format. HTML goes to `path` unless `--output` was given.
    fn show(&self, material: &Material, path: &Path) -> Result<u8, Failure> {
        if let Some(folder) = &self.data {
            self.write_data(material, folder)?;
        }
        match self.format {
            ReportFormat::Html => self.write_page(|path| page_at(material, path), path)?,
            ReportFormat::Text => {
                // A file gets no colours, even if standard output is a terminal.
                let colours = self.output_file().is_none() && terminal::colours();
                self.print(&terminal::summary(material, colours))?;
            }
            ReportFormat::Json => self.print(&data::json(material)?)?,
            ReportFormat::OpenMetrics => {
                let recorded = NamedRuns {
                    name: material.name.clone(),
                    runs: material.stored().into_iter().cloned().collect(),
                };
                let exported = export(&recorded, ToolFormat::OpenMetrics, Path::new(""))?;
                exported.files.iter().try_for_each(|file| self.print(&file.text))?;
                for row in &exported.disturbed {
                    note!("left out: the times and rates of {}: it was disturbed", row.name);
                }
            }
        }
        Ok(EXIT_OK)
    }

    fn compare(&self, store: &Store, a: &str, b: &str) -> Result<u8, Failure> {
        if self.format != ReportFormat::Html {
            return Err(Failure::usage(format!(
                "a report on two runs is only available as HTML; for text, use `cargo consensus-bench compare {a} {b}`"
            )));
        }
        let a = load(store, a)?;
        let b = load(store, b)?;
        if let Some(folder) = &self.data {
            self.write_data(&a, &folder.join("A"))?;
            self.write_data(&b, &folder.join("B"))?;
        }
        let comparison = compare_rows(&a.recorded(), &b.recorded());
        let path = self.page_path(store, &b).with_file_name("compare.html");
        self.write_page(|_| compare_page(&a, &b, &comparison), &path)?;
        Ok(EXIT_OK)
    }

    /// Returns the path of the page in the run's folder. Material that is not a single run goes to the store's home, so
    /// that it overwrites no run's page.
    fn page_path(&self, store: &Store, material: &Material) -> PathBuf {
        match &material.folder {
            Some(folder) => folder.join(DEFAULT_FILE),
            None => {
                if self.output.is_none() {
                    // The home may not exist if there are only baselines. Errors are reported when the page is written.
                    std::fs::create_dir_all(&store.home).ok();
                }
                store.home.join(COMBINED_FILE)
            }
        }
    }

    /// Writes a page to `--output`, or else to its `usual` path. If that is read-only or full, the page gets a new file
    /// in the temporary folder. `page_for` returns the page for a path, because its links are relative.
    fn write_page(&self, page_for: impl Fn(&Path) -> String, usual: &Path) -> Result<(), Failure> {
        if let Some(path) = &self.output {
            return self.write(&page_for(path), path);
        }
        let Err(failure) = self.write(&page_for(usual), usual) else { return Ok(()) };
        let name = format!("report-{}-{}.html", now_unix_ms(), std::process::id());
        let spare = std::env::temp_dir().join(name);
        // Other users share that folder, so nothing that is there already may be written to.
        if File::create_new(&spare).is_err() {
            return Err(failure);
        }
        note!("{}", failure.message);
        self.write(&page_for(&spare), &spare)
    }

    fn write(&self, page: &str, path: &Path) -> Result<(), Failure> {
        write_atomically(path, page.as_bytes())?;
        self.print_notice(format_args!("report: {}", path.display()));
        Ok(())
    }

    /// Prints where a file was written. The notice goes to standard error if a program may be reading standard output.
    fn print_notice(&self, text: std::fmt::Arguments<'_>) {
        match self.format {
            ReportFormat::Html => say!("{text}"),
            ReportFormat::Text | ReportFormat::Json | ReportFormat::OpenMetrics => note!("{text}"),
        }
    }

    /// Returns the output file for text, or `None` for standard output.
    fn output_file(&self) -> Option<&Path> {
        self.output.as_deref().filter(|path| !is_standard_output(path))
    }

    fn print(&self, text: &str) -> Result<(), Failure> {
        match self.output_file() {
            Some(path) => self.write(text, path),
            None => {
                // Avoid a second trailing newline, because OpenMetrics does not allow empty lines.
                say!("{}", text.strip_suffix('\n').unwrap_or(text));
                Ok(())
            }
        }
    }

    fn write_data(&self, material: &Material, folder: &Path) -> Result<(), Failure> {
        std::fs::create_dir_all(folder)
            .map_err(|error| Failure::tool(format!("--data {}: {error}", folder.display())))?;
        let files = data::files(material)?;
        for (name, text) in &files {
            write_atomically(&folder.join(name), text.as_bytes())?;
        }
        self.print_notice(format_args!("data of {} charts: {}", files.len() / 2, folder.display()));
        Ok(())
    }
}

fn load(store: &Store, run: &str) -> Result<Material, Failure> {
    Material::load(store, run).map_err(Failure::no_run)
}
