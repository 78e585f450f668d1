//! `consensus-bench run`: the harness's own runs, real or virtual.

use std::path::PathBuf;

use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_data::scenario::{self, Scenario, Where};
use consensus_bench_history::Retention;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Verbosity;
use consensus_bench_run::run::{Limits, MOST_GENERATORS, Pair, generators, use_generators};
use consensus_bench_run::suite::{Suite, SuiteError};
use consensus_bench_study::calibration::check_costs;
use protocol_core::check_size;

use super::failure::Failure;
use super::names::{Trimmed, unless_all};
use super::overrides::Overrides;
use super::{Format, Source, history, live, settings};
use crate::place::{Place, is_server, use_hosts};
use crate::session::{Baselines, Report, Session, SessionOptions};

#[derive(Args)]
pub(super) struct Run {
    /// Protocols to run, by name; all by default
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub(super) protocol: Vec<String>,
    /// Scenarios to run, by name; by default all of the profile
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub(super) scenario: Vec<String>,
    /// Where replicas run, instead of all in this process
    #[arg(long, value_enum)]
    place: Option<Place>,
    /// Hosts for `--place ssh` and `kubernetes`, as NAME or NAME=ADDRESS, separated by commas
    #[arg(long, value_name = "HOSTS")]
    hosts: Option<String>,
    /// Processes that send the load of phases together, on this machine or in turn on the hosts of the replicas
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=MOST_GENERATORS))]
    generators: Option<u64>,
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    overrides: Overrides,
    /// A tunable of the protocols, as NAME=VALUE; may be repeated
    #[arg(long = "set", value_name = "NAME=VALUE")]
    settings: Vec<String>,
    /// Has this share of the commands read, in percent: protocols that can read, in each of their ways
    #[arg(long, value_name = "PERCENT")]
    reads: Option<f64>,
    /// A file of tunables by protocol, as `tune --apply` writes it; `--set` comes on top
    #[arg(long = "settings", value_name = "TOML")]
    settings_file: Option<PathBuf>,
    /// Saves the results as a baseline with this name
    #[arg(long, value_name = "NAME")]
    save: Option<String>,
    /// Compares the results with this baseline
    #[arg(long, value_name = "NAME")]
    baseline: Option<String>,
    /// Exits with 3 if anything is worse than in the baseline, and with 5 if nothing could be judged
    #[arg(long, requires = "baseline")]
    fail_on_regression: bool,
    /// Serves what is measured right now at http://127.0.0.1:PORT/metrics, for Prometheus
    #[arg(long, value_name = "PORT")]
    live: Option<u16>,
    /// Hides progress on standard error
    #[arg(long, short)]
    quiet: bool,
    /// Prints every table at the end, not only a small one for each scenario
    #[arg(long, short)]
    verbose: bool,
    /// Output format of the results
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// Namespace of the results in the history; by default CONSENSUS_BENCH_NAMESPACE, or `default`
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// How long the history keeps the results, as in 365d; by default CONSENSUS_BENCH_KEEP_FOR, or 90d
    #[arg(long, value_name = "AGE", conflicts_with = "pin")]
    keep_for: Option<String>,
    /// Keeps the results in the history permanently
    #[arg(long)]
    pin: bool,
    /// Keeps the results out of the history
    #[arg(long, conflicts_with_all = ["namespace", "keep_for", "pin"])]
    no_history: bool,
}

impl Run {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let suite = match &self.settings_file {
            Some(path) => settings::from_file(suite, path)?,
            None => suite.clone(),
        };
        let (scenarios, at) = self.chosen_scenarios()?;
        let hosts = self.hosts.as_ref().or(at.hosts.as_ref());
        if let Some(hosts) = hosts {
            use_hosts(hosts);
        }
        if let Some(generators) = self.generators.or(at.generators) {
            use_generators(generators);
        }
        let suite = suite.select(&self.protocol)?;
        let suite = self.place.or(at.place).map_or(Ok(suite.clone()), |place| suite.at(place))?;
        let runs_at =
            |name: &str, places: &[Place]| places.iter().any(|place| name.ends_with(&place.name_of("")));
        if hosts.is_some()
            && !suite.all().iter().any(|one| runs_at(&one.name, &[Place::Ssh, Place::Kubernetes]))
        {
            return Err(Failure::usage(
                "nothing runs on the hosts of `--hosts`: add `--place ssh`, or name protocols as in `raft-rs@ssh`",
            ));
        }
        let in_one_process =
            suite.all().iter().find(|one| !runs_at(&one.name, &Place::ALL) && !is_server(&*one.protocol));
        if let (Some(_), Some(one)) = (generators(), in_one_process) {
            return Err(Failure::usage(format!(
                "{}: several generators need replicas in processes of their own: add `--place processes`",
                one.name
            )));
        }
        let suite = suite.with_settings(&settings::parse(&self.settings)?)?;
        let suite = self.reads.map_or(Ok(suite.clone()), |percent| suite.reading(percent))?;
        // A scenario's cluster grows to what a protocol can have, but not one that someone asks for.
        if let Some(replicas) = self.overrides.replicas.filter(|&replicas| replicas > 0) {
            let sizes = suite.all().iter().map(|one| check_size(&one.protocol.descriptor(), replicas));
            sizes.collect::<Result<(), _>>().map_err(SuiteError::from)?;
        }
        let pairs = suite.pairs(&scenarios, Limits::default())?;
        suite.sizes_left_out(&scenarios).iter().for_each(|which| eprintln!("{which}"));
        self.overrides.check(&pairs)?;
        check_costs(&pairs)?;
        let options = self.session_options()?;
        if let Err(error) = interrupt::listen() {
            eprintln!("Ctrl-C will lose results: {error}");
        }
        if let Some(port) = self.live {
            let address = live::serve(port).map_err(|error| {
                Failure::usage(format!("`--live {port}`: {error}; port 0 takes a free one"))
            })?;
            if !self.quiet {
                eprintln!("live: http://{address}/metrics");
            }
        }
        let session = Session::start("run", options)?.with_details(self.verbose);
        let mut session = session.failing_on_regression(self.fail_on_regression);
        let pairs: Vec<(String, Pair)> = pairs.into_iter().map(|pair| (pair.id(), pair)).collect();
        session.run_compared(&pairs);
        Ok(session.finish())
    }

    fn session_options(&self) -> Result<SessionOptions, Failure> {
        let baselines = Baselines { save: self.save.clone(), compare: self.baseline.clone(), lenient: false };
        let history = if self.no_history { None } else { Some(self.retention()?) };
        Ok(SessionOptions {
            baselines,
            verbosity: if self.quiet { Verbosity::Quiet } else { Verbosity::Normal },
            report: if self.format == Format::Json { Report::Json } else { Report::Tables },
            history,
            call: None,
            is_test: false,
        })
    }

    fn retention(&self) -> Result<Retention, Failure> {
        let mut retention = Retention::from_environment()?;
        if let Some(name) = &self.namespace {
            retention = retention.in_namespace(name)?;
        }
        if let Some(text) = &self.keep_for {
            retention.keep_for = Some(history::age("--keep-for", text)?);
        }
        retention.pinned = self.pin;
        Ok(retention)
    }

    fn chosen_scenarios(&self) -> Result<(Vec<Scenario>, Where), Failure> {
        let (all, at) = self.source.scenarios_with_place()?;
        let mut chosen = match unless_all(&self.scenario, |name| scenario::find(&all, name).is_ok()) {
            [] => all,
            names => {
                names.iter().map(|name| scenario::find(&all, name).cloned()).collect::<Result<Vec<_>, _>>()?
            }
        };
        for scenario in &mut chosen {
            self.overrides.apply(scenario);
            scenario.check("command line")?;
        }
        Ok((chosen, at))
    }
}
