//! Tests of the page as a whole: it loads no external resources, escapes all text, stays within its size limit, and is
//! readable in every theme.

use std::collections::BTreeMap;

use consensus_bench_compare::rows::compare_rows;
use consensus_bench_data::results::{
    Advice, Analysis, Change, Confidence, Effect, Evidence, Outcome, Recommendation, RunResults, Severity,
    Status,
};
use consensus_bench_store::{NamedRuns, Store};

use crate::identity::COLOURS;
use crate::material::{Material, RunProfile};
use crate::page::{MOST_BYTES, STYLE, compare_page, page};
use crate::samples;

/// Returns the external addresses that the page would request. The namespaces of embedded pictures are not requests.
fn external_urls(page: &str) -> Vec<String> {
    let wanted =
        regex::Regex::new(r#"(?:src|href|action|data|poster)="([^"]*)"|url\(([^)]*)\)|@import[^;]*"#)
            .unwrap();
    wanted
        .captures_iter(page)
        .map(|found| found.iter().skip(1).flatten().next().map_or("@import", |one| one.as_str()).to_string())
        .filter(|address| !address.starts_with('#') && !address.starts_with("data:"))
        .collect()
}

fn advice() -> Advice {
    let effect = Effect {
        metric: "throughput_per_s".into(),
        ratio: 1.2,
        lower: 1.1,
        upper: 1.3,
        basis: "8 pairs of runs".into(),
    };
    Advice {
        waits: Vec::new(),
        recommendations: vec![Recommendation {
            rule: "batch-too-small".into(),
            protocol: "raft-rs".into(),
            scenario: "stress".into(),
            cell: None,
            severity: Severity::High,
            impact: 0.5,
            with: BTreeMap::new(),
            change: Change::Setting { name: "batch_commands".into(), from: 1.0, to: 64.0 },
            reason: "each proposal holds one command".into(),
            evidence: vec![Evidence {
                what: "commands_per_proposal".into(),
                value: 1.02,
                threshold: Some(4.0),
                unit: "1".into(),
                source: "measured phase".into(),
            }],
            expected: Some(effect.clone()),
            confidence: Confidence::Medium,
            status: Status::Verified { effect, disturbed: BTreeMap::new() },
        }],
        symptoms: Vec::new(),
        withheld: Vec::new(),
    }
}

#[test]
fn the_page_recommends_no_setting_that_a_trial_has_not_confirmed() {
    let mut material = samples::material();
    material.advice = Some(advice());
    let marks = ["Nothing to recommend.", "Not confirmed by a trial: 1 setting"];
    assert_eq!(marks.map(|mark| page(&material).contains(mark)), [false; 2]);
    material.advice.as_mut().unwrap().recommendations[0].status = Status::Untested;
    assert_eq!(marks.map(|mark| page(&material).contains(mark)), [true; 2]);
}

#[test]
fn page_is_complete_and_makes_no_network_requests() {
    let mut material = samples::material();
    material.runs[0].results.iter_mut().for_each(|result| result.disturbed.clear());
    material.advice = Some(advice());
    material.advice.as_mut().unwrap().recommendations[0].evidence.push(Evidence {
        what: "allocation_share".into(),
        value: 0.3,
        threshold: None,
        unit: "1".into(),
        source: "measured phase".into(),
    });
    let svg = "<svg xmlns=\"http://www.w3.org/2000/svg\"><script>1</script></svg>".to_string();
    let home = tempfile::tempdir().unwrap();
    material.profiles = vec![RunProfile { svg, ..samples::profile(home.path(), 30) }];
    let page = page(&material);
    assert_eq!(external_urls(&page), Vec::<String>::new());
    assert_eq!(
        external_urls("<img src=\"https://a\"><style>@import 'b'; c{d:url(//e)}"),
        ["https://a", "@import", "//e"]
    );
    for expected in [
        "Which protocol commits the most?",
        "set batch_commands from 1 to 64",
        "href=\"#cost\"",
        "<a href=\"#profile\">Where the CPU time goes</a></li>",
        "Flame graph of stress/raft-rs".to_lowercase().as_str(),
        "✓ pass",
        "aria-label=\"fault_tolerance: commits per second around crash leader\"",
    ] {
        assert!(page.contains(expected), "{expected} is not in the page");
    }
    assert!(!page.contains("<script>1"), "a picture's script would run in the page");
    assert!(page.len() < MOST_BYTES);
}

const HOSTILE: &str = "a\"><script>alert('1')</script>&<b>\u{202e}";

fn run_with_hostile_names() -> RunResults {
    let mut run = samples::run();
    run.run_id = HOSTILE.into();
    run.manifest.command = vec![HOSTILE.into()];
    for result in &mut run.results {
        result.scenario.name = HOSTILE.into();
        result.scenario.about = HOSTILE.into();
        result.implementation = HOSTILE.into();
        result.promise = HOSTILE.into();
        result.disturbed = vec![HOSTILE.into()];
        result.settings.insert(HOSTILE.into(), 1.0);
        if result.protocol == "raft-rs" {
            result.protocol = HOSTILE.into();
        }
        for fault in &mut result.faults {
            fault.fault = HOSTILE.into();
        }
    }
    run.results[0].outcome = Outcome::Failed { reason: HOSTILE.into() };
    run.results[1].safety.violations.push(HOSTILE.into());
    run
}

#[test]
fn names_are_escaped_in_the_page() {
    let material = samples::material_from_results(HOSTILE, run_with_hostile_names());
    let recorded = |runs| NamedRuns { name: HOSTILE.into(), runs };
    let other = samples::material_from_results("b", samples::run());
    let comparison = compare_rows(&recorded(vec![run_with_hostile_names()]), &recorded(vec![samples::run()]));
    let alone = page(&material);
    assert!(alone.contains("✗ broke its promise"), "what is unsafe is marked");
    for page in [alone, compare_page(&material, &other, &comparison)] {
        assert!(page.contains("&lt;script&gt;"));
        assert_eq!(page.matches("<script>").count(), 1, "the page's own");
        assert!(!page.contains("<b>"));
    }
}

#[test]
fn many_protocols_with_long_runs_still_fit() {
    let mut run = samples::run();
    let first: Vec<_> = run.results.iter().filter(|result| result.protocol == "raft-rs").cloned().collect();
    for copy in 0..40 {
        for result in &first {
            let mut result = result.clone();
            result.protocol = format!("protocol-{copy}");
            for phase in &mut result.phases {
                phase.intervals = phase.intervals.iter().cycle().take(500).cloned().collect();
            }
            run.results.push(result);
        }
    }
    let mut material = samples::material_from_results("many", run);
    let svg = "x".repeat(MOST_BYTES);
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("20261121T114500.123Z-many");
    std::fs::create_dir(&folder).unwrap();
    material.profiles = vec![RunProfile { svg, ..samples::profile(&folder, 30) }];
    let page = page(&material);
    assert!(page.len() <= MOST_BYTES, "{}", page.len());
    let place = "<code>20261121T114500.123Z-many/flamegraph.svg";
    assert!(page.contains("The flame graph would make this page too large") && page.contains(place));
}

/// Returns material with as many protocols, scenarios, faults and cluster sizes as a whole `cargo bench` has.
fn whole_bench() -> Material {
    let mut run = samples::run();
    let first: Vec<_> = run.results.iter().filter(|result| result.protocol == "raft-rs").cloned().collect();
    run.results.clear();
    for result in &first {
        for copy in 0..4 {
            for protocol in 0..11 {
                let mut result = result.clone();
                result.scenario.name += &format!("_{copy}");
                result.protocol = format!("protocol-{protocol}");
                let faults = result.faults.iter().cycle().take(if result.faults.is_empty() { 0 } else { 12 });
                result.faults = faults.cloned().collect();
                for (number, fault) in result.faults.iter_mut().enumerate().skip(1) {
                    fault.fault = format!("fault_{number}");
                }
                run.results.push(result);
            }
        }
    }
    // Skip the rankings, which this test does not need and which take a minute to compute.
    run.analysis = Some(Analysis::default());
    samples::material_from_results("all", run)
}

#[test]
fn a_whole_bench_fits_and_its_charts_keep_their_points() {
    let page = page(&whole_bench());
    assert!(page.len() <= MOST_BYTES, "{}", page.len());
    let points = regex::Regex::new(r"maximum of each interval: ([0-9]+) of").unwrap();
    let drawn: Vec<usize> = points.captures_iter(&page).map(|found| found[1].parse().unwrap()).collect();
    assert!(drawn.iter().all(|&points| points == crate::charts::MOST_POINTS), "{drawn:?}");
    assert!(page.contains("aria-label=\"Values: "), "the first chart of a card has its values");
    assert!(page.contains("more views are left out to keep this page small"), "what is not there is told");
}

#[test]
fn comparison_page_shows_profile_differences() {
    let home_a = tempfile::tempdir().unwrap();
    let home_b = tempfile::tempdir().unwrap();
    let side = |name: &str, home: &std::path::Path, hashing: u64| {
        let mut material = samples::material_from_results(name, samples::run());
        material.profiles = vec![samples::profile(home, hashing)];
        material
    };
    let recorded = |name: &str| NamedRuns { name: name.into(), runs: vec![samples::run()] };
    let comparison = compare_rows(&recorded("a"), &recorded("b"));
    let text = |page: &str| -> String {
        let tag = regex::Regex::new("<[^>]*>").unwrap();
        tag.replace_all(page, " ").split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let a = side("a", home_a.path(), 100);
    let b = side("b", home_b.path(), 300);
    let page = compare_page(&a, &b, &comparison);
    assert!(text(&page).contains("stress/raft-rs: from base to head"), "{}", text(&page));
    // Hashing grew from 100 of 500 samples to 300 of 700.
    assert!(text(&page).contains("hashing and crypto 20.0 % 42.9 % +22.9 % ["), "{}", text(&page));
    assert!(text(&page).contains("crate blake3 20.0 % 42.9 % +22.9 % ["));
    assert_eq!(page.matches("<iframe").count(), 3, "the difference and both sides");
    // Differences between manifests are reported for all runs of a side, not only its last.
    assert!(text(&page).contains("Nothing: same commit, machine and command."));
    let mut mixed = b.clone();
    mixed.runs.insert(0, samples::run());
    mixed.runs[0].manifest.commit = Some("another".into());
    assert!(text(&compare_page(&a, &mixed, &comparison)).contains("another"));
    // The same profile on both sides shows no difference.
    let alone = compare_page(&a, &a, &comparison);
    assert!(text(&alone).contains("so there is no difference to show"));
}

/// Returns the text between the first `start` and the next `end`.
fn between<'a>(page: &'a str, start: &str, end: &str) -> &'a str {
    page.split_once(start).unwrap().1.split_once(end).unwrap().0
}

#[test]
fn page_begins_with_the_table_that_says_most() {
    for (scenarios, part) in [
        (
            &["throughput", "latency", "resources", "fault_tolerance"][..],
            "<table class=\"numbers families\">",
        ),
        (&["fault_tolerance"], "<h3>Outage, the longest time without a commit"),
        (&["latency"], "<summary>latency ["),
    ] {
        let mut run = samples::run();
        run.results.retain(|row| scenarios.contains(&row.scenario.name.as_str()));
        run.results.iter_mut().for_each(|row| row.family = row.protocol.clone());
        run.analysis = None;
        let page = page(&samples::material_from_results("some", run));
        let start = between(&page, "<main", "<tbody>");
        assert!(start.contains(part) && !start.contains("Not measured"), "{start}");
        assert_eq!(page.matches(part).count(), 1, "{part} is repeated");
    }
}

#[test]
fn a_missed_target_stands_before_the_first_table() {
    let mut run = samples::run();
    let start = |run: &RunResults| {
        between(&page(&samples::material_from_results("a", run.clone())), "<main", "<table").to_string()
    };
    assert!(!start(&run).contains("misses"));
    let row = run.results.iter_mut().find(|row| row.scenario.name == "latency").unwrap();
    row.disturbed.clear();
    row.scenario.target.response_p99_ms = 0.001;
    assert!(start(&run).contains("✗ raft-rs misses p99 ≤ 0.001 ms"), "{}", start(&run));
}

#[test]
fn comparison_of_stored_runs_passes_only_if_everything_was_judged() {
    let title = |only_counts: bool, edit: fn(&mut RunResults)| {
        let mut base = samples::run();
        base.results.retain(|row| !only_counts || row.scenario.work.is_virtual());
        let mut head = base.clone();
        edit(&mut head);
        let [a, b] = [base, head].map(|run| samples::material_from_results("side", run));
        let page = compare_page(&a, &b, &compare_rows(&a.recorded(), &b.recorded()));
        between(&page, "<title>", "</title>").split(':').next().unwrap().to_string()
    };
    assert_eq!(title(false, |_| {}), "Undecided");
    assert!(title(true, |_| {}).starts_with("No change was found in "));
    assert_eq!(title(true, |run| run.complete = false), "Incomplete");
    assert_eq!(title(true, |run| run.results[0].protocol = "new".into()), "Incomplete");
    assert_eq!(title(true, |run| drop(run.results[0].metrics.remove(0))), "Incomplete");
    assert_eq!(
        title(true, |run| run.results[0].metrics.iter_mut().for_each(|one| one.value *= 2.0)),
        "Different"
    );
    assert_eq!(
        title(true, |run| run.results[0].outcome = Outcome::Failed { reason: "died".into() }),
        "Failed"
    );
    assert_eq!(title(true, |run| run.results[0].safety.violations.push("diverged".into())), "Unsafe");
}

#[test]
fn run_folder_is_resolved_from_the_reference() {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
    let id = "20261121T120000.000Z-latency";
    let folder = home.path().join(id);
    std::fs::create_dir(&folder).unwrap();
    let mut run = samples::run();
    run.run_id = id.into();
    std::fs::write(folder.join("results.json"), serde_json::to_vec(&run).unwrap()).unwrap();
    for reference in [id, "latest", folder.to_str().unwrap(), folder.join("results.json").to_str().unwrap()] {
        assert_eq!(Material::load(&store, reference).unwrap().folder.as_ref(), Some(&folder), "{reference}");
    }
    let bare = home.path().join("bare.json");
    std::fs::copy(folder.join("results.json"), &bare).unwrap();
    assert_eq!(Material::load(&store, bare.to_str().unwrap()).unwrap().folder, None);
    assert_eq!(store.folder_of(&run), Some(folder.clone()));
    run.run_id = folder.display().to_string();
    assert_eq!(store.folder_of(&run), None, "an id is not a path");
}

#[test]
fn page_renders_with_an_out_of_range_start_time() {
    let mut run = samples::run();
    run.started_unix_s = 1 << 63;
    let store = Store { home: samples::folder(), committed: None, fingerprint: String::new() };
    // The search for profiles compares the run's start time with the times in folder names.
    let page = page(&Material::of_run(&store, run, &samples::folder()));
    assert!(page.contains("never"));
}

#[test]
fn empty_run_has_a_page() {
    let mut run = samples::run();
    run.results.clear();
    run.analysis = None;
    let page = page(&samples::material_from_results("nothing", run));
    assert!(page.contains("0 protocols, 0 scenarios"));
}

#[test]
fn protocols_without_peers_are_not_ranked() {
    let mut run = samples::run();
    run.results.retain(|row| row.protocol != "openraft");
    run.analysis = None;
    let page = page(&samples::material_from_results("alone", run));
    assert!(!page.contains(">Rankings<") && !page.contains(">1st<"));
}

/// Parses the colours of one theme, by name.
fn theme(text: &str) -> BTreeMap<String, [f64; 3]> {
    let colour = regex::Regex::new(r"--([a-z]+[0-9]?): #([0-9a-f]{3,6})\b").unwrap();
    let channel = |text: &str| f64::from(u8::from_str_radix(text, 16).unwrap()) / 255.0;
    colour
        .captures_iter(text)
        .map(|found| {
            let digits = &found[2];
            let rgb = match digits.len() {
                3 => [0, 1, 2].map(|at| channel(&digits[at..at + 1].repeat(2))),
                _ => [0, 2, 4].map(|at| channel(&digits[at..at + 2])),
            };
            (found[1].to_string(), rgb)
        })
        .collect()
}

/// Returns the contrast ratio of two colours, as WCAG 2.2 defines it.
fn contrast(a: [f64; 3], b: [f64; 3]) -> f64 {
    let linear = |c: f64| if c <= 0.040_45 { c / 12.92 } else { ((c + 0.055) / 1.055).powf(2.4) };
    let luminance = |[r, g, b]: [f64; 3]| 0.2126 * linear(r) + 0.7152 * linear(g) + 0.0722 * linear(b);
    let a = luminance(a);
    let b = luminance(b);
    (a.max(b) + 0.05) / (a.min(b) + 0.05)
}

#[test]
fn every_theme_can_be_read() {
    assert!((contrast([0.0; 3], [1.0; 3]) - 21.0).abs() < 1e-9);
    let roots: Vec<&str> =
        STYLE.split(":root {").skip(1).map(|rest| rest.split('}').next().unwrap()).collect();
    assert_eq!(roots.len(), 3, "light, dark, paper");
    for root in roots {
        let theme = theme(root);
        for ground in ["card", "page"] {
            for text in ["text", "muted", "link", "good", "bad", "warn"] {
                let contrast = contrast(theme[text], theme[ground]);
                assert!(contrast >= 4.5, "{text} on {ground}: {contrast:.2} in {root}");
            }
            for index in 0..COLOURS {
                let contrast = contrast(theme[&format!("c{index}")], theme[ground]);
                assert!(contrast >= 3.0, "colour {index} on {ground}: {contrast:.2} in {root}");
            }
        }
    }
}

#[test]
fn a_protocol_without_a_leader_has_no_outage_after_a_leader_crash() {
    use consensus_bench_data::results::{CycleRecord, EpisodeRecord, Strike};

    let page_with = |hit_leader: bool| {
        let mut run = samples::run();
        let row = run.results.iter_mut().find(|row| !row.faults.is_empty()).unwrap();
        let event = *row.scenario.work.events().next().unwrap();
        let [began_ns, held_ns, lifted_ns, ended_ns] = [0, 0, 1, 1];
        let strike = Strike {
            event,
            replicas: vec![0],
            hit_leader,
            began_ns,
            held_ns,
            lifted_ns,
            ended_ns,
            met_no_flush: false,
        };
        let cycles = vec![CycleRecord { strikes: vec![strike], ..CycleRecord::default() }];
        row.record.episodes = vec![EpisodeRecord { name: "crash_leader".into(), cycles }];
        page(&samples::material_from_results("a", run))
    };
    let marks =
        ["after a leader crash", "a crash of the leader.", "raft-rs has no leader, so replica 0 was struck"];
    let [with, without] = [true, false].map(page_with);
    assert_eq!(marks.map(|mark| with.contains(mark)), [true, true, false]);
    assert_eq!(marks.map(|mark| without.contains(mark)), [false, false, true]);
}
