//! Tests that what is made for other people holds no hook's text and no private path.

use std::fs;

use crate::place::Place;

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
        let text = fs::read_to_string(&file).unwrap();
        for secret in [
            "made-up-token",
            "folder/",
            place.path().to_str().unwrap(),
            env!("CARGO_BIN_EXE_consensus-bench"),
        ] {
            assert!(!text.contains(secret), "{} has {secret}", file.display());
        }
    }
}
