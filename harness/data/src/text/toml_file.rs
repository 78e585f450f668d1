//! Deserializes TOML files, with one-line errors that give the location, the problem and the fix.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, Error};

use super::Lines;
use super::rewritten::{NUMBER_TYPES, rewritten};
use crate::escape::printable;

/// The maximum number of characters of a file's line that an error message shows.
const MAX_LINE_CHARACTERS: usize = 60;
/// The keys of a table with a longer name are not located, because each of them holds a copy of the name.
const MAX_TABLE_NAME_BYTES: usize = 100;
/// The most keys of a table among which a wrong value is searched. Each costs one pass over the file.
const MAX_SEARCHED_KEYS: usize = 40;

/// Parses the text of a file. An error is one line without the file's name.
pub fn parse<T: DeserializeOwned + JsonSchema>(text: &str) -> Result<T, String> {
    parse_over(text, "")
}

/// Works like [`parse`], but takes the keys that the file or one of its top-level tables lacks from `defaults`.
pub fn parse_over<T: DeserializeOwned + JsonSchema>(text: &str, defaults: &str) -> Result<T, String> {
    let with_defaults = || {
        let mut file = DeTable::parse(text)?;
        for (name, usual) in DeTable::parse(defaults)?.into_inner() {
            let own = file.get_mut().entry(name).or_insert(usual.clone());
            if let (DeValue::Table(own), DeValue::Table(usual)) = (own.get_mut(), usual.into_inner()) {
                usual.into_iter().for_each(|(key, value)| _ = own.entry(key).or_insert(value));
            }
        }
        Ok(file)
    };
    let file = || with_defaults().map_err(|error: Error| explain_error::<T>(&error, text));
    T::deserialize(Deserializer::from(file()?)).or_else(|error| {
        let Some(key) = find_wrong_value::<T>(&error, text, file()?) else {
            return Err(explain_error::<T>(&error, text));
        };
        let message = format!("`{}`: {}", key.name, error.message().trim());
        Err(format_at_offset(text, Some(key.offset), &message) + &remedy::<T>(&error, text, Some(key.offset)))
    })
}

/// Finds the key with a wrong value if the parser points at its table, as it does in a table tagged with `kind`. The table's
/// keys are removed one after the other until the error is gone.
fn find_wrong_value<T: DeserializeOwned>(
    error: &Error,
    text: &str,
    file: Spanned<DeTable>,
) -> Option<FileKey> {
    fn remove(table: &mut DeTable, offset: usize) {
        *table = std::mem::take(table).into_iter().filter(|(key, _)| key.span().start != offset).collect();
        table.iter_mut().for_each(|(_, value)| remove_below(value.get_mut(), offset));
    }
    fn remove_below(value: &mut DeValue, offset: usize) {
        match value {
            DeValue::Table(table) => remove(table, offset),
            DeValue::Array(items) => items.iter_mut().for_each(|item| remove_below(item.get_mut(), offset)),
            _ => {}
        }
    }
    let is_of_value =
        ["invalid ", "unknown variant", "expected "].iter().any(|words| error.message().starts_with(words));
    let start = error.span().filter(|_| is_of_value)?.start;
    let search = |is_in_table: &dyn Fn(&FileKey) -> bool| {
        let mut file = file.clone();
        let keys = FileKey::all(text).into_iter();
        keys.filter(|key| is_in_table(key) && key.name != "kind").take(MAX_SEARCHED_KEYS).find_map(|key| {
            remove(file.get_mut(), key.offset);
            let left = T::deserialize(Deserializer::from(file.clone())).err();
            let is_gone = left
                .as_ref()
                .is_none_or(|left| (left.message(), left.span()) != (error.message(), error.span()));
            is_gone.then_some((key, left))
        })
    };
    let (outer, _) = search(&|key| key.table_offset == start && !key.path.is_empty())?;
    let is_below = |key: &FileKey| {
        key.offset > outer.offset && key.path.split_last() == Some((&outer.name, &outer.path))
    };
    // In a list of tables, a key that is missing afterwards says nothing about the wrong value.
    let inner = search(&is_below)
        .filter(|(_, left)| left.as_ref().is_none_or(|left| !left.message().starts_with("missing")));
    Some(inner.map_or(outer, |(key, _)| key))
}

/// Formats a parse error for a file of type `T`, with its line and a suggested fix.
pub(crate) fn explain_error<T: JsonSchema>(error: &Error, text: &str) -> String {
    one_line(error, text) + &remedy::<T>(error, text, error.span().map(|span| span.start))
}

fn line_at(text: &str, offset: usize) -> usize {
    Lines::of(text).number_at(offset)
}

/// Formats the parser's message with the line's number and text, but without the parser's multi-line excerpt.
fn one_line(error: &Error, text: &str) -> String {
    let message = error.message().trim().replace('\n', "; ");
    let of_key = FileKey::find_unknown(error, &FileKey::all(text)).map(|key| key.offset);
    format_at_offset(text, of_key.or(error.span().map(|span| span.start)), &message)
}

/// Formats a message about the value of a key, with its line if the file has that key. `index` chooses among several
/// tables with the same name.
pub fn at_key(text: &str, path: &[String], index: usize, message: &str) -> String {
    let keys = FileKey::all(text);
    let table = keys.iter().filter(|key| key.path == path[..path.len() - 1]).map(|key| key.table_offset);
    let table = table.collect::<BTreeSet<_>>().into_iter().nth(index);
    let is_it =
        |key: &&FileKey| Some(key.table_offset) == table && path.split_last() == Some((&key.name, &key.path));
    format_at_offset(text, keys.iter().find(is_it).map(|key| key.offset), message)
}

fn format_at_offset(text: &str, offset: Option<usize>, message: &str) -> String {
    let reason = match offset {
        Some(offset) => {
            let line_number = line_at(text, offset);
            let line = text.lines().nth(line_number - 1).unwrap_or_default().trim();
            let shown = match line.char_indices().nth(MAX_LINE_CHARACTERS) {
                Some((end, _)) => format!("{}…", &line[..end]),
                None => line.into(),
            };
            format!("line {line_number} (`{shown}`): {message}")
        }
        None => message.into(),
    };
    // The parser quotes keys from the file, which may contain any character.
    printable(&reason)
}

/// Returns a suggested fix to append to the parser's message, or an empty string if there is none. `offset` is the place of
/// the mistake.
fn remedy<T: JsonSchema>(error: &Error, text: &str, offset: Option<usize>) -> String {
    let schema = schemars::schema_for!(T).to_value();
    let mut tables = SchemaIndex { schema: &schema, keys: Vec::new() };
    tables.collect_keys(&schema, &Table::default());
    let file = FileKey::all(text);
    let written = FileKey::find_unknown(error, &file);
    let remedy = suggest_ascii(error, text).or_else(|| tables.suggest_brackets(text));
    let remedy = remedy.or_else(|| suggest_same_unit(error));
    let remedy = remedy.or_else(|| tables.suggest_table(unknown_key(error)?, written, &file));
    let remedy = remedy.or_else(|| suggest_parent_table(error, text));
    let remedy = remedy.or_else(|| tables.suggest_similar_key(written?, error));
    let remedy = remedy
        .or_else(|| suggest_spelling(error))
        .or_else(|| suggest_list(error))
        .or_else(|| suggest_value(error, text, offset?))
        .or_else(|| suggest_quotes(error, text));
    let remedy = remedy.or_else(|| {
        is_number_error(error, text)
            .then(|| "write a number as in 3000 or 0.5, and a count without a decimal point".into())
    });
    remedy.map(|remedy| format!("; {remedy}")).unwrap_or_default()
}

/// Looks in the line with the syntax error for a character that word processors and web pages substitute for a TOML
/// character.
fn suggest_ascii(error: &Error, text: &str) -> Option<String> {
    let line =
        text.lines().nth(line_at(text, error.span().filter(|_| DeTable::parse(text).is_err())?.start) - 1)?;
    line.split('#').next()?.chars().enumerate().find_map(|(index, character)| {
        let remedy = match character {
            '“' | '”' | '„' | '‘' | '’' => "a typographic quotation mark: write \" instead",
            '−' | '–' => "a dash: write - instead",
            '\u{200b}' | '\u{feff}' => "an invisible character: delete it",
            _ if character.is_whitespace() && !character.is_ascii() => {
                "a no-break or other special space: write a plain space instead"
            }
            _ => return None,
        };
        Some(format!("character {} is {remedy}", index + 1))
    })
}

/// Suggests the only expected key or value that differs from the unknown one just in case, in separators or by one
/// typo.
fn suggest_spelling(error: &Error) -> Option<String> {
    let message = error.message();
    let (_, rest) =
        message.split_once("unknown field `").or_else(|| message.split_once("unknown variant `"))?;
    let (typed, expected) = rest.split_once("`, expected ")?;
    let letters = |word: &str| {
        word.to_lowercase().chars().filter(|letter| letter.is_alphanumeric()).collect::<Vec<_>>()
    };
    let typed = letters(typed);
    let is_near = |name: &&str| {
        let name = letters(name);
        let start = name.iter().zip(&typed).take_while(|(one, other)| one == other).count();
        let name = &name[start..];
        let typed = &typed[start..];
        let end = name.iter().rev().zip(typed.iter().rev()).take_while(|(one, other)| one == other).count();
        match (&name[..name.len() - end], &typed[..typed.len() - end]) {
            ([], []) => true,
            ([] | [_], [] | [_]) => start + end >= 3,
            ([a, b], [c, d]) => (a, b) == (d, c),
            _ => false,
        }
    };
    let near: Vec<_> = expected.split('`').skip(1).step_by(2).filter(is_near).collect();
    near.first().filter(|_| near.len() == 1).map(|name| format!("write `{name}` instead"))
}

/// Suggests the only expected key with the same unit of three words, such as `bytes_per_s`. It fits better than a key of
/// another table that has the written name.
fn suggest_same_unit(error: &Error) -> Option<String> {
    let unit = |name: &str| name.rmatch_indices('_').nth(2).map(|(start, _)| name[start..].to_string());
    let written = unit(unknown_key(error)?)?;
    let (_, expected) = error.message().split_once(", expected ")?;
    let alike: Vec<_> =
        expected.split('`').skip(1).step_by(2).filter(|name| name.ends_with(&written)).collect();
    alike.first().filter(|_| alike.len() == 1).map(|name| format!("write `{name}` instead"))
}

/// Suggests quoting a key with a dot, such as a file name, which TOML otherwise reads as a table and a key.
fn suggest_quotes(error: &Error, text: &str) -> Option<String> {
    let line = text.lines().nth(line_at(text, error.span()?.start) - 1)?;
    let name = Some(line.split_once('=')?.0.trim())
        .filter(|name| name.contains('.') && !name.contains(['"', '\'']))?;
    (error.message().trim() == "invalid type: map, expected a string")
        .then(|| printable(&format!("write \"{name}\" with the quotation marks")))
}

/// Suggests a list where the file has a string of words.
fn suggest_list(error: &Error) -> Option<String> {
    let words = error
        .message()
        .trim()
        .strip_prefix("invalid type: string \"")?
        .strip_suffix("\", expected a sequence")?;
    let words = words.split([' ', ',']).filter(|word| !word.is_empty());
    let item = |word: &str| if word.parse::<f64>().is_ok() { word.into() } else { format!("\"{word}\"") };
    Some(printable(&format!("write a list, as in [{}]", words.map(item).collect::<Vec<_>>().join(", "))))
}

/// Suggests the form of a value that has the wrong type, or is no TOML.
fn suggest_value(error: &Error, text: &str, offset: usize) -> Option<String> {
    let expected = expected_type(error);
    if expected.is_none() && (DeTable::parse(text).is_ok() || error.message().contains("duplicate key")) {
        return None;
    }
    rewritten(text, offset, expected)
}

/// Returns the type that a value should have had, if the error is about its type.
fn expected_type(error: &Error) -> Option<&str> {
    let (_, rest) = error.message().split_once("invalid type: ")?;
    Some(rest.rsplit_once(", expected ")?.1.trim())
}

/// Suggests writing a table that is only implied by the header of a subtable, and therefore lacks its own keys.
fn suggest_parent_table(error: &Error, text: &str) -> Option<String> {
    let key = error.message().strip_prefix("missing field ")?.trim();
    let span = error.span()?;
    let start = text.get(..span.start)?.rfind('\n').map_or(0, |index| index + 1);
    let path = text.get(start..span.end)?.trim_start().strip_prefix('[')?.trim_start_matches('[');
    let is_above = text.get(span.end..)?.starts_with('.');
    is_above.then(|| format!("add the table `[{path}]` with the key {key} above this line"))
}

fn unknown_key(error: &Error) -> Option<&str> {
    let (_, rest) = error.message().split_once("unknown field `")?;
    rest.split_once('`').map(|(key, _)| key)
}

/// Returns whether the error concerns a value that should be a number or was meant as one: `1s`, `0,5`, `"3"`, `1e3`.
fn is_number_error(error: &Error, text: &str) -> bool {
    let message = error.message();
    if let Some(expected) = expected_type(error) {
        return NUMBER_TYPES.contains(&expected);
    }
    let line =
        error.span().and_then(|span| text.get(..span.start)).map_or(0, |before| before.matches('\n').count());
    let value =
        text.lines().nth(line).and_then(|line| line.split_once('=')).map(|(_, value)| value.trim_start());
    let begins_like_one =
        value.is_some_and(|value| value.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)));
    begins_like_one && text.parse::<toml::Table>().is_err() && !message.contains("duplicate key")
}

/// An occurrence of a key in a file.
struct FileKey {
    name: String,
    offset: usize,
    /// The path of the enclosing table, which begins at `table_offset`.
    path: Vec<String>,
    table_offset: usize,
    /// Whether the value is a table or an array of tables.
    is_table: bool,
    /// The value, if it is a string.
    text: Option<String>,
}

impl FileKey {
    /// Returns all keys of a file. The list is empty if the text is not valid TOML.
    fn all(text: &str) -> Vec<FileKey> {
        let mut keys = Vec::new();
        if let Ok(file) = DeTable::parse(text) {
            FileKey::collect(&Spanned::new(file.span(), DeValue::Table(file.into_inner())), &[], &mut keys);
        }
        keys
    }

    fn collect(node: &Spanned<DeValue>, path: &[String], keys: &mut Vec<FileKey>) {
        node.get_ref().as_array().into_iter().flatten().for_each(|item| FileKey::collect(item, path, keys));
        for (key, value) in node.get_ref().as_table().into_iter().flatten() {
            let name = key.get_ref().to_string();
            let first = value.get_ref().get(0).unwrap_or(value);
            if name.len() <= MAX_TABLE_NAME_BYTES {
                FileKey::collect(value, &[path, std::slice::from_ref(&name)].concat(), keys);
            }
            keys.push(FileKey {
                name,
                offset: key.span().start,
                path: path.to_vec(),
                table_offset: node.span().start,
                is_table: first.get_ref().is_table(),
                text: value.get_ref().as_str().map(String::from),
            });
        }
    }

    /// Finds the key that an error reports as unknown. In a table tagged with `kind`, the parser points at the table
    /// instead of the key.
    fn find_unknown<'a>(error: &Error, file: &'a [FileKey]) -> Option<&'a FileKey> {
        let name = unknown_key(error)?;
        let start = error.span()?.start;
        let named = file.iter().filter(|key| key.name == name && key.offset >= start);
        named.min_by_key(|key| (key.offset != start, key.table_offset != start, key.offset))
    }
}

/// A table of a file.
#[derive(Clone, Default)]
struct Table<'a> {
    path: Vec<&'a str>,
    /// Whether there can be several.
    is_array: bool,
    /// The `kind` that it must have.
    kind: Option<&'a str>,
}

/// The keys and tables that a file may contain, according to its type's schema.
struct SchemaIndex<'a> {
    schema: &'a Value,
    keys: Vec<(&'a str, Table<'a>)>,
}

impl<'a> SchemaIndex<'a> {
    fn collect_keys(&mut self, node: &'a Value, table: &Table<'a>) {
        let mut table = table.clone();
        table.kind = node.pointer("/properties/kind/const").and_then(Value::as_str).or(table.kind);
        if let Some(definition) = node["$ref"].as_str().and_then(|path| self.schema.pointer(&path[1..])) {
            self.collect_keys(definition, &table);
        }
        for choice in ["anyOf", "oneOf", "allOf"].iter().filter_map(|name| node[name].as_array()).flatten() {
            self.collect_keys(choice, &table);
        }
        if !node["items"].is_null() {
            self.collect_keys(&node["items"], &Table { is_array: true, ..table.clone() });
        }
        for (name, value) in node["properties"].as_object().into_iter().flatten() {
            self.keys.push((name, table.clone()));
            let path = table.path.iter().copied().chain([name.as_str()]).collect();
            self.collect_keys(value, &Table { path, is_array: false, kind: None });
        }
    }

    /// Suggests the table in which a key belongs, preferring the outermost one. Distant tables are ignored, because the
    /// key has another meaning there.
    fn suggest_table(&self, key: &str, written: Option<&FileKey>, file: &[FileKey]) -> Option<String> {
        let fits = |table: &&Table| {
            written.is_none_or(|written| {
                let shared =
                    table.path.iter().zip(&written.path).take_while(|(one, other)| *one == other).count();
                let is_near = shared == table.path.len() || shared + 1 >= written.path.len();
                is_near && (written.is_table || self.subtable(table, key).is_none())
            })
        };
        let places =
            || self.keys.iter().filter(|(name, _)| *name == key).map(|(_, table)| table).filter(fits);
        let place = places().min_by_key(|table| (table.path.len(), &table.path))?;
        let kinds: Vec<_> =
            places().filter(|table| table.path == place.path).filter_map(|table| table.kind).collect();
        let has_kind = file
            .iter()
            .filter(|key| key.name == "kind" && key.path == place.path)
            // If there are several such tables, use the one that contains the key.
            .filter(|key| {
                written.is_none_or(|one| one.path != key.path || one.table_offset == key.table_offset)
            })
            .any(|key| key.text.as_deref().is_some_and(|kind| kinds.contains(&kind)));
        let kind = match &kinds[..] {
            [kind] if !has_kind => format!(" with `kind = \"{kind}\"`"),
            [_, _, ..] if !has_kind => format!(" with one of the kinds `{}`", kinds.join("`, `")),
            _ => String::new(),
        };
        Some(match self.subtable(place, key).filter(|_| kind.is_empty()) {
            Some(table) => format!("write {}", table.header()),
            None if place.path.is_empty() => "it belongs at the top of the file".into(),
            None => format!("it belongs in {}{kind}", place.header()),
        })
    }

    /// Returns the subtable of `table` under `key`, if there is one.
    fn subtable(&self, table: &Table, key: &str) -> Option<&Table<'a>> {
        let mut tables = self.keys.iter().map(|(_, table)| table);
        tables.find(|one| {
            one.path.split_last().is_some_and(|(last, above)| *last == key && above == table.path)
        })
    }

    /// Suggests the only expected key that contains all words of the written key, differs only in the unit, or is its
    /// singular.
    fn suggest_similar_key(&self, written: &FileKey, error: &Error) -> Option<String> {
        let key = written.name.as_str();
        let stem = |name: &str| name.rsplit_once('_').map(|(stem, _)| stem.to_string());
        let is_similar = |name: &&str| {
            key.split('_').all(|word| name.split('_').any(|own| own == word))
                || stem(key).is_some_and(|own| stem(name) == Some(own))
                || key.strip_suffix('s') == Some(name)
        };
        let (_, expected) = error.message().split_once(", expected ")?;
        let names =
            self.keys.iter().map(|(name, _)| *name).filter(|name| expected.contains(&format!("`{name}`")));
        let similar: BTreeSet<_> = names.filter(is_similar).collect();
        similar.first().filter(|_| similar.len() == 1).map(|name| format!("write `{name}` instead"))
    }

    /// Finds the first table header that has single brackets instead of double ones, or the reverse.
    fn suggest_brackets(&self, text: &str) -> Option<String> {
        text.lines().find_map(|line| {
            let line = line.trim();
            let (path, is_array) = match line.strip_prefix("[[").and_then(|rest| rest.split_once("]]")) {
                Some((path, _)) => (path, true),
                None => (line.strip_prefix('[')?.split_once(']')?.0, false),
            };
            let path: Vec<&str> = path.split('.').map(str::trim).collect();
            let (_, table) =
                self.keys.iter().find(|(_, table)| table.path == path && table.is_array != is_array)?;
            let reason = if is_array {
                "this table can occur only once"
            } else {
                "this table can occur several times"
            };
            Some(format!("write {} instead of `{line}`: {reason}", table.header()))
        })
    }
}

impl Table<'_> {
    fn header(&self) -> String {
        let path = self.path.join(".");
        if self.is_array { format!("`[[{path}]]`") } else { format!("`[{path}]`") }
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    struct File {
        #[serde(default)]
        count: usize,
        #[serde(default)]
        share: f64,
        #[serde(default)]
        table: Inner,
        #[serde(default)]
        row: Vec<Inner>,
    }

    #[derive(Debug, Default, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields, default)]
    struct Inner {
        width: f64,
    }

    #[test]
    fn a_tagged_table_gets_the_line_of_its_key_and_the_hint_that_fits() {
        let error = |text: &str| {
            crate::scenario::Scenarios::parse("a", &format!("[[scenario]]\nname = 'a'\n{text}"))
                .unwrap_err()
                .to_string()
        };
        let quoted = error("[scenario.measure]\nkind = 'exact'\nclients = [1]\ncommits = '10'");
        assert!(quoted.contains("line 6 (`commits = '10'`): `commits`: invalid type"), "{quoted}");
        let nested = error("[scenario.measure]\nkind = 'exact'\n[scenario.measure.costs]\nrequest_ns = '10'");
        assert!(nested.contains("line 6 (`request_ns = '10'`)"), "{nested}");
        let misnamed = error("[scenario.deployment]\nbandwidth_bytes_per_s = 1e6");
        assert!(misnamed.ends_with("write `card_bytes_per_s` instead"), "{misnamed}");
    }

    #[test]
    fn slips_that_people_make_get_what_to_write() {
        insta::assert_snapshot!(
            [
                "width = 1",
                "[row]\nwidth = 1",
                "[[table]]\nwidth = 1",
                "count = 3.0",
                "count = 1e3",
                "count = \"3\"",
                "count = 3 000",
                "share = .5",
                "share = 0,5",
                "share = 1s",
                "share = 50%",
                "share = 0.5\nshare = 0.5",
                "Count = 3",
                "count = true",
            ]
            .map(|text| parse::<File>(text).unwrap_err())
            .join("\n")
        );
        for (text, remedy) in [
            (
                "count\u{a0}= 3",
                "character 6 is a no-break or other special space: write a plain space instead",
            ),
            ("count = “3”", "character 9 is a typographic quotation mark: write \" instead"),
            ("cuont = 3", "write `count` instead"),
            ("shar = 3", "write `share` instead"),
            ("row = 'a -b'", "write a list, as in [\"a\", \"-b\"]"),
        ] {
            let error = parse::<File>(text).unwrap_err();
            assert!(error.ends_with(remedy), "{error}");
        }
        let path = ["row", "width"].map(String::from);
        let second = at_key("[[row]]\nwidth = 1\n[[row]]\nwidth = 2", &path, 1, "too wide");
        assert_eq!(second, "line 4 (`width = 2`): too wide");
        parse::<File>("count = 1_000\nshare = 5e-1\n[table]\nwidth = 1\n[[row]]\nwidth = 1").unwrap();
    }
}
