//! Tests that the files of `benches/published`, with fewer seeds, reproduce the trends of the published results.

use consensus_bench_data::results::ScenarioResult;

use crate::place::Place;
use crate::plans::{rows, value};

const PLAIN: &str = "--set pre_vote_flag=0 --set check_quorum_flag=0";

#[test]
fn only_omni_paxos_survives_all_three_cases_of_partial_connectivity() {
    let shorter = include_str!("../../published/omni-paxos.toml").replace("for_s = 20", "for_s = 6");
    let place = Place::with("s.toml", shorter.replace("seeds = 10", "seeds = 3"));
    // The three cases are quorum loss, constrained election and chained, in this order.
    let outcomes = |arguments: &str| {
        let outcome = |row: &ScenarioResult| match value(row, "timeline_unavailability_ns") / 1e9 {
            ..0.1 => "goes on",
            0.1..5.0 => "recovers",
            _ => "stands still",
        };
        rows(&place, arguments).iter().map(outcome).collect::<Vec<_>>()
    };
    assert_eq!(outcomes("--protocol omnipaxos"), ["recovers", "recovers", "goes on"]);
    for raft in ["--protocol raft-rs", "--protocol openraft+pre_vote --set check_quorum_flag=1"] {
        assert_eq!(outcomes(raft), ["recovers", "stands still", "goes on"], "{raft}");
    }
    assert_eq!(outcomes(&format!("--protocol raft-rs {PLAIN}")), ["recovers", "stands still", "recovers"]);
    assert_eq!(outcomes(&format!("--protocol openraft {PLAIN} --scenario quorum_loss")), ["stands still"]);
}

#[test]
fn raft_elects_sooner_with_more_randomness_and_with_shorter_time_outs() {
    let place = Place::with(
        "s.toml",
        include_str!("../../published/raft-figure-16.toml").replace("seeds = 100", "seeds = 5"),
    );
    std::fs::write(
        place.path().join("broadcast-15ms.toml"),
        include_str!("../../published/broadcast-15ms.toml"),
    )
    .unwrap();
    let median_ms = |(range, ticks)| {
        let row = rows(
            &place,
            &format!("--protocol raft-rs {PLAIN} --scenario from_{range} --set heartbeat_ticks={ticks}"),
        )
        .remove(0);
        value(&row, "crash_leader_unavailability_ns") / 1e6
    };
    let medians =
        [("150_to_155", 75), ("150_to_200", 25), ("50_to_100", 12), ("25_to_50", 12)].map(median_ms);
    assert!(
        medians[0] > 2.0 * medians[1] && medians.is_sorted_by(|longer, shorter| longer > shorter),
        "{medians:?}"
    );
}

#[test]
fn a_leader_without_batches_is_the_bottleneck_that_paxi_predicts() {
    let place = Place::with("s.toml", include_str!("../../published/paxi.toml").replace(", 9, 25]", ", 9]"));
    let settings = "--set largest_proposal_commands=1 --set skip_bcast_commit_flag=1";
    let row = rows(&place, &format!("--protocol raft-rs --scenario own_cores {settings}")).remove(0);
    let cells = row.exact.unwrap().cells;
    assert_eq!(cells.len(), 4);
    for cell in cells {
        // The model's microseconds for each round: N messages come in, and two go out.
        let predicted = 1e6 / (cell.replicas as f64 * (12.5 + 0.816) + 2.0 * (0.5 + 0.816));
        let ratio = cell.metric("throughput_per_s").unwrap().value / predicted;
        assert!((0.95..1.05).contains(&ratio), "{} replicas: {ratio}", cell.replicas);
    }
}
