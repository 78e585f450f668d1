//! The source from which a new package gets consensus-bench. If cargo has recorded a git address, that is used, because
//! other machines can reach it too.

use std::path::{Component, Path, PathBuf};

use super::Failure;

/// The folder in which this crate was built.
const BUILT_IN: &str = env!("CARGO_MANIFEST_DIR");
/// The path of git checkouts within cargo's home. It has a folder for each repository, which has a folder for each
/// commit, named by its abbreviated hash.
const CHECKOUTS: &str = "/git/checkouts/";
/// The prefix of git sources in cargo's files.
const GIT: &str = "git+";
/// The file in which `cargo install` records its installations. It is beside the `bin` folder.
const INSTALLED: &str = ".crates.toml";

#[derive(Debug, PartialEq)]
pub(super) enum Source {
    /// A folder on this machine.
    Folder(PathBuf),
    /// A git repository, with a commit or a tag. Without a revision, the first build uses the newest commit.
    Git { address: String, revision: Option<String> },
    /// The registry, from which this program was installed.
    Registry,
}

impl Source {
    pub(super) fn find(asked: Option<&str>) -> Result<Source, Failure> {
        match asked {
            Some(source) => Self::asked(source),
            // A registry package's folder name ends with its version, and its sibling crates are not beside it.
            None if BUILT_IN.ends_with(concat!("-", env!("CARGO_PKG_VERSION"))) => Ok(Source::Registry),
            None => match commit_of(BUILT_IN) {
                Some(commit) => written_down(commit).ok_or_else(|| {
                    Failure::usage(
                        "this program does not know from which git repository it was built; specify it with --source \
                         ADDRESS#COMMIT, or --source FOLDER with a clone",
                    )
                }),
                None => Self::folder(Path::new(BUILT_IN).parent().unwrap_or(Path::new("/"))),
            },
        }
    }

    fn asked(source: &str) -> Result<Source, Failure> {
        // Git accepts `user@host:path`, but cargo does not.
        let address = match source.split_once(':') {
            _ if source.contains("://") => source.to_string(),
            Some((host, path)) if host.contains('@') && !host.contains('/') => {
                format!("ssh://{host}/{}", path.trim_start_matches('/'))
            }
            _ => return Self::folder(Path::new(source)),
        };
        Ok(match address.rsplit_once('#') {
            Some((address, revision)) if !revision.is_empty() => {
                Source::Git { address: address.into(), revision: Some(revision.into()) }
            }
            _ => Source::Git { address: address.trim_end_matches('#').into(), revision: None },
        })
    }

    fn folder(folder: &Path) -> Result<Source, Failure> {
        let absent = || {
            Failure::usage(format!(
                "consensus-bench is not at {}; specify its location with --source FOLDER with a clone, or --source \
                 ADDRESS#COMMIT of its git repository",
                folder.display()
            ))
        };
        let folder = folder.canonicalize().map_err(|_| absent())?;
        if !folder.join("protocols/consensus-bench-protocol/Cargo.toml").is_file() {
            return Err(absent());
        }
        Ok(Source::Folder(folder))
    }

    /// Makes a folder source relative to `package` if both are in the same repository, as with a submodule. The path
    /// then works in every clone.
    pub(super) fn seen_from(self, package: &Path, repository: Option<&Path>) -> Source {
        match self {
            Source::Folder(folder) if repository.is_some_and(|top| folder.starts_with(top)) => {
                Source::Folder(relative(package, &folder))
            }
            source => source,
        }
    }

    /// Replaces the placeholder in dependencies of the form `{ SOURCE/folder }`. A git source needs no folder, because
    /// cargo finds a package there by its name.
    pub(super) fn put_into(&self, text: &str) -> String {
        let filled = |line: &str| {
            let Some((before, rest)) = line.split_once("SOURCE/") else { return line.to_string() };
            let (package, after) = rest.split_once(' ').unwrap_or((rest, ""));
            let source = match self {
                Source::Folder(folder) => {
                    format!("path = {}", quoted(&folder.join(package).display().to_string()))
                }
                Source::Git { address, revision: None } => format!("git = {}", quoted(address)),
                Source::Git { address, revision: Some(revision) } => {
                    format!("git = {}, rev = {}", quoted(address), quoted(revision))
                }
                Source::Registry => format!("version = {}", quoted(env!("CARGO_PKG_VERSION"))),
            };
            format!("{before}{source} {after}")
        };
        text.lines().map(|line| filled(line) + "\n").collect()
    }

    /// Returns the `Cargo.lock` that this program was built with, if it still exists.
    pub(super) fn lock(&self) -> Option<String> {
        let folder = match self {
            Source::Folder(folder) if folder.is_absolute() => folder,
            Source::Registry => Path::new(BUILT_IN),
            _ => Path::new(BUILT_IN).parent()?,
        };
        std::fs::read_to_string(folder.join("Cargo.lock")).ok()
    }
}

/// Returns the abbreviated commit hash if `folder` is within one of cargo's git checkouts.
fn commit_of(folder: &str) -> Option<&str> {
    folder.split_once(CHECKOUTS)?.1.split('/').nth(1)
}

/// Looks up the git address that cargo recorded for this commit, in the lock file of this program's package or in the
/// record of `cargo install`.
fn written_down(commit: &str) -> Option<Source> {
    let program = std::env::current_exe().ok()?;
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let above = package.iter().chain([&program]).flat_map(|path| path.ancestors());
    let installed = program.ancestors().nth(2).map(|root| root.join(INSTALLED));
    let mut files = above.map(|folder| folder.join("Cargo.lock")).chain(installed);
    files.find_map(|file| address_in(&std::fs::read_to_string(file).ok()?, commit))
}

/// Finds `git+ADDRESS#COMMIT` in `text`, for a hash that starts with `commit`. A query such as `?branch=main` is
/// removed from the address.
fn address_in(text: &str, commit: &str) -> Option<Source> {
    let sources = text.split(['"', '(', ')']).filter_map(|part| part.strip_prefix(GIT)?.split_once('#'));
    let (address, revision) = sources.into_iter().find(|(_, revision)| revision.starts_with(commit))?;
    let address = address.split_once('?').map_or(address, |(address, _)| address);
    Some(Source::Git { address: address.into(), revision: Some(revision.into()) })
}

/// Returns the relative path from one absolute folder to another.
fn relative(from: &Path, to: &Path) -> PathBuf {
    let shared = from.components().zip(to.components()).take_while(|(one, other)| one == other).count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    up.chain(to.components().skip(shared)).collect()
}

/// Formats `text` as a TOML string.
fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: &str = "45969399fdc6a55dd6fc43e0ede9d0c1106e0106";

    fn git(address: &str, revision: Option<&str>) -> Source {
        Source::Git { address: address.into(), revision: revision.map(str::to_string) }
    }

    #[test]
    fn git_address_is_recovered_from_cargo_files() {
        let folder = "/home/a/.cargo/git/checkouts/consensus-bench-f91e3fe72d2116a0/4596939/harness";
        assert_eq!(commit_of(folder), Some("4596939"));
        assert_eq!(commit_of("/home/a/consensus-bench/harness"), None);
        let installed = format!(
            "[v1]\n\"other 1.0.0 (git+https://a.example/other#123)\" = [\"other\"]\n\
             \"consensus-bench-suite 0.1.0 (git+https://a.example/x?branch=main#{COMMIT})\" = [\"consensus-bench\"]\n"
        );
        let lock = format!("name = \"consensus-bench\"\nsource = \"git+https://a.example/x#{COMMIT}\"\n");
        for text in [installed, lock] {
            assert_eq!(address_in(&text, "4596939"), Some(git("https://a.example/x", Some(COMMIT))));
            assert_eq!(address_in(&text, "abc"), None);
        }
    }

    #[test]
    fn a_source_is_given_as_folder_or_address_with_or_without_a_revision() {
        for (asked, address, revision) in [
            ("https://a.example/x", "https://a.example/x", None),
            ("https://a.example/x#v1.2", "https://a.example/x", Some("v1.2")),
            ("git@a.example:b/x.git#123", "ssh://git@a.example/b/x.git", Some("123")),
        ] {
            assert_eq!(Source::asked(asked).unwrap(), git(address, revision));
        }
        let root = Path::new(BUILT_IN).parent().unwrap().canonicalize().unwrap();
        assert_eq!(Source::asked(&root.to_string_lossy()).unwrap(), Source::Folder(root));
        let error = Source::asked("/no/such").unwrap_err().to_string();
        assert!(error.contains("--source FOLDER") && error.contains("--source ADDRESS#COMMIT"), "{error}");
    }

    #[test]
    fn source_is_filled_into_dependencies() {
        let filled = |source: Source| source.put_into("a = { SOURCE/harness } # why");
        assert_eq!(
            filled(git("https://a.example/x", Some("123"))),
            "a = { git = \"https://a.example/x\", rev = \"123\" } # why\n"
        );
        assert_eq!(filled(git("https://a.example/x", None)), "a = { git = \"https://a.example/x\" } # why\n");
        let version = env!("CARGO_PKG_VERSION");
        assert_eq!(filled(Source::Registry), format!("a = {{ version = \"{version}\" }} # why\n"));
        // Rust would escape this character in a way that TOML cannot parse.
        let folder = || Source::Folder("/a b/e\u{301}/x".into());
        assert_eq!(filled(folder()), "a = { path = \"/a b/e\u{301}/x/harness\" } # why\n");
        let [package, top] = ["/a b/suite", "/a b"].map(Path::new);
        assert_eq!(folder().seen_from(package, None), folder());
        assert_eq!(folder().seen_from(package, Some(top)), Source::Folder("../e\u{301}/x".into()));
    }
}
