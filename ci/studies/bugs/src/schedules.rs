//! Replays each bug's committed schedule with and without the bug, so that no catch is lost unnoticed.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::change::Change;
use crate::programs::Builder;

const FOLDER: &str = "ci/schedules";
/// The exit codes of `explore` for a crash and for a violation.
const FOUND: [i32; 2] = [1, 6];

/// Prints a line for each bug that has a schedule, and returns whether all of those fail with their bug and pass without it.
pub fn replay_all(builder: &mut Builder, tree: &Path, bugs: &[Change]) -> Result<bool> {
    let mut replayed = 0;
    let mut lost = 0;
    for bug in bugs {
        let schedule = tree.join(FOLDER).join(&bug.name).with_extension("schedule");
        if !schedule.exists() {
            continue;
        }
        let replay =
            |program: &Path| Command::new(program).args(["explore", "--replay"]).arg(&schedule).output();
        let without = replay(&builder.unchanged(&bug.protocol)?)?;
        let with = replay(&builder.changed(bug)?)?;
        // An error of the tool also exits with 1, but prints no result.
        let is_caught =
            with.status.code().is_some_and(|code| FOUND.contains(&code)) && !with.stdout.is_empty();
        let verdict = match (without.status.success(), is_caught) {
            (true, true) => "caught",
            (true, false) => "LOST: the schedule does not fail with the bug",
            (false, _) => "LOST: the schedule fails without the bug",
        };
        println!("{}: {verdict}", bug.name);
        replayed += 1;
        lost += usize::from(!without.status.success() || !is_caught);
    }
    println!("{} of {replayed} caught", replayed - lost);
    Ok(replayed > 0 && lost == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_committed_schedule_is_that_of_a_bug() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let bugs = Change::bugs(&root).unwrap();
        for entry in std::fs::read_dir(root.join(FOLDER)).unwrap() {
            let path = entry.unwrap().path();
            assert!(bugs.iter().any(|bug| path.file_stem() == Some(bug.name.as_ref())), "{}", path.display());
        }
    }
}
