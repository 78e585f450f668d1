//! The command line: everything that is not `cargo bench`.

mod baseline;
mod calibrate;
mod compare;
mod completions;
mod conformance;
mod help;
mod list;
mod live;
mod manifests;
mod names;
mod new;
mod recommend;
mod record;
mod report;
mod reproduce;
mod run;
mod suite_flags;

#[cfg(test)]
mod flag_tests;
#[cfg(test)]
mod tests;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use consensus_bench_run::place::{is_server, typed_arguments};

use baseline::BaselineCommand;
use calibrate::CalibrateCommand;
use consensus_bench_advise::command::{explain, tune};
use consensus_bench_command::{
    Format, Source, admit, age, failure, lists, overrides, settings, step_line, store, values,
};
use consensus_bench_data::escape::printable;
use consensus_bench_data::scenario;
use consensus_bench_exchange::command::{export, import, mcp, receipt};
use consensus_bench_explore::command as explore;
use consensus_bench_gate::GateError;
use consensus_bench_gate::command::output::OwedReports;
use consensus_bench_gate::command::{calibrate_gate, coverage, gate, prove};
use consensus_bench_history::command as history;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_load::reference;
use consensus_bench_model::command::{accuracy, check, model, quorums, validate};
use consensus_bench_process::child;
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL, EXIT_USAGE, final_code, with_final_code};
use consensus_bench_process::output::{check_stdout, note, with_own_command};
use consensus_bench_profile::command as profile;
use consensus_bench_run::stoppable;
use consensus_bench_run::suite::Suite;
use consensus_bench_table::fit_terminal;
use failure::Failure;
use protocol_core::LaunchError;

/// Benchmarks for distributed consensus protocols.
#[derive(Parser)]
#[command(
    name = "consensus-bench",
    version,
    max_term_width = 100,
    after_help = "`COMMAND --help` shows flags and examples. Results are stored in\n\
                  `target/consensus-bench`, or in the folder set by CONSENSUS_BENCH_HOME."
)]
struct Arguments {
    #[command(subcommand)]
    command: Subcommands,
}

#[derive(Subcommand)]
enum Subcommands {
    /// Lists protocols and benchmarks, or the settings of a protocol
    #[command(
        after_help = "Examples: cargo consensus-bench list raft-rs, cargo consensus-bench list --format json"
    )]
    List {
        /// Shows the settings, cluster sizes and quorums of these protocols, or describes these benchmarks
        #[arg(value_name = "NAME")]
        protocols: Vec<String>,
        #[command(flatten)]
        source: Source,
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Runs scenarios in real or virtual time
    #[command(after_help = "Example: cargo consensus-bench run --protocol raft-rs --scenario high_load \
                            --network tcp --storage wal --save-baseline mine")]
    Run(Box<run::Run>),
    /// Measures hosts and predicts cluster performance
    ///
    /// No server needs to be installed on the hosts.
    #[command(
        after_help = "Example: cargo consensus-bench-servers check --place ssh --hosts a,b,c --folder /var/lib"
    )]
    Check(check::Check),
    /// Records the client traffic of a server as a scenario
    #[command(
        after_help = "Example: cargo consensus-bench-servers record etcd --server db1:2379 --duration 10m --output load.toml"
    )]
    Record(record::RecordCommand),
    /// Compares two runs, baselines, programs or protocols
    ///
    /// Runs and baselines are measured again, interleaved, if their programs are still available. Two builds of
    /// this program, or two of its protocols, are measured interleaved and judged by the gate's policy: a
    /// regression that blocks exits with 3. Where valgrind is installed, instructions are counted too. The workloads of
    /// two protocols get instructions and CPU time only if `--scenario` names them. If a run or baseline has the name of a
    /// protocol, the run or baseline is used.
    #[command(after_help = "Examples:\n  cargo consensus-bench compare main latest\n  \
                      cargo consensus-bench compare ./before ./after --protocol raft-rs\n  \
                      cargo consensus-bench compare raft-rs openraft")]
    Compare(compare::Compare),
    /// Saves, lists and removes named baselines
    ///
    /// Local baselines are stored with the runs. Committed baselines are in `baselines`, beside the workspace's
    /// Cargo.toml, or in the current folder outside a workspace.
    #[command(subcommand, after_help = "Example: cargo consensus-bench baseline list")]
    Baseline(BaselineCommand),
    /// Queries earlier runs and shows trends
    #[command(subcommand, after_help = "Example: cargo consensus-bench history list")]
    History(history::HistoryCommand),
    /// Exports a run for Bencher, critcmp, Prometheus and other tools
    #[command(
        after_help = "Example: cargo consensus-bench export latest --format bencher --output numbers.json"
    )]
    Export(export::Export),
    /// Writes a file that lets others reproduce a run
    #[command(after_help = "Example: cargo consensus-bench receipt latest --output receipt.json")]
    Receipt(receipt::WriteReceipt),
    /// Reruns a receipt and reports which results match
    #[command(after_help = "Example: cargo consensus-bench reproduce receipt.json")]
    Reproduce(reproduce::Reproduce),
    /// Imports other tools' results and checks operation histories
    #[command(after_help = "Example: cargo consensus-bench import history.edn")]
    Import(import::Import),
    /// Recommends changes based on the results of a run
    #[command(after_help = "Example: cargo consensus-bench recommend --format markdown")]
    Recommend(recommend::Recommend),
    /// Explains the rule behind a recommendation
    #[command(after_help = "Example: cargo consensus-bench explain batch-too-small")]
    Explain(explain::Explain),
    /// Writes an HTML report of one or more runs
    #[command(
        after_help = "Examples: cargo consensus-bench report, cargo consensus-bench report main latest, \
                            cargo consensus-bench report latest --format text\n\n\
                            `latest` is the newest run; after `cargo bench`, that is only its last target."
    )]
    Report(report::ReportCommand),
    /// Searches random fault schedules for violated guarantees
    ///
    /// Schedules run in virtual time, and a seed always produces the same schedule.
    #[command(after_help = "Example: cargo consensus-bench explore --protocol raft-rs --seeds 10000")]
    Explore(explore::Explore),
    /// Checks a replica program or a server against its manifest
    #[command(after_help = "Example: cargo consensus-bench conformance ./protocol.toml")]
    Conformance(conformance::Conformance),
    /// Measures this machine's costs and noise
    ///
    /// Without a subcommand, measures the CPU, network and disk costs that simulations use.
    #[command(after_help = "Example: cargo consensus-bench calibrate --protocol raft-rs")]
    Calibrate(calibrate::Calibrate),
    /// Shows where CPU time goes and where requests wait
    #[command(after_help = "Examples: cargo consensus-bench profile high_load raft-rs, \
                            cargo consensus-bench profile diff BEFORE AFTER")]
    Profile(Box<profile::Profile>),
    /// Searches for better settings and verifies them
    #[command(
        after_help = "Examples: cargo consensus-bench tune raft-rs --scenario high_load --goal max-throughput, \
                            cargo consensus-bench tune raft-rs --scenario low_load --goal min-p99 --delay 20ms \
                            --output tuned.toml"
    )]
    Tune(Box<tune::Tune>),
    /// Fits a performance model and predicts untested settings
    #[command(
        after_help = "Example: cargo consensus-bench model raft-rs latest --predict clients=128,replicas=5 --predict rate=50000"
    )]
    Model(model::ModelCommand),
    /// Ranks read and write quorums for a topology and read ratio
    #[command(after_help = "Example: cargo consensus-bench quorums abd --topology wan5 --reads 90 --verify")]
    Quorums(quorums::QuorumsCommand),
    /// Creates a package for benchmarking your own protocols
    New(new::New),
    /// Checks a change for regressions before it is merged
    ///
    /// Exits with 3 if the change regresses. The policy is `ci/policy.toml`, beside the workspace's Cargo.toml, or
    /// in the current folder outside a workspace.
    #[command(
        after_help = "Examples: cargo consensus-bench gate, cargo consensus-bench gate --base origin/main"
    )]
    Gate(gate::Gate),
    /// Proves that a change makes a protocol faster and keeps it safe
    #[command(after_help = "Examples: cargo consensus-bench prove --protocol raft-rs, \
                            cargo consensus-bench prove --protocol raft-rs --patch raft=../raft-rs --write markdown=proof.md")]
    Prove(prove::Prove),
    /// Lists the functions of a library that no fault schedule executes
    ///
    /// Builds the workspace once more with counters, and needs `rustup component add llvm-tools`.
    #[command(after_help = "Examples: cargo consensus-bench coverage --protocol raft-rs, \
                            cargo consensus-bench coverage --protocol pbft --library protocol-pbft")]
    Coverage(coverage::Coverage),
    /// Runs a Model Context Protocol server for AI assistants
    ///
    /// The server uses standard input and output.
    #[command(after_help = "Example: claude mcp add consensus-bench -- cargo consensus-bench mcp")]
    Mcp,
    /// Prints a completion script for a shell
    #[command(after_help = "Example: source <(consensus-bench completions bash)")]
    Completions(completions::Completions),
}

/// Runs the command line of a suite of protocols.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::cli::main(&suite);
/// ```
pub fn main(suite: &Suite) -> ExitCode {
    if let Some(code) = play_planted_role() {
        return code;
    }
    if std::env::var_os(child::VARIABLE).is_some() {
        return match manifests::extend_suite(suite) {
            Ok(suite) => crate::child_requests::take_over(&suite).unwrap_or(ExitCode::FAILURE),
            Err(failure) => report_failure(failure).into(),
        };
    }
    let definition =
        definition(has_server_preset() || suite.all().iter().any(|one| is_server(&*one.protocol)));
    let matches = match_arguments(&definition);
    with_final_code(|| run_matches(matches, definition, || Ok(suite.clone())).unwrap_or_else(report_failure))
}

/// Runs the command line of a suite that has its own flags. These flags are accepted before and after every subcommand,
/// and are listed in its help unless it uses no protocols.
///
/// `suite` receives the flags of the program and of each subcommand in the order in which they were typed. In a child
/// process of a run it receives no flags. An error from `suite` is reported as a usage error.
///
/// ```no_run
/// #[derive(clap::Args)]
/// struct Flags {
///     #[arg(long)]
///     with_tls: bool,
/// }
/// # fn suite(_: bool) -> consensus_bench::suite::Suite { Default::default() }
///
/// let code = consensus_bench::cli::main_with_flags(|flags: Vec<Flags>| Ok(suite(flags.iter().any(|one| one.with_tls))));
/// ```
pub fn main_with_flags<Flags: clap::Args>(
    suite: impl FnOnce(Vec<Flags>) -> Result<Suite, String>,
) -> ExitCode {
    if let Some(code) = play_planted_role() {
        return code;
    }
    if std::env::var_os(child::VARIABLE).is_some() {
        return suite(Vec::new())
            .map_or_else(|error| report_failure(Failure::usage(error)).into(), |suite| main(&suite));
    }
    let definition = suite_flags::add::<Flags>(definition(has_server_preset()));
    let matches = match_arguments(&definition);
    let notes = suite_flags::ineffective::<Flags>(&matches);
    let levels = std::iter::successors(Some(&matches), |level| Some(level.subcommand()?.1));
    let flags =
        levels.map(|level| Flags::from_arg_matches(level).unwrap_or_else(exit_with_message)).collect();
    let suite = || {
        let suite = suite(flags).map_err(|error| Failure::usage(printable(&error)))?;
        // `suite` may start the program again, which would repeat notes that were printed before.
        notes.iter().for_each(|line| note!("{line}"));
        Ok(suite)
    };
    with_final_code(|| run_matches(matches, definition, suite).unwrap_or_else(report_failure))
}

/// Runs this process as the planted replica program or server, if their manifest has started it.
fn play_planted_role() -> Option<ExitCode> {
    Some(match reference::play_role()? {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report_failure(Failure::tool(error.to_string())).into(),
    })
}

/// Parses this process's arguments, or exits.
fn match_arguments(definition: &clap::Command) -> clap::ArgMatches {
    let matches = definition.clone().try_get_matches().inspect_err(write_owed_reports);
    let matches = matches.unwrap_or_else(exit_with_message);
    if let Some(input) = replaced_input(definition, &matches) {
        let why = format!("--output would replace the input {}: name another file", input.display());
        std::process::exit(report_failure(Failure::usage(printable(&why))).into());
    }
    matches
}

/// Replaces the reports of an earlier comparison if the command line of this one is not valid.
fn write_owed_reports(error: &clap::Error) {
    let arguments = typed_arguments();
    if !error.use_stderr() || !arguments.iter().any(|argument| argument == "gate" || argument == "compare") {
        return;
    }

    let owed = OwedReports::among(&arguments);
    owed.clear().unwrap_or_else(|failure| _ = report_failure(failure));
    let text = error.to_string();
    owed.write_failure(&Failure::usage(
        text.lines().next().unwrap_or_default().trim_start_matches("error: "),
    ));
}

/// Returns the file that a subcommand is told both to read and to write.
fn replaced_input<'a>(definition: &clap::Command, matches: &'a clap::ArgMatches) -> Option<&'a Path> {
    if let Some((name, matches)) = matches.subcommand() {
        return replaced_input(definition.find_subcommand(name)?, matches);
    }
    let paths = |id: &str| matches.try_get_raw(id).into_iter().flatten().flatten().map(Path::new);
    let output = paths("output").next()?.canonicalize().ok().filter(|output| output.is_file())?;
    let mut inputs = definition.get_positionals().flat_map(|input| paths(input.get_id().as_str()));
    inputs.find(|input| input.canonicalize().is_ok_and(|input| input == output))
}

/// Prints the help, the version or a usage error, and exits. Clap's own `exit` ignores a failed write.
fn exit_with_message<T>(message: clap::Error) -> T {
    if message.kind() == clap::error::ErrorKind::ValueValidation {
        // The first line says what is valid, so the pointer to the help is left out.
        note!("{}", printable(message.to_string().split("\n\n").next().unwrap_or_default().trim_end()));
        std::process::exit(EXIT_USAGE.into());
    }
    let written = message.print();
    if message.use_stderr() {
        std::process::exit(EXIT_USAGE.into());
    }
    check_stdout(written);
    std::process::exit(final_code(EXIT_OK).into())
}

/// Returns the commands and flags that every suite has.
fn definition(has_servers: bool) -> clap::Command {
    help::with_groups(with_own_examples(Arguments::command()), has_servers)
}

/// Returns whether the program is meant for servers. This checks the preset, because help is printed before flags have
/// chosen a suite, and also where no server is installed.
fn has_server_preset() -> bool {
    scenario::usual_profile() == "servers"
}

/// Runs the subcommand of these arguments. Its report files are removed before anything can fail, and every ending writes them.
fn run_matches(
    mut matches: clap::ArgMatches,
    definition: clap::Command,
    suite: impl FnOnce() -> Result<Suite, Failure>,
) -> Result<u8, Failure> {
    let rows_are_plain = names::refuse_settings_in_rows(&matches);
    let mut command = Arguments::from_arg_matches_mut(&mut matches).unwrap_or_else(exit_with_message).command;
    let owed = match &command {
        Subcommands::Gate(gate) => gate.judging.owed_reports(gate.base.clone()),
        Subcommands::Compare(compare) => compare.judging.owed_reports(Some(compare.a.clone())),
        _ => OwedReports::default(),
    };
    owed.clear()?;

    let run = || {
        rows_are_plain?;
        manifests::resolve_paths(names::protocol_arguments(&mut command)).inspect_err(|failure| {
            if failure.code == EXIT_TOOL && matches!(command, Subcommands::Gate(_)) {
                owed.write_unbuilt_head(failure);
            }
        })?;
        run_command(&suite()?, command, definition)
    };
    let ended = run();

    match &ended {
        Err(failure) => owed.write_failure(failure),
        Ok(EXIT_INTERRUPTED) => owed.write_failure(&GateError::Interrupted.into()),
        Ok(_) => {}
    }
    ended
}

fn run_command(suite: &Suite, mut command: Subcommands, definition: clap::Command) -> Result<u8, Failure> {
    fit_terminal();
    child::enable_child_requests();
    let suite = &manifests::extend_suite(suite)?;
    names::normalize(&mut command, suite);
    manifests::refuse_folders(names::protocol_arguments(&mut command), suite)?;
    // The server takes over this process with its streams.
    if !matches!(command, Subcommands::Mcp) {
        consensus_bench_process::printed::divert(|| store().home);
    }
    let run = || match command {
        Subcommands::List { protocols, source, format } => list::list(suite, &protocols, &source, format),
        Subcommands::Run(run) => run.run(suite),
        Subcommands::Check(check) => check.run(suite),
        Subcommands::Record(record) => record.run(suite),
        Subcommands::Mcp => mcp::serve(),
        Subcommands::Completions(completions) => completions.run(definition),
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
        Subcommands::Explore(explore) => explore.run(suite, consensus_bench_profile::stack_of_thread),
        Subcommands::Conformance(conformance) => conformance.run(suite),
        Subcommands::Calibrate(calibrate) => calibrate.run(suite),
        Subcommands::Tune(tune) => tune.run(suite),
        Subcommands::Model(model) => model.run(suite),
        Subcommands::New(new) => new.run(),
        Subcommands::Quorums(quorums) => quorums.run(suite),
        Subcommands::Gate(gate) => gate.run(suite),
        Subcommands::Prove(prove) => prove.run(suite),
        Subcommands::Coverage(coverage) => coverage.run(suite),
        Subcommands::Profile(profile) => profile.run(suite, crate::named_scenarios::scenarios_beside),
    };
    match catch_unwind(AssertUnwindSafe(|| stoppable(None, run))) {
        Ok(Ok(outcome)) => outcome,
        // A simulation that Ctrl-C interrupted has no results to report.
        Ok(Err(_)) => Ok(EXIT_INTERRUPTED),
        // In virtual time, a replica program reports its failure by panicking with a `LaunchError`.
        Err(panic) => {
            Err((*panic.downcast::<LaunchError>().unwrap_or_else(|panic| resume_unwind(panic))).into())
        }
    }
}

/// Prints a failure, and returns its exit code.
fn report_failure(failure: Failure) -> u8 {
    // An error may quote file names and file contents, so make it safe to print.
    let text = with_own_command(failure.message);
    let lines: Vec<String> = text.lines().map(printable).collect();
    note!("error: {}", lines.join("\n"));
    failure.code
}

/// Rewrites the examples in the help texts to use this suite's command.
fn with_own_examples(mut command: clap::Command) -> clap::Command {
    if let Some(examples) = command.get_after_help().map(ToString::to_string) {
        command = command.after_help(with_own_command(examples));
    }
    let names: Vec<String> = command.get_subcommands().map(|one| one.get_name().to_string()).collect();
    names.into_iter().fold(command, |command, name| command.mut_subcommand(name, with_own_examples))
}
