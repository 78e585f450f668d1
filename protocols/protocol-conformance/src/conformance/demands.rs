//! The requirement of each check, as text. The tables in `checks.md` are the only source, so that the reference page
//! and failure messages cannot differ.

const PAGE: &str = include_str!("checks.md");

/// Returns a check's requirement, or `None` if the check is in no suite, such as an adapter's own check.
pub(super) fn requirement(check: &str) -> Option<&'static str> {
    rows().find(|&(name, _)| name == check).map(|(_, demand)| demand)
}

/// Returns the name and the requirement of each check.
fn rows() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGE.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        let (_suite, demand) = rest.strip_suffix(" |")?.split_once(" | ")?;
        Some((name, demand))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Identifiers in the macros that have three or more words but are not checks.
    const NON_CHECK_NAMES: [&str; 6] = [
        "busy_leader_gives_way",
        "crash_tolerant_log",
        "cut_off_leader",
        "has_virtual_time",
        "is_tried_virtually",
        "leader_steps_down",
    ];

    /// Returns the names of the checks in the macros' source text, because a program cannot list the generated tests. A
    /// check's name has three or more words.
    fn check_names_in_macros() -> BTreeSet<&'static str> {
        let (_, macros) = include_str!("mod.rs").split_once("macro_rules!").unwrap();
        let code = macros.lines().filter(|line| !line.trim_start().starts_with("//"));
        code.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric() && letter != '_'))
            .filter(|name| name.split('_').count() >= 3 && !NON_CHECK_NAMES.contains(name))
            .collect()
    }

    #[test]
    fn every_check_has_one_row_and_every_row_a_check() {
        let checks = check_names_in_macros();
        for &check in &checks {
            let found = rows().filter(|&(name, _)| name == check).count();
            assert_eq!(found, 1, "rows of `{check}` in checks.md");
        }
        for (name, demand) in rows() {
            assert!(checks.contains(name), "checks.md has a row for `{name}`, which no macro runs");
            assert!(demand.ends_with('.'), "the demand of `{name}` is not a sentence");
        }
    }
}
