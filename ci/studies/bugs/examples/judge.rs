//! Judges two built programs under the default policy. It writes the report to `STEM.json`, `STEM.md` and `STEM.txt`,
//! and prints the summary of costs.
//!
//! It is apart from the measured programs, so that they need not be linked again after a change of the gate.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::Suite;
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{Finding, Tier};
use consensus_bench_gate::command::output;
use consensus_bench_gate::command::output::OutputFormat;
use consensus_bench_gate::{GateOptions, Programs, judge_built};

/// Without it, the gate would say that the measured programs count no allocations.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const FORMATS: [(OutputFormat, &str); 3] =
    [(OutputFormat::Json, "json"), (OutputFormat::Markdown, "md"), (OutputFormat::Text, "txt")];

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, base, head, tiers, stem] = &arguments[..] else { bail!("usage: judge BASE HEAD TIER,… STEM") };
    let suite = Suite::of(consensus_bench_protocols::all())?;
    let options = GateOptions {
        tiers: tiers.split(',').map(tier_named).collect::<Result<_>>()?,
        tiers_named: true,
        protocols: suite.all().iter().map(|one| one.name.clone()).collect(),
        base: None,
        counts_of_base: true,
        policy: Policy::shipped()?,
        policy_path: PathBuf::from("ci/policy.toml"),
        reproduce: arguments.join(" "),
    };
    let mut store = consensus_bench_command::store();
    // What the repository has recorded or accepted says nothing about these programs.
    store.committed = None;
    let programs = Programs { base: base.into(), head: head.into() };
    let report = judge_built(&suite, &store, &options, &programs, |line| eprintln!("{line}"))?;
    for (format, extension) in FORMATS {
        output::write(&report, format, Path::new(&format!("{stem}.{extension}")))?;
    }
    let has_gain = report.findings().any(Finding::is_gain);
    let summary = match (report.findings().any(Finding::is_loss), has_gain) {
        (true, true) => "mixed",
        (true, false) => "worse",
        (false, true) => "better",
        (false, false) => "no relevant change",
    };
    println!("{summary}");
    Ok(())
}

fn tier_named(name: &str) -> Result<Tier> {
    Tier::ALL.into_iter().find(|tier| tier.name() == name).with_context(|| format!("no tier `{name}`"))
}
