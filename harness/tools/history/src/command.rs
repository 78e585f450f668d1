//! `consensus-bench history`: shows and manages the results of earlier runs.

mod text;
mod trend;

use std::path::{Path, PathBuf};

use crate::{
    EntryId, ExportFormat, Filter, History, HistoryError, Prune, Pruned, before, check_namespace, now_unix_ms,
};
use clap::Subcommand;
use consensus_bench_data::files::{FileError, Writing, has_no_reader};
use consensus_bench_data::text::offer;
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL, EXIT_USAGE};
use consensus_bench_process::output::say;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::{Format, age, exit_codes, store};

/// The arguments of `history`.
#[derive(Subcommand)]
pub enum HistoryCommand {
    /// Lists entries, newest first
    #[command(after_help = "Example: cargo consensus-bench history list --namespace default --limit 10")]
    List {
        /// The filters that select entries.
        #[command(flatten)]
        filters: Filters,
        /// Maximum number of entries to list
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Shows an entry: its table, and all its metrics with their intervals
    #[command(after_help = "Example: cargo consensus-bench history show 12")]
    Show {
        /// Id of the entry, as `list` shows it
        id: String,
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Shows a metric over time, oldest first
    #[command(after_help = "Example: cargo consensus-bench history query --metric response_ns_p99 \
                            --protocol raft-rs --scenario high_load --since 7d")]
    Query {
        /// Name of the metric, as `show` prints it
        #[arg(long)]
        metric: String,
        /// The filters that select entries.
        #[command(flatten)]
        filters: Filters,
        /// Maximum number of entries to show (the newest are taken); by default all
        #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
        limit: Option<u32>,
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Shows lasting changes of metrics over many runs, the worst first
    #[command(
        after_help = "Examples: cargo consensus-bench history trend, cargo consensus-bench history trend \
                            --metric response_ns_p99 --protocol raft-rs --scenario high_load"
    )]
    Trend(trend::TrendArguments),
    /// Removes expired entries, or old entries and `tune` trials; pinned entries are kept
    #[command(after_help = "Example: cargo consensus-bench history prune --older-than 30d --dry-run")]
    Prune {
        /// Removes everything older than this, expired or not: 30d, 12h
        #[arg(long, value_name = "AGE")]
        older_than: Option<String>,
        /// Only prints how many would be removed
        #[arg(long)]
        dry_run: bool,
    },
    /// Protects an entry from expiring and from `prune`
    #[command(after_help = "Example: cargo consensus-bench history pin 12")]
    Pin {
        /// Id of the entry, as `list` shows it
        id: String,
    },
    /// Lets a pinned entry expire or be pruned
    #[command(after_help = "Example: cargo consensus-bench history unpin 12 --keep-for 30d")]
    Unpin {
        /// Id of the entry, as `list` shows it
        id: String,
        /// Time to keep it from now on; by default until it is pruned
        #[arg(long, value_name = "AGE")]
        keep_for: Option<String>,
    },
    /// Lists trials of `tune`, newest first
    #[command(after_help = "Example: cargo consensus-bench history trials --protocol raft-rs --limit 20")]
    Trials {
        /// Only trials of this protocol
        #[arg(long, value_name = "NAME")]
        protocol: Option<String>,
        /// Only trials of this scenario
        #[arg(long, value_name = "NAME")]
        scenario: Option<String>,
        /// Maximum number of trials to list
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Exports entries for other programs, oldest first
    #[command(after_help = "Example: cargo consensus-bench history export --format csv --output history.csv")]
    Export {
        /// File format
        #[arg(long, value_enum, default_value_t = ExportFormat::Json)]
        format: ExportFormat,
        /// Output file; by default standard output, as with `-`
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// The filters that select entries.
        #[command(flatten)]
        filters: Filters,
        /// Maximum number of entries to write (the newest are taken); by default all
        #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
        limit: Option<u32>,
    },
}

/// The filters that select the entries for a command.
#[derive(clap::Args)]
pub struct Filters {
    /// Only entries of this namespace
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Only entries of this protocol
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Only entries of this scenario
    #[arg(long, value_name = "NAME")]
    scenario: Option<String>,
    /// Only entries newer than this, as in 7d or 12h
    #[arg(long, value_name = "AGE")]
    since: Option<String>,
}

/// Runs the command and returns its exit code.
pub fn run(command: HistoryCommand) -> Result<u8, Failure> {
    match command {
        HistoryCommand::List { filters, limit, format } => list(&filters.filter(Some(limit))?, format)?,
        HistoryCommand::Show { id, format } => show(id.parse()?, format)?,
        HistoryCommand::Query { metric, filters, limit, format } => {
            query(&metric, &filters.filter(limit)?, format)?;
        }
        HistoryCommand::Trend(arguments) => trend::run(&arguments)?,
        HistoryCommand::Prune { older_than, dry_run } => prune(older_than.as_deref(), dry_run)?,
        HistoryCommand::Pin { id } => {
            let id: EntryId = id.parse()?;
            open_history()?.pin(id)?;
            say!("entry {id} is kept until it is unpinned");
        }
        HistoryCommand::Unpin { id, keep_for } => unpin(id.parse()?, keep_for.as_deref())?,
        HistoryCommand::Trials { protocol, scenario, limit, format } => {
            trials(&Filter { protocol, scenario, limit: Some(limit), ..Filter::default() }, format)?;
        }
        HistoryCommand::Export { format, output, filters, limit } => {
            export(&filters.filter(limit)?, format, output.as_deref())?;
        }
    }
    Ok(EXIT_OK)
}

impl Filters {
    fn filter(&self, limit: Option<u32>) -> Result<Filter, Failure> {
        self.namespace.as_deref().map_or(Ok(()), check_namespace)?;
        let since = self.since.as_deref().map(|text| age("--since", text)).transpose()?;
        Ok(Filter {
            namespace: self.namespace.clone(),
            protocol: self.protocol.clone(),
            scenario: self.scenario.clone(),
            since_unix_ms: since.map(|age| before(now_unix_ms(), age)),
            limit,
        })
    }
}

fn list(filter: &Filter, format: Format) -> Result<(), Failure> {
    let path = store().history_path();
    let Some(history) = History::open_existing(&path)? else {
        // Programs that read the JSON expect a list, even if it is empty.
        match format {
            Format::Text => say!("{}", no_history_message(&path)),
            Format::Json => say!("[]"),
        }
        return Ok(());
    };
    // Reads one more than is shown, to see whether there are more.
    let shown = filter.limit.map_or(usize::MAX, |limit| limit as usize);
    let one_more = Filter { limit: filter.limit.map(|limit| limit.saturating_add(1)), ..filter.clone() };
    let mut entries = history.list(&one_more)?;
    let has_more = entries.len() > shown;
    entries.truncate(shown);
    match format {
        Format::Json => say!("{}", serde_json::to_string_pretty(&entries)?),
        Format::Text if entries.is_empty() => say!("{}", no_match_message(&history, filter)?),
        Format::Text => {
            say!("{}", text::list(&history, &entries, now_unix_ms()));
            if has_more {
                say!("There are older entries: `--limit N` shows more than {shown}");
            }
        }
    }
    Ok(())
}

fn trials(filter: &Filter, format: Format) -> Result<(), Failure> {
    let found = open_history()?.trials(filter)?;
    match format {
        Format::Json => say!("{}", serde_json::to_string_pretty(&found)?),
        Format::Text if found.is_empty() => {
            say!("no trial matches; `cargo consensus-bench tune` records trials")
        }
        Format::Text => say!("{}", text::trials(&found)),
    }
    Ok(())
}

fn show(id: EntryId, format: Format) -> Result<(), Failure> {
    let history = open_history()?;
    let entry = history.get(id)?;
    match format {
        Format::Text => say!("{}", text::entry(&entry.summary, &entry.row, now_unix_ms())),
        Format::Json => say!("{}", serde_json::to_string_pretty(&entry.with_plan())?),
    }
    Ok(())
}

fn query(metric: &str, filter: &Filter, format: Format) -> Result<(), Failure> {
    let history = open_history()?;
    let points = history.query(metric, filter)?;
    match format {
        Format::Json => say!("{}", serde_json::to_string_pretty(&points)?),
        Format::Text if points.is_empty() => say!("{}", no_match_message(&history, filter)?),
        Format::Text => say!("{}", text::points(&history, &points)),
    }
    Ok(())
}

fn prune(older_than: Option<&str>, dry_run: bool) -> Result<(), Failure> {
    let what = match older_than {
        Some(text) => Prune::OlderThan(age("--older-than", text)?),
        None => Prune::Expired,
    };
    let mut history = open_history()?;
    let (verb, Pruned { entries, trials }) = match dry_run {
        true => ("would be removed", history.would_prune(what)?),
        false => ("removed", history.prune(what)?),
    };
    let entries = format!("{entries} {}", if entries == 1 { "entry" } else { "entries" });
    let trials = format!("{trials} {} of `tune`", if trials == 1 { "trial" } else { "trials" });
    say!("{entries} and {trials} {verb}");
    if !dry_run {
        history.shrink()?;
    }
    Ok(())
}

fn unpin(id: EntryId, keep_for: Option<&str>) -> Result<(), Failure> {
    let keep_for = keep_for.map(|text| age("--keep-for", text)).transpose()?;
    open_history()?.unpin(id, keep_for)?;
    match keep_for {
        Some(age) => say!("entry {id} expires in {}", humantime::format_duration(age)),
        None => say!("entry {id} is kept until it is pruned"),
    }
    Ok(())
}

fn export(filter: &Filter, format: ExportFormat, output: Option<&Path>) -> Result<(), Failure> {
    let history = open_history()?;
    let mut file = Writing::start(output.unwrap_or(Path::new("-")))?;
    let mut is_read = true;
    let mut failed = |error: FileError| {
        is_read = !has_no_reader(&error);
        Failure::from(error)
    };
    let written = history
        .export_each(filter, format, |piece| file.add(piece.as_bytes()).map_err(&mut failed))
        .and_then(|()| file.finish().map_err(&mut failed));
    if is_read { written } else { Ok(()) }
}

/// Opens the store's history, and fails if there is none.
fn open_history() -> Result<History, Failure> {
    let path = store().history_path();
    History::open_existing(&path)?.ok_or_else(|| Failure::usage(no_history_message(&path)))
}

fn no_history_message(path: &Path) -> String {
    format!(
        "no run was recorded yet ({} does not exist); `cargo consensus-bench run` records one",
        path.display()
    )
}

/// Returns the message for a filter that matches no entry. It offers names for one that no entry has.
fn no_match_message(history: &History, filter: &Filter) -> Result<String, HistoryError> {
    let namespaces = history.namespaces()?;
    let protocols = history.protocols()?;
    let scenarios = history.scenarios()?;
    if namespaces.is_empty() {
        return Ok("the history is empty; `cargo consensus-bench run` records results".into());
    }
    const LISTING: &str = "`cargo consensus-bench history list`";
    let asked = [
        ("namespace", &filter.namespace, namespaces),
        ("scenario", &filter.scenario, scenarios),
        ("protocol", &filter.protocol, protocols),
    ];
    let unknown = asked.iter().find_map(|(what, name, known)| {
        let name = name.as_ref().filter(|name| !known.contains(name))?;
        Some(format!(
            "none has the {what} `{name}`; {}",
            offer(name, known.iter().map(String::as_str), LISTING)
        ))
    });
    Ok(format!("no entry matches; {}", unknown.unwrap_or_else(|| format!("{LISTING} lists all"))))
}

exit_codes! {
    HistoryError {
        HistoryError::Folder { .. }
        | HistoryError::Busy { .. }
        | HistoryError::Database { .. }
        | HistoryError::Json(_)
        | HistoryError::Csv(_) => EXIT_TOOL,
        _ => EXIT_USAGE,
    }
}
