//! Measures both sides of all rows again, interleaved, and adds the results to the answer.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus_bench_compare::answer::Answer;
use consensus_bench_compare::{RanRow, Verdict};
use consensus_bench_data::quantity::counted;
use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_data::store::ProgramError;
use consensus_bench_data::summary::young_rate;
use consensus_bench_load::load_kind::{self, LoadKind};
use consensus_bench_run::place::are_servers;

use super::programs::PreparedPrograms;
use super::questions::Question;
use super::subjects::RerunRow;
use super::{Rematch, curves, verdicts};
use crate::pair::{Match, MatchLoad, MatchPlan, MatchResult, MatchSide, Quantity, find_causes, run_matches};
use crate::policy::Policy;

/// The most cells whose causes are profiled.
const MAX_PROFILED: usize = 6;
const UNREPORTED_NOTE: &str =
    "One program does not report some metrics. If it is an older version, save the baseline again.";

/// All matches of a comparison.
pub(super) struct Rerun<'a> {
    options: &'a Rematch<'a>,
    policy: &'a Policy,
    programs: PreparedPrograms<'a>,
    matches: Vec<Match>,
    /// The index of each match, by its debug text. Rows that differ only in aspects that blocks omit share one match.
    match_indices: BTreeMap<String, usize>,
    has_servers: bool,
    asked: Vec<(RerunRow<'a>, Vec<MatchedQuestion>)>,
}

/// A question with the index of its match, or `None` if both sides are the same program.
type MatchedQuestion = (Question, Option<usize>);

impl<'a> Rerun<'a> {
    pub(super) fn new(options: &'a Rematch<'a>, policy: &'a Policy) -> Self {
        let (programs, match_indices) = (PreparedPrograms::new(options.store), BTreeMap::new());
        Rerun {
            options,
            policy,
            programs,
            matches: Vec::new(),
            match_indices,
            has_servers: false,
            asked: Vec::new(),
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
            let index = self.add_match(&mut question, sides).map_err(|error| lost("both", &error))?;
            asked.push((question, index));
        }
        self.asked.push((subject, asked));
        Ok(())
    }

    fn add_match(
        &mut self,
        question: &mut Question,
        [base, head]: &[MatchSide; 2],
    ) -> Result<Option<usize>, ProgramError> {
        let are_servers = (self.options.known)(&base.protocol).is_some_and(|known| are_servers(&known));
        let mut ready = |one: &MatchSide| {
            Ok::<_, ProgramError>(MatchSide { program: self.programs.prepare(&one.program)?, ..one.clone() })
        };
        let (base, head) = (ready(base)?, ready(head)?);
        let is_same =
            base.settings == head.settings && self.programs.are_identical(&base.program, &head.program);
        // A server is not part of the program, so it may differ even if the programs are the same.
        if is_same && !are_servers && self.options.planted.is_none() {
            return Ok(None);
        }
        if let (MatchLoad::Saturated(clients), true) = (question.load, are_servers) {
            question.load = MatchLoad::Timed(LoadKind::Closed { clients });
        }
        for asked in &mut question.asked {
            let quantity = asked.quantity.with_policy_tolerance(self.policy, &base.protocol);
            asked.quantity = if are_servers { quantity.for_servers() } else { quantity };
        }
        self.has_servers |= are_servers;
        let found = Match {
            name: base.protocol.clone(),
            cluster: question.cluster.clone(),
            load: question.load,
            quantities: question.asked.iter().map(|asked| asked.quantity).collect(),
            copy: self.programs.copy_of(&base.program)?,
            base,
            head,
        };
        Ok(Some(*self.match_indices.entry(format!("{found:?}")).or_insert_with(|| {
            self.matches.push(found);
            self.matches.len() - 1
        })))
    }

    /// Runs all matches, and profiles the causes of regressions.
    pub(super) fn run(
        self,
        answer: &mut Answer,
        with_curves: bool,
        say: impl Fn(&str),
        progress: impl Fn(&str),
    ) {
        let mut plan = MatchPlan::new(self.policy.paired.clone(), USUAL_SEED)
            .fit_to_budget(self.options.budget, &self.matches);
        plan.injected_slowdown = self.options.planted.unwrap_or_default();
        let plan = if self.has_servers { plan.for_servers() } else { plan };
        if !self.matches.is_empty() {
            let (count, time) = (
                counted(self.matches.len(), "cluster"),
                format_estimate(plan.estimated_duration(&self.matches)),
            );
            say(&format!(
                "running both programs in turn on {count}: {time}, and longer if some look different"
            ));
        }
        let played = run_matches(&self.matches, &plan, &progress);
        let mut profiled = Vec::new();
        for (subject, questions) in &self.asked {
            let mut ran = RanRow {
                name: subject.name.clone(),
                metrics: Vec::new(),
                why_not: None,
                lost_program: false,
            };
            for (question, index) in questions {
                let first = answer.cells.len();
                add_cells(answer, &mut ran, &subject.line, question, index.map(|index| &played[index]));
                let Some((spec, played)) = index.map(|index| (&self.matches[index], &played[index])) else {
                    continue;
                };
                for (cell, asked) in answer.cells[first..].iter_mut().zip(&question.asked) {
                    // One CPU profile per protocol is enough.
                    let cause = (&spec.name, asked.quantity.metric);
                    let is_profiled = Quantity::LIFE_QUANTITIES.contains(&asked.quantity)
                        || asked.quantity.metric == Quantity::CPU.metric;
                    if cell.verdict == Verdict::Worse
                        && is_profiled
                        && !profiled.contains(&cause)
                        && profiled.len() < MAX_PROFILED
                    {
                        progress(&format!("profiles of {}", spec.name));
                        let named =
                            subject.sides.as_ref().map_or(&spec.head.program, |[_, head]| &head.program);
                        cell.causes = find_causes(spec, &asked.quantity, played, named);
                        profiled.push(cause);
                    }
                }
                if let Some(highest) = young_rate(subject.row).filter(|_| with_curves && subject.has_curve())
                {
                    answer.curves.push(curves::measure_curve(spec, highest.metric.value, &plan, &progress));
                }
            }
            answer.judged.enter(ran);
        }
    }
}

/// Adds a cell for each quantity of a question, and adds its verdicts to the row.
fn add_cells(
    answer: &mut Answer,
    ran: &mut RanRow,
    line: &str,
    question: &Question,
    played: Option<&MatchResult>,
) {
    let row = answer.judged.comparison.rows.iter_mut().find(|row| row.name == ran.name);
    let load = match question.load {
        MatchLoad::Timed(load) => Some(load),
        MatchLoad::Saturated(clients) => Some(LoadKind::Closed { clients }),
        MatchLoad::Life(_) | MatchLoad::Fixed(..) => None,
    };
    if let Some((row, load)) = row.zip(load) {
        row.notes.push(format!("judged: {}", describe_load(load)));
        row.notes.dedup();
    }
    for asked in &question.asked {
        let (cell, metric) = verdicts::cell_and_metric(line, asked, played);
        let is_unreported = metric.is_none() && played.is_some_and(|played| played.failure.is_none());
        if is_unreported && !answer.notes.iter().any(|note| note == UNREPORTED_NOTE) {
            answer.notes.push(UNREPORTED_NOTE.into());
        }
        answer.cells.push(cell);
        ran.metrics.extend(metric);
    }
    answer.notes.extend(played.and_then(|played| Some(format!("{line}: {}.", played.caveat.as_ref()?))));
    answer.min_exit_code = answer.min_exit_code.max(played.map_or(0, |played| played.exit_code));
    ran.why_not = ran.why_not.take().or_else(|| played?.failure.clone());
}

/// Describes the load that a match judges.
fn describe_load(load: LoadKind) -> String {
    let words = load_kind::in_words(load);
    match load {
        LoadKind::Open { .. } => words,
        LoadKind::Closed { .. } => format!("a closed loop of {words}, not the row's own load"),
    }
}

fn format_estimate(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds < 90.0 => format!("about {:.0} s", seconds.max(1.0)),
        seconds => format!("about {:.0} min", seconds / 60.0),
    }
}
