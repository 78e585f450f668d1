//! Lets the name of a family, such as `gossip`, stand for its protocols.

use std::collections::BTreeSet;

use crate::suite::Suite;

/// Returns the protocols of the family with this name. The list is empty if a protocol has that name, or no family does.
pub fn members(suite: &Suite, name: &str) -> Vec<String> {
    let of_family = suite.all().iter().filter(|one| one.protocol.descriptor().family.name() == name);
    of_family.filter(|_| suite.get(name).is_err()).map(|one| one.name.clone()).collect()
}

/// Returns `names` with each family replaced by its protocols, and without duplicates.
pub fn expand(suite: &Suite, names: &[String]) -> Vec<String> {
    let of_name = |name: &String| match members(suite, name) {
        members if members.is_empty() => vec![name.clone()],
        members => members,
    };
    let mut seen = BTreeSet::new();
    names.iter().flat_map(of_name).filter(|name| seen.insert(name.clone())).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use consensus_bench_load::reference::Reference;
    use protocol_core::Protocol;

    use super::*;

    #[test]
    fn a_family_stands_for_its_protocols_unless_one_has_its_name() {
        let family = Reference.descriptor().family.name();
        let mut suite = Suite::default();
        for name in ["a", "b"] {
            suite.register(name, Arc::new(Reference), [].into()).unwrap();
        }
        let names = ["b", family, "other"].map(String::from);
        assert_eq!(expand(&suite, &names), ["b", "a", "other"]);
        let error = suite.get(family).err().unwrap().to_string();
        assert!(error.ends_with("one protocol is needed here: name one of a, b"), "{error}");
        suite.register(family, Arc::new(Reference), [].into()).unwrap();
        assert_eq!(expand(&suite, &names), names);
    }
}
