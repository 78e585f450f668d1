//! Counts the reasons why blocks were disturbed. Reasons that differ only in their numbers count as one.

use std::collections::BTreeMap;

/// Returns how often each reason occurs. A number that differs between its occurrences becomes a range, as in
/// `delayed 3.1 to 8.4 % of the requests`.
pub(super) fn count_alike<'a>(reasons: impl Iterator<Item = &'a str>) -> BTreeMap<String, usize> {
    let mut by_wording: BTreeMap<Vec<&str>, Vec<Vec<&str>>> = BTreeMap::new();
    for reason in reasons {
        let (wording, numbers) = split_at_numbers(reason);
        by_wording.entry(wording).or_default().push(numbers);
    }
    let with_ranges = |(wording, occurrences): (Vec<&str>, Vec<Vec<&str>>)| {
        let range = |place: usize| range_of(occurrences.iter().filter_map(|one| one.get(place).copied()));
        let parts = wording.iter().enumerate().map(|(place, words)| format!("{words}{}", range(place)));
        (parts.collect(), occurrences.len())
    };
    by_wording.into_iter().map(with_ranges).collect()
}

/// Returns the texts before, between and after the numbers of a reason, and the numbers.
fn split_at_numbers(mut reason: &str) -> (Vec<&str>, Vec<&str>) {
    let (mut wording, mut numbers) = (Vec::new(), Vec::new());
    while let Some(start) = reason.find(|letter: char| letter.is_ascii_digit()) {
        let (words, rest) = reason.split_at(start);
        let end = rest.find(|letter: char| !letter.is_ascii_digit() && letter != '.').unwrap_or(rest.len());
        let number = rest[..end].trim_end_matches('.');
        wording.push(words);
        numbers.push(number);
        reason = &rest[number.len()..];
    }
    wording.push(reason);
    (wording, numbers)
}

/// Formats the lowest and the highest of the numbers, or only one if they are equal.
fn range_of<'a>(numbers: impl Iterator<Item = &'a str>) -> String {
    let value = |number: &str| number.parse().unwrap_or(f64::NAN);
    let mut numbers = numbers.collect::<Vec<_>>();
    numbers.sort_by(|a, b| value(a).total_cmp(&value(b)));
    match numbers.as_slice() {
        [lowest, .., highest] if lowest != highest => format!("{lowest} to {highest}"),
        equal => equal.first().copied().unwrap_or_default().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_differ_become_ranges_and_the_others_stay() {
        let reasons = [
            "stalls delayed 12.5 % of the 2000 requests, and so their p99.",
            "the quota was used up",
            "stalls delayed 3.1 % of the 2000 requests, and so their p99.",
            "stalls delayed 8.0 % of the 2000 requests, and so their p99.",
        ];
        let counted = [
            ("stalls delayed 3.1 to 12.5 % of the 2000 requests, and so their p99.".to_string(), 3),
            ("the quota was used up".to_string(), 1),
        ];
        assert_eq!(count_alike(reasons.into_iter()), counted.into());
    }
}
