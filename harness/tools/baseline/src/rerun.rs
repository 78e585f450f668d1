//! Measures both sides of all rows again, interleaved, and adds the results to the answer.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use consensus_bench_compare::answer::{Answer, AnswerCell};
use consensus_bench_compare::{RanRow, Verdict};
use consensus_bench_data::quantity::counted;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_gate::policy::{Policy, sampling_plan, time_of, with_policy_tolerance};
use consensus_bench_load::load_kind::{self, LoadKind};
use consensus_bench_paired::{
    BlockQuantity, ComparisonError, ComparisonLoad, PairedComparison, PairedResult, SamplingPlan, SideSetup,
    run_comparisons,
};
use consensus_bench_profile::find_causes;
use consensus_bench_run::place::are_servers;
use consensus_bench_run::workloads::Workload;
use consensus_bench_store::ProgramError;

use super::programs::PreparedPrograms;
use super::questions::Question;
use super::subjects::RerunRow;
use super::workloads::{LineWorkloads, add_to_answer};
use super::{RerunOptions, RuleOverrides, curves, verdicts};

/// The most cells whose causes are profiled.
const MAX_PROFILED: usize = 6;
/// The share of the time limit that is kept for profiles and curves.
const AFTERWARDS_SHARE: f64 = 0.1;
const UNREPORTED_NOTE: &str =
    "One program does not report some metrics. If it is an older version, save the baseline again.";

/// All paired comparisons of a run with its baseline.
pub(super) struct Rerun<'a> {
    options: &'a RerunOptions<'a>,
    policy: &'a Policy,
    programs: PreparedPrograms<'a>,
    comparisons: Vec<PairedComparison>,
    /// The index of each comparison, by its debug text. Rows that differ only in aspects that blocks omit share one
    /// comparison.
    comparison_indices: BTreeMap<String, usize>,
    asked: Vec<(RerunRow<'a>, Vec<IndexedQuestion>)>,
    workloads: Vec<LineWorkloads>,
    /// The cells of lines whose workloads need not run, because both sides are the same program.
    unchanged: Vec<AnswerCell>,
}

/// A question with the index of its comparison, or `None` if both sides are the same program.
type IndexedQuestion = (Question, Option<usize>);

impl<'a> Rerun<'a> {
    pub(super) fn new(options: &'a RerunOptions<'a>, policy: &'a Policy) -> Self {
        let (programs, comparison_indices) = (PreparedPrograms::new(options.store), BTreeMap::new());
        Rerun {
            options,
            policy,
            programs,
            comparisons: Vec::new(),
            comparison_indices,
            asked: Vec::new(),
            workloads: Vec::new(),
            unchanged: Vec::new(),
        }
    }

    /// Adds a row, or returns the reason why it can't be run.
    pub(super) fn add(&mut self, mut subject: RerunRow<'a>) -> Result<(), RanRow> {
        let not_run = |why: String, lost_program| RanRow {
            name: subject.name.clone(),
            metrics: Vec::new(),
            why_not: Some(why),
            lost_program,
        };
        let lost = |side: &str, error: &ProgramError| {
            not_run(format!("{side}: {error}"), error.is_of_a_kept_program())
        };
        let questions =
            subject.questions.as_mut().map(std::mem::take).map_err(|why| not_run((*why).into(), false))?;
        if questions.is_empty() {
            return Ok(());
        }
        let sides = subject.sides.as_ref().map_err(|(side, error)| lost(side, error))?;
        let mut asked = Vec::new();
        for mut question in questions {
            let index = self.add_comparison(&mut question, sides).map_err(|error| lost("both", &error))?;
            asked.push((question, index));
        }
        self.asked.push((subject, asked));
        Ok(())
    }

    /// Surveys the workloads of a line. A program that can't be prepared is reported with the line's other rows.
    pub(super) fn add_workloads(&mut self, line: &str, sides: &[SideSetup; 2], workloads: &[Workload]) {
        if (self.options.known)(&sides[0].protocol).is_some_and(|known| are_servers(&known)) {
            return;
        }
        let Ok((sides, is_same)) = self.prepare(sides) else { return };
        if is_same {
            return self.unchanged.extend(LineWorkloads::same_program(line, workloads));
        }
        let Ok(copy) = self.programs.copy_of(&sides[0].program) else { return };
        let rules = (self.policy, self.options.overrides);
        self.workloads.push(LineWorkloads::survey(
            line,
            (sides, &copy),
            workloads,
            rules,
            &mut self.comparisons,
        ));
    }

    /// Returns the lines whose workloads were judged under the seeds of both sides.
    pub(super) fn lines_with_seeds(&self) -> Vec<String> {
        self.workloads.iter().filter(|one| one.has_seeds()).map(|one| one.line.clone()).collect()
    }

    /// Returns the sides with programs that are ready to run, and whether they are the same.
    fn prepare(&mut self, [base, head]: &[SideSetup; 2]) -> Result<([SideSetup; 2], bool), ProgramError> {
        let mut ready = |one: &SideSetup| {
            Ok::<_, ProgramError>(SideSetup { program: self.programs.prepare(&one.program)?, ..one.clone() })
        };
        let (base, head) = (ready(base)?, ready(head)?);
        let is_same =
            base.settings == head.settings && self.programs.are_identical(&base.program, &head.program);
        Ok(([base, head], is_same))
    }

    fn add_comparison(
        &mut self,
        question: &mut Question,
        sides: &[SideSetup; 2],
    ) -> Result<Option<usize>, ProgramError> {
        let ([base, head], is_same) = self.prepare(sides)?;
        let are_servers = (self.options.known)(&base.protocol).is_some_and(|known| are_servers(&known));
        // A server is not part of the program, so it may differ even if the programs are the same.
        if is_same && !are_servers && self.options.planted.is_none() {
            return Ok(None);
        }
        if let (ComparisonLoad::Saturated(clients), true) = (question.load, are_servers) {
            question.load = ComparisonLoad::Timed(LoadKind::Closed { clients });
        }
        for asked in &mut question.asked {
            asked.quantity = self.options.overrides.quantity(asked.quantity, self.policy, &base.protocol);
        }
        let found = PairedComparison {
            name: base.protocol.clone(),
            cluster: question.cluster.clone(),
            load: question.load,
            quantities: question.asked.iter().map(|asked| asked.quantity).collect(),
            copy: self.programs.copy_of(&base.program)?,
            base,
            head,
        };
        Ok(Some(*self.comparison_indices.entry(format!("{found:?}")).or_insert_with(|| {
            self.comparisons.push(found);
            self.comparisons.len() - 1
        })))
    }

    /// Runs all comparisons, and profiles the causes of regressions.
    pub(super) fn run(
        mut self,
        answer: &mut Answer,
        with_curves: bool,
        say: impl Fn(&str),
        progress: impl Fn(&str),
    ) {
        let is_server = |name: &str| (self.options.known)(name).is_some_and(|known| are_servers(&known));
        let mut plan = (self.options.overrides.plan(self.policy))
            .fit_to_budget(self.options.budget, &self.comparisons)
            .adapted_to_servers(&mut self.comparisons, is_server);
        plan.injected_slowdown = self.options.planted.unwrap_or_default();
        let (started, limit) = (Instant::now(), plan.time_limit(time_of(self.policy), &self.comparisons));
        if !self.comparisons.is_empty() {
            let count = counted(self.comparisons.len(), "load");
            let [time, limit] = [plan.estimated_duration(&self.comparisons), limit].map(format_time);
            say(&format!(
                "running both programs on {count}: about {time} on an idle machine if nothing has changed, and at most {limit}"
            ));
        }
        let for_verdicts = plan.clone().ending_at(started + limit.mul_f64(1.0 - AFTERWARDS_SHARE));
        let (results, plan) =
            (run_comparisons(&self.comparisons, &for_verdicts, &progress), plan.ending_at(started + limit));
        let mut profiled = Vec::new();
        for (subject, questions) in &self.asked {
            let mut ran = RanRow {
                name: subject.name.clone(),
                metrics: Vec::new(),
                why_not: None,
                lost_program: false,
            };
            for (position, (question, index)) in questions.iter().enumerate() {
                let first = answer.cells.len();
                let compared = index.map(|index| (&self.comparisons[index], &results[index]));
                add_cells(answer, &mut ran, &subject.line, question, compared);
                let Some((spec, result)) = compared.filter(|_| !plan.is_over()) else { continue };
                for (cell, asked) in answer.cells[first..].iter_mut().zip(&question.asked) {
                    // One CPU profile per protocol is enough.
                    let cause = (&spec.name, asked.quantity.metric);
                    let is_profiled = BlockQuantity::LIFE_QUANTITIES.contains(&asked.quantity)
                        || asked.quantity.metric == BlockQuantity::CPU.metric;
                    if cell.verdict == Verdict::Worse
                        && is_profiled
                        && !profiled.contains(&cause)
                        && profiled.len() < MAX_PROFILED
                    {
                        progress(&format!("profiles of {}", spec.name));
                        let named =
                            subject.sides.as_ref().map_or(&spec.head.program, |[_, head]| &head.program);
                        cell.causes = find_causes(spec, &asked.quantity, result, named);
                        profiled.push(cause);
                    }
                }
                // The other questions of a row are variants of its cluster.
                if let Some(highest) = subject.top_of_curve_per_s().filter(|_| with_curves && position == 0) {
                    answer.curves.push(curves::measure_curve(spec, highest, &plan, &progress));
                }
            }
            answer.judged.enter(ran);
        }
        answer.cells.append(&mut self.unchanged);
        add_to_answer(answer, &self.workloads, (&self.comparisons, &results), |line| {
            progress(&format!("profiles of {line}"));
            !plan.is_over()
        });
    }
}

/// Adds a cell for each quantity of a question, and adds its verdicts to the row.
fn add_cells(
    answer: &mut Answer,
    ran: &mut RanRow,
    line: &str,
    question: &Question,
    compared: Option<(&PairedComparison, &PairedResult)>,
) {
    let result = compared.map(|(_, result)| result);
    let row = answer.judged.comparison.rows.iter_mut().find(|row| row.name == ran.name);
    let load = match question.load {
        ComparisonLoad::Timed(load) => Some(load),
        ComparisonLoad::Saturated(clients) => Some(LoadKind::Closed { clients }),
        ComparisonLoad::Life(_) | ComparisonLoad::Fixed(..) | ComparisonLoad::Workload { .. } => None,
    };
    if let Some((row, load)) = row.zip(load) {
        row.notes.push(format!("judged: {}", describe_load(load)));
        row.notes.dedup();
    }
    for asked in &question.asked {
        let (cell, metric) = verdicts::cell_and_metric(line, asked, compared);
        let is_unreported = metric.is_none() && result.is_some_and(|result| result.failure.is_none());
        if is_unreported && !answer.notes.iter().any(|note| note == UNREPORTED_NOTE) {
            answer.notes.push(UNREPORTED_NOTE.into());
        }
        answer.cells.push(cell);
        ran.metrics.extend(metric);
    }
    answer.notes.extend(result.and_then(|result| Some(format!("{line}: {}.", result.caveat.as_ref()?))));
    let failure = result.and_then(|result| result.failure.as_ref());
    answer.min_exit_code = answer.min_exit_code.max(failure.map_or(0, ComparisonError::exit_code));
    ran.why_not = ran.why_not.take().or_else(|| Some(result?.failure.as_ref()?.to_string()));
}

/// Describes the load that a comparison judges.
fn describe_load(load: LoadKind) -> String {
    let words = load_kind::in_words(load);
    match load {
        LoadKind::Open { .. } => words,
        LoadKind::Closed { .. } => format!("a closed loop of {words}, not the row's own load"),
    }
}

fn format_time(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds < 90.0 => format!("{:.0} s", seconds.max(1.0)),
        seconds => format!("{:.0} min", seconds / 60.0),
    }
}

impl RuleOverrides {
    /// Returns a protocol's quantity with its tolerance.
    pub(super) fn quantity(&self, quantity: BlockQuantity, policy: &Policy, protocol: &str) -> BlockQuantity {
        match self.tolerance {
            Some(tolerance) => quantity.with_min_tolerance(tolerance),
            None => with_policy_tolerance(quantity, policy, protocol),
        }
    }

    /// Returns the plan for comparisons.
    pub(super) fn plan(&self, policy: &Policy) -> SamplingPlan {
        let mut plan = sampling_plan(&policy.paired, USUAL_SEED);
        plan.policy.significance = self.significance.unwrap_or(plan.policy.significance);
        plan
    }
}
