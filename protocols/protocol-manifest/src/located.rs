//! A manifest together with its folder. It runs the manifest's commands there, and builds the protocol.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol_core::{Protocol, patient};
use protocol_live::{Ending, Server, Service, check_script, read_version, run_to_end, shortened_in_tests};
use protocol_program::{Abilities, Description, Invocation, Program};

use crate::format::{
    Ability, Ends, Guarantee, Manifest, ReplicaTable, Tolerates, check_distinct, leak_string,
};
use crate::server::ManifestService;

/// The time in which a build must end on an idle machine.
const BUILD_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The names that the BOOT item contains besides the tunables.
const RESERVED_BOOT_NAMES: [&str; 2] = ["seed", "durable"];

/// A manifest that has passed [`Manifest::check`], with the folder in which its commands run.
#[derive(Clone, Debug)]
pub struct Located {
    /// The content of the file.
    pub manifest: Manifest,
    /// The absolute path of the file's folder.
    pub folder: PathBuf,
}

impl Located {
    /// Runs the build command, if there is one, and then checks that the program of `command` exists.
    pub fn build(&self) -> Result<(), String> {
        self.build_until(&|| false)
    }

    /// Works like [`Located::build`], but kills the build as soon as `is_interrupted` returns `true`.
    #[doc(hidden)]
    pub fn build_until(&self, is_interrupted: &dyn Fn() -> bool) -> Result<(), String> {
        self.manifest.build.iter().try_for_each(|words| self.run_build(words, is_interrupted))?;
        let Some(words) = self.manifest.command() else { return Ok(()) };
        let missing = || format!("the program `{}` of `command` was not found", words[0]);
        let file =
            self.find_program(words).ok_or_else(|| self.explain_start_failure(&words[0], missing()))?;
        check_script(&words[0], &file)
    }

    /// Returns the files that `command` names: its program, and the files and programs in its arguments. A wrapper such as `nice`
    /// has the real program there, and a flag or a shell's script has several names in one argument.
    #[doc(hidden)]
    pub fn named_files(&self) -> Vec<PathBuf> {
        let Some(words) = self.manifest.command() else { return Vec::new() };
        let is_separator = |letter: char| letter.is_whitespace() || "=:,;'\"".contains(letter);
        let names = words[1..].iter().flat_map(|word| word.split(is_separator).chain([word.as_str()]));

        let mut files: BTreeSet<PathBuf> = self.find_program(words).into_iter().collect();
        for name in names {
            let file = Some(self.folder.join(name)).filter(|path| path.is_file());
            files.extend(file.or_else(|| self.find_program(&[name.into()])));
        }
        files.into_iter().collect()
    }

    /// Returns the file of a command's program.
    fn find_program(&self, words: &[String]) -> Option<PathBuf> {
        which::which(self.invocation(words).program).ok()
    }

    fn run_build(&self, words: &[String], is_interrupted: &dyn Fn() -> bool) -> Result<(), String> {
        self.find_program(words).map_or(Ok(()), |file| check_script(&words[0], &file))?;
        let not_started = |error| {
            self.explain_start_failure(&words[0], format!("`{}` can't be started: {error}", words[0]))
        };
        let limit = patient(shortened_in_tests(BUILD_TIMEOUT));
        let finished =
            run_to_end(self.invocation(words).command(), limit, is_interrupted).map_err(not_started)?;
        match finished.ending {
            ending if ending.is_success() => Ok(()),
            Ending::Exited(status) => {
                Err(self.with_remedy(format!("its build failed ({status}); {}", finished.output)))
            }
            Ending::TimedOut(_) => {
                Err(format!("its build {finished}; if it needs longer, run it by hand first"))
            }
            Ending::Interrupted => Err(format!("its build {finished}")),
        }
    }

    /// Returns whether the manifest describes a replica program, and not a server.
    #[doc(hidden)]
    pub fn is_replica_program(&self) -> bool {
        self.manifest.replica.is_some()
    }

    /// Adds a remedy to the error for a program that cannot be started.
    fn explain_start_failure(&self, program: &str, failure: String) -> String {
        let words: Vec<_> = program.split_whitespace().collect();
        match words.len() {
            0 | 1 if !program.contains('/') && self.folder.join(program).is_file() => {
                format!("{failure}; write \"./{program}\" for the file beside the manifest")
            }
            0 | 1
                if self.folder.join(program).is_file()
                    && which::which(self.folder.join(program)).is_err() =>
            {
                format!("`{program}` is not executable: run `chmod +x` on it")
            }
            0 | 1 => self.with_remedy(failure),
            _ => format!(
                "{failure}; the command is not run by a shell, so write each argument as a separate string: {words:?}"
            ),
        }
    }

    /// Builds the protocol. `clients` are the servers whose clients a manifest can name.
    pub fn protocol(&self, clients: &[Arc<dyn Service>]) -> Result<Arc<dyn Protocol>, String> {
        let Manifest { name, library, replica, server, .. } = &self.manifest;
        let library = library.as_ref().unwrap_or(name);
        let implementation =
            leak_string(&self.version()?.map_or(library.clone(), |version| format!("{library} {version}")));
        let (protocol, reserved): (Arc<dyn Protocol>, &[&str]) = match (replica, server) {
            (Some(replica), _) => (Arc::new(self.program(replica, implementation)), &RESERVED_BOOT_NAMES),
            (None, Some(table)) => {
                let invocation = self.invocation(&table.command);
                let program = invocation.program.clone();
                let service = ManifestService::new(&self.manifest, table, invocation, clients)?;
                (Arc::new(Server::of_program(Arc::new(service), program, implementation)), &[])
            }
            (None, None) => return Err("it has neither `[replica]` nor `[server]`".into()),
        };
        check_distinct(protocol.descriptor().tunables, reserved)?;
        Ok(protocol)
    }

    /// Adds the manifest's advice on what to install to a failure.
    fn with_remedy(&self, failure: String) -> String {
        match &self.manifest.install {
            Some(install) => format!("{failure}; if something is missing: {install}"),
            None => failure,
        }
    }

    fn program(&self, table: &ReplicaTable, implementation: &'static str) -> Program {
        let Guarantee::TotalOrder = table.guarantee;
        let has = |ability| table.abilities.contains(&ability);
        let program = Program::new(Description {
            name: leak_string(&self.manifest.name),
            implementation,
            family: self.manifest.family.into(),
            tolerates_minority: table.tolerates == Tolerates::Minority,
            cluster_sizes: table.sizes.map_or((1, 101), |Ends(smallest, largest)| (smallest, largest)),
            tunables: self.manifest.tunables().leak(),
            abilities: Abilities {
                ordered_links: has(Ability::OrderedLinks),
                reads: has(Ability::Reads),
                leader_transfer: has(Ability::LeaderTransfer),
                leader_steps_down: has(Ability::LeaderStepsDown),
            },
            invocation: self.invocation(&table.command),
        });
        if has(Ability::Compaction) { program.compacting_on_request() } else { program }
    }

    fn version(&self) -> Result<Option<String>, String> {
        let Some(words) = &self.manifest.version else { return Ok(None) };
        let failed =
            |why| self.with_remedy(format!("`{}` {why}", words.join(" ").replace(char::is_control, " ")));
        read_version(self.invocation(words).command()).map(Some).map_err(failed)
    }

    /// Builds an invocation. A program with a `/` is relative to the manifest, and other programs are found on `PATH`.
    fn invocation(&self, words: &[String]) -> Invocation {
        let program = Path::new(&words[0]);
        let program = if words[0].contains('/') {
            self.folder.join(program).components().collect()
        } else {
            program.into()
        };
        Invocation { program, arguments: words[1..].to_vec(), folder: self.folder.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOP: &str = "format = 1\nname = \"x\"\nfamily = \"raft\"\n";
    const REPLICA: &str =
        "[replica]\ncommand = [\"true\"]\nguarantee = \"total-order\"\ntolerates = \"minority\"\n";
    const SERVER: &str = "[server]\ncommand = [\"x\", \"{id}\"]\nclient = \"lines\"\nacknowledged = \"one-node\"\n\
                          heartbeat_ms = 10\nelection_ms = 100\n";

    fn located(text: &str) -> Result<Located, String> {
        let manifest: Manifest = toml::from_str(text).map_err(|error| error.to_string())?;
        manifest.check()?;
        Ok(Located { manifest, folder: "/".into() })
    }

    fn tunable(name: &str, range: &str, default: &str) -> String {
        format!("[[tunable]]\nname = \"{name}\"\nabout = \"\"\nrange = {range}\ndefault = {default}\n")
    }

    #[test]
    fn files_are_found_in_flags_and_behind_wrappers() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
        let command = format!("['env', 'sh', '-c', 'cat --config={}']", file.display());
        let named = located(&[TOP, REPLICA].concat().replace("[\"true\"]", &command)).unwrap().named_files();

        let names: BTreeSet<_> = named.iter().filter_map(|path| path.file_name()?.to_str()).collect();
        assert_eq!(names, ["Cargo.toml", "cat", "env", "sh"].into());
    }

    #[test]
    fn invalid_manifests_report_their_error() {
        let cases = [
            (TOP.to_string(), "either a `[replica]` or a `[server]`"),
            ([TOP, REPLICA, SERVER].concat(), "either a `[replica]` or a `[server]`"),
            ([TOP, REPLICA].concat().replace("format = 1", "format = 2"), "it has format 2"),
            ([TOP, REPLICA].concat().replace("name = \"x\"", "name = \"a/b\""), "name \"a/b\" is not valid"),
            ([TOP, REPLICA].concat().replace("[\"true\"]", "[]"), "`command` names no program"),
            ([TOP, REPLICA].concat().replace("[\"true\"]", "\"x -v\""), "expected a sequence"),
            ([TOP, "library = \"a\\u001b[2J\"\n", REPLICA].concat(), "one line of plain text"),
            ([TOP, REPLICA, "sizes = [3, 5, 7]"].concat(), "a range has two numbers, not 3"),
            ([TOP, REPLICA, &tunable("a_ms", "[1, 2, 4]", "1")].concat(), "a range has two numbers, not 3"),
            ([TOP, REPLICA, "sizes = [3, 2]"].concat(), "`sizes` must be"),
            ([TOP, REPLICA, &tunable("a_ms", "[nan, 2]", "1")].concat(), "two ascending numbers"),
            ([TOP, REPLICA, &tunable("a_ms", "[1, 2]", "3")].concat(), "outside 1 to 2"),
            ([TOP, REPLICA, &tunable("a_flag", "[0, 2]", "0")].concat(), "a flag has"),
            ([TOP, REPLICA, &tunable("heartbeat_ms", "[1, 2]", "1")].concat(), "`heartbeat_ms` is taken"),
            ([TOP, REPLICA, &tunable("seed", "[1, 2]", "1")].concat(), "`seed` is taken"),
            ([TOP, SERVER, &tunable("host", "[1, 2]", "1")].concat(), "`host` is taken"),
            ([TOP, SERVER, &tunable("unused", "[1, 2]", "1")].concat(), "`{unused}`"),
            ([TOP, SERVER].concat().replace("{id}", "{number}"), "unknown placeholder `{number}`"),
            ([TOP, SERVER].concat().replace("lines", "etcd"), "consensus-bench-servers"),
            ([TOP, SERVER, "files = { \"../x\" = \"\" }"].concat(), "a plain file name"),
            ([TOP, SERVER].concat().replace("= 100", "= 5"), "longer than `heartbeat_ms`"),
            ([TOP, "version = [\"true\"]\ninstall = \"get it\"\n", REPLICA].concat(), "missing: get it"),
        ];
        for (text, expected) in cases {
            let error = located(&text).and_then(|located| located.protocol(&[])).err();
            assert!(error.as_ref().is_some_and(|error| error.contains(expected)), "{error:?} for\n{text}");
        }
    }

    #[test]
    fn the_version_is_shown_and_arguments_reach_no_shell() {
        let text =
            [TOP, "library = \"lib\"\nversion = [\"echo\", \"v1.2.3\", \"; exit 1\"]\n", SERVER].concat();
        assert_eq!(located(&text).unwrap().protocol(&[]).unwrap().descriptor().implementation, "lib 1.2.3");
        let build = |words: &str| located(&[TOP, "build = ", words, "\n", REPLICA].concat()).unwrap().build();
        assert_eq!(build("[\"test\", \"$HOME\", \"!=\", \"\"]"), Ok(()));
        assert!(build("[\"true && true\"]").unwrap_err().starts_with("`true && true` can't be started"));
        assert!(build("[\"false\"]").unwrap_err().starts_with("its build failed"));
        for script in ["seq 30; echo error: x undeclared >&2; seq 30", "seq 30; echo x undeclared"] {
            assert!(
                build(&format!("['sh', '-c', '{script}; exit 2']")).unwrap_err().contains("x undeclared")
            );
        }
        assert!(build("['make all']").unwrap_err().ends_with(r#"a separate string: ["make", "all"]"#));
        let absent = located(&[TOP, "install = \"get it\"\n", SERVER].concat()).unwrap().build();
        assert_eq!(
            absent.unwrap_err(),
            "the program `x` of `command` was not found; if something is missing: get it"
        );
    }

    #[test]
    fn a_program_that_is_not_executable_gets_the_remedy() {
        let mut located = located(&[TOP, "build = ['./Cargo.toml']\n", REPLICA].concat()).unwrap();
        located.folder = env!("CARGO_MANIFEST_DIR").into();
        assert_eq!(located.build().unwrap_err(), "`./Cargo.toml` is not executable: run `chmod +x` on it");
    }
}
