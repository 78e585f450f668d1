//! A check of cluster sizes.

use std::time::Duration;

use protocol_core::{LaunchError, Protocol, SimulationSpec};

use super::agree;
use super::virtual_time::closed_loop;

const MAX_CLUSTER_SIZE: usize = 8;

/// Checks that small clusters commit, whether or not they tolerate a fault. Sizes that the descriptor rules out must be
/// refused with its rule.
pub fn clusters_of_every_size_commit_or_are_refused(protocol: &dyn Protocol) {
    let descriptor = protocol.descriptor();
    for replicas in (0..=MAX_CLUSTER_SIZE).chain([descriptor.cluster_sizes.1 + 1]) {
        let simulated = protocol.simulate(&SimulationSpec::uniform(replicas, Duration::from_millis(2), 1));
        match simulated {
            Ok(mut simulation) => {
                assert!(
                    descriptor.fits(replicas),
                    "{replicas} replicas were launched, which the descriptor rules out"
                );
                closed_loop(&mut *simulation, 0..20);
                agree(protocol, &mut *simulation, replicas, 20);
            }
            Err(refused) => {
                assert!(!descriptor.fits(replicas), "{replicas} replicas were refused: {refused}");
                assert!(
                    matches!(refused, LaunchError::ClusterSize { .. }),
                    "{replicas} replicas were refused, but not for their number: {refused}"
                );
                let rule = descriptor.particulars.sizes.map_or("", |sizes| sizes.rule);
                assert!(refused.to_string().contains(rule), "the refusal lacks the rule `{rule}`: {refused}");
            }
        }
    }
}
