//! The library in whose repository a package is made, which that package then depends on.

use std::path::{Path, PathBuf};

use consensus_bench_data::text;
use toml::{Table, Value};

/// The line of the manifest's template that shows how a library gets line tables.
const EXAMPLE_LINE: &str = "# my-library = ";

pub(super) struct Library {
    pub(super) name: String,
    /// Its folder, from that of the new package.
    folder: PathBuf,
}

impl Library {
    /// Returns the library of the nearest manifest above `package`, up to `top`. In a workspace without a package of its own,
    /// that is its only library.
    pub(super) fn around(package: &Path, top: &Path) -> Option<Library> {
        let mut above = package.ancestors().skip(1).take_while(|folder| folder.starts_with(top));
        let (folder, manifest) = above.find_map(|folder| Some((folder, manifest_in(folder)?)))?;
        let members = manifest.get("workspace").and_then(|workspace| workspace.get("members")?.as_array());
        let candidates = match members.filter(|_| !manifest.contains_key("package")) {
            Some(members) => {
                members.iter().filter_map(Value::as_str).flat_map(|member| expand(folder, member)).collect()
            }
            None => vec![folder.to_path_buf()],
        };
        let mut libraries = candidates.iter().filter_map(|folder| {
            Some(Library { name: library_in(folder)?, folder: pathdiff::diff_paths(folder, package)? })
        });
        libraries.next().filter(|_| libraries.next().is_none())
    }

    /// Returns a new package's manifest with the dependency and its line tables, or `None` if the name is taken.
    pub(super) fn add_to(&self, manifest: &str) -> Option<String> {
        let name = &self.name;
        let path = Value::from(self.folder.to_str()?);
        let dependency =
            format!("{name} = {{ path = {path} }} # the library under test\n\n[dev-dependencies]");
        let has_own_profile = |line: &&str| line.starts_with(&format!("{name} = {{ opt-level"));
        let lines: Vec<&str> = manifest.lines().filter(|line| !has_own_profile(line)).collect();
        let text = (lines.join("\n") + "\n").replacen("\n[dev-dependencies]", &dependency, 1).replacen(
            EXAMPLE_LINE,
            &format!("{name} = "),
            1,
        );
        let is_other = text.parse::<Table>().ok()?.get("package")?.get("name")?.as_str()? != name;
        is_other.then_some(text)
    }
}

/// Returns the manifest of a workspace above `package` whose pattern of members takes it in. The package is a workspace of its own,
/// so cargo would then refuse the outer one.
pub(super) fn workspace_claiming(package: &Path) -> Option<PathBuf> {
    let claims = |folder: &&Path| {
        let paths = |key: &str| -> Vec<PathBuf> {
            let manifest = manifest_in(folder);
            let list = manifest.as_ref().and_then(|manifest| manifest.get("workspace")?.get(key)?.as_array());
            list.into_iter().flatten().filter_map(Value::as_str).map(|entry| folder.join(entry)).collect()
        };
        paths("members").iter().any(|member| member.ends_with("*") && member.parent() == package.parent())
            && !paths("exclude").iter().any(|excluded| package.starts_with(excluded))
    };
    package.ancestors().skip(1).find(claims).map(|folder| folder.join("Cargo.toml"))
}

fn manifest_in(folder: &Path) -> Option<Table> {
    text::read(&folder.join("Cargo.toml")).ok()?.parse().ok()
}

/// Returns the name of the package in a folder, if it has a library.
fn library_in(folder: &Path) -> Option<String> {
    let manifest = manifest_in(folder)?;
    let name = manifest.get("package")?.get("name")?.as_str()?;
    (manifest.contains_key("lib") || folder.join("src/lib.rs").exists()).then(|| name.into())
}

/// Returns the folders that a member of a workspace stands for, such as `raft` or `crates/*`.
fn expand(workspace: &Path, member: &str) -> Vec<PathBuf> {
    match member.strip_suffix('*') {
        Some(parent) => workspace
            .join(parent)
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .collect(),
        None => vec![workspace.join(member)],
    }
}
