//! Tests that a baseline whose saved program can no longer run reports that in one line, and keeps its numbers.

use std::path::PathBuf;

use crate::place::{Place, text};

const SCENARIO: &str = "[[scenario]]\nname = \"brief\"\n[[scenario.phase]]\nkind = \"steady\"\nduration_s = 0.2\nrate_per_s = 500\n";

fn programs(place: &Place) -> Vec<PathBuf> {
    let folder = std::fs::read_dir(place.home().join("programs"));
    folder.into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn missing_or_changed_program_is_reported_and_numbers_remain() {
    let place = Place::with("s.toml", SCENARIO);
    for name in ["before", "again"] {
        let saved = place
            .run(&format!("run -q --no-history --file s.toml --protocol raft-rs --save-baseline {name}"));
        assert_eq!(saved.status.code(), Some(0), "{}", text(&saved.stderr));
    }
    let [program] = &programs(&place)[..] else { panic!("one build is kept once") };
    let whole = std::fs::read(program).unwrap();
    let built = std::fs::metadata(env!("CARGO_BIN_EXE_consensus-bench")).unwrap().len();
    assert_eq!(whole.len() as u64, built, "it is kept with its line tables");

    let compared = |code: i32, reason: &str| {
        let compared = place.run("compare before latest");
        let said = text(&compared.stdout).replace("\n  ", " ");
        assert_eq!(compared.status.code(), Some(code), "{said}");
        let lines = said.lines().filter(|line| line.contains(reason)).count();
        assert_eq!(lines, 1, "{reason}: {said}");
        assert!(said.starts_with("No verdict: brief/raft-rs could not be judged"), "{said}");
        assert!(text(&place.run("compare before latest --verbose").stdout).contains("throughput_per_s"));
    };
    std::fs::write(program, &whole[..whole.len() - 1]).unwrap();
    compared(5, "its program has changed since it was saved");
    let mut damaged = whole.clone();
    damaged[whole.len() / 2] ^= 1;
    std::fs::write(program, damaged).unwrap();
    place.says("run -q --no-history --file s.toml --protocol raft-rs --save-baseline again");
    assert!(std::fs::read(program).unwrap() == whole, "saving again repairs it");
    std::fs::remove_file(program).unwrap();
    compared(5, "its program was removed");
    let run = place.run("run --no-history --file s.toml --protocol raft-rs --baseline before");
    let warning = "baseline `before`: timings will get no verdict: ";
    assert!(text(&run.stderr).contains(warning), "{}", text(&run.stderr));
    std::fs::remove_file(place.home().join("baselines/before/kept-programs")).unwrap();
    compared(5, "it was saved without its program");
    assert!(text(&place.run("baseline show before").stdout).contains("brief"));
}

#[test]
fn a_program_that_could_not_be_kept_fails_the_saving() {
    let place = Place::with("s.toml", SCENARIO);
    std::fs::create_dir(place.home()).unwrap();
    std::fs::write(place.home().join("programs"), "").unwrap();
    let saved = place.run("run -q --no-history --file s.toml --protocol raft-rs --save-baseline before");
    let said = text(&saved.stderr);
    assert!(saved.status.code() == Some(1) && said.contains("the program can't be kept"), "{said}");
}

/// Saves a baseline without its program, applies `change` to each of its files, and returns the exit code and output of a comparison with
/// it.
fn against_changed(scenarios: &str, change: impl Fn(&mut serde_json::Value)) -> (Option<i32>, String) {
    let place = Place::new();
    let run = |flag: &str| {
        place.run(&format!("run -q --no-history --scenario {scenarios} --protocol abd {flag} b"))
    };
    assert_eq!(run("--save-baseline").status.code(), Some(0));
    for entry in std::fs::read_dir(place.home().join("baselines/b")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let mut saved = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
            change(&mut saved);
            std::fs::write(&path, saved.to_string()).unwrap();
        }
    }
    std::fs::remove_file(place.home().join("baselines/b/kept-programs")).ok();
    let compared = run("--baseline");
    (compared.status.code(), text(&compared.stdout) + &text(&compared.stderr))
}

#[test]
fn timings_of_another_machine_without_their_program_do_not_pass_although_the_counts_are_equal() {
    let (code, said) = against_changed("cost,low_load", |saved| {
        saved["manifest"]["machine"]["fingerprint"] = "000000000000".into();
    });
    assert!(code == Some(5) && said.contains("equal"), "{said}");
}

#[test]
fn a_workload_without_its_program_passes_with_a_note_on_what_is_not_judged() {
    let note = "judged only by their stored counts";
    let (code, said) = against_changed("small_writes", |_| ());
    assert!(code == Some(0) && said.replace("\n  ", " ").contains(note), "{said}");
}

#[test]
fn a_row_that_has_lost_its_counts_is_named_although_the_other_rows_are_equal() {
    let (code, said) = against_changed("cost,wan", |saved| {
        if saved["results"][0]["scenario"]["name"] == "cost" {
            saved["results"][0]["metrics"].as_array_mut().unwrap().truncate(1);
        }
    });
    assert!(code == Some(5) && said.contains("cost/abd: baseline `b` lacks its counts"), "{said}");
}

#[test]
fn saved_program_is_removed_with_its_last_baseline() {
    let place = Place::with("s.toml", SCENARIO);
    for name in ["before", "again"] {
        place.run(&format!("run -q --no-history --file s.toml --protocol raft-rs --save-baseline {name}"));
    }
    assert_eq!(place.run("baseline rm before").status.code(), Some(0));
    assert_eq!(programs(&place).len(), 1);
    assert_eq!(place.run("baseline rm again").status.code(), Some(0));
    assert_eq!(programs(&place).len(), 0);
}
