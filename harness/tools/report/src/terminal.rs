//! The end of a run in the terminal: the summary of a run that asks several questions, the rankings, the problems and the
//! next steps. It repeats nothing that a scenario's tables have.

use consensus_bench_advise::advice::is_defect;
use consensus_bench_advise::measured::{change_in_words, describe_trade_off, is_measured, is_own_setting};
use consensus_bench_data::escape::printable;
use consensus_bench_data::results::{
    Change, CommitRates, ProtocolWaits, Recommendation, ScenarioResult, Status, Symptom,
};
use consensus_bench_data::threshold::ThresholdOutcome;
use consensus_bench_process::output::with_own_command;
use consensus_bench_stats::median;
use consensus_bench_table::{had_no_leader, quantity, waits, wrapped};

use crate::brief::brief_tables;
use crate::material::Material;
use crate::story::{
    Family, ProtocolStory, RunSummary, documented_losses, families, family_table, short_legend,
    step_in_words, truncate,
};

/// The width of the summary.
const SUMMARY_WIDTH: usize = 80;
/// The width of the tables of families, of the text below them, and of a next step.
const FAMILY_TABLE_WIDTH: usize = 120;
/// The width of a sparkline, in characters.
const SPARKLINE_WIDTH: usize = 48;
/// The number of moments at which the commit rate around a crash is sampled.
const CRASH_SAMPLES: usize = 24 * SPARKLINE_WIDTH;
/// The upper limit of a sparkline, as a multiple of its median.
const MAX_BURST_FACTOR: f64 = 1.6;
/// The maximum length of a row's name, in characters.
const MAX_NAME_CHARS: usize = 28;
/// The characters of a sparkline, from lowest to highest.
const SPARKLINE_CHARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Returns whether to use colours: only on a terminal, and only if `NO_COLOR` is unset or empty
/// (<https://no-color.org>).
pub fn colours() -> bool {
    let unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    consensus_bench_process::output::Stream::Output.is_terminal() && !unwanted
}

/// Colours text if colours are enabled. The words and symbols carry the same information without them.
struct Painter(bool);

impl Painter {
    fn with_ansi_code(&self, code: &str, text: &str) -> String {
        if self.0 { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text.into() }
    }

    fn bold(&self, text: &str) -> String {
        self.with_ansi_code("1", text)
    }

    fn good(&self, text: &str) -> String {
        self.with_ansi_code("32", text)
    }

    fn bad(&self, text: &str) -> String {
        self.with_ansi_code("31", text)
    }
}

/// Renders the results of stored runs, without the path of the page: their summary if they have one, and otherwise their
/// tables with what follows them.
pub fn summary(material: &Material, colours: bool) -> String {
    let ending = ending(material, colours);
    if is_by_family(material) { ending } else { format!("{}\n\n{ending}", brief_tables(material.results())) }
}

/// Renders what follows the tables of a run, without the path of the page.
pub fn ending(material: &Material, colours: bool) -> String {
    let story = RunSummary::of(material);
    let paint = Painter(colours);
    let mut lines = Vec::new();
    if is_by_family(material) {
        lines.push(paint.bold("Summary"));
        lines.extend(family_lines(material, &story, &paint));
        return lines.join("\n");
    }
    lines.extend(ranking_lines(&story));
    lines.extend(defect_lines(material));
    lines.extend(crash_sparklines(material, &paint));
    lines.extend(problem_lines(material, &story.protocols, &paint));
    lines.push(String::new());
    lines.extend(waits::lines(&ProtocolWaits::of(material.results())));
    lines.extend(next_step_lines(material, &paint));
    lines.join("\n").trim_start_matches('\n').into()
}

/// Returns whether the summary is one table. It is when the material has several kinds of work, and answers most questions
/// for several families or includes the throughput.
pub fn is_by_family(material: &Material) -> bool {
    let kind = |row: &ScenarioResult| std::mem::discriminant(&row.scenario.work);
    let first_kind = material.results().next().map(kind);
    let mut answered = families(material);
    answered.retain(Family::is_answered);
    material.results().any(|row| Some(kind(row)) != first_kind)
        && answered.iter().any(|one| one.has_throughput() || one.name != answered[0].name)
}

fn family_lines(material: &Material, story: &RunSummary, paint: &Painter) -> Vec<String> {
    let families = families(material);
    let mut lines = vec![family_table(&families).compact().terminal()];
    lines.extend(short_legend(&families, FAMILY_TABLE_WIDTH));
    // Only protocols with the same guarantee are ranked.
    let rankings = story.capacity.iter().flat_map(|board| {
        let ranked = board.groups.iter().filter(|group| group.rows.len() > 1);
        ranked.map(|group| format!("{}: {}.", capitalised(&board.label), group.verdict))
    });
    lines.extend(rankings.flat_map(|ranking| wrapped(&printable(&ranking), "  ", FAMILY_TABLE_WIDTH)));
    // The tables already mark disturbed results. Protocols that are not in the tables are listed only if they failed,
    // or missed or may have missed a target.
    let shown = |one: &ProtocolStory| {
        let is_shown = families.iter().any(|family| family.protocol == one.protocol);
        let has_failed = !(one.unsafe_in.is_empty() && one.failed_in.is_empty());
        let misses =
            one.targets.0.iter().any(|held| held.met.is_some_and(|met| met != ThresholdOutcome::Yes));
        (is_shown || has_failed || misses).then(|| ProtocolStory { disturbed_in: Vec::new(), ..one.clone() })
    };
    lines.extend(
        problem_lines(material, &story.protocols.iter().filter_map(shown).collect::<Vec<_>>(), paint)
            .into_iter()
            .filter(|line| !line.is_empty()),
    );
    lines.push(String::new());
    lines.extend(waits::lines(&ProtocolWaits::of(material.results())));
    let head = with_own_command("Try next (`cargo consensus-bench recommend` has the evidence)");
    lines.push(paint.bold(&head));
    let mut proof = None;
    for family in &families {
        if family.steps.is_empty() {
            lines.push(format!("  {}: nothing to recommend", printable(family.protocol)));
        }
        for step in &family.steps {
            let (change, command) = step_in_words(material, step);
            lines.extend(wrapped(
                &printable(&format!("{}: {change}", family.protocol)),
                "  ",
                FAMILY_TABLE_WIDTH,
            ));
            proof = proof.or(command);
        }
    }
    lines.extend(proof.map(|command| format!("  verify a code change with: {}", printable(&command))));
    lines
}

/// Returns a sentence for each ranking by a scenario's main number. Only protocols with the same guarantee are ranked.
fn ranking_lines(story: &RunSummary) -> Vec<String> {
    // Use only the first cost of each scenario, and none of a scenario that was made to measure something else.
    let costs = story.costs.iter().filter_map(|boards| boards.first());
    let others = || story.capacity.iter().chain(&story.leader).chain(&story.headlines);
    let costs = costs.filter(|cost| others().all(|board| board.scenario != cost.scenario));
    let sentences = others().chain(costs).flat_map(|board| {
        let ranked = board.groups.iter().filter(|group| group.rows.iter().any(|row| row.place.is_some()));
        ranked
            .filter(|group| !group.rows.iter().any(|row| row.disturbed))
            .map(|group| format!("{}, in {}: {}.", capitalised(&board.label), board.scenario, group.verdict))
    });
    sentences.flat_map(|sentence| wrap_paragraph(&sentence, 0)).collect()
}

/// Returns whether the rows vary the setting that a recommendation would change. Their table then has the answer.
fn is_swept(material: &Material, one: &Recommendation) -> bool {
    let Change::Setting { name, .. } = &one.change else { return false };
    let rows =
        material.results().filter(|row| row.protocol == one.protocol && row.scenario.name == one.scenario);
    let values: Vec<_> = rows.map(|row| row.settings.get(name)).collect();
    values.iter().any(|value| *value != values[0])
}

/// Returns a line for each defect that the advice has found.
fn defect_lines(material: &Material) -> Vec<String> {
    let defects = material.advice.iter().flat_map(|advice| &advice.symptoms).filter(|one| is_defect(one));
    let line = |one: &Symptom| {
        format!("Defect of {} in {}: {}", one.protocol, one.scenario, one.bottleneck.evidence)
    };
    defects.flat_map(|one| wrap_paragraph(&line(one), 0)).collect()
}

/// Returns the width for the names of rows. It grows with the names, because the part that distinguishes two rows of
/// one protocol comes last.
fn name_width<'a>(names: impl Iterator<Item = &'a str>, least: usize) -> usize {
    names.map(|name| name.chars().count()).max().unwrap_or(0).clamp(least, MAX_NAME_CHARS)
}

/// Returns a sparkline of commits around the leader's crash, for each row of the first scenario that crashes leaders.
fn crash_sparklines(material: &Material, paint: &Painter) -> Vec<String> {
    let scenarios = material.scenarios();
    let with_fault = scenarios.iter().find(|rows| rows.shown().any(|row| leader_crash_rates(row).is_some()));
    let Some(rows) = with_fault else { return Vec::new() };
    let series: Vec<_> =
        rows.shown().filter_map(|row| Some((rows.name_of(row), leader_crash_rates(row)?))).collect();
    // The lines share their mark, so they show the period in which all rows were observed.
    let timelines = || series.iter().map(|(_, rates)| rates.timeline);
    let from_s = timelines().map(|one| one.from_s).fold(f64::MIN, f64::max);
    let until_s =
        timelines().map(|one| one.from_s + one.bin_s * one.commits.len() as f64).fold(f64::MAX, f64::min);
    let wide = name_width(series.iter().map(|(name, _)| name.as_str()), 20);
    let line = |(name, CommitRates { timeline, per_s, .. }): &(String, CommitRates)| {
        let sample = |index: usize| {
            let at_s = from_s + (until_s - from_s) * (index as f64 + 0.5) / CRASH_SAMPLES as f64;
            Some(per_s.get(((at_s - timeline.from_s) / timeline.bin_s) as usize)?.ceil() as u64)
        };
        let rates: Vec<_> = (0..CRASH_SAMPLES).filter_map(sample).collect();
        format!("  {:<wide$} {}", truncate(name, wide), sparkline(&rates, SPARKLINE_WIDTH))
    };
    let crash_at = ((-from_s / (until_s - from_s)).clamp(0.0, 1.0) * SPARKLINE_WIDTH as f64) as usize;
    let crash = if rows.shown().any(had_no_leader) {
        "the crash of the leader or replica 0"
    } else {
        "the leader's crash"
    };
    let head = paint.bold(&format!("Commits around {crash} (▲), in {}", rows.title));
    let mark = format!("  {:<wide$} {}▲", "", " ".repeat(crash_at));
    [String::new(), head, mark].into_iter().chain(series.iter().map(line)).collect()
}

fn leader_crash_rates(row: &ScenarioResult) -> Option<CommitRates<'_>> {
    row.faults.iter().find(|fault| fault.fault == "crash_leader")?.commit_rates()
}

/// Renders a series in at most `width` characters. Each character shows the mean of its values, and zero is a space.
pub(crate) fn sparkline(values: &[u64], width: usize) -> String {
    let width = width.min(values.len());
    let mean = |index: usize| {
        let stretch = &values[index * values.len() / width..(index + 1) * values.len() / width];
        stretch.iter().sum::<u64>() as f64 / stretch.len() as f64
    };
    let means: Vec<f64> = (0..width).map(mean).collect();
    let mut something: Vec<f64> = means.iter().copied().filter(|&mean| mean > 0.0).collect();
    // Limit the scale, because the burst after an outage would flatten the rest.
    let usual = median(&mut something).unwrap_or(1.0);
    let most = means.iter().copied().fold(f64::MIN_POSITIVE, f64::max).min(MAX_BURST_FACTOR * usual);
    let height = |mean: &f64| match (mean / most * 8.0).ceil() as usize {
        0 => ' ',
        height => SPARKLINE_CHARS[height.min(8) - 1],
    };
    means.iter().map(height).collect()
}

/// Lists unfinished runs, violations, failures, missed targets and unreliable results.
fn problem_lines(material: &Material, protocols: &[ProtocolStory], paint: &Painter) -> Vec<String> {
    let mut lines = Vec::new();
    let mut say = |text: String| lines.extend(wrap_paragraph(&text, 2));
    for run in material.stored().into_iter().filter(|run| !run.complete) {
        say(format!("✗ the run {} did not finish", run.run_id));
    }
    for one in protocols {
        for line in &one.unsafe_in {
            say(format!("✗ {} in {line}", one.protocol));
        }
        for line in documented_losses(material, &one.protocol) {
            say(format!("! {} in {line}", one.protocol));
        }
        for line in &one.failed_in {
            say(format!("✗ {} failed: {line}", one.protocol));
        }
        one.missed_targets().for_each(&mut say);
    }
    let count = |of: fn(&ProtocolStory) -> usize| protocols.iter().map(of).sum::<usize>();
    match count(|one| one.interrupted_in.len()) {
        0 => {}
        results => say(format!(
            "† {results} of the results were interrupted: their numbers cover what ran until then."
        )),
    }
    match count(|one| one.disturbed_in.len()) {
        0 => {}
        results => say(format!(
            "* {results} of {} results were disturbed and their times get no verdict; repeat the run on an idle machine.",
            material.results().count()
        )),
    }
    if lines.is_empty() {
        let targets = || protocols.iter().flat_map(|one| one.targets.0.iter().map(move |held| (one, held)));
        let mut open = targets().filter(|(_, held)| held.met.is_some_and(|met| met != ThresholdOutcome::Yes));
        let text = match (open.next(), open.count()) {
            (None, _) if targets().all(|(_, held)| held.met.is_none()) => return Vec::new(),
            (None, _) => {
                return vec![String::new(), paint.good("  ✓ all targets that were measured are met")];
            }
            (Some((one, held)), others) => {
                let others = match others {
                    0 => String::new(),
                    count => format!(" The report has {}.", quantity::counted(count, "more open target")),
                };
                format!(
                    "? {}: this run can't tell whether it meets the target \"{}\".{others}",
                    one.protocol, held.target
                )
            }
        };
        return [String::new()].into_iter().chain(wrap_paragraph(&text, 2)).collect();
    }
    std::iter::once(String::new())
        .chain(lines.into_iter().map(|line| if line.contains('✗') { paint.bad(&line) } else { line }))
        .collect()
}

fn next_step_lines(material: &Material, paint: &Painter) -> Vec<String> {
    const SEE_RECOMMEND: &str = "Try next: `cargo consensus-bench recommend` says what to change, and why";
    let is_open = |one: &&Recommendation| {
        (is_measured(one) || (one.status == Status::Untested && !is_swept(material, one)))
            && !is_own_setting(one)
    };
    let first = material.advice.as_ref().map(|advice| (advice, advice.recommendations.iter().find(is_open)));
    let text = match first {
        Some((_, Some(one))) => format!(
            "Try next: {} ({}, {}): {}{}; {}",
            change_in_words(one),
            one.protocol,
            one.scenario,
            one.reason,
            describe_trade_off(one).map_or_else(String::new, |outcome| format!("; {outcome}")),
            match is_measured(one) {
                true => "`cargo consensus-bench recommend` has all advice",
                false => "this is untested; `cargo consensus-bench recommend` has the evidence",
            }
        ),
        Some((advice, None)) if !advice.withheld.is_empty() => format!(
            "Try next: no reliable basis for advice in {}; `cargo consensus-bench recommend` says why",
            quantity::counted(advice.withheld.len(), "result")
        ),
        Some((advice, None)) if advice.recommendations.iter().any(|one| one.status == Status::Untested) => {
            SEE_RECOMMEND.into()
        }
        Some((_, None)) if material.profiles.is_empty() => {
            "Try next: nothing to recommend; a plain `cargo bench` also takes profiles".into()
        }
        Some((_, None)) => "Try next: nothing to recommend".into(),
        None => SEE_RECOMMEND.into(),
    };
    let mut lines = wrap_paragraph(&with_own_command(text), 0);
    if let Some(line) = lines.first_mut() {
        *line = line.replacen("Try next:", &paint.bold("Try next:"), 1);
    }
    lines
}

fn capitalised(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().map(|first| first.to_uppercase().chain(characters).collect()).unwrap_or_default()
}

/// Wraps text into indented lines of at most [`SUMMARY_WIDTH`] characters. Longer words are truncated.
fn wrap_paragraph(text: &str, indent: usize) -> Vec<String> {
    let words: Vec<String> =
        text.split_whitespace().map(|word| truncate(word, SUMMARY_WIDTH - indent - 2)).collect();
    if words.is_empty() { Vec::new() } else { wrapped(&words.join(" "), &" ".repeat(indent), SUMMARY_WIDTH) }
}

#[cfg(test)]
mod tests;
