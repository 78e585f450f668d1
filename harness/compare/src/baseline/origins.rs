//! Names what differs between the settings, the builds and the machines of two sides, because any of it may explain a change.
//!
//! A different harness is named too, because its gain could be taken for the library's, or hide a loss. The
//! harness also chooses which requests of a scenario in virtual time count, so a change of such a count is
//! then inconclusive.

use std::collections::BTreeSet;

use crate::identity::{is_external, note_on_versions};
use crate::rows::{common_rows, describe_changes};
use consensus_bench_data::results::{RunResults, ScenarioResult};
use consensus_bench_store::NamedRuns;

/// The number of characters with which a commit is shown.
const SHORT_HASH_LEN: usize = 10;

/// Returns each property of a run's origin that the run records, with its name.
fn origin_of(run: &RunResults) -> [(&'static str, Option<String>); 6] {
    let machine = &run.manifest.machine;
    let build = run.build.as_ref();
    let short = |commit: &String| {
        commit.chars().take(SHORT_HASH_LEN).chain(commit.ends_with('+').then_some('+')).collect::<String>()
    };
    [
        ("commit", run.manifest.commit.as_ref().map(short)),
        ("compiler", Some(machine.rustc.clone())),
        ("profile", build.map(|build| build.profile.clone())),
        (
            "flags",
            build.map(|build| if build.flags.is_empty() { "none".into() } else { build.flags.clone() }),
        ),
        ("CPU", Some(format!("{} ({} cores)", machine.cpu_model, machine.cores))),
        ("kernel", Some(machine.kernel.clone())),
    ]
}

/// Returns whether two runs differ at most in their commit, as far as their programs are concerned.
pub(crate) fn are_built_alike(base: &RunResults, head: &RunResults) -> bool {
    base.build.is_some()
        && base.build == head.build
        && base.manifest.machine.rustc == head.manifest.machine.rustc
        && base.manifest.harness_version == head.manifest.harness_version
}

/// Returns a note on the settings and cargo features that differ between the rows of the sides.
fn note_on_rows([base, head]: [&NamedRuns; 2]) -> Option<String> {
    let mut pairs: Vec<_> =
        common_rows(base, head).into_iter().map(|(_, a, b)| (a.row.clone(), b.row)).collect();
    // Workloads are compared without a row in the base, but its program has the same features for all rows.
    if let (true, Some(a), Some(b)) = (pairs.is_empty(), base.rows().next(), head.rows().next()) {
        pairs.push((ScenarioResult { settings: b.row.settings.clone(), ..a.row.clone() }, b.row));
    }
    let mut changes: Vec<String> =
        pairs.iter().flat_map(|(base, head)| describe_changes(base, head)).collect();
    let mut seen = BTreeSet::new();
    changes.retain(|change| seen.insert(change.clone()));
    note_on_changes(&changes)
}

/// Returns the note on the settings or cargo features that differ between the sides, if there are any.
pub fn note_on_changes(changes: &[String]) -> Option<String> {
    let listed = changes.join("; ");
    (!changes.is_empty()).then(|| {
        format!("The sides are configured differently, so a change need not come from the code: {listed}.")
    })
}

/// Returns a note on each side whose rows have several origins, and one on what differs between the sides.
pub(crate) fn notes(sides: [&NamedRuns; 2]) -> Vec<String> {
    let origins = sides.map(|side| side.runs.iter().map(origin_of).collect::<Vec<_>>());
    let mut notes = Vec::from_iter(note_on_rows(sides));
    let implementations: BTreeSet<String> = common_rows(sides[0], sides[1])
        .into_iter()
        .filter(|(_, base, head)| is_external(head.row) || base.row.implementation != head.row.implementation)
        .map(|(_, base, head)| note_on_versions([&base.row.implementation, &head.row.implementation]))
        .collect();
    notes.extend(implementations);

    let mut differences = Vec::new();
    for (index, (what, _)) in origins[0].first().into_iter().flatten().enumerate() {
        let values = origins.each_ref().map(|side| {
            let mut values: Vec<_> = side.iter().filter_map(|origin| origin[index].1.as_deref()).collect();
            values.sort_unstable();
            values.dedup();
            values
        });
        let mixed = sides.iter().zip(&values).filter(|(_, values)| values.len() > 1);
        notes.extend(mixed.map(|(side, values)| {
            format!(
                "The rows of `{}` were saved by runs that differ in their {what}: {}.",
                side.name,
                values.join("; ")
            )
        }));
        let [before, now] = values.map(|values| values.join(" and "));
        differences.extend(
            (before != now && !before.is_empty() && !now.is_empty())
                .then(|| format!("{what} {before} → {now}")),
        );
    }
    notes.extend(
        (!differences.is_empty()).then(|| format!("The sides differ in: {}.", differences.join("; "))),
    );
    notes
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::results::{Build, Features};

    use super::*;

    #[test]
    fn differences_and_mixed_origins_are_named() {
        let run = |commit: &str, flags: Option<&str>| {
            let mut run = consensus_bench_data::files::sample_run();
            run.manifest.commit = Some(commit.into());
            RunResults {
                build: flags.map(|flags| Build { profile: "release".into(), flags: flags.into() }),
                ..run
            }
        };
        let of = |base: Vec<RunResults>, head| {
            notes([
                &NamedRuns { name: "old".into(), runs: base },
                &NamedRuns { name: "new".into(), runs: vec![head] },
            ])
        };
        assert_eq!(of(vec![run("a", None)], run("a", Some("-g"))), [""; 0]);
        assert_eq!(
            of(vec![run("a", Some(""))], run("0123456789abcdef+", Some("-g"))),
            ["The sides differ in: commit a → 0123456789+; flags none → -g."]
        );
        assert_eq!(
            of(vec![run("a", None), run("b", None)], run("b", None))[0],
            "The rows of `old` were saved by runs that differ in their commit: a; b."
        );
    }

    #[test]
    fn settings_and_features_that_differ_are_named() {
        let side = |settings: &[(&str, f64)], own: &[&str]| {
            let mut run = consensus_bench_data::files::sample_run();
            for row in &mut run.results {
                row.settings = settings.iter().map(|&(name, value)| (name.into(), value)).collect();
                let own = own.iter().map(|name| name.to_string()).collect();
                row.features = Some(Features { own, ..Features::default() });
            }
            NamedRuns { name: "side".into(), runs: vec![run] }
        };
        let notes = notes([&side(&[], &[]), &side(&[("heartbeat_ms", 20.0)], &["fast"])]);
        assert!(notes[0].ends_with(": heartbeat_ms default → 20; cargo feature fast off → on."), "{notes:?}");
    }
}
