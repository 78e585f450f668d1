//! The MCP tools, each with its description, its arguments and the command that it runs.

use consensus_bench_process::named_manifests::Referent;
use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use serde_json::{Value, json};

/// One argument of a tool.
struct Argument {
    name: &'static str,
    about: &'static str,
    kind: ArgumentKind,
    required: bool,
}

#[derive(Clone, Copy)]
enum ArgumentKind {
    /// A positional argument.
    Positional,
    /// A flag with a value.
    Flag(&'static str),
    /// A flag whose value is never a protocol, and may contain a slash.
    TextFlag(&'static str),
    /// A flag with several values, separated by commas.
    ListFlag(&'static str),
    /// One `--set NAME=VALUE` for each entry of an object.
    Settings,
}

/// The effect of a command on stored data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DataEffect {
    ReadOnly,
    /// The command only adds data.
    Additive,
    /// The command may overwrite existing data.
    Destructive,
}

pub(crate) struct Command {
    name: &'static str,
    about: &'static str,
    /// The leading arguments of the command line.
    leading_arguments: &'static [&'static str],
    arguments: &'static [Argument],
    /// Whether the command measures. Measurements take a while and must not run concurrently.
    pub(crate) measures: bool,
    effect: DataEffect,
}

const fn optional(name: &'static str, kind: ArgumentKind, about: &'static str) -> Argument {
    Argument { name, about, kind, required: false }
}

const fn required(name: &'static str, kind: ArgumentKind, about: &'static str) -> Argument {
    Argument { name, about, kind, required: true }
}

const PROTOCOLS_HELP: &str = "Names of protocols, as shown by `list`; by default all";
const RUN_HELP: &str = "A run's id, `latest`, or the name of a baseline";

pub(crate) const COMMANDS: [Command; 9] = [
    Command {
        name: "list",
        about: "Lists the protocols with their tunables, and the scenarios. Call it first: other tools take these names.",
        leading_arguments: &["list", "all"],
        arguments: &[],
        measures: false,
        effect: DataEffect::ReadOnly,
    },
    Command {
        name: "run",
        about: "Measures protocols in scenarios, and returns a summary with the run's id and its HTML report. Takes \
                seconds for a scenario such as low_load, and minutes for all; several protocols are compared under the \
                same load.",
        leading_arguments: &["run", "--quiet"],
        arguments: &[
            required(
                "scenarios",
                ArgumentKind::ListFlag("--scenario"),
                "Names of scenarios, as shown by `list`",
            ),
            optional("protocols", ArgumentKind::ListFlag("--protocol"), PROTOCOLS_HELP),
            optional(
                "save_baseline",
                ArgumentKind::Flag("--save-baseline"),
                "Keeps the results as a baseline with this name",
            ),
            optional("settings", ArgumentKind::Settings, "Values for tunables, by name"),
        ],
        measures: true,
        // A baseline of the same name is replaced.
        effect: DataEffect::Destructive,
    },
    Command {
        name: "compare",
        about: "Compares two runs or baselines, and runs both programs side by side if they were saved.",
        // `2m` is the default budget. Only runs and baselines accept the flag, so passing it ensures that an operand is
        // never executed as a program.
        leading_arguments: &["compare", "--budget", "2m"],
        arguments: &[
            required("base", ArgumentKind::Positional, RUN_HELP),
            required("head", ArgumentKind::Positional, "The run or baseline to compare it with"),
        ],
        measures: true,
        effect: DataEffect::ReadOnly,
    },
    Command {
        name: "gate",
        about: "Checks whether the changes in this working tree may be merged. Takes minutes.",
        leading_arguments: &["gate", "--format", "markdown"],
        arguments: &[
            optional(
                "base",
                ArgumentKind::TextFlag("--base"),
                "The commit to compare with; by default the committed baselines",
            ),
            optional(
                "tiers",
                ArgumentKind::ListFlag("--tier"),
                "Tiers to run: safety, exact, instructions, paired or targets; by default all",
            ),
            optional("protocols", ArgumentKind::ListFlag("--protocol"), PROTOCOLS_HELP),
        ],
        measures: true,
        effect: DataEffect::Additive,
    },
    Command {
        name: "prove",
        about: "Proves that a change makes one protocol faster and keeps it safe, or says why not: the CPU time of \
                every benchmark, counts, conformance tests and 10,000 fault schedules. Commit the change first, or name a \
                changed library. Its text can be attached to a pull request. Takes many minutes.",
        leading_arguments: &["prove", "--format", "markdown"],
        arguments: &[
            required("protocol", ArgumentKind::Flag("--protocol"), "The protocol, as shown by `list`"),
            optional(
                "base",
                ArgumentKind::TextFlag("--base"),
                "The commit to compare with; by default the merge base of HEAD and its base branch",
            ),
            optional(
                "patch",
                ArgumentKind::TextFlag("--patch"),
                "A changed library in place of the one that HEAD uses, as CRATE=PATH: raft=../raft-rs. Not with `base`",
            ),
        ],
        measures: true,
        effect: DataEffect::Additive,
    },
    Command {
        name: "recommend",
        about: "Finds what limits the protocols of a run, and which settings to try next.",
        leading_arguments: &["recommend", "--format", "markdown"],
        arguments: &[
            optional("run", ArgumentKind::Positional, RUN_HELP),
            optional("protocols", ArgumentKind::ListFlag("--protocol"), PROTOCOLS_HELP),
        ],
        measures: false,
        effect: DataEffect::ReadOnly,
    },
    Command {
        name: "explain",
        about: "Explains a rule from a recommendation: how it is detected, its remedies and its false alarms.",
        leading_arguments: &["explain"],
        arguments: &[optional("rule", ArgumentKind::Positional, "The rule's name; by default all rules")],
        measures: false,
        effect: DataEffect::ReadOnly,
    },
    Command {
        name: "history",
        about: "Lists earlier results, newest first, with their ids.",
        leading_arguments: &["history", "list"],
        arguments: &[
            optional("protocol", ArgumentKind::Flag("--protocol"), "Only results of this protocol"),
            optional("scenario", ArgumentKind::Flag("--scenario"), "Only results of this scenario"),
            optional(
                "since",
                ArgumentKind::Flag("--since"),
                "Only results from this recent period, as in 7d",
            ),
        ],
        measures: false,
        effect: DataEffect::ReadOnly,
    },
    Command {
        name: "trend",
        about: "Shows lasting changes of metrics over many runs, the worst first.",
        leading_arguments: &["history", "trend"],
        arguments: &[
            optional("metric", ArgumentKind::Flag("--metric"), "Only this metric, such as throughput_per_s"),
            optional("protocol", ArgumentKind::Flag("--protocol"), "Only results of this protocol"),
            optional("scenario", ArgumentKind::Flag("--scenario"), "Only results of this scenario"),
        ],
        measures: false,
        effect: DataEffect::ReadOnly,
    },
];

impl Command {
    pub(crate) fn find(name: &str) -> Option<&'static Command> {
        COMMANDS.iter().find(|command| command.name == name)
    }

    /// Returns the definition of the tool that is sent to assistants.
    pub(crate) fn to_tool(&self) -> Tool {
        let schema = |argument: &Argument| {
            let mut schema = match argument.kind {
                ArgumentKind::Positional | ArgumentKind::Flag(_) | ArgumentKind::TextFlag(_) => {
                    json!({ "type": "string" })
                }
                ArgumentKind::ListFlag(_) => json!({ "type": "array", "items": { "type": "string" } }),
                ArgumentKind::Settings => {
                    json!({ "type": "object", "additionalProperties": { "type": "number" } })
                }
            };
            schema["description"] = argument.about.into();
            (argument.name.to_string(), schema)
        };
        let required: Vec<&str> =
            self.arguments.iter().filter(|one| one.required).map(|one| one.name).collect();
        let mut input = JsonObject::new();
        input.insert("type".into(), "object".into());
        input.insert("properties".into(), Value::Object(self.arguments.iter().map(schema).collect()));
        input.insert("required".into(), json!(required));
        input.insert("additionalProperties".into(), false.into());
        // Without these hints, clients assume that a tool is destructive and accesses external systems.
        let hints = ToolAnnotations::new()
            .read_only(self.effect == DataEffect::ReadOnly)
            .destructive(self.effect == DataEffect::Destructive)
            .open_world(false);
        Tool::new(self.name, self.about, input).with_annotations(hints)
    }

    /// Builds the command line, or returns an error that describes the invalid argument.
    pub(crate) fn command_line(&self, given: &JsonObject) -> Result<Vec<String>, String> {
        if let Some(unknown) = given.keys().find(|name| self.arguments.iter().all(|one| one.name != **name)) {
            let known: Vec<&str> = self.arguments.iter().map(|one| one.name).collect();
            return Err(format!("`{}` takes no `{unknown}`; it takes: {}", self.name, known.join(", ")));
        }
        let mut line: Vec<String> = self.leading_arguments.iter().map(ToString::to_string).collect();
        for argument in self.arguments {
            match given.get(argument.name).filter(|value| !value.is_null()) {
                Some(value) => argument.append_to(value, &mut line)?,
                None if argument.required => {
                    return Err(format!("`{}` needs `{}`", self.name, argument.name));
                }
                None => {}
            }
        }
        Ok(line)
    }
}

impl Argument {
    fn append_to(&self, value: &Value, line: &mut Vec<String>) -> Result<(), String> {
        let wrong = |what: &str| format!("`{}`: {what}", self.name);
        // The program itself refuses to read a manifest for an assistant. Paths are also refused here, because they can
        // name other files. The command line splits lists at commas.
        let is_name = |word: &str| {
            matches!(self.kind, ArgumentKind::TextFlag(_))
                || word.split(',').map(str::trim).chain([word]).all(|one| Referent::of(one) == Referent::Name)
        };
        // A value that begins with a dash would be parsed as an option.
        let word = |value: &Value| match value.as_str().map(str::trim) {
            Some(word) if !is_name(word) => {
                Err(wrong("manifests and other paths can only be named on the command line: give a name"))
            }
            Some(word) if !word.is_empty() && !word.starts_with('-') => Ok(word.to_string()),
            _ => Err(wrong(&format!("{value} is not a name"))),
        };
        match self.kind {
            ArgumentKind::Positional => line.push(word(value)?),
            ArgumentKind::Flag(flag) | ArgumentKind::TextFlag(flag) => {
                line.extend([flag.to_string(), word(value)?])
            }
            ArgumentKind::ListFlag(flag) => {
                // Some assistants send a single name as a string instead of an array.
                let names = match value {
                    Value::Array(names) => names.iter().map(word).collect::<Result<Vec<_>, _>>()?,
                    one => vec![word(one)?],
                };
                if !names.is_empty() {
                    line.extend([flag.to_string(), names.join(",")]);
                }
            }
            ArgumentKind::Settings => {
                let settings =
                    value.as_object().ok_or_else(|| wrong("it is not an object of names and numbers"))?;
                for (name, value) in settings {
                    let number =
                        value.as_f64().ok_or_else(|| wrong(&format!("{name} = {value} is not a number")))?;
                    line.extend(["--set".to_string(), format!("{}={number}", word(&json!(name))?)]);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(tool: &str, given: Value) -> Result<String, String> {
        let given = given.as_object().cloned().unwrap_or_default();
        Command::find(tool).unwrap().command_line(&given).map(|line| line.join(" "))
    }

    #[test]
    fn arguments_become_a_command() {
        let given = json!({ "scenarios": ["low_load"], "protocols": ["raft-rs", "openraft"], "settings": { "x": 2 } });
        let expected = "run --quiet --scenario low_load --protocol raft-rs,openraft --set x=2";
        assert_eq!(line("run", given).unwrap(), expected);
        assert_eq!(
            line("run", json!({ "scenarios": "low_load" })).unwrap(),
            "run --quiet --scenario low_load"
        );
        assert_eq!(
            line("compare", json!({ "base": "main", "head": "latest" })).unwrap(),
            "compare --budget 2m main latest"
        );
        let given = json!({ "protocol": "raft-rs", "patch": "raft=../raft-rs" });
        let expected = "prove --format markdown --protocol raft-rs --patch raft=../raft-rs";
        assert_eq!(line("prove", given).unwrap(), expected);
    }

    #[test]
    fn runs_are_saved_and_compared_by_name() {
        let compared = line("compare", json!({ "base": "main", "head": "latest" }));
        assert_eq!(compared.unwrap(), "compare --budget 2m main latest");
        let saved = line("run", json!({ "scenarios": "s", "save_baseline": "x" }));
        assert_eq!(saved.unwrap(), "run --quiet --scenario s --save-baseline x");
    }

    #[test]
    fn no_spelling_of_a_manifest_reaches_a_command() {
        let folders =
            [".", " . ", "./folder", "folder/", "../folder", "/folder", "a/b", "raft-rs,./folder", "abd, ."];
        let files =
            ["x.toml", "./x.toml", "X.TOML", "x.Toml:lease", "x.toml+fast", "x.toml@processes", "x.toml,abd"];
        for spelling in folders.into_iter().chain(files) {
            for (tool, given) in [
                ("run", json!({ "scenarios": ["a"], "protocols": ["abd", spelling] })),
                ("run", json!({ "scenarios": ["a"], "protocols": spelling })),
                ("compare", json!({ "base": spelling, "head": "latest" })),
                ("compare", json!({ "base": "latest", "head": spelling })),
                ("gate", json!({ "protocols": [spelling] })),
                ("prove", json!({ "protocol": spelling })),
                ("recommend", json!({ "protocols": [spelling] })),
            ] {
                let error = line(tool, given).unwrap_err();
                assert!(error.contains("can only be named on the command line"), "{spelling}: {error}");
            }
        }
        let of_branch = line("gate", json!({ "base": "origin/main" }));
        assert_eq!(of_branch.unwrap(), "gate --format markdown --base origin/main");
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for (tool, given, expected) in [
            ("run", json!({}), "needs `scenarios`"),
            ("run", json!({ "scenarios": ["--live"] }), "is not a name"),
            (
                "run",
                json!({ "scenarios": ["a"], "output": "/etc/passwd" }),
                "takes no `output`; it takes: scenarios",
            ),
            ("run", json!({ "scenarios": ["a"], "settings": { "x": "y" } }), "is not a number"),
            ("recommend", json!({ "run": "-x" }), "is not a name"),
            ("prove", json!({ "base": "main" }), "needs `protocol`"),
            ("compare", json!({ "base": 5, "head": "latest" }), "5 is not a name"),
        ] {
            let error = line(tool, given).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
