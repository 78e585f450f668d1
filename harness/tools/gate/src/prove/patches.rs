//! The `[patch]` tables of a workspace's manifest.

use std::fs;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};

use toml::{Table, Value};

/// The folder for the copies of libraries within a workspace.
pub(super) const FOLDER: &str = "patched";
/// The prefix of a registry source in cargo's metadata.
const REGISTRY_PREFIX: &str = "registry+";
const CRATES_IO: &str = "https://github.com/rust-lang/crates.io-index";

/// The manifest of a workspace.
pub(super) struct Manifest {
    pub(super) path: PathBuf,
    table: Table,
}

impl Manifest {
    pub(super) fn read(workspace: &Path) -> Result<Manifest, Error> {
        let path = workspace.join("Cargo.toml");
        let invalid = |error: toml::de::Error| Error::new(ErrorKind::InvalidData, error.message());
        Ok(Manifest { table: fs::read_to_string(&path)?.parse().map_err(invalid)?, path })
    }

    /// Returns the source, key and entry of each patch.
    fn patches(&self) -> impl Iterator<Item = (&String, &String, &Value)> {
        let sources = self.table.get("patch").and_then(Value::as_table).into_iter().flatten();
        sources.flat_map(|(source, patches)| {
            patches.as_table().into_iter().flatten().map(move |(key, entry)| (source, key, entry))
        })
    }

    /// Returns the source and the key under which a package is already patched.
    pub(super) fn patch_of(&self, package: &str) -> Option<(String, String)> {
        let is_it = |(_, key, entry): &(&String, &String, &Value)| {
            entry.get("package").and_then(Value::as_str).unwrap_or(key) == package
        };
        self.patches().find(is_it).map(|(source, key, _)| (source.clone(), key.clone()))
    }

    /// Patches a package to come from `folder`. This replaces its existing patch, or else its source.
    pub(super) fn patch(&mut self, package: &str, source: Option<&str>, folder: &Path) {
        let usual = || (patch_source_key(source.unwrap_or_default()), package.into());
        let (source, key) = self.patch_of(package).unwrap_or_else(usual);
        let mut entry = Table::from_iter([("path".into(), folder.display().to_string().into())]);
        entry.extend((key != package).then(|| ("package".into(), package.into())));
        self.insert(&source, &key, entry.into());
    }

    /// Copies the patches of a library's workspace, which is in `folder` within this one. Cargo reads only the patches
    /// of the root manifest.
    pub(super) fn copy_patches(&mut self, library: &Manifest, folder: &Path) {
        for (source, key, entry) in library.patches() {
            let mut entry = entry.clone();
            if let Some(Value::String(path)) = entry.get_mut("path") {
                *path = folder.join(&path).display().to_string();
            }
            if self.patch_of(entry.get("package").and_then(Value::as_str).unwrap_or(key)).is_none() {
                self.insert(source, key, entry);
            }
        }
    }

    fn insert(&mut self, source: &str, key: &str, entry: Value) {
        let patches = table_in(&mut self.table, "patch").and_then(|all| table_in(all, source));
        patches.map(|patches| patches.insert(key.into(), entry));
    }

    /// Writes the manifest, with the copied libraries excluded from its members.
    pub(super) fn write(mut self) -> Result<(), Error> {
        let excluded = table_in(&mut self.table, "workspace").and_then(|workspace| {
            workspace.entry("exclude").or_insert(Value::Array(Vec::new())).as_array_mut()
        });
        if let Some(excluded) = excluded {
            excluded.push(FOLDER.into());
        }
        fs::write(&self.path, self.table.to_string())
    }
}

fn table_in<'a>(table: &'a mut Table, key: &str) -> Option<&'a mut Table> {
    table.entry(key).or_insert_with(|| Table::new().into()).as_table_mut()
}

/// Returns the key of a package's source in `[patch]`: `crates-io`, or a URL.
fn patch_source_key(source: &str) -> String {
    match source.strip_prefix(REGISTRY_PREFIX) {
        Some(CRATES_IO) => "crates-io".into(),
        Some(registry) => registry.into(),
        None => {
            let address = source.strip_prefix("git+").unwrap_or(source);
            address.split(['?', '#']).next().unwrap_or(address).into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patching_replaces_one_source_and_keeps_other_patches() {
        let folder = tempfile::tempdir().unwrap();
        let manifest = |text: &str| {
            fs::write(folder.path().join("Cargo.toml"), text).unwrap();
            Manifest::read(folder.path()).unwrap()
        };
        let library =
            manifest("[patch.crates-io]\ncodec = { path = 'codec' }\nother = { path = 'theirs' }\n");
        let mut own = manifest(
            "[patch.crates-io]\nraft = { git = 'https://example.org/raft' }\nother = { path = 'ours' }\n",
        );
        own.patch("raft", Some("git+https://example.org/raft?rev=1#12"), Path::new("patched/raft"));
        own.patch("log", Some("git+https://example.org/log#12"), Path::new("patched/log"));
        own.copy_patches(&library, Path::new("patched/raft"));
        own.write().unwrap();
        insta::assert_snapshot!(fs::read_to_string(folder.path().join("Cargo.toml")).unwrap(), @r#"
        [patch.crates-io.codec]
        path = "patched/raft/codec"

        [patch.crates-io.other]
        path = "ours"

        [patch.crates-io.raft]
        path = "patched/raft"

        [patch."https://example.org/log".log]
        path = "patched/log"

        [workspace]
        exclude = ["patched"]
        "#);
    }
}
