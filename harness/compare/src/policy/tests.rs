use proptest::prelude::*;

use super::*;

fn parse(text: &str) -> Result<Policy, String> {
    Policy::parse(Path::new("ci/policy.toml"), text).map_err(|error| error.to_string())
}

#[test]
fn omitted_keys_take_the_shipped_values() {
    let shipped = Policy::shipped().unwrap();
    let own = parse("[paired]\ntolerance = 0.1\n").unwrap();
    assert_eq!(own.paired.tolerance, 0.1);
    assert_eq!(own.paired.confirm_pairs, shipped.paired.confirm_pairs);
    assert_eq!(own.exact, shipped.exact);
    let on_cpu_time =
        |policy: &Policy| policy.ruling(Tier::Paired, "commit/raft-rs", "cpu_ns_per_commit").tolerance;
    assert_eq!((on_cpu_time(&shipped), on_cpu_time(&own)), (0.03, 0.1));
    assert_eq!(parse("[paired]\nblock_ms = 100\n").unwrap().rules, shipped.rules);
    let target = |policy: &Policy| policy.has_target("high_load/raft-rs");
    assert!(target(&shipped) && target(&own));
}

#[test]
fn policy_reads_the_same_in_every_encoding() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("policy.toml");
    let text = "[paired]\ntolerance = 0.1\n";
    for (how, bytes) in text::as_saved(text) {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(Policy::read(&path).unwrap(), parse(text).unwrap(), "{how}");
    }
}

#[test]
fn the_plain_name_of_a_count_stands_for_all_its_cells() {
    let policy = parse("[[rule]]\nmetric = 'bytes_per_commit'\ntolerance = 0.01").unwrap();
    let tolerance = |metric| policy.ruling(Tier::Exact, "cost/raft-rs", metric).tolerance;

    assert_eq!(tolerance("lan_replicas_3_clients_1_bytes_per_commit"), 0.01);
    assert_eq!(tolerance("lan_replicas_3_clients_1_allocated_bytes_per_commit"), 0.02);
}

#[test]
fn last_matching_rule_that_sets_a_key_wins() {
    let policy = parse(
        r#"
        [[rule]]
        metric = "*_latency_*"
        owner = "net"
        tolerance = 0.5
        [[rule]]
        tier = "exact"
        protocol = "pbft*"
        metric = "*_latency_ns_p99"
        effect = "warn"
        tolerance = 0.1
        "#,
    )
    .unwrap();
    let of = |tier, row| policy.ruling(tier, row, "lan_client_latency_ns_p99");
    let both = of(Tier::Exact, "wan/pbft-signed/seed=2");
    assert_eq!((both.effect, both.tolerance, both.owner.as_deref()), (VerdictEffect::Warn, 0.1, Some("net")));
    let first = of(Tier::Exact, "wan/raft-rs");
    assert_eq!((first.effect, first.tolerance), (VerdictEffect::Block, 0.5));
    assert_eq!(of(Tier::Paired, "wan/pbft").tolerance, 0.5);
}

#[test]
fn a_mistake_is_told_on_one_line_with_its_place() {
    insta::assert_snapshot!(
        [
            "[paired]\ntolerance = -1",
            "[paired]\ntolerence = 0.1",
            "[exact]\neffect = \"blok\"",
            "[paired\n",
            "[[rule]]\nmetric = \"x\"",
            "[[rule]]\nmetric = \"x\"\nat_most = 3",
            "[[rule]]\ntier = \"targets\"\nat_most = nan",
            "[[rule]]\neffect = \"warn\"",
            "[[rule]]\nmetric = \"x\"\ntolerance = 5",
            "[rule]\nmetric = \"x\"\ntolerance = 0.05",
            "[[rule]]\ntier = \"targets\"\nmetric = \"success_ratio\"\nat_least = 95",
            "[exact]\nsignificance = 0.05",
            "[[rule]]\nmetrik = \"x\"",
            "rule = 3",
            "safety = 3",
        ]
        .map(|text| parse(text).unwrap_err())
        .join("\n")
    );
}

#[test]
fn rule_for_an_unknown_metric_is_refused() {
    let policy = parse("[[rule]]\ntier = \"exact\"\nmetric = \"mesages*\"\neffect = \"warn\"").unwrap();
    let known = [("cost/raft-rs", "messages_per_commit"), ("cost/raft-rs", "bytes_per_commit")];
    let path = Path::new("ci/policy.toml");
    let error = policy.check_names(path, Tier::Exact, known.iter().copied()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "policy ci/policy.toml: rule 1: tier exact has no metric `mesages*` for */*"
    );
    policy.check_names(path, Tier::Paired, known.iter().copied()).unwrap();
}

#[test]
fn rule_for_an_unknown_protocol_is_refused_in_every_tier() {
    let policy = parse("[[rule]]\nmetric = \"*\"\nprotocol = \"pbftt*\"\neffect = \"warn\"").unwrap();
    let error = policy.check_spelling(Path::new("ci/policy.toml"), &["pbft", "raft-rs"], &[]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "policy ci/policy.toml: rule 1: no protocol is called `pbftt*`; available: pbft, raft-rs; did you mean `pbft`?"
    );
    policy.check_spelling(Path::new("ci/policy.toml"), &["pbftt-signed"], &[]).unwrap();
}

#[test]
fn shipped_rules_may_name_unused_scenarios_and_protocols() {
    let inherited = parse("[targets]\nscenarios = [\"high_load\"]").unwrap();
    assert!(inherited.rules.iter().any(|rule| rule.scenario == "resources"));
    let known = [("high_load/mine", "response_ns_p99")];
    inherited.check_names(Path::new("p"), Tier::Targets, known.into_iter()).unwrap();
    inherited.check_spelling(Path::new("p"), &["mine"], &[]).unwrap();
}

#[test]
fn misspelled_rule_without_a_tier_matches_nothing() {
    let policy = parse(
        "[[rule]]\nmetric = \"mesages*\"\neffect = \"warn\"\n[[rule]]\nmetric = \"messages*\"\neffect = \"warn\"",
    )
    .unwrap();
    assert_eq!(policy.rules_without_effect(&[(Tier::Exact, "cost/a", "messages_per_commit")]), [1]);
}

#[test]
fn ignored_tier_runs_if_a_rule_enables_a_metric() {
    let ignored = "[exact]\neffect = \"ignore\"\n";
    assert!(!parse(ignored).unwrap().runs(Tier::Exact));
    let some = "[[rule]]\ntier = \"exact\"\nmetric = \"*_messages_per_commit\"\neffect = \"block\"";
    let policy = parse(&format!("{ignored}{some}")).unwrap();
    assert!(policy.runs(Tier::Exact));
    assert_eq!(policy.ruling(Tier::Exact, "cost/a", "lan_bytes_per_commit").effect, VerdictEffect::Ignore);
    assert_eq!(policy.ruling(Tier::Exact, "cost/a", "lan_messages_per_commit").effect, VerdictEffect::Block);
}

#[test]
fn rule_for_a_protocol_applies_to_its_modes_of_reads() {
    let policy = parse("[[rule]]\nprotocol = 'a'\ntolerance = 0.5").unwrap();
    let applies = |row| policy.ruling(Tier::Exact, row, "total_messages").tolerance == 0.5;
    assert_eq!(["mine/a", "mine/a:quorum", "mine/ab"].map(applies), [true, true, false]);
}

proptest! {
    #[test]
    fn wildcard_matching_agrees_with_a_regex(pattern in "[ab?*]{0,6}", name in "[ab?]{0,8}") {
        let text = format!("^{}$", pattern.replace('?', "[?]").replace('*', ".*"));
        prop_assert_eq!(matches_pattern(&pattern, &name), regex::Regex::new(&text).unwrap().is_match(&name));
    }

    #[test]
    fn parser_never_panics(text in "\\PC{0,200}") {
        let _ = parse(&text);
    }
}

#[test]
fn shipped_policy_tolerates_less_for_cpu_time_than_for_other_timings() {
    let tolerance =
        |quantity| with_tolerance_of_row(quantity, &Policy::shipped().unwrap(), "commit/p").tolerance;
    assert_eq!(BlockQuantity::LOAD_QUANTITIES.map(tolerance), [0.03, 0.05, 0.05]);
}
