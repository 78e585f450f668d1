//! Finds the line numbers of events in a scenario file. The parser loses line numbers inside a table that is tagged
//! with `kind`, so this module looks them up separately.

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Error, ValueDeserializer};

use super::{Event, SourceLine, Work};
use crate::scenario::Scenario;
use crate::text::Lines;

/// The lists `fault` and `event` of all scenarios of a file.
pub(super) struct EventLines<'a> {
    lines: Lines,
    scenarios: Vec<Spanned<DeValue<'a>>>,
}

impl<'a> EventLines<'a> {
    /// Parses `text`. If it is not valid TOML, the result has no events.
    pub(super) fn parse(text: &'a str) -> Self {
        let file = DeTable::parse(text).map(Spanned::into_inner).unwrap_or_default();
        let scenarios = file.get("scenario").and_then(|all| all.get_ref().as_array());
        EventLines { lines: Lines::of(text), scenarios: scenarios.into_iter().flatten().cloned().collect() }
    }

    /// Returns the parse error of the first invalid event, with its position in the text.
    pub(super) fn first_error(&self) -> Option<Error> {
        let lists = (0..self.scenarios.len())
            .flat_map(|scenario| ["fault", "event"].map(|key| self.list(scenario, key)));
        lists.flatten().find_map(|event| Event::deserialize(ValueDeserializer::from(event.clone())).err())
    }

    /// Stores line numbers in the timeline and the deployment of the scenario with the given index.
    pub(super) fn assign_lines(&self, index: usize, scenario: &mut Scenario) {
        if let (Some(deployment), Some(table)) = (&mut scenario.deployment, self.scenarios.get(index)) {
            let regions =
                table.get_ref().get("deployment").and_then(|one| one.get_ref().get("client_regions"));
            deployment.line = SourceLine(regions.map(|written| self.lines.number_at(written.span().start)));
        }
        let Work::Events { timeline, .. } = &mut scenario.work else { return };
        for (event, written) in timeline.iter_mut().zip(self.list(index, "event")) {
            event.line = SourceLine(Some(self.lines.number_at(written.span().start)));
        }
    }

    fn list(&self, scenario: usize, key: &str) -> &[Spanned<DeValue<'a>>] {
        let measure = self.scenarios.get(scenario).and_then(|scenario| scenario.get_ref().get("measure"));
        measure
            .and_then(|measure| measure.get_ref().get(key)?.get_ref().as_array())
            .map_or(&[], |list| &list[..])
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenarios;

    const HEAD: &str =
        "[[scenario]]\nname = 'a'\nstorage = 'wal'\n[scenario.measure]\nkind = 'fault_tolerance'\n";
    const PAUSE: &str = "[[scenario.measure.event]]\nkind = 'pause'\ntarget = 'leader'\n";

    fn error_of(text: &str) -> String {
        Scenarios::parse("s.toml", text).unwrap_err().to_string()
    }

    #[test]
    fn invalid_event_is_reported_with_its_line_and_a_fix() {
        let second = |keys: &str| format!("{HEAD}{PAUSE}[[scenario.measure.event]]\n{keys}");
        let slow = |key: &str| second(&format!("kind = 'disk_slow'\ntarget = 'leader'\n{key}"));
        for (text, line, ending) in [
            (slow("delay_ms = 5"), "line 12 (`delay_ms = 5`)", "; write `extra_delay_ms` instead"),
            (slow("at_ms = 5"), "line 12 ", "; write `at_s` instead"),
            (slow("jitter_ms = 5"), "line 12 ", "`jump_ms`"),
            (slow("after_s = 5"), "line 12 ", "; it belongs in `[scenario.measure]`"),
            (slow("for_s = '5'"), "line 12 ", "write `for_s = 5`"),
            (slow("for_s = 0"), "line 9: event 2 (disk_slow_leader): for_s = 0", "0.05 to 3600"),
            (second("kind = 'nap'"), "line 10 (`kind = 'nap'`): kind: unknown variant", "faults.md lists all"),
            (second("target = 'leader'"), "line 9 ", "missing field `kind`"),
            (format!("{HEAD}fault = [\n{{ kind = 'cut', target = 'boss' }}]"), "line 7 ", "`majority`"),
            (second("kind = 'cut'\nlink = [0, 3]"), "line 9: event 2 (cut_link_0_3): link = 3 with 3 replicas", "`follower_1`"),
            (second("kind = 'cut'\nreplica = 'follower_3'"), "line 9: ", "`follower_1`"),
            (second("kind = 'cut'\nreplica = 'follower_0'"), "line 11 ", "`follower_2` and so on"),
            (second("kind = 'cut'\ntarget = 'follower_2'"), "line 11 ", "write `replica = \"follower_2\"` instead, in a `[[scenario.measure.event]]`"),
            (second("kind = 'cut'\ntarget = 1"), "line 11 ", "write `replica = 1` instead, in a `[[scenario.measure.event]]`"),
            (second("kind = 'cut'\ntarget = 'followers'"), "line 11 ", "write `follower` instead"),
            (second("kind = 'cut'\nreplica = -1"), "line 11 ", "`follower_2` and so on"),
            (second("kind = 'cut'\nlink = [0, 1, 2]"), "line 11 ", "write one event for each link"),
            (second("kind = 'cut'\nlink = [1, 1]"), "line 9: ", "two different replicas"),
            (second("kind = 'cut'\nlink = [1, 'leader']"), "line 9: ", "may be the same replica"),
            (second("kind = 'crash'\nlink = [0, 1]"), "line 9: ", "apply to a link"),
            (second("kind = 'cut'\nreplica = 1\ntarget = 'leader'"), "line 9: ", "`replica` and `link`"),
            (format!("{HEAD}fault = [{{ kind = 'cut', replica = 1 }}]"), "fault 1 ", "`[[scenario.measure.event]]`"),
            (
                "[[scenario]]\nname = 'a'\nmeasure.kind = 'exact'\n[scenario.deployment]\nclient_regions = ['mars']".into(),
                "line 5: `lan` has no region `mars`",
                "available: lan",
            ),
            (format!("{HEAD}target = 'leader'"), "line 6 ", "; it belongs in `[[scenario.measure.event]]`"),
            (
                format!(
                    "{HEAD}event = [{{ kind = 'remove_leader', at_s = 1 }},\n{{ kind = 'remove_leader' }}]"
                ),
                "line 6: ",
                "no quorum",
            ),
        ] {
            let error = error_of(&text);
            assert!(error.contains(line) && error.trim_end().ends_with(ending), "{error}");
        }
    }

    #[test]
    fn suggested_fix_for_a_misplaced_event_parses() {
        let misplaced = format!("{HEAD}{}", PAUSE.replace("scenario.measure.event", "scenario.event"));
        let error = error_of(&misplaced);
        assert!(
            error.contains("line 6 ") && error.ends_with("; write `[[scenario.measure.event]]`"),
            "{error}"
        );
        Scenarios::parse("s.toml", &format!("{HEAD}{PAUSE}")).unwrap();
    }
}
