//! Former spellings of flags, which released programs accepted and scripts may still use.
//!
//! They are replaced before clap sees the command line, so that no command, help text or completion script has to know
//! them.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Arg, Command};
use consensus_bench_command::values::typed_time;

use super::failure::Failure;

/// A flag that some commands no longer offer.
pub(super) struct FormerFlag {
    /// The commands that accept it, as they are typed.
    pub(super) commands: &'static [&'static str],
    pub(super) name: &'static str,
    pub(super) meaning: Meaning,
}

/// The meaning of a former flag in terms of the current ones.
#[derive(Clone, Copy)]
pub(super) enum Meaning {
    /// The current flag, with the same value.
    Same(&'static str),
    /// The current flag, which takes a time. The former value is a number of this unit.
    Time(&'static str, Duration),
    /// The current flag, which takes percentages. The former values are fractions of 1.
    Percent(&'static str),
    /// The flag takes a value and has no effect, for this reason.
    NoEffect(&'static str),
}

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const NOISE: &[&str] = &["calibrate noise", "calibrate-gate"];

const fn former(commands: &'static [&'static str], name: &'static str, meaning: Meaning) -> FormerFlag {
    FormerFlag { commands, name, meaning }
}

pub(super) const FORMER_FLAGS: &[FormerFlag] = &[
    former(&["list", "run", "profile", "tune"], "profile", Meaning::Same("preset")),
    former(&["run"], "save", Meaning::Same("save-baseline")),
    former(&["run", "tune"], "delay-ms", Meaning::Time("delay", MILLISECOND)),
    former(&["explore"], "liars", Meaning::Same("byzantine")),
    former(&["explore"], "horizon-ms", Meaning::Time("horizon", MILLISECOND)),
    former(&["compare"], "all", Meaning::Same("verbose")),
    former(&["compare", "gate", "pair"], "details", Meaning::Same("verbose")),
    former(&["prove"], "schedules", Meaning::Same("seeds")),
    former(&["history export"], "to", Meaning::Same("format")),
    former(&["profile"], "time", Meaning::Same("duration")),
    former(&["check"], "seconds", Meaning::Time("duration", SECOND)),
    former(&["record"], "for", Meaning::Same("duration")),
    former(&["tune"], "apply", Meaning::Same("output")),
    former(&["tune"], "live", Meaning::Same("adapt")),
    former(&["tune"], "rate-per-s", Meaning::Same("rate")),
    former(&["tune"], "trials", Meaning::Same("blocks")),
    former(&["tune"], "block-ms", Meaning::Time("block-duration", MILLISECOND)),
    former(&["tune"], "interval-ms", Meaning::Time("interval-duration", MILLISECOND)),
    former(&["tune"], "cycles", Meaning::NoEffect("`tune` injects no faults")),
    former(&["tune"], "size", Meaning::NoEffect("`tune` measures no joining replicas and no groups")),
    former(&["quorums"], "read-share", Meaning::Percent("reads")),
    former(NOISE, "effects", Meaning::Percent("slowdown")),
    former(NOISE, "blocks", Meaning::Same("data")),
    former(&["calibrate validate", "validate"], "block-s", Meaning::Time("block-duration", SECOND)),
];

impl Meaning {
    /// Returns the name of the current flag, or `None` if there is none.
    pub(super) fn current_name(self) -> Option<&'static str> {
        match self {
            Meaning::Same(name) | Meaning::Time(name, _) | Meaning::Percent(name) => Some(name),
            Meaning::NoEffect(_) => None,
        }
    }

    /// Converts a former value. Returns `None` if it needs no conversion, or is invalid and left for clap to report.
    fn convert(self, value: &str) -> Option<String> {
        let number = |text: &str| text.trim().parse::<f64>().ok();
        match self {
            Meaning::Time(_, unit) => {
                Duration::try_from_secs_f64(number(value)? * unit.as_secs_f64()).ok().map(typed_time)
            }
            Meaning::Percent(_) => {
                // Shift the decimal point in the text, because 0.07 × 100 is not 7 in floating point.
                let percent = |text| Some(number(&format!("{}e2", number(text)?))?.to_string());
                Some(value.split(',').map(percent).collect::<Option<Vec<_>>>()?.join(","))
            }
            Meaning::Same(_) | Meaning::NoEffect(_) => None,
        }
    }
}

/// A command line that has only current spellings.
#[derive(Debug, Default)]
pub(super) struct Respelled {
    pub(super) words: Vec<OsString>,
    /// A line for each flag that was dropped because it has no effect.
    pub(super) notes: Vec<String>,
}

/// Replaces the former spellings in a command line, whose first word is the program. Fails if a flag is given in two
/// spellings.
pub(super) fn respell(
    program: &Command,
    words: impl IntoIterator<Item = OsString>,
) -> Result<Respelled, Failure> {
    let mut words = words.into_iter().peekable();
    let mut line = Respelled { words: words.next().into_iter().collect(), notes: Vec::new() };
    let mut command = program;
    let mut path = Vec::new();
    // The flags so far, each by its current name and by the name that was typed.
    let mut given: Vec<(&str, &str)> = Vec::new();
    while let Some(word) = words.next() {
        if word == "--" {
            line.words.push(word);
            line.words.extend(words);
            break;
        }
        if let Some(below) = command.find_subcommand(&word) {
            command = below;
            path.push(below.get_name());
        }
        let Some((name, mut value)) = split_flag(command, &word) else {
            line.words.push(word);
            continue;
        };
        let former = find_former(&path.join(" "), &name);
        if let Some(Meaning::NoEffect(reason)) = former.map(|former| former.meaning) {
            value.or_else(|| words.next());
            line.notes.push(format!("`--{name}` has no effect, because {reason}"));
            continue;
        }
        let current = former.and_then(|former| former.meaning.current_name()).unwrap_or(&name);
        let Some((current, flag)) = long_flags(command).find(|(long, _)| *long == current) else {
            line.words.push(word);
            continue;
        };
        let typed = former.map_or(current, |former| former.name);
        if let Some((_, other)) = given.iter().find(|(name, other)| *name == current && *other != typed) {
            return Err(Failure::usage(format!(
                "`--{other}` and `--{typed}` are the same flag: give only `--{current}`"
            )));
        }
        given.push((current, typed));
        let is_value_next = value.is_none() && needs_value(flag);
        if is_value_next {
            // Another flag is not a value. Leave it, so that clap reports the missing value.
            value = words.next_if(|next| !next.as_encoded_bytes().starts_with(b"--"));
        }
        match former {
            Some(former) => line.words.push(joined(current, former.meaning, value)),
            None => line.words.extend([word].into_iter().chain(value.filter(|_| is_value_next))),
        }
    }
    Ok(line)
}

fn find_former(command: &str, name: &str) -> Option<&'static FormerFlag> {
    FORMER_FLAGS.iter().find(|former| former.name == name && former.commands.contains(&command))
}

fn long_flags(command: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    command.get_arguments().filter_map(|flag| Some((flag.get_long()?, flag)))
}

/// Returns whether a flag can't stand without a value.
fn needs_value(flag: &Arg) -> bool {
    flag.get_action().takes_values() && flag.get_num_args().is_none_or(|values| values.min_values() > 0)
}

/// Splits a word into the long name of its flag and the value after `=`. Returns `None` if the word is not a flag.
fn split_flag(command: &Command, word: &OsString) -> Option<(String, Option<OsString>)> {
    let is_short = |flag: &Arg| flag.get_short().is_some_and(|short| *word == *format!("-{short}"));
    if let Some((name, _)) = long_flags(command).find(|(_, flag)| is_short(flag)) {
        return Some((name.into(), None));
    }
    let flag = word.to_str()?.strip_prefix("--")?;
    Some(flag.split_once('=').map_or((flag.into(), None), |(name, value)| (name.into(), Some(value.into()))))
}

/// Returns the current flag with its converted value, as one word.
fn joined(current: &str, meaning: Meaning, value: Option<OsString>) -> OsString {
    let mut word = OsString::from(format!("--{current}"));
    if let Some(value) = value {
        word.push("=");
        word.push(value.to_str().and_then(|text| meaning.convert(text)).map_or(value, OsString::from));
    }
    word
}
