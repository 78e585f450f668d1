//! Finds the known names that a user may have meant.

const MAX_SUGGESTIONS: usize = 3;
/// The most names that are listed in full, because a list of so few is no longer than a pointer to it.
const MAX_LISTED: usize = 7;
/// The least Jaro-Winkler similarity of a suggestion, and how far it may be below that of the best one.
const MIN_SIMILARITY: f64 = 0.8;
const MAX_GAP: f64 = 0.04;

/// Returns a question that offers the names nearest to `typed`, or `None` if none is near.
pub fn did_you_mean<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let near = by_similarity(typed, known);
    let least = (near.first()?.0 - MAX_GAP).max(MIN_SIMILARITY);
    let best = near.iter().take(MAX_SUGGESTIONS).filter(|(similarity, _)| *similarity >= least);
    let names: Vec<String> = best.map(|(_, name)| format!("`{name}`")).collect();
    (!names.is_empty()).then(|| format!("did you mean {}?", names.join(" or ")))
}

/// Returns the end of an error message about the unknown name `typed`. It offers a few of the `known` names, and says
/// that `listing`, such as a command, lists the others.
pub fn offer<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>, listing: &str) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    match did_you_mean(typed, known.iter().copied()) {
        _ if known.is_empty() => "there are none".into(),
        Some(question) if known.len() <= MAX_LISTED => format!("available: {}; {question}", known.join(", ")),
        None if known.len() <= MAX_LISTED => format!("available: {}", known.join(", ")),
        Some(question) => format!("{question} {listing} lists all"),
        None => {
            let nearest = by_similarity(typed, known).into_iter().take(MAX_SUGGESTIONS);
            let names: Vec<String> = nearest.map(|(_, name)| format!("`{name}`")).collect();
            format!("the nearest are {}; {listing} lists all", names.join(", "))
        }
    }
}

/// Returns the names with their similarity to `typed`, the most similar first. A name that contains it counts as near.
fn by_similarity<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<(f64, &'a str)> {
    let lower = typed.to_lowercase();
    let similarity = |name: &str| {
        let is_part = lower.len() > 2 && name.contains(&lower);
        strsim::jaro_winkler(&lower, name).max(if is_part { MIN_SIMILARITY } else { 0.0 })
    };
    let others = known.into_iter().filter(|name| *name != typed);
    let mut all: Vec<(f64, &str)> = others.map(|name| (similarity(&name.to_lowercase()), name)).collect();
    all.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(b.1)));
    all.dedup();
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_near_names_are_offered() {
        let offer = |typed| did_you_mean(typed, ["snapshot", "large_commands", "loss", "snapshot"]);
        assert_eq!(offer("Snapshots").unwrap(), "did you mean `snapshot`?");
        assert_eq!(offer("large-command").unwrap(), "did you mean `large_commands`?");
        assert_eq!([offer("zebra"), offer("loss")], [None, None]);
    }

    #[test]
    fn a_long_list_is_never_offered_in_full() {
        let known = ["one", "two", "three", "four", "five", "six", "seven", "max_batch"];
        let offer = |typed, count| offer(typed, known.into_iter().take(count), "`list`");
        assert_eq!(offer("sevn", 8), "did you mean `seven`? `list` lists all");
        assert_eq!(offer("batch", 8), "did you mean `max_batch`? `list` lists all");
        assert_eq!(offer("fox", 8), "the nearest are `four`, `six`, `five`; `list` lists all");
        assert_eq!(offer("fox", 2), "available: one, two");
    }
}
