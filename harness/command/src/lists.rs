//! Parsing of lists on the command line, which may contain spaces after commas, or the word `all`.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, TypedValueParser};
use clap::{Arg, Command, Error};

const ALL: &str = "all";

/// A value parser that trims surrounding whitespace and then calls the inner parser.
#[derive(Clone)]
pub struct Trimmed<P>(pub P);

impl<P: TypedValueParser> TypedValueParser for Trimmed<P> {
    type Value = P::Value;

    fn parse_ref(
        &self,
        command: &Command,
        argument: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Self::Value, Error> {
        let trimmed = value.to_str().map_or(value, |text| OsStr::new(text.trim()));
        self.0.parse_ref(command, argument, trimmed)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}

/// Returns `names`, or an empty slice if they include `all` and no known item has that name.
pub fn empty_if_all(names: &[String], is_known: impl Fn(&str) -> bool) -> &[String] {
    if names.iter().any(|name| name == ALL) && !is_known(ALL) { &[] } else { names }
}
