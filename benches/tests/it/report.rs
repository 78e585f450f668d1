//! End-to-end tests of reports: their location, their content, and the errors for invalid arguments.

use std::path::{Path, PathBuf};

use crate::place::{Place, text};

const SCENARIOS: &str = r#"
[[scenario]]
name = "counted"
[scenario.measure]
kind = "exact"
replicas = [3, 5]
clients = [1]
warm_up_commits = 5
commits = 10
"#;

fn place() -> Place {
    Place::with("scenarios.toml", SCENARIOS)
}

fn measured(place: &Place, format: &str) -> String {
    place.says(&format!(
        "run --file scenarios.toml --protocol raft-rs,omnipaxos --quiet --no-history --format {format}"
    ))
}

fn page_of(output: &str) -> PathBuf {
    PathBuf::from(output.lines().last().unwrap().strip_prefix("report: ").unwrap())
}

#[test]
fn a_run_ends_with_its_page_and_the_page_can_be_made_again() {
    let place = place();
    let output = measured(&place, "text");
    let page = page_of(&output);
    let text = std::fs::read_to_string(&page).unwrap();
    assert!(text.contains("What a commit costs all replicas") && text.contains("omnipaxos"));
    assert!(output.contains("What a commit costs all replicas") && output.contains("Try next: "), "{output}");

    std::fs::remove_file(&page).unwrap();
    assert_eq!(page_of(&place.says("report")), page);
    assert!(page.is_file());
    let elsewhere = place.says("report latest --output here.html --data numbers");
    assert_eq!(page_of(&elsewhere), Path::new("here.html"));
    let tables: Vec<_> = std::fs::read_dir(place.path().join("numbers")).unwrap().collect();
    assert!(tables.len() > 2 && tables.len() % 2 == 0, "a CSV and a JSON for each chart");

    let text = place.says("report --format text");
    assert!(text.starts_with("counted [virtual, memory]") && !text.contains('\u{1b}'), "{text}");
    let cards: serde_json::Value = place.json("report --format json");
    assert_eq!(cards[0]["id"], "cost");
    let metrics = place.says("report --format openmetrics");
    assert!(metrics.starts_with("# TYPE consensus_bench_") && metrics.ends_with("\n# EOF\n"), "{metrics}");
}

#[test]
fn machine_readable_output_has_no_other_text() {
    let place = place();
    measured(&place, "text");
    let ran = place.run("report --format json --data numbers");
    assert!(serde_json::from_slice::<serde_json::Value>(&ran.stdout).is_ok(), "{}", text(&ran.stdout));
    assert!(String::from_utf8_lossy(&ran.stderr).starts_with("data of "));
    assert!(place.run("report --format text --output a.txt").stdout.is_empty());
}

#[test]
fn page_is_written_beside_its_run_and_overwrites_no_other() {
    let place = place();
    let [first, second] = [page_of(&measured(&place, "text")), page_of(&measured(&place, "text"))];
    let before = std::fs::read(&second).unwrap();
    let mine = place.path().join("report.html");
    std::fs::write(&mine, "mine").unwrap();
    let elsewhere = place.path().join("copied");
    std::fs::create_dir(&elsewhere).unwrap();
    std::fs::copy(first.with_file_name("results.json"), elsewhere.join("results.json")).unwrap();
    assert_eq!(page_of(&place.says("report copied")), Path::new("copied/report.html"));
    let [a, b] = [&first, &second].map(|page| page.parent().unwrap().display().to_string());
    let together = page_of(&place.says(&format!("report {a} {b} --together")));
    assert_eq!(together, place.path().join("home/together.html"));
    assert_eq!((std::fs::read(&second).unwrap(), std::fs::read(&mine).unwrap()), (before, b"mine".to_vec()));

    place.run(&format!("report {a} {b} --data numbers"));
    for side in ["A", "B"] {
        assert!(std::fs::read_dir(place.path().join("numbers").join(side)).unwrap().count() > 1);
    }
}

#[test]
fn json_on_standard_output_stands_alone() {
    let place = place();
    let results: serde_json::Value = serde_json::from_str(&measured(&place, "json")).unwrap();
    let page = place.path().join("home").join(results["run_id"].as_str().unwrap()).join("report.html");
    assert!(page.is_file(), "the page is written all the same");
}

#[test]
fn two_runs_are_compared_and_several_can_be_one() {
    let place = place();
    let folders = [page_of(&measured(&place, "text")), page_of(&measured(&place, "text"))];
    let [a, b] = folders.each_ref().map(|page| page.parent().unwrap().display().to_string());
    let page = page_of(&place.says(&format!("report {a} {b}")));
    assert!(page.ends_with("compare.html"));
    let text = std::fs::read_to_string(page).unwrap();
    assert!(text.contains("<title>No change was found in ") && text.contains("No count changed."));
    let together = place.says(&format!("report {a} {b} {a} --together --output one.html"));
    assert_eq!(page_of(&together), Path::new("one.html"));
}

#[test]
fn invalid_arguments_give_one_line_and_exit_code_two() {
    let place = place();
    measured(&place, "text");
    for wrong in [
        "report nonsense",
        "report latest nonsense",
        "report latest latest latest",
        "report latest latest --format text",
        "report --output ..",
        "report --format pictures",
    ] {
        let ran = place.run(wrong);
        let error = String::from_utf8_lossy(&ran.stderr).into_owned();
        assert_eq!(ran.status.code(), Some(2), "{wrong}: {error}");
        assert!(error.starts_with("error: ") && ran.stdout.is_empty(), "{wrong}: {error}");
        if !wrong.contains("pictures") {
            assert_eq!(error.lines().count(), 1, "{wrong}: {error}");
        }
    }
}
