use std::fs;

use consensus_bench_data::files::sample_run;
use tempfile::TempDir;

use super::*;

/// A store with the baseline `b`, whose protocol has run `project/protocol.toml` and `library.py` beside that folder.
struct Saved {
    folder: TempDir,
    store: Store,
    row: ScenarioResult,
}

impl Saved {
    fn new(started: Started) -> Saved {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let hidden = [
            "project/.git/secret",
            "project/.venv/pyvenv.cfg",
            "project/.venv/module.py",
            "project/unused/pyvenv.cfg",
        ];
        for name in ["project/protocol.toml", "project/main.py", "library.py"].into_iter().chain(hidden) {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), "old").unwrap();
        }

        let store = Store { home: path("project/home"), committed: None, fingerprint: "f".into() };
        let run = sample_run();
        let row = run.results[0].clone();
        let files = StartedFiles {
            started,
            entry: path("project/protocol.toml"),
            others: [path("library.py"), path("project/.venv/module.py")].into(),
        };
        store.save_with_programs("b", &[(&run, None)], &[(row.protocol.clone(), files)].into()).unwrap();
        Saved { folder, store, row }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn restored(&self) -> Result<String, ProgramError> {
        Ok(self.store.restore_started("b", &self.row, &self.path("scratch"))?.1)
    }
}

#[test]
fn a_server_that_was_replaced_runs_from_its_copy() {
    let saved = Saved::new(Started::Server("VARIABLE".into()));
    let program = saved.path("project/protocol.toml");
    assert_eq!(Path::new(&saved.restored().unwrap()), program);

    fs::write(&program, "new").unwrap();
    assert_eq!(fs::read_to_string(saved.restored().unwrap()).unwrap(), "old");
    assert!(!saved.path("scratch/main.py").exists());
}

#[test]
fn a_manifest_keeps_its_folder_without_hidden_files_and_results() {
    let saved = Saved::new(Started::Manifest("a".into()));
    let manifest =
        || serde_json::from_str::<Vec<NamedManifest>>(&saved.restored().unwrap()).unwrap().remove(0).path;
    assert_eq!(manifest(), saved.path("project/protocol.toml"));

    fs::write(saved.path("project/main.py"), "new").unwrap();
    assert_eq!(fs::read_to_string(manifest().with_file_name("main.py")).unwrap(), "old");
    assert!(saved.path("scratch/.venv/pyvenv.cfg").exists());
    assert_eq!(fs::read_dir(saved.path("scratch")).unwrap().count(), 3);
}

#[test]
fn a_changed_file_that_was_not_kept_is_named() {
    let saved = Saved::new(Started::Manifest("a".into()));
    fs::write(saved.path("library.py"), "new").unwrap();
    assert!(
        matches!(saved.restored(), Err(ProgramError::OutsideChanged { path }) if path == saved.path("library.py"))
    );
}

#[test]
fn the_archive_goes_with_the_last_row_that_needs_it() {
    let saved = Saved::new(Started::Manifest("a".into()));
    let kept = || fs::read_dir(saved.store.programs_folder()).unwrap().count();
    assert_eq!(kept(), 1);

    saved.store.save_baseline("b", &sample_run()).unwrap();
    assert_eq!(kept(), 0);
    assert!(matches!(saved.restored(), Err(ProgramError::NotPinned)));
}
