//! Interns the values of a history, so that equal values have the same id however they are written: `1`, `1.0` and
//! `"1"`.

use indexmap::IndexSet;

use super::notation::Form;

/// The maximum number of elements shown when a list is formatted.
const MOST_NAMED: usize = 10;

/// The index of an interned value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Value(u32);

impl Value {
    /// Returns the index as a number, for checkers that work only with numbers.
    pub(super) fn number(self) -> u64 {
        self.0.into()
    }

    /// Converts a result of `number` back into a value.
    pub(super) fn of_number(number: u64) -> Value {
        Value(number as u32)
    }
}

/// The value `nil` or `null`.
pub(super) const NIL: Value = Value(0);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Kept {
    Nil,
    Whole(i64),
    Text(Box<str>),
    List(Box<[Value]>),
    /// Alternating keys and values.
    Map(Box<[Value]>),
}

#[derive(Debug)]
pub(super) struct Values(IndexSet<Kept>);

impl Values {
    pub(super) fn new() -> Values {
        Values(IndexSet::from([Kept::Nil]))
    }

    fn keep(&mut self, kept: Kept) -> Value {
        // A text of at most 1 GiB has fewer than 2^32 values.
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

    /// Returns the value as a string, if it is text.
    pub(super) fn word(&self, value: Value) -> Option<&str> {
        match &self.0[value.0 as usize] {
            Kept::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value as an integer, if it is one that fits into 64 bits.
    pub(super) fn whole(&self, value: Value) -> Option<i64> {
        if let Kept::Whole(number) = self.0[value.0 as usize] { Some(number) } else { None }
    }

    /// Returns the elements, if the value is a list.
    pub(super) fn list(&self, value: Value) -> Option<&[Value]> {
        match &self.0[value.0 as usize] {
            Kept::List(elements) => Some(elements),
            _ => None,
        }
    }

    /// Returns whether the value is a list or a map.
    pub(super) fn has_parts(&self, value: Value) -> bool {
        matches!(&self.0[value.0 as usize], Kept::List(_) | Kept::Map(_))
    }

    /// Returns the value of the map's first field that has one of these names.
    pub(super) fn field(&self, value: Value, names: &[&str]) -> Option<Value> {
        let Kept::Map(pairs) = &self.0[value.0 as usize] else { return None };
        let is = |name: &str| names.iter().any(|known| known.eq_ignore_ascii_case(name));
        pairs.chunks_exact(2).find(|pair| self.word(pair[0]).is_some_and(is)).map(|pair| pair[1])
    }

    /// Formats a value for display, shortening long lists and maps.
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

/// Treats a string in the canonical form of an integer as that integer, because many programs write numbers as strings.
fn text_of(text: &str) -> Kept {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Kept::Whole(number),
        _ => Kept::Text(text.into()),
    }
}

/// Normalises a number. Integers of any length stay exact, and other numbers are rounded to `f64`.
fn number_of(text: &str) -> Kept {
    if let Ok(number) = text.parse::<i64>() {
        return Kept::Whole(number);
    }
    let digits = text.strip_prefix('+').unwrap_or(text);
    if digits.strip_prefix('-').unwrap_or(digits).bytes().all(|byte| byte.is_ascii_digit()) {
        return text_of(digits);
    }
    // An `f64` without a fraction is formatted without a decimal point, so it equals the integer.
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
        // The two long numbers would be equal as `f64`.
        let others =
            all("1 -1 \"01\" 1.5 nil \"\" true 123456789012345678901 123456789012345678902 1/2 [1] [1 1]");
        let mut apart = others.clone();
        apart.sort_unstable();
        apart.dedup();
        assert_eq!(apart.len(), others.len(), "{others:?}");
    }
}
