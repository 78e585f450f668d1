//! The one set of values that is planted in all systems.

use std::collections::BTreeMap;

use consensus_bench_load::reference::{
    AGEING, DELAY, FAILING, FLUSHES, KEPT, LOST, PAUSE, SERVICE, SILENCE, SILENCE_PERIOD, TAIL, TAIL_SHARE,
    UNANSWERED, WORK,
};
use protocol_core::Tunable;

use super::site::{Site, System};

/// The settings that can be planted, each with its default and the range in which the true answers are unambiguous. For
/// example, a tail near 1 % or 50 % of the commands would leave open whether a percentile falls into it.
const PLANTABLE: [(Tunable, f64, (f64, f64)); 14] = [
    (WORK, 50.0, (0.1, 2_000.0)),
    (DELAY, 5_000.0, (1.0, 200_000.0)),
    (TAIL, 100_000.0, (1.0, 500_000.0)),
    (TAIL_SHARE, 3.0, (2.0, 45.0)),
    (FAILING, 20.0, (2.0, 45.0)),
    (UNANSWERED, 20.0, (2.0, 45.0)),
    (SERVICE, 250.0, (200.0, 2_000.0)),
    (KEPT, 1_000.0, (32.0, 65_536.0)),
    (SILENCE, 200.0, (20.0, 3_000.0)),
    (SILENCE_PERIOD, 500.0, (0.0, 10_000.0)),
    (LOST, 400.0, (200.0, 3_000.0)),
    (PAUSE, 20.0, (2.0, 2_000.0)),
    (AGEING, 100.0, (20.0, 500.0)),
    (FLUSHES, 2.0, (1.0, 10.0)),
];

/// The planted values, in the units of their settings.
#[derive(Clone, Debug)]
pub(crate) struct Parameters(BTreeMap<&'static str, f64>);

impl Parameters {
    /// Creates the parameters with the values in `set` instead of the defaults. Fails if a value has no unambiguous
    /// true answer.
    pub(crate) fn new(set: &BTreeMap<String, f64>) -> Result<Parameters, String> {
        let mut parameters = Parameters(PLANTABLE.map(|(tunable, usual, _)| (tunable.name, usual)).into());
        for (name, &value) in set {
            let Some((tunable, _, (low, high))) = PLANTABLE.iter().find(|(tunable, ..)| tunable.name == name)
            else {
                let names = PLANTABLE.map(|(tunable, ..)| tunable.name).join(", ");
                return Err(format!("`{name}` can't be planted; available: {names}"));
            };
            if !(*low..=*high).contains(&value) {
                return Err(format!("{name} = {value} can't be checked: plant a value from {low} to {high}"));
            }
            tunable.check(value).map_err(|error| error.to_string())?;
            parameters.0.insert(tunable.name, value);
        }

        // Dependent defaults follow the values that were set, so that one setting is enough.
        let delay = parameters.get(DELAY);
        let silence = parameters.get(SILENCE);
        if !set.contains_key(TAIL.name) {
            parameters.raise(TAIL, 2.0 * delay);
        }
        if !set.contains_key(SILENCE_PERIOD.name) {
            parameters.raise(SILENCE_PERIOD, 2.5 * silence);
        }

        if parameters.get(TAIL) < delay {
            return Err(format!("{} is below {} = {delay}: plant a longer tail", TAIL.name, DELAY.name));
        }
        let period = parameters.get(SILENCE_PERIOD);
        let least = 1.25 * silence;
        if period != 0.0 && period < least {
            return Err(format!(
                "{} leaves no time for commits: plant at least {least}, or 0",
                SILENCE_PERIOD.name
            ));
        }
        Ok(parameters)
    }

    pub(super) fn get(&self, tunable: Tunable) -> f64 {
        self.0.get(tunable.name).copied().unwrap_or(tunable.default)
    }

    /// Returns the parameters for a site. A program and a server really do take some time and work beyond what is
    /// planted, so smaller values are raised until that is a small part of them.
    pub(super) fn at(&self, site: Site) -> Parameters {
        let (delay_us, work_us) = match site.system {
            _ if !site.is_real() => return self.clone(),
            System::Library => return self.clone(),
            // Its timers are up to 2 ms late, and each round crosses a pipe twice.
            System::Program => (50_000.0, 500.0),
            // Each request wakes four threads, and a virtual machine can be milliseconds late with each.
            System::Server => (60_000.0, 500.0),
        };

        let mut raised = self.clone();
        raised.raise(DELAY, delay_us);
        raised.raise(TAIL, 2.0 * delay_us);
        raised.raise(WORK, work_us);

        if site.system == System::Server {
            // A crash takes some milliseconds to be noticed.
            raised.raise(SILENCE, 500.0);
            if raised.get(SILENCE_PERIOD) > 0.0 {
                raised.raise(SILENCE_PERIOD, 1_250.0);
            }
        }
        raised
    }

    fn raise(&mut self, tunable: Tunable, least: f64) {
        self.0.insert(tunable.name, self.get(tunable).max(least));
    }
}
