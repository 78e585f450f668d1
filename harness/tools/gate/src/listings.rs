//! Asks the programs of both sides for their protocols, and pairs them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use consensus_bench_compare::identity::note_on_versions;
use consensus_bench_compare::pairing::{Host, Pairing};
use consensus_bench_compare::sides::{BASE, ComparisonError, HEAD, SideFailure, SideSetup};
use consensus_bench_process::child::{QUICK, output_of};
use consensus_bench_run::reading::read_modes;
use consensus_bench_run::suite::Registration;
use consensus_bench_table::distinct;
use serde::Deserialize;

use crate::sides::BuiltPrograms;

/// The protocols that the programs of base and head list.
pub(crate) struct Listings<'a> {
    built: &'a BuiltPrograms,
    listed: [Vec<ListedProtocol>; 2],
}

/// A protocol as its program lists it.
#[derive(Deserialize)]
struct ListedProtocol {
    name: String,
    /// The library or the server, with its version.
    #[serde(default)]
    implementation: String,
    /// Whether it can be measured in a long closed loop.
    closed_loop: bool,
    /// The settings that it is registered with.
    settings: BTreeMap<String, f64>,
}

impl<'a> Listings<'a> {
    pub(crate) fn of(built: &'a BuiltPrograms) -> Result<Self, ComparisonError> {
        Ok(Listings {
            built,
            listed: [list_protocols(&built.base, BASE)?, list_protocols(&built.head, HEAD)?],
        })
    }

    /// Returns the names of the protocols that either side has, in the head's order.
    pub(crate) fn names(&self) -> Vec<&str> {
        distinct(self.listed.iter().rev().flatten().map(|one| one.name.as_str()))
    }

    /// Returns the names of the protocols of base and head that can be measured in a long closed loop.
    pub(crate) fn with_closed_loops(&self) -> [Vec<String>; 2] {
        self.listed
            .each_ref()
            .map(|side| side.iter().filter(|one| one.closed_loop).map(|one| one.name.clone()).collect())
    }

    /// Returns the names of the protocols that only the base has.
    pub(crate) fn removed(&self) -> impl Iterator<Item = &str> {
        let [base, head] = &self.listed;
        base.iter().map(|one| one.name.as_str()).filter(|name| head.iter().all(|one| one.name != *name))
    }

    /// Returns the note on the versions of a pairing's sides, unless they run one version of a library.
    pub(crate) fn note_on_versions(&self, pairing: &Pairing) -> Option<String> {
        let name = &pairing.sides[HEAD].protocol;
        let [base, head] = self.listed.each_ref().map(|side| side.iter().find(|one| one.name == *name));
        let versions = [base?, head?].map(|one| one.implementation.as_str());
        (pairing.host != Host::Library || versions[BASE] != versions[HEAD])
            .then(|| note_on_versions(versions))
    }

    /// Returns a protocol that both programs have, each with its own settings. `own` is the protocol in this program.
    pub(crate) fn pairing(&self, name: &str, own: Option<&Registration>) -> Option<Pairing> {
        let [base, head] = self.listed.each_ref().map(|side| side.iter().find(|one| one.name == name));
        let (base, head) = base.zip(head)?;
        let setup = |program: &Path, listed: &ListedProtocol| SideSetup {
            program: program.into(),
            protocol: name.into(),
            settings: listed.settings.clone(),
        };
        Some(Pairing {
            // The replicas of a protocol that this program does not know may be anywhere.
            host: own.map_or(Host::Processes, Host::of),
            read_modes: own.map(|own| read_modes(&own.protocol.descriptor())).unwrap_or_default(),
            tunables: own.map(|own| own.protocol.descriptor().tunables).unwrap_or_default(),
            is_gossip: !head.closed_loop,
            ..Pairing::new([setup(&self.built.base, base), setup(&self.built.head, head)])
        })
    }
}

fn list_protocols(program: &Path, side: usize) -> Result<Vec<ListedProtocol>, ComparisonError> {
    #[derive(Deserialize)]
    struct Listing {
        protocols: Vec<ListedProtocol>,
    }
    let of_side = if side == BASE { ComparisonError::Base } else { ComparisonError::Head };
    let failed = |reason: String| of_side(SideFailure::Failed, reason);
    let output = output_of(Command::new(program).args(["list", "--format", "json"]), QUICK)
        .map_err(|error| failed(format!("its program can't be started: {error}")))?;
    if output.status.code().is_none() {
        return Err(failed(format!(
            "it crashed at startup ({}): build it again; {}",
            output.status, output.stderr
        )));
    }
    let no_list = |reason: String| {
        failed(format!("its program lists no protocols ({reason}): compare with a later commit"))
    };
    if !output.status.success() {
        return Err(no_list(output.reason()));
    }
    serde_json::from_slice(&output.stdout)
        .map(|listing: Listing| listing.protocols)
        .map_err(|error| no_list(error.to_string()))
}
