//! Interns the values of a history, so that equal values have the same id however they are written: `1`, `1.0` and
//! `"1"`.

use indexmap::IndexSet;

use super::notation::ParsedValue;

/// The maximum number of elements shown when a list is formatted.
const MAX_SHOWN_ELEMENTS: usize = 10;

/// The index of an interned value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ValueId(u32);

impl ValueId {
    /// Returns the index as a number, for checkers that work only with numbers.
    pub(super) fn number(self) -> u64 {
        self.0.into()
    }

    /// Converts a result of `number` back into a value.
    pub(super) fn from_number(number: u64) -> ValueId {
        ValueId(number as u32)
    }
}

/// The value `nil` or `null`.
pub(super) const NIL: ValueId = ValueId(0);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Interned {
    Nil,
    Integer(i64),
    Text(Box<str>),
    List(Box<[ValueId]>),
    /// Alternating keys and values.
    Map(Box<[ValueId]>),
}

/// The type of a value. Numbers that are not 64-bit integers count as text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ValueType {
    Nil,
    Integer,
    Text,
    List,
    Map,
}

#[derive(Debug)]
pub(super) struct Values(IndexSet<Interned>);

impl Values {
    pub(super) fn new() -> Values {
        Values(IndexSet::from([Interned::Nil]))
    }

    fn intern(&mut self, interned: Interned) -> ValueId {
        // A text of at most 1 GiB has fewer than 2^32 values.
        ValueId(self.0.insert_full(interned).0 as u32)
    }

    pub(super) fn add(&mut self, form: &ParsedValue) -> ValueId {
        let interned = match form {
            ParsedValue::Nil => Interned::Nil,
            ParsedValue::Number(number) => normalise_number(number),
            ParsedValue::Text(text) => normalise_text(text),
            ParsedValue::List(forms) => Interned::List(forms.iter().map(|form| self.add(form)).collect()),
            ParsedValue::Map(pairs) => Interned::Map(
                pairs.iter().flat_map(|(name, value)| [self.add(name), self.add(value)]).collect(),
            ),
        };
        self.intern(interned)
    }

    pub(super) fn add_list(&mut self, elements: &[ValueId]) -> ValueId {
        self.intern(Interned::List(elements.into()))
    }

    pub(super) fn add_integer(&mut self, integer: i64) -> ValueId {
        self.intern(Interned::Integer(integer))
    }

    pub(super) fn add_text(&mut self, text: &str) -> ValueId {
        self.intern(normalise_text(text))
    }

    /// Returns the value as a string, if it is text.
    pub(super) fn as_text(&self, value: ValueId) -> Option<&str> {
        match &self.0[value.0 as usize] {
            Interned::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value as an integer, if it is one that fits into 64 bits.
    pub(super) fn as_integer(&self, value: ValueId) -> Option<i64> {
        if let Interned::Integer(number) = self.0[value.0 as usize] { Some(number) } else { None }
    }

    /// Returns the elements, if the value is a list.
    pub(super) fn as_list(&self, value: ValueId) -> Option<&[ValueId]> {
        match &self.0[value.0 as usize] {
            Interned::List(elements) => Some(elements),
            _ => None,
        }
    }

    pub(super) fn type_of(&self, value: ValueId) -> ValueType {
        match self.0[value.0 as usize] {
            Interned::Nil => ValueType::Nil,
            Interned::Integer(_) => ValueType::Integer,
            Interned::Text(_) => ValueType::Text,
            Interned::List(_) => ValueType::List,
            Interned::Map(_) => ValueType::Map,
        }
    }

    /// Returns whether the value is a list or a map.
    pub(super) fn is_collection(&self, value: ValueId) -> bool {
        matches!(self.type_of(value), ValueType::List | ValueType::Map)
    }

    /// Returns the value of the map's first field that has one of these names.
    pub(super) fn field(&self, value: ValueId, names: &[&str]) -> Option<ValueId> {
        let Interned::Map(pairs) = &self.0[value.0 as usize] else { return None };
        let is = |name: &str| names.iter().any(|known| known.eq_ignore_ascii_case(name));
        pairs.chunks_exact(2).find(|pair| self.as_text(pair[0]).is_some_and(is)).map(|pair| pair[1])
    }

    /// Formats a value for display, shortening long lists and maps.
    pub(super) fn format(&self, value: ValueId) -> String {
        let names = |values: &[ValueId]| {
            let more = (values.len() > MAX_SHOWN_ELEMENTS)
                .then(|| format!("… {} more", values.len() - MAX_SHOWN_ELEMENTS));
            values
                .iter()
                .take(MAX_SHOWN_ELEMENTS)
                .map(|one| self.format(*one))
                .chain(more)
                .collect::<Vec<_>>()
        };
        match &self.0[value.0 as usize] {
            Interned::Nil => "nothing".into(),
            Interned::Integer(number) => number.to_string(),
            Interned::Text(text) if text.is_empty() => "\"\"".into(),
            Interned::Text(text) => text.to_string(),
            Interned::List(values) => format!("[{}]", names(values).join(", ")),
            Interned::Map(values) => {
                let pairs: Vec<String> = names(values).chunks_exact(2).map(|pair| pair.join(": ")).collect();
                format!("{{{}}}", pairs.join(", "))
            }
        }
    }
}

/// Treats a string in the canonical form of an integer as that integer, because many programs write numbers as strings.
fn normalise_text(text: &str) -> Interned {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Interned::Integer(number),
        _ => Interned::Text(text.into()),
    }
}

/// Normalises a number. Integers of any length stay exact, and other numbers are rounded to `f64`.
fn normalise_number(text: &str) -> Interned {
    if let Ok(number) = text.parse::<i64>() {
        return Interned::Integer(number);
    }
    let digits = text.strip_prefix('+').unwrap_or(text);
    if digits.strip_prefix('-').unwrap_or(digits).bytes().all(|byte| byte.is_ascii_digit()) {
        return normalise_text(digits);
    }
    // An `f64` without a fraction is formatted without a decimal point, so it equals the integer.
    normalise_text(&text.parse::<f64>().map_or_else(|_| text.into(), |number| (number + 0.0).to_string()))
}

#[cfg(test)]
mod tests {
    use super::super::notation::Entries;
    use super::*;

    fn intern_all(text: &str) -> Vec<ValueId> {
        let mut values = Values::new();
        let list = values.add(&Entries::from_edn(&format!("[{text}]")).next_value().unwrap().unwrap());
        values.as_list(list).unwrap().to_vec()
    }

    #[test]
    fn equal_numbers_are_one_value_however_they_are_written() {
        for same in [
            "1 1.0 \"1\" +1 1N 1.0M 10e-1 1.",
            "0 -0.0 0.0",
            "2.5 2.50 25e-1 \"2.5\" 2.5M",
            "1e20 100000000000000000000N",
        ] {
            let all = intern_all(same);
            assert!(all.iter().all(|one| *one == all[0]), "{same}: {all:?}");
        }
        // The two long numbers would be equal as `f64`.
        let others = intern_all(
            "1 -1 \"01\" 1.5 nil \"\" true 123456789012345678901 123456789012345678902 1/2 [1] [1 1]",
        );
        let mut apart = others.clone();
        apart.sort_unstable();
        apart.dedup();
        assert_eq!(apart.len(), others.len(), "{others:?}");
    }
}
