//! A program built with coverage counters, and the LLVM tools that read them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use consensus_bench_owned::Temporary;
use consensus_bench_process::child::{TOOL_TIMEOUT, output_of};

use super::CoverageError;
use crate::source;
use crate::source::cargo;
use consensus_bench_compare::policy::BuildPolicy;

/// The folder of `llvm-cov` and `llvm-profdata`. Only the tools of the compiler's own LLVM can read its counters.
pub(super) struct LlvmTools(PathBuf);

impl LlvmTools {
    /// Returns the tools of a workspace's toolchain, if they are installed.
    pub(super) fn find(workspace: &Path) -> Option<LlvmTools> {
        let mut rustc = Command::new("rustc");
        let libraries = stdout_of(rustc.current_dir(workspace).args(["--print", "target-libdir"])).ok()?;
        let tools = LlvmTools(Path::new(libraries.trim()).parent()?.join("bin"));
        stdout_of(tools.command("llvm-cov").arg("--version")).is_ok().then_some(tools)
    }

    fn command(&self, name: &str) -> Command {
        Command::new(self.0.join(name))
    }
}

pub(super) struct Instrumented {
    program: PathBuf,
    /// The folder to which each run writes its counters.
    runs: Temporary,
}

impl Instrumented {
    pub(super) fn build(
        workspace: &Path,
        build: &BuildPolicy,
        target: &Path,
        progress: &dyn Fn(&str),
    ) -> Result<Instrumented, CoverageError> {
        let folder = || Temporary::folder().map_err(|error| CoverageError::Tool(error.to_string()));
        let runs = folder()?;
        let of_build_scripts = folder()?;
        let mut command = cargo::instrumented_command(workspace, target);
        // Build scripts and macros are instrumented too, and would otherwise write their counters among the sources.
        command.env("LLVM_PROFILE_FILE", of_build_scripts.path().join("%m.profraw"));
        let program =
            source::run_build(command, "the working tree", &build.arguments, &build.program, progress)?;
        Ok(Instrumented { program, runs })
    }

    /// Returns a command that runs the program, which writes its counters to its working folder.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.current_dir(self.runs.path()).env_remove("LLVM_PROFILE_FILE");
        command
    }

    /// Returns the counts of all runs so far for the sources in these folders, in lcov format.
    pub(super) fn lcov<'a>(
        &self,
        tools: &LlvmTools,
        folders: impl Iterator<Item = &'a Path>,
    ) -> Result<String, CoverageError> {
        let files = fs::read_dir(self.runs.path()).map_err(|error| CoverageError::Tool(error.to_string()))?;
        let runs = files
            .flatten()
            .map(|file| file.path())
            .filter(|path| path.extension() == Some("profraw".as_ref()));
        let merged = self.runs.path().join("all.profdata");
        stdout_of(tools.command("llvm-profdata").args(["merge", "-sparse", "-o"]).arg(&merged).args(runs))?;
        let mut export = tools.command("llvm-cov");
        export
            .args(["export", "-format=lcov", "-instr-profile"])
            .arg(&merged)
            .arg(&self.program)
            .args(folders);
        stdout_of(&mut export)
    }
}

fn stdout_of(command: &mut Command) -> Result<String, CoverageError> {
    let output = output_of(command, TOOL_TIMEOUT);
    let failed = |why: &str| CoverageError::Tool(format!("{}: {why}", command.get_program().display()));
    let output = output.map_err(|error| failed(&error.to_string()))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(failed(&output.summary())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::lines::LineCoverage;

    const SOURCE: &str = "\
fn main() {
    match std::env::args().nth(1) {
        Some(_) => twice(1u8),
        None => first(),
    }
}
fn first() {}
fn twice<T>(_: T) {
    if std::env::args().count() > 5 {
        reachable();
        twice(2u16);
    }
}
pub(crate) fn reachable() {
    (0..3).for_each(|_| {
        first();
    });
}
#[allow(dead_code)]
fn unused<T>() {}
";

    #[test]
    fn the_functions_that_no_run_executed_are_listed() {
        let package = tempfile::tempdir().unwrap();
        let root = package.path().canonicalize().unwrap();
        let Some(tools) = LlvmTools::find(&root) else {
            return skip::unavailable(CoverageError::NoTools);
        };
        let manifest = "[package]\nname = \"a\"\nedition = \"2021\"\n[[bin]]\nname = \"a\"\npath = \"a.rs\"\n[workspace]\n";
        for (file, text) in [("Cargo.toml", manifest), ("a.rs", SOURCE), ("build.rs", "fn main() {}")] {
            fs::write(root.join(file), text).unwrap();
        }
        stdout_of(Command::new("cargo").current_dir(&root).args(["generate-lockfile", "--offline"])).unwrap();
        let build = BuildPolicy { arguments: Vec::new(), program: "a".into() };
        let program = Instrumented::build(&root, &build, &root.join("target"), &|_| {}).unwrap();
        stdout_of(&mut program.command()).unwrap();
        stdout_of(program.command().arg("generic")).unwrap();

        let lcov = program.lcov(&tools, [root.as_path()].into_iter()).unwrap();
        let report = LineCoverage::from_lcov(&lcov).within(&root).report().unwrap();
        let expected = "10 of 18 lines were executed (55.6 %), and 3 of 5 functions. Functions not executed:\n\
                        a.rs: 10 of 18 lines\n     14  reachable\n     20  unused\n";
        assert_eq!(report, expected);
        let is_counters = |file: fs::DirEntry| file.path().extension() == Some("profraw".as_ref());
        assert!(!fs::read_dir(&root).unwrap().flatten().any(is_counters));
    }
}
