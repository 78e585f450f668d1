//! Names of Byzantine behaviours in files and on the command line.

use protocol_core::Behaviour;
use thiserror::Error;

/// The error for an unknown behaviour name.
#[derive(Debug, Error)]
#[error("there is no behaviour `{name}`; available: {known}")]
pub struct UnknownBehaviour {
    name: String,
    known: String,
}

/// Returns the behaviour with this name.
pub fn named(name: &str) -> Result<Behaviour, UnknownBehaviour> {
    let mut all = Behaviour::ALL_LIES.into_iter().chain([Behaviour::Honest]);
    all.find(|behaviour| behaviour.name() == name).ok_or_else(|| UnknownBehaviour {
        name: name.into(),
        known: Behaviour::ALL_LIES.map(Behaviour::name).join(", "),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_behaviour_is_found_by_its_name() {
        for behaviour in Behaviour::ALL_LIES {
            assert_eq!(named(behaviour.name()).unwrap(), behaviour);
        }
        let refused = named("lazy").unwrap_err().to_string();
        assert!(refused.contains("`lazy`") && refused.contains("equivocate"), "{refused}");
    }
}
