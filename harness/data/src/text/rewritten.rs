//! Suggests how to write a value of a TOML file that has the wrong form, such as `"2s"` for a number of milliseconds.

use super::typed::{typed_number, typed_switch};

/// The names that serde gives the types of numbers.
pub(super) const NUMBER_TYPES: [&str; 5] = ["usize", "u64", "u32", "u16", "f64"];

/// Returns the assignment at `offset` as it must be written. `expected` is the type that its key has, or `None` if the text
/// is no TOML at all.
pub(super) fn rewritten(text: &str, offset: usize, expected: Option<&str>) -> Option<String> {
    let (key, written) = assignment_at(text, offset)?;
    let bare = written.trim_matches(['"', '\'']);
    let number = typed_number(key, bare).filter(|number| number.is_finite());
    let value = match expected {
        // A list of numbers has a plural or a unit in its name, and a list of tables has neither.
        Some("a sequence") if written.parse::<f64>().is_ok() && (key.ends_with('s') || key.contains('_')) => {
            format!("[{written}]")
        }
        Some("a boolean") => typed_switch(bare)?.to_string(),
        Some("f64") => number?.to_string(),
        Some(count) if NUMBER_TYPES.contains(&count) => {
            number.filter(|number| number.fract() == 0.0)?.to_string()
        }
        Some(_) => return None,
        None => match number {
            Some(number) => number.to_string(),
            None => typed_switch(bare)?.to_string(),
        },
    };
    (value != written).then(|| format!("write `{key} = {value}`"))
}

/// Returns the key and the value of the assignment that covers `offset`. An inline table has several in one line.
fn assignment_at(text: &str, offset: usize) -> Option<(&str, &str)> {
    let line_start = text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
    let line = text[line_start..].split(['\n', '#']).next()?;
    let is_in_key = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let key_start = |equals: usize| line[..equals].trim_end().trim_end_matches(is_in_key).len();
    let signs: Vec<usize> = line.match_indices('=').map(|(equals, _)| equals).collect();
    let own = signs.partition_point(|&equals| line_start + key_start(equals) <= offset).checked_sub(1)?;
    let end = signs.get(own + 1).map_or(line.len(), |&next| key_start(next));
    let value = line.get(signs[own] + 1..end)?.split('}').next()?.trim().trim_end_matches(',');
    Some((line[key_start(signs[own])..signs[own]].trim(), value.trim_end()))
}

#[cfg(test)]
mod tests {
    use crate::scenario::Scenarios;

    #[test]
    fn the_message_shows_the_line_to_write() {
        for (written, remedy) in [
            ("timeout_ms = '2s'", "timeout_ms = 2000"),
            ("timeout_ms = 2s # patient", "timeout_ms = 2000"),
            ("payload_bytes = '4KiB'", "payload_bytes = 4096"),
            ("max_in_flight = 1e5", "max_in_flight = 100000"),
            ("max_in_flight = 10,000", "max_in_flight = 10000"),
            ("network = { delay_ms = 1, loss = '5%', jitter_ms = 1 }", "loss = 0.05"),
            ("network = { delay_ms = 500us, loss = 0.1 }", "delay_ms = 0.5"),
            ("measure = { kind = 'exact', clients = 8, commits = 100 }", "clients = [8]"),
            ("measure = { kind = 'exact', commits = '10k' }", "commits = 10000"),
            ("measure = { kind = 'exact', recovery = 0 }", "recovery = false"),
            ("measure = { kind = 'exact', recovery = False }", "recovery = false"),
            ("[[scenario.phase]]\nkind = 'steady'\nduration_s = '500ms'", "duration_s = 0.5"),
        ] {
            let file = format!("[[scenario]]\nname = 'a'\n{written}");
            let error = Scenarios::parse("s.toml", &file).unwrap_err().to_string();
            assert!(error.ends_with(&format!("; write `{remedy}`")), "{error}");
        }
    }
}
