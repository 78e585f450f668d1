//! Tests that the memory of phases does not add up, and that admission knows what they need.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::place::Place;

fn place_with(phase: &str, count: usize) -> Place {
    let phases = format!("[[scenario.phase]]\nkind = 'steady'\nrate_per_s = 1000\n{phase}\n").repeat(count);
    Place::with("s.toml", format!("[[scenario]]\nname = 's'\n{phases}"))
}

#[test]
#[cfg(target_os = "linux")]
fn two_hundred_small_phases_need_less_than_300_mb() {
    let place = place_with("duration_s = 0.02", 200);
    // A post hook sees the peak of the program, which is its parent, after the row has been computed.
    let hooks = "[scenario.hooks]\npost = ['grep VmHWM /proc/$PPID/status > peak']\n";
    let file = place.path().join("s.toml");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + hooks).unwrap();

    let run = place.json("run -q --no-history --format json --file s.toml --protocol raft-rs");
    let row = &run["results"][0];
    let intervals =
        row["phases"].as_array().unwrap().iter().flat_map(|one| one["intervals"].as_array().unwrap());
    let sent: u64 = intervals.map(|interval| interval["sent"].as_u64().unwrap()).sum();
    let p50 = row["metrics"].as_array().unwrap().iter().find(|metric| metric["name"] == "response_ns_p50");
    assert_eq!(row["phases"].as_array().unwrap().len(), 200);
    assert_eq!(p50.unwrap()["n"], sent);

    let peak = std::fs::read_to_string(place.path().join("peak")).unwrap();
    let peak_kb: u64 = peak.split_whitespace().nth(1).unwrap().parse().unwrap();
    assert!(peak_kb < 300_000, "{peak}");
}

#[test]
fn admission_counts_the_intervals_of_a_phase() {
    // Each of the 500 intervals has four histograms with over 20,000 counters of 8 bytes.
    let place = place_with("duration_s = 500\nramp = { increment_per_s = 0, interval_s = 1 }", 1);
    let mut run =
        place.command("run --file s.toml --protocol raft-rs").stderr(Stdio::piped()).spawn().unwrap();
    let said = BufReader::new(run.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    run.kill().unwrap();
    run.wait().unwrap();

    let megabytes = said.split(" MB of memory").next().and_then(|before| before.rsplit(' ').next());
    let megabytes: f64 = megabytes.unwrap().parse().expect(&said);
    assert!((320.0..640.0).contains(&megabytes), "{said}");
}
