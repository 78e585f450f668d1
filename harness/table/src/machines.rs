//! The note on the simulated machines that accompanies a table in virtual time.

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{CardRate, Deployment, StorageConfig};
use consensus_bench_data::topology;

use crate::{election_time_out, quantity};

const UNSHARED_LINKS_NOTE: &str = "Links do not share bandwidth, and client traffic uses none. This favours large clusters and \
                         protocols whose clients send to every replica; `[scenario.deployment]` gives each replica one network card";

/// Describes a row's deployment, and warns if links without a shared network card are unrealistically fast.
pub(crate) fn machines_note(row: &ScenarioResult) -> Option<String> {
    let has_card = row.scenario.deployment.as_ref().is_some_and(|deployment| deployment.card().is_some());
    let has_limit =
        |name: &&str| topology::resolve(name).is_ok_and(|known| known.bandwidth_bytes_per_s.is_some());
    let warning = (!has_card && row.scenario.work.topologies().iter().any(has_limit))
        .then(|| UNSHARED_LINKS_NOTE.to_string());
    // State the timeouts, because they may have been raised to allow for the network card's backlog.
    let is_stated = has_card && row.scenario.timing.is_some() && row.scenario.work.event_load().is_none();
    let time_outs =
        election_time_out(row).filter(|_| is_stated).map(|span| format!("Election time-outs are {span}"));
    row.scenario
        .deployment
        .iter()
        .map(|deployment| format!("Each replica has {}", describe_machine(deployment)))
        .chain(time_outs)
        .chain(not_modelled_note(row))
        .chain(warning)
        .reduce(|one, other| format!("{one}. {other}"))
}

/// Names the parts of a real deployment that would change this row's rates, but are not simulated.
fn not_modelled_note(row: &ScenarioResult) -> Option<String> {
    row.scenario.deployment.as_ref()?;
    let disk = (row.scenario.storage == StorageConfig::Wal).then_some("the bandwidth of disks");
    let has_reads = row.settings.get("read_percent").is_some_and(|&percent| percent > 0.0);
    let reads =
        has_reads.then_some("reads that a follower answers alone, so more replicas serve no more reads");
    let missing: Vec<_> = disk.into_iter().chain(reads).collect();
    (!missing.is_empty()).then(|| format!("Not modelled: {}", missing.join("; ")))
}

/// Describes the cores and the network card of a deployment's machines, and the regions of its clients.
pub fn describe_machine(deployment: &Deployment) -> String {
    let rate = |bytes_per_s: f64| quantity::in_unit(bytes_per_s, "bytes") + "/s";
    let card = match deployment.card() {
        None => "an unlimited network card".into(),
        Some(card) if card.incoming == CardRate::UNLIMITED => {
            format!("a network card of {} out", rate(card.outgoing))
        }
        Some(card) if card.outgoing == CardRate::UNLIMITED => {
            format!("a network card of {} in", rate(card.incoming))
        }
        Some(card) if card.incoming == card.outgoing => {
            format!("a network card of {} each way", rate(card.outgoing))
        }
        Some(card) => format!("a network card of {} in and {} out", rate(card.incoming), rate(card.outgoing)),
    };
    let clients = match &deployment.client_regions[..] {
        [] => String::new(),
        regions => format!("; clients are in {}", regions.join(", ")),
    };
    format!("{} and {card}{clients}", quantity::counted(deployment.cores, "core"))
}
