//! Tests on temporary repositories, with the installed git and cargo.

use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};

use super::git::git_error_message;
use super::*;

fn repository(folder: &Path) -> Repository {
    for arguments in [
        &["init", "--quiet", "--initial-branch", "main"][..],
        &["config", "user.name", "a"],
        &["config", "user.email", "a@example.org"],
    ] {
        git(folder, arguments).unwrap();
    }
    Repository { root: folder.into() }
}

fn commit(repository: &Repository, file: &str, text: &str) -> String {
    let path = repository.root.join(file);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
    git(&repository.root, &["add", "--all"]).unwrap();
    git(&repository.root, &["commit", "--quiet", "--allow-empty", "--message", "x"]).unwrap();
    repository.commit("HEAD").unwrap()
}

#[test]
fn worktree_has_its_commit_and_is_removed_on_drop() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let first = commit(&repository, "a", "1");
    let second = commit(&repository, "a", "2");
    let elsewhere = tempfile::tempdir().unwrap();
    let path = elsewhere.path().join("base");
    for (commit, text) in [(&first, "1"), (&second, "2")] {
        let _tree = repository.worktree("".as_ref(), commit, &path).unwrap();
        assert_eq!(std::fs::read_to_string(path.join("a")).unwrap(), text);
    }
    assert!(!path.exists());
    let known = stdout_text(&git(&repository.root, &["worktree", "list"]).unwrap());
    assert_eq!(known.lines().count(), 1, "{known}");
}

#[test]
fn a_checkout_that_was_killed_stops_no_later_one() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let first = commit(&repository, "a", "1");
    let elsewhere = tempfile::tempdir().unwrap();
    let path = elsewhere.path().join("base");
    for keeps_folder in [true, false] {
        let killed = Temporary::at(&path).unwrap();
        git(&repository.root, &["worktree", "add", "--detach", "--lock", &path.to_string_lossy()]).unwrap();
        if !keeps_folder {
            std::fs::remove_dir_all(&path).unwrap();
        }
        killed.abandon();
        drop(repository.worktree("".as_ref(), &first, &path).unwrap());
        assert_eq!(stdout_text(&git(&repository.root, &["worktree", "list"]).unwrap()).lines().count(), 1);
    }
}

#[test]
fn a_worktree_of_the_user_in_our_place_is_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let first = commit(&repository, "a", "1");
    let path = folder.path().join("base");
    git(&repository.root, &["worktree", "add", "--detach", "base"]).unwrap();
    std::fs::write(path.join("a"), "edited").unwrap();
    let error = repository.worktree("".as_ref(), &first, &path).unwrap_err().to_string();
    assert!(error.contains("left alone"), "{error}");
    assert_eq!(std::fs::read_to_string(path.join("a")).unwrap(), "edited");
}

#[test]
fn the_advised_fetch_gets_the_commit_into_a_shallow_clone_of_one_branch() {
    let folder = tempfile::tempdir().unwrap();
    let origin = repository(folder.path());
    commit(&origin, "a", "1");
    let tip = commit(&origin, "a", "2");
    git(&origin.root, &["checkout", "--quiet", "-b", "change", "HEAD^"]).unwrap();
    commit(&origin, "b", "1");
    for name in ["origin/main", "main", "HEAD^", &tip, &tip[..10]] {
        let clone = tempfile::tempdir().unwrap();
        git(clone.path(), &["clone", "--depth", "1", &format!("file://{}", origin.root.display()), "."])
            .unwrap();
        let repository = Repository { root: clone.path().into() };
        let error = repository.commit(name).unwrap_err().to_string();
        let advised = error.split('`').find_map(|part| part.strip_prefix("git ")).unwrap().replace('\'', "");
        git(clone.path(), &advised.split(' ').collect::<Vec<_>>()).unwrap();
        repository.commit(name).unwrap();
    }
}

#[test]
fn a_change_is_compared_with_its_merge_base() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let left = commit(&repository, "a", "1");
    let tip = commit(&repository, "a", "2");
    git(&repository.root, &["checkout", "--quiet", "-b", "change", &left]).unwrap();
    let change = commit(&repository, "b", "1");
    assert_eq!(repository.left_at(&tip, &change).as_ref(), Some(&left));
    // If the base is an ancestor or a descendant of the change, the result is the base itself.
    assert_eq!(repository.left_at(&left, &change).as_ref(), Some(&left));
    assert_eq!(repository.left_at(&change, &left).as_ref(), Some(&change));
    git(&repository.root, &["checkout", "--quiet", "--orphan", "other"]).unwrap();
    let other = commit(&repository, "c", "1");
    assert_eq!(repository.left_at(&other, &change), None);
}

#[test]
fn only_changed_files_get_a_new_modification_time() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    commit(&repository, "same", "1");
    let first = commit(&repository, "other", "1");
    let second = commit(&repository, "other", "2");
    let elsewhere = tempfile::tempdir().unwrap();
    let path = elsewhere.path().join("base");
    let times = |commit: &str| {
        let tree = repository.worktree("".as_ref(), commit, &path).unwrap();
        ["same", "other"].map(|file| tree.folder.join(file).metadata().unwrap().modified().unwrap())
    };
    let begin = times(&first);
    let changed = times(&second);
    assert!(changed[0] == begin[0] && changed[1] > begin[1], "{begin:?} {changed:?}");
    assert_eq!(times(&second), changed);
    // A reverted file must be newer than everything that was built in the meantime.
    assert!(times(&first)[1] > changed[1]);
    // After another side's artifacts were lent, no file may become older than those again.
    let tree = repository.worktree("".as_ref(), &first, &path).unwrap();
    times::renew(&tree.top).unwrap();
    drop(tree);
    assert!(times(&first)[0] > begin[0]);
}

#[test]
fn missing_files_unknown_commits_and_dirty_trees_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let first = commit(&repository, "a", "1");
    assert_eq!(repository.file_at(&first, "a").as_deref(), Some(&b"1"[..]));
    assert_eq!(repository.file_at(&first, "b"), None);
    repository.check_clean().unwrap();
    for name in ["no-such", "--all", "", "HEAD~9"] {
        let error = repository.commit(name).unwrap_err().to_string();
        assert!(error.starts_with(&format!("no commit `{name}` here")), "{error}");
    }
    std::fs::write(folder.path().join("a"), "3").unwrap();
    let error = repository.check_clean().unwrap_err().to_string();
    assert!(error.starts_with("the working tree has changes (a, …)"), "{error}");
}

#[test]
fn only_untracked_files_that_are_read_unasked_count_as_changes() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    commit(&repository, "README.md", "1");
    commit(&repository, "suite/Cargo.toml", "");
    let dirty_with = |file: &str| {
        let path = folder.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, "2").unwrap();
        let refused = repository.check_clean().err().map(|error| error.to_string());
        std::fs::remove_file(path).unwrap();
        refused.is_some_and(|error| error.contains(&format!("({file}, …)")))
    };
    assert_eq!(
        ["gate.log", "suite/notes.rs", "suite/rebuild.rs", "other/build.rs"].map(dirty_with),
        [false; 4]
    );
    assert_eq!(
        ["suite/build.rs", "suite/ci/accepted.toml", "rust-toolchain", "README.md"].map(dirty_with),
        [true; 4]
    );
}

#[test]
fn settings_of_git_change_neither_a_checkout_nor_the_changed_files() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let base = commit(&repository, "kept/a", "1\n");
    let head = commit(&repository, "hidden/tab\t\"ä\".rs", "#[path = \"../a.rs\"]\n");
    let hook = folder.path().join(".git/hooks/post-checkout");
    std::fs::create_dir_all(hook.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink("/bin/false", hook).unwrap();
    git(folder.path(), &["sparse-checkout", "set", "kept"]).unwrap();
    for (name, value) in [("core.autocrlf", "true"), ("color.grep", "always"), ("grep.lineNumber", "true")] {
        git(folder.path(), &["config", name, value]).unwrap();
    }
    let files = repository.changed_files(&base, &head).unwrap();
    assert_eq!(files, ["hidden/tab\t\"ä\".rs"]);
    assert_eq!(
        repository.rust_lines(&head, "path"),
        [(files[0].clone(), "#[path = \"../a.rs\"]".to_string())]
    );
    let tree = repository.worktree("".as_ref(), &head, &folder.path().join("target/head")).unwrap();
    assert_eq!(std::fs::read_to_string(tree.folder.join("kept/a")).unwrap(), "1\n");
    assert!(tree.folder.join(&files[0]).is_file());
}

#[test]
fn build_failure_names_the_side_and_the_cause() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let only = commit(&repository, "a", "1");
    let elsewhere = tempfile::tempdir().unwrap();
    let tree = repository.worktree("".as_ref(), &only, &elsewhere.path().join("base")).unwrap();
    let error =
        tree.build("base", &[], "x", &elsewhere.path().join("target"), &|_| {}).unwrap_err().to_string();
    assert!(error.starts_with("base does not build:\n") && error.contains("Cargo.toml"), "{error}");
}

/// Commits a workspace in a folder of the repository, whose program prints a word.
fn program(repository: &Repository, folder: &str, word: &str) -> String {
    let manifest = "[package]\nname = \"own\"\nedition = \"2024\"\n[workspace]\n";
    commit(repository, &format!("{folder}/Cargo.toml"), manifest);
    let lock = "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.0\"\n";
    commit(repository, &format!("{folder}/Cargo.lock"), lock);
    commit(repository, &format!("{folder}/src/main.rs"), &format!("fn main() {{ print!(\"{word}\") }}"))
}

fn printed(program: &Path) -> String {
    String::from_utf8(Command::new(program).output().unwrap().stdout).unwrap()
}

#[test]
fn a_workspace_keeps_its_place_within_the_repository() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let before = commit(&repository, "README.md", "1");
    let base = program(&repository, "with space/rust", "base");
    program(&repository, "with space/rust", "head");
    let workspace = folder.path().join("with space/rust");
    let found = Repository::of(&workspace).unwrap();
    let place = Path::new("with space/rust");
    assert_eq!(found.root.canonicalize().unwrap(), folder.path().canonicalize().unwrap());
    assert_eq!(found.place_of(&workspace), place);
    assert_eq!([folder.path(), Path::new("/")].map(|path| found.place_of(path)), ["", ""].map(PathBuf::from));

    // Check out inside the working tree, like real target directories. There cargo can also find the working tree's
    // manifest.
    let top = workspace.join("target/base");
    let target = workspace.join("target/base-target");
    let tree = repository.worktree(place, &base, &top).unwrap();
    assert_eq!(tree.folder, top.join(place));
    assert_eq!(printed(&tree.build("base", &[], "own", &target, &|_| {}).unwrap()), "base");
    drop(tree);
    assert!(!top.exists());
    let tree = repository.worktree(place, &before, &top).unwrap();
    let error = tree.build("base", &[], "own", &target, &|_| {}).unwrap_err().to_string();
    assert_eq!(error, "base does not build:\nthis commit has no with space/rust/Cargo.toml");
}

#[test]
fn a_failed_build_shows_its_first_error_and_its_last_lines() {
    let shown = excerpt(&format!("warning: a\nerror: b\n --> c.rs\n{}the end", "error: later\n".repeat(99)));
    assert!(shown.starts_with("error: b\n --> c.rs\n") && shown.ends_with("the end"), "{shown}");
    assert_eq!(excerpt("error: b\nthe end"), "error: b\nthe end");
}

#[test]
fn a_build_has_the_flags_and_the_target_that_the_project_configures() {
    let host = output_of(Command::new("rustc").args(["--print", "host-tuple"]), TOOL_TIMEOUT).unwrap();
    let host = stdout_text(&host);
    for flags in ["[build]".to_string(), format!("[target.{host}]"), "[target.'cfg(unix)']".into()] {
        let folder = tempfile::tempdir().unwrap();
        let repository = repository(folder.path());
        program(&repository, ".", "built");
        commit(&repository, "src/main.rs", "#[cfg(needed)]\nfn main() { print!(\"built\") }");
        let config = format!("{flags}\nrustflags = [\"--cfg\", \"needed\"]\n");
        let config = match flags.as_str() {
            "[build]" => format!("{config}target = \"{host}\"\n"),
            _ => config,
        };
        let only = commit(&repository, ".cargo/config.toml", &config);
        let tree = repository.worktree("".as_ref(), &only, &folder.path().join("target/base")).unwrap();
        let flags = cargo::gate_flags(&tree.folder).unwrap();
        assert_eq!(flags, "--cfg\u{1f}needed\u{1f}-C\u{1f}llvm-args=-align-all-functions=6");
        let built =
            tree.build("base", &[], "own", &folder.path().join("target/base-target"), &|_| {}).unwrap();
        assert_eq!(printed(&built), "built");
        let error =
            tree.build("base", &[], "other", &folder.path().join("target/base-target"), &|_| {}).unwrap_err();
        assert_eq!(error.to_string(), "base built no other");
    }
}

#[test]
fn the_base_is_not_built_with_the_configuration_of_the_working_tree() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    program(&repository, ".", "built");
    let base = commit(
        &repository,
        "src/main.rs",
        "fn main() { print!(\"{:?}\", (cfg!(new), option_env!(\"NEW\"))) }",
    );
    let head =
        commit(&repository, ".cargo/config.toml", "build.rustflags = ['--cfg', 'new']\nenv.NEW = '1'\n");
    for (side, commit, expected) in [("base", base, "(false, None)"), ("head", head, "(true, Some(\"1\"))")] {
        let tree =
            repository.worktree("".as_ref(), &commit, &folder.path().join("target").join(side)).unwrap();
        let target = folder.path().join(format!("target/{side}-target"));
        assert_eq!(printed(&tree.build(side, &[], "own", &target, &|_| {}).unwrap()), expected);
    }
}

#[test]
fn submodules_are_those_of_the_commit_and_come_from_the_working_tree() {
    let folder = tempfile::tempdir().unwrap();
    let library = tempfile::tempdir().unwrap();
    let (repository, library) = (repository(folder.path()), repository(library.path()));
    let first = commit(&library, "a", "1");
    let address = library.root.to_string_lossy();
    let add = ["-c", "protocol.file.allow=always", "submodule", "--quiet", "add", &address, "lib"];
    git(&repository.root, &add).unwrap();
    let base = commit(&repository, "b", "1");
    commit(&library, "a", "2");
    git(&repository.root.join("lib"), &["pull", "--quiet"]).unwrap();
    let head = commit(&repository, "b", "2");
    git(&repository.root, &["config", "--file", ".gitmodules", "submodule.lib.ignore", "all"]).unwrap();
    assert_eq!(repository.changed_files(&base, &head).unwrap(), ["b", "lib"]);
    // Now only the working tree has the library.
    std::fs::remove_dir_all(&library.root).unwrap();
    let path = folder.path().join("target/base");
    for (commit, text) in [(&base, "1"), (&head, "2")] {
        let tree = repository.worktree("".as_ref(), commit, &path).unwrap();
        assert_eq!(std::fs::read_to_string(tree.folder.join("lib/a")).unwrap(), text, "{first}");
    }
    assert!(!path.exists());
    // A submodule that is not checked out in the working tree is skipped.
    git(&repository.root, &["submodule", "--quiet", "deinit", "--force", "lib"]).unwrap();
    let tree = repository.worktree("".as_ref(), &head, &path).unwrap();
    assert_eq!(tree.folder.join("lib").read_dir().unwrap().count(), 0);
}

#[test]
fn git_errors_keep_cause_and_remedy_without_progress_output() {
    let printed = "Preparing worktree (detached HEAD 1a2b3c)\nfatal: detected dubious ownership in repository at '/a'\n\
                   To add an exception for this directory, call:\n\n\tgit config --global --add safe.directory /a\n";
    let shown = "fatal: detected dubious ownership in repository at '/a'\nTo add an exception for this directory, call:\n\
                 git config --global --add safe.directory /a";
    assert_eq!(git_error_message(printed), shown);
    assert_eq!(git_error_message("what\n"), "what");
    assert_eq!(git_error_message(""), "it failed without output");
}

#[test]
fn github_merge_is_distinguished_from_a_manual_merge() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path());
    let left = commit(&repository, "a", "1");
    let newest = commit(&repository, "a", "2");
    git(&repository.root, &["checkout", "--quiet", "-b", "change", &left]).unwrap();
    let change = commit(&repository, "b", "1");
    let merge = |message: &str| {
        git(&repository.root, &["checkout", "--quiet", "--detach", &newest]).unwrap();
        git(&repository.root, &["merge", "--quiet", "--no-ff", "-m", message, &change]).unwrap();
        repository.commit("HEAD").unwrap()
    };
    let of_github = merge(&format!("Merge {change} into {newest}"));
    assert_eq!(repository.merged_into(&of_github), Some(newest.clone()));
    assert_eq!(repository.merged_into(&merge("Merge branch 'change'")), None);
    assert_eq!([&left, &change].map(|commit| repository.merged_into(commit)), [None, None]);
}

#[test]
fn a_build_without_room_or_memory_is_no_fault_of_the_commit() {
    let is_of_machine =
        |printed: &str| matches!(SourceError::of_cargo("head", printed), SourceError::Machine { .. });
    let linker = "error: linking with `cc` failed: exit status: 1\n  |\n  = note: /usr/bin/ld: ";
    let rest = "\n".repeat(2 * MAX_ERROR_LINES);
    assert!(is_of_machine(&format!("{linker}final link failed: No space left on device{rest}")));
    assert!(is_of_machine(
        "error: could not compile `a`\n\nCaused by:\n  process didn't exit successfully: `rustc` (signal: 9, SIGKILL: kill)"
    ));
    assert!(!is_of_machine(&format!("warning: out of memory\n{linker}undefined reference to `f`")));
    assert!(!is_of_machine(
        "error[E0308]: mismatched types\n --> a.rs:1:9\n1 | 1 + \"No space left on device\""
    ));
}
