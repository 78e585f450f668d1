//! Tests `--output`: standard output must contain the file and nothing else.

use crate::place::{Place, text};

const RUN: &[u8] = consensus_bench_data::files::SAMPLE;

fn place() -> Place {
    Place::with("results.json", RUN)
}

#[test]
fn standard_output_holds_the_file_alone() {
    let place = place();
    for (arguments, begin) in [
        ("export results.json --format bencher --output -", "{\n  \"high_load/openraft\""),
        ("export results.json --format critcmp --output -", "{\n  \"name\""),
        ("export results.json --format openmetrics --output /dev/stdout", "# "),
        ("report results.json --output -", "<!DOCTYPE html>"),
    ] {
        let output = place.run(arguments);
        let [text, said] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(output.status.success() && text.starts_with(begin), "{arguments}: {said}");
        assert!(!text.contains("numbers\n") && !text.contains("report: -"), "{arguments}");
        assert!(said.contains(" numbers\n") || said.contains("report: -"), "{said}");
    }
    assert!(!place.path().join("-").exists());
}

#[test]
fn neither_an_input_nor_a_read_only_file_is_replaced() {
    let place = place();
    let input = place.path().join("results.json");
    let kept = place.path().join("kept");
    std::fs::copy(&input, &kept).unwrap();
    std::fs::set_permissions(&kept, std::os::unix::fs::PermissionsExt::from_mode(0o444)).unwrap();
    for command in ["report results.json", "export results.json --format bencher"] {
        assert!(
            place.refuses(&format!("{command} --output ./results.json"), 2).contains("replace the input")
        );
        assert!(place.refuses(&format!("{command} --output kept"), 1).contains("it is read-only"));
    }
    assert_eq!([input, kept].map(|file| std::fs::read(file).unwrap()), [RUN, RUN]);
}

#[test]
fn two_files_do_not_fit_one_output() {
    let place = place();
    let output = place.run("export results.json --format action-benchmark --output -");
    assert_eq!(output.status.code(), Some(2));
    assert!(output.stdout.is_empty());
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.ends_with("can hold only one: name a file, as in numbers.json\n"), "{said}");
}

#[test]
fn history_with_a_violation_has_its_own_exit_code() {
    let place = Place::with("stale.edn", include_bytes!("../../../harness/tests/it/imports/stale.edn"));
    let output = place.run("import stale.edn");
    assert_eq!(output.status.code(), Some(6));
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(
        said.contains("SAFETY VIOLATION, so numbers are withheld: register 7 is not linearizable"),
        "{said}"
    );
}

#[test]
fn a_history_that_was_not_checked_has_its_own_exit_code() {
    let place = Place::with("adds.txt", b"0 :invoke :add 1\n0 :ok :add 1\n");
    let output = place.run("import adds.txt");
    assert_eq!(output.status.code(), Some(7));
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said.contains("safety was not checked for the set: nothing was read"), "{said}");
}

#[test]
fn what_jepsen_leaves_is_imported_or_gets_its_true_reason() {
    const READ: &str =
        "{:type :invoke, :f :read, :value nil, :process 0}\n{:type :ok, :f :read, :value nil, :process 0}\n";
    const RESULTS: &str = "{:linear {:valid? false,\n :op {:process 0, :type :ok, :f :read, :value 3},\n \
                           :model #knossos.model.Inconsistent{:msg \"can't read 3\"}},\n :valid? false}";
    let place = Place::new();
    let test = place.path().join("store/latest");
    std::fs::create_dir_all(&test).unwrap();
    for (name, content) in [("history.edn", READ), ("results.edn", RESULTS), ("test.edn", "{:name \"etcd\"}")]
    {
        std::fs::write(test.join(name), content).unwrap();
    }
    std::fs::write(test.join("rate.png"), b"\x89PNG\r\n\x1a\n\0").unwrap();
    for path in ["store", "store/latest", "store/latest/history.edn"] {
        let shown = text(&place.run(&format!("import {path}")).stdout);
        assert!(shown.contains("not checked for the reads: nothing was written"), "{path}: {shown}");
    }
    for (path, reason) in [
        ("store/latest/results.edn", "import the history.edn beside it"),
        ("store/latest/test.edn", "not a file that can be imported"),
        ("store/latest/rate.png", "save the file as UTF-8"),
        (".", "a folder without Jepsen's history.edn"),
    ] {
        let error = place.refuses(&format!("import {path}"), 2);
        assert!(error.contains(reason), "{error}");
    }
}
