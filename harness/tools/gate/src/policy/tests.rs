use proptest::prelude::*;

use super::*;

fn parse(text: &str) -> Result<Policy, String> {
    Policy::parse(Path::new("ci/policy.toml"), text).map_err(|error| error.to_string())
}

#[test]
fn what_is_left_out_is_as_shipped() {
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
fn a_policy_reads_the_same_however_it_was_saved() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("policy.toml");
    let text = "[paired]\ntolerance = 0.1\n";
    for (how, bytes) in text::as_saved(text) {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(Policy::read(&path).unwrap(), parse(text).unwrap(), "{how}");
    }
}

#[test]
fn the_last_rule_that_fits_and_says_something_decides() {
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
    assert_eq!((both.effect, both.tolerance, both.owner.as_deref()), (Effect::Warn, 0.1, Some("net")));
    let first = of(Tier::Exact, "wan/raft-rs");
    assert_eq!((first.effect, first.tolerance), (Effect::Block, 0.5));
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
fn a_rule_for_a_metric_that_there_is_not_is_refused() {
    let policy = parse("[[rule]]\ntier = \"exact\"\nmetric = \"mesages*\"\neffect = \"warn\"").unwrap();
    let known = [("cost/raft-rs", "messages_per_commit"), ("cost/raft-rs", "bytes_per_commit")];
    let path = Path::new("ci/policy.toml");
    let error = policy.check_names(path, Tier::Exact, known.iter().copied()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "policy ci/policy.toml: rule 1: nothing in tier exact is called `mesages*` of */*"
    );
    policy.check_names(path, Tier::Paired, known.iter().copied()).unwrap();
}

#[test]
fn a_rule_for_a_protocol_that_there_is_not_is_refused_in_every_tier() {
    let policy = parse("[[rule]]\nmetric = \"*\"\nprotocol = \"pbftt*\"\neffect = \"warn\"").unwrap();
    let error = policy.check_protocols(Path::new("ci/policy.toml"), &["pbft", "raft-rs"]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "policy ci/policy.toml: rule 1: no protocol is called `pbftt*`; available: pbft, raft-rs"
    );
    policy.check_protocols(Path::new("ci/policy.toml"), &["pbftt-signed"]).unwrap();
}

#[test]
fn rules_that_ship_may_name_what_another_workspace_does_not_run() {
    let inherited = parse("[targets]\nscenarios = [\"high_load\"]").unwrap();
    assert!(inherited.rules.iter().any(|rule| rule.scenario == "resources"));
    let known = [("high_load/mine", "response_ns_p99")];
    inherited.check_names(Path::new("p"), Tier::Targets, known.into_iter()).unwrap();
    inherited.check_protocols(Path::new("p"), &["mine"]).unwrap();
}

#[test]
fn a_slip_in_a_rule_for_all_tiers_fits_nothing() {
    let policy = parse(
        "[[rule]]\nmetric = \"mesages*\"\neffect = \"warn\"\n[[rule]]\nmetric = \"messages*\"\neffect = \"warn\"",
    )
    .unwrap();
    assert_eq!(policy.rules_without_effect(&[(Tier::Exact, "cost/a", "messages_per_commit")]), [1]);
}

#[test]
fn a_tier_that_is_ignored_but_for_some_of_it_runs() {
    let ignored = "[exact]\neffect = \"ignore\"\n";
    assert!(!parse(ignored).unwrap().runs(Tier::Exact));
    let some = "[[rule]]\ntier = \"exact\"\nmetric = \"*_messages_per_commit\"\neffect = \"block\"";
    let policy = parse(&format!("{ignored}{some}")).unwrap();
    assert!(policy.runs(Tier::Exact));
    assert_eq!(policy.ruling(Tier::Exact, "cost/a", "lan_bytes_per_commit").effect, Effect::Ignore);
    assert_eq!(policy.ruling(Tier::Exact, "cost/a", "lan_messages_per_commit").effect, Effect::Block);
}

proptest! {
    #[test]
    fn patterns_are_those_of_a_regular_expression(pattern in "[ab*]{0,6}", name in "[ab]{0,8}") {
        let text = format!("^{}$", pattern.replace('*', ".*"));
        prop_assert_eq!(is_like(&pattern, &name), regex::Regex::new(&text).unwrap().is_match(&name));
    }

    #[test]
    fn no_text_makes_it_panic(text in "\\PC{0,200}") {
        let _ = parse(&text);
    }
}
