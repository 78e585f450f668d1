//! A streaming parser for JSON and for EDN, Clojure's notation. It yields one entry at a time, so a list of a million
//! entries is never held as a whole.
//!
//! The existing libraries for both notations build whole trees, round or reject large numbers, and fail on exceptions
//! printed by Clojure. This parser keeps numbers as they are written and treats other atoms as text.

use std::borrow::Cow;

/// The maximum nesting depth. No real history is nested more deeply.
const MAX_DEPTH: usize = 50;

/// A parsed value. Keywords, symbols, characters and booleans become text, sets become lists, and tags are dropped.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ParsedValue<'a> {
    Nil,
    /// A number as it is written, without a type suffix.
    Number(&'a str),
    Text(Cow<'a, str>),
    List(Vec<ParsedValue<'a>>),
    Map(Vec<(ParsedValue<'a>, ParsedValue<'a>)>),
}

impl ParsedValue<'_> {
    /// Returns the value of a map's field. Case is ignored, because some languages capitalise field names.
    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        let ParsedValue::Map(pairs) = self else { return None };
        let is_named =
            |key: &ParsedValue| matches!(key, ParsedValue::Text(key) if key.eq_ignore_ascii_case(name));
        pairs.iter().find(|(key, _)| is_named(key)).map(|(_, value)| value)
    }
}

/// The message of a parse error.
type ParseError = Cow<'static, str>;
const UNEXPECTED_END: &str = "the text ends within a value";

/// An iterator over the entries of a text, which are consecutive values or the elements of a list. It ends after an
/// error.
pub(super) struct Entries<'a> {
    text: &'a str,
    at: usize,
    /// The byte offset of the most recent entry.
    began: usize,
    /// The line number of that entry, starting at 1.
    line: usize,
    is_json: bool,
    in_list: bool,
}

impl<'a> Entries<'a> {
    pub(super) fn new(text: &'a str) -> Entries<'a> {
        let first = text.trim_start_matches(|c: char| c.is_whitespace() || c == '[').strip_prefix('{');
        // JSON has strings as field names, whereas EDN has keywords.
        let is_json = first.is_some_and(|fields| fields.trim_start().starts_with('"'));
        Entries { is_json, ..Entries::from_edn(text) }
    }

    pub(super) fn from_edn(text: &'a str) -> Entries<'a> {
        Entries { text, at: 0, began: 0, line: 1, is_json: false, in_list: false }
    }

    /// Parses the next value, reading a list as a whole. Returns `None` at the end of the text.
    pub(super) fn next_value(&mut self) -> Option<Result<ParsedValue<'a>, ParseError>> {
        if let Err(problem) = self.skip_ignored(0) {
            return Some(Err(problem));
        }
        self.peek().map(|_| self.parse_form(0))
    }

    /// Returns the unread text.
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Skips whitespace, comments and values discarded with `#_`.
    fn skip_ignored(&mut self, depth: usize) -> Result<(), ParseError> {
        loop {
            let rest = self.rest();
            let begins = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
            self.at += rest.len() - begins.len();
            if self.is_json {
                return Ok(());
            }
            if begins.starts_with(';') {
                self.at += begins.find('\n').unwrap_or(begins.len());
            } else if begins.starts_with("#_") {
                self.at += 2;
                self.parse_nested(depth)?;
            } else {
                return Ok(());
            }
        }
    }

    /// Parses the next value one level deeper: inside a collection, or after a tag or `#_`.
    fn parse_nested(&mut self, depth: usize) -> Result<ParsedValue<'a>, ParseError> {
        if depth >= MAX_DEPTH {
            return Err(format!("a value is nested more than {MAX_DEPTH} levels deep").into());
        }
        self.skip_ignored(depth + 1)?;
        self.parse_form(depth + 1)
    }

    fn parse_form(&mut self, depth: usize) -> Result<ParsedValue<'a>, ParseError> {
        let rest = self.rest();
        let Some(first) = rest.chars().next() else { return Err(UNEXPECTED_END.into()) };
        match first {
            '"' => self.parse_string(),
            '[' | '(' => Ok(ParsedValue::List(self.parse_list(depth)?)),
            '{' => self.parse_map(depth),
            ']' | ')' | '}' => Err(format!("`{first}` has no opening bracket").into()),
            _ if self.is_json => self.parse_atom(),
            '#' if rest.starts_with("#{") => {
                self.at += 1;
                Ok(ParsedValue::List(self.parse_list(depth)?))
            }
            // A regular expression.
            '#' if rest.starts_with("#\"") => {
                self.at += 1;
                self.parse_string()
            }
            // A symbolic value such as `##Inf`.
            '#' if rest.starts_with("##") => self.parse_atom(),
            '#' => {
                self.at += atom_len(rest);
                self.parse_nested(depth)
            }
            '\\' => {
                let character = rest[1..].chars().next().ok_or(UNEXPECTED_END)?;
                let length = 1 + character.len_utf8();
                let length = length + atom_len(&rest[length..]);
                self.at += length;
                Ok(ParsedValue::Text(rest[1..length].into()))
            }
            _ => self.parse_atom(),
        }
    }

    /// Parses the elements up to the closing bracket.
    fn parse_list(&mut self, depth: usize) -> Result<Vec<ParsedValue<'a>>, ParseError> {
        let close = match self.peek() {
            Some(b'[') => b']',
            Some(b'(') => b')',
            _ => b'}',
        };
        self.at += 1;
        let mut elements = Vec::new();
        loop {
            self.skip_ignored(depth + 1)?;
            if self.peek() == Some(close) {
                self.at += 1;
                return Ok(elements);
            }
            elements.push(self.parse_nested(depth)?);
        }
    }

    fn parse_map(&mut self, depth: usize) -> Result<ParsedValue<'a>, ParseError> {
        self.at += 1;
        let mut pairs = Vec::new();
        loop {
            self.skip_ignored(depth + 1)?;
            if self.peek() == Some(b'}') {
                self.at += 1;
                return Ok(ParsedValue::Map(pairs));
            }
            let key = self.parse_nested(depth)?;
            if self.is_json {
                self.skip_ignored(depth)?;
                if !matches!(key, ParsedValue::Text(_)) || self.peek() != Some(b':') {
                    return Err("a field has no name, or no `:` after it".into());
                }
                self.at += 1;
            }
            pairs.push((key, self.parse_nested(depth)?));
        }
    }

    fn parse_string(&mut self) -> Result<ParsedValue<'a>, ParseError> {
        let rest = &self.rest()[1..];
        let mut end = 0;
        loop {
            end += rest[end..].find(['"', '\\']).ok_or(UNEXPECTED_END)?;
            if rest.as_bytes()[end] == b'"' {
                break;
            }
            let escaped = rest[end + 1..].chars().next().ok_or(UNEXPECTED_END)?;
            end += 1 + escaped.len_utf8();
        }
        self.at += end + 2;
        let plain = &rest[..end];
        if !plain.contains('\\') {
            return Ok(ParsedValue::Text(plain.into()));
        }
        // Both notations use the same escapes, but EDN also allows literal line breaks in strings.
        let quoted = format!("\"{}\"", plain.replace('\n', "\\n").replace('\t', "\\t"));
        Ok(ParsedValue::Text(serde_json::from_str(&quoted).map_or_else(|_| plain.into(), Cow::Owned)))
    }

    /// Parses a number, a keyword or another name.
    fn parse_atom(&mut self) -> Result<ParsedValue<'a>, ParseError> {
        let rest = self.rest();
        let word = &rest[..atom_len(rest)];
        self.at += word.len();
        // EDN marks arbitrary-precision integers with `N` and decimals with `M`.
        let number = if self.is_json { word } else { word.strip_suffix(['N', 'M']).unwrap_or(word) };
        let begins_as_one = number.trim_start_matches(['-', '+']).starts_with(|c: char| c.is_ascii_digit());
        match word {
            "nil" | "null" => Ok(ParsedValue::Nil),
            _ if begins_as_one && number.parse::<f64>().is_ok() => Ok(ParsedValue::Number(number)),
            // Some programs write the last three for non-finite numbers.
            "true" | "false" | "NaN" | "Infinity" | "-Infinity" => Ok(ParsedValue::Text(word.into())),
            _ if self.is_json || word.is_empty() => {
                let shown: String = rest.chars().take_while(|c| *c != '\n').take(20).collect();
                Err(format!("`{shown}` is not a value").into())
            }
            _ => Ok(ParsedValue::Text(word.trim_start_matches(':').into())),
        }
    }

    /// Parses the next entry, stepping into a top-level list if there is one.
    fn next_entry(&mut self) -> Option<Result<ParsedValue<'a>, ParseError>> {
        loop {
            if let Err(problem) = self.skip_ignored(0) {
                return Some(Err(problem));
            }
            match self.peek() {
                Some(b'[' | b'(') if !self.in_list => self.in_list = true,
                Some(b']' | b')') if self.in_list => self.in_list = false,
                None if self.in_list => return Some(Err("the text ends within a list".into())),
                None => return None,
                Some(_) => {
                    self.line += self.text[self.began..self.at].matches('\n').count();
                    self.began = self.at;
                    return Some(self.parse_form(0));
                }
            }
            self.at += 1;
        }
    }
}

/// An entry with the number of its first line, or the error that stopped parsing.
pub(super) type EntryResult<'a> = Result<(usize, ParsedValue<'a>), String>;

impl<'a> Iterator for Entries<'a> {
    type Item = EntryResult<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.next_entry()?;
        Some(entry.map(|form| (self.line, form)).map_err(|problem| {
            self.at = self.text.len();
            self.in_list = false;
            format!("line {} is damaged or truncated: {problem}", self.line)
        }))
    }
}

/// Returns the length in bytes of the name or number at the start of `text`.
fn atom_len(text: &str) -> usize {
    let ends =
        |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '"' | '(' | ')' | '[' | ']' | '{' | '}');
    text.find(ends).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn edn_strings_characters_and_tags_are_parsed() {
        let text = r#"["a\"b" "line
two\n" "\u00e9\ud83e\udd80" \a \newline #"x+" ##Inf #_ left out :k #inst "2026" ; said
               #{1} #object [x "y"]]"#;
        let Some(Ok(ParsedValue::List(forms))) = Entries::from_edn(text).next_value() else {
            panic!("no list")
        };
        let one = ParsedValue::List(vec![ParsedValue::Number("1")]);
        let object = ParsedValue::List(vec![ParsedValue::Text("x".into()), ParsedValue::Text("y".into())]);
        let texts = ["a\"b", "line\ntwo\n", "é🦀", "a", "newline", "x+", "##Inf", "out", "k", "2026"];
        let texts: Vec<ParsedValue> = texts.into_iter().map(|text| ParsedValue::Text(text.into())).collect();
        assert_eq!(forms, [texts, vec![one, object]].concat());
    }

    proptest! {
        #[test]
        fn parsing_terminates_on_any_text(text in "[\\[\\](){}#\"\\\\:;,_ \n1aN/é.-]{0,40}", is_json: bool) {
            let entries = Entries { is_json, ..Entries::from_edn(&text) };
            prop_assert!(entries.count() <= text.len());
        }
    }
}
