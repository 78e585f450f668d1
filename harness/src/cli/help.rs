//! The layout of `--help`: commands in groups.

use clap::Command;
pub(super) use consensus_bench_command::help::*;
use consensus_bench_process::output::with_own_command;

/// The three usual ways to use the benchmark.
const USES: &str = "\
Get an overview:         cargo bench -- --save-baseline before
See what a change costs: cargo bench -- --baseline before
Block a pull request:    cargo consensus-bench gate --base main";

/// The group that is listed only in programs with servers. Its commands work in every program.
const SERVERS_GROUP: &str = "Servers";

/// Every visible command, in the order of the help.
pub(super) const GROUPS: [(&str, &[&str]); 6] = [
    ("Measure", &["list", "run", "report", "explore", "coverage"]),
    ("Compare", &["compare", "gate", "prove", "baseline", "history"]),
    ("Improve", &["recommend", "explain", "profile", "tune", "model", "quorums"]),
    ("Set up", &["new", "conformance", "calibrate", "completions", "mcp"]),
    ("Exchange", &["export", "import", "receipt", "reproduce"]),
    (SERVERS_GROUP, &["check", "record"]),
];

/// Lists the program's commands under the headings of [`GROUPS`]; clap has only one heading for all of them.
pub(super) fn with_groups(program: Command, has_servers: bool) -> Command {
    let header = program.get_styles().get_header();
    let literal = program.get_styles().get_literal();
    let width = GROUPS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or(0);
    let uses = with_own_command(USES);
    let mut template = format!("{{about}}\n\n{uses}\n\n{{usage-heading}} {{usage}}\n\n");
    for (heading, names) in GROUPS.iter().filter(|(heading, _)| has_servers || *heading != SERVERS_GROUP) {
        template += &format!("{header}{heading}:{header:#}\n");
        for name in *names {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    // `{options}` includes the flags that a program adds later, whatever their heading.
    template += &format!("{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}
