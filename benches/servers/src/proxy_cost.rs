//! The overhead of the proxy between the nodes.

use std::process::ExitCode;
use std::time::Instant;

use consensus_bench::bench::BenchArgs;
use consensus_bench::suite::Suite;
use consensus_bench_owned::Temporary;
use consensus_bench_process::exit::{EXIT_OK, final_code};
use consensus_bench_process::output::say;
use consensus_bench_stats::median;
use protocol_core::{Command, CommandId, Protocol, submit_and_wait};
use protocol_live::PROXY;

use protocol_live::direct::{COMMANDS, COMMANDS_OF_TRIAL, PAYLOAD, has, launch};

/// Runs the bench target, which prints a line for each server that has a proxy.
pub fn proxy_cost(suite: &Suite) -> ExitCode {
    let args = BenchArgs::from_env();
    let has_one = suite.all().iter().filter(|one| has(&*one.protocol, &PROXY));
    let asked: Vec<_> = has_one.filter(|one| args.wants(&format!("proxy/{}", one.name))).collect();
    if args.list {
        asked.iter().for_each(|one| say!("proxy/{}: benchmark", one.name));
        return final_code(EXIT_OK).into();
    }
    let commands = if args.test { COMMANDS_OF_TRIAL } else { COMMANDS };
    say!(
        "Response time with the proxy between the nodes ÷ response time without: medians of {commands} commands\n"
    );
    for one in asked {
        match cost_of_proxy(&*one.protocol, commands) {
            Ok(ratio) => say!("{:<24}{ratio:.2}", one.name),
            Err(why) => say!("{:<24}not measured: {why}", one.name),
        }
    }
    final_code(EXIT_OK).into()
}

/// Returns the ratio of the median latency with the proxy to that without it, from two interleaved clusters.
fn cost_of_proxy(protocol: &dyn Protocol, commands: u64) -> anyhow::Result<f64> {
    let with = Temporary::folder()?;
    let without = Temporary::folder()?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let clusters = [
            launch(protocol, with.path(), (&PROXY, 1.0)).await?,
            launch(protocol, without.path(), (&PROXY, 0.0)).await?,
        ];
        let mut times = [Vec::new(), Vec::new()];
        for id in 0..commands {
            for (cluster, times) in clusters.iter().zip(&mut times) {
                let sent = Instant::now();
                submit_and_wait(&**cluster, Command::new(CommandId(id), &PAYLOAD)).await?;
                times.push(sent.elapsed().as_secs_f64());
            }
        }
        for cluster in clusters {
            cluster.stop().await;
        }
        let [with, without] = times.map(|mut times| median(&mut times).unwrap_or_default());
        Ok(with / without)
    })
}
