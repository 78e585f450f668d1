//! The time of hooks. Only that of `sleep` is known before they run.

use consensus_bench_data::scenario::Hooks;

/// The time of the hooks around one row, in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct HookTime {
    /// The time for which they sleep.
    pub known_s: f64,
    /// The further time that their other commands may take before they are killed.
    pub most_unknown_s: f64,
}

impl HookTime {
    /// Returns the time of all `pre` and `post` commands.
    pub fn of(hooks: &Hooks) -> HookTime {
        let mut time = HookTime::default();
        for hook in hooks.pre.iter().chain(&hooks.post) {
            let commands = hook.split([';', '\n']).flat_map(|line| line.split("&&"));
            let sleeps: Vec<_> = commands.filter(|one| !one.trim().is_empty()).map(sleep_s).collect();
            let known_s = sleeps.iter().flatten().sum::<f64>().min(hooks.timeout_s);
            time.known_s += known_s;
            if sleeps.contains(&None) {
                time.most_unknown_s += hooks.timeout_s - known_s;
            }
        }
        time
    }
}

/// Returns the seconds of a command such as `sleep 5`, or `None` for any other command.
fn sleep_s(command: &str) -> Option<f64> {
    let time = command.trim().strip_prefix("sleep ")?.trim();
    let (number, unit_s) =
        time.strip_suffix('m').map_or((time.trim_end_matches('s'), 1.0), |number| (number, 60.0));
    Some(number.parse::<f64>().ok().filter(|number| *number >= 0.0)? * unit_s)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sleeping_is_known_and_the_rest_is_limited_by_the_timeout() {
        for (hook, known_s, most_unknown_s) in [
            ("sleep 5", 5.0, 0.0),
            ("sync && sleep 1.5s; sleep 2", 3.5, 56.5),
            ("sleep 10m", 60.0, 0.0),
            ("sleep 600 &", 0.0, 60.0),
        ] {
            let hooks = Hooks { post: vec![hook.into()], ..Hooks::default() };
            assert_eq!(HookTime::of(&hooks), HookTime { known_s, most_unknown_s }, "{hook}");
        }
    }
}
