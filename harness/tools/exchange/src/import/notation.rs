//! JSON, and EDN, the notation of Clojure, one entry at a time: a list of a million entries is never held as a whole.
//!
//! The libraries for both give whole trees, read large numbers as near ones or not at all, and stop at what Clojure prints of an
//! exception. Here numbers stay as they are written, and everything else is text.

use std::borrow::Cow;

/// Deeper nesting is not a history.
const MOST_DEPTH: usize = 50;

/// A value. Keywords, symbols, characters and truth values are text; sets are lists; tags are dropped.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Form<'a> {
    Nil,
    /// As it is written, without a mark of its type.
    Number(&'a str),
    Text(Cow<'a, str>),
    List(Vec<Form<'a>>),
    Map(Vec<(Form<'a>, Form<'a>)>),
}

impl Form<'_> {
    /// The value of a map's field. Programs of some languages begin names with a capital.
    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        let Form::Map(pairs) = self else { return None };
        let is_named = |key: &Form| matches!(key, Form::Text(key) if key.eq_ignore_ascii_case(name));
        pairs.iter().find(|(key, _)| is_named(key)).map(|(_, value)| value)
    }
}

/// Why a value can't be read.
type Problem = Cow<'static, str>;
const ENDS: &str = "the text ends within a value";

/// The entries of a text: values one after the other, or the elements of a list. Nothing comes after an error.
pub(super) struct Entries<'a> {
    text: &'a str,
    at: usize,
    /// Where the last entry begins.
    began: usize,
    /// The line of that entry, from 1.
    line: usize,
    is_json: bool,
    in_list: bool,
}

impl<'a> Entries<'a> {
    pub(super) fn new(text: &'a str) -> Entries<'a> {
        let first = text.trim_start_matches(|c: char| c.is_whitespace() || c == '[').strip_prefix('{');
        // Entries in EDN have keywords as names of their fields.
        let is_json = first.is_some_and(|fields| fields.trim_start().starts_with('"'));
        Entries { is_json, ..Entries::of_edn(text) }
    }

    pub(super) fn of_edn(text: &'a str) -> Entries<'a> {
        Entries { text, at: 0, began: 0, line: 1, is_json: false, in_list: false }
    }

    /// The next value, lists as a whole; none at the end.
    pub(super) fn value(&mut self) -> Option<Result<Form<'a>, Problem>> {
        if let Err(problem) = self.skip(0) {
            return Some(Err(problem));
        }
        self.peek().map(|_| self.form(0))
    }

    /// What was not read yet.
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Goes past blanks, comments and what is marked as not meant.
    fn skip(&mut self, depth: usize) -> Result<(), Problem> {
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
                self.inner(depth)?;
            } else {
                return Ok(());
            }
        }
    }

    /// The next value within another, or after what announces one.
    fn inner(&mut self, depth: usize) -> Result<Form<'a>, Problem> {
        if depth >= MOST_DEPTH {
            return Err(format!("a value is nested more than {MOST_DEPTH} levels deep").into());
        }
        self.skip(depth + 1)?;
        self.form(depth + 1)
    }

    fn form(&mut self, depth: usize) -> Result<Form<'a>, Problem> {
        let rest = self.rest();
        let Some(first) = rest.chars().next() else { return Err(ENDS.into()) };
        match first {
            '"' => self.text(),
            '[' | '(' => Ok(Form::List(self.list(depth)?)),
            '{' => self.map(depth),
            ']' | ')' | '}' => Err(format!("`{first}` closes nothing").into()),
            _ if self.is_json => self.word(),
            '#' if rest.starts_with("#{") => {
                self.at += 1;
                Ok(Form::List(self.list(depth)?))
            }
            // A pattern.
            '#' if rest.starts_with("#\"") => {
                self.at += 1;
                self.text()
            }
            // `##Inf` and its like.
            '#' if rest.starts_with("##") => self.word(),
            '#' => {
                self.at += end_of_word(rest);
                self.inner(depth)
            }
            '\\' => {
                let character = rest[1..].chars().next().ok_or(ENDS)?;
                let length = 1 + character.len_utf8();
                let length = length + end_of_word(&rest[length..]);
                self.at += length;
                Ok(Form::Text(rest[1..length].into()))
            }
            _ => self.word(),
        }
    }

    /// The elements up to the bracket that closes them.
    fn list(&mut self, depth: usize) -> Result<Vec<Form<'a>>, Problem> {
        let close = match self.peek() {
            Some(b'[') => b']',
            Some(b'(') => b')',
            _ => b'}',
        };
        self.at += 1;
        let mut elements = Vec::new();
        loop {
            self.skip(depth + 1)?;
            if self.peek() == Some(close) {
                self.at += 1;
                return Ok(elements);
            }
            elements.push(self.inner(depth)?);
        }
    }

    fn map(&mut self, depth: usize) -> Result<Form<'a>, Problem> {
        self.at += 1;
        let mut pairs = Vec::new();
        loop {
            self.skip(depth + 1)?;
            if self.peek() == Some(b'}') {
                self.at += 1;
                return Ok(Form::Map(pairs));
            }
            let key = self.inner(depth)?;
            if self.is_json {
                self.skip(depth)?;
                if !matches!(key, Form::Text(_)) || self.peek() != Some(b':') {
                    return Err("a field has no name, or no `:` after it".into());
                }
                self.at += 1;
            }
            pairs.push((key, self.inner(depth)?));
        }
    }

    fn text(&mut self) -> Result<Form<'a>, Problem> {
        let rest = &self.rest()[1..];
        let mut end = 0;
        loop {
            end += rest[end..].find(['"', '\\']).ok_or(ENDS)?;
            if rest.as_bytes()[end] == b'"' {
                break;
            }
            let escaped = rest[end + 1..].chars().next().ok_or(ENDS)?;
            end += 1 + escaped.len_utf8();
        }
        self.at += end + 2;
        let plain = &rest[..end];
        if !plain.contains('\\') {
            return Ok(Form::Text(plain.into()));
        }
        // Both notations write special characters alike, but EDN has line ends in texts too.
        let quoted = format!("\"{}\"", plain.replace('\n', "\\n").replace('\t', "\\t"));
        Ok(Form::Text(serde_json::from_str(&quoted).map_or_else(|_| plain.into(), Cow::Owned)))
    }

    /// A number, a keyword or another name.
    fn word(&mut self) -> Result<Form<'a>, Problem> {
        let rest = self.rest();
        let word = &rest[..end_of_word(rest)];
        self.at += word.len();
        // EDN marks whole numbers and fractions of any length.
        let number = if self.is_json { word } else { word.strip_suffix(['N', 'M']).unwrap_or(word) };
        let begins_as_one = number.trim_start_matches(['-', '+']).starts_with(|c: char| c.is_ascii_digit());
        match word {
            "nil" | "null" => Ok(Form::Nil),
            _ if begins_as_one && number.parse::<f64>().is_ok() => Ok(Form::Number(number)),
            // The last three are what programs write for numbers that are none.
            "true" | "false" | "NaN" | "Infinity" | "-Infinity" => Ok(Form::Text(word.into())),
            _ if self.is_json || word.is_empty() => {
                let shown: String = rest.chars().take_while(|c| *c != '\n').take(20).collect();
                Err(format!("`{shown}` is not a value").into())
            }
            _ => Ok(Form::Text(word.trim_start_matches(':').into())),
        }
    }

    /// The next entry, from within the list if they are in one.
    fn entry(&mut self) -> Option<Result<Form<'a>, Problem>> {
        loop {
            if let Err(problem) = self.skip(0) {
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
                    return Some(self.form(0));
                }
            }
            self.at += 1;
        }
    }
}

/// An entry with the line in which it begins, or why the text can't be read on.
pub(super) type InLine<'a> = Result<(usize, Form<'a>), String>;

impl<'a> Iterator for Entries<'a> {
    type Item = InLine<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.entry()?;
        Some(entry.map(|form| (self.line, form)).map_err(|problem| {
            (self.at, self.in_list) = (self.text.len(), false);
            format!("line {} is damaged or truncated: {problem}", self.line)
        }))
    }
}

/// Where a name or number ends.
fn end_of_word(text: &str) -> usize {
    let ends =
        |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '"' | '(' | ')' | '[' | ']' | '{' | '}');
    text.find(ends).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn texts_hold_what_they_say() {
        let text = r#"["a\"b" "line
two\n" "\u00e9\ud83e\udd80" \a \newline #"x+" ##Inf #_ left out :k #inst "2026" ; said
               #{1} #object [x "y"]]"#;
        let Some(Ok(Form::List(forms))) = Entries::of_edn(text).value() else { panic!("no list") };
        let one = Form::List(vec![Form::Number("1")]);
        let object = Form::List(vec![Form::Text("x".into()), Form::Text("y".into())]);
        let texts = ["a\"b", "line\ntwo\n", "é🦀", "a", "newline", "x+", "##Inf", "out", "k", "2026"];
        let texts: Vec<Form> = texts.into_iter().map(|text| Form::Text(text.into())).collect();
        assert_eq!(forms, [texts, vec![one, object]].concat());
    }

    proptest! {
        #[test]
        fn any_text_has_an_end(text in "[\\[\\](){}#\"\\\\:;,_ \n1aN/é.-]{0,40}", is_json: bool) {
            let entries = Entries { is_json, ..Entries::of_edn(&text) };
            prop_assert!(entries.count() <= text.len());
        }
    }
}
