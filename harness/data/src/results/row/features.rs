//! The cargo features with which a program was built.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The cargo features of a program's own package, its adapters and their libraries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Features {
    /// The features of the program's own package.
    pub own: BTreeSet<String>,
    /// The features of the adapters and their libraries, by package.
    pub libraries: BTreeMap<String, BTreeSet<String>>,
}

impl Features {
    /// Returns each feature that only some of the builds have, with whether each of them has it. A library's feature is
    /// named `package/feature`, and counts only if all builds have that library. The program's own come first.
    pub fn differing(builds: &[&Features]) -> Vec<(String, Vec<bool>)> {
        let mut packages = vec![(String::new(), builds.iter().map(|build| &build.own).collect::<Vec<_>>())];
        for name in builds.first().into_iter().flat_map(|build| build.libraries.keys()) {
            let of_builds: Option<_> = builds.iter().map(|build| build.libraries.get(name)).collect();
            packages.extend(of_builds.map(|of_builds| (format!("{name}/"), of_builds)));
        }
        let mut differing = Vec::new();
        for (prefix, of_builds) in packages {
            for feature in of_builds.iter().copied().flatten().collect::<BTreeSet<_>>() {
                let states: Vec<bool> = of_builds.iter().map(|enabled| enabled.contains(feature)).collect();
                differing.extend(states.contains(&false).then(|| (format!("{prefix}{feature}"), states)));
            }
        }
        differing
    }

    /// Describes each feature that differs in `head`, as in `cargo feature dhat off → on`.
    pub fn changes_in(&self, head: &Features) -> Vec<String> {
        let describe = |(name, states): (String, Vec<bool>)| {
            format!("cargo feature {name} {}", if states[0] { "on → off" } else { "off → on" })
        };
        Features::differing(&[self, head]).into_iter().map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_libraries_of_both_builds_are_compared() {
        let set = |name: &str| BTreeSet::from([name.to_string()]);
        let base = Features {
            own: BTreeSet::new(),
            libraries: [("raft".into(), set("protobuf")), ("foca".into(), set("std"))].into(),
        };
        let head = Features { own: set("fast"), libraries: [("raft".into(), BTreeSet::new())].into() };
        assert_eq!(
            base.changes_in(&head),
            ["cargo feature fast off → on", "cargo feature raft/protobuf on → off"]
        );
    }
}
