//! Tests `tune` on the command line: results are written, applied and remembered, and errors take one line.

use crate::place::{Place, text};

/// A scenario for a pipeline that is far too narrow for its links. It uses virtual time, so it runs quickly.
const SCENARIO: &str = r#"
[[scenario]]
name = "narrow"

[scenario.measure]
kind = "exact"
topologies = ["wan3"]
replicas = [3]
clients = [64]
commits = 300
costs = { wake_up_ns = 1500, message_ns = 500, request_ns = 400, delivery_ns = 100 }
cores = 1
"#;

/// A similar scenario with several topologies and cluster sizes.
const WIDE: &str = r#"
[[scenario]]
name = "wide"

[scenario.measure]
kind = "exact"
topologies = ["lan", "wan3"]
replicas = [3, 5]
clients = [64]
commits = 300
"#;

fn place() -> Place {
    Place::with("s.toml", format!("{SCENARIO}{WIDE}"))
}

const TUNE: &str = "tune raft-rs --file s.toml --scenario narrow --goal max-throughput \
                    --set max_inflight_messages=1 --tunable max_inflight_messages --blocks 16";

#[test]
fn what_is_found_is_applied_and_the_next_tuning_starts_from_it() {
    let place = place();
    let text = place.says(&format!("{TUNE} --output tuned.toml"));
    assert!(text.contains("no earlier trials"), "{text}");
    assert!(text.contains("Better, measured again: max_inflight_messages 1 → "), "{text}");
    assert!(text.contains("written to tuned.toml"), "{text}");

    let tuned = place.path().join("tuned.toml");
    let applied = std::fs::read_to_string(&tuned).unwrap();
    assert!(applied.contains("[settings.raft-rs]\nmax_inflight_messages = "), "{applied}");
    let command = "run --file s.toml --protocol raft-rs --settings tuned.toml --format json --quiet";
    let set = place.json(command)["results"][0]["settings"]["max_inflight_messages"].as_f64().unwrap();
    assert!(set > 1.0);
    let on_top = place.json(&format!("{command} --set max_inflight_messages=3"));
    assert_eq!(on_top["results"][0]["settings"]["max_inflight_messages"], 3.0);

    let trials = place.json("history trials --protocol raft-rs --format json");
    let tried = trials.as_array().unwrap().len();
    assert!(tried > 4 && trials[0]["is_virtual"] == true, "{trials}");
    let again = place.json(&format!("{TUNE} --format json"));
    assert_eq!(again["known"], tried, "{again}");
    assert!(place.says("history trials").contains("max_inflight_messages="));
    let other = place.json(&format!("{TUNE} --clients 32 --format json"));
    assert_eq!(other["known"], 0, "another load, another answer");

    // If the current settings are kept, the file stays unchanged.
    let stands = "tune raft-rs --file s.toml --scenario narrow --goal max-throughput \
                  --tunable batch_append_flag --blocks 4 --output tuned.toml";
    let text = place.says(stands);
    assert!(
        text.contains("Keeping current settings") && text.contains("nothing to write to tuned.toml"),
        "{text}"
    );
    assert_eq!(std::fs::read_to_string(&tuned).unwrap(), applied);
    let pruned = place.says("history prune --older-than 0s");
    assert!(pruned.ends_with(" trials of `tune` removed\n") && !pruned.contains(" 0 trials"), "{pruned}");
    assert!(place.says("history trials").contains("no trial matches"));
    assert_eq!(place.json(&format!("{TUNE} --format json"))["known"], 0);
}

#[test]
fn scenario_with_several_clusters_requires_choosing_one() {
    let place = place();
    let tune = "tune raft-rs --file s.toml --scenario wide --goal max-throughput \
                --tunable batch_append_flag --blocks 4 --no-history";
    let error = place.refuses(tune, 2);
    assert!(error.contains("name one with `--topology`; available: lan, wan3"), "{error}");
    let error = place.refuses(&format!("{tune} --topology wan3"), 2);
    assert!(error.contains("name one with `--replicas`; available: 3, 5"), "{error}");
    let text = place.says(&format!("{tune} --topology wan3 --replicas 5"));
    assert!(text.starts_with("wide/raft-rs: max-throughput, 64 clients; wan3, 5 replicas\n"), "{text}");
    let error = place.refuses("tune raft-rs --scenario low_load --goal min-p99 --topology wan3", 2);
    assert!(error.contains("`--delay` sets the link delay for other loads"), "{error}");
}

/// Returns a folder with the scenario that the guide adapts to.
fn place_of_the_guide() -> Place {
    Place::with("s.toml", include_str!("../../../docs/examples/light-then-heavy.toml"))
}

#[test]
fn adapting_to_a_light_and_a_heavy_load_beats_every_fixed_value() {
    for protocol in ["raft-rs", "omnipaxos"] {
        let found = place_of_the_guide().json(&format!(
            "tune {protocol} --file s.toml --scenario simulated --adapt --target p99<20ms --format json"
        ));
        let number = |path: &str| found.pointer(path).unwrap().as_f64().unwrap();
        assert_eq!(found["tunable"], "linger_us", "{found}");
        for run in ["adapted", "best_fixed"] {
            assert!(
                number(&format!("/{run}/phases/0/held")).min(number(&format!("/{run}/phases/1/held"))) >= 0.9,
                "{found}"
            );
        }
        assert!(number("/adapted/phases/0/value") != number("/adapted/phases/1/value"), "{found}");
        assert!(number("/adapted/cost") < number("/best_fixed/cost"), "{found}");
        assert!(number("/best_fixed/cost") < number("/defaults/cost"), "{found}");
    }
}

#[test]
fn adapt_finds_a_short_linger_under_a_tight_target() {
    let found = place_of_the_guide()
        .json("tune raft-rs --file s.toml --scenario simulated --adapt --target p99<12ms --rate 5000 --intervals 24 --tunable linger_us --format json");
    let number = |path: &str| found.pointer(path).unwrap().as_f64().unwrap();
    assert!(number("/adapted/phases/0/held") >= 0.9, "{found}");
    assert!(number("/adapted/cost") < 0.5 * number("/defaults/cost"), "{found}");
}

#[test]
fn adapt_says_if_a_tunable_gains_nothing_or_the_target_is_unreachable() {
    let place = place_of_the_guide();
    let tune = "tune raft-rs --file s.toml --scenario simulated --adapt --rate 500 --intervals 12 --tunable";
    let text = place.says(&format!("{tune} max_size_per_msg_bytes --target p99<20ms"));
    assert!(text.contains("Keep the defaults") && text.contains("p99, defaults"), "{text}");
    assert!(text.lines().count() < 16 && !text.contains("best fixed"), "{text}");
    let output = place.run(&format!("{tune} linger_us --target p99<100us"));
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("p99<0.1ms is unreachable at 500 requests/s: the best p99 was "), "{text}");
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn adapt_lowers_a_tunable_whose_smaller_values_cost_less() {
    let found = place_of_the_guide().json("tune pbft --file s.toml --scenario simulated --adapt --target p99<40ms --rate 500 --intervals 16 --tunable window_batches --format json");
    let number = |path: &str| found.pointer(path).unwrap().as_f64().unwrap();
    assert!(number("/adapted/phases/0/value") < number("/defaults/phases/0/value"), "{found}");
    assert!(number("/adapted/cost") < 0.9 * number("/defaults/cost"), "{found}");
}

#[test]
fn adapt_credits_only_a_tunable_that_comes_closer_to_an_unreachable_target() {
    let place = place_of_the_guide();
    let says = |flags: &str| {
        let tune = "tune raft-rs --file s.toml --scenario simulated --adapt --target p99<1ms --rate 500 --intervals 16";
        String::from_utf8_lossy(&place.run(&format!("{tune} {flags}")).stdout).replace('\n', " ")
    };
    let text = says("--tunable max_size_per_msg_bytes");
    assert!(text.contains("no tunable is adapted") && text.contains("with the defaults."), "{text}");
    let text = says("--set linger_us=30000");
    assert!(
        text.contains("linger_us is adapted")
            && text.contains("comes closer to the target than the defaults"),
        "{text}"
    );
}

#[test]
fn the_cost_of_adapting_counts_commits_that_end_after_their_interval() {
    let found = place_of_the_guide().json("tune raft-rs --file s.toml --scenario simulated --adapt --target p99<20ms --rate 500 --tunable linger_us --interval-duration 10ms --format json");
    // Each of the three replicas flushes a command at most once.
    assert!(found["defaults"]["cost"].as_f64().unwrap() <= 3.0, "{}", found["defaults"]);
    assert_eq!(found["intervals"][1]["from_s"], 0.04, "a shorter interval would hide every miss");
}

#[test]
fn adapt_says_if_it_had_too_few_intervals_or_requests() {
    let place = place_of_the_guide();
    let tune =
        "tune raft-rs --file s.toml --scenario simulated --adapt --target p99<20ms --tunable linger_us";
    let text = text(&place.run(&format!("{tune} --intervals 9")).stdout).replace("\n ", "");
    assert!(text.contains("more `--intervals`") && !text.contains("Keep the defaults"), "{text}");
    let output = place.run(&format!("{tune} --rate 0.01"));
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("was not judged") && !text.contains("NaN") && !text.contains("Keep"), "{text}");
    assert_eq!(output.status.code(), Some(4));
    let chart = text.lines().find(|line| line.starts_with(" p99, defaults")).unwrap();
    assert!(chart.chars().filter(|mark| ('▁'..='█').contains(mark)).count() < 10, "{text}");
}

#[test]
fn a_target_that_is_not_met_is_no_success_in_any_format() {
    let place = place_of_the_guide();
    let tune = "tune raft-rs --file s.toml --scenario simulated --goal min-p99 --tunable batch_append_flag --blocks 4";
    for (flags, verdict, words, code) in [
        ("--rate 500 --target p99<1s", "met", "Keeping current", 0),
        ("--rate 500 --target p99<1ms", "missed", "p99<1ms is missed", 3),
        // The leader serves 10,000 requests/s, and a short block ends before the backlog shows.
        ("--rate 11000 --target p99<500ms", "unreachable", "overloaded", 2),
    ] {
        let [told, json] =
            ["text", "json"].map(|format| place.run(&format!("{tune} {flags} --format {format}")));
        assert_eq!([told.status.code(), json.status.code()], [Some(code); 2], "{flags}");
        let told = text(&told.stdout);
        assert!(told.contains(words) && told.contains("Keep") == (code == 0), "{told}");
        let json: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
        assert!(json["target_verdict"] == verdict && json["unmet"].is_null() == (code == 0), "{json}");
    }
}

#[test]
fn adapt_meets_no_target_above_the_capacity_however_lax() {
    let tune = "tune raft-rs --file s.toml --scenario simulated --adapt --tunable max_size_per_msg_bytes";
    let output = place_of_the_guide().run(&format!("{tune} --rate 10300 --target p99<990ms"));
    let told = text(&output.stdout);
    assert!(
        output.status.code() == Some(2) && told.contains("overloaded") && !told.contains("Keep"),
        "{told}"
    );
}

/// A leader that serves 1,000 requests/s.
const LIMITED: &str = "[[scenario]]\nname = 'limited'\narrivals = 'constant'\n\
    measure = { kind = 'exact', replicas = [3], rates_per_s = [50, 1100], commits = 500, costs = { request_ns = 1_000_000 } }";

#[test]
fn a_target_must_hold_at_every_rate_of_the_scenario() {
    let tune =
        "tune raft-rs --file s.toml --scenario limited --goal min-p99 --tunable batch_append_flag --blocks 4";
    let output = Place::with("s.toml", LIMITED).run(&format!("{tune} --target p99<100ms"));
    assert!(output.status.code() == Some(2) && text(&output.stdout).contains("overloaded"), "{output:?}");

    // At the higher rate a batch fills in 8 ms, and at the lower one it waits for the whole linger.
    let lingering = "--set linger_us=50000 --set largest_proposal_commands=4 --target p99<30ms";
    let output =
        Place::with("s.toml", LIMITED.replace("50, 1100", "500, 50")).run(&format!("{tune} {lingering}"));
    let told = text(&output.stdout);
    assert!(output.status.code() == Some(3) && told.contains("is missed: at 50 requests/s"), "{output:?}");
}

#[test]
fn an_overload_far_below_one_per_cent_meets_no_target() {
    let place = Place::with("s.toml", LIMITED);
    let tune = "tune raft-rs --file s.toml --scenario limited --target p99<990ms";
    for manner in
        ["--adapt --tunable max_size_per_msg_bytes", "--goal min-p99 --tunable batch_append_flag --blocks 4"]
    {
        for (rate, code) in [(995, 0), (1_002, 2)] {
            let output = place.run(&format!("{tune} {manner} --rate {rate}"));
            assert_eq!(output.status.code(), Some(code), "{manner} at {rate}: {}", text(&output.stdout));
        }
    }
}

#[test]
fn a_load_that_exceeds_the_memory_is_refused_with_its_size() {
    let tune = "tune raft-rs --file s.toml --scenario simulated --target p99<20ms --rate 1000000";
    let error =
        place_of_the_guide().refuses(&format!("{tune} --adapt --interval-duration 10m --intervals 10000"), 2);
    assert!(error.contains("it needs ") && error.contains("B of memory"), "{error}");
}

#[test]
fn flags_without_an_effect_are_accepted_with_a_note() {
    let flags = "--no-history --block-duration 50ms --clients 8 --rate 9";
    let output = place().run(&format!("{TUNE} {flags}"));
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{notes}");
    for flag in ["block-duration", "rate"] {
        assert!(notes.contains(&format!("`--{flag}` has no effect, because ")), "{notes}");
    }
}

#[test]
fn hooks_that_do_not_run_are_named() {
    let place = Place::with("s.toml", format!("{SCENARIO}[scenario.hooks]\npre = ['touch ran']\n"));
    let output = place.run(&format!("{TUNE} --no-history"));
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(notes.contains("narrow: this command does not run the scenario's hooks"), "{notes}");
    assert!(output.status.success() && !place.path().join("ran").exists());
}

#[test]
fn invalid_tuning_arguments_are_refused_in_one_line() {
    let place = place();
    for (arguments, expected) in [
        ("--goal min-p99 --tunable window", "raft-rs has no tunable `window`; "),
        ("--goal min-p99 --target p99=4", "`p99=4` is not a valid target: write p99<TIME"),
        ("--goal min-p99 --budget soon", "write a time with its unit"),
        ("--goal min-p99 --set heartbeat_ms=5000", "election_min_ms = 2239.05"),
        ("--adapt --target p99<1s --rate 9 --tunable batch_append_flag", "can't change while a cluster runs"),
        ("--adapt --target p99<1s", "`--adapt` needs an offered rate"),
        (
            "--adapt --target p99<1s --rate 9 --tunable linger_us --tunable max_inflight_messages",
            "`--adapt` adapts one tunable",
        ),
        ("--goal min-p99 --rate 0", "0 requests/s is not a valid rate"),
        ("--goal min-p99 --rate nan", "NaN requests/s is not a valid rate"),
        ("--goal max-throughput --clients 0", "0 clients send no requests"),
        ("--goal min-p99 --output s.toml", "s.toml: "),
    ] {
        let error = place.refuses(&format!("tune raft-rs --file s.toml --scenario narrow {arguments}"), 2);
        assert!(error.contains(expected), "{arguments}: {error}");
    }
    let gossip = "tune plumtree --file s.toml --scenario narrow --goal max-throughput";
    assert!(
        place.refuses(gossip, 2).contains("so a closed loop might never finish; choose the goal min-p99")
    );
    std::fs::write(place.path().join("bad.toml"), "[settings.raft]\nlinger_us = 1\n").unwrap();
    let error = place.refuses("run --file s.toml --protocol raft-rs --settings bad.toml", 2);
    assert!(error.contains("bad.toml: `raft` is a family"), "{error}");
}

#[test]
fn a_time_out_below_the_round_trip_is_named_and_is_no_success() {
    let place = Place::with(
        "s.toml",
        "[[scenario]]\nname = \"impatient\"\ntimeout_ms = 100\n[scenario.measure]\nkind = \"exact\"\ntopologies = [\"wan3\"]\n\
         replicas = [3]\nclients = [2]\nrates_per_s = [20]\ncommits = 100\nwarm_up_commits = 20\nrecovery = false",
    );
    let tune = "tune raft-rs --file s.toml --scenario impatient";
    for flags in ["--goal min-p99 --blocks 8 --no-history", "--adapt --intervals 20 --target p99<500ms"] {
        let ran = place.run(&format!("{tune} {flags}"));
        let said = text(&[ran.stdout, ran.stderr].concat());
        assert!(
            !ran.status.success() && said.contains("`timeout_ms`") && !said.contains("overloaded"),
            "{said}"
        );
    }
    place.says("run --file s.toml --protocol raft-rs");
    let advice = place.says("recommend latest");
    assert!(advice.contains("raise the scenario's `timeout_ms`"), "{advice}");
}
