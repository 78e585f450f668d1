//! Maps values to positions in a chart: scales, their ranges, and round tick values.

use consensus_bench_table::quantity;

use super::chart::{Axis, Scale};

/// The approximate number of ticks on an axis.
const TARGET_TICK_COUNT: f64 = 5.0;

/// An axis with its range of values, mapped to a range of the picture's coordinates.
#[derive(Clone, Debug)]
pub(crate) struct Ruler {
    scale: Scale,
    unit: String,
    categories: Vec<String>,
    /// The range of values, as logarithms on a logarithmic scale.
    low: f64,
    high: f64,
    /// The range in the picture's coordinates.
    from: f64,
    to: f64,
}

/// A labelled position on an axis.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tick {
    /// The position in the picture.
    pub at: f64,
    /// The label.
    pub label: String,
}

impl Ruler {
    /// Lays out an axis that covers all `values` between the coordinates `from` and `to`. Without values, its range is
    /// 0 to 1.
    pub(crate) fn lay(axis: &Axis, values: impl IntoIterator<Item = f64>, from: f64, to: f64) -> Ruler {
        let of = |value: f64| apply_scale(axis.scale, value);
        let finite = values.into_iter().map(of).filter(|value| value.is_finite());
        let (mut low, mut high) = finite
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), value| (low.min(value), high.max(value)));
        if low > high {
            low = 0.0;
            high = 1.0;
        }
        match axis.scale {
            Scale::Linear => {
                low = low.min(0.0);
                // Leave a little room above the highest mark.
                high += (high - low) * 0.06;
            }
            Scale::Log => (low, high) = (low - 0.08, high + 0.08),
            Scale::Tail => low = 0.0,
            Scale::Categories => {
                low = -0.5;
                high = axis.categories.len().max(1) as f64 - 0.5;
            }
        }
        if high - low < 1e-9 {
            high = low + 1.0;
        }
        Ruler {
            scale: axis.scale,
            unit: axis.unit.clone(),
            categories: axis.categories.clone(),
            low,
            high,
            from,
            to,
        }
    }

    /// Returns the position of a value in the picture, clamped to the ends of the axis.
    pub(crate) fn at(&self, value: f64) -> f64 {
        let share = (apply_scale(self.scale, value) - self.low) / (self.high - self.low);
        // The logarithm of 0 is below the lower end.
        let share = if share.is_nan() { 0.0 } else { share.clamp(0.0, 1.0) };
        self.from + share * (self.to - self.from)
    }

    /// Returns the ticks of the axis.
    pub(crate) fn ticks(&self) -> Vec<Tick> {
        let values = match self.scale {
            Scale::Linear => linear_ticks(self.low, self.high),
            Scale::Log => log_ticks(self.low, self.high),
            Scale::Tail => tail_ticks(self.high),
            Scale::Categories => (0..self.categories.len()).map(|index| index as f64).collect(),
        };
        values.into_iter().map(|value| Tick { at: self.at(value), label: self.label(value) }).collect()
    }

    fn label(&self, value: f64) -> String {
        match self.scale {
            Scale::Tail => percentile(value),
            Scale::Categories => self.categories.get(value as usize).cloned().unwrap_or_default(),
            Scale::Linear | Scale::Log => tick_label(value, &self.unit),
        }
    }
}

/// Transforms a value by the scale: logarithmic scales take its logarithm.
fn apply_scale(scale: Scale, value: f64) -> f64 {
    match scale {
        Scale::Linear | Scale::Categories => value,
        Scale::Log | Scale::Tail => value.log10(),
    }
}

/// Returns ticks at multiples of 1, 2 or 5 times a power of ten.
fn linear_ticks(low: f64, high: f64) -> Vec<f64> {
    let rough = (high - low) / TARGET_TICK_COUNT;
    let power = 10f64.powf(rough.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * power).into_iter().find(|step| *step >= rough);
    let step = step.unwrap_or(power * 10.0);
    let first = (low / step).ceil() as i64;
    let last = (high / step).floor() as i64;
    (first..=last).map(|index| index as f64 * step).collect()
}

/// Returns ticks at powers of ten, with values in between if the range has few decades. `low` and `high` are
/// logarithms.
fn log_ticks(low: f64, high: f64) -> Vec<f64> {
    let decades = high - low;
    let factors: &[f64] = match decades {
        few if few < 1.2 => &[1.0, 1.5, 2.0, 3.0, 5.0, 7.0],
        some if some < 2.6 => &[1.0, 2.0, 5.0],
        _ => &[1.0],
    };
    // Skip powers if the axis would have too many labels.
    let step = (decades / 7.0).ceil().max(1.0) as usize;
    let powers = (low.floor() as i32..=high.ceil() as i32).step_by(step);
    powers
        .flat_map(|power| factors.iter().map(move |factor| factor * 10f64.powi(power)))
        .filter(|value| (low..=high).contains(&value.log10()))
        .collect()
}

/// Returns ticks at the median and at 90 %, 99 % and so on, up to the logarithm `high`.
fn tail_ticks(high: f64) -> Vec<f64> {
    let nines = (1..=high.floor() as i32).map(|nines| 10f64.powi(nines));
    [2.0].into_iter().filter(|median: &f64| median.log10() <= high).chain(nines).collect()
}

/// Formats a position on the tail axis as a percentile, such as `99.9 %`.
pub(crate) fn percentile(tail: f64) -> String {
    let below = 100.0 - 100.0 / tail;
    let nines = tail.log10().round() as usize;
    let decimals = nines.saturating_sub(2);
    if tail <= 1.0 { "0 %".into() } else { format!("{below:.decimals$} %") }
}

/// Formats a round value with its unit and without trailing zeros, such as `10 µs` or `2.5k/s`.
pub(crate) fn tick_label(value: f64, unit: &str) -> String {
    let label = match unit {
        "s" => format!("{value:.3} s"),
        "share" => format!("{:.1} %", value * 100.0),
        "" | "1" if value.abs() < 0.995 => format!("{value:.4}"),
        _ => quantity::in_unit(value, unit),
    };
    trim_trailing_zeros(&label)
}

/// Removes the trailing zeros after a number's decimal point.
fn trim_trailing_zeros(text: &str) -> String {
    let end = text.find(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | '-')).unwrap_or(text.len());
    let (number, rest) = text.split_at(end);
    if !number.contains('.') {
        return text.into();
    }
    format!("{}{rest}", number.trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn labels(axis: &Axis, values: &[f64]) -> Vec<String> {
        Ruler::lay(axis, values.iter().copied(), 0.0, 100.0)
            .ticks()
            .into_iter()
            .map(|tick| tick.label)
            .collect()
    }

    #[test]
    fn ticks_are_round_and_short() {
        let linear = |unit: &str| Axis::of("", unit, Scale::Linear);
        let log = |unit: &str| Axis::of("", unit, Scale::Log);
        assert_eq!(labels(&linear("1/s"), &[0.0, 11_000.0]), ["0/s", "5k/s", "10k/s"]);
        assert_eq!(labels(&linear("s"), &[-0.3, 1.3]), ["0 s", "0.5 s", "1 s"]);
        assert_eq!(labels(&linear("share"), &[0.8]), ["0 %", "20 %", "40 %", "60 %", "80 %"]);
        assert_eq!(labels(&log("ns"), &[2e4, 3e8]), ["100 µs", "1 ms", "10 ms", "100 ms"]);
        assert_eq!(labels(&log("ns"), &[2.1e4, 9e4]), ["20 µs", "30 µs", "50 µs", "70 µs", "100 µs"]);
        let tail = Axis::of("", "", Scale::Tail);
        assert_eq!(labels(&tail, &[1.0, 20_000.0]), ["50 %", "90 %", "99 %", "99.9 %", "99.99 %"]);
        let names = Axis::named("", vec!["a".into(), "b".into()]);
        assert_eq!(labels(&names, &[]), ["a", "b"]);
    }

    proptest! {
        #[test]
        fn marks_and_ticks_stay_within_the_axis(
            values in proptest::collection::vec(any::<f64>(), 0..9),
            scale in prop::sample::select(vec![Scale::Linear, Scale::Log, Scale::Tail, Scale::Categories]),
        ) {
            let axis = Axis { categories: vec!["one".into()], ..Axis::of("", "ns", scale) };
            let held = values.iter().copied().filter(|value| value.abs() < 1e300);
            let ruler = Ruler::lay(&axis, held, 10.0, 90.0);
            for value in values {
                prop_assert!((10.0..=90.0).contains(&ruler.at(value)));
            }
            let ticks = ruler.ticks();
            prop_assert!(ticks.len() <= 330 && ticks.iter().all(|tick| (10.0..=90.0).contains(&tick.at)));
        }
    }
}
