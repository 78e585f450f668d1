//! Lists on the command line as people type them: with blanks after commas, and with `all`.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, TypedValueParser};
use clap::{Arg, Command, Error};

const ALL: &str = "all";

/// Reads a value without the blanks around it.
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

/// The names of a list; none when it says `all` and nothing is called so.
pub fn unless_all(names: &[String], is_known: impl Fn(&str) -> bool) -> &[String] {
    if names.iter().any(|name| name == ALL) && !is_known(ALL) { &[] } else { names }
}
