//! The values of a history, each kept once, so that equal ones are the same however they are written: `1`, `1.0` and `"1"`.

use indexmap::IndexSet;

use super::notation::Form;

/// Elements of a list that its name has.
const MOST_NAMED: usize = 10;

/// A value, by its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Value(u32);

impl Value {
    /// For checks that know numbers only.
    pub(super) fn number(self) -> u64 {
        self.0.into()
    }

    /// The value of such a number.
    pub(super) fn of_number(number: u64) -> Value {
        Value(number as u32)
    }
}

/// What is there instead of a value.
pub(super) const NIL: Value = Value(0);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Kept {
    Nil,
    Whole(i64),
    Text(Box<str>),
    List(Box<[Value]>),
    /// Names and values in turn.
    Map(Box<[Value]>),
}

#[derive(Debug)]
pub(super) struct Values(IndexSet<Kept>);

impl Values {
    pub(super) fn new() -> Values {
        Values(IndexSet::from([Kept::Nil]))
    }

    fn keep(&mut self, kept: Kept) -> Value {
        // Of 1 GiB of text there are fewer than 2^32.
        Value(self.0.insert_full(kept).0 as u32)
    }

    pub(super) fn add(&mut self, form: &Form) -> Value {
        let kept = match form {
            Form::Nil => Kept::Nil,
            Form::Number(number) => number_of(number),
            Form::Text(text) => text_of(text),
            Form::List(forms) => Kept::List(forms.iter().map(|form| self.add(form)).collect()),
            Form::Map(pairs) => {
                Kept::Map(pairs.iter().flat_map(|(name, value)| [self.add(name), self.add(value)]).collect())
            }
        };
        self.keep(kept)
    }

    pub(super) fn add_list(&mut self, elements: &[Value]) -> Value {
        self.keep(Kept::List(elements.into()))
    }

    pub(super) fn add_text(&mut self, text: &str) -> Value {
        self.keep(text_of(text))
    }

    /// A text.
    pub(super) fn word(&self, value: Value) -> Option<&str> {
        match &self.0[value.0 as usize] {
            Kept::Text(text) => Some(text),
            _ => None,
        }
    }

    /// A whole number of up to 64 bits.
    pub(super) fn whole(&self, value: Value) -> Option<i64> {
        if let Kept::Whole(number) = self.0[value.0 as usize] { Some(number) } else { None }
    }

    /// The elements of a list.
    pub(super) fn list(&self, value: Value) -> Option<&[Value]> {
        match &self.0[value.0 as usize] {
            Kept::List(elements) => Some(elements),
            _ => None,
        }
    }

    /// Whether it is a list or a map.
    pub(super) fn has_parts(&self, value: Value) -> bool {
        matches!(&self.0[value.0 as usize], Kept::List(_) | Kept::Map(_))
    }

    /// The value of a map's field that has one of these names.
    pub(super) fn field(&self, value: Value, names: &[&str]) -> Option<Value> {
        let Kept::Map(pairs) = &self.0[value.0 as usize] else { return None };
        let is = |name: &str| names.iter().any(|known| known.eq_ignore_ascii_case(name));
        pairs.chunks_exact(2).find(|pair| self.word(pair[0]).is_some_and(is)).map(|pair| pair[1])
    }

    /// A value as people read it, long ones cut short.
    pub(super) fn name(&self, value: Value) -> String {
        let names = |values: &[Value]| {
            let more = (values.len() > MOST_NAMED).then(|| format!("… {} more", values.len() - MOST_NAMED));
            values.iter().take(MOST_NAMED).map(|one| self.name(*one)).chain(more).collect::<Vec<_>>()
        };
        match &self.0[value.0 as usize] {
            Kept::Nil => "nothing".into(),
            Kept::Whole(number) => number.to_string(),
            Kept::Text(text) if text.is_empty() => "\"\"".into(),
            Kept::Text(text) => text.to_string(),
            Kept::List(values) => format!("[{}]", names(values).join(", ")),
            Kept::Map(values) => {
                let pairs: Vec<String> = names(values).chunks_exact(2).map(|pair| pair.join(": ")).collect();
                format!("{{{}}}", pairs.join(", "))
            }
        }
    }
}

/// A text that is a number's only way to be written stands for the number: many programs write numbers as text.
fn text_of(text: &str) -> Kept {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Kept::Whole(number),
        _ => Kept::Text(text.into()),
    }
}

/// Whole numbers are exact at any length, and others as near as computers have them.
fn number_of(text: &str) -> Kept {
    if let Ok(number) = text.parse::<i64>() {
        return Kept::Whole(number);
    }
    let digits = text.strip_prefix('+').unwrap_or(text);
    if digits.strip_prefix('-').unwrap_or(digits).bytes().all(|byte| byte.is_ascii_digit()) {
        return text_of(digits);
    }
    // A whole one is written without a point.
    text_of(&text.parse::<f64>().map_or_else(|_| text.into(), |number| (number + 0.0).to_string()))
}

#[cfg(test)]
mod tests {
    use super::super::notation::Entries;
    use super::*;

    fn all(text: &str) -> Vec<Value> {
        let mut values = Values::new();
        let list = values.add(&Entries::of_edn(&format!("[{text}]")).value().unwrap().unwrap());
        values.list(list).unwrap().to_vec()
    }

    #[test]
    fn equal_numbers_are_one_value_however_they_are_written() {
        for same in [
            "1 1.0 \"1\" +1 1N 1.0M 10e-1 1.",
            "0 -0.0 0.0",
            "2.5 2.50 25e-1 \"2.5\" 2.5M",
            "1e20 100000000000000000000N",
        ] {
            let all = all(same);
            assert!(all.iter().all(|one| *one == all[0]), "{same}: {all:?}");
        }
        // Of the two long ones a computer's fractions are the same.
        let others =
            all("1 -1 \"01\" 1.5 nil \"\" true 123456789012345678901 123456789012345678902 1/2 [1] [1 1]");
        let mut apart = others.clone();
        apart.sort_unstable();
        apart.dedup();
        assert_eq!(apart.len(), others.len(), "{others:?}");
    }
}
