//! Interleaves the protocols of a comparison. Each has a cluster in its own process, and sends the same requests in
//! short blocks, in an order that is shuffled each round. Noise on the machine thus affects all protocols equally.
//!
//! A child performs a normal run, but waits before each block until it is told to continue. Its CPU time, memory and
//! allocations therefore include nothing of the other protocols. The only remaining interference is the heartbeats of
//! waiting clusters.
//!
//! A cluster with a backlog keeps its turn.

use std::convert::Infallible;
use std::path::Path;

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::Job;
use consensus_bench_run::job_process::JobProcess;
use consensus_bench_stats::Round;

/// Runs the jobs of one scenario interleaved. `keep` gets each row with the index of its job as soon as it has ended, while no
/// load runs. A child's failure is recorded in its row.
pub fn run_in_turns(
    jobs: &[(String, Job)],
    folder: &Path,
    progress: &Progress,
    mut keep: impl FnMut(usize, ScenarioResult),
) {
    let mut listed = Vec::new();
    let mut children = Vec::new();
    for (_, job) in jobs {
        let own = Progress::default();
        listed.push(own.listed_as(&job.id()));
        children.push(JobProcess::taking_turns(job, folder, own));
    }
    progress.step("starting all clusters");
    children.iter_mut().for_each(JobProcess::wait);
    let seed = jobs.first().map_or(0, |(_, job)| job.scenario.seed);
    for number in 0.. {
        let Ok(_) = Round { sides: jobs.len(), number, seed }.run(|index| {
            let child = &mut children[index];
            if child.is_running() {
                progress.step(&format!("{}, round {}", jobs[index].1.name, number + 1));
                child.start_turn();
                // The child also computes its result before the next child's turn.
                child.wait();
            }
            if let Some(row) = child.take_row() {
                keep(index, row);
            }
            Ok::<(), Infallible>(())
        });
        if !children.iter().any(JobProcess::is_running) {
            break;
        }
    }
}
