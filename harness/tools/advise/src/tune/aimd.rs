//! Additive increase, multiplicative decrease (Chiu and Jain, *Analysis of the Increase and Decrease Algorithms for
//! Congestion Avoidance*, 1989): the rule by which TCP finds a sustainable rate, applied to a tunable.

use protocol_core::Tunable;

/// The factor applied when the latency target is missed. It is CUBIC's (RFC 9438), which loses less than halving does.
const DECREASE_FACTOR: f64 = 0.7;
/// The approximate number of increases from the start to the highest value.
const INCREASE_STEPS: f64 = 64.0;
/// The factor within which settled values lie: one decrease, plus the increases before the next.
const SETTLED_BAND: f64 = 1.0 / DECREASE_FACTOR * 1.25;

/// The controller of one tunable.
#[derive(Clone, Debug)]
pub struct Aimd {
    value: f64,
    step: f64,
    low: f64,
    high: f64,
}

impl Aimd {
    /// Creates a controller that begins at `start`. Its value stays within the tunable's range and at most `most`.
    pub fn new(tunable: &Tunable, start: f64, max_value: f64) -> Aimd {
        let low = tunable.range.0;
        let high = tunable.range.1.min(max_value);
        let step = ((high - start) / INCREASE_STEPS).max(1.0);
        Aimd { value: start.clamp(low, high), step, low, high }
    }

    /// Returns the current value.
    pub fn value(&self) -> f64 {
        self.value
    }

    /// Returns the value for the next interval: higher if the latency target was met, and lower otherwise.
    pub fn update(&mut self, held: bool) -> f64 {
        let next = if held { self.value + self.step } else { self.value * DECREASE_FACTOR };
        self.value = next.clamp(self.low, self.high).round();
        self.value
    }
}

/// Returns whether the values have settled: those of the last third lie within the factor `SETTLED_BAND`.
pub fn has_settled(values: &[f64]) -> bool {
    let last = &values[values.len() - values.len() / 3..];
    let (low, high) =
        last.iter().fold((f64::INFINITY, 0.0_f64), |(low, high), &value| (low.min(value), high.max(value)));
    !last.is_empty() && high <= low * SETTLED_BAND
}

#[cfg(test)]
mod tests {
    use protocol_core::Role;

    use super::*;

    const TUNABLE: Tunable =
        Tunable::logarithmic("window_messages", (1.0, 10_000.0), 8.0).role(Role::Window).live();

    #[test]
    fn controller_settles_near_the_limit_from_any_start() {
        for (holds_up_to, start) in [(300.0, 8.0), (300.0, 640.0), (40.0, 8.0), (620.0, 1.0)] {
            let mut controller = Aimd::new(&TUNABLE, start, 640.0);
            let values: Vec<f64> = (0..120)
                .map(|_| {
                    let value = controller.value();
                    controller.update(value <= holds_up_to);
                    value
                })
                .collect();
            assert!(has_settled(&values), "{holds_up_to}: {values:?}");
            let last = &values[80..];
            assert!(last.iter().all(|&value| value <= holds_up_to + controller.step), "{last:?}");
            assert!(last.iter().any(|&value| value >= 0.7 * holds_up_to), "{last:?}");
        }
    }

    #[test]
    fn controller_stays_within_its_bounds() {
        let mut controller = Aimd::new(&TUNABLE, 20_000.0, 64.0);
        assert_eq!((controller.value(), controller.update(true)), (64.0, 64.0));
        assert_eq!((0..60).map(|_| controller.update(false)).last(), Some(1.0));
    }

    #[test]
    fn climbing_or_jumping_values_have_not_settled() {
        assert!(!has_settled(&[]) && !has_settled(&[5.0]));
        assert!(has_settled(&[1.0, 90.0, 4.0, 40.0, 42.0, 38.0]));
        let climbing: Vec<f64> = (1..=30).map(|step| f64::from(step * step)).collect();
        assert!(!has_settled(&climbing));
        assert!(!has_settled(&[50.0, 50.0, 50.0, 50.0, 10.0, 50.0]));
    }
}
