//! The version that a row measured, and whether that version is outdated.

/// The release series that have a successor, with the year in which each began.
const SUPERSEDED: [(&str, &str, u32); 10] = [
    ("etcd", "3.4.", 2019),
    ("etcd", "3.5.", 2021),
    ("zookeeper", "3.8.", 2022),
    ("nats", "2.9.", 2022),
    ("nats", "2.10.", 2023),
    ("rabbitmq", "3.10.", 2022),
    ("rabbitmq", "3.12.", 2023),
    ("redis", "7.0.", 2022),
    ("libraft", "0.15.", 2022),
    // Debian's 0.9.4 reports its version as 0.8.2.
    ("serf", "0.8.", 2020),
];

/// The prefix of the descriptions of this project's own implementations.
const OWN_PREFIX: &str = "our own";

/// Returns a protocol's name with its version on a second line, preceded by the library's name if that differs.
pub fn with_version(protocol: &str, implementation: &str) -> String {
    let words = implementation.split([',', ':', '(']).next().unwrap_or_default().trim_end();
    let is_version =
        |(_, version): &(&str, &str)| version.starts_with(|letter: char| letter.is_ascii_digit());
    // A replica program has its language between its name and its version.
    let of_program = || implementation.rsplit_once(' ').filter(|(name, _)| name.ends_with(')'));
    let Some((name, version)) = words.split_once(' ').filter(is_version).or(of_program().filter(is_version))
    else {
        return if words.starts_with(OWN_PREFIX) {
            format!("{protocol}\n{OWN_PREFIX}")
        } else {
            protocol.into()
        };
    };
    let old = SUPERSEDED
        .iter()
        .find(|(product, series, _)| protocol.starts_with(product) && version.starts_with(series));
    let remark = match old {
        Some((.., year)) => format!(", old ({year})"),
        None if ["-alpha", "-beta", "-rc"].iter().any(|mark| version.contains(mark)) => {
            ", pre-release".into()
        }
        None => String::new(),
    };
    let library = if protocol.starts_with(name) { String::new() } else { format!("{name} ") };
    format!("{protocol}\n{library}{version}{remark}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_and_pre_releases_are_marked() {
        assert_eq!(with_version("nats", "nats 2.9.10"), "nats\n2.9.10, old (2022)");
        assert_eq!(with_version("nats", "nats 2.90.1"), "nats\n2.90.1");
        assert_eq!(
            with_version("openraft", "openraft 0.10.0-alpha.37"),
            "openraft\n0.10.0-alpha.37, pre-release"
        );
        assert_eq!(with_version("swim", "foca 2.0.0 (SWIM)"), "swim\nfoca 2.0.0");
        assert_eq!(with_version("pbft", "this repository"), "pbft");
        assert_eq!(with_version("abd", "our own: ABD (Attiya et al. 1995)"), "abd\nour own");
        assert_eq!(
            with_version("etcd-raft", "etcd raft (Go) 3.4.23"),
            "etcd-raft\netcd raft (Go) 3.4.23, old (2019)"
        );
    }
}
