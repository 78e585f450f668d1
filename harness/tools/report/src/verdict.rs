//! The verdict that is the title of a page that compares two sides, and the marks that tell single verdicts apart.

use consensus_bench_compare::rows::Verdict;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_REGRESSION, EXIT_UNCHECKED, EXIT_UNSAFE};
use consensus_bench_table::{Cell, distinct, quantity};
use maud::{Markup, html};

/// The maximum number of protocols or quantities that a title names. More are counted instead.
const MAX_NAMED: usize = 2;

/// The verdicts in the order in which a page lists them, each with the words that follow its count.
pub(crate) const VERDICTS: [(Verdict, &str); 5] = [
    (Verdict::Worse, "worse"),
    (Verdict::Better, "better"),
    (Verdict::Differs, "different"),
    (Verdict::Unknown, "inconclusive"),
    (Verdict::Same, "ok"),
];

/// The verdict on one quantity of one protocol or row.
pub(crate) struct Judgement<'a> {
    pub(crate) subject: &'a str,
    pub(crate) quantity: &'a str,
    pub(crate) verdict: Verdict,
}

/// The verdict on a whole comparison.
pub(crate) struct Conclusion {
    /// The verdict in one line, whose first word is its kind.
    pub(crate) title: String,
    /// The single verdict whose mark the title has.
    mark: Verdict,
    /// The number of judgements with each of the [`VERDICTS`].
    counts: [usize; VERDICTS.len()],
}

impl Conclusion {
    /// Summarizes the judgements, each of which the title calls a `noun`. `exit_code` is the code of a run that fails
    /// on regressions. The title is a pass only if that code is 0.
    pub(crate) fn new(all: &[Judgement], noun: &str, exit_code: u8) -> Conclusion {
        let with = |verdict| all.iter().filter(|one| one.verdict == verdict).collect::<Vec<_>>();
        let has = |verdict| all.iter().any(|one| one.verdict == verdict);
        let changed =
            |word: &str, verdict| (verdict, format!("{word}: {}", name_changes(&with(verdict), noun)));
        let undecided = with(Verdict::Unknown).len();
        let total = quantity::counted(all.len(), noun);
        let (mark, title) = match exit_code {
            EXIT_UNSAFE => (Verdict::Worse, "Unsafe: a safety check failed".into()),
            EXIT_UNCHECKED => (Verdict::Worse, "Failed: some responses were not checked for safety".into()),
            code if ![EXIT_OK, EXIT_REGRESSION, EXIT_BASELINE].contains(&code) => {
                (Verdict::Worse, "Failed: the comparison did not run in full".into())
            }
            _ if has(Verdict::Worse) && has(Verdict::Better) => {
                let [worse, better] =
                    [Verdict::Worse, Verdict::Better].map(|verdict| name_changes(&with(verdict), noun));
                (Verdict::Worse, format!("Mixed: worse for {worse}, better for {better}"))
            }
            _ if has(Verdict::Worse) => changed("Worse", Verdict::Worse),
            EXIT_REGRESSION => (Verdict::Worse, "Worse: a number outside the table regressed".into()),
            _ if undecided == all.len() => (Verdict::Unknown, "No verdict: nothing could be judged".into()),
            EXIT_BASELINE => (Verdict::Unknown, "Incomplete: a regression can't be ruled out".into()),
            _ if has(Verdict::Better) => changed("Better", Verdict::Better),
            _ if undecided > 0 => {
                (Verdict::Unknown, format!("Undecided: no verdict on {undecided} of {total}"))
            }
            _ if has(Verdict::Differs) => changed("Different", Verdict::Differs),
            _ => (Verdict::Same, format!("No change was found in {total}")),
        };
        Conclusion::titled(title, mark, &all.iter().map(|one| one.verdict).collect::<Vec<_>>())
    }

    /// Creates a conclusion with this title and its mark, which counts the verdicts.
    pub(crate) fn titled(title: String, mark: Verdict, all: &[Verdict]) -> Conclusion {
        Conclusion {
            title,
            mark,
            counts: VERDICTS.map(|(verdict, _)| all.iter().filter(|other| **other == verdict).count()),
        }
    }

    /// Renders the title, and the number of each verdict. The numbers are also the key to the marks.
    pub(crate) fn heading(&self) -> Markup {
        let present = VERDICTS.into_iter().zip(self.counts).filter(|(_, count)| *count > 0);
        html! {
            p.brand { "consensus-bench" }
            h1 class={ "conclusion " (class_of(self.mark)) } { (self.title) }
            p.tally { @for ((verdict, word), count) in present { (marked(verdict, &format!("{count} {word}"))) " " } }
        }
    }
}

/// Names the subjects and the quantities of some judgements, or counts them if they are many.
fn name_changes(changed: &[&Judgement], noun: &str) -> String {
    let subjects = distinct(changed.iter().map(|one| one.subject));
    let quantities = distinct(changed.iter().map(|one| one.quantity));
    // Two lists would imply that every subject changed in every quantity.
    let is_every_pair = changed.len() == subjects.len() * quantities.len();
    match (subjects.len() <= MAX_NAMED, quantities.len() <= MAX_NAMED && is_every_pair) {
        (true, true) => format!("{} in {}", subjects.join(" and "), quantities.join(" and ")),
        (true, false) => format!("{} in {}", subjects.join(" and "), quantity::counted(changed.len(), noun)),
        (false, _) => format!("{} in {} rows", quantity::counted(changed.len(), noun), subjects.len()),
    }
}

/// Renders text with the symbol, the frame and the colour of a verdict.
pub(crate) fn marked(verdict: Verdict, text: &str) -> Markup {
    html! { span class={ "mark " (class_of(verdict)) } { (text) } }
}

/// Returns a table's cell with [`marked`] text.
pub(crate) fn marked_cell(verdict: Verdict, text: &str) -> Cell {
    Cell::from(text).on_page(marked(verdict, text))
}

/// Returns the verdict's CSS class.
pub(crate) fn class_of(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Worse => "worse",
        Verdict::Better => "better",
        Verdict::Differs => "differs",
        Verdict::Unknown => "undecided",
        Verdict::Same => "same",
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_compare::rows::Verdict::{Better, Differs, Same, Unknown, Worse};

    use super::*;

    /// Returns the title for the verdicts on p50 and p99 of raft, bft and gossip, in this order.
    fn title(verdicts: &[Verdict], exit_code: u8) -> String {
        let judgement = |(index, &verdict): (usize, &Verdict)| Judgement {
            subject: ["raft", "bft", "gossip"][index / 2],
            quantity: ["p50", "p99"][index % 2],
            verdict,
        };
        Conclusion::new(&verdicts.iter().enumerate().map(judgement).collect::<Vec<_>>(), "cell", exit_code)
            .title
    }

    #[test]
    fn title_is_the_most_serious_finding() {
        for (verdicts, exit_code, expected) in [
            (&[Same, Same][..], 0, "No change was found in 2 cells"),
            (&[Same, Differs], 0, "Different: raft in p99"),
            (&[Better, Differs], 0, "Better: raft in p50"),
            (&[Better, Unknown], 0, "Better: raft in p50"),
            (&[Same, Unknown], 0, "Undecided: no verdict on 1 of 2 cells"),
            (&[Better, Same], 5, "Incomplete: a regression can't be ruled out"),
            (&[Unknown, Unknown], 0, "No verdict: nothing could be judged"),
            (&[], 5, "No verdict: nothing could be judged"),
            (&[Better, Worse], 3, "Mixed: worse for raft in p99, better for raft in p50"),
            (&[Same, Worse, Unknown], 3, "Worse: raft in p99"),
            (&[Same], 3, "Worse: a number outside the table regressed"),
            (&[Same], 1, "Failed: the comparison did not run in full"),
            (&[Same], 7, "Failed: some responses were not checked for safety"),
            (&[Worse], 6, "Unsafe: a safety check failed"),
        ] {
            assert_eq!(title(verdicts, exit_code), expected);
        }
    }

    #[test]
    fn title_names_only_pairs_that_changed() {
        assert_eq!(title(&[Worse, Worse], 3), "Worse: raft in p50 and p99");
        assert_eq!(title(&[Worse, Same, Worse], 3), "Worse: raft and bft in p50");
        assert_eq!(title(&[Worse, Same, Same, Worse], 3), "Worse: raft and bft in 2 cells");
        assert_eq!(title(&[Worse; 5], 3), "Worse: 5 cells in 3 rows");
    }
}
