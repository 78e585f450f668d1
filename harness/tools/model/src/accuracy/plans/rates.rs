//! The highest rates: the search for one, and a stress phase with the recovery from it.

use consensus_bench_data::metric::*;
use consensus_bench_load::reference::{DELAY, SERVICE, WORK};

use super::phases::{self, phase};
use super::plan::Plan;
use super::resources::OF_RESOURCES;
use crate::accuracy::answer::value;
use crate::accuracy::experiment::Experiment;
use crate::accuracy::property::{PATIENT_TIMEOUT_MS, Property};
use crate::accuracy::site::System;

/// A search that ends at once, for experiments on the phases before it.
const NO_SEARCH: &str =
    "{ kind = \"throughput\", start_per_s = 50, highest_per_s = 60, probe_s = 0.1, confirm_s = 0.1 }";
const CONFIRM_S: f64 = 0.2;
/// The last run of a search lasts this many times as long as a confirming probe.
const ENDURANCE_FACTOR: f64 = 20.0;

pub(super) fn search(plan: &mut Plan) {
    let service_us = plan.parameters.get(SERVICE);
    let capacity_per_s = 1e6 / service_us;
    let rates = [SUSTAINABLE_PER_S, YOUNG_SUSTAINABLE_PER_S, MAXIMUM_PER_S, OPTIMAL_PER_S];
    let queueing = Experiment::new(plan.site, "capacity", search_below(capacity_per_s))
        .planting([(SERVICE, service_us)])
        .expecting(rates.map(|key| value(key, capacity_per_s)))
        .expecting([value(SUSTAINED_FOR_NS, ENDURANCE_FACTOR * CONFIRM_S * 1e9)]);
    plan.add(queueing);

    // A latency target that no rate meets says nothing about the maximum.
    let missing = Experiment::new(
        plan.site,
        "missed-target",
        search_below(capacity_per_s) + "target = { response_p99_ms = 1 }\n",
    )
    .planting([(SERVICE, service_us), (DELAY, 2_000.0)])
    .expecting([value(MAXIMUM_PER_S, capacity_per_s)]);
    plan.add(missing.slow());

    let work_us = plan.parameters.get(WORK);
    let working = Experiment::new(plan.site, "work-at-saturation", search_below(1e6 / work_us))
        .planting([(WORK, work_us)])
        .expecting([value(MAXIMUM_PER_S, 1e6 / work_us)])
        .slow();
    if plan.is(System::Program) {
        plan.add(working);
        plan.excuse("a search does not replay a program's probes", &[SATURATED_CPU_NS_PER_COMMIT]);
    } else {
        plan.add(working.expecting([value(SATURATED_CPU_NS_PER_COMMIT, work_us * 1e3)]));
    }

    plan.add_each(&[Property::Tail], |planted| phases::responses(planted, NO_SEARCH));
    plan.add(phases::work(plan, NO_SEARCH));
    plan.add(phases::counts(plan, NO_SEARCH));
    phases::excuse_phases(plan);
    plan.excuse("the same code samples it in the kind `resources`, where it has its answer", &OF_RESOURCES);
}

/// Returns the keys of a search that begins below a capacity.
fn search_below(capacity_per_s: f64) -> String {
    let start_per_s = (0.35 * capacity_per_s).round();
    let measure = format!(
        "{{ kind = \"throughput\", start_per_s = {start_per_s}, highest_per_s = 1e7, probe_s = {CONFIRM_S}, \
         confirm_s = {CONFIRM_S}, precision = 0.02 }}"
    );
    format!("replicas = 1\n{}", phases::steady(start_per_s, 0.0, 0.2, &measure))
}

pub(super) fn stress(plan: &mut Plan) {
    let service_us = plan.parameters.get(SERVICE);
    let capacity_per_s = 1e6 / service_us;
    let calm = phase("steady", capacity_per_s / 2.0, 0.4);
    let keys = format!("replicas = 1\ntimeout_ms = {PATIENT_TIMEOUT_MS}\n");

    // The target's success decides how far the answers may fall behind the requests before the rate counts as broken.
    let start_per_s = 0.86 * capacity_per_s;
    let step_per_s = 0.04 * capacity_per_s;
    let ramp = format!(
        "{{ kind = \"stress\", duration_s = 2, rate_per_s = {start_per_s}, \
         ramp = {{ increment_per_s = {step_per_s}, interval_s = 0.25 }} }}"
    );
    let breaking = format!("{keys}target = {{ success = 0.98 }}\nphase = [{calm}, {ramp}]\n");
    let breaking = Experiment::new(plan.site, "breaking-point", breaking)
        .planting([(SERVICE, service_us)])
        .expecting([value(BREAKING_POINT_PER_S, capacity_per_s)]);
    plan.add(breaking);

    // A second at twice the capacity leaves a second's work, of which half is done in each second at half the capacity.
    let overload = phase("stress", 2.0 * capacity_per_s, 1.0);
    let recovery = phase("recovery", capacity_per_s / 2.0, 3.0);
    // Recovery is a p99 within a tenth of the usual one, and a late wake-up of the machine must stay below that.
    let delay_us = plan.parameters.get(DELAY).max(50_000.0);
    let recovering =
        Experiment::new(plan.site, "recovery", format!("{keys}phase = [{calm}, {overload}, {recovery}]\n"))
            .planting([(SERVICE, service_us), (DELAY, delay_us)])
            .expecting([value(RECOVERY_NS, 2e9)]);
    plan.add(recovering);
}
