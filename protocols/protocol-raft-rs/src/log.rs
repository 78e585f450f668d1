//! The library's own logging, which is recorded only while a violation is being explained.

use std::fmt;

use protocol_core::simulation::Witness;
use slog::{Drain, KV, Key, Logger, Never, OwnedKVList, Record, Serializer};

/// Returns the logger of a replica.
pub(crate) fn logger() -> Logger {
    Logger::root(WitnessDrain, slog::o!())
}

struct WitnessDrain;

impl Drain for WitnessDrain {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        Witness::log(&Line(record));
        Ok(())
    }
}

/// A log record, formatted with its key-value pairs.
struct Line<'a>(&'a Record<'a>);

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.msg())?;
        self.0.kv().serialize(self.0, &mut Values(f)).map_err(|_| fmt::Error)
    }
}

struct Values<'a, 'b>(&'a mut fmt::Formatter<'b>);

impl Serializer for Values<'_, '_> {
    fn emit_arguments(&mut self, key: Key, value: &fmt::Arguments<'_>) -> slog::Result {
        Ok(write!(self.0, ", {key}: {value}")?)
    }
}
