//! Builds one small program for each change, all in one target directory.
//!
//! Each change has its own copy of the crates that it edits. Cargo tells crates apart by their paths, so it keeps all
//! of them compiled. After a change of the harness, it compiles the harness once and links each program again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use toml::{Table, Value, toml};

use crate::change::{self, Change, LIBRARIES};
use crate::run_checked;

/// The flag with which the gate builds both sides.
const ALIGN_FUNCTIONS: &str = "-C llvm-args=-align-all-functions=6";
/// The examples of this package that are built.
const MEASURED: &str = "measured";
const JUDGE: &str = "judge";

/// The builder of programs from one checkout.
pub struct Builder {
    tree: PathBuf,
    work: PathBuf,
    libraries: BTreeMap<String, PathBuf>,
    /// The programs that are known to be up to date.
    built: BTreeSet<PathBuf>,
}

impl Builder {
    pub fn new(tree: &Path, work: &Path, changes: &[Change]) -> Result<Builder> {
        fs::create_dir_all(work.join("programs"))?;
        let libraries = change::libraries(tree, changes)?;
        Ok(Builder { tree: tree.into(), work: work.into(), libraries, built: BTreeSet::new() })
    }

    /// Returns the program that judges two programs of a protocol.
    pub fn judge(&mut self, protocol: &str) -> Result<PathBuf> {
        let adapter = Adapter::of(protocol)?;
        self.build(&format!("judge-{}", adapter.protocol), JUDGE, adapter, None)
    }

    /// Returns the program of a protocol as the checkout has it.
    pub fn unchanged(&mut self, protocol: &str) -> Result<PathBuf> {
        let adapter = Adapter::of(protocol)?;
        self.build(adapter.protocol, MEASURED, adapter, None)
    }

    /// Returns the program with a change.
    pub fn changed(&mut self, change: &Change) -> Result<PathBuf> {
        self.build(&change.name, MEASURED, Adapter::of(&change.protocol)?, Some(change))
    }

    fn build(
        &mut self,
        name: &str,
        example: &str,
        adapter: Adapter,
        change: Option<&Change>,
    ) -> Result<PathBuf> {
        let program = self.work.join("programs").join(name);
        let may_keep = example == MEASURED && std::env::var("KEEP_PROGRAMS").is_ok_and(|value| value == "1");
        if self.built.contains(&program) || (may_keep && program.exists()) {
            return Ok(program);
        }
        // Studies that run at once share the generated workspace.
        let lock = File::create(self.work.join("lock"))?;
        lock.lock()?;

        let mut manifest = self.root_manifest()?;
        // The copies of adapters inherit from this manifest.
        write_if_different(&self.work.join("changes/Cargo.toml"), &toml::to_string(&manifest)?)?;
        if let Some(change) = change {
            self.plant(change, adapter, &mut manifest)?;
        }
        let workspace = self.write_workspace(manifest, adapter)?;
        let target = self.work.join("target");
        let flags = format!("{} {ALIGN_FUNCTIONS}", std::env::var("RUSTFLAGS").unwrap_or_default());
        let mut cargo = Command::new("cargo");
        cargo.current_dir(workspace).env("CARGO_TARGET_DIR", &target).env("RUSTFLAGS", flags);
        cargo.args(["build", "--offline", "--release", "--workspace", "--bin", example]);
        let log = program.with_extension("log");
        if !cargo.stderr(File::create(&log)?).status()?.success() {
            bail!("`{name}` was not built; see {}", log.display());
        }
        // Cargo keeps another link to the file, from which it restores this one.
        fs::rename(target.join("release").join(example), &program)?;
        remove_replaced(&target.join("release"), example)?;
        self.built.insert(program.clone());
        Ok(program)
    }

    /// Returns the checkout's root manifest without its members, for use in another folder.
    fn root_manifest(&self) -> Result<Value> {
        let mut manifest = self.manifest_of(".")?;
        let workspace = table_at(&mut manifest, &["workspace"])?;
        workspace.retain(|key, _| ["resolver", "package", "dependencies", "lints"].contains(&key));
        let mut members = Vec::new();
        for (name, dependency) in table_at(&mut manifest, &["workspace", "dependencies"])?.iter_mut() {
            if let Some(Value::String(path)) = dependency.get_mut("path") {
                *path = self.tree.join(&path).display().to_string();
                members.push(name.clone());
            }
        }
        // Former members would otherwise lose their line tables, like all other dependencies.
        let debug = manifest["profile"]["release"]["debug"].clone();
        for name in members {
            table_at(&mut manifest, &["profile", "release", "package", &name])?
                .entry("debug")
                .or_insert(debug.clone());
        }
        Ok(manifest)
    }

    /// Makes edited copies of the crates that a change touches, and points `manifest` at them.
    fn plant(&self, change: &Change, adapter: Adapter, manifest: &mut Value) -> Result<()> {
        let folder = self.work.join("changes").join(&change.name);
        let draft = self.work.join("draft");
        remove_folder(&draft)?;
        let mut copy = |source: &Path, place: PathBuf, keys: &[&str]| {
            table_at(manifest, keys)?.insert("path".into(), folder.join(&place).display().to_string().into());
            fs::create_dir_all(draft.join(&place))?;
            run_checked(Command::new("cp").arg("-R").arg(source.join(".")).arg(draft.join(&place)))
        };
        let packages: BTreeSet<&String> =
            change.edit.iter().filter_map(|edit| edit.package.as_ref()).collect();
        for name in packages {
            copy(&self.libraries[name], Path::new(LIBRARIES).join(name), &["patch", "crates-io", name])?;
        }
        if change.patch.is_some() || change.edit.iter().any(|edit| edit.package.is_none()) {
            let place = Path::new("protocols").join(adapter.package);
            copy(&self.tree.join(&place), place, &["workspace", "dependencies", adapter.package])?;
        }
        change.apply(&draft)?;
        // Cargo would compile files with new times again. The links to licences lead nowhere in a copy.
        let mut diff = Command::new("diff");
        if !diff.args(["-rq", "--no-dereference"]).args([&draft, &folder]).output()?.status.success() {
            remove_folder(&folder)?;
            fs::rename(&draft, &folder)?;
        }
        Ok(())
    }

    /// Writes a workspace of two packages, and returns its folder. One has the programs of a protocol. The other is never
    /// built: it depends on all adapters, so that shared dependencies always have the same features.
    fn write_workspace(&self, mut root: Value, adapter: Adapter) -> Result<PathBuf> {
        let folder = self.work.join("workspace");
        let write = |file: &str, text: &str| write_if_different(&folder.join(file), text);
        let Adapter { protocol, package, value } = adapter;
        table_at(&mut root, &["workspace"])?.insert("members".into(), vec!["features", protocol].into());
        write("Cargo.toml", &toml::to_string(&root)?)?;
        fs::copy(self.tree.join("Cargo.lock"), folder.join("Cargo.lock"))?;

        let adapters = self.manifest_of("benches/protocols")?["dependencies"].clone();
        let features = toml! {
            package = { name = "study-features", edition = "2024" }
            dependencies = adapters
        };
        write("features/Cargo.toml", &features.to_string())?;
        write("features/src/lib.rs", "")?;

        let mut dependencies =
            table_at(&mut self.manifest_of("ci/studies/bugs")?, &["dev-dependencies"])?.clone();
        dependencies.remove("consensus-bench-protocols");
        for name in ["anyhow", "consensus-bench-protocol", package] {
            dependencies.insert(name.into(), toml! { workspace = true }.into());
        }
        let source = |name: &str| format!("{}/ci/studies/bugs/examples/{name}.rs", self.tree.display());
        let programs = toml! {
            package = { name = "study-programs", edition = "2024" }
            lib = { name = "consensus_bench_protocols" }
            bin = [{ name = MEASURED, path = (source(MEASURED)) }, { name = JUDGE, path = (source(JUDGE)) }]
            dependencies = dependencies
        };
        write(&format!("{protocol}/Cargo.toml"), &programs.to_string())?;
        let list = format!(
            "use std::sync::Arc;\n\
             pub fn all() -> Vec<Arc<dyn protocol_core::Protocol>> {{ vec![Arc::new({}::{value})] }}\n",
            package.replace('-', "_")
        );
        write(&format!("{protocol}/src/lib.rs"), &list)?;
        Ok(folder)
    }

    fn manifest_of(&self, folder: &str) -> Result<Value> {
        Ok(toml::from_str(&fs::read_to_string(self.tree.join(folder).join("Cargo.toml"))?)?)
    }
}

/// The place of a protocol in the sources.
#[derive(Clone, Copy)]
struct Adapter<'a> {
    protocol: &'a str,
    package: &'static str,
    /// The expression for the protocol, relative to the package.
    value: &'static str,
}

impl Adapter<'_> {
    fn of(protocol: &str) -> Result<Adapter<'_>> {
        let adapter = |package, value| Ok(Adapter { protocol, package, value });
        match protocol {
            "abd" => adapter("protocol-register", "Abd"),
            "dynamo" => adapter("protocol-register", "Dynamo"),
            "omnipaxos" => adapter("protocol-omnipaxos", "Omnipaxos"),
            "openraft" => adapter("protocol-openraft", "Openraft"),
            "pbft" => adapter("protocol-pbft", "Pbft::MAC"),
            "plumtree" => adapter("protocol-plumtree", "Plumtree"),
            "raft-rs" => adapter("protocol-raft-rs", "RaftRs"),
            "swim" => adapter("protocol-swim", "Swim"),
            "tendermint-mac" => adapter("protocol-tendermint", "Tendermint::CODES"),
            // It is the same library, and signatures would take most of the study's time.
            "tendermint" => Adapter::of("tendermint-mac"),
            _ => bail!("the study has no program for `{protocol}`; add it in {}", file!()),
        }
    }
}

/// Returns a nested table, which is created if it is absent.
fn table_at<'a>(value: &'a mut Value, keys: &[&str]) -> Result<&'a mut Table> {
    let table = value.as_table_mut().context("a manifest has another value in place of a table")?;
    match keys {
        [] => Ok(table),
        [first, rest @ ..] => table_at(table.entry(*first).or_insert(Table::new().into()), rest),
    }
}

/// Removes the programs to which only cargo still has a link. Each new dependency of the harness would leave gigabytes.
fn remove_replaced(folder: &Path, example: &str) -> Result<()> {
    let prefix = format!("{example}-");
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let status = entry.metadata()?;
        let is_program =
            entry.file_name().to_string_lossy().starts_with(&prefix) && entry.path().extension().is_none();
        if status.is_dir() {
            remove_replaced(&entry.path(), example)?;
        } else if is_program && status.nlink() == 1 {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn write_if_different(path: &Path, text: &str) -> Result<()> {
    if !fs::read_to_string(path).is_ok_and(|old| old == text) {
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        fs::write(path, text)?;
    }
    Ok(())
}

fn remove_folder(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    Ok(())
}
