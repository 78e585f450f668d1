//! Opens what each release has stored. `stored_homes.tar.gz` has a folder for each, with the files that its program wrote,
//! apart from pages and pictures. Every home has the pinned history of its runs and a baseline.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::place::{Place, text};

/// A home's folder, its entries in the history, and its baseline's rows.
type Home = (&'static str, usize, usize);

const RELEASES: [(&str, &[Home]); 9] = [
    ("ee36482", &[("home", 8, 4)]),
    ("446db4d", &[("home", 8, 4)]),
    ("ef75049", &[("home", 8, 4), ("home-series", 7, 3)]),
    ("7f7f9ae", &[("home", 8, 4), ("home-plans", 2, 1)]),
    ("658f480", &[("home", 8, 4), ("home-deployments", 2, 2)]),
    ("adfee56", &[("home", 8, 4), ("home-lives", 2, 2)]),
    ("63ee10a", &[("home", 8, 4), ("home-work", 1, 1)]),
    ("c8f7cf7", &[("home", 8, 4), ("home-paths", 2, 2)]),
    ("25f9d746", &[("home", 8, 4), ("home-settings", 2, 2)]),
];

fn unpack() -> Place {
    let place = Place::new();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/stored_homes.tar.gz");
    assert!(
        Command::new("tar").arg("-xzf").arg(archive).current_dir(place.path()).status().unwrap().success()
    );
    place
}

/// Runs a command with a home, asserts that it exits with one of the codes, and returns its output.
fn run(place: &Place, home: &Path, arguments: &str, codes: &[i32]) -> String {
    let output = place.command(arguments).env("CONSENSUS_BENCH_HOME", home).output().unwrap();
    let code = output.status.code().unwrap();
    assert!(
        codes.contains(&code),
        "{}: `{arguments}` exits with {code}: {}",
        home.display(),
        text(&output.stderr)
    );
    text(&output.stdout)
}

/// Returns the entries of a folder whose names end in `ending`, relative to the place.
fn entries(place: &Place, folder: &Path, ending: &str) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let named = paths.filter(|path| path.to_string_lossy().ends_with(ending));
    named.map(|path| path.strip_prefix(place.path()).unwrap().into()).collect()
}

#[test]
fn the_history_baselines_runs_and_profiles_of_every_release_open() {
    let place = unpack();
    for (release, homes) in RELEASES {
        for &(name, history_entries, baseline_rows) in homes {
            let home = place.path().join(release).join(name);
            let says = |arguments: &str| run(&place, &home, arguments, &[0]);
            let history: serde_json::Value =
                serde_json::from_str(&says("history list --format json")).unwrap();
            assert_eq!(history.as_array().unwrap().len(), history_entries, "{release}/{name}");
            let baselines = says("baseline list");
            assert!(baselines.contains(&format!(" {baseline_rows} row")), "{release}/{name}: {baselines}");
            let runs = entries(&place, &home, "-run");
            assert!(!runs.is_empty(), "{release}/{name}");
            for folder in runs {
                says(&format!("report {}", folder.display()));
            }
            for folder in entries(&place, &home, "-profile") {
                let has_stacks = place.path().join(&folder).join("profile/stacks.folded").exists();
                says(&if has_stacks {
                    format!("profile diff {0} {0}", folder.display())
                } else {
                    "recommend".into()
                });
            }
        }
    }
}

#[test]
fn the_receipts_and_schedules_of_every_release_run() {
    let place = unpack();
    let mut opened = 0;
    for (release, _) in RELEASES {
        let folder = place.path().join(release);
        // Numbers that have been corrected since may differ, and one schedule shows a stale read under a lease.
        let kinds =
            [("receipt.json", "reproduce", &[0, 3, 4][..]), (".schedule", "explore --replay", &[0, 6])];
        for (ending, command, codes) in kinds {
            for file in entries(&place, &folder, ending) {
                run(&place, &place.home(), &format!("{command} {}", file.display()), codes);
                opened += 1;
            }
        }
    }
    assert_eq!(opened, 10);
}
