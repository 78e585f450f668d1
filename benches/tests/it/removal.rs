//! Tests that commands remove what killed ones have left, and nothing of the user's.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, UNIX_EPOCH};

use protocol_core::patient;

use crate::place::{Place, text};

const SAVE: &str = "run -q --no-history --scenario idle --protocol raft-rs --save-baseline";

/// Returns a command that has a temporary folder of its own.
fn command(place: &Place, arguments: &str) -> Command {
    let temporary = place.path().join("tmp");
    fs::create_dir_all(&temporary).unwrap();
    let mut command = place.command(arguments);
    command.env("TMPDIR", temporary);
    command
}

fn succeed(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
}

/// Returns all files and folders below a folder.
fn all_below(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| all_below(&path).into_iter().chain([path])).collect()
}

fn make_old(file: &Path) {
    File::open(file).unwrap().set_modified(UNIX_EPOCH).unwrap();
}

#[test]
fn files_of_the_user_stay_whatever_they_are_called() {
    let place = Place::new();
    let files = [
        "home/.tmpconfig/notes",
        "home/.consensus-bench-0123456789ab/notes",
        "home/programs/thesis.c",
        "home/programs/0123456789abcdef0123456789abcdef",
        "home/baselines/a/notes.txt",
        "home/baselines/mine/plan.json",
        "tmp/consensus-bench-printed-notes",
    ]
    .map(|file| place.path().join(file));
    for file in &files {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "mine").unwrap();
        make_old(file);
    }
    succeed(command(&place, &format!("{SAVE} a")).env("CONSENSUS_BENCH_KEEP_PROGRAMS_FOR", "1d"));
    succeed(&mut command(&place, "baseline rm a"));
    assert!(!place.run("baseline show a").status.success());
    let refused = place.run("baseline rm mine");
    assert!(!refused.status.success() && text(&refused.stderr).contains("left alone"));
    for file in &files {
        assert!(file.is_file(), "{}", file.display());
    }
}

#[test]
fn the_next_command_removes_what_a_killed_one_has_left() {
    let scenario = "[[scenario]]\nname = 'long'\nstorage = 'wal'\n\
                    phase = [{ kind = 'steady', duration_s = 600, rate_per_s = 10 }]";
    let place = Place::with("s.toml", scenario);
    let temporary = || {
        let is_temporary = |path: &PathBuf| {
            let below = path.strip_prefix(place.path()).unwrap();
            below.to_string_lossy().contains("consensus-bench-")
        };
        all_below(place.path()).into_iter().filter(is_temporary).collect::<Vec<_>>()
    };
    let mut run = command(&place, "run -q --file s.toml --protocol raft-rs");
    let mut run = run.stdout(Stdio::null()).spawn().unwrap();
    let deadline = Instant::now() + patient(Duration::from_secs(60));
    let has_logs = || temporary().iter().any(|path| path.is_dir() && !all_below(path).is_empty());
    while !has_logs() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
    succeed(&mut command(&place, "list"));
    let was_spared = has_logs();
    run.kill().unwrap();
    run.wait().unwrap();
    assert!(was_spared && has_logs());
    succeed(&mut command(&place, "list"));
    assert_eq!(temporary(), Vec::<PathBuf>::new());
}

#[test]
fn a_named_baseline_keeps_its_program_unless_the_user_asks_for_a_lifetime() {
    let place = Place::new();
    succeed(&mut command(&place, &format!("{SAVE} old")));
    // The baseline is given the program of another build, which was last used long ago.
    let [program] = &all_below(&place.home().join("programs"))[..] else { panic!("one program is kept") };
    let other = program.with_file_name("0123456789abcdef0123456789abcdef");
    fs::write(&other, "code").unwrap();
    make_old(&other);
    let record = place.home().join("baselines/old/kept-programs");
    let [digest, of_other] = [program, &other].map(|path| path.file_name().unwrap().to_str().unwrap());
    fs::write(&record, fs::read_to_string(&record).unwrap().replace(digest, of_other)).unwrap();

    succeed(&mut command(&place, &format!("{SAVE} new")));
    assert!(other.exists());
    succeed(command(&place, &format!("{SAVE} new")).env("CONSENSUS_BENCH_KEEP_PROGRAMS_FOR", "30d"));
    assert!(!other.exists() && program.exists());
}
