//! Compares our clients with the load generators that ship with servers, interleaved on the same cluster with the same
//! connections and payloads.

use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::Context;
use consensus_bench::bench::BenchArgs;
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::generator::{BlockShape, ClosedLoop};
use consensus_bench_load::ledger::Times;
use consensus_bench_owned::Temporary;
use consensus_bench_process::exit::{EXIT_OK, final_code};
use consensus_bench_process::output::say;
use consensus_bench_stats::median;
use protocol_core::{Cluster, LaunchSpec, NetworkSpec, Protocol, StorageSpec};
use protocol_live::{CONNECTIONS, Finished, Server, run_to_end};

use protocol_live::direct::{COMMANDS_OF_TRIAL, NODES, PAYLOAD};

/// The client count that measures throughput. `ONE_CLIENT` measures latency without queueing in either generator. As in the
/// tools, each client has its own connection and one request in flight.
const MANY_CLIENTS: usize = 64;
const ONE_CLIENT: usize = 1;
const ROUNDS: usize = 5;
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which a tool must finish one round.
const TOOL_TIMEOUT: Duration = Duration::from_secs(600);

/// A load generator that comes with a server.
struct Tool {
    server: &'static str,
    program: &'static str,
    install_hint: &'static str,
    /// The number of commands per round, with many clients and with one.
    commands: [u64; 2],
    arguments: fn(host: &str, port: &str, clients: usize, commands: u64) -> String,
    read: fn(&str) -> Option<Speed>,
}

impl Tool {
    fn run(&self, arguments: &str) -> std::io::Result<Finished> {
        let mut command = Command::new(self.program);
        command.args(arguments.split(' '));
        run_to_end(command, TOOL_TIMEOUT, &|| false)
    }
}

/// The result of one round.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Speed {
    per_s: f64,
    median_ms: f64,
}

const TOOLS: [Tool; 2] = [
    Tool {
        server: "etcd",
        program: "benchmark",
        install_hint: "`go install go.etcd.io/etcd/tools/benchmark@latest`",
        commands: [5_000, 200],
        arguments: |host, port, clients, commands| {
            format!(
                "--endpoints={host}:{port} --conns={clients} --clients={clients} put --total={commands} --key-size=9 \
                 --val-size={} --key-space-size=1000000",
                PAYLOAD.len()
            )
        },
        read: |text| {
            Some(Speed {
                per_s: number_after(text, "Requests/sec:")?,
                median_ms: 1e3 * number_after(text, "50% in")?,
            })
        },
    },
    Tool {
        server: "redis",
        program: "redis-benchmark",
        install_hint: "`apt install redis-tools`",
        commands: [50_000, 5_000],
        arguments: |host, port, clients, commands| {
            let bytes = PAYLOAD.len();
            format!("-h {host} -p {port} -c {clients} -n {commands} -d {bytes} -r 1000000 -t set --csv")
        },
        // "test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms",…
        read: |text| {
            let line = text.lines().find(|line| line.starts_with("\"SET\""))?;
            let value = |column| line.split(',').nth(column)?.trim_matches('"').parse().ok();
            Some(Speed { per_s: value(1)?, median_ms: value(4)? })
        },
    },
];

fn number_after(text: &str, label: &str) -> Option<f64> {
    text.split_once(label)?.1.split_whitespace().next()?.parse().ok()
}

/// Runs the bench target, which prints a line for each server whose own tool is installed.
pub(crate) fn compare(servers: &[Server]) -> ExitCode {
    let args = BenchArgs::from_env();
    let asked: Vec<(&Tool, &Server)> = TOOLS
        .iter()
        .filter(|tool| args.wants(&format!("own_tools/{}", tool.server)))
        .filter_map(|tool| {
            Some((tool, servers.iter().find(|server| server.descriptor().name == tool.server)?))
        })
        .collect();
    if args.list {
        asked.iter().for_each(|(tool, _)| say!("own_tools/{}: benchmark", tool.server));
        return final_code(EXIT_OK).into();
    }
    say!(
        "This benchmark and the servers' own load generators on one cluster: medians of {ROUNDS} interleaved rounds\n"
    );
    say!("{:<8}{:<36}response time with one client", "", format!("throughput with {MANY_CLIENTS} clients"));
    for (tool, server) in asked {
        if tool.run("--help").is_err() {
            say!(
                "{:<8}there is no `{}` on PATH; install it with {}",
                tool.server,
                tool.program,
                tool.install_hint
            );
            continue;
        }
        let commands = if args.test {
            [COMMANDS_OF_TRIAL * MANY_CLIENTS as u64, COMMANDS_OF_TRIAL]
        } else {
            tool.commands
        };
        match measure_interleaved(tool, server, commands) {
            Ok([many, one]) => say!(
                "{:<8}{:<36}{:.3} ms, {:.3} ms: × {:.2}",
                tool.server,
                format!(
                    "{:.0}/s, {:.0}/s: × {:.2}",
                    many[0].per_s,
                    many[1].per_s,
                    many[0].per_s / many[1].per_s
                ),
                one[0].median_ms,
                one[1].median_ms,
                one[0].median_ms / one[1].median_ms
            ),
            Err(why) => say!("{:<8}not measured: {why}", tool.server),
        }
    }
    final_code(EXIT_OK).into()
}

/// Measures interleaved rounds with many clients and with one. Each pair holds our speed and the tool's.
fn measure_interleaved(tool: &Tool, server: &Server, commands: [u64; 2]) -> anyhow::Result<[[Speed; 2]; 2]> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let folder = Temporary::folder()?;
    let mut spec = LaunchSpec::in_memory(NODES);
    spec.network = NetworkSpec::tcp();
    spec.storage = StorageSpec::Wal { folder: folder.path().into() };
    spec.settings = spec.settings.or(&CONNECTIONS, MANY_CLIENTS as f64);
    let (cluster, addresses) = runtime.block_on(server.launch_in_the_open(spec))?;
    let ours = ClosedLoop::new(
        cluster.clone(),
        runtime.handle().clone(),
        CommandMaker::plain(PAYLOAD.len()),
        CLIENT_TIMEOUT,
    );
    let measure = |(clients, commands): (usize, u64)| {
        let mut of_ours = Vec::new();
        let mut of_tool = Vec::new();
        for _ in 0..ROUNDS {
            let block = runtime.block_on(ours.measure(BlockShape::round(clients, commands)))?;
            let median_ms = block.requests.response.quantile(0.5) / 1e6;
            of_ours.push(Speed { per_s: block.throughput_per_s(), median_ms });
            of_tool.push(run_tool(tool, &*cluster, &addresses, clients, commands)?);
        }
        anyhow::Ok([median_speed(&of_ours), median_speed(&of_tool)])
    };
    let both =
        measure((MANY_CLIENTS, commands[0])).and_then(|many| Ok([many, measure((ONE_CLIENT, commands[1]))?]));
    runtime.block_on(cluster.stop());
    both
}

fn run_tool(
    tool: &Tool,
    cluster: &dyn Cluster,
    addresses: &[String],
    clients: usize,
    commands: u64,
) -> anyhow::Result<Speed> {
    let leader = cluster.observe().leader.context("there is no leader")?;
    let (host, port) = addresses[leader.index()].rsplit_once(':').unwrap_or_default();
    let arguments = (tool.arguments)(host, port, clients, commands);
    let finished = tool.run(&arguments)?;
    (tool.read)(&finished.output.text())
        .with_context(|| format!("`{}` printed no result: it {finished}", tool.program))
}

fn median_speed(rounds: &[Speed]) -> Speed {
    let of = |value: fn(&Speed) -> f64| {
        median(&mut rounds.iter().map(value).collect::<Vec<_>>()).unwrap_or_default()
    };
    Speed { per_s: of(|speed| speed.per_s), median_ms: of(|speed| speed.median_ms) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_tools_print_is_read() {
        let etcd = "Summary:\n  Total:\t1.9 secs.\n  Requests/sec:\t2551.2\n\nLatency distribution:\n  50% in 0.0213 secs.\n";
        assert_eq!((TOOLS[0].read)(etcd), Some(Speed { per_s: 2551.2, median_ms: 21.3 }));
        let redis = "\"test\",\"rps\",\"avg_latency_ms\",\"min_latency_ms\",\"p50_latency_ms\"\n\
                     \"SET\",\"71428.57\",\"0.5\",\"0.1\",\"0.455\"\n";
        assert_eq!((TOOLS[1].read)(redis), Some(Speed { per_s: 71428.57, median_ms: 0.455 }));
        assert!(TOOLS.iter().all(|tool| (tool.read)("connection refused").is_none()));
    }
}
