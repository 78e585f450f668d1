//! The scenarios of the simulated machines, with the calibrated costs of one protocol.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use consensus_bench_data::files::write_atomically;
use serde_json::Value;

use crate::cargo::cargo;

const SCENARIOS: &str = include_str!("../simulated.toml");
/// The text that precedes the error of the costs in a scenario's description.
pub const FIT: &str = "median error of the costs: ";

/// Calibrates a protocol on this machine, and writes the scenarios with its costs. Returns their file.
pub fn scenarios_for(protocol: &str, data: &Path) -> Result<PathBuf> {
    let costs = data.join("costs.json");
    let file = data.join(format!("simulated-{protocol}.toml"));
    let mut calibrate = cargo();
    calibrate.args(["consensus-bench", "calibrate", "--protocol", protocol, "--output"]).arg(&costs);
    ensure!(
        calibrate.stdout(Stdio::null()).status()?.success(),
        "calibrating {protocol} failed; see its error above"
    );
    let text = std::fs::read(&costs).context(costs.display().to_string())?;
    write_atomically(&file, with_costs(&serde_json::from_slice(&text)?, protocol)?.as_bytes())?;
    Ok(file)
}

fn with_costs(calibration: &Value, protocol: &str) -> Result<String> {
    let mut all = calibration["protocols"].as_array().into_iter().flatten();
    let own = all
        .find(|one| one["protocol"] == protocol)
        .context(format!("the calibration has no CPU costs for {protocol}"))?;
    let error = 100.0 * own["fit_error_median"].as_f64().unwrap_or(f64::NAN);
    let mark = if own["disturbed"][0].is_string() { ", doubtful" } else { "" };
    let costs = own["costs"].as_object().into_iter().flatten();
    let costs: Vec<_> =
        costs.map(|(name, ns)| format!("{name} = {:.2}", ns.as_f64().unwrap_or(0.0))).collect();
    Ok(SCENARIOS
        .replace("FIT", &format!("{error:.0} %{mark}"))
        .replace("\"COSTS\"", &format!("{{ {} }}", costs.join(", "))))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_scenarios_get_the_costs_of_their_protocol_and_their_error() {
        let calibration = json!({ "protocols": [
            { "protocol": "calm", "costs": { "message_ns": 12.5 }, "fit_error_median": 0.04 },
            { "protocol": "noisy", "costs": {}, "fit_error_median": 0.3, "disturbed": ["other programs ran"] },
        ] });
        let [calm, noisy] = ["calm", "noisy"].map(|name| with_costs(&calibration, name).unwrap());
        assert_eq!(calm.matches("costs = { message_ns = 12.50 }").count(), 1, "{calm}");
        assert!(
            calm.contains(&format!("{FIT}4 %\"")) && noisy.contains(&format!("{FIT}30 %, doubtful\"")),
            "{noisy}"
        );
    }
}
