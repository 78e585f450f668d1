//! Tests of what is removed, and of what is not.

use std::fs;
use std::path::Path;

use super::*;

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_temporary_folder_lasts_as_long_as_its_process_uses_it() {
    let parent = tempfile::tempdir().unwrap();
    let [living, killed] = [(); 2].map(|()| Temporary::folder_in(parent.path()).unwrap());
    fs::write(killed.path().join("log"), "x").unwrap();
    let killed = killed.abandon();
    remove_leftovers(parent.path());
    assert!(living.path().is_dir() && !killed.exists());
    assert!(remove(living.path(), Proof::Record).is_err());
    drop(living);
    assert_eq!(names_in(parent.path()), [""; 0]);
}

#[test]
fn a_leftover_in_any_folder_is_found_from_the_temporary_folder() {
    let parent = tempfile::tempdir().unwrap();
    let half_written = Temporary::name_in(parent.path()).unwrap();
    fs::write(half_written.path(), "x").unwrap();
    half_written.abandon();
    remove_leftovers(&std::env::temp_dir());
    // Another process may be removing it at this moment.
    while !names_in(parent.path()).is_empty() && is_being_removed(parent.path()) {
        std::thread::yield_now();
    }
    assert_eq!(names_in(parent.path()), [""; 0]);
}

fn is_being_removed(folder: &Path) -> bool {
    let is_locked =
        |name: &String| fs::File::open(folder.join(name)).is_ok_and(|file| file.try_lock().is_err());
    names_in(folder).iter().any(is_locked)
}

#[test]
fn our_name_without_our_record_is_left_alone() {
    let parent = tempfile::tempdir().unwrap();
    let model = Temporary::folder_in(parent.path()).unwrap();
    let record = fs::read(model.path().with_added_extension("ours")).unwrap();
    let path = model.path().to_path_buf();
    drop(model);
    let [copy, other] = ["copy", "other"].map(|name| parent.path().join(name));
    for folder in [&path, &copy, &other] {
        fs::create_dir(folder).unwrap();
    }
    fs::write(parent.path().join("copy.ours"), record).unwrap();
    fs::write(parent.path().join("other.ours"), "other").unwrap();
    let before = names_in(parent.path());
    remove_leftovers(parent.path());
    for folder in [&path, &copy, &other] {
        assert!(Temporary::at(folder).unwrap_err().to_string().contains("left alone"));
        assert!(
            [Proof::Record, Proof::Known, Proof::Named].iter().all(|proof| remove(folder, *proof).is_err())
        );
    }
    assert_eq!(names_in(parent.path()), before);
}

#[test]
fn a_link_is_removed_without_what_it_leads_to() {
    let parent = tempfile::tempdir().unwrap();
    fs::create_dir_all(parent.path().join("library/src")).unwrap();
    let link = Temporary::at(&parent.path().join("link")).unwrap();
    std::os::unix::fs::symlink("library", link.path()).unwrap();
    drop(link);
    assert_eq!(names_in(parent.path()), ["library"]);
    assert_eq!(names_in(&parent.path().join("library")), ["src"]);
}

#[test]
fn what_is_kept_or_lasting_is_no_leftover() {
    let parent = tempfile::tempdir().unwrap();
    let [kept, lasting, users] = ["kept", "lasting", "users"].map(|name| parent.path().join(name));
    let reserved = Temporary::at(&kept).unwrap();
    fs::write(&kept, "x").unwrap();
    reserved.keep().unwrap();
    fs::create_dir(&users).unwrap();
    for folder in [&lasting, &lasting, &users] {
        create_lasting_folder(folder).unwrap();
    }
    remove_leftovers(parent.path());
    assert!(lasting.is_dir() && !has_record(&users));
    remove(&lasting, Proof::Record).unwrap();
    assert_eq!(names_in(parent.path()), ["kept", "users"]);
}
