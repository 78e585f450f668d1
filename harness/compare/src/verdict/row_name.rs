//! The name of a row. Policies, files and command lines spell it as `BENCHMARK/PROTOCOL`, and only this module reads that text.

use std::fmt;
use std::ops::Deref;

/// The name of a row: a benchmark, a protocol, and whatever else tells it from others.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowName {
    /// The spelling, which the patterns of a policy match.
    text: String,
    benchmark: String,
    protocol: String,
    read_mode: Option<String>,
    details: Vec<Detail>,
}

/// A part of a row's name that follows the protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Detail {
    /// A seed, as in `seed=2` or `wide_seed=2`.
    Seed(String),
    /// A tunable with its value.
    Setting(String, String),
    /// A committed schedule, a test, or the network and the storage.
    Label(String),
}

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
        &self.benchmark
    }

    /// Returns the protocol without its mode of reads, or an empty name if the row has none.
    pub fn protocol(&self) -> &str {
        &self.protocol
    }

    /// Returns what follows the protocol, such as `seed=2`.
    pub fn detail(&self) -> Option<String> {
        let details: Vec<String> = self.details.iter().map(Detail::to_string).collect();
        (!details.is_empty()).then(|| details.join("/"))
    }

    /// Returns the tunable and the value under which the row runs, if that is all that follows the protocol.
    pub fn setting(&self) -> Option<(&str, f64)> {
        let [Detail::Setting(name, value)] = &self.details[..] else { return None };
        Some((name, value.parse().ok()?))
    }

    /// Returns the name of the row under the usual seed and settings.
    pub fn usual(&self) -> RowName {
        format!("{}/{}", self.benchmark, self.subject()).into()
    }

    /// Returns the protocol with its mode of reads and its details.
    pub fn without_benchmark(&self) -> String {
        self.spell(&self.protocol, |_| true)
    }

    /// Returns [`without_benchmark`](Self::without_benchmark), but without a seed or a setting.
    pub fn subject(&self) -> String {
        self.spell(&self.protocol, |detail| matches!(detail, Detail::Label(_)))
    }

    /// Returns the benchmark with the mode of reads and the details.
    pub fn without_protocol(&self) -> String {
        self.spell(&self.benchmark, |_| true)
    }

    fn spell(&self, first: &str, is_kept: impl Fn(&&Detail) -> bool) -> String {
        let mode = self.read_mode.iter().map(|mode| format!(":{mode}"));
        let details = self.details.iter().filter(is_kept).map(|detail| format!("/{detail}"));
        [first.to_string()].into_iter().chain(mode).chain(details).collect()
    }
}

impl<T: Into<String>> From<T> for RowName {
    fn from(name: T) -> RowName {
        let text: String = name.into();
        let (benchmark, subject) = split_row(&text);
        let subject = subject.unwrap_or_default();
        RowName {
            benchmark: benchmark.into(),
            protocol: without_read_mode(subject).into(),
            read_mode: subject.split_once(':').map(|(_, mode)| mode.into()),
            details: text.split('/').skip(2).map(Detail::parse).collect(),
            text,
        }
    }
}

impl Detail {
    fn parse(text: &str) -> Detail {
        match text.split_once('=') {
            Some(("seed" | "varied_seed" | "wide_seed", _)) => Detail::Seed(text.into()),
            Some((name, value)) => Detail::Setting(name.into(), value.into()),
            None => Detail::Label(text.into()),
        }
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Detail::Seed(text) | Detail::Label(text) => f.write_str(text),
            Detail::Setting(name, value) => write!(f, "{name}={value}"),
        }
    }
}

impl Deref for RowName {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl PartialEq<&str> for RowName {
    fn eq(&self, other: &&str) -> bool {
        self.text == *other
    }
}

impl PartialEq<String> for RowName {
    fn eq(&self, other: &String) -> bool {
        self.text == *other
    }
}

impl fmt::Display for RowName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_its_parts() {
        let row = RowName::from("reads/a:lease/seed=2");
        assert_eq!((row.benchmark(), row.protocol(), row.detail()), ("reads", "a", Some("seed=2".into())));
        assert_eq!(
            [row.without_benchmark(), row.without_protocol()],
            ["a:lease/seed=2", "reads:lease/seed=2"]
        );
        assert_eq!((row.setting(), &*row.usual()), (None, "reads/a:lease"));
        assert_eq!(RowName::from("idle/a/b_flag=1").setting(), Some(("b_flag", 1.0)));
        let bare = RowName::from("instructions");
        assert_eq!((bare.protocol(), bare.without_protocol().as_str()), ("", "instructions"));
    }
}
