//! `consensus-bench profile`: profiles a benchmark, or compares two profiles.

mod steps;

use std::path::{Path, PathBuf};
use std::time::Duration;

use self::steps::{growth_step, profile_step};
use crate::files::LIBRARY_GRAPH_FILE;
use crate::text::owners_text;
use crate::{
    AllocationSites, Attribution, Causes, FEWEST_SAMPLES, FunctionCosts, HeapProfile, HeapProfileError,
    Owners, PLACES_FILE, PROFILE_FOLDER, ProfileError, ProfileFiles, ProfiledBuild, ProfiledWorkload,
    SeenCauses, Sensitivity, TakenProfile, ValueWithInterval, allocations_text, difference, difference_text,
    growing, is_simulated, profile_benchmark, profile_text, run_load, take_profile,
};
use clap::{Args, Subcommand};
use consensus_bench_compare::benchmark::split_row;
use consensus_bench_compare::policy::with_all_paths;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::scenario::{Place, Scenario, Scenarios, Work};
use consensus_bench_load::interrupt;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::progress::{Steps, Verbosity};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say, with_own_command};
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::place::is_server;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::settle::resize::with_sweep_size;
use consensus_bench_run::subject::single_load_refusal;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_run::workloads::protocol_of;
use protocol_core::{Order, check_size};
use serde::Serialize;

use consensus_bench_command::admit::single_job;
use consensus_bench_command::failure::Failure;
use consensus_bench_command::overrides::ClusterOverrides;
use consensus_bench_command::{Format, Source, chosen_scenarios, help, settings, store, values};

/// The duration of the run that counts each function's allocations, messages, flushes and signatures.
const CAUSES_DURATION: Duration = Duration::from_millis(300);
const MISSING_ARGUMENTS: &str = "name a scenario and a protocol: `cargo consensus-bench profile SCENARIO PROTOCOL`, or `profile diff BASE HEAD`";
/// The file name of the differential flame graph, in the folder of the second profile.
const DIFFERENCE_GRAPH_FILE: &str = "flamegraph-diff.svg";

/// The arguments of `profile`.
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Profile {
    #[command(subcommand)]
    command: Option<ProfileCommand>,
    /// The arguments that apply without a subcommand.
    #[command(flatten)]
    pub make: MakeProfile,
}

#[derive(Subcommand)]
enum ProfileCommand {
    /// Shows which kinds of work and which crates cost more or less per commit in the head than in the base
    #[command(after_help = "Example: cargo consensus-bench profile diff \
                            20261121T114500.123Z-profile latest")]
    Diff(ProfileDifference),
}

/// The arguments for recording a profile.
#[derive(Args)]
pub struct MakeProfile {
    /// Scenario or other benchmark, as NAME or NAME/PROTOCOL; `paths` stands for all workloads
    scenario: Option<String>,
    /// Protocol to profile
    pub protocol: Option<String>,
    #[command(flatten)]
    source: Source,
    /// Length of the profile: 500ms, 3s, 1m; extended while there are too few samples, up to five times plus a minute, and more on a busy machine
    #[arg(long, default_value = "3s", value_name = "TIME", value_parser = values::time_within("100ms", "10m"), help_heading = help::MEASUREMENT)]
    duration: Duration,
    /// Number of replicas
    #[arg(long, help_heading = help::OVERRIDES)]
    replicas: Option<usize>,
    /// Number of clients in the closed loop
    #[arg(long, help_heading = help::OVERRIDES)]
    clients: Option<usize>,
    /// Uses an open loop at this rate instead of a closed loop
    #[arg(long, value_name = "PER_S", value_parser = values::rate, conflicts_with = "clients", allow_negative_numbers = true, help_heading = help::OVERRIDES)]
    rate: Option<f64>,
    /// Percentage of requests that are reads
    #[arg(long, value_name = "PERCENT", value_parser = values::percent_up_to(100.0), help_heading = help::OVERRIDES)]
    reads: Option<f64>,
    /// Sets a tunable of the protocol, as NAME=VALUE; may be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", help_heading = help::SETTINGS)]
    settings: Vec<String>,
    /// Reads tunables from a file that `tune --output` wrote; `--set` overrides them
    #[arg(long = "settings", value_name = "TOML", help_heading = help::SETTINGS)]
    settings_file: Option<PathBuf>,
    /// Also runs all workloads of the protocol at three sizes, to find costs that grow
    #[arg(long, conflicts_with_all = ["rate", "allocations"], help_heading = help::MEASUREMENT)]
    growth: bool,
    /// Profiles memory allocations instead of CPU time; needs a build with the feature `dhat`
    #[arg(long, help_heading = help::MEASUREMENT)]
    allocations: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text, help_heading = help::OUTPUT)]
    format: Format,
}

#[derive(Args)]
struct ProfileDifference {
    /// A profile's folder, its run id, or `latest`
    #[arg(value_name = "BASE")]
    a: String,
    /// The profile to compare it with
    #[arg(value_name = "HEAD")]
    b: String,
    /// Output file of the differential flame graph; by default in the head's folder
    #[arg(long, value_name = "SVG")]
    output: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

impl Profile {
    /// Runs the command and returns its exit code. `scenarios_beside` returns the benchmarks that a preset or file lacks.
    pub fn run(
        &self,
        suite: &Suite,
        scenarios_beside: fn(&Scenarios) -> Vec<Scenario>,
    ) -> Result<u8, Failure> {
        match &self.command {
            Some(ProfileCommand::Diff(compared)) => compared.run(),
            None => self.make.run(suite, scenarios_beside),
        }
    }
}

impl MakeProfile {
    fn run(&self, suite: &Suite, scenarios_beside: fn(&Scenarios) -> Vec<Scenario>) -> Result<u8, Failure> {
        let jobs = self.jobs(suite, scenarios_beside)?;
        let loads: Vec<Option<LoadKind>> = jobs.iter().map(|job| self.load(job)).collect::<Result<_, _>>()?;
        if self.allocations && !HeapProfile::IS_BUILT {
            return Err(ProfileError::from(HeapProfileError::NotBuilt).into());
        }
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose the profile: {error}");
        }
        let steps = &Steps::estimated(self.steps(&jobs), Verbosity::Normal).announced("profile");
        match (&jobs[..], &loads[..]) {
            ([job], &[Some(load)]) if self.allocations => {
                in_new_run(|folder| self.profile_heap(job, load, steps, folder))?
            }
            ([job], &[Some(load)]) => in_new_run(|folder| self.profile_cpu(job, load, steps, folder))?,
            _ => self.profile_simulated(&jobs, steps)?,
        }
        Ok(if interrupt::requested() { interrupt::EXIT_INTERRUPTED } else { EXIT_OK })
    }

    /// Returns the job of the named benchmark, or for `paths` one for each workload that the protocol has.
    fn jobs(
        &self,
        suite: &Suite,
        scenarios_beside: fn(&Scenarios) -> Vec<Scenario>,
    ) -> Result<Vec<Job>, Failure> {
        let typed = self.scenario.as_deref().unwrap_or_default();
        let (name, Some(protocol)) =
            self.protocol.as_deref().map_or(split_row(typed), |protocol| (typed, Some(protocol)))
        else {
            return Err(Failure::usage(MISSING_ARGUMENTS));
        };
        let mut known = self.source.scenarios()?;
        if known.take(name).is_err() {
            if self.protocol.is_some() && split_row(name).1.is_some_and(|named| suite.get(named).is_ok()) {
                return Err(Failure::usage(format!(
                    "`{name}` already names a protocol: leave out `{protocol}`"
                )));
            }
            known.all.extend(scenarios_beside(&known));
        }
        let mut scenarios = chosen_scenarios(&known, &with_all_paths(&[name.into()], &known))?;
        if scenarios.len() > 1 {
            let registered = suite.get(protocol)?;
            let is_taken =
                |scenario: &Scenario| job_of(registered, scenario, Limits::default()).refusal().is_none();
            // If the protocol has no workload, the first one gives the reason.
            if scenarios.iter().any(is_taken) {
                scenarios.retain(is_taken);
            }
        }
        scenarios.into_iter().map(|scenario| self.job(suite, scenario, protocol)).collect()
    }

    fn job(&self, suite: &Suite, mut scenario: Scenario, protocol: &str) -> Result<Job, Failure> {
        if scenario.work == Work::Path && (self.replicas.is_some() || self.reads.is_some()) {
            return Err(Failure::usage(format!(
                "`{}` is a workload with a fixed cluster and load: leave out `--replicas` and `--reads`",
                scenario.name
            )));
        }
        ClusterOverrides { replicas: self.replicas, ..ClusterOverrides::default() }.apply(&mut scenario);
        scenario.read_percent = scenario.read_percent.map(|own| self.reads.unwrap_or(own));
        if !is_simulated(&job_of(suite.get(protocol)?, &scenario, Limits::default()))
            && let Some(reason) = single_load_refusal(&scenario.work, "a profile in real time")
        {
            return Err(Failure::usage(format!("{}: {reason}", scenario.name)));
        }
        let suite = settings::applied(
            suite,
            &[protocol.into()],
            self.settings_file.as_deref(),
            &settings::with_reads(&self.settings, self.reads)?,
        )?;
        for one in suite.all() {
            if let Some(remedy) = advice_if_out_of_process(one, scenario.placement.place) {
                let reason = "a profile samples this process only, and the replicas run in others";
                return Err(Failure::usage(format!("{}: {reason}: {remedy}", one.name)));
            }
            if let Some(replicas) = self.replicas {
                check_size(&one.protocol.descriptor(), replicas).map_err(SuiteError::from)?;
            }
        }
        single_job(&suite, with_sweep_size(scenario))
    }

    /// Returns the load to profile: by default a closed loop with the scenario's clients, or an open loop with
    /// `--rate`. Returns `None` for a simulated benchmark, which has its own load.
    fn load(&self, job: &Job) -> Result<Option<LoadKind>, Failure> {
        if !is_simulated(job) {
            return self.real_load(job).map(Some);
        }
        let flags = [
            ("rate", self.rate.is_some()),
            ("clients", self.clients.is_some()),
            ("allocations", self.allocations),
        ];
        match flags.iter().find(|(_, is_given)| *is_given) {
            Some((flag, _)) => Err(Failure::usage(format!(
                "`{}` runs in virtual time with its own load: leave out `--{flag}`",
                job.scenario.name
            ))),
            None => Ok(None),
        }
    }

    fn real_load(&self, job: &Job) -> Result<LoadKind, Failure> {
        if let Some(rate_per_s) = self.rate {
            return match rate_per_s {
                rate_per_s if (1.0..=1e7).contains(&rate_per_s) => Ok(LoadKind::Open { rate_per_s }),
                _ => Err(Failure::usage(format!("`--rate {rate_per_s}` is outside 1 to 10000000"))),
            };
        }
        if job.protocol.descriptor().order == Order::Set && !matches!(job.scenario.work, Work::FixedWork(_)) {
            return Err(Failure::usage(format!(
                "{} has no closed loop, because gossip does not guarantee delivery: give a `--rate`",
                job.name
            )));
        }
        let clients = self.clients.unwrap_or(job.scenario.clients);
        if (1..=100_000).contains(&clients) {
            Ok(LoadKind::Closed { clients })
        } else {
            Err(Failure::usage(format!("`--clients {clients}` is outside 1 to 100000")))
        }
    }

    /// Profiles benchmarks in virtual time, which share the duration. Of several, those that do too little are left out.
    fn profile_simulated(&self, jobs: &[Job], steps: &Steps) -> Result<(), Failure> {
        let growth = self.measure_growth(jobs, steps)?;
        let is_stopped =
            |job: &Job| growth.iter().any(|one| one.is_stopped && one.workload == job.scenario.name);
        let mut profiles = Vec::new();
        for job in jobs.iter().filter(|job| !is_stopped(job)).take_while(|_| !interrupt::requested()) {
            let line = steps.begin(&profile_step(job));
            let taken = profile_benchmark(job, self.duration / jobs.len() as u32, &store().home);
            drop(line);
            let taken = taken?;
            if jobs.len() > 1 && taken.attribution.sampling.samples < FEWEST_SAMPLES {
                note!("{}: it does too little work for a profile", taken.attribution.name());
                continue;
            }
            let files = in_new_run(|folder| Ok(taken.write(folder)?))?;
            profiles.push((taken, files));
        }
        self.print(profiles, &growth)
    }

    fn profile_cpu(
        &self,
        job: &Job,
        load: LoadKind,
        steps: &Steps,
        run_folder: &Path,
    ) -> Result<(), Failure> {
        let line = steps.begin(&profile_step(job));
        let taken = take_profile(job, load.into(), self.duration, run_folder).and_then(|taken| {
            line.set_message("per-function costs, and the effect of saving CPU time");
            let more = self.measure_causes_and_sensitivity(
                job,
                load,
                taken.attribution.cpu_ns_per_commit,
                run_folder,
            )?;
            Ok((taken, more))
        });
        drop(line);
        let (mut taken, (seen, commits, sensitivity)) = taken?;
        taken.places = taken.places.with_causes(&seen, &taken.authors, commits);
        taken.places.sensitivity = sensitivity;
        let growth = self.measure_growth(std::slice::from_ref(job), steps)?;
        for one in growth.iter().take_while(|_| !interrupt::requested()) {
            taken.places.add_growth(one, &protocol_of(job));
        }
        let files = taken.write(run_folder)?;
        self.print(vec![(taken, files)], &growth)
    }

    /// Measures and stores the growth of workloads.
    fn measure_growth(&self, jobs: &[Job], steps: &Steps) -> Result<Vec<Growth>, Failure> {
        let mut all = Vec::new();
        for path in self.growing_paths(jobs) {
            let _line = steps.begin(&growth_step(path));
            all.extend(growing::measure(path, &protocol_of(&jobs[0]))?);
        }
        if !all.is_empty() {
            growing::write(&store().create_run("growth")?.path, &all)?;
        } else if self.growth && !interrupt::requested() {
            note!("`--growth` has no effect, because {} has no workloads in virtual time", jobs[0].name);
        }
        Ok(all)
    }

    /// Measures the events that each function causes, the number of commits in that run, and the sensitivity to CPU
    /// savings. Each measurement uses its own cluster, so that it does not affect the samples.
    fn measure_causes_and_sensitivity(
        &self,
        job: &Job,
        load: LoadKind,
        cpu_ns_per_commit: Option<ValueWithInterval>,
        run_folder: &Path,
    ) -> Result<(Vec<SeenCauses>, u64, Option<Sensitivity>), ProfileError> {
        // In a closed loop of gossip, each of the many short rounds may wait for a timeout.
        let may_stall =
            job.protocol.descriptor().order == Order::Set && matches!(load, LoadKind::Closed { .. });
        if may_stall || interrupt::requested() {
            return Ok((Vec::new(), 0, None));
        }
        let start = || Ok(Causes::start());
        let stop = |causes: Option<Causes>| Ok(causes.map(Causes::stop).unwrap_or_default());
        let (counted, seen) = run_load(job, load.into(), CAUSES_DURATION, run_folder, start, stop)?;
        let sensitivity = match (load, cpu_ns_per_commit) {
            (LoadKind::Closed { clients }, Some(cpu)) => {
                Sensitivity::measure(job, clients, cpu.value, run_folder)?
            }
            _ => None,
        };
        Ok((seen, counted.commits, sensitivity))
    }

    fn print(&self, profiles: Vec<(TakenProfile, ProfileFiles)>, growth: &[Growth]) -> Result<(), Failure> {
        #[derive(Serialize)]
        struct JsonOutput<'a> {
            #[serde(flatten)]
            attribution: &'a Attribution,
            places: &'a FunctionCosts,
            owners: &'a Owners,
        }
        let (profiles, files): (Vec<_>, Vec<_>) = profiles
            .into_iter()
            .map(|(taken, files)| ((taken, ProfiledBuild::read(&files.folder).owners), files))
            .unzip();
        if self.format == Format::Json {
            for (TakenProfile { attribution, places, .. }, owners) in &profiles {
                say!("{}", serde_json::to_string_pretty(&JsonOutput { attribution, places, owners })?);
            }
            return Ok(());
        }
        if let [(taken, _)] = &profiles[..] {
            say!("{}\n", profile_text(&taken.attribution, &taken.places));
        }
        say!("{}\n", owners_text(&profiles));
        if !growth.is_empty() {
            say!("{}\n", growing::text(growth));
        }
        say!("{}", with_own_command("hotspots, ranked: `cargo consensus-bench recommend`"));
        if let [files] = &files[..] {
            say!("flame graph: {}", files.flame_graph().display());
            if let Some(graph) = Some(files.folder.join(LIBRARY_GRAPH_FILE)).filter(|graph| graph.exists()) {
                say!("the library alone: {}", graph.display());
            }
            say!("profile: {} with {PLACES_FILE}, {}", files.folder.display(), ProfileFiles::names());
            return Ok(());
        }
        for ((taken, _), files) in profiles.iter().zip(&files) {
            say!("{}: {}", taken.attribution.name(), files.flame_graph().display());
        }
        Ok(())
    }

    fn profile_heap(
        &self,
        job: &Job,
        load: LoadKind,
        steps: &Steps,
        run_folder: &Path,
    ) -> Result<(), Failure> {
        let line = steps.begin(&profile_step(job));
        let time = self.duration;
        let folder = run_folder.join(PROFILE_FOLDER);
        std::fs::create_dir(&folder)
            .map_err(|source| ProfileError::Folder { path: folder.clone(), source })?;
        let start = {
            let folder = folder.clone();
            move || Ok(HeapProfile::start(&folder)?)
        };
        let (record, heap) = run_load(job, load.into(), time, run_folder, start, |heap| Ok(heap.stop()?))?;
        let sites =
            AllocationSites::of(&heap, ProfiledWorkload::of(job, load.into(), &record), record.commits);
        let path = sites.write(&folder)?;
        drop(line);
        if self.format == Format::Json {
            say!("{}", serde_json::to_string_pretty(&sites)?);
            return Ok(());
        }
        say!("{}\n", allocations_text(&sites));
        say!("allocations: {}, and {} for dhat's viewer", path.display(), heap.path.display());
        Ok(())
    }
}

/// Calls `write` with the folder of a new run, which is removed again if `write` fails without any output.
pub fn in_new_run<T>(write: impl FnOnce(&Path) -> Result<T, Failure>) -> Result<T, Failure> {
    let folder = store().create_run("profile")?.path;
    write(&folder).inspect_err(|_| {
        // `remove_dir` fails on a folder that is not empty.
        std::fs::remove_dir(folder.join(PROFILE_FOLDER)).ok();
        std::fs::remove_dir(&folder).ok();
    })
}

/// Returns advice on how to profile a protocol whose replicas run in other processes, or `None` if they run in this
/// one.
pub fn advice_if_out_of_process(protocol: &Registration, place_of_file: Option<Place>) -> Option<String> {
    if is_server(&*protocol.protocol) {
        return Some("use the server's own profiler, or `perf record -p`, during a `run`".into());
    }
    if protocol.protocol.is_program() {
        return Some("use a profiler of the program's language, or `perf record -p`, during a `run`".into());
    }
    if let Some(place) = protocol.place {
        let here = protocol.name.replace(&place.name_of(""), "");
        return Some(format!("profile `{here}`, which runs the same code in this process"));
    }
    place_of_file.map(|_| "remove `place` from the file to run the same code in this process".into())
}

impl ProfileDifference {
    fn run(&self) -> Result<u8, Failure> {
        let store = store();
        let before = ProfileFiles::find(&self.a, &store)?;
        let after = ProfileFiles::find(&self.b, &store)?;
        let compared = difference(&before.attribution()?, &after.attribution()?);
        let graph = self.output.clone().unwrap_or_else(|| after.folder.join(DIFFERENCE_GRAPH_FILE));
        let drawn = after.draw_difference(&before, compared.measured)?;
        write_atomically(&graph, &drawn)?;
        if self.format == Format::Json {
            say!("{}", serde_json::to_string_pretty(&compared)?);
        } else {
            say!("{}\n", difference_text(&compared));
            say!("flame graph: {}", graph.display());
        }
        Ok(EXIT_OK)
    }
}
