//! Tests the adapter in virtual time.

use std::time::Duration;

use protocol_conformance::conformance::virtual_time::closed_loop;
use protocol_core::{Protocol, SimulationSpec, View};
use protocol_simplex::Simplex;

#[test]
fn a_leader_that_is_heard_late_at_the_start_is_not_skipped() {
    let mut spec = SimulationSpec::uniform(4, Duration::from_millis(1), 1);
    spec.links[2].iter_mut().take(4).for_each(|link| link.delay *= 10);
    let mut simulation = Simplex.simulate(&spec).unwrap();
    closed_loop(&mut *simulation, 0..2);
    assert_eq!(simulation.observe().view, Some(View(3)));
}
