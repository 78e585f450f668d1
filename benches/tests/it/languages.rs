//! Tests replicas that are external programs: the examples of `new --language`, broken programs, and the libraries of
//! `benches/manifests`.

use std::path::{Path, PathBuf};

use consensus_bench_schedules::{Promise, Schedule, ScheduleParameters};
use protocol_core::{Settings, patient};
use serde_json::Value;
use skip::{has, has_python};

use crate::place::{Place, text};
use crate::schedules::run;

const MANIFEST: &str = "./protocol.toml";
/// The file `small.toml`: one cell of `cost` and a short `low_load`, because every step of a replica passes through a pipe.
const SMALL: &str = r#"
[[scenario]]
name = "cost"
measure = { kind = "exact", topologies = ["lan"], replicas = [3], clients = [1], warm_up_commits = 20, commits = 100 }
[[scenario]]
name = "low_load"
phase = [{ kind = "steady", duration_s = 0.5, rate_per_s = 100 }]
"#;

/// Returns a temporary folder with the example for `language`, whose protocol is named `example`.
fn example(language: &str) -> Place {
    let place = Place::with("small.toml", SMALL);
    place.says(&format!("new example --language {language}"));
    for entry in place.path().join("example").read_dir().unwrap().map(Result::unwrap) {
        std::fs::rename(entry.path(), place.path().join(entry.file_name())).unwrap();
    }
    place
}

/// Returns the Python example with a policy that counts only the small `cost`.
fn gated_example() -> Place {
    let place = example("python");
    let policy =
        "[scenarios]\nfiles = [\"../small.toml\"]\n[exact]\nscenarios = [\"cost\"]\nseeded_scenarios = []\n";
    std::fs::create_dir(place.path().join("ci")).unwrap();
    std::fs::write(place.path().join("ci/policy.toml"), policy).unwrap();
    edit(&place, ".gitignore", "/target", "/home");
    place
}

fn edit(place: &Place, file: &str, old: &str, new: &str) {
    let path = place.path().join(file);
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(text.contains(old), "{file} has no {old}");
    std::fs::write(path, text.replace(old, new)).unwrap();
}

fn metric(run: &Value, name: &str) -> Option<f64> {
    let metrics = run["results"][0]["metrics"].as_array().unwrap();
    metrics.iter().find(|metric| metric["name"] == name).and_then(|metric| metric["value"].as_f64())
}

#[test]
fn a_replica_program_gets_skewed_keys() {
    skip::unless!(has_python());
    let place = example("python");
    let manifest = consensus_bench_run::manifests::read(&place.path().join(MANIFEST)).unwrap();
    crate::workload::assert_skew_shows(&*manifest.protocol(&[]).unwrap());
}

#[test]
fn the_example_of_each_language_conforms_and_sends_four_messages_per_commit() {
    for (language, tool, package) in
        [("go", "go version", "golang-go"), ("c", "cc --version", "gcc"), ("python", "python3 -V", "python3")]
    {
        if !has(tool, package) {
            continue;
        }
        let place = example(language);
        let said = place.says(&format!("conformance {MANIFEST}"));
        assert!(
            said.contains("ok       what_replicas_count_adds_up\n") && said.contains(" 0 failed"),
            "{said}"
        );
        assert!(said.contains("skipped  promises_outlast_power_failures: it tolerates no fault"), "{said}");
        let run =
            place.json(&format!("run --protocol {MANIFEST} --file small.toml --scenario cost --format json"));
        assert_eq!(metric(&run, "lan_replicas_3_clients_1_messages_per_commit"), Some(4.0), "{language}");
    }
}

#[test]
fn cpu_time_is_that_of_the_program_and_the_row_says_so() {
    skip::unless!(has_python());
    let place = example("python");
    // Each replica spins for 100 µs of CPU time per command, and the harness needs a small part of that.
    let spin = "        host = self.host\n        end = time.process_time() + 1e-4 * (len(event.data) > 8)\n        \
                while time.process_time() < end:\n            pass\n";
    edit(&place, "main.py", "        host = self.host\n", spin);
    edit(&place, "main.py", "from collections", "import time\nfrom collections");
    // The program is a child of the shell, which only waits for it.
    edit(
        &place,
        "protocol.toml",
        r#"["python3", "-B", "main.py"]"#,
        r#"["sh", "-c", "python3 -B main.py; true"]"#,
    );
    let duration_s = patient(std::time::Duration::from_secs(1)).as_secs();
    let scenario = format!(
        "[[scenario]]\nname = 'short'\nphase = [{{ kind = 'steady', duration_s = {duration_s}, rate_per_s = 100 }}]\n"
    );
    std::fs::write(place.path().join("short.toml"), scenario).unwrap();
    let said = place.says(&format!("run --protocol {MANIFEST},raft-rs --file short.toml"));
    assert!(said.contains("example: times and rates include a pipe"), "{said}");
    let run = place.json(&format!("run --protocol {MANIFEST} --file short.toml --format json"));
    assert!(metric(&run, "cpu_ns_per_commit").unwrap() >= 200_000.0, "{run}");
    assert_eq!([metric(&run, "through_pipe"), metric(&run, "allocations_per_commit")], [Some(1.0), None]);
}

#[test]
fn the_gate_blocks_a_doubled_message_and_its_hint_names_the_manifest() {
    skip::unless!(has_python());
    let place = gated_example();
    let git = |words: &str| place.git(words);
    let run = |arguments: &str| place.run(arguments);
    assert!(run(&format!("baseline exact --protocol {MANIFEST}")).status.success());
    ["init --quiet", "add .", "commit --quiet -m base"].into_iter().for_each(git);
    let gate = format!("gate --protocol {MANIFEST} --tier exact");
    assert!(run(&gate).status.success());
    let reply = "            host.send(PRIMARY, ACCEPTED, event.data[:8])\n";
    edit(&place, "main.py", reply, &[reply, reply].concat());
    edit(&place, "main.py", "== self.host.replicas - 1", "== 2 * (self.host.replicas - 1)");
    git("commit --quiet -am doubled");
    assert_eq!(run(&gate).status.code(), Some(5), "without a base, the record is only out of date");
    // Renewing the record does not excuse a regression.
    assert!(run(&format!("baseline exact --protocol {MANIFEST}")).status.success());
    git("commit --quiet --amend -am doubled");
    for flags in skip::thinned(["", "--counts-of-base"], 2) {
        let output = run(&format!("{gate} --base HEAD^ {flags}"));
        let said = text(&output.stdout);
        assert_eq!(output.status.code(), Some(3), "{said}{}", text(&output.stderr));
        assert!(said.contains("Accepted/commit 2 → 4"), "{said}");
        assert!(!said.contains("--protocol example"), "{said}");
    }
    // The paired tier starts each side's own program, although both sides are copies of one harness.
    edit(&place, "main.py", "if __name__", "raise SystemExit(\"the base ran\")\nif __name__");
    git("commit --quiet -am broken");
    git("tag broken");
    git("revert --no-edit HEAD");
    let output = run(&format!("gate --protocol {MANIFEST} --tier paired --base broken"));
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(!output.status.success() && said.contains("the base ran"), "{said}");
}

#[test]
fn a_library_that_both_sides_import_from_one_place_gets_no_verdict_if_it_is_edited() {
    skip::unless!(has_python());
    let place = gated_example();
    let sources = place.path().join("src");
    std::fs::create_dir_all(sources.join("library")).unwrap();
    std::fs::write(sources.join("library/__init__.py"), "COPIES = 1\n").unwrap();

    // An editable installation also adds the working tree to the path.
    edit(
        &place,
        "protocol.toml",
        "command = [",
        &format!("command = ['env', 'PYTHONPATH={}', ", sources.display()),
    );
    edit(&place, "main.py", "PRIMARY = 0", "import library\nPRIMARY = 0");
    place.git("init --quiet");
    place.commit();
    let gate = format!("gate --protocol {MANIFEST} --tier exact --base HEAD^");

    std::fs::write(place.path().join("test_library.py"), "import library\n").unwrap();
    place.commit();
    assert!(place.says(&gate).starts_with("Passed"));

    // An extension's source can be anywhere.
    for (file, content) in [("src/library/__init__.py", "COPIES = 5\n"), ("core.c", "int copies = 5;\n")] {
        std::fs::write(place.path().join(file), content).unwrap();
        place.commit();

        let output = place.run(&gate);
        let said = (text(&output.stdout) + &text(&output.stderr)).replace("\n  ", " ");
        assert_eq!(output.status.code(), Some(5), "{said}");
        assert!(said.contains("the change edits `library`, but both sides import it"), "{said}");
    }
}

#[test]
fn a_program_that_both_sides_install_in_one_place_gets_no_verdict() {
    skip::unless!(has_python());
    let place = gated_example();
    let shared = tempfile::tempdir().unwrap();
    let installed = shared.path().join("installed.py").display().to_string();
    edit(&place, "protocol.toml", "\"main.py\"]", &format!("'main.py', '--copy={installed}']"));
    edit(
        &place,
        "protocol.toml",
        "[replica]",
        &format!("build = ['cp', 'main.py', '{installed}']\n[replica]"),
    );
    place.git("init --quiet");
    place.commit();

    edit(&place, "main.py", "PRIMARY = 0", "PRIMARY = 0 + 0");
    place.commit();
    let output = place.run(&format!("gate --protocol {MANIFEST} --tier paired --base HEAD^"));
    let said = text(&output.stdout) + &text(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{said}");
    assert!(said.contains("the manifest's `build` replaces"), "{said}");
}

#[test]
fn a_wrong_flag_replaces_the_reports_of_an_earlier_pass() {
    let place = Place::new();
    let comment = place.path().join("comment.md");
    std::fs::write(&comment, "Passed").unwrap();

    assert_eq!(place.run("gate --tier exatc --write markdown=comment.md").status.code(), Some(2));
    let written = std::fs::read_to_string(comment).unwrap();
    assert!(written.contains("No verdict") && written.contains("exatc"), "{written}");
}

#[test]
fn a_head_that_does_not_build_replaces_the_reports_of_an_earlier_pass() {
    skip::unless!(has_python());
    let place = gated_example();
    place.git("init --quiet");
    place.commit();
    let gate = format!(
        "gate --protocol {MANIFEST} --tier exact --base HEAD --write markdown=home/comment.md --write junit=home/junit.xml"
    );
    let written = |file: &str| std::fs::read_to_string(place.home().join(file)).unwrap();
    place.says(&gate);
    assert!(written("comment.md").contains("Passed"));

    let build = "build = ['sh', '-c', 'echo a planted error >&2; false']\n[replica]";
    edit(&place, "protocol.toml", "[replica]", build);
    place.commit();
    assert_eq!(place.run(&gate).status.code(), Some(1));

    let comment = written("comment.md");
    assert!(comment.contains("a planted error") && !comment.contains("Passed"), "{comment}");
    assert!(written("junit.xml").contains("<failure"));
}

/// Returns the Python example with a deliberate bug. `arguments` are passed to `broken_replica.py`.
fn broken(arguments: &str) -> Place {
    let place = example("python");
    std::fs::write(place.path().join("broken.py"), include_str!("broken_replica.py")).unwrap();
    let arguments: Vec<_> = arguments.split(' ').map(|word| format!(", \"{word}\"")).collect();
    edit(&place, "protocol.toml", "\"main.py\"", &format!("\"broken.py\"{}", arguments.concat()));
    place
}

#[test]
fn a_broken_program_is_named_with_its_last_output() {
    skip::unless!(has_python());
    for (mistake, expected) in [
        ("rubbish", "wrote \"hi\\n"),
        ("huge", "announced a frame of 4294967295 bytes"),
        ("exit", "ended (exit status: 7)"),
        ("daemon", "ended (exit status: 7)"),
        ("killed", "as the kernel does when memory runs out"),
        ("nobody", "to replica 99"),
        ("random", "is not deterministic"),
    ] {
        let error = broken(mistake).refuses(&format!("explore --protocol {MANIFEST}"), 1);
        assert!(error.contains(expected) && error.ends_with("about to fail\n"), "{error}");
    }
    let error = broken("abort").refuses(&format!("explore --protocol {MANIFEST}"), 1);
    assert!(error.ends_with("the cause\n"), "{error}");
}

#[test]
fn a_program_that_changes_during_a_command_is_not_measured() {
    skip::unless!(has_python());
    let place = example("python");
    edit(
        &place,
        "main.py",
        "if __name__",
        "with open(__file__, 'a') as own:\n    own.write('# edited\\n')\nif __name__",
    );
    let error = place.refuses(&format!("run --protocol {MANIFEST} --scenario low_load"), 1);
    assert!(error.contains("has changed since this command first started it"), "{error}");
}

#[test]
fn a_program_in_c_goes_on_after_a_signal() {
    skip::unless!(has("cc --version", "gcc"));
    let place = example("c");
    let alarms = "#include <signal.h>\n#include <sys/time.h>\nstatic void ring(int signal) { (void)signal; }\n\
                  __attribute__((constructor)) static void start(void) {\n\
                  sigaction(SIGALRM, &(struct sigaction){.sa_handler = ring}, 0);\n\
                  setitimer(ITIMER_REAL, &(struct itimerval){{0, 500}, {0, 500}}, 0);\n}\n";
    let source = place.path().join("main.c");
    std::fs::write(
        &source,
        format!("#define _DEFAULT_SOURCE\n{}{alarms}", std::fs::read_to_string(&source).unwrap()),
    )
    .unwrap();
    place.says(&format!("run --protocol {MANIFEST} --file small.toml --scenario cost"));
}

#[test]
fn manifest_and_path_errors_name_their_remedy() {
    let place = Place::new();
    place.says("new example --language python");
    assert!(place.refuses("list example", 2).contains("a folder with a manifest: write `./example`"));
    edit(&place, "example/protocol.toml", "name = \"example\"", "name = \"My Raft\"");
    let error = place.refuses("list ./example", 2);
    assert!(error.contains("protocol.toml: line ") && error.contains("(`name = \"My Raft\""), "{error}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_program_that_hangs_is_killed_with_what_it_started() {
    skip::unless!(has_python());
    let place = broken("hang");
    let error = place.refuses(&format!("run --protocol {MANIFEST} --file small.toml --scenario cost"), 1);
    assert!(
        error.contains("did not answer a frame within ") && error.ends_with("about to fail\n"),
        "{error}"
    );
    let runs = |pid: &str| std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty());
    let pids = std::fs::read_to_string(place.path().join("pids")).unwrap();
    let began = std::time::Instant::now();
    while pids.split_whitespace().any(runs) {
        assert!(began.elapsed() < patient(std::time::Duration::from_secs(10)), "{pids} still run");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[test]
fn a_timer_that_is_always_due_is_a_failure_and_no_endless_run() {
    skip::unless!(has_python());
    let place = example("python");
    let again = "        host = self.host\n        if event.tag == Tag.TIMER or host.replicas == 5:\n            host.set_timer(1, 0)\n";
    edit(&place, "main.py", "        host = self.host\n", again);
    let output =
        place.run(&format!("run --protocol {MANIFEST} --file small.toml --scenario cost --replicas 5"));
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("as with a timer that is always due"), "{said}");
}

#[test]
fn a_program_that_fails_later_is_a_failure_in_both_clocks_and_no_violation() {
    skip::unless!(has_python());
    let place = broken("exit 5");
    for command in [
        "explore --replicas 5 --seeds 3 --commands 4",
        "run --file small.toml --scenario cost --replicas 5",
        "run --file small.toml --scenario low_load --replicas 5",
    ] {
        let output = place.run(&format!("{command} --protocol {MANIFEST}"));
        let said = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{command}: {said}");
        assert!(said.contains("the program of example ended (exit status: 7)"), "{command}: {said}");
        assert!(!said.to_lowercase().contains("violat") && !said.contains("panicked"), "{command}: {said}");
    }
}

/// Runs `explore` on the example with `statement` inserted after each proposal. Returns the folder and the output.
fn failing_by(statement: &str) -> (Place, String) {
    let place = example("python");
    let after = format!("host.proposed(1)\n            PROPOSALS.append(slot)\n            {statement}");
    edit(&place, "main.py", "host.proposed(1)", &after);
    edit(&place, "main.py", "\nclass ", "\nPROPOSALS = []\nclass ");
    let said = text(&place.run(&format!("explore --protocol {MANIFEST} --seeds 2")).stdout);
    (place, said)
}

#[test]
fn shrunk_schedule_reproduces_the_same_crash_in_a_new_process() {
    skip::unless!(has_python());
    let (_, said) = failing_by("assert slot != 60, 'late'; assert not (slot == 30 and event.a % 2), 'early'");
    let causes: Vec<_> = said
        .lines()
        .filter(|line| line.contains(" health: "))
        .map(|line| line.contains("Error: late;"))
        .collect();
    assert!(causes.len() >= 2 && causes[..causes.len() / 2] == causes[causes.len() / 2..], "{said}");
    let (place, said) = failing_by("assert len(PROPOSALS) < 50");
    let replay = said.lines().find_map(|line| line.split_once(" explore --protocol ")).unwrap().1;
    assert!(said.contains("not shrunk: the smaller schedule passes in a new process"), "{said}");
    assert_eq!(place.run(&format!("explore --protocol {replay}")).status.code(), Some(1), "{said}");
}

#[test]
fn stale_read_report_marks_the_read_and_the_newer_write() {
    skip::unless!(has_python());
    // The primary no longer waits for its backups, but they still answer reads.
    let place = example("python");
    edit(&place, "protocol.toml", "[\"ordered-links\"]", "[\"ordered-links\", \"reads\"]");
    edit(&place, "main.py", " and self.acceptances[self.delivered] == self.host.replicas - 1", "");
    let reads = "        elif event.tag == Tag.READ:\n            host.answer_read(event.a)\n        elif event.tag == Tag.REQUEST:";
    edit(&place, "main.py", "        elif event.tag == Tag.REQUEST:", reads);
    let said =
        text(&place.run(&format!("explore --protocol {MANIFEST} --seeds 20 --set read_percent=50")).stdout);
    let marked: Vec<_> = said.lines().filter(|line| line.starts_with('>')).collect();
    let [.., replacing, stale] = marked[..] else { panic!("{said}") };
    let key = |line: &str| line.split_once(" of key ").and_then(|(_, rest)| rest.chars().next());
    assert!(marked.len() <= 3 && stale.contains("a read of key") && key(replacing) == key(stale), "{said}");
    assert!(replacing.contains("replica 0") && !stale.contains("replica 0"), "{said}");
}

#[test]
fn replicas_that_all_drop_the_payloads_violate_validity() {
    skip::unless!(has_python());
    let place = broken("truncate");
    let found = place.run(&format!("explore --protocol {MANIFEST} --seeds 1 --commands 4"));
    let said = text(&found.stdout);
    assert_eq!(found.status.code(), Some(6), "{said}");
    assert!(said.contains("a payload that its client did not send: 0 bytes, but 8 were sent"), "{said}");
    let trace = std::fs::read_to_string(said.lines().find_map(|line| line.strip_prefix("trace: ")).unwrap());
    assert!(trace.unwrap().contains("sends 1: Accept of command 0 for slot "), "{said}");
    for scenario in ["cost", "low_load"] {
        let found = place.run(&format!("run --protocol {MANIFEST} --file small.toml --scenario {scenario}"));
        let said = text(&found.stdout) + &text(&found.stderr);
        assert_eq!(found.status.code(), Some(6), "{said}");
        assert!(said.contains("a payload that its client did not send: 0 bytes"), "{said}");
    }
}

#[test]
fn a_snapshot_that_can_not_be_read_fails_in_both_clocks_and_under_schedules() {
    skip::unless!(has_python());
    let place = broken("restore");
    for command in [
        "run --file small.toml --scenario cost",
        "run --file small.toml --scenario low_load",
        "explore --seeds 1 --commands 4",
    ] {
        let output = place.run(&format!("{command} --protocol {MANIFEST}"));
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(output.status.code() == Some(1) && said.contains("snapshot"), "{command}: {said}");
    }
}

#[test]
fn what_a_program_can_not_do_is_refused() {
    skip::unless!(has_python());
    let place = example("python");
    for (command, expected) in [
        ("run --scenario low_load --place processes --protocol MANIFEST", "without a place"),
        ("run --scenario groups --protocol MANIFEST", "generators or groups"),
        ("profile low_load MANIFEST", "a profiler of the program's language"),
        ("prove --protocol MANIFEST", "needs a Rust adapter"),
        ("compare raft-rs MANIFEST", "not comparable"),
        ("conformance raft-rs", "not the path of a manifest"),
        ("list ./absent.toml", "./absent.toml: No such file"),
    ] {
        let output = place.run(&command.replace("MANIFEST", MANIFEST));
        assert_eq!(output.status.code(), Some(2), "{command}: {}", text(&output.stderr));
        assert!(text(&output.stderr).contains(expected), "{command}: {}", text(&output.stderr));
    }
    edit(&place, "protocol.toml", "\"example\"", "\"raft-rs\"");
    assert!(place.refuses(&format!("list {MANIFEST}"), 2).contains("another protocol is called `raft-rs`"));
}

#[test]
fn a_manifest_reads_the_same_however_it_is_saved() {
    skip::unless!(has_python());
    let place = example("python");
    let path = place.path().join(MANIFEST);
    let list = format!("list {MANIFEST}");
    let clean = std::fs::read_to_string(&path).unwrap();
    let expected = place.says(&list);
    let utf_16 = format!("\u{feff}{clean}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [format!("\u{feff}{}", clean.replace('\n', "\r\n")).into_bytes(), utf_16] {
        std::fs::write(&path, saved).unwrap();
        assert_eq!(place.says(&list), expected);
    }
}

#[test]
fn a_receipt_starts_only_a_program_that_the_user_names() {
    skip::unless!(has_python());
    let place = example("python");
    edit(&place, "protocol.toml", "[replica]", "build = [\"touch\", \"started\"]\n[replica]");
    place.says(&format!("run --protocol {MANIFEST} --file small.toml --scenario cost"));
    place.says("receipt latest --output receipt.json");
    let started = place.path().join("started");
    std::fs::remove_file(&started).unwrap();
    assert!(place.refuses("reproduce receipt.json", 2).contains("no protocol `example`"));
    assert!(!started.exists());
    assert!(place.says(&format!("reproduce receipt.json --protocol {MANIFEST}")).contains("reproduced: all"));
}

/// Copies a folder of `benches/manifests`, so that tests can build it in parallel.
fn library(name: &str) -> Place {
    let (place, folder): (_, PathBuf) = (
        Place::with("small.toml", SMALL),
        Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests").join(name),
    );
    for entry in folder.read_dir().unwrap().map(Result::unwrap) {
        std::fs::copy(entry.path(), place.path().join(entry.file_name())).unwrap();
    }
    place
}

#[test]
fn the_raft_of_etcd_conforms_survives_schedules_and_counts_the_same_again() {
    skip::unless!(has(
        "test -d /usr/share/gocode/src/go.etcd.io/etcd/raft",
        "golang-go golang-etcd-server-dev"
    ));
    let place = library("etcd-raft");
    let output = place.run(&format!("conformance {MANIFEST}"));
    assert!(
        text(&output.stdout).ends_with(" 0 failed, 1 skipped\n"),
        "{}{}",
        text(&output.stdout),
        text(&output.stderr)
    );
    assert!(
        place.says(&format!("explore --protocol {MANIFEST} --varied --seeds 20")).contains("no violations")
    );
    let count =
        || place.json(&format!("run --protocol {MANIFEST} --file small.toml --scenario cost --format json"));
    let first = count();
    let again = count();
    assert_eq!(first["results"][0]["metrics"], again["results"][0]["metrics"]);
    assert_eq!(
        metric(&first, "lan_replicas_3_clients_1_messages_per_commit"),
        Some(8.08),
        "as its port with the same settings, raft-rs+no_skip_bcast_commit"
    );
}

#[test]
fn libraft_acknowledges_two_commands_for_one_slot_unless_its_replies_are_capped() {
    const SEED: u64 = 654;
    // Later versions have changed this code.
    if !skip::succeeds("dpkg-query --show libraft-dev | grep -qF 0.15.") {
        return skip::unavailable("it needs libraft-dev 0.15, as in Debian 12");
    }
    let place = library("libraft");
    let manifest = consensus_bench_run::manifests::read(&place.path().join(MANIFEST)).unwrap();
    manifest.build().unwrap();
    let protocol = manifest.protocol(&[]).unwrap();
    // Call the library directly, because the command line would spend a minute on shrinking the schedule.
    let outcome = |is_capped: f64| {
        let settings =
            Settings::checked([("cap_replies_flag".into(), is_capped)].into(), &protocol.descriptor())
                .unwrap();
        run(
            &*protocol,
            &settings,
            &Schedule::for_protocol(&*protocol, &settings, &ScheduleParameters::default(), SEED),
        )
    };
    assert!(outcome(0.0).breaks(Promise::Agreement));
    assert_eq!(outcome(1.0).violations, []);
}
