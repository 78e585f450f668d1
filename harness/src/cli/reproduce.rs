//! `consensus-bench reproduce`: reruns a receipt and reports which of its numbers are reproduced.

mod findings;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_data::escape::{printable, quoted};
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::topology;
use consensus_bench_exchange::receipt::{NumberVerdict, Receipt, ReceiptRow};
use consensus_bench_load::interrupt;
use consensus_bench_model::calibration::check_costs;
use consensus_bench_owned::Temporary;
use consensus_bench_process::exit::{EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION};
use consensus_bench_process::output::{note, say};
use consensus_bench_run::admission::{Admission, jobs_of};
use consensus_bench_run::job::Limits;
use consensus_bench_run::job::{Job, name_variants};
use consensus_bench_run::suite::Suite;
use consensus_bench_store::lock_file_of;

use super::admit::{admit, memory_words, time_of};
use super::failure::Failure;
use super::lists::Trimmed;
use super::values;
use crate::session::{Session, SessionOptions};

/// The only programs that an error message may recommend for a receipt. The command in a receipt is untrusted text, so
/// it is never recommended as it is.
const KNOWN_PROGRAMS: [&str; 3] = ["consensus-bench", "consensus-bench-extra", "consensus-bench-servers"];

#[derive(Args)]
pub(super) struct Reproduce {
    /// A file written by `receipt`
    file: PathBuf,
    /// Protocols to run, by name; by default all in the receipt
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub(super) protocol: Vec<String>,
    /// Refuses a receipt that takes longer than this, as in 30m or 3d
    #[arg(long, value_name = "TIME", default_value = "2h", value_parser = values::time)]
    budget: Duration,
    /// Prints every number, not only ratios, verdicts and mismatches
    #[arg(long, short)]
    verbose: bool,
}

impl Reproduce {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let mut claimed = self.read_receipt()?;
        let folder = Temporary::folder()
            .map_err(|error| Failure::tool(format!("can't create a temporary folder: {error}")))?;
        let jobs = claimed.rows.iter().map(|row| self.rebuild_job(&claimed, row, suite, folder.path()));
        let mut jobs: Vec<Job> = jobs.collect::<Result<_, _>>()?;
        name_variants(&mut jobs);
        let admission = self.admit(jobs)?;
        check_costs(&admission.admitted.iter().map(|(_, job)| job.clone()).collect::<Vec<_>>())?;
        // Older receipts have rows for jobs that did not run.
        let is_admitted = |row: &ReceiptRow| admission.admitted.iter().any(|(id, _)| *id == row.id());
        claimed.rows.retain(|row| row.safety.submitted > 0 || is_admitted(row));
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        let mut session = Session::start("reproduce", SessionOptions::default())?;
        session.announce_jobs(&admission.admitted, &memory_words(&admission));
        session.run_admitted(&admission);
        let mut found = Receipt::of(session.current_run());
        let ended = session.finish();
        if interrupt::requested() {
            return Ok(ended);
        }
        found.lock_file = found.manifest.commit.as_deref().and_then(lock_file_of);
        let comparison = claimed.compare(&found);
        findings::print(&comparison, self.verbose);
        claimed.differences(&found).iter().for_each(|line| say!("{}", printable(line)));
        let (verdict, code) = match comparison.finding() {
            NumberVerdict::Agrees => ("reproduced: all counts, ratios and verdicts agree".into(), EXIT_OK),
            NumberVerdict::Undecided(why) => (format!("undecided: {why}"), EXIT_INCONCLUSIVE),
            _ => ("not reproduced: counts, ratios, verdicts or safety differ".into(), EXIT_REGRESSION),
        };
        say!("{verdict}");
        Ok(if ended == EXIT_OK { code } else { ended })
    }

    /// Refuses a receipt that does not fit this machine or the budget.
    fn admit(&self, jobs: Vec<Job>) -> Result<Admission, Failure> {
        let admission = admit(jobs)?;
        if admission.exceeds_machine {
            return Err(self.refusal(&admission.refusals().join("; ")));
        }
        if time_of(&admission) > self.budget {
            let needs = values::typed_time(time_of(&admission));
            let budget = values::typed_time(self.budget);
            return Err(self.refusal(&format!(
                "this takes at least {needs}, and `--budget` is {budget}: raise the budget, or select rows with --protocol"
            )));
        }
        Ok(admission)
    }

    /// Reads the receipt, and keeps only the rows of the requested protocols.
    fn read_receipt(&self) -> Result<Receipt, Failure> {
        let mut receipt = Receipt::read(&self.file).map_err(|error| Failure::usage(error.to_string()))?;
        // Error messages quote these names unescaped, so they are validated first.
        let is_name = |name: &str| {
            name.len() <= 100 && name.chars().all(|c| c.is_alphanumeric() || "-_.:@+".contains(c))
        };
        let odd_name = receipt
            .rows
            .iter()
            .flat_map(|row| row.settings.keys().chain([&row.protocol]))
            .find(|name| !is_name(name));
        if let Some(name) = odd_name {
            return Err(self.refusal(&format!(
                "{} is not a valid protocol or setting name; ask for the original",
                quoted(name)
            )));
        }
        let known: std::collections::BTreeSet<&str> =
            receipt.rows.iter().map(|row| row.protocol.as_str()).collect();
        if let Some(name) = self.protocol.iter().find(|name| !known.contains(name.as_str())) {
            return Err(
                self.refusal(&format!("no protocol `{name}`; it has {}", Vec::from_iter(known).join(", ")))
            );
        }
        if known.is_empty() {
            return Err(self.refusal("it has no results; ask for the original"));
        }
        if !self.protocol.is_empty() {
            receipt.keep(&self.protocol);
        }
        Ok(receipt)
    }

    /// Rebuilds the job of a row. A receipt is untrusted, so it may neither run a command nor name a file on this
    /// machine.
    fn rebuild_job(
        &self,
        receipt: &Receipt,
        row: &ReceiptRow,
        suite: &Suite,
        folder: &Path,
    ) -> Result<Job, Failure> {
        if !row.scenario.hooks.is_empty() {
            return Err(self.refusal("it has hooks, which `receipt` never writes; ask for the original"));
        }
        let mut scenario = row.scenario.clone();
        if row.work.as_ref().is_some_and(|stored| !stored.restore(&mut scenario)) {
            return Err(self.refusal("a row's plan contradicts its scenario; ask for the original"));
        }
        for name in
            scenario.work.topologies_mut().into_iter().filter(|name| topology::built_in(name).is_err())
        {
            let kept = receipt.manifest.topologies.iter().enumerate().find(|(_, (known, _))| *known == name);
            let kept = kept.and_then(|(index, (_, topology))| Some((index, toml::to_string(topology).ok()?)));
            let (index, text) = kept.ok_or_else(|| {
                self.refusal(&format!("it lacks the topology {}; ask for a new receipt", quoted(name)))
            })?;
            let path = folder.join(format!("{index}.toml"));
            write_atomically(&path, text.as_bytes())?;
            *name = path.display().to_string();
        }
        scenario.check(&self.file.display().to_string())?;
        let one = suite.select(std::slice::from_ref(&row.protocol)).map_err(|error| {
            let made_by = receipt.manifest.command.first().and_then(|command| Path::new(command).file_name());
            let suite = match KNOWN_PROGRAMS.iter().find(|program| made_by.is_some_and(|name| name == **program)) {
                Some(program) => format!("`{program}`, which made it"),
                None => "the suite that has this protocol".into(),
            };
            self.refusal(&format!(
                "{error}. Reproduce it with {suite}, or use --protocol to choose other rows or to name a manifest"
            ))
        })?;
        let mut job = jobs_of(&one.with_settings(&row.settings)?, &[scenario], Limits::default())?.remove(0);
        job.settings = row.settings.clone();
        Ok(job)
    }

    fn refusal(&self, why: &str) -> Failure {
        Failure::usage(printable(&format!("{}: {why}", self.file.display())))
    }
}
