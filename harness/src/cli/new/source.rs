//! The source from which a new package gets consensus-bench. If cargo has recorded a git address, that is used, because
//! other machines can reach it too.

use std::path::{Path, PathBuf};

use super::Failure;

/// The folder in which this crate was built.
const BUILD_FOLDER: &str = env!("CARGO_MANIFEST_DIR");
/// The path of git checkouts within cargo's home. It has a folder for each repository, which has a folder for each
/// commit, named by its abbreviated hash.
const CHECKOUTS: &str = "/git/checkouts/";
/// The prefix of git sources in cargo's files.
const GIT_PREFIX: &str = "git+";
/// The file in which `cargo install` records its installations. It is beside the `bin` folder.
const INSTALL_RECORD: &str = ".crates.toml";

#[derive(Debug, PartialEq)]
pub(super) enum PackageSource {
    /// A folder on this machine.
    Folder(PathBuf),
    /// A git repository, with a commit or a tag. Without a revision, the first build uses the newest commit.
    Git { address: String, revision: Option<String> },
    /// The registry, from which this program was installed.
    Registry,
}

impl PackageSource {
    pub(super) fn find(asked: Option<&str>) -> Result<PackageSource, Failure> {
        match asked {
            Some(source) => Self::parse(source),
            // A registry package's folder name ends with its version, and its sibling crates are not beside it.
            None if BUILD_FOLDER.ends_with(concat!("-", env!("CARGO_PKG_VERSION"))) => Ok(PackageSource::Registry),
            None => match checkout_commit(BUILD_FOLDER) {
                Some(commit) => recorded_git_source(commit).ok_or_else(|| {
                    Failure::usage(
                        "this program does not know from which git repository it was built; specify it with --source \
                         ADDRESS#COMMIT, or --source FOLDER with a clone",
                    )
                }),
                None => Self::from_folder(Path::new(BUILD_FOLDER).parent().unwrap_or(Path::new("/"))),
            },
        }
    }

    fn parse(source: &str) -> Result<PackageSource, Failure> {
        // Git accepts `user@host:path`, but cargo does not.
        let address = match source.split_once(':') {
            _ if source.contains("://") => source.to_string(),
            Some((host, path)) if host.contains('@') && !host.contains('/') => {
                format!("ssh://{host}/{}", path.trim_start_matches('/'))
            }
            _ => return Self::from_folder(Path::new(source)),
        };
        Ok(match address.rsplit_once('#') {
            Some((address, revision)) if !revision.is_empty() => {
                PackageSource::Git { address: address.into(), revision: Some(revision.into()) }
            }
            _ => PackageSource::Git { address: address.trim_end_matches('#').into(), revision: None },
        })
    }

    fn from_folder(folder: &Path) -> Result<PackageSource, Failure> {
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
        Ok(PackageSource::Folder(folder))
    }

    /// Makes a folder source relative to `package` if both are in the same repository, as with a submodule. The path
    /// then works in every clone.
    pub(super) fn relative_to(self, package: &Path, repository: Option<&Path>) -> PackageSource {
        match self {
            PackageSource::Folder(folder) if repository.is_some_and(|top| folder.starts_with(top)) => {
                PackageSource::Folder(pathdiff::diff_paths(&folder, package).unwrap_or(folder))
            }
            source => source,
        }
    }

    /// Replaces the placeholder in dependencies of the form `{ SOURCE/folder }`. A git source needs no folder, because
    /// cargo finds a package there by its name.
    pub(super) fn fill_template(&self, text: &str) -> String {
        let filled = |line: &str| {
            let Some((before, rest)) = line.split_once("SOURCE/") else { return line.to_string() };
            let (package, after) = rest.split_once(' ').unwrap_or((rest, ""));
            let source = match self {
                PackageSource::Folder(folder) => {
                    format!("path = {}", toml_string(&folder.join(package).display().to_string()))
                }
                PackageSource::Git { address, revision: None } => format!("git = {}", toml_string(address)),
                PackageSource::Git { address, revision: Some(revision) } => {
                    format!("git = {}, rev = {}", toml_string(address), toml_string(revision))
                }
                PackageSource::Registry => format!("version = {}", toml_string(env!("CARGO_PKG_VERSION"))),
            };
            format!("{before}{source} {after}")
        };
        text.lines().map(|line| filled(line) + "\n").collect()
    }

    /// Returns the `Cargo.lock` that this program was built with, if it still exists.
    pub(super) fn lock_file(&self) -> Option<String> {
        let folder = match self {
            PackageSource::Folder(folder) if folder.is_absolute() => folder,
            PackageSource::Registry => Path::new(BUILD_FOLDER),
            _ => Path::new(BUILD_FOLDER).parent()?,
        };
        std::fs::read_to_string(folder.join("Cargo.lock")).ok()
    }
}

/// Returns the abbreviated commit hash if `folder` is within one of cargo's git checkouts.
fn checkout_commit(folder: &str) -> Option<&str> {
    folder.split_once(CHECKOUTS)?.1.split('/').nth(1)
}

/// Looks up the git address that cargo recorded for this commit, in the lock file of this program's package or in the
/// record of `cargo install`.
fn recorded_git_source(commit: &str) -> Option<PackageSource> {
    let program = std::env::current_exe().ok()?;
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let above = package.iter().chain([&program]).flat_map(|path| path.ancestors());
    let installed = program.ancestors().nth(2).map(|root| root.join(INSTALL_RECORD));
    let mut files = above.map(|folder| folder.join("Cargo.lock")).chain(installed);
    files.find_map(|file| find_git_source(&std::fs::read_to_string(file).ok()?, commit))
}

/// Finds `git+ADDRESS#COMMIT` in `text`, for a hash that starts with `commit`. A query such as `?branch=main` is
/// removed from the address.
fn find_git_source(text: &str, commit: &str) -> Option<PackageSource> {
    let sources =
        text.split(['"', '(', ')']).filter_map(|part| part.strip_prefix(GIT_PREFIX)?.split_once('#'));
    let (address, revision) = sources.into_iter().find(|(_, revision)| revision.starts_with(commit))?;
    let address = address.split_once('?').map_or(address, |(address, _)| address);
    Some(PackageSource::Git { address: address.into(), revision: Some(revision.into()) })
}

/// Formats `text` as a TOML string.
fn toml_string(text: &str) -> String {
    toml::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: &str = "45969399fdc6a55dd6fc43e0ede9d0c1106e0106";

    fn git(address: &str, revision: Option<&str>) -> PackageSource {
        PackageSource::Git { address: address.into(), revision: revision.map(str::to_string) }
    }

    #[test]
    fn git_address_is_recovered_from_cargo_files() {
        let folder = "/home/a/.cargo/git/checkouts/consensus-bench-f91e3fe72d2116a0/4596939/harness";
        assert_eq!(checkout_commit(folder), Some("4596939"));
        assert_eq!(checkout_commit("/home/a/consensus-bench/harness"), None);
        let installed = format!(
            "[v1]\n\"other 1.0.0 (git+https://a.example/other#123)\" = [\"other\"]\n\
             \"consensus-bench-suite 0.1.0 (git+https://a.example/x?branch=main#{COMMIT})\" = [\"consensus-bench\"]\n"
        );
        let lock = format!("name = \"consensus-bench\"\nsource = \"git+https://a.example/x#{COMMIT}\"\n");
        for text in [installed, lock] {
            assert_eq!(find_git_source(&text, "4596939"), Some(git("https://a.example/x", Some(COMMIT))));
            assert_eq!(find_git_source(&text, "abc"), None);
        }
    }

    #[test]
    fn a_source_is_given_as_folder_or_address_with_or_without_a_revision() {
        for (asked, address, revision) in [
            ("https://a.example/x", "https://a.example/x", None),
            ("https://a.example/x#v1.2", "https://a.example/x", Some("v1.2")),
            ("git@a.example:b/x.git#123", "ssh://git@a.example/b/x.git", Some("123")),
        ] {
            assert_eq!(PackageSource::parse(asked).unwrap(), git(address, revision));
        }
        let root = Path::new(BUILD_FOLDER).parent().unwrap().canonicalize().unwrap();
        assert_eq!(PackageSource::parse(&root.to_string_lossy()).unwrap(), PackageSource::Folder(root));
        let error = PackageSource::parse("/no/such").unwrap_err().to_string();
        assert!(error.contains("--source FOLDER") && error.contains("--source ADDRESS#COMMIT"), "{error}");
    }

    #[test]
    fn source_is_filled_into_dependencies() {
        let filled = |source: PackageSource| source.fill_template("a = { SOURCE/harness } # why");
        assert_eq!(
            filled(git("https://a.example/x", Some("123"))),
            "a = { git = \"https://a.example/x\", rev = \"123\" } # why\n"
        );
        assert_eq!(filled(git("https://a.example/x", None)), "a = { git = \"https://a.example/x\" } # why\n");
        let version = env!("CARGO_PKG_VERSION");
        assert_eq!(filled(PackageSource::Registry), format!("a = {{ version = \"{version}\" }} # why\n"));
        // Rust would escape this character in a way that TOML cannot parse.
        let folder = || PackageSource::Folder("/a b/e\u{301}/x".into());
        assert_eq!(filled(folder()), "a = { path = \"/a b/e\u{301}/x/harness\" } # why\n");
        let [package, top] = ["/a b/suite", "/a b"].map(Path::new);
        assert_eq!(folder().relative_to(package, None), folder());
        assert_eq!(folder().relative_to(package, Some(top)), PackageSource::Folder("../e\u{301}/x".into()));
    }
}
