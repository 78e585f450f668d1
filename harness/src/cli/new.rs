//! `consensus-bench new`: creates a package that builds, benchmarks and gates the user's own protocols, or adds a
//! protocol to such a package.

mod language;
mod library;
mod protocol;
mod source;

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::say;

use self::language::{Language, make_example};
use self::library::{Library, workspace_claiming};
use self::protocol::{Template, add_protocol, file_name_for, type_name_for};
use self::source::PackageSource;
use super::failure::Failure;

/// The files of a new package. The placeholders `NAME`, `CRATE` and `SOURCE` are replaced.
const FILES: [(&str, &str); 10] = [
    (MANIFEST, include_str!("../../templates/Cargo.toml.in")),
    (README, include_str!("../../templates/README.md")),
    ("src/lib.rs", include_str!("../../templates/lib.rs")),
    ("src/main.rs", include_str!("../../templates/main.rs")),
    ("benches/overview.rs", include_str!("../../templates/overview.rs")),
    ("benches/paths.rs", include_str!("../../templates/paths.rs")),
    (TESTS, include_str!("../../templates/conformance.rs")),
    (".cargo/config.toml", include_str!("../../templates/config.toml")),
    (POLICY, include_str!("../../templates/policy.toml")),
    // The policy and the committed counts are located relative to this folder.
    ("baselines/.gitkeep", ""),
];
/// The GitHub workflows, which belong at the root of the repository. `PLACE` is the package's folder within the
/// repository.
const WORKFLOWS: [(&str, &str); 2] = [
    (".github/workflows/bench.yml", include_str!("../../templates/bench.yml")),
    (".github/workflows/bench-comment.yml", include_str!("../../templates/bench-comment.yml")),
];
const MANIFEST: &str = "Cargo.toml";
const README: &str = "README.md";
const TESTS: &str = "tests/conformance.rs";
const POLICY: &str = "ci/policy.toml";
const GITIGNORE: &str = ".gitignore";
/// The protocol that every new package has.
const FIRST_PROTOCOL: &str = "primary-backup";
/// Names that cargo refuses for packages, or that would shadow a crate that the package needs.
const RESERVED_PACKAGE_NAMES: [&str; 10] = [
    "test",
    "core",
    "alloc",
    "proc-macro",
    "async-trait",
    "bytes",
    "consensus-bench-protocol",
    "protocol-conformance",
    "protocol-tokio",
    "tokio",
];
/// Crates that a module of the same name would shadow in the list of protocols.
const SHADOWED_CRATES: [&str; 3] = ["std", "consensus-bench", "protocol-core"];
/// Rust keywords, which can't name a module or a library.
const KEYWORDS: &str = "abstract as async await become box break const continue crate do dyn else enum extern false final fn for gen \
                        if impl in let loop macro match mod move mut override priv pub ref return self static struct super \
                        trait true try type typeof unsafe unsized use virtual where while yield";

#[derive(Args)]
#[command(after_help = "Examples: consensus-bench new my-suite, and in its folder: \
                        cargo consensus-bench new --protocol my-protocol")]
pub(super) struct New {
    /// Folder to create; the package gets its name
    #[arg(required_unless_present = "protocol")]
    folder: Option<PathBuf>,
    /// Adds a protocol of this name to the package in this folder
    #[arg(long, value_name = "NAME", conflicts_with_all = ["folder", "source"])]
    protocol: Option<String>,
    /// Starts from the template for a library that spawns its own tasks on tokio
    #[arg(long, conflicts_with = "language")]
    tokio: bool,
    /// Writes a replica program in this language, with its manifest, instead of a Rust package
    #[arg(long, value_enum, conflicts_with = "protocol")]
    language: Option<Language>,
    /// Source of consensus-bench for the package: the folder of a clone, or the address of a git repository, with `#`
    /// and a commit or tag appended; by default the one this program was built from
    #[arg(long, value_name = "FOLDER|ADDRESS#COMMIT")]
    source: Option<String>,
}

impl New {
    pub(super) fn run(&self) -> Result<u8, Failure> {
        if let (Some(language), Some(folder)) = (self.language, &self.folder) {
            return make_example(folder, language, self.source.as_deref()).map(|()| EXIT_OK);
        }
        let template = if self.tokio { Template::Tokio } else { Template::StateMachine };
        match (&self.protocol, &self.folder) {
            (Some(name), _) => {
                add_protocol(Path::new(""), name, template)?;
                // Format only the new file.
                run_best_effort(
                    Path::new("."),
                    &["rustfmt", "--edition=2024", &format!("src/{}", file_name_for(name))],
                );
            }
            (None, Some(folder)) => {
                make_package(folder, self.source.as_deref(), template)?;
                // Update the lock file now, keeping all versions. Otherwise a commit made before the first build would
                // contain a lock file that the gate can't build with. Errors are ignored, because a build does the same
                // update and reports them.
                run_best_effort(folder, &["cargo", "update", "--workspace", "--quiet"]);
                run_best_effort(folder, &["cargo", "fmt", "--quiet"]);
            }
            (None, None) => {}
        }
        Ok(EXIT_OK)
    }
}

fn make_package(asked: &Path, source: Option<&str>, template: Template) -> Result<(), Failure> {
    let folder = canonical_path(asked);
    let name = folder.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    check_name("package", &name)?;
    if let Some(manifest) = workspace_claiming(&folder) {
        let manifest = manifest.display();
        return Err(Failure::usage(format!(
            "the `members` of {manifest} would take this package in: add its folder to `exclude` there, or choose another folder"
        )));
    }
    let repository = repository_root(&folder);
    let top = repository.as_deref().unwrap_or(&folder);
    let source = PackageSource::find(source)?.relative_to(&folder, repository.as_deref());

    let example = Path::new("src").join(file_name_for(FIRST_PROTOCOL));
    let texts = FILES.map(|(file, text)| (folder.join(file), source.fill_template(text)));
    let place = folder.strip_prefix(top).unwrap_or(Path::new("")).display().to_string();
    let workflows = WORKFLOWS.map(|(file, text)| (top.join(file), fill_workflow_folder(text, &place)));
    let mut library = Library::around(&folder, top);
    let mut files: Vec<(PathBuf, String)> = texts.into_iter().chain(workflows).collect();
    for (file, text) in &mut files {
        // `--protocol NAME` in the README is a placeholder for the reader, and `_NAME` ends a variable, so both are kept.
        let kept = text.replace("--protocol NAME", "--protocol \0").replace("_NAME", "_\0");
        *text = kept.replace("NAME", &name).replace('\0', "NAME");
        *text = text.replace("CRATE", &name.replace('-', "_"));
        if file.ends_with(MANIFEST) {
            *text = template.add_dependencies(text).unwrap_or_else(|| text.clone());
            match library.as_ref().and_then(|library| library.add_to(text)) {
                Some(with_library) => *text = with_library,
                None => library = None,
            }
        }
    }
    files.push((folder.join(example), template.source(FIRST_PROTOCOL)));
    let lock_file = folder.join("Cargo.lock");
    files.extend(source.lock_file().map(|lock| (lock_file.clone(), lock)));
    write_files(files, &folder, top, &["target"], &format!("{name} with the protocol `{FIRST_PROTOCOL}`"))?;
    match library {
        Some(Library { name, .. }) => {
            say!("It depends on {}, whose lines profiles will name.", printable(&name))
        }
        None if top != folder => {
            say!("Add your library to its Cargo.toml, and put its name in place of `my-library` there.")
        }
        None => {}
    }
    // Libraries often ignore all lock files. Without its own, the package would get new dependencies in every run of CI.
    if is_ignored(top, &lock_file) {
        add_to_gitignore(&folder, &["!/Cargo.lock".into()])?;
    }
    if let PackageSource::Folder(clone) = &source
        && clone.is_absolute()
    {
        say!(
            "Only this machine can build it: before you share it, put `git = \"ADDRESS\", rev = \"COMMIT\"` in place of each \
             `path = \"{}/…\"` in its Cargo.toml.",
            clone.display()
        );
    }
    say!("Next:\n");
    if folder != canonical_path(Path::new(".")) {
        say!("  cd {}", as_typed(&asked.to_string_lossy()));
    }
    say!("  cargo bench                                # the overview; the first build takes minutes");
    say!("  cargo test --release                       # conformance and schedules, without a second build");
    say!("  cargo consensus-bench gate --base main     # judges your commits, as the workflow does");
    Ok(())
}

/// Writes the files of a new folder within a repository. Fails without writing if that would overwrite a file.
fn write_files(
    mut files: Vec<(PathBuf, String)>,
    folder: &Path,
    top: &Path,
    built: &[&str],
    made: &str,
) -> Result<(), Failure> {
    // A repository may already have a README and workflows, which are kept. Any other existing file is an error.
    let readme = folder.join(README);
    let mut kept = WORKFLOWS.map(|(file, _)| top.join(file)).to_vec();
    kept.push(readme.clone());
    kept.retain(|file| file.exists());
    files.retain(|(file, _)| !kept.contains(file));
    if let Some((file, _)) = files.iter().find(|(file, _)| file.exists()) {
        return Err(already_exists_error(file));
    }
    files.iter().try_for_each(|(file, text)| write(file, text))?;
    add_to_gitignore(folder, &built.iter().map(|name| format!("/{name}")).collect::<Vec<_>>())?;

    say!("made {made}.");
    for file in kept.iter().filter(|file| **file != readme) {
        say!(
            "{} already exists and was not changed: add a workflow that runs the gate for this folder too.",
            file.display()
        );
    }
    if top != folder && kept.is_empty() {
        say!("Its workflows are in {}, where GitHub looks for them.", top.join(".github").display());
    }
    Ok(())
}

/// Returns the root of the git repository that will contain `folder`. A repository that ignores the folder does not
/// count, as may happen with one in the home folder.
fn repository_root(folder: &Path) -> Option<PathBuf> {
    let top = folder.ancestors().find(|above| above.join(".git").exists())?;
    (folder == top || !is_ignored(top, folder)).then(|| top.to_path_buf())
}

/// Returns whether the repository at `top` ignores a path.
fn is_ignored(top: &Path, path: &Path) -> bool {
    let mut git = Command::new("git");
    git.current_dir(top).args(["check-ignore", "--quiet", "--"]).arg(path);
    output_of(&mut git, TOOL_TIMEOUT).is_ok_and(|ended| ended.status.success())
}

/// Runs a command such as a formatter in `folder`. Failures are ignored, because the tool may not be installed.
fn run_best_effort(folder: &Path, words: &[&str]) {
    output_of(Command::new(words[0]).current_dir(folder).args(&words[1..]), TOOL_TIMEOUT).ok();
}

/// Returns the canonical path of a folder, which may be `.` or may not exist yet.
fn canonical_path(folder: &Path) -> PathBuf {
    let absolute = std::path::absolute(folder).unwrap_or_else(|_| folder.into());
    let there = absolute.ancestors().find_map(|above| Some((above, above.canonicalize().ok()?)));
    there.map_or(absolute.clone(), |(above, known)| {
        let missing = absolute.strip_prefix(above).unwrap_or(Path::new(""));
        known.join(missing).components().collect()
    })
}

/// Replaces `PLACE` in a workflow with the package's folder within its repository.
fn fill_workflow_folder(text: &str, place: &str) -> String {
    let is_keyword = ["null", "true", "false"].iter().any(|word| place.eq_ignore_ascii_case(word));
    let is_plain =
        !is_keyword && place.chars().all(|letter| letter.is_alphanumeric() || "/-_.".contains(letter));
    let filled = |text: &str| text.replace("'PLACE", &format!("'{}", place.replace('\'', "''")));
    let line = |line: &str| match (line.split_once(": ").filter(|_| line.contains("PLACE")), place) {
        (Some((_, "PLACE")), "") => String::new(),
        (_, "") => line.replace("PLACE/", "") + "\n",
        // YAML reads a JSON string literally, even if it contains ` #` or `: `. Unquoted, `2024` would be a number.
        (Some((key, value)), _) if !is_plain || place.starts_with(|letter: char| !letter.is_alphabetic()) => {
            let value = if value == "PLACE" { place.into() } else { filled(value) };
            format!("{key}: {}\n", serde_json::Value::from(value))
        }
        _ if line.contains("'PLACE") => filled(line) + "\n",
        _ => line.replace("PLACE", place) + "\n",
    };
    text.lines().map(line).collect()
}

fn check_name(what: &str, name: &str) -> Result<(), Failure> {
    let fits = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    let is_name = name.starts_with(|letter: char| letter.is_ascii_lowercase())
        && name.chars().all(fits)
        && !name.ends_with('-')
        && !name.contains("--");
    if !is_name {
        return Err(Failure::usage(format!(
            "`{name}` can't be the name of a {what}: write lower-case letters, digits and `-`, beginning with a letter"
        )));
    }
    if what != "package" && name != FIRST_PROTOCOL && Template::any_has_word(&type_name_for(name)) {
        let why = format!("the example already uses the name `{}`", type_name_for(name));
        return Err(Failure::usage(format!(
            "`{name}` can't be the name of a {what}, because {why}; choose another"
        )));
    }
    let is_taken = what == "package" && RESERVED_PACKAGE_NAMES.contains(&name);
    match is_taken || SHADOWED_CRATES.contains(&name) || KEYWORDS.split_whitespace().any(|word| word == name)
    {
        true => Err(Failure::usage(format!(
            "`{name}` is reserved in Rust, or is the name of a dependency of this package; choose another"
        ))),
        false => Ok(()),
    }
}

fn already_exists_error(file: &Path) -> Failure {
    Failure::usage(format!("{} is there already; choose another name", file.display()))
}

/// Appends the patterns that a folder's `.gitignore` lacks. Git takes that file as bytes, so it may be in any encoding.
fn add_to_gitignore(folder: &Path, patterns: &[String]) -> Result<(), Failure> {
    let path = folder.join(GITIGNORE);
    let failed = |error| Failure::tool(format!("{}: {error}", path.display()));
    let mut bytes = if path.exists() { std::fs::read(&path).map_err(failed)? } else { Vec::new() };
    let present = String::from_utf8_lossy(&bytes).into_owned();
    for pattern in patterns {
        if !present.lines().any(|line| line.trim().trim_matches('/') == pattern.trim_matches('/')) {
            if bytes.last().is_some_and(|last| *last != b'\n') {
                bytes.push(b'\n');
            }
            bytes.extend(pattern.bytes().chain([b'\n']));
            std::fs::write(&path, &bytes).map_err(failed)?;
        }
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let failed = |error| Failure::tool(format!("{}: {error}", path.display()));
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).map_err(failed)?;
    }
    std::fs::write(path, text).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gitignore_in_another_encoding_keeps_its_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(GITIGNORE);
        std::fs::write(&file, b"# Schl\xfcssel\nbuild/\n.env").unwrap();
        add_to_gitignore(folder.path(), &["/build".into(), "/target".into()]).unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), b"# Schl\xfcssel\nbuild/\n.env\n/target\n");
    }

    #[test]
    fn a_list_of_protocols_that_is_not_text_gets_its_true_reason() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("src")).unwrap();
        std::fs::write(folder.path().join("src/lib.rs"), b"// \xfc").unwrap();
        let error = add_protocol(folder.path(), "fine", Template::StateMachine).unwrap_err();
        assert!(error.message.ends_with("save the file as UTF-8"), "{error}");
    }

    fn read(path: impl AsRef<Path>) -> String {
        let path = path.as_ref();
        std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    #[test]
    fn the_template_on_tokio_brings_its_dependencies_once() {
        let folder = tempfile::tempdir().unwrap();
        for (name, first) in [("at-once", Template::Tokio), ("later", Template::StateMachine)] {
            let package = folder.path().join(name);
            make_package(&package, None, first).unwrap();
            assert_eq!(read(package.join(MANIFEST)).contains("tokio"), name == "at-once");
            add_protocol(&package, "second", Template::Tokio).unwrap();
            assert!(read(package.join("src/second.rs")).contains("protocol_tokio::replicas("));
            let manifest: toml::Table = read(package.join(MANIFEST)).parse().unwrap();
            let host = manifest["dependencies"]["protocol-tokio"]["path"].as_str().unwrap();
            assert!(read(Path::new(host).join(MANIFEST)).contains("name = \"protocol-tokio\""));
            assert!(manifest["dependencies"].get("tokio").is_some());
        }
    }

    #[test]
    fn a_package_is_made_and_a_protocol_added_to_it() {
        let folder = tempfile::tempdir().unwrap();
        let package = folder.path().join("my-suite");
        make_package(&package, None, Template::StateMachine).unwrap();
        for (file, _) in FILES.iter().chain(&WORKFLOWS) {
            let text = read(package.join(file));
            let left = ["SOURCE", "CRATE", "PLACE", "NAME\""].iter().find(|word| text.contains(**word));
            assert_eq!(left, None, "{file}: {text}");
        }
        assert!(read(package.join("Cargo.toml")).contains("name = \"my-suite\""));
        assert!(read(package.join("src/main.rs")).contains("my_suite::suite()"));
        add_protocol(&package, "two-words", Template::StateMachine).unwrap();
        let list = read(package.join("src/lib.rs"));
        assert!(list.contains("\npub mod primary_backup;\npub mod two_words;\n"), "{list}");
        assert!(list.contains("Arc::new(two_words::TwoWords)"), "{list}");
        assert!(read(package.join("src/two_words.rs")).contains("Descriptor::new(\"two-words\""));
        let tests = read(package.join(TESTS));
        assert!(tests.contains("Checks::of(my_suite::two_words::TwoWords).schedules(100),\n"), "{tests}");
        let refused = |made: Result<(), Failure>| made.unwrap_err().message;
        assert!(
            refused(add_protocol(&package, "two-words", Template::StateMachine)).contains("is there already")
        );
        let reserved = "is reserved in Rust";
        for (name, reason) in
            [("std", reserved), ("move", reserved), ("node", "already uses the name `Node`")]
        {
            assert!(refused(add_protocol(&package, name, Template::StateMachine)).contains(reason), "{name}");
        }
        assert!(refused(make_package(&package, None, Template::StateMachine)).contains("is there already"));
    }

    #[test]
    fn existing_files_in_a_repository_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let package = folder.path().join("fresh");
        write(&package.join(".git/HEAD"), "").unwrap();
        write(&package.join(README), "mine").unwrap();
        write(&package.join(GITIGNORE), "*.log").unwrap();
        make_package(&package, None, Template::StateMachine).unwrap();
        assert_eq!([README, GITIGNORE].map(|file| read(package.join(file))), ["mine", "*.log\n/target\n"]);

        let other = folder.path().join("other");
        write(&other.join("src/main.rs"), "mine").unwrap();
        let error = make_package(&other, None, Template::StateMachine).unwrap_err().to_string();
        assert!(error.ends_with("other/src/main.rs is there already; choose another name"), "{error}");
        assert_eq!(other.read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_package_depends_on_the_library_of_its_repository() {
        let dependency_in = |files: &[(&str, &str)]| {
            let folder = tempfile::tempdir().unwrap();
            for (file, text) in files.iter().chain(&[(".git/HEAD", "")]) {
                write(&folder.path().join(file), text).unwrap();
            }
            make_package(&folder.path().join("bench"), None, Template::Tokio).unwrap();
            let manifest: toml::Table = read(folder.path().join("bench").join(MANIFEST)).parse().unwrap();
            let path = manifest["dependencies"].get("mine")?["path"].as_str()?.to_string();
            assert_eq!(
                manifest["profile"]["release"]["package"]["mine"]["debug"].as_str(),
                Some("line-tables-only")
            );
            Some(path)
        };
        let library = "package.name = 'mine'\n[lib]";
        let workspace = (MANIFEST, "workspace.members = ['crates/*']");
        assert_eq!(dependency_in(&[(MANIFEST, library)]).unwrap(), "..");
        assert_eq!(dependency_in(&[workspace, ("crates/a/Cargo.toml", library)]).unwrap(), "../crates/a");
        let other = ("crates/b/Cargo.toml", "package.name = 'other'\n[lib]");
        assert_eq!(dependency_in(&[workspace, ("crates/a/Cargo.toml", library), other]), None);
        assert_eq!(dependency_in(&[(MANIFEST, "package.name = 'mine'")]), None, "a program is no library");
    }

    #[test]
    fn a_folder_that_a_workspace_would_take_in_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let make = |manifest: &str| {
            write(&folder.path().join(MANIFEST), manifest).unwrap();
            make_package(&folder.path().join("bench"), None, Template::StateMachine)
        };
        assert!(
            make("workspace.members = ['*']").unwrap_err().message.contains("add its folder to `exclude`")
        );
        assert!(!folder.path().join("bench").exists());
        make("workspace = { members = ['*'], exclude = ['bench'] }").unwrap();
    }

    #[test]
    fn the_lock_file_is_committed_although_the_library_ignores_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        run_best_effort(&top, &["git", "init", "--quiet"]);
        write(&top.join(GITIGNORE), "Cargo.lock\n").unwrap();
        make_package(&top.join("bench"), None, Template::StateMachine).unwrap();
        assert_eq!(
            ["Cargo.lock", "bench/Cargo.lock"].map(|file| is_ignored(&top, &top.join(file))),
            [true, false]
        );
    }

    #[test]
    fn workflows_go_to_repository_root_with_package_path() {
        let folder = tempfile::tempdir().unwrap();
        let [alone, within] = ["alone", "library/of mine/bench"].map(|name| folder.path().join(name));
        write(&folder.path().join("library/.git"), "gitdir: elsewhere").unwrap();
        make_package(&alone, None, Template::StateMachine).unwrap();
        make_package(&within, None, Template::StateMachine).unwrap();
        let workflow = WORKFLOWS[0].0;
        let alone = read(alone.join(workflow));
        let within = read(folder.path().join("library").join(workflow));
        assert!(!folder.path().join("library/of mine/bench/.github").exists());
        assert!(alone.contains("hashFiles('Cargo.lock')") && !alone.contains("working-directory"), "{alone}");
        assert!(alone.contains("$GITHUB_EVENT_NAME"), "{alone}");
        assert!(within.contains("hashFiles('of mine/bench/Cargo.lock')"), "{within}");
        assert!(within.contains("working-directory: \"of mine/bench\"\n"), "{within}");
        // A second suite in the same repository leaves the workflows unchanged.
        let other = folder.path().join("library/other");
        let shared = folder.path().join("library").join(workflow);
        write(&shared, "mine").unwrap();
        make_package(&other, None, Template::StateMachine).unwrap();
        assert_eq!(read(shared), "mine");
        assert!([alone, within].iter().all(|text| text.contains("    steps:\n") && text.contains("Gate")));
    }

    #[test]
    fn invalid_names_and_sources_are_refused_before_writing() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["My-Suite", "1st", "a b", "-x", "x-", "a--b", "é", "consensus-bench", "loop"] {
            let error =
                make_package(&folder.path().join(name), None, Template::StateMachine).unwrap_err().message;
            let reasons = ["can't be the name of a package", "is reserved in Rust"];
            assert!(reasons.iter().any(|reason| error.contains(reason)), "{name}: {error}");
        }
        let error =
            make_package(&folder.path().join("fine"), Some("/no/such"), Template::StateMachine).unwrap_err();
        assert!(error.message.starts_with("consensus-bench is not at /no/such"), "{error}");
        let error = add_protocol(folder.path(), "fine", Template::StateMachine).unwrap_err();
        assert!(error.message.starts_with("there is no src/lib.rs here"), "{error}");
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    }

    #[test]
    fn folder_is_quoted_as_one_yaml_value() {
        let text =
            "path: |\n  PLACE/target\nkey: a-${{ hashFiles('PLACE/lock') }}\nworking-directory: PLACE\n";
        for (place, expected) in [
            ("", "path: |\n  target\nkey: a-${{ hashFiles('lock') }}\n"),
            ("b/c", "path: |\n  b/c/target\nkey: a-${{ hashFiles('b/c/lock') }}\nworking-directory: b/c\n"),
            (
                "it's: #2",
                "path: |\n  it's: #2/target\nkey: \"a-${{ hashFiles('it''s: #2/lock') }}\"\nworking-directory: \"it's: #2\"\n",
            ),
        ] {
            assert_eq!(fill_workflow_folder(text, place), expected);
        }
    }
}
