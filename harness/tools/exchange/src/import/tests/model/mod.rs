//! Compares the verdicts on small random histories with a brute-force search. The histories go through the reader as
//! text, and the search shares no code with the checkers. `ci/study histories` runs more of them.

mod history;
mod search;
mod simulation;

use self::history::Kind;
use self::search::judge;
use super::histories::options;
use super::*;

/// Compares `HISTORIES` histories of one kind, by default 1,000.
fn compare(kind: Kind) {
    let count: u64 = std::env::var("HISTORIES").map_or(1_000, |count| count.parse().unwrap());
    let mut safe = 0;
    let mut violated = 0;
    let mut unchecked = 0;
    for seed in 0..count {
        let history = simulation::random_history(kind, seed);
        let text = history.text();
        let options = Options { initial: history.initial_text(), ..options() };
        let imported = parse(Path::new("history"), &text, &options);
        let imported = imported.unwrap_or_else(|error| panic!("seed {seed}: {error}\n{text}"));
        let said = safety(&imported);
        let model = judge(&history);
        // Equal times may leave an order open that decides the verdict.
        let has_ties = history.tick > 1;
        let agrees = if imported.is_unsafe() {
            violated += 1;
            !model.holds
        } else if imported.is_unchecked() {
            unchecked += 1;
            // The search starts sets, counters and queues empty.
            let has_earlier_content = !model.holds && !matches!(kind, Kind::Register | Kind::Lock);
            model.holds && (model.has_gap || model.needs_assumption)
                || has_earlier_content && options.initial.is_none() && said.contains("`--initial`")
                || has_ties && said.contains("equal times")
        } else {
            safe += 1;
            let is_said = |words: &[&str]| words.iter().any(|word| said.contains(word));
            model.holds
                && !model.needs_assumption
                && (has_ties || model.remarks.iter().all(|(words, is_due)| is_said(words) == *is_due))
        };
        assert!(agrees, "seed {seed}, initially {:?}: {model:?}, but: {said}\n{text}", options.initial);
    }
    println!(
        "{kind:?}: agreed on {count} histories: {safe} safe, {violated} unsafe, {unchecked} not checked"
    );
    assert!(safe > count / 6 && violated > count / 6, "one verdict is too rare for a comparison");
}

#[test]
fn registers_agree_with_the_search() {
    compare(Kind::Register);
}

#[test]
fn locks_agree_with_the_search() {
    compare(Kind::Lock);
}

#[test]
fn sets_agree_with_the_search() {
    compare(Kind::Set);
}

#[test]
fn counters_agree_with_the_search() {
    compare(Kind::Counter);
}

#[test]
fn queues_agree_with_the_search() {
    compare(Kind::Queue);
}
