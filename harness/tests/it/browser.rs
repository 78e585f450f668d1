//! Tests the HTML report in a real browser: it opens from disk without errors, it begins with its answer, its marks are
//! in the right places, its filter and links work, and it passes axe-core's accessibility rules.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use consensus_bench::compare::compare;
use consensus_bench::files::read_results;
use consensus_bench::profile::{Frame, PROFILE_FOLDER, ProfileFiles, Profiled, Samples, Stack, attribute};
use consensus_bench::report::material::Material;
use consensus_bench::report::page::{compare_page, page};
use consensus_bench::store::{Recorded, Store};
use consensus_bench_compare::answer::{Answer, AnswerCell, PairedCurve, PairedCurvePoint, VerdictBasis};
use consensus_bench_compare::{Comparison, JudgedComparison, RanMetric, RanRow, RelativeChange, Verdict};
use consensus_bench_process::exit::{EXIT_OK, EXIT_REGRESSION, EXIT_UNSAFE};
use consensus_bench_report::report::page::answer_page;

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
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|folder| folder.join(chromium)).find(|path| path.is_file());
    Ok((found.ok_or("Chromium is not in PATH")?, check))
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
    let profiled = Profiled { scenario: "stress".into(), protocol: "raft-rs".into(), ..Profiled::default() };
    let folder = home.join("20261121T120000.000Z-profile").join(PROFILE_FOLDER);
    ProfileFiles::write(&folder, &samples, &attribute(&samples, profiled, None)).unwrap();
    let store = Store { home: home.into(), committed: None, fingerprint: String::new() };
    Material::of_run(&store, read_results(&run.join("results.json")).unwrap(), &run)
}

#[test]
fn page_passes_browser_check_and_broken_page_fails() {
    let Some((chromium, folder)) = found_or_told() else { return };
    let (home, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (a, b) = (profiled_run(home.path(), 100), profiled_run(other.path(), 300));
    let recorded = |side: &Material| Recorded { name: side.name.clone(), runs: side.runs.clone() };
    let good = page(&a);
    let compared = compare_page(&a, &b, &compare(&recorded(&a), &recorded(&b)));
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
    let styles = "<style>#summary { margin-top: 900px } svg.chart { width: 100px }</style></head>";
    let reported =
        String::from_utf8_lossy(&check(&spoiled.replacen("</head>", styles, 1)).stdout).into_owned();
    for fault in [
        "color-contrast",
        "beyond the axes",
        "planted",
        "not on the first screen",
        "smaller than its caption",
    ] {
        assert!(reported.contains(fault), "{fault} was not found: {reported}");
    }
}

/// Returns an answer with a cell of each kind, in which raft-rs takes 10 % more CPU time.
fn answer_with_regression() -> Answer {
    let cells = [
        ("raft-rs", "CPU/commit", Verdict::Worse, 0.1),
        ("raft-rs", "over TCP", Verdict::Same, 0.0),
        ("pbft", "CPU/commit", Verdict::Unknown, 0.02),
        ("pbft", "over TCP", Verdict::Better, -0.2),
    ];
    let interval = |change: f64| RelativeChange { lower: change - 0.02, upper: change + 0.02 };
    let side_by_side = cells.map(|(line, column, verdict, change)| RanRow {
        name: format!("{column} {line}"),
        metrics: vec![RanMetric {
            name: column.into(),
            ratio: 1.0 + change,
            change: interval(change),
            pairs: 10,
            verdict,
        }],
        why_not: None,
        lost_program: false,
    });
    let mut cells = cells.map(|(line, column, verdict, change)| {
        let basis = VerdictBasis::Blocks {
            unit: "ns",
            before: 2_600.0,
            change,
            interval: interval(change),
            tolerance: 0.03,
        };
        AnswerCell::new(line, column, verdict, basis)
    });
    cells[0].causes.push("+262 ns per commit in checksum".into());
    let point = |rate_per_s: f64| {
        let times = Some((rate_per_s * 10.0, rate_per_s * 11.0));
        PairedCurvePoint { rate_per_s, p50_ns: times, p99_ns: times, cpu_ns: times }
    };
    let comparison = Comparison {
        a: "before".into(),
        b: "this run".into(),
        rows: Vec::new(),
        refused: Vec::new(),
        only_in_a: Vec::new(),
        only_in_b: Vec::new(),
    };
    Answer {
        judged: JudgedComparison { comparison, side_by_side: side_by_side.into() },
        cells: cells.into(),
        curves: vec![PairedCurve { protocol: "raft-rs".into(), points: [1e4, 1e5].map(point).into() }],
        notes: Vec::new(),
        min_exit_code: EXIT_OK,
    }
}

#[test]
fn baseline_page_is_titled_with_its_verdict_and_marks_what_is_worse() {
    let (answer, title) = (answer_with_regression(), "<title>Worse: raft-rs in CPU/commit</title>");
    assert_eq!(answer.exit_code(true), EXIT_REGRESSION);
    let good = answer_page(&answer, EXIT_OK);
    assert!(good.contains(title) && good.contains("+262 ns per commit in checksum"), "{good}");
    assert!(answer_page(&answer, EXIT_UNSAFE).contains("<title>Unsafe: "));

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
