//! The bench target that measures the durability of acknowledged commands.

use std::process::ExitCode;

use consensus_bench::bench::BenchArgs;
use consensus_bench::suite::{Registration, Suite};
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL, final_code};
use consensus_bench_process::output::say;
use protocol_core::{Command, CommandId, Order};
pub use protocol_live::acknowledgement::{Seen, observe};
use protocol_live::direct::{COMMANDS, COMMANDS_OF_TRIAL, NODES, PAYLOAD};

/// Runs the bench target, which prints a line for each system with a total order of commands.
pub fn acknowledgement(suite: &Suite) -> ExitCode {
    let args = BenchArgs::from_env();
    let asked = |one: &&Registration| {
        one.protocol.descriptor().order == Order::Total
            && args.wants(&format!("acknowledgement/{}", one.name))
    };
    let systems: Vec<&Registration> = suite.all().iter().filter(asked).collect();
    if args.list {
        systems.iter().for_each(|one| say!("acknowledgement/{}: benchmark", one.name));
        return final_code(EXIT_OK).into();
    }
    let commands = if args.test { COMMANDS_OF_TRIAL } else { COMMANDS };
    say!("Durability of acknowledged commands: {NODES} nodes, {commands} commands, one at a time");
    say!("Bytes between nodes per command, compared with the minimum needed to reach all nodes\n");
    say!("{:<12}{:<24}{:<20}{:<18}durability", "", "flushes/command", "bytes", "others paused");
    let mut as_said = true;
    for one in systems {
        match observe(&*one.protocol, commands) {
            Ok(seen) => {
                say!("{:<12}{}", one.name, format_line(&seen));
                let promised = seen.worth.promise().unwrap_or(one.protocol.descriptor().promise());
                if promised != one.protocol.promise() {
                    say!(
                        "{:<12}this server is ranked under a different guarantee: {}",
                        "",
                        one.protocol.promise()
                    );
                    as_said = false;
                }
            }
            Err(why) => say!("{:<12}not measured: {why}", one.name),
        }
    }
    final_code(if as_said { EXIT_OK } else { EXIT_TOOL }).into()
}

fn format_line(seen: &Seen) -> String {
    let flushes: Vec<String> = seen.flushes.iter().map(|flushes| format!("{flushes:.2}")).collect();
    let alone = if seen.alone { "acknowledges" } else { "waits" };
    let bytes = match seen.bytes {
        0.0 => "not seen".into(),
        bytes => format!("{bytes:.0} = {:.1} × {}", bytes / min_bytes(), min_bytes()),
    };
    format!("{:<24}{bytes:<20}{alone:<18}{}", flushes.join(" "), seen.worth.name())
}

/// Returns the minimum bytes between nodes per command: one copy for every node except the one that receives it.
fn min_bytes() -> f64 {
    ((NODES - 1) * Command::new(CommandId(0), &PAYLOAD).encoded().len()) as f64
}
