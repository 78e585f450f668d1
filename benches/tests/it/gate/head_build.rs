//! Tests that every tier runs in the head's build, and that nothing which a change removes goes unsaid.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use consensus_bench_compare::view::json::{GateReport, GateVerdict};

use super::{BRIEF_POLICY, Repository, forwarding, reported};

/// The exit code of a gate that runs in a build with the feature `marked`.
const MARKED: i32 = 42;

/// Returns a repository whose head has this statement in its program, and whose policy builds it with the feature `marked`.
fn with_change(statement: &str) -> Repository {
    let repository = Repository::new();
    let arguments = "'--features', 'marked'";
    repository.commit_program("0", "[features]\nmarked = []", arguments);
    repository.write(
        "ci/policy.toml",
        &format!("{BRIEF_POLICY}[build]\narguments = [{arguments}]\nprogram = 'own'"),
    );
    repository.write("main.rs", &forwarding(""));
    repository.commit();
    repository.write("main.rs", &forwarding(statement));
    repository.commit();
    repository
}

#[test]
fn the_build_of_the_policy_judges_with_and_without_a_base() {
    let statement = format!("if cfg!(feature = \"marked\") && !is_asked {{ std::process::exit({MARKED}) }}");
    let repository = with_change(&statement);
    for arguments in
        ["--tier safety --base HEAD^", "--tier exact --base HEAD^", "--tier safety", "--tier targets"]
    {
        let (code, said) = repository.gate(arguments);
        assert_eq!(code, Some(MARKED), "{arguments}: {said}");
    }
    repository.write("main.rs", &forwarding(""));
    assert_eq!(
        repository.gate("--tier safety --base HEAD^").0,
        Some(0),
        "a working tree with changes is the head"
    );
}

#[test]
fn a_head_that_the_policy_cannot_build_is_no_pass() {
    let repository = with_change("#[cfg(feature = \"marked\")] broken();");
    for arguments in ["--tier safety --base HEAD^", "--tier safety"] {
        let (code, said) = repository.gate(&format!("{arguments} --write markdown=target/comment.md"));
        assert!(code == Some(1) && said.contains("head does not build"), "{arguments}: {said}");
        let comment = repository.read("target/comment.md");
        assert!(
            comment.contains("## Blocked: the head does not build")
                && comment.contains("cannot find function"),
            "{comment}"
        );
        std::fs::remove_file(repository.path().join("target/comment.md")).unwrap();
    }
    repository.write("main.rs", "fn main() {}");
    let (code, said) = repository.gate("--tier safety");
    assert!(code == Some(1) && said.contains("`own` must run `consensus_bench::cli::main`"), "{said}");
}

#[test]
fn a_head_that_does_not_build_gets_its_report_in_the_format_that_was_asked_for() {
    let repository = with_change("#[cfg(feature = \"marked\")] broken();");
    let output = repository.run("gate --protocol raft-rs --tier safety --format json");
    let report = GateReport::parse("stdout".as_ref(), &output.stdout).unwrap();
    assert_eq!((output.status.code(), report.verdict), (Some(1), GateVerdict::ToolFailure));
    assert!(report.tiers[0].findings[0].reason.as_ref().unwrap().contains("cannot find function"));
}

#[test]
fn a_proof_of_a_head_that_does_not_build_is_blocked_and_has_its_json() {
    let repository = Repository::new();
    std::fs::create_dir(repository.path().join("tests")).unwrap();
    repository.write(
        "tests/Cargo.toml",
        "package = { name = 'protocol-conformance', edition = '2024' }\nlib.path = 'lib.rs'",
    );
    repository.write("tests/lib.rs", "");
    let manifest = "package = { name = 'own', edition = '2024', autotests = false }\nbin = [{ name = 'own', path = 'main.rs' }]\n\
                    dev-dependencies.protocol-conformance.path = 'tests'\n[workspace]";
    repository.write("Cargo.toml", manifest);
    repository.write("ci/policy.toml", "build = { arguments = [], program = 'own' }");
    for program in ["fn main() {}", "fn main() { broken }"] {
        repository.write("main.rs", program);
        repository.commit();
    }
    let (code, said) =
        reported(&repository.run("prove --protocol abd --base HEAD^ --write json=target/proof.json"));
    assert!(
        code == Some(1) && said.starts_with("Blocked: the head does not build") && !said.contains("ran abd"),
        "{said}"
    );
    assert!(repository.read("target/proof.json").contains("cannot find value"));
}

#[test]
fn the_script_reports_a_head_that_does_not_build_and_does_not_blame_it_for_a_full_disk() {
    let repository = Repository::new();
    let manifest = "package = { name = 'own', edition = '2024' }\nbin = [{ name = 'consensus-bench', path = 'main.rs' }]\n[workspace]";
    repository.write("Cargo.toml", manifest);
    repository
        .write("full-disk", "#!/bin/sh\necho 'ld: final link failed: No space left on device' >&2; exit 1");
    let linker = repository.path().join("full-disk");
    std::fs::set_permissions(&linker, PermissionsExt::from_mode(0o755)).unwrap();
    for (program, headline, reason) in [
        ("fn main() { \"a\\\\<\" + 1; }", "## Blocked: the head does not build", "cannot add"),
        ("fn main() {}", "## No verdict: the head can't be built on this machine", "No space left"),
    ] {
        repository.write("main.rs", program);
        let output = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("ci/gate"))
            .args("HEAD -- --write markdown=a.md --write=json=a.json --write junit=a.xml".split(' '))
            .current_dir(repository.path())
            .env("CONSENSUS_BENCH_PACKAGE", "own")
            .env("RUSTFLAGS", format!("-C linker={}", linker.display()))
            .env_remove("CARGO_TARGET_DIR")
            .env_remove("CONSENSUS_BENCH_HOME")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(1));
        let report = GateReport::read(&repository.path().join("a.json")).unwrap();
        assert_eq!(report.verdict, GateVerdict::ToolFailure);
        assert_eq!(report.tiers[0].findings.is_empty(), headline.contains("No verdict"));
        assert!(repository.read("a.md").contains(headline), "{}", repository.read("a.md"));
        assert!(
            ["a.md", "a.json", "a.xml"].iter().all(|file| repository.read(file).contains(reason)),
            "{report:?}"
        );
    }
}

#[test]
fn a_tier_that_only_warns_must_finish_even_so() {
    let repository = Repository::new();
    repository.write("baselines/exact.json", "damaged");
    let gate = |effect: &str| {
        repository.write(
            "ci/policy.toml",
            &BRIEF_POLICY.replace("[exact]", &format!("[exact]\neffect = '{effect}'")),
        );
        let (code, said) = repository.gate("--tier safety,exact");
        (code, said.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let (code, said) = gate("warn");
    assert!(
        code == Some(5)
            && said.starts_with("No verdict")
            && said.contains("`effect = \"ignore\"` in [exact]"),
        "{said}"
    );
    assert_eq!(gate("ignore").0, Some(0));
}

#[test]
fn commands_in_the_report_have_the_features_of_the_policy() {
    let repository = with_change("let _changed = 1;");
    repository.write("baselines/exact.json", &repository.read("baselines/exact.json").replace(": 4", ": 3"));
    let said = repository.gate("--tier exact").1.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("`cargo run --release --features marked --bin own -- baseline exact`"), "{said}");
}

#[test]
fn a_change_that_the_program_does_not_contain_is_not_called_no_change() {
    let repository = with_change("#[cfg(any())] slower();");
    let (code, said) = repository.gate("--tier exact,paired --base HEAD^");
    assert!(code == Some(0) && said.starts_with("Passed: the changed sources"), "{said}");
}

#[test]
fn a_program_that_is_older_than_its_sources_is_not_called_unchanged_against_its_own_baseline() {
    let repository = Repository::new();
    repository.write("a.rs", "fn f() {}");
    repository.commit();
    let run =
        |flags: &str| reported(&repository.run(&format!("run -q --scenario cost --protocol abd {flags}")));
    let expect = |code, words: &str| {
        let (found, said) = run("--baseline before --fail-on-regression");
        let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(found == Some(code) && said.contains(words), "{said}");
    };
    assert_eq!(run("--save-baseline before").0, Some(0));
    repository.write("README.md", "a document");
    repository.commit();
    expect(0, "no change was found");

    repository.write("a.rs", "fn g() {}");
    let source = std::fs::File::open(repository.path().join("a.rs")).unwrap();
    source.set_modified(std::time::SystemTime::now() + std::time::Duration::from_secs(60)).unwrap();
    expect(0, "Passed: the changed sources gave the base's program");
    source.set_modified(std::time::UNIX_EPOCH).unwrap();
    expect(5, "a.rs has changed, but the head's program is the base's: cargo may have reused an older build");
}

#[test]
fn a_scenario_that_has_left_its_file_is_named() {
    let repository = Repository::new();
    let scenario = |name: &str| {
        format!(
            "[[scenario]]\nname = '{name}'\nmeasure = {{ kind = 'exact', replicas = [3], clients = [1], commits = 20 }}\n"
        )
    };
    let run =
        |flag: &str| reported(&repository.run(&format!("run -q --file s.toml --protocol abd {flag} a")));
    repository.write("s.toml", &(scenario("kept") + &scenario("dropped")));
    assert_eq!(run("--save-baseline").0, Some(0));
    assert!(!run("--baseline").1.contains("only the base"));
    repository.write("s.toml", &scenario("kept"));
    let said = run("--baseline").1;
    assert!(said.contains("only the base has them: the scenario dropped. If they were removed"), "{said}");
}
