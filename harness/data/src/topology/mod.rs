//! Topologies as plain data: the locations of replicas, and the delays between them.

mod check;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::escape::read_printable;
use crate::text;
use protocol_core::LinkSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use toml::de::DeTable;

/// The topologies that ship with the harness, with the files they are read from.
const BUILT_IN: [(&str, &str); 7] = [
    ("lan", include_str!("../../topologies/lan.toml")),
    ("metro", include_str!("../../topologies/metro.toml")),
    ("wan3", include_str!("../../topologies/wan3.toml")),
    ("wan5", include_str!("../../topologies/wan5.toml")),
    ("planet13", include_str!("../../topologies/planet13.toml")),
    ("jitter", include_str!("../../topologies/jitter.toml")),
    ("far_follower", include_str!("../../topologies/far_follower.toml")),
];

/// Regions, the links between them, and the locations of replicas and clients.
///
/// Matrices have a row for each region a message comes from and a column for each it goes to, in the order of
/// `regions`; the diagonal is the link between two replicas of one region. A replica's link to itself is perfect.
///
/// [`parse`], [`read`], [`built_in`] and [`resolve`] return checked topologies. A topology constructed in code must
/// pass [`Topology::check`] before it is used.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Topology {
    /// Name, as given on the command line and shown in results.
    pub name: String,
    /// A description of the network that the topology models.
    #[serde(default, deserialize_with = "read_printable")]
    pub about: String,
    /// The source and date of the numbers, and the method by which one-way delays were derived from round trips.
    #[serde(default, deserialize_with = "read_printable")]
    pub source: String,
    /// Names of the regions.
    pub regions: Vec<String>,
    /// One-way delays in milliseconds, from row to column.
    pub one_way_ms: Vec<Vec<f64>>,
    /// The maximum jitter in milliseconds. A uniformly random time from 0 to this value is added to the delay.
    #[serde(default)]
    pub jitter_ms: PerLink,
    /// Share of messages lost, 0 to 1.
    #[serde(default)]
    pub loss: PerLink,
    /// Share of messages that arrive twice, 0 to 1.
    #[serde(default)]
    pub duplication: PerLink,
    /// The bandwidth of each link between two replicas, in bytes per second; unlimited if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth_bytes_per_s: Option<PerLink>,
    /// Whether jitter may reorder the messages of a link. Otherwise links are FIFO, like a TCP connection.
    #[serde(default)]
    pub reorder: bool,
    /// The region of each replica. By default, replicas are placed round-robin over `regions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<Vec<String>>,
    /// The clients' region; by default the region of replica 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

/// A property of links: one value for all links, or a matrix of values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a number for all links, or a matrix with a row for each region")]
pub enum PerLink {
    /// One value for all links.
    Every(f64),
    /// A value for each link, from row to column.
    Each(Vec<Vec<f64>>),
}

impl Default for PerLink {
    fn default() -> Self {
        PerLink::Every(0.0)
    }
}

impl PerLink {
    fn between(&self, from: usize, to: usize) -> f64 {
        match self {
            PerLink::Every(value) => *value,
            PerLink::Each(matrix) => matrix[from][to],
        }
    }
}

/// The reason why a topology can't be used. The message is one line that names the file, the key and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum TopologyError {
    /// Neither a built-in topology nor a file.
    #[error("no topology `{name}`; available: {}; or give the path of a topology file", known_names())]
    Unknown { name: String },
    /// The file can't be read.
    #[error("{}: {source}; give a topology file, or one of: {}", path.display(), known_names())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file is not a topology.
    #[error("{file}: {reason}")]
    Syntax {
        file: String,
        /// The problem and its location, on one line.
        reason: String,
    },
    /// A matrix, or a row of one, without exactly one entry for each region.
    #[error("{file}: {key} has {found} {entries}; give {regions}, one for each of `regions`")]
    Shape {
        file: String,
        /// The matrix, or its row.
        key: String,
        /// The number of entries found.
        found: usize,
        /// The kind of entries: rows or values.
        entries: &'static str,
        /// The number of regions.
        regions: usize,
    },
    /// A value outside its range.
    #[error("{file}: {key} = {value}; expected {allowed}")]
    OutOfRange {
        file: String,
        /// The key. For a matrix it includes the names of both regions.
        key: String,
        value: String,
        allowed: &'static str,
    },
    /// A region that is given twice.
    #[error("{file}: `{region}` appears twice in `regions`; rename one of them")]
    RepeatedRegion { file: String, region: String },
    /// A reference to a region that does not exist.
    #[error("{}: {key} = `{region}` is not in `regions`; available: {known}", file_with_line(file, key))]
    UnknownRegion { file: String, key: String, region: String, known: String },
    /// The placement has fewer entries than the cluster has replicas. This is detected only once the cluster's size is
    /// known, when the file's name is no longer available.
    #[error(
        "topology `{topology}`: placement has {places} regions for {replicas} replicas; name one for each \
         replica, or leave it out to place them round-robin"
    )]
    PlacementTooSmall {
        /// Name of the topology.
        topology: String,
        /// The number of entries in the placement.
        places: usize,
        /// The number of replicas.
        replicas: usize,
    },
}

/// Returns the file's name, with the line of `key` if the file can be read.
fn file_with_line(file: &str, key: &str) -> String {
    let line = text::read(Path::new(file)).ok().and_then(|text| line_of(&text, key));
    line.map_or_else(|| file.into(), |line| format!("{file}: line {line}"))
}

/// Returns the line of a key such as `client`, or of an entry such as `placement[1]`.
fn line_of(text: &str, key: &str) -> Option<usize> {
    let (name, index) = key.trim_end_matches(']').split_once('[').unwrap_or((key, ""));
    let table = DeTable::parse(text).ok()?.into_inner();
    let value = table.get(name)?;
    let entry = index.parse::<usize>().ok().and_then(|index| value.get_ref().as_array()?.get(index));
    Some(text::Lines::of(text).number_at(entry.unwrap_or(value).span().start))
}

/// Returns the names of the built-in topologies.
pub fn names() -> Vec<&'static str> {
    BUILT_IN.map(|(name, _)| name).into()
}

fn known_names() -> String {
    names().join(", ")
}

/// Returns the built-in topology with this name.
pub fn built_in(name: &str) -> Result<Topology, TopologyError> {
    let (_, text) = BUILT_IN
        .iter()
        .find(|(known, _)| *known == name)
        .ok_or_else(|| TopologyError::Unknown { name: name.into() })?;
    parse(&format!("topology {name}"), text)
}

/// Returns the built-in topology with this name, or else reads the file with this path. A built-in name takes
/// precedence over a file of the same name, which can still be given as `./name`.
pub fn resolve(reference: &str) -> Result<Topology, TopologyError> {
    let path = Path::new(reference);
    if is_path(reference, path) { read(path) } else { built_in(reference) }
}

/// Rewrites a reference from a file in `folder` for [`resolve`], making a path relative to that folder.
pub(crate) fn rebase_reference(folder: &Path, reference: &str) -> String {
    let path = folder.join(reference);
    match path.to_str() {
        Some(path_text) if is_path(reference, &path) => path_text.into(),
        _ => reference.into(),
    }
}

/// Returns whether a reference is meant as a path. `path` is the location that it would refer to.
fn is_path(reference: &str, path: &Path) -> bool {
    let relative = Path::new(reference);
    let looks_like_one = relative.extension().is_some() || relative.components().count() > 1;
    !names().contains(&reference) && (looks_like_one || path.is_file())
}

/// Reads a topology from a file.
pub fn read(path: &Path) -> Result<Topology, TopologyError> {
    let text = text::read(path).map_err(|source| TopologyError::Unreadable { path: path.into(), source })?;
    parse(&path.display().to_string(), &text)
}

/// Parses and checks a topology. `file` is its name in error messages.
pub fn parse(file: &str, text: &str) -> Result<Topology, TopologyError> {
    let topology: Topology =
        text::parse(text).map_err(|reason| TopologyError::Syntax { file: file.into(), reason })?;
    topology.check(file)?;
    Ok(topology)
}

impl Topology {
    /// Checks every value against its range. `file` is the topology's name in error messages.
    pub fn check(&self, file: &str) -> Result<(), TopologyError> {
        check::check(file, self)
    }

    /// Returns the region of a replica. Indices beyond `placement` wrap around, so every replica has a region, but
    /// [`Topology::links`] refuses such a cluster.
    pub fn region_of(&self, replica: usize) -> &str {
        &self.regions[self.region_index(replica)]
    }

    /// Checks that the placement has a region for each of `replicas` replicas.
    pub(crate) fn check_size(&self, replicas: usize) -> Result<(), TopologyError> {
        if let Some(placement) = self.placement.as_ref().filter(|placement| placement.len() < replicas) {
            let topology = self.name.clone();
            let places = placement.len();
            return Err(TopologyError::PlacementTooSmall { topology, places, replicas });
        }
        Ok(())
    }

    /// Returns the matrix of links between replicas. Rows are senders and columns are receivers.
    pub fn links(&self, replicas: usize) -> Result<Vec<Vec<LinkSpec>>, TopologyError> {
        self.check_size(replicas)?;
        let link = |from, to| if from == to { LinkSpec::default() } else { self.link(from, to) };
        Ok((0..replicas).map(|from| (0..replicas).map(|to| link(from, to)).collect()).collect())
    }

    /// Returns half the round trip between the clients' region and each replica, without jitter.
    pub fn client_delays(&self, replicas: usize) -> Vec<Duration> {
        let client = match &self.client {
            Some(region) => self.index_of(region),
            None => self.region_index(0),
        };
        self.delays_from(client, replicas)
    }

    fn delays_from(&self, region: usize, replicas: usize) -> Vec<Duration> {
        let mean = |other: usize| self.one_way_ms[region][other].midpoint(self.one_way_ms[other][region]);
        (0..replicas).map(|replica| millis(mean(self.region_index(replica)))).collect()
    }

    /// Returns the longest one-way time between two replicas: the delay plus jitter of the slowest link, ignoring loss,
    /// bandwidth and queues. Failure detection has to wait longer than this.
    pub fn largest_one_way(&self, replicas: usize) -> Duration {
        (0..replicas)
            .flat_map(|from| (0..replicas).filter(move |to| *to != from).map(move |to| (from, to)))
            .map(|(from, to)| self.link(from, to))
            .map(|link| link.delay + link.jitter)
            .max()
            .unwrap_or_default()
    }

    /// Returns the link between two different replicas.
    fn link(&self, from: usize, to: usize) -> LinkSpec {
        let from = self.region_index(from);
        let to = self.region_index(to);
        LinkSpec {
            delay: millis(self.one_way_ms[from][to]),
            jitter: millis(self.jitter_ms.between(from, to)),
            loss: self.loss.between(from, to),
            duplication: self.duplication.between(from, to),
            bandwidth: self.bandwidth_bytes_per_s.as_ref().map(|rate| rate.between(from, to)),
            fifo: !self.reorder,
            ..LinkSpec::default()
        }
    }

    fn region_index(&self, replica: usize) -> usize {
        match &self.placement {
            Some(placement) => self.index_of(&placement[replica % placement.len()]),
            None => replica % self.regions.len(),
        }
    }

    /// Returns the index of a region in `regions`. The topology's check guarantees that the region exists.
    fn index_of(&self, region: &str) -> usize {
        let index = self.regions.iter().position(|known| known == region);
        assert!(index.is_some(), "unknown region `{region}`: the topology was not validated");
        index.unwrap_or_default()
    }
}

/// Returns half the round trip between a region and each replica, without jitter, or `None` if the topology has no such
/// region.
pub fn delays_from(topology: &Topology, region: &str, replicas: usize) -> Option<Vec<Duration>> {
    Some(topology.delays_from(topology.regions.iter().position(|known| known == region)?, replicas))
}

fn millis(value: f64) -> Duration {
    Duration::from_secs_f64(value.max(0.0) / 1e3)
}
