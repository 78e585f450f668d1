//! Tests of the database file: foreign files, corruption and concurrent writers.

use super::*;

#[test]
fn a_file_that_is_not_a_history_is_refused_and_left_as_it_is() {
    let store = TempStore::new();
    let garbage: [&[u8]; 3] = [b"x", b"These are not the bytes of a database.\n", &[0xa5; 20_000]];
    for bytes in garbage {
        let path = store.write_file(bytes);
        for error in [History::open(&path).unwrap_err(), History::open_existing(&path).unwrap_err()] {
            assert_eq!(
                error.to_string(),
                format!(
                    "{}: not a database; move this file away, and the next run starts a new history",
                    path.display()
                )
            );
        }
        assert_eq!(std::fs::read(&path).unwrap(), bytes);
        assert_eq!(std::fs::read_dir(path.parent().unwrap()).unwrap().count(), 1);
    }

    let foreign = store.folder.path().join("foreign.sqlite");
    Connection::open(&foreign).unwrap().execute_batch("CREATE TABLE songs (name TEXT)").unwrap();
    let before = std::fs::read(&foreign).unwrap();
    let error = History::open(&foreign).unwrap_err();
    assert!(matches!(error, HistoryError::NotAHistory { .. }), "{error}");
    assert_eq!(std::fs::read(&foreign).unwrap(), before);

    let folder = History::open(store.folder.path()).unwrap_err();
    assert!(matches!(folder, HistoryError::Database { .. }), "{folder}");
    assert!(History::open_existing(&store.folder.path().join("none.sqlite")).unwrap().is_none());
}

#[test]
fn damaged_history_is_reported() {
    let store = TempStore::new();
    let mut history = store.open();
    history
        .record(&files::sample_run(), &result_of("raft-rs", "high_load", 5e6), &Retention::default())
        .unwrap();
    drop(history);
    let mut bytes = std::fs::read(store.path()).unwrap();
    // Overwrite all pages but the first, which identifies the file as a database.
    bytes[4_096..].fill(0xa5);
    std::fs::write(store.path(), bytes).unwrap();
    let error = store.open().list(&Filter::default()).unwrap_err().to_string();
    assert!(error.contains("history.sqlite: damaged (database disk image is malformed); move"), "{error}");
    assert_eq!(error.lines().count(), 1);
}

#[test]
fn an_empty_file_is_a_history_without_entries() {
    let store = TempStore::new();
    let path = store.write_file(b"");
    assert_eq!(History::open(&path).unwrap().list(&Filter::default()).unwrap(), []);
}

#[test]
fn concurrent_writers_lose_no_entry() {
    let store = TempStore::new();
    let writers = 6;
    let entries = 5;
    let run = files::sample_run();
    let result = result_of("raft-rs", "high_load", 5e6);
    let start = std::sync::Barrier::new(writers);
    std::thread::scope(|scope| {
        for _ in 0..writers {
            scope.spawn(|| {
                start.wait();
                let mut history = store.open();
                for _ in 0..entries {
                    history.record(&run, &result, &Retention::default()).unwrap();
                }
            });
        }
    });
    // An entry's time is taken before it waits for the lock, so the order by time may differ from the order by id.
    let mut found = ids(&store.open(), &Filter::default());
    found.sort();
    assert_eq!(found, (1..=(writers * entries) as i64).collect::<Vec<_>>());
}

proptest! {
    #[test]
    fn arbitrary_files_are_refused_and_left_unchanged(bytes in proptest::collection::vec(any::<u8>(), 1..300)) {
        let store = TempStore::new();
        let path = store.write_file(&bytes);
        prop_assert!(History::open(&path).is_err());
        prop_assert_eq!(std::fs::read(&path).unwrap(), bytes);
    }
}
