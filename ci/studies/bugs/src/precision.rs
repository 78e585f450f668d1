//! Counts the gate's wrong blocks beside its catches: on harmless changes, slow-downs, performance bugs and their
//! repairs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use std::{fmt, fs};

use anyhow::{Result, ensure};

use crate::change::{Change, Kind};
use crate::programs::Builder;
use crate::report::{Finding, Report};
use crate::run_checked;

const DEFAULT_TIERS: &str = "exact,instructions,paired";
const REPORTS: &str = "reports";

/// Two measured programs, and the program that judges them.
pub struct Pair {
    pub judge: PathBuf,
    pub base: PathBuf,
    pub head: PathBuf,
}

/// Prints a line for each change and repair, and then the rates. Returns whether the gate made no mistake. A missed bug
/// is none, because some bugs cost less than the tolerance.
pub fn judge_all(builder: &mut Builder, work: &Path, changes: &[Change]) -> bool {
    let mut rates = Rates::default();
    for change in changes {
        let outcome = judge_change(builder, work, change, &mut rates);
        rates.not_judged.add(outcome.is_err());
        if let Err(error) = outcome {
            println!("{}: NOT JUDGED: {error:#}", change.name);
        }
    }
    println!("\nharmless changes blocked: {}", rates.harmless_blocked);
    println!("slow-downs caught: {}", rates.slow_downs_caught);
    println!("performance bugs caught: {}", rates.bugs_caught);
    println!("repairs called worse: {}", rates.repairs_worse);
    println!("repairs blocked, mixed ones included: {}", rates.repairs_blocked);
    println!("changes not judged: {}", rates.not_judged);
    println!("reports: {}", work.join(REPORTS).display());
    rates.harmless_blocked.count + rates.repairs_worse.count + rates.not_judged.count == 0
        && rates.slow_downs_caught.count == rates.slow_downs_caught.of
}

/// Prints the report on two programs, and returns whether the gate passes them.
pub fn judge_one(pair: &Pair, work: &Path) -> Result<bool> {
    let stem = work.join(REPORTS).join("pair");
    let judgement = pair.judge(&tiers(), &stem)?;
    print!("{}", fs::read_to_string(stem.with_extension("txt"))?);
    Ok(judgement.report.passes())
}

fn tiers() -> String {
    std::env::var("TIERS").unwrap_or_else(|_| DEFAULT_TIERS.into())
}

fn judge_change(builder: &mut Builder, work: &Path, change: &Change, rates: &mut Rates) -> Result<()> {
    let pair = Pair {
        judge: builder.judge(&change.protocol)?,
        base: builder.unchanged(&change.protocol)?,
        head: builder.changed(change)?,
    };
    let name = &change.name;
    let folder = work.join(REPORTS).join(name);
    let tiers = tiers();
    if change.kind == Kind::Harmless {
        let judgement = pair.judge(&tiers, &folder.join(&tiers))?;
        println!("{name}: {}", judgement.describe_pass(change));
        rates.harmless_blocked.add(!judgement.report.passes());
        return Ok(());
    }

    let mut tried = Vec::new();
    let mut judgements = Vec::new();
    let mut is_caught = false;
    for tier in tiers.split(',') {
        let judgement = pair.judge(tier, &folder.join(tier))?;
        is_caught = judgement.report.catches(change);
        tried.push(tier);
        judgements.push(judgement);
        if is_caught {
            break;
        }
    }
    let seconds: f64 = judgements.iter().map(|one| one.seconds).sum();
    // The tier that catches the change speaks for it; failing that, the first that blocks it, or else the first.
    if let Some(one) = judgements.iter().min_by_key(|one| (!one.report.catches(change), one.report.passes()))
    {
        println!("{name}: {}, {}, {seconds:.0} s", one.summary, one.report.describe_catch(change));
    }
    if change.kind == Kind::SlowDown {
        rates.slow_downs_caught.add(is_caught);
        return Ok(());
    }
    rates.bugs_caught.add(is_caught);

    let tried = tried.join(",");
    let swapped = Pair { base: pair.head, head: pair.base, ..pair };
    let repair = swapped.judge(&tried, &folder.join(format!("repair-{tried}")))?;
    println!("{name}, repaired: {}", repair.describe_pass(change));
    rates.repairs_worse.add(repair.summary == "worse");
    rates.repairs_blocked.add(!repair.report.passes());
    Ok(())
}

impl Pair {
    /// Runs the tiers, and keeps the report in files that are named `stem` with an extension.
    fn judge(&self, tiers: &str, stem: &Path) -> Result<Judgement> {
        fs::create_dir_all(stem.parent().unwrap_or(stem))?;
        let began = Instant::now();
        let summary =
            run_checked(Command::new(&self.judge).args([&self.base, &self.head]).arg(tiers).arg(stem))?;
        let report = Report::read(&stem.with_extension("json"))?;
        let has_verdict = report.passes() || report.largest(Finding::blocks).is_some();
        ensure!(has_verdict, "{}; see {}.txt", report.verdict, stem.display());
        Ok(Judgement { summary: summary.trim().into(), report, seconds: began.elapsed().as_secs_f64() })
    }
}

struct Judgement {
    /// The word for the costs: better, worse, mixed or no relevant change.
    summary: String,
    report: Report,
    seconds: f64,
}

impl Judgement {
    /// Describes the judgement of something that should pass: a harmless change, or the repair of a bug.
    fn describe_pass(&self, change: &Change) -> String {
        let mut parts = vec![self.summary.clone()];
        parts.extend(self.report.largest(|finding| finding.undoes(change)));
        parts.extend(self.report.largest(Finding::blocks).map(|finding| format!("BLOCKED by {finding}")));
        if self.report.verdict == "inconclusive" {
            parts.push("inconclusive".into());
        }
        format!("{}, {:.0} s", parts.join(", "), self.seconds)
    }
}

#[derive(Default)]
struct Rates {
    harmless_blocked: Rate,
    slow_downs_caught: Rate,
    bugs_caught: Rate,
    repairs_worse: Rate,
    repairs_blocked: Rate,
    not_judged: Rate,
}

#[derive(Default)]
struct Rate {
    count: usize,
    of: usize,
}

impl Rate {
    fn add(&mut self, counts: bool) {
        self.count += usize::from(counts);
        self.of += 1;
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.count, self.of)
    }
}
