//! The flags that choose servers, which this suite adds to the command line and to bench targets.
//!
//! `--program NAME=FILE` names an executable, and `--endpoints NAME=HOST:PORT,…` an externally managed cluster. NAME is
//! a product, optionally with a suffix: `etcd-next` is measured in addition to `etcd`.
//!
//! The choice is passed in environment variables, so that every process of a run inherits it. This program re-executes
//! itself with the variables set.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Parser;
use consensus_bench_run::place::{ARGUMENTS, PROGRAMS, start_again, typed_arguments};
use protocol_live::{Access, Running, endpoints};

/// The flags that take NAME=VALUE, each with the prefix of its environment variable. NAME follows in upper case.
const PROGRAM: (&str, &str) = ("--program", PROGRAMS);
const ENDPOINTS: (&str, &str) = ("--endpoints", "CONSENSUS_BENCH_ENDPOINTS_");
/// The confirmation flag and its variable, which prevent loading a live cluster by accident.
const CONFIRMATION: (&str, &str) = ("--yes-load-this-cluster", "CONSENSUS_BENCH_YES_LOAD_THIS_CLUSTER");

/// The flags that choose servers.
#[derive(Debug, Parser)]
#[command(no_binary_name = true)]
pub(crate) struct Flags {
    /// A server's program, if not the installed one. NAME is a server, or a server and a word (etcd-next) to measure it beside the
    /// installed one
    #[arg(id = "server_program", long = "program", value_name = "NAME=FILE", value_parser = program, help_heading = HEADING)]
    programs: Vec<Variable>,
    /// A cluster that is already running, instead of one that is started here. NAME is as for --program
    #[arg(id = "server_endpoints", long = "endpoints", value_name = "NAME=HOST:PORT,…", value_parser = cluster, help_heading = HEADING)]
    clusters: Vec<Variable>,
    /// Allows writing to the clusters of --endpoints
    #[arg(long, overrides_with = "yes_load_this_cluster", help_heading = HEADING)]
    yes_load_this_cluster: bool,
}

const HEADING: &str = "Servers";

/// An environment variable with its value.
type Variable = (String, OsString);

/// The source of a server's nodes.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    Program(PathBuf),
    Running(Running),
}

/// The chosen servers, by name.
#[derive(Default)]
pub(crate) struct ServerChoice {
    pub(crate) chosen: Vec<(String, Source)>,
}

impl ServerChoice {
    /// Reads the choice from the environment. If the flags are not in the environment yet, re-executes the program with
    /// them.
    pub(crate) fn from_command_line(flags: Vec<Flags>) -> Result<ServerChoice, String> {
        let variables = variables(flags);
        if variables.iter().any(|(name, value)| std::env::var_os(name).as_ref() != Some(value)) {
            return Err(start_again(std::env::args_os().skip(1).collect(), variables));
        }
        ServerChoice::from_env()
    }

    /// Reads the choice for a bench target. Criterion rejects unknown flags, so the program re-executes itself with our
    /// flags moved to the environment.
    pub(crate) fn from_bench_args() -> Result<ServerChoice, String> {
        let (ours, others) = split(std::env::args_os().skip(1));
        if !ours.is_empty() {
            let mut variables = variables(vec![Flags::parse_from(ours)]);
            let typed = serde_json::to_string(&typed_arguments()).unwrap_or_default();
            variables.insert(ARGUMENTS.into(), typed.into());
            return Err(start_again(others, variables));
        }
        ServerChoice::from_env()
    }

    fn from_env() -> Result<ServerChoice, String> {
        let mut variables: Vec<(String, String)> = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        variables.sort();
        ServerChoice::from(&variables)
    }

    fn from(variables: &[(String, String)]) -> Result<ServerChoice, String> {
        let mut chosen = Vec::new();
        for (variable, value) in variables {
            if let Some(name) = variable.strip_prefix(PROGRAM.1) {
                chosen.push((name.to_lowercase(), Source::Program(value.into())));
            } else if let Some(name) = variable.strip_prefix(ENDPOINTS.1) {
                let confirmed = variables.iter().any(|(name, _)| name == CONFIRMATION.1);
                if !confirmed {
                    return Err(format!(
                        "this writes to the running cluster {value}; add {} to confirm",
                        CONFIRMATION.0
                    ));
                }
                let endpoints = endpoints(value).map_err(|error| format!("{}: {error}", ENDPOINTS.0))?;
                let running = Running { endpoints, access: Access::from_env()? };
                chosen.push((name.to_lowercase(), Source::Running(running)));
            }
        }
        Ok(ServerChoice { chosen })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Source> {
        self.chosen.iter().find(|(chosen, _)| chosen == name).map(|(_, source)| source)
    }

    /// Returns the choices for `product` whose names have a suffix, such as `etcd-next`.
    pub(crate) fn variants_of<'a>(&'a self, product: &'a str) -> impl Iterator<Item = (&'a str, &'a Source)> {
        let named = self.chosen.iter().map(|(name, source)| (name.as_str(), source));
        named.filter(move |(name, _)| *name != product && is_variant_of(name, product))
    }
}

/// Returns whether `name` is `product`, with or without a suffix after a hyphen.
fn is_variant_of(name: &str, product: &str) -> bool {
    name.strip_prefix(product)
        .is_some_and(|rest| rest.is_empty() || (rest.starts_with('-') && rest.len() > 1))
}

/// Converts flags to environment variables. If a name is repeated, the last value wins.
fn variables(flags: Vec<Flags>) -> BTreeMap<String, OsString> {
    let of = |flags: Flags| {
        let yes = flags.yes_load_this_cluster.then(|| (CONFIRMATION.1.into(), "1".into()));
        flags.programs.into_iter().chain(flags.clusters).chain(yes)
    };
    flags.into_iter().flat_map(of).collect()
}

/// Splits the arguments into this module's flags with their values, and the rest. Nothing after `--` is a flag.
fn split(mut arguments: impl Iterator<Item = OsString>) -> (Vec<OsString>, Vec<OsString>) {
    let mut ours = Vec::new();
    let mut others = Vec::new();
    while let Some(argument) = arguments.next() {
        let text = argument.to_string_lossy().into_owned();
        let flag = text.split('=').next().unwrap_or_default();
        if text == "--" {
            others.extend([argument].into_iter().chain(arguments.by_ref()));
        } else if [PROGRAM.0, ENDPOINTS.0, CONFIRMATION.0].contains(&flag) {
            ours.push(argument);
            if text == flag && flag != CONFIRMATION.0 {
                ours.extend(arguments.next());
            }
        } else {
            others.push(argument);
        }
    }
    (ours, others)
}

/// Parses `NAME=VALUE` into the variable's name and the value. NAME must be a product, optionally with a suffix.
fn parse_assignment<'a>(prefix: &str, text: &'a str) -> Result<(String, &'a str), String> {
    let products: Vec<_> = crate::products().iter().map(|(service, _)| service.product().name).collect();
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| format!("it must begin with a server's name and `=`, as in `{}=`", products[0]))?;
    let name = name.trim().to_lowercase();
    if products.iter().any(|product| is_variant_of(&name, product)) {
        return Ok((format!("{prefix}{}", name.to_uppercase()), value));
    }
    Err(format!(
        "no server `{name}`; available: {}, each with an optional suffix, such as `{}-next`",
        products.join(", "),
        products[0]
    ))
}

fn program(text: &str) -> Result<Variable, String> {
    let (variable, file) = parse_assignment(PROGRAM.1, text)?;
    // The program may be started in another folder.
    let path = std::path::absolute(file).map_err(|error| error.to_string())?;
    if !path.is_file() {
        return Err(format!("there is no file {}", path.display()));
    }
    Ok((variable, path.into()))
}

fn cluster(text: &str) -> Result<Variable, String> {
    let (variable, nodes) = parse_assignment(ENDPOINTS.1, text)?;
    // A clap error would print the credentials. They are refused later, without being shown.
    if !nodes.contains('@') {
        endpoints(nodes)?;
    }
    Ok((variable, nodes.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bench_target_takes_the_flags_out_of_its_arguments_in_both_spellings() {
        let arguments = [
            "low",
            "--program",
            "etcd=a",
            "--bench",
            "--endpoints=etcd=b:1",
            CONFIRMATION.0,
            "--",
            "--program",
        ];
        let (ours, others) = split(arguments.into_iter().map(OsString::from));
        assert_eq!(ours, ["--program", "etcd=a", "--endpoints=etcd=b:1", CONFIRMATION.0]);
        assert_eq!(others, ["low", "--bench", "--", "--program"]);
    }

    #[test]
    fn flags_round_trip_through_environment_variables() {
        let itself = std::env::current_exe().unwrap();
        let program = format!("ETCD={}", itself.display());
        let flags = Flags::try_parse_from([
            PROGRAM.0,
            &program,
            "--endpoints=etcd-live=db1:2379,db2:2379",
            CONFIRMATION.0,
        ]);
        let variables = variables(vec![flags.unwrap()]).into_iter();
        let variables: Vec<_> = variables.map(|(name, value)| (name, value.into_string().unwrap())).collect();
        let choice = ServerChoice::from(&variables).unwrap();
        assert!(matches!(choice.get("etcd"), Some(Source::Program(path)) if *path == itself));
        let Some(Source::Running(running)) = choice.get("etcd-live") else { panic!("no cluster") };
        assert_eq!(running.endpoints, [("db1".to_string(), 2379), ("db2".to_string(), 2379)]);
        assert_eq!(choice.variants_of("etcd").count(), 1);
        let error = ServerChoice::from(&variables[..1]).err().unwrap();
        assert!(error.contains(CONFIRMATION.0), "{error}");
    }

    #[test]
    fn invalid_program_flags_get_specific_errors() {
        for (value, expected) in [
            ("etcd", "must begin with a server's name and `=`"),
            ("etdc=/bin/sh", "no server `etdc`; available: etcd"),
            ("etcd-=/bin/sh", "no server `etcd-`"),
            ("etcdx=/bin/sh", "no server `etcdx`"),
            ("etcd=/no/such", "there is no file /no/such"),
        ] {
            let error = Flags::try_parse_from([PROGRAM.0, value]).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(Flags::try_parse_from([PROGRAM.0]).is_err());
    }
}
