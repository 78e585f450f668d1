//! The requirement of each check, as text. The tables in `checks.md` are the only source, so that the documentation
//! and failure messages cannot differ.

const PAGE: &str = include_str!("checks.md");

/// Returns a check's requirement, or `None` if no check has this name.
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

    use protocol_core::{FaultModel, Order};

    use super::*;
    use crate::conformance::listed::{Options, of_adapter};

    fn check_names() -> BTreeSet<&'static str> {
        let suites = [
            (Order::Total, FaultModel::Crash, false),
            (Order::Total, FaultModel::Crash, true),
            (Order::Total, FaultModel::Byzantine, false),
            (Order::Reads, FaultModel::Crash, false),
            (Order::Set, FaultModel::Crash, false),
        ];
        let checks = suites.into_iter().flat_map(|(order, fault_model, leader_steps_down)| {
            of_adapter(order, fault_model, Options { leader_steps_down, ..Options::default() })
        });
        checks.map(|check| check.name).collect()
    }

    #[test]
    fn every_check_has_one_row_and_every_row_a_check() {
        let checks = check_names();
        for &check in &checks {
            let found = rows().filter(|&(name, _)| name == check).count();
            assert_eq!(found, 1, "rows of `{check}` in checks.md");
        }
        for (name, demand) in rows() {
            assert!(checks.contains(name), "checks.md has a row for `{name}`, which is in no suite");
            assert!(demand.ends_with('.'), "the demand of `{name}` is not a sentence");
        }
    }
}
