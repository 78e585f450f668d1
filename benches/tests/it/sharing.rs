//! Tests that what is made for other people holds no hook's text, no server's log and no private path.

use std::fs;

use crate::place::{Place, text};

const SCENARIO: &str = "[[scenario]]\nname = 'hooked'\nhooks = { pre = ['true made-up-token'] }\n\
                        phase = [{ kind = 'steady', duration_s = 0.2, rate_per_s = 100 }]\n\
                        [[scenario]]\nname = 'far'\n\
                        measure = { kind = 'exact', topologies = ['MAP'], replicas = [3], clients = [1] }\n";

#[test]
fn nothing_that_is_shared_has_a_hook_or_a_private_path() {
    let place = Place::new();
    let [private, shared, committed] =
        ["private folder", "shared", "baselines"].map(|name| place.path().join(name));
    for folder in [&private, &shared, &committed] {
        fs::create_dir(folder).unwrap();
    }
    let [file, map] = ["s.toml", "map.toml"].map(|name| private.join(name));
    fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../harness/data/topologies/wan3.toml"), &map).unwrap();
    for (token, baseline) in [("made-up-token", "a"), ("another-made-up-token", "b")] {
        fs::write(&file, SCENARIO.replace("MAP", map.to_str().unwrap()).replace("made-up-token", token))
            .unwrap();
        let mut run = place.command(&format!("run -q --protocol raft-rs --save-baseline {baseline} --file"));
        assert!(run.arg(&file).env_remove("CARGO_MANIFEST_DIR").output().unwrap().status.success());
    }
    let promoted = place.command("baseline promote a").env_remove("CARGO_MANIFEST_DIR").output().unwrap();
    let mut files: Vec<_> = String::from_utf8(promoted.stdout).unwrap().lines().map(Into::into).collect();
    for arguments in [
        "report latest --output shared/report.html",
        "report a b --output shared/compare.html",
        "receipt latest --output shared/receipt.json",
        "export latest --format bencher --output shared/bencher.json",
        "history export --format json --output shared/history.json",
        "history export --format csv --output shared/history.csv",
    ] {
        place.says(arguments);
    }
    files.extend(fs::read_dir(&shared).unwrap().map(|entry| entry.unwrap().path()));
    assert_eq!(files.len(), 8);
    for file in files {
        let content = fs::read_to_string(&file).unwrap();
        for secret in [
            "made-up-token",
            "folder/",
            place.path().to_str().unwrap(),
            env!("CARGO_BIN_EXE_consensus-bench"),
        ] {
            assert!(!content.contains(secret), "{} has {secret}", file.display());
        }
    }
}

#[test]
fn the_log_of_a_failed_server_stays_in_the_terminal_and_in_the_results() {
    const PASSWORD: &str = "made-up-password";
    let place = Place::with(
        "s.toml",
        "[[scenario]]\nname = 's'\nphase = [{ kind = 'steady', duration_s = 1, rate_per_s = 9 }]",
    );
    let manifest = "format = 1\nname = 'talks'\nfamily = 'raft'\n[server]\nclient = 'lines'\n\
                    acknowledged = 'one-node'\nheartbeat_ms = 100\nelection_ms = 1000\n\
                    command = ['sh', 'server.sh', '{host}', '{client_port}', '{folder}']";
    fs::write(place.path().join("talks.toml"), manifest).unwrap();
    fs::write(place.path().join("server.sh"), format!("echo error: {PASSWORD}; echo bye {PASSWORD}; exit 3"))
        .unwrap();

    let run = place.run("run -q --file s.toml --protocol ./talks.toml,raft-rs --format json");
    assert!(text(&run.stderr).contains(PASSWORD), "{}", text(&run.stderr));
    assert!(text(&run.stdout).contains(PASSWORD));

    // Older results quote a log without marks.
    let older = text(&run.stdout).replace("its log: «", "").replace('»', "");
    fs::write(place.path().join("older.json"), older).unwrap();
    for (arguments, file) in [
        ("report latest", "report.html"),
        ("report ./older.json", "older.html"),
        ("report ./older.json latest", "compare.html"),
        ("receipt latest", "receipt.json"),
        ("history export --format json", "history.json"),
    ] {
        place.run(&format!("{arguments} --output {file}"));
        let shared = fs::read_to_string(place.path().join(file)).unwrap();
        assert!(!shared.contains(PASSWORD), "{file}");
    }
    assert!(fs::read_to_string(place.path().join("report.html")).unwrap().contains("exit status: 3"));
}
