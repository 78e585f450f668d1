//! The name of a row. Policies, files and command lines spell it as `BENCHMARK/PROTOCOL`, and only this module takes it apart.

use std::fmt;
use std::ops::Deref;

/// The name of a row: a benchmark, a protocol, and whatever else tells it from others, such as a seed or a setting.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowName(String);

/// Returns the benchmark and the protocol of a name such as `snapshot/raft-rs`.
pub fn split_row(row: &str) -> (&str, Option<&str>) {
    let mut parts = row.split('/');
    (parts.next().unwrap_or_default(), parts.next())
}

/// Returns a protocol's name without its mode of reads, such as `raft-rs` for `raft-rs:quorum`.
pub fn without_read_mode(protocol: &str) -> &str {
    protocol.split_once(':').map_or(protocol, |(name, _)| name)
}

impl RowName {
    /// Returns the benchmark.
    pub fn benchmark(&self) -> &str {
        split_row(&self.0).0
    }

    /// Returns the protocol without its mode of reads, or an empty name if the row has none.
    pub fn protocol(&self) -> &str {
        without_read_mode(split_row(&self.0).1.unwrap_or_default())
    }

    /// Returns what follows the protocol, such as `seed=2`.
    pub fn detail(&self) -> Option<&str> {
        self.0.splitn(3, '/').nth(2)
    }

    /// Returns the name without its setting, and that setting, such as `batch_commands=8`. Returns `None` if it has none.
    pub fn split_setting(&self) -> Option<(&str, &str)> {
        let setting = self.detail().filter(|detail| detail.contains('=') && !detail.starts_with("seed="))?;
        Some((&self.0[..self.0.len() - setting.len() - 1], setting))
    }

    /// Returns the protocol with its mode of reads and the detail.
    pub fn without_benchmark(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, rest)| rest)
    }

    /// Returns [`without_benchmark`](Self::without_benchmark), but without a seed or a setting.
    pub fn subject(&self) -> &str {
        let whole = self.without_benchmark();
        whole
            .split_once('/')
            .filter(|(_, detail)| detail.contains('='))
            .map_or(whole, |(protocol, _)| protocol)
    }

    /// Returns the benchmark with the mode of reads and the detail.
    pub fn without_protocol(&self) -> String {
        format!("{}{}", self.benchmark(), &self.without_benchmark()[self.protocol().len()..])
    }
}

impl<T: Into<String>> From<T> for RowName {
    fn from(name: T) -> RowName {
        RowName(name.into())
    }
}

impl Deref for RowName {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl PartialEq<&str> for RowName {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

impl PartialEq<String> for RowName {
    fn eq(&self, other: &String) -> bool {
        self.0 == *other
    }
}

impl fmt::Display for RowName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_its_parts() {
        let row = RowName::from("reads/a:lease/seed=2");
        assert_eq!((row.benchmark(), row.protocol(), row.detail()), ("reads", "a", Some("seed=2")));
        assert_eq!(
            [row.without_benchmark(), &row.without_protocol()],
            ["a:lease/seed=2", "reads:lease/seed=2"]
        );
        assert_eq!(row.split_setting(), None);
        assert_eq!(RowName::from("idle/a/b_flag=1").split_setting(), Some(("idle/a", "b_flag=1")));
        let bare = RowName::from("instructions");
        assert_eq!((bare.protocol(), bare.without_protocol().as_str()), ("", "instructions"));
    }
}
