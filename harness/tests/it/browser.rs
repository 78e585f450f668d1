//! Tests the HTML report in a real browser: it opens from disk without errors, it begins with its answer, its marks are
//! in the right places, its filter and links work, and it passes axe-core's accessibility rules.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use consensus_bench_compare::findings::Findings;
use consensus_bench_compare::rows::compare_rows;
use consensus_bench_compare::verdict::{
    Change, Fact, Finding, FindingVerdict, Report, Scope, Shift, VerdictEffect,
};
use consensus_bench_data::files::read_results;
use consensus_bench_data::metric::CPU_NS_PER_COMMIT;
use consensus_bench_profile::{
    Frame, PROFILE_FOLDER, ProfileFiles, ProfiledWorkload, Samples, Stack, attribute,
};
use consensus_bench_report::material::Material;
use consensus_bench_report::page::compare_page;
use consensus_bench_report::page::{answer_page, page};
use consensus_bench_store::{NamedRuns, Store};

/// The names of Chromium's executable on different systems.
const CHROMIUM: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Returns the paths of Chromium and of `ci/browser`, or an error if the browser, Node or the npm packages are missing.
fn needed() -> Result<(PathBuf, PathBuf), &'static str> {
    let is_there =
        |name: &&str| Command::new(name).arg("--version").output().is_ok_and(|ran| ran.status.success());
    let chromium = CHROMIUM.iter().find(|name| is_there(name)).ok_or("no Chromium is installed")?;
    if !is_there(&"node") {
        return Err("no Node is installed");
    }
    let check = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ci/browser");
    if !check.join("node_modules/puppeteer-core").is_dir() || !check.join("node_modules/axe-core").is_dir() {
        return Err("`npm ci` was not run in ci/browser");
    }
    // The check needs a full path, so search `PATH`.
    Ok((which::which(chromium).map_err(|_| "Chromium is not in PATH")?, check))
}

fn found_or_told() -> Option<(PathBuf, PathBuf)> {
    needed().map_err(skip::not_installed).ok()
}

/// Returns the problems that the browser check finds in a page, or an empty string if no browser is installed.
pub fn faults_of(page: &str) -> String {
    let ran = found_or_told().map(|(chromium, folder)| check(page, [&chromium, &folder]));
    ran.map(|ran| String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned())
        .unwrap_or_default()
}

fn check(page: &str, [chromium, check]: [&Path; 2]) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("report.html");
    std::fs::write(&path, page).unwrap();
    Command::new("node").arg(check.join("check.mjs")).arg(chromium).arg(&path).output().unwrap()
}

/// Returns the stored run with a profile of raft-rs that has `hashing` samples in a hash function.
fn profiled_run(home: &Path, hashing: u64) -> Material {
    let run = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/report-run");
    let stack = |function: &str, samples| Stack {
        thread: "cluster".into(),
        frames: vec![Frame { function: function.into(), file: String::new() }],
        samples,
    };
    let stacks = vec![stack("raft::raft::step", 400), stack("blake3::hash", hashing)];
    let samples = Samples { stacks, cpu_s: Some(1.0), wall_s: 1.0, ..Samples::default() };
    let profiled = ProfiledWorkload {
        scenario: "stress".into(),
        protocol: "raft-rs".into(),
        ..ProfiledWorkload::default()
    };
    let folder = home.join("20261121T120000.000Z-profile").join(PROFILE_FOLDER);
    ProfileFiles::write(&folder, &samples, &attribute(&samples, profiled, None)).unwrap();
    let store = Store { home: home.into(), committed: None, fingerprint: String::new() };
    Material::of_run(&store, read_results(&run.join("results.json")).unwrap(), &run)
}

#[test]
fn page_passes_browser_check_and_broken_page_fails() {
    let Some((chromium, folder)) = found_or_told() else { return };
    let home = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let a = profiled_run(home.path(), 100);
    let b = profiled_run(other.path(), 300);
    let recorded = |side: &Material| NamedRuns { name: side.name.clone(), runs: side.runs.clone() };
    let good = page(&a);
    let compared = compare_page(&a, &b, &compare_rows(&recorded(&a), &recorded(&b)));
    let check = |page: &str| check(page, [&chromium, &folder]);

    for page in [&good, &compared] {
        assert!(page.contains("<iframe"), "a flame graph is looked at too");
        let ran = check(page);
        assert!(
            ran.status.success(),
            "{}{}",
            String::from_utf8_lossy(&ran.stdout),
            String::from_utf8_lossy(&ran.stderr)
        );
    }

    let muted = good.replace("--muted: #565d66", "--muted: #cccccc");
    let beyond = muted.replacen("class=\"m\" href=\"#m0\" x=\"", "class=\"m\" href=\"#m0\" x=\"9", 40);
    let spoiled = beyond.replacen("\"use strict\";", "\"use strict\"; console.error(\"planted\");", 1);
    let styles = "<style>#summary { margin-top: 900px } svg.chart { width: 100px } .matrix { min-width: 3000px }</style></head>";
    let reported =
        String::from_utf8_lossy(&check(&spoiled.replacen("</head>", styles, 1)).stdout).into_owned();
    for fault in [
        "color-contrast",
        "beyond the axes",
        "planted",
        "not on the first screen",
        "smaller than its caption",
        "cut off by its box",
    ] {
        assert!(reported.contains(fault), "{fault} was not found: {reported}");
    }
}

/// Returns a report with a value of each kind, in which raft-rs takes 10 % more CPU time.
fn report_with_regression() -> Report {
    let changes = [
        ("over_tcp/abd", FindingVerdict::Passed, 0.007),
        ("commit/raft-rs", FindingVerdict::Regressed, 0.1),
        ("commit/plumtree", FindingVerdict::Inconclusive, 0.02),
        ("over_tcp/pbft", FindingVerdict::Improved, -0.2),
    ];
    let mut found = Findings::default();
    found.timings.findings.extend(changes.map(|(row, verdict, relative)| {
        Finding::new(
            row,
            Fact::Change(Change {
                verdict,
                base: Some(2_600.0),
                shift: Some(Shift {
                    relative,
                    lower: relative - 0.02,
                    upper: relative + 0.02,
                    p: 0.0,
                    pairs: 10,
                    detectable: 0.0,
                }),
                tolerance: 0.03,
                ..Change::of(CPU_NS_PER_COMMIT)
            }),
            VerdictEffect::Block,
        )
    }));
    found.timings.judged = changes.len();
    found.timings.findings[1]
        .change_mut()
        .unwrap()
        .explanation
        .causes
        .push("+262 ns per commit in checksum".into());
    found.report(Scope::Stored, ["before".into(), "this run".into()])
}

#[test]
fn baseline_page_is_titled_with_its_verdict_and_marks_what_is_worse() {
    let title = "<title>Worse: raft-rs is worse in CPU/commit (+10 %)</title>";
    let good = answer_page(&report_with_regression());
    assert!(
        good.contains("2.62 µs") && good.contains("[-1.3 %, +2.7 %]"),
        "a value that is ok has its numbers"
    );
    assert!(good.contains(title) && good.contains("+262 ns per commit in checksum"), "{good}");

    let Some((chromium, folder)) = found_or_told() else { return };
    assert_eq!(faults_of(&good), "");
    let spoiled = good.replace("mark worse", "mark same").replace(title, "<title>Base against head</title>");
    let reported = String::from_utf8_lossy(&check(&spoiled, [&chromium, &folder]).stdout).into_owned();
    for fault in [
        "worse and ok have the same shape",
        "worse and ok have the same colour",
        "is not the verdict",
        "is not the title",
    ] {
        assert!(reported.contains(fault), "{fault} was not found: {reported}");
    }
}
