//! Finds the known names that a user may have meant.

const MAX_SUGGESTIONS: usize = 3;
/// The least Jaro-Winkler similarity of a suggestion, and how far it may be below that of the best one.
const MIN_SIMILARITY: f64 = 0.8;
const MAX_GAP: f64 = 0.04;

/// Returns a question that offers the names nearest to `typed`, or `None` if none is near.
pub fn did_you_mean<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let lower = typed.to_lowercase();
    let mut near: Vec<(f64, &str)> = known
        .into_iter()
        .filter(|name| *name != typed)
        .map(|name| (strsim::jaro_winkler(&lower, &name.to_lowercase()), name))
        .filter(|(similarity, _)| *similarity >= MIN_SIMILARITY)
        .collect();
    near.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(b.1)));
    near.dedup();
    let least = near.first()?.0 - MAX_GAP;
    let best = near.iter().take(MAX_SUGGESTIONS).filter(|(similarity, _)| *similarity >= least);
    let names: Vec<String> = best.map(|(_, name)| format!("`{name}`")).collect();
    Some(format!("did you mean {}?", names.join(" or ")))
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
}
