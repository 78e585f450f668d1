//! Measures the track record of the checks. It reintroduces real bugs into a checkout and runs the gate or `prove` on
//! each. `ci/study bugs` calls it.

mod bug;
mod pull_request;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};

use bug::Bug;

/// The exit codes that refuse a change: a regression, changed counts, or a violated guarantee.
const REFUSED_BY_GATE: [i32; 3] = [3, 5, 6];
const REFUSED_BY_PROOF: [i32; 2] = [3, 6];
const EXIT_USAGE: i32 = 2;

/// A checkout that may be changed, with copies of the libraries beside it.
struct Study {
    tree: PathBuf,
    /// The folder for copies of libraries and for built programs.
    work: PathBuf,
    /// The folder of each library in the registry.
    libraries: BTreeMap<String, PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let outcome = match &arguments[..] {
        [judge, tree, work, names @ ..] => run(judge, tree.into(), work.into(), names),
        _ => Err(anyhow::anyhow!("usage: `ci/study bugs gate|prove|stories [NAME…]`")),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::from(2)
    })
}

fn run(judge: &str, tree: PathBuf, work: PathBuf, names: &[String]) -> Result<ExitCode> {
    let mut bugs = Bug::all(&tree)?;
    let study = Study { libraries: bug::libraries(&tree, &bugs)?, tree, work };
    if let Some(unknown) = names.iter().find(|name| bugs.iter().all(|bug| bug.name != **name)) {
        bail!("no bug `{unknown}`; the names are those of the files in ci/planted/bugs");
    }
    bugs.retain(|bug| names.is_empty() || names.contains(&bug.name));
    bugs.sort_by_key(|bug| names.iter().position(|name| *name == bug.name));
    fs::create_dir_all(&study.work)?;
    for (name, folder) in study.libraries.iter().filter(|(name, _)| !study.work.join(name).exists()) {
        run_checked(Command::new("cp").arg("-R").arg(folder).arg(study.work.join(name)))?;
    }
    bugs.retain(|bug| judge != "stories" || bug.kind == "safety");
    let (caught, wanted_percent) = match judge {
        "gate" => (pull_request::judge_all(&study.tree, &study.work, &study.libraries, &bugs)?, 80),
        "prove" => (study.prove(&bugs)?, 90),
        "stories" => (study.stories(&bugs)?, 80),
        other => bail!("unknown study `{other}`; use `gate`, `prove` or `stories`"),
    };
    let all = bugs.len();
    println!("{judge}: {caught} of {all} caught");
    Ok(ExitCode::from(u8::from(100 * caught < wanted_percent * all)))
}

impl Study {
    /// Runs `explore` on each bug with the gate's seeds, and saves its output. Returns the number of bugs for which it
    /// finds a failure.
    fn stories(&self, bugs: &[Bug]) -> Result<usize> {
        const SERIES: [&str; 3] = ["--seeds=100", "--varied", "--wide"];
        let mut told = 0;
        for planted in group_by_build(bugs) {
            let head = self.build(&planted, "head")?;
            for bug in planted {
                for (index, series) in SERIES.into_iter().enumerate() {
                    let mut explore = Command::new(&head);
                    explore.args(["explore", series]).args((index > 0).then_some("--seeds=1000"));
                    if self.refuses(bug, &mut explore, "story", &[1, 6])? {
                        told += 1;
                        break;
                    }
                }
            }
        }
        Ok(told)
    }

    /// Runs `prove` on each bug against the unchanged checkout, and returns the number of bugs that it catches.
    fn prove(&self, bugs: &[Bug]) -> Result<usize> {
        let (judge, mut caught) = (self.build(&[], "base")?, 0);
        for bug in bugs {
            self.plant(&[bug])?;
            self.git(&["checkout", "--quiet", "Cargo.lock"])?;
            let mut prove = Command::new(&judge);
            prove.arg("prove");
            let edits_this_repository = bug.edit.iter().any(|edit| edit.package.is_none());
            if edits_this_repository {
                self.commit_with_libraries(bug)?;
                prove.args(["--base", "HEAD^"]);
            } else {
                prove.args(
                    libraries_of(bug)
                        .map(|name| format!("--patch={name}={}", self.work.join(name).display())),
                );
            }
            caught += usize::from(self.refuses(bug, &mut prove, "prove", &REFUSED_BY_PROOF)?);
            if edits_this_repository {
                self.git(&["reset", "--quiet", "--hard", "HEAD^"])?;
            }
        }
        Ok(caught)
    }

    fn commit_with_libraries(&self, bug: &Bug) -> Result<()> {
        let manifest = self.tree.join("Cargo.toml");
        let patches = String::from_iter(
            libraries_of(bug).map(|name| format!("{name}.path = {:?}\n", self.work.join(name))),
        );
        fs::write(&manifest, fs::read_to_string(&manifest)? + "[patch.crates-io]\n" + &patches)?;
        run_checked(Command::new("cargo").current_dir(&self.tree).args([
            "update",
            "--quiet",
            "--workspace",
        ]))?;
        self.git(&["commit", "--quiet", "--all", "--message", &bug.name])
    }

    /// Runs `judge`, prints its verdict and saves its report. Returns whether its exit code is one of `codes`.
    fn refuses(&self, bug: &Bug, judge: &mut Command, what: &str, codes: &[i32]) -> Result<bool> {
        let began = Instant::now();
        // `cargo run` sets the variable to this package, so the child would use this package's workspace.
        judge.current_dir(&self.tree).env_remove("CARGO_MANIFEST_DIR");
        let output = judge.args(["--protocol", &bug.protocol]).output()?;
        let report = self.work.join(format!("{}.{what}.txt", bug.name));
        fs::write(&report, [output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.code() != Some(EXIT_USAGE),
            "{}: no verdict; see {}",
            bug.name,
            report.display()
        );
        let is_refused = output.status.code().is_some_and(|code| codes.contains(&code));
        let (verdict, seconds) =
            (if is_refused { "caught" } else { "missed" }, began.elapsed().as_secs_f64());
        println!(
            "{}: {what}: {verdict} after {seconds:.0} s ({}); see {}",
            bug.name,
            output.status,
            report.display()
        );
        Ok(is_refused)
    }

    /// Builds the program with these bugs, and returns the path of a copy.
    fn build(&self, bugs: &[&Bug], name: &str) -> Result<PathBuf> {
        self.plant(bugs)?;
        let mut cargo = Command::new("cargo");
        cargo.current_dir(&self.tree).args(["build", "--quiet", "--release", "--bin", "consensus-bench"]);
        for library in self.libraries.keys() {
            cargo.arg(format!("--config=patch.crates-io.{library}.path={:?}", self.work.join(library)));
        }
        run_checked(&mut cargo)?;
        fs::copy(built_program()?, self.work.join(name))?;
        Ok(self.work.join(name))
    }

    /// Applies exactly these bugs, and reverts the edits of all others. Unchanged files are not written, so that cargo
    /// rebuilds little.
    fn plant(&self, bugs: &[&Bug]) -> Result<()> {
        let mut texts: BTreeMap<PathBuf, String> = BTreeMap::new();
        let place = |edit: &bug::Edit| {
            edit.package.as_ref().map_or(self.tree.clone(), |name| self.work.join(name)).join(&edit.file)
        };
        for edit in Bug::all(&self.tree)?.iter().flat_map(|bug| &bug.edit) {
            texts.insert(place(edit), self.original_source(edit.package.as_ref(), &edit.file)?);
        }
        for edit in bugs.iter().flat_map(|bug| &bug.edit) {
            texts.insert(place(edit), edit.applied_to(&texts[&place(edit)])?);
        }
        for (path, text) in texts {
            if fs::read_to_string(&path)? != text {
                fs::write(path, text)?;
            }
        }
        Ok(())
    }

    fn original_source(&self, package: Option<&String>, file: &Path) -> Result<String> {
        match package {
            Some(name) => Ok(fs::read_to_string(self.libraries[name].join(file))?),
            None => run_checked(
                Command::new("git")
                    .current_dir(&self.tree)
                    .arg("show")
                    .arg(format!("HEAD:{}", file.display())),
            ),
        }
    }

    fn git(&self, arguments: &[&str]) -> Result<()> {
        git(&self.tree, arguments)
    }
}

/// Splits the bugs into groups that can share a build, because each bug of a group is in a different protocol.
fn group_by_build(bugs: &[Bug]) -> Vec<Vec<&Bug>> {
    let mut builds: Vec<Vec<&Bug>> = Vec::new();
    for bug in bugs {
        match builds.iter_mut().find(|planted| planted.iter().all(|other| other.protocol != bug.protocol)) {
            Some(planted) => planted.push(bug),
            None => builds.push(vec![bug]),
        }
    }
    builds
}

/// Returns the libraries that a bug edits, without duplicates.
fn libraries_of(bug: &Bug) -> impl Iterator<Item = &String> {
    std::collections::BTreeSet::from_iter(bug.edit.iter().filter_map(|edit| edit.package.as_ref()))
        .into_iter()
}

fn built_program() -> Result<PathBuf> {
    let target = std::env::var_os("CARGO_TARGET_DIR").context("CARGO_TARGET_DIR is not set")?;
    Ok(Path::new(&target).join("release/consensus-bench"))
}

fn git(tree: &Path, arguments: &[&str]) -> Result<()> {
    let author = ["-c", "user.name=study", "-c", "user.email=study@localhost"];
    run_checked(Command::new("git").current_dir(tree).args(author).args(arguments)).map(drop)
}

/// Runs a command, and returns its standard output. Fails if the command does.
fn run_checked(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
