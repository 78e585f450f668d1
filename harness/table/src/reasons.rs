//! Merges reasons that several rows share into one line, with their numbers as ranges.

/// Merges reasons that differ only in their numbers, and returns each with the names of its rows. The result is used
/// for lines such as `raft-rs, pbft: the generator reached 93.1 to 97.2 % of the offered load`.
pub(crate) fn merge_reasons<'a>(
    said: impl IntoIterator<Item = (&'a str, String)>,
) -> Vec<(Vec<&'a str>, String)> {
    let mut reasons: Vec<(Vec<&str>, Vec<Word>)> = Vec::new();
    for (name, reason) in said {
        let words: Vec<Word> = reason.split(' ').map(Word::parse).collect();
        match reasons.iter_mut().find(|(_, known)| differ_only_in_numbers(known, &words)) {
            Some((names, known)) => {
                names.push(name);
                known.iter_mut().zip(words).for_each(|(known, word)| known.widen(word));
            }
            None => reasons.push((vec![name], words)),
        }
    }
    let text = |words: Vec<Word>| words.into_iter().map(Word::into_text).collect::<Vec<_>>().join(" ");
    reasons.into_iter().map(|(names, words)| (names, text(words))).collect()
}

/// A word, or the minimum and the maximum of a number, each with its original text.
enum Word {
    Plain(String),
    Number([(f64, String); 2]),
}

impl Word {
    fn parse(word: &str) -> Word {
        match word.parse() {
            Ok(number) => Word::Number([(number, word.into()), (number, word.into())]),
            Err(_) => Word::Plain(word.into()),
        }
    }

    fn widen(&mut self, other: Word) {
        let (Word::Number([least, most]), Word::Number([other, _])) = (self, other) else { return };
        if other.0 < least.0 {
            *least = other;
        } else if other.0 > most.0 {
            *most = other;
        }
    }

    fn into_text(self) -> String {
        match self {
            Word::Plain(word) => word,
            Word::Number([(_, least), (_, most)]) if least == most => least,
            Word::Number([(_, least), (_, most)]) => format!("{least} to {most}"),
        }
    }
}

fn differ_only_in_numbers(a: &[Word], b: &[Word]) -> bool {
    let alike = |(a, b): (&Word, &Word)| match (a, b) {
        (Word::Plain(a), Word::Plain(b)) => a == b,
        (Word::Number(_), Word::Number(_)) => true,
        _ => false,
    };
    a.len() == b.len() && a.iter().zip(b).all(alike)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_differing_only_in_numbers_are_merged() {
        let reached = |share: &str| format!("the generator reached {share} % of the offered load");
        let said = [
            ("a", reached("93.1")),
            ("b", "logs are in memory".into()),
            ("c", reached("97.2")),
            ("d", reached("91.0")),
            ("a", "logs are in memory".into()),
        ];
        let expected =
            [(vec!["a", "c", "d"], reached("91.0 to 97.2")), (vec!["b", "a"], "logs are in memory".into())];
        assert_eq!(merge_reasons(said), expected);
        assert_eq!(merge_reasons([("a", reached("93.1"))]), [(vec!["a"], reached("93.1"))]);
    }
}
