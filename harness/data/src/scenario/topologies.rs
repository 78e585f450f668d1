//! Reads each topology once, however many scenarios and events of a file name it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::topology::{self, Topology, TopologyError};

/// The topologies that have been read, by reference.
#[derive(Default)]
pub(super) struct Topologies(RefCell<BTreeMap<String, Rc<Topology>>>);

impl Topologies {
    /// Returns the same topology as [`topology::resolve`].
    pub(super) fn resolve(&self, reference: &str) -> Result<Rc<Topology>, TopologyError> {
        if let Some(known) = self.0.borrow().get(reference) {
            return Ok(known.clone());
        }
        let read = Rc::new(topology::resolve(reference)?);
        self.0.borrow_mut().insert(reference.into(), read.clone());
        Ok(read)
    }
}
