//! `consensus-bench run`: runs scenarios in real or virtual time, without Criterion.

use std::path::PathBuf;

use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_compare::benchmark::{PATHS_NAME, split_row, without_read_mode};
use consensus_bench_compare::policy::with_all_paths;
use consensus_bench_data::results::Knob;
use consensus_bench_data::scenario::MOST_GENERATORS;
use consensus_bench_data::scenario::{Placement, Scenario, Work};
use consensus_bench_history::Retention;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Verbosity;
use consensus_bench_model::calibration::check_costs;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK};
use consensus_bench_process::output::note;
use consensus_bench_run::admission::{floor_of, jobs_of, suite_for};
use consensus_bench_run::job::Limits;
use consensus_bench_run::job::{Job, name_variants};
use consensus_bench_run::place::Place;
use consensus_bench_run::reading::read_modes;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Suite, SuiteError};
use protocol_core::{Operation, check_size};

use super::admit::{admit, memory_words};
use super::failure::Failure;
use super::lists::{Trimmed, expand_all};
use super::overrides::Overrides;
use super::{Format, Source, age, help, live, settings, store, values};
use crate::named_scenarios::scenarios_beside;
use crate::session::{Baselines, Report, Session, SessionOptions, check_policy};

#[derive(Args)]
pub(super) struct Run {
    /// Protocols to run, by name, by family or by the path of a manifest; all by default
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()), help_heading = help::SELECTION)]
    pub(super) protocol: Vec<String>,
    /// Scenarios or other benchmarks to run, as NAME or NAME/PROTOCOL; by default all in the preset
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()), help_heading = help::SELECTION)]
    pub(super) scenario: Vec<String>,
    /// Replica placement; by default all in this process
    #[arg(long, value_enum, help_heading = help::PLACEMENT)]
    place: Option<Place>,
    /// Comma-separated hosts for `--place ssh` and `--place kubernetes`, each NAME or NAME=ADDRESS
    #[arg(long, value_name = "HOSTS", help_heading = help::PLACEMENT)]
    hosts: Option<String>,
    /// Number of load generator processes, on this machine or spread over the replicas' hosts; only for scenarios
    /// with phases
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..=MOST_GENERATORS), help_heading = help::PLACEMENT)]
    generators: Option<u64>,
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    overrides: Overrides,
    /// Sets a tunable of the protocols, as NAME=VALUE; may be repeated. A list such as NAME=1,8,64 runs each value, and
    /// several lists run their combinations, at most 32
    #[arg(long = "set", value_name = "NAME=VALUE", help_heading = help::SETTINGS)]
    settings: Vec<String>,
    /// Percentage of requests that are reads; each protocol runs once for each of its read modes
    #[arg(long, value_name = "PERCENT", value_parser = values::percent_up_to(100.0), help_heading = help::OVERRIDES)]
    reads: Option<f64>,
    /// Reads tunables from a file that `tune --output` wrote; `--set` overrides them
    #[arg(long = "settings", value_name = "TOML", help_heading = help::SETTINGS)]
    settings_file: Option<PathBuf>,
    /// Reruns every row with each benchmark parameter doubled (all by default), and marks the results that depend
    /// on one
    #[arg(long, value_enum, value_name = "PARAMETERS", value_delimiter = ',', num_args = 0.., help_heading = help::SELECTION)]
    double: Option<Vec<Knob>>,
    /// Saves the results as a baseline with this name
    #[arg(long, value_name = "NAME", help_heading = help::BASELINES)]
    save_baseline: Option<String>,
    /// Compares the results with this baseline
    #[arg(long, value_name = "NAME", help_heading = help::BASELINES)]
    baseline: Option<String>,
    /// Exits with 3 if anything is worse than in the baseline
    #[arg(long, requires = "baseline", help_heading = help::BASELINES)]
    fail_on_regression: bool,
    /// Serves live metrics at http://127.0.0.1:PORT/metrics, for Prometheus
    #[arg(long, value_name = "PORT", help_heading = help::OUTPUT)]
    live: Option<u16>,
    /// Hides progress on standard error
    #[arg(long, short, help_heading = help::OUTPUT)]
    quiet: bool,
    /// Prints the tables with all their intervals, further columns and notes
    #[arg(long, short, help_heading = help::OUTPUT)]
    verbose: bool,
    /// Output format of the results
    #[arg(long, value_enum, default_value_t = Format::Text, help_heading = help::OUTPUT)]
    format: Format,
    /// Namespace of the results in the history; by default CONSENSUS_BENCH_NAMESPACE, or `default`
    #[arg(long, value_name = "NAME", help_heading = help::HISTORY)]
    namespace: Option<String>,
    /// Lifetime of the results in the history, as in 365d; by default CONSENSUS_BENCH_KEEP_FOR, or unlimited
    #[arg(long, value_name = "AGE", conflicts_with = "pin", help_heading = help::HISTORY)]
    keep_for: Option<String>,
    /// Protects the results in the history from expiring and from `history prune`
    #[arg(long, help_heading = help::HISTORY)]
    pin: bool,
    /// Keeps the results out of the history
    #[arg(long, conflicts_with_all = ["namespace", "keep_for", "pin"], help_heading = help::HISTORY)]
    no_history: bool,
}

impl Run {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let whole = suite;
        let suite = settings::applied(suite, &self.protocol, self.settings_file.as_deref(), &[])?;
        let combinations = settings::combinations(&self.settings)?;
        let suites = combinations.iter().map(|values| suite.clone().with_settings(values));
        let suites: Vec<Suite> = suites.collect::<Result<_, _>>()?;
        let read_percent = Operation::READ_PERCENT.name;
        if self.reads.is_some() && combinations.iter().any(|values| values.contains_key(read_percent)) {
            note!("`--set {read_percent}` has no effect, because `--reads` sets the share of reads");
        }
        if self.baseline.is_some() {
            check_policy(&store())?;
        }
        let scenarios = self.scenarios()?;
        let jobs = self.jobs(&suite, &suites, &scenarios)?;
        // The admission simulates its jobs for seconds, so flags and baselines are checked before it.
        let session = Session::start("run", self.session_options()?)?;
        let admission = admit(jobs)?;
        let jobs: Vec<Job> = admission.admitted.iter().map(|(_, job)| job.clone()).collect();
        self.overrides.cluster.check(&jobs)?;
        check_costs(&jobs)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        if let Some(port) = self.live {
            let address = live::serve(port).map_err(|error| {
                Failure::usage(format!("`--live {port}`: {error}; port 0 picks a free port"))
            })?;
            if !self.quiet {
                note!("live: http://{address}/metrics");
            }
        }
        let session = session.with_details(self.verbose).with_suite(whole);
        let knobs = self.double.as_deref().map(|knobs| if knobs.is_empty() { &Knob::ALL } else { knobs });
        let knobs = Knob::ALL.into_iter().filter(|knob| knobs.is_some_and(|knobs| knobs.contains(knob)));
        let mut session =
            session.with_fail_on_regression(self.fail_on_regression).with_doubled_knobs(knobs.collect());
        for scenario in scenarios
            .iter()
            .filter(|scenario| scenario.placement.generators.is_some() && scenario.phases.is_empty())
        {
            note!(
                "{}: it has no phases, so its load is sent by this process instead of by generators",
                scenario.name
            );
        }
        session.announce_jobs(&admission.admitted, &memory_words(&admission));
        session.run_admitted(&admission);
        let lacks_named_row = admission
            .refused
            .iter()
            .any(|one| self.scenario.contains(&format!("{}/{}", one.scenario, one.protocol)));
        Ok(match session.finish() {
            EXIT_OK if self.fail_on_regression && lacks_named_row => EXIT_BASELINE,
            code => code,
        })
    }

    /// Returns the jobs of the selected protocols. `suites` holds them once for each combination of settings.
    fn jobs(&self, suite: &Suite, suites: &[Suite], scenarios: &[Scenario]) -> Result<Vec<Job>, Failure> {
        // A scenario's cluster grows to a size that the protocol supports, but a size given with `--replicas` does not.
        let mut unfit = std::collections::BTreeMap::new();
        let is_all = expand_all(&self.protocol, suite.all().iter().map(|one| one.name.as_str())).is_empty();
        for scenario in scenarios {
            let named = suite.all();
            let suite = suite_for(suite, scenario)?;
            for one in named.iter().filter(|_| !is_all && scenario.read_percent.is_some()) {
                if read_modes(&one.protocol.descriptor()).is_empty() {
                    note!("{} does not run for {}: reads are not supported", scenario.name, one.name);
                }
            }
            let sizes = || self.overrides.cluster.replicas.iter().filter(|&&replicas| replicas > 0);
            let refusals = suite.all().iter().filter_map(|one| {
                Some((
                    one.name.clone(),
                    sizes().find_map(|&size| check_size(&one.protocol.descriptor(), size).err())?,
                ))
            });
            let mut refusals: Vec<_> = refusals.collect();
            if !refusals.is_empty() && refusals.len() == suite.all().len() {
                return Err(SuiteError::from(refusals.remove(0).1).into());
            }
            unfit.extend(refusals);
            suite.sizes_left_out(scenario).iter().for_each(|which| note!("{which}"));
        }
        unfit.values().for_each(|why| note!("{why}"));
        let mut jobs = Vec::new();
        for scenario in scenarios {
            jobs.extend(jobs_with_each(suites, scenario)?);
            // The floor is added only when all protocols run. Users who name protocols can name the floor too.
            jobs.extend(
                floor_of(suite, scenario)
                    .filter(|_| is_all)
                    .map(|floor| job_of(floor, scenario, Limits::default())),
            );
        }
        jobs.retain(|job| !unfit.contains_key(&job.name) && self.names(job));
        let takes_hosts =
            |job: &Job| matches!(job.scenario.placement.place, Some(Place::Ssh | Place::Kubernetes));
        if scenarios.iter().any(|scenario| scenario.placement.hosts.is_some())
            && !jobs.iter().any(takes_hosts)
        {
            return Err(Failure::usage(
                "nothing runs on the hosts of `--hosts`: add `--place ssh`, or name protocols as in `raft-rs@ssh`",
            ));
        }
        Ok(jobs)
    }

    /// Selects the protocols of names such as `snapshot/raft-rs`, unless all protocols run in any case.
    pub(super) fn select_protocols_of_rows(&mut self) {
        let named: Vec<String> = self
            .scenario
            .iter()
            .filter(|name| !name.ends_with(".toml"))
            .filter_map(|name| split_row(name).1)
            .map(String::from)
            .collect();
        if named.len() == self.scenario.len() || !self.protocol.is_empty() {
            self.protocol.extend(named);
        }
    }

    /// Returns whether a job is wanted, which it is unless its scenario was named only with other protocols.
    fn names(&self, job: &Job) -> bool {
        let mut rows = self
            .scenario
            .iter()
            .map(|name| split_row(name))
            .filter(|(name, _)| {
                *name == job.scenario.name || *name == PATHS_NAME && job.scenario.work == Work::Path
            })
            .peekable();
        // With reads or a place, the names of jobs are longer than those that were typed.
        let is_renamed = self.reads.is_some() || job.scenario.placement.place.is_some();
        rows.peek().is_none()
            || is_renamed
            || rows.any(|(_, protocol)| {
                protocol.is_none_or(|name| name == job.name || name == without_read_mode(&job.name))
            })
    }

    fn session_options(&self) -> Result<SessionOptions, Failure> {
        let baselines =
            Baselines { save: self.save_baseline.clone(), compare: self.baseline.clone(), lenient: false };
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
            retention.keep_for = Some(age("--keep-for", text)?);
        }
        retention.pinned = self.pin;
        Ok(retention)
    }

    /// Returns the chosen scenarios with the command line's overrides applied.
    fn scenarios(&self) -> Result<Vec<Scenario>, Failure> {
        let mut file = self.source.scenarios()?;
        let names = expand_all(&self.scenario, file.all.iter().map(|scenario| scenario.name.as_str()));
        let names: Vec<String> = names
            .iter()
            .map(|name| if name.ends_with(".toml") { name } else { split_row(name).0 }.into())
            .collect();
        if names.iter().any(|name| file.take(name).is_err()) {
            file.all.extend(scenarios_beside(&file));
        }
        let mut chosen = consensus_bench_command::chosen_scenarios(&file, &with_all_paths(&names, &file))?;
        for scenario in &mut chosen {
            let written = scenario.clone();
            self.overrides.apply(scenario);
            let Placement { place, hosts, generators } = scenario.placement.clone();
            scenario.placement = Placement {
                place: self.place.or(place),
                hosts: self.hosts.clone().or(hosts),
                generators: self.generators.or(generators),
            };
            scenario.read_percent = self.reads.or(scenario.read_percent);
            if scenario.work == Work::Path && *scenario != (Scenario { seed: scenario.seed, ..written }) {
                let name = &scenario.name;
                return Err(Failure::usage(format!(
                    "`{name}` is a workload with a fixed cluster and load: only `--seed` and `--set` apply to it"
                )));
            }
            scenario.check("command line")?;
        }
        Ok(chosen)
    }
}

/// Returns the jobs of all suites under a scenario, protocol by protocol. A value that the scenario overrides runs only once.
fn jobs_with_each(suites: &[Suite], scenario: &Scenario) -> Result<Vec<Job>, SuiteError> {
    let mut jobs: Vec<Job> = Vec::new();
    for suite in suites {
        for job in jobs_of(suite, std::slice::from_ref(scenario), Limits::default())? {
            if !jobs.iter().any(|known| known.name == job.name && known.settings == job.settings) {
                let last = jobs.iter().rposition(|known| known.name == job.name);
                jobs.insert(last.map_or(jobs.len(), |last| last + 1), job);
            }
        }
    }
    name_variants(&mut jobs);
    Ok(jobs)
}
