//! The command line: everything that is not `cargo bench`.

mod admit;
mod baseline;
mod block;
mod calibrate;
mod calibrate_gate;
mod check;
mod compare;
mod exit_code;
mod explain;
mod explore;
mod export;
mod failure;
mod gate;
mod history;
mod import;
mod list;
mod live;
mod mcp;
mod model;
mod names;
mod new;
mod overrides;
mod profile;
mod prove;
mod quorums;
mod receipt;
mod recommend;
mod record;
mod report;
mod reproduce;
mod run;
mod settings;
mod tune;
mod validate;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use indicatif::ProgressBar;

use baseline::BaselineCommand;
use consensus_bench_data::machine;
use consensus_bench_data::output::{printable, with_own_command};
use consensus_bench_data::plan::Plans;
use consensus_bench_data::scenario::{self, ScenarioError};
use consensus_bench_data::store::Store;
use consensus_bench_gate::answer;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_run::run::stoppable;
use consensus_bench_run::suite::Suite;
use consensus_bench_table::fit_terminal;
use failure::Failure;

/// Benchmarks for distributed consensus protocols.
#[derive(Parser)]
#[command(
    name = "consensus-bench",
    version,
    max_term_width = 100,
    after_help = "Files: runs, local baselines and the history are in `target/consensus-bench`, or in the folder that \
                  CONSENSUS_BENCH_HOME names. `baselines` has the committed baselines and `ci/policy.toml` is the gate's policy, \
                  both beside the workspace's Cargo.toml, or in this folder if there is none."
)]
struct Arguments {
    #[command(subcommand)]
    command: Subcommands,
}

#[derive(Subcommand)]
enum Subcommands {
    /// Lists protocols and scenarios; of named protocols all settings
    #[command(
        after_help = "Examples: cargo consensus-bench list raft-rs, cargo consensus-bench list --format json"
    )]
    List {
        /// Protocols whose settings, sizes and quorums are shown
        #[arg(value_name = "PROTOCOL")]
        protocols: Vec<String>,
        /// Profile or scenario file whose scenarios are listed
        #[command(flatten)]
        source: Source,
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Runs scenarios, in real or virtual time as each one defines
    #[command(after_help = "Example: cargo consensus-bench run --protocol raft-rs --scenario high_load \
                            --network tcp --storage wal --save mine")]
    Run(Box<run::Run>),
    /// Looks at hosts before anything is installed there, and says what to expect of a cluster
    #[command(
        after_help = "Example: cargo consensus-bench-servers check --place ssh --hosts a,b,c --folder /var/lib"
    )]
    Check(check::Check),
    /// Listens to the clients of a server, and writes their load as a scenario
    #[command(
        after_help = "Example: cargo consensus-bench-servers record etcd --server db1:2379 --for 10m --output load.toml"
    )]
    Record(record::Record),
    /// Compares two runs or baselines; runs both programs side by side if they are available
    #[command(
        after_help = "Examples: cargo consensus-bench compare main latest, cargo consensus-bench compare exact latest"
    )]
    Compare(compare::Compare),
    /// Manages named baselines
    #[command(subcommand, after_help = "Example: cargo consensus-bench baseline list")]
    Baseline(BaselineCommand),
    /// Shows results of earlier runs: a list, a metric over time, an export
    #[command(subcommand, after_help = "Example: cargo consensus-bench history list")]
    History(history::HistoryCommand),
    /// Writes the numbers of a run for other tools: Bencher, github-action-benchmark, critcmp, Prometheus
    #[command(
        after_help = "Example: cargo consensus-bench export latest --format bencher --output numbers.json"
    )]
    Export(export::Export),
    /// Writes one file with which others can check the numbers of a run
    #[command(after_help = "Example: cargo consensus-bench receipt latest --output receipt.json")]
    Receipt(receipt::WriteReceipt),
    /// Runs a receipt again, and says which of its numbers hold here
    #[command(after_help = "Example: cargo consensus-bench reproduce docs/studies/receipts/cost.json")]
    Reproduce(reproduce::Reproduce),
    /// Shows what other tools measured, and checks histories of operations for safety
    #[command(after_help = "Example: cargo consensus-bench import history.edn")]
    Import(import::Import),
    /// Recommends changes, from the results of a run
    #[command(after_help = "Example: cargo consensus-bench recommend --format markdown")]
    Recommend(recommend::Recommend),
    /// Explains a rule of advice
    #[command(after_help = "Example: cargo consensus-bench explain batch-too-small")]
    Explain(explain::Explain),
    /// Writes a report page: one run, several runs as one, or a comparison of two
    #[command(
        after_help = "Examples: cargo consensus-bench report, cargo consensus-bench report main latest, \
                            cargo consensus-bench report latest --format text\n\n\
                            `latest` is the newest run; after a `cargo bench` that is its last target alone."
    )]
    Report(report::Report),
    /// Searches seeded schedules of faults for violated guarantees, in virtual time
    #[command(after_help = "Example: cargo consensus-bench explore --protocol raft-rs --seeds 10000")]
    Explore(explore::Explore),
    /// Measures the costs of work on this machine, for virtual time
    #[command(after_help = "Example: cargo consensus-bench calibrate --protocol raft-rs")]
    Calibrate(calibrate::Calibrate),
    /// Compares virtual time, with the costs of this machine, to real time
    #[command(after_help = "Example: cargo consensus-bench validate --protocol raft-rs --format markdown")]
    Validate(validate::Validate),
    /// Profiles a scenario's load: what uses the CPU time, and where requests wait
    #[command(after_help = "Examples: cargo consensus-bench profile high_load raft-rs, \
                            cargo consensus-bench profile diff BEFORE AFTER")]
    Profile(Box<profile::Profile>),
    /// Finds better settings for a goal, and tests them against the current settings
    #[command(
        after_help = "Examples: cargo consensus-bench tune raft-rs --scenario high_load --goal max-throughput, \
                            cargo consensus-bench tune pbft --scenario low_load --goal min-p99 --delay-ms 20 \
                            --apply tuned.toml"
    )]
    Tune(Box<tune::Tune>),
    /// Fits a performance model to runs, and predicts settings that were not run
    #[command(
        after_help = "Example: cargo consensus-bench model raft-rs latest --predict clients=128,replicas=5 --predict rate=50000"
    )]
    Model(model::ModelCommand),
    /// Ranks read and write quorums for a topology and a share of reads
    #[command(
        after_help = "Example: cargo consensus-bench quorums abd --topology wan5 --read-share 0.9 --verify"
    )]
    Quorums(quorums::QuorumsCommand),
    /// Makes a package for protocols of your own, with its benchmarks and its gate
    New(new::New),
    /// Decides whether a change may be merged, and exits with 3 if it regresses
    #[command(
        after_help = "Examples: cargo consensus-bench gate, cargo consensus-bench gate --base origin/main"
    )]
    Gate(gate::Gate),
    /// Proves that a change makes a protocol faster and keeps it safe
    #[command(after_help = "Examples: cargo consensus-bench prove --protocol raft-rs, \
                            cargo consensus-bench prove --protocol raft-rs --patch raft=../raft-rs --write markdown=proof.md")]
    Prove(prove::Prove),
    /// Serves assistants by the Model Context Protocol, over standard input and output
    #[command(after_help = "Example: claude mcp add consensus-bench -- cargo consensus-bench mcp")]
    Mcp,
    /// Compares two builds side by side, process by process
    #[command(after_help = "Example: cargo consensus-bench pair ./before ./after --protocol raft-rs")]
    Pair(gate::PairPrograms),
    /// Measures this machine's noise, which decides which benchmarks may block in the gate
    #[command(after_help = "Example: cargo consensus-bench calibrate-gate --protocol raft-rs")]
    CalibrateGate(calibrate_gate::CalibrateGate),
    /// Measures one block of a paired run
    #[command(hide = true)]
    Block(block::MeasureBlock),
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Tables
    Text,
    /// For programs
    Json,
}

#[derive(clap::Args)]
struct Source {
    /// Built-in scenarios: quick (seconds), full (minutes), calibrated (virtual, with this machine's costs), or servers
    #[arg(long, default_value = scenario::usual_profile())]
    profile: String,
    /// A file with your own scenarios, instead of a profile
    #[arg(long, value_name = "TOML", conflicts_with = "profile")]
    file: Option<PathBuf>,
}

impl Source {
    /// The same flags again, to be written into a command.
    fn flags(&self) -> String {
        match &self.file {
            Some(path) => format!(" --file {}", path.display()),
            None if self.profile == scenario::usual_profile() => String::new(),
            None => format!(" --profile {}", self.profile),
        }
    }

    fn plans(&self) -> Result<Plans, ScenarioError> {
        self.file.as_deref().map_or_else(|| Plans::of_profile(&self.profile), Plans::read)
    }
}

/// Runs the command line of a suite of protocols.
pub fn main(suite: &Suite) -> ExitCode {
    if let Some(answered) = answer::take_over(suite) {
        return answered;
    }
    run_command(suite, with_own_examples(Arguments::command()).get_matches())
}

/// Runs the command line of a suite that depends on flags of its own. They are accepted before and after every subcommand, and
/// its help lists them.
///
/// `suite` gets the flags of the program and of each subcommand in the order in which they were typed, or none in a child process
/// of a run. Its error is printed as one of usage.
pub fn main_with_flags<Flags: clap::Args>(
    suite: impl FnOnce(Vec<Flags>) -> Result<Suite, String>,
) -> ExitCode {
    let is_child = std::env::var_os(consensus_bench_data::child::VARIABLE).is_some();
    let matches =
        (!is_child).then(|| with_flags::<Flags>(with_own_examples(Arguments::command())).get_matches());
    let levels = std::iter::successors(matches.as_ref(), |level| Some(level.subcommand()?.1));
    let flags = levels.map(|level| Flags::from_arg_matches(level).unwrap_or_else(|error| error.exit()));
    match (suite(flags.collect()), matches) {
        (Ok(suite), Some(matches)) => run_command(&suite, matches),
        (Ok(suite), None) => main(&suite),
        (Err(error), _) => {
            eprintln!("error: {}", printable(&error));
            ExitCode::from(consensus_bench_data::exit::EXIT_USAGE)
        }
    }
}

/// Not as global arguments, of which clap keeps only the values of one subcommand.
fn with_flags<Flags: clap::Args>(command: clap::Command) -> clap::Command {
    let own = Flags::augment_args(clap::Command::new("flags"));
    command.args(own.get_arguments().cloned()).mut_subcommands(with_flags::<Flags>)
}

fn run_command(suite: &Suite, mut matches: clap::ArgMatches) -> ExitCode {
    fit_terminal();
    let arguments = Arguments::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.exit());
    let mut command = arguments.command;
    names::settle(&mut command, suite);
    let run = || match command {
        Subcommands::List { protocols, source, format } => list::list(suite, &protocols, &source, format),
        Subcommands::Run(run) => run.run(suite),
        Subcommands::Check(check) => check.run(suite),
        Subcommands::Record(record) => record.run(suite),
        Subcommands::Mcp => mcp::serve(),
        Subcommands::Compare(compare) => compare.run(suite),
        Subcommands::Baseline(command) => baseline::baseline(suite, command),
        Subcommands::History(command) => history::run(command),
        Subcommands::Export(export) => export.run(),
        Subcommands::Receipt(receipt) => receipt.run(),
        Subcommands::Reproduce(reproduce) => reproduce.run(suite),
        Subcommands::Import(import) => import.run(),
        Subcommands::Recommend(recommend) => recommend.run(suite),
        Subcommands::Explain(explain) => explain.run(),
        Subcommands::Report(report) => report.run(),
        Subcommands::Explore(explore) => explore.run(suite),
        Subcommands::Calibrate(calibrate) => calibrate.run(suite),
        Subcommands::Tune(tune) => tune.run(suite),
        Subcommands::Validate(validate) => validate.run(suite),
        Subcommands::Model(model) => model.run(suite),
        Subcommands::New(new) => new.run(),
        Subcommands::Quorums(quorums) => quorums.run(suite),
        Subcommands::Gate(gate) => gate.run(suite),
        Subcommands::Prove(prove) => prove.run(suite),
        Subcommands::Pair(pair) => pair.run(suite),
        Subcommands::CalibrateGate(calibrate) => calibrate.run(suite),
        Subcommands::Profile(profile) => profile.run(suite),
        Subcommands::Block(block) => block.run(suite),
    };
    // Virtual time that Ctrl-C ended leaves nothing to report.
    let Ok(outcome) = stoppable(None, run) else { return ExitCode::from(EXIT_INTERRUPTED) };
    ExitCode::from(outcome.unwrap_or_else(|failure| {
        // An error may repeat names of files and words of their text.
        let text = with_own_command(failure.message);
        let lines: Vec<String> = text.lines().map(printable).collect();
        eprintln!("error: {}", lines.join("\n"));
        failure.code
    }))
}

/// Examples in help texts as this suite is called.
fn with_own_examples(mut command: clap::Command) -> clap::Command {
    if let Some(examples) = command.get_after_help().map(ToString::to_string) {
        command = command.after_help(with_own_command(examples));
    }
    let names: Vec<String> = command.get_subcommands().map(|one| one.get_name().to_string()).collect();
    names.into_iter().fold(command, |command, name| command.mut_subcommand(name, with_own_examples))
}

/// A line on standard error that says what runs now; hidden when standard error is not a terminal.
fn step_line() -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let line = ProgressBar::new_spinner();
    line.enable_steady_tick(Duration::from_millis(200));
    line
}

/// The value of `--budget`.
fn budget(text: &str, least: Duration) -> Result<Duration, Failure> {
    let budget = humantime::parse_duration(text).ok().filter(|budget| *budget >= least);
    budget.ok_or_else(|| {
        Failure::usage(format!(
            "`--budget {text}` is not a valid duration: write a number with its unit, as in 90s or 5m"
        ))
    })
}

fn store() -> Store {
    Store::from_environment(&machine::describe().fingerprint)
}
