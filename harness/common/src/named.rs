//! A protocol as a schedule runs it.

use std::collections::BTreeMap;

use protocol_core::Protocol;

/// A protocol under a name, with its settings.
#[derive(Clone, Copy)]
pub struct NamedProtocol<'a> {
    /// The name in files and messages.
    pub name: &'a str,
    /// The protocol.
    pub protocol: &'a dyn Protocol,
    /// The values of its tunables that are given.
    pub settings: &'a BTreeMap<String, f64>,
}
