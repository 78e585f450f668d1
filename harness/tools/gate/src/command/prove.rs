//! `consensus-bench prove`: reports whether a change is faster and keeps its guarantees, with the evidence.

use std::path::PathBuf;

use crate::PROOF_STEPS;
use crate::prove::ProofJson;
use crate::{Patch, ProveOptions, SCHEDULES, prove};
use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_compare::verdict::Objection;
use consensus_bench_data::files::write_atomically;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Steps;
use consensus_bench_process::exit::record_violation;
use consensus_bench_process::named_manifests;
use consensus_bench_process::output::{note, report_error, say};
use consensus_bench_run::suite::Suite;

use super::output::{OutputFile, OutputFormat, clear_files, prepare_home, render};
use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::store;
use consensus_bench_compare::policy::workspace_policy;

/// The arguments of `prove`.
#[derive(Args)]
pub struct Prove {
    /// Protocol that the change should make faster
    #[arg(long, value_parser = Trimmed(StringValueParser::new()))]
    pub protocol: String,
    /// Git revision to compare with; by default the merge base of HEAD and its base branch
    #[arg(long, value_name = "COMMIT")]
    base: Option<String>,
    /// Compares HEAD with and without a patched library, as CRATE=PATH; may be repeated
    #[arg(long, value_name = "CRATE=PATH", conflicts_with = "base")]
    patch: Vec<Patch>,
    /// Number of fault schedules of each kind: plain, varied, wide, and Byzantine if the protocol tolerates that
    #[arg(long, default_value_t = SCHEDULES, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Policy file that defines what is built, the benchmarks and their tolerances; by default `ci/policy.toml` of the workspace
    #[arg(long, value_name = "TOML")]
    policy: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    format: OutputFormat,
    /// Additional files, as FORMAT=PATH; may be repeated
    #[arg(long, value_name = "FORMAT=PATH")]
    write: Vec<OutputFile>,
}

impl Prove {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        if !named_manifests::all().is_empty() {
            return Err(Failure::usage(
                "`prove` needs a Rust adapter with its tests; for a manifest use `conformance`, `explore` and `gate --base`",
            ));
        }
        clear_files(&self.write)?;
        let store = store();
        let (policy, policy_path) = workspace_policy(&store, self.policy.as_deref())?;
        let options = ProveOptions {
            protocol: self.protocol.clone(),
            base: self.base.clone(),
            patches: self.patch.clone(),
            schedules: self.seeds,
            policy,
            policy_path,
        };
        prepare_home(&store.home)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will leave worktrees behind: {error}");
        }
        let line = Steps::counted(PROOF_STEPS).sparse().announced_if_long("prove").begin("");
        let proof = prove(suite, &store, &options, |what| line.advance_to(what));
        drop(line);
        let proof = proof?;
        if proof.report.has(Objection::Violation) {
            record_violation();
        }
        let text = |format| match format {
            OutputFormat::Json => Ok(serde_json::to_string_pretty(&ProofJson::from(&proof))? + "\n"),
            format => render(&proof.report, format),
        };
        for output in &self.write {
            let written =
                text(output.format).and_then(|text| Ok(write_atomically(&output.path, text.as_bytes())?));
            written.unwrap_or_else(report_error);
        }
        say!("{}", text(self.format).map_err(|error| Failure::tool(error.to_string()))?.trim_end());
        Ok(proof.report.decision().exit_code)
    }
}
