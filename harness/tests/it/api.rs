//! Checks the public paths of `consensus_bench`, the contract, the conformance crate and the adapters against two
//! lists.
//!
//! `api/released.txt` has the paths of released commits, and never loses one that the manual shows. A line also holds the members that
//! programs may list exhaustively, so a new field or variant of such a type changes it. `api/added.txt` has the paths
//! that have become public since then. They may still be removed, and a release moves them to the first list.
//! Signatures and implemented traits are not compared.

mod source;
mod surface;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use source::Source;
use surface::Surface;

const HARNESS: &str = "consensus_bench";
/// The only library under `protocols` that programs reach only through another library.
const INNER: &str = "protocol_data_plane";

/// The API lines of all released libraries, and the harness's re-exports of whole modules.
static PRESENT: LazyLock<(BTreeSet<String>, Vec<String>)> = LazyLock::new(|| {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut source = Source::default();
    let mut promised = vec![HARNESS.to_string()];
    source.add_library(HARNESS, &workspace.join("harness/src/lib.rs"));
    for parent in ["harness", "harness/tools", "protocols"] {
        for (name, root) in libraries_in(&workspace.join(parent)) {
            source.add_library(&name, &root);
            promised.extend((parent == "protocols" && name != INNER).then_some(name));
        }
    }
    let surface = Surface::of(&source);
    (promised.iter().flat_map(|library| surface.lines(library)).collect(), surface.holes(HARNESS))
});

/// Returns the name and the root file of each library directly below a folder.
fn libraries_in(parent: &Path) -> Vec<(String, PathBuf)> {
    let folders = std::fs::read_dir(parent).unwrap().map(|entry| entry.unwrap().path());
    // The contract's former package only re-exports it, under the same name.
    let libraries =
        folders.filter(|folder| folder.join("src/lib.rs").exists() && !folder.ends_with("protocol-core"));
    libraries
        .map(|folder| {
            let manifest: toml::Table =
                std::fs::read_to_string(folder.join("Cargo.toml")).unwrap().parse().unwrap();
            let name =
                manifest.get("lib").and_then(|lib| lib.get("name")).unwrap_or(&manifest["package"]["name"]);
            (name.as_str().unwrap().replace('-', "_"), folder.join("src/lib.rs"))
        })
        .collect()
}

fn list(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/api").join(name)
}

fn lines_of(name: &str) -> BTreeSet<String> {
    std::fs::read_to_string(list(name)).unwrap().lines().map(String::from).collect()
}

fn text_of<'a>(lines: impl Iterator<Item = &'a String>) -> String {
    lines.map(|line| format!("{line}\n")).collect()
}

#[test]
fn released_paths_stay_as_they_are() {
    let lost = text_of(lines_of("released.txt").difference(&PRESENT.0));
    assert!(
        lost.is_empty(),
        "programs use these, which are gone or have other members now; restore them:\n{lost}"
    );
}

#[test]
fn nothing_becomes_public_by_accident() {
    let added = &PRESENT.0 - &lines_of("released.txt");
    if std::env::var_os("UPDATE_API").is_some() {
        std::fs::write(list("added.txt"), text_of(added.iter())).unwrap();
    }
    let listed = lines_of("added.txt");
    assert!(
        added == listed,
        "public, but not in api/added.txt:\n{}listed there, but not public:\n{}\
         Make private what programs don't need, and list the rest with UPDATE_API=1.",
        text_of(added.difference(&listed)),
        text_of(listed.difference(&added)),
    );
}

#[test]
fn the_harness_exports_by_name() {
    assert!(PRESENT.1.is_empty(), "these export whatever becomes public in them: {:?}", PRESENT.1);
}

#[test]
fn paths_are_followed_through_modules_renames_and_globs() {
    let folder = tempfile::tempdir().unwrap();
    let mut source = Source::default();
    let inner = "mod order { pub fn order() {} }
        pub use order::order;
        pub mod shapes {
            pub struct Fixed { pub a: u8 }
            pub struct Open { pub a: u8, b: u8 }
            pub enum Either { Left(u8), Right { to: u8 } }
            #[non_exhaustive] pub enum Growing { One }
            pub trait Shape { fn needed(); fn given() {} }
            pub(crate) fn within() {}
            #[cfg(test)] pub fn sample() {}
        }
        mod elsewhere { use crate::shapes::*; impl Fixed { pub fn new() {} fn private() {} } }
        pub mod whole { pub const N: u8 = 1; }
        pub fn not_exported() {}";
    let outer = "pub use inner::{order as shuffle, whole}; pub use inner::shapes::*; pub use std::fs::File;";
    for (name, text) in [("inner", inner), ("outer", outer)] {
        std::fs::write(folder.path().join(name), text).unwrap();
        source.add_library(name, &folder.path().join(name));
    }
    let surface = Surface::of(&source);
    let expected = [
        "outer::Either enum {Left(0), Right(to)}",
        "outer::File use",
        "outer::Fixed struct {a}",
        "outer::Fixed::new",
        "outer::Growing enum",
        "outer::Growing::One",
        "outer::Open struct",
        "outer::Open::a",
        "outer::Shape trait {needed}",
        "outer::Shape::given",
        "outer::shuffle fn",
        "outer::whole mod",
        "outer::whole::N const",
    ];
    assert_eq!(surface.lines("outer").into_iter().collect::<Vec<_>>(), expected);
    assert_eq!(surface.holes("outer"), ["inner::whole", "inner::shapes::*"]);
}
