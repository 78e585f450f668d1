//! Explains why rates from other scenarios differ from the highest rate of a protocol's curve, by naming the difference
//! in method.

use consensus_bench_data::metric::{self, Part};
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::Number;
use consensus_bench_data::row::Row;
use consensus_bench_data::summary::{is_durable, young_rate};
use consensus_bench_table::{quantity, shows_numbers, young_rate_note};

use super::families::Family;
use crate::report::material::Material;

/// The factor within which two rates count as agreeing.
const AGREEMENT_FACTOR: f64 = 1.15;

/// Another way to measure the rate, with the reasons for a higher and for a lower result.
struct RateMethod {
    rate_of: fn(&Row, replicas: usize) -> Option<Number>,
    higher: &'static str,
    lower: &'static str,
}

const RATE_METHODS: [RateMethod; 2] = [
    RateMethod {
        rate_of: |result, replicas| {
            let is_sweep = matches!(result.plan.work, Work::Scalability(_));
            result.number(&metric::BEST_PER_S.at(Part::Size(replicas))).filter(|_| is_sweep)
        },
        higher: "it takes the best of several short closed loops, whose clients run on the cluster's thread",
        lower: "its closed loops have few requests in flight",
    },
    RateMethod {
        rate_of: |result, replicas| result.breaking_point().filter(|_| result.plan.replicas == replicas),
        higher: "a ramp goes on until it misses the target, even while its queue grows",
        lower: "a ramp ends at the first interval that misses the target, on a cluster that has served all earlier phases",
    },
];

/// Returns a sentence for each scenario and direction in which rates differ from the highest rates of these families.
pub fn disagreements(material: &Material, families: &[Family]) -> Vec<String> {
    let mut found: Vec<(&str, &str, Vec<String>)> = Vec::new();
    for method in &RATE_METHODS {
        for family in families {
            let results =
                || material.results().filter(|one| one.protocol == family.protocol && shows_numbers(one));
            let Some((curve, highest)) = results()
                .filter_map(|one| Some((one, young_rate(one)?)))
                .min_by_key(|(one, _)| is_durable(one))
            else {
                continue;
            };
            for result in results().filter(|one| are_comparable(one, curve)) {
                let Some(rate) = (method.rate_of)(result, curve.plan.replicas) else { continue };
                let Some(why) = disagreement_reason(method, &rate, &highest) else { continue };
                let ratio = format!(
                    "{} {}×",
                    family.protocol,
                    quantity::count(rate.metric.value / highest.metric.value)
                );
                let scenario = result.plan.name.as_str();
                match found.iter_mut().find(|(name, reason, _)| (*name, *reason) == (scenario, why)) {
                    Some((.., ratios)) => ratios.push(ratio),
                    None => found.push((scenario, why, vec![ratio])),
                }
            }
        }
    }
    let sentence = |(scenario, why, ratios): (&str, &str, Vec<String>)| {
        format!(
            "`{scenario}` differs from the highest rate of young clusters ({}): {why}.",
            ratios.join(", ")
        )
    };
    describe_lowered_rates(material, families).into_iter().chain(found.into_iter().map(sentence)).collect()
}

/// Returns a sentence on the families whose highest rate in memory is lower than the rate that young clusters reached.
pub(crate) fn describe_lowered_rates(material: &Material, families: &[Family]) -> Option<String> {
    let is_of_family =
        |row: &&Row| families.iter().any(|family| family.protocol == row.protocol) && !is_durable(row);
    Some(young_rate_note(material.results().filter(is_of_family))? + ".")
}

/// Returns whether two rows have the same network, storage and payload size, so that their rates are comparable.
fn are_comparable(a: &Row, b: &Row) -> bool {
    let (a, b) = (&a.plan, &b.plan);
    (&a.network, a.storage, a.payload_bytes) == (&b.network, b.storage, b.payload_bytes)
}

/// Returns the reason why two rates differ. Returns `None` if they agree, or if one is a bound that allows agreement.
fn disagreement_reason(method: &RateMethod, rate: &Number, highest: &Number) -> Option<&'static str> {
    let ratio = rate.metric.value / highest.metric.value;
    if ratio > AGREEMENT_FACTOR && highest.kind.is_value() {
        Some(method.higher)
    } else {
        (ratio < 1.0 / AGREEMENT_FACTOR && rate.kind.is_value()).then_some(method.lower)
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{Metric, NumberKind};

    use super::*;

    #[test]
    fn only_rates_that_are_known_to_differ_get_a_reason() {
        let rate = |value| Number::of(&Metric::measured(metric::BEST_PER_S, value, None, 5));
        let at_least = |value| {
            let mut number = rate(value);
            number.kind = NumberKind::AtLeast;
            number
        };
        let method = &RATE_METHODS[0];
        assert_eq!(disagreement_reason(method, &rate(110.0), &rate(100.0)), None);
        assert_eq!(disagreement_reason(method, &rate(130.0), &rate(100.0)), Some(method.higher));
        assert_eq!(disagreement_reason(method, &rate(70.0), &at_least(100.0)), Some(method.lower));
        assert_eq!(disagreement_reason(method, &rate(130.0), &at_least(100.0)), None);
        assert_eq!(disagreement_reason(method, &at_least(70.0), &rate(100.0)), None);
    }
}
