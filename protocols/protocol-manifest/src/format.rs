//! The keys of a manifest, and the checks that need no program.

use std::collections::{BTreeMap, BTreeSet};

use protocol_core::{Family, Role, Tunable};
use protocol_live::Worth;
use schemars::JsonSchema;
use serde::Deserialize;

const FORMAT_VERSION: u32 = 1;
const MAX_NAME_BYTES: usize = 40;
const MAX_TUNABLES: usize = 64;
const MAX_CLUSTER_SIZE: usize = 1_000;
/// A range whose ends differ by at least this factor is searched on a logarithmic scale.
const MIN_LOGARITHMIC_RATIO: f64 = 16.0;

/// A replica program or a server.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    format: u32,
    /// The name in results.
    pub name: String,
    pub(crate) library: Option<String>,
    pub(crate) family: FamilyName,
    pub(crate) version: Option<Vec<String>>,
    pub(crate) build: Option<Vec<String>>,
    pub(crate) install: Option<String>,
    pub(crate) replica: Option<ReplicaTable>,
    pub(crate) server: Option<ServerTable>,
    #[serde(default)]
    pub(crate) tunable: Vec<TunableTable>,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FamilyName {
    Raft,
    Paxos,
    Quorum,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplicaTable {
    pub(crate) command: Vec<String>,
    pub(crate) guarantee: Guarantee,
    pub(crate) tolerates: Tolerates,
    pub(crate) sizes: Option<Ends<usize>>,
    #[serde(default)]
    pub(crate) abilities: Vec<Ability>,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Guarantee {
    TotalOrder,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Tolerates {
    Minority,
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Ability {
    OrderedLinks,
    Reads,
    LeaderTransfer,
    LeaderStepsDown,
    Compaction,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ServerTable {
    pub(crate) command: Vec<String>,
    #[serde(default)]
    pub(crate) join: Vec<String>,
    pub(crate) peer: Option<String>,
    #[serde(default)]
    pub(crate) files: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) peers_use_client_port: bool,
    pub(crate) client: ClientName,
    pub(crate) acknowledged: Acknowledged,
    pub(crate) heartbeat_ms: u32,
    pub(crate) election_ms: u32,
    pub(crate) largest_payload_bytes: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ClientName {
    Lines,
    Etcd,
    Redis,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Acknowledged {
    DisksOfMajority,
    MemoryOfMajority,
    OneNode,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TunableTable {
    pub(crate) name: String,
    about: String,
    range: Ends<f64>,
    default: f64,
    role: Option<RoleName>,
    trades: Option<String>,
    #[serde(default)]
    pub(crate) quiet: bool,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum RoleName {
    BatchSize,
    Window,
    SnapshotInterval,
}

/// The ends of a range. A tuple would take the first two numbers of a longer list.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(try_from = "Vec<T>")]
pub(crate) struct Ends<T: Copy>(pub(crate) T, pub(crate) T);

impl<T: Copy> TryFrom<Vec<T>> for Ends<T> {
    type Error = String;

    fn try_from(numbers: Vec<T>) -> Result<Self, String> {
        match numbers[..] {
            [low, high] => Ok(Ends(low, high)),
            _ => Err(format!(
                "a range has two numbers, not {}: write the smallest and the largest",
                numbers.len()
            )),
        }
    }
}

/// An error in a manifest, with its location.
#[doc(hidden)]
#[derive(Debug)]
pub struct Slip {
    /// The keys that lead to the error, such as `tunable` and `range`.
    pub path: Vec<String>,
    /// The index of the table, counted from 0, if several tables have that name.
    pub index: usize,
    /// The message, on one line.
    pub why: String,
}

impl Slip {
    /// Creates an error at `key`, which may be a dotted path such as `server.peer`.
    pub(crate) fn at(key: &str, why: impl Into<String>) -> Slip {
        Slip { path: key.splitn(3, '.').map(String::from).collect(), index: 0, why: why.into() }
    }
}

impl Manifest {
    /// Checks the constraints that the types of the keys do not enforce. An error is one line.
    pub fn check(&self) -> Result<(), String> {
        self.check_keys().map_err(|slip| slip.why)
    }

    pub(crate) fn check_keys(&self) -> Result<(), Slip> {
        if self.format != FORMAT_VERSION {
            let why = format!(
                "it has format {}, but this program reads format {FORMAT_VERSION}: update it",
                self.format
            );
            return Err(Slip::at("format", why));
        }
        check_name("name", &self.name, '-').map_err(|why| Slip::at("name", why))?;
        let command = self
            .command()
            .ok_or_else(|| Slip::at("server", "write either a `[replica]` or a `[server]` table"))?;
        let table = if self.replica.is_some() { "replica." } else { "server." };
        for (table, key, words) in [
            (table, "command", Some(command)),
            ("", "build", self.build.as_ref()),
            ("", "version", self.version.as_ref()),
        ] {
            if words.is_some_and(|words| words.first().is_none_or(String::is_empty)) {
                let why = format!("`{key}` names no program: write the program and its arguments as a list");
                return Err(Slip::at(&[table, key].concat(), why));
            }
        }
        check_line("library", self.library.as_ref())?;
        check_line("install", self.install.as_ref())?;
        if let Some(Ends(low, high)) = self.replica.as_ref().and_then(|replica| replica.sizes)
            && !(1 <= low && low <= high && high <= MAX_CLUSTER_SIZE)
        {
            let why = format!(
                "`sizes` must be the smallest and the largest cluster, within 1 to {MAX_CLUSTER_SIZE}"
            );
            return Err(Slip::at("replica.sizes", why));
        }
        if self.tunable.len() > MAX_TUNABLES {
            let why = format!("it has {} tunables; the limit is {MAX_TUNABLES}", self.tunable.len());
            return Err(Slip { index: MAX_TUNABLES, ..Slip::at("tunable.name", why) });
        }
        self.tunable
            .iter()
            .enumerate()
            .try_for_each(|(index, one)| one.check().map_err(|slip| Slip { index, ..slip }))
    }

    /// Returns the tunables for which the conformance checks expect no visible effect.
    pub fn quiet_tunables(&self) -> Vec<&str> {
        self.tunable.iter().filter(|one| one.quiet).map(|one| one.name.as_str()).collect()
    }

    /// Returns the command that starts a replica or a node, or `None` unless the manifest describes exactly one of
    /// them.
    pub(crate) fn command(&self) -> Option<&Vec<String>> {
        self.replica
            .as_ref()
            .map(|table| &table.command)
            .xor(self.server.as_ref().map(|table| &table.command))
    }

    pub(crate) fn tunables(&self) -> Vec<Tunable> {
        self.tunable.iter().map(TunableTable::tunable).collect()
    }
}

impl TunableTable {
    fn check(&self) -> Result<(), Slip> {
        let name = &self.name;
        let Ends(low, high) = self.range;
        check_name("tunable", name, '_').map_err(|why| Slip::at("tunable.name", why))?;
        check_line("tunable.about", Some(&self.about))?;
        check_line("tunable.trades", self.trades.as_ref())?;
        if !(low.is_finite() && high.is_finite() && 0.0 <= low && low < high) {
            let why =
                format!("tunable `{name}`: `range` must be two ascending numbers that are not negative");
            return Err(Slip::at("tunable.range", why));
        }
        if name.ends_with("_flag") && self.range != Ends(0.0, 1.0) {
            return Err(Slip::at("tunable.range", format!("tunable `{name}`: a flag has `range = [0, 1]`")));
        }
        let refused = |error| Slip::at("tunable.default", format!("the default of a tunable: {error}"));
        self.tunable().check(self.default).map_err(refused)
    }

    fn tunable(&self) -> Tunable {
        let is_wide = self.range.0 > 0.0 && self.range.1 >= MIN_LOGARITHMIC_RATIO * self.range.0;
        let with_scale = if is_wide { Tunable::logarithmic } else { Tunable::linear };
        let role = match self.role {
            Some(RoleName::BatchSize) => Role::BatchSize,
            Some(RoleName::Window) => Role::Window,
            Some(RoleName::SnapshotInterval) => Role::SnapshotInterval,
            None => Role::Other,
        };
        let tunable = with_scale(leak_string(&self.name), (self.range.0, self.range.1), self.default)
            .about(leak_string(&self.about))
            .role(role);
        Tunable { trades: self.trades.as_deref().map(leak_string), ..tunable }
    }
}

/// Refuses a tunable of the manifest that has the name of another tunable, or a name that is reserved.
pub(crate) fn check_distinct(all: &[Tunable], reserved: &[&str]) -> Result<(), String> {
    let mut names: BTreeSet<_> = reserved.iter().copied().collect();
    match all.iter().find(|tunable| !names.insert(tunable.name)) {
        Some(twice) => Err(format!("the name `{}` is taken: give the tunable another name", twice.name)),
        None => Ok(()),
    }
}

fn check_line(key: &str, text: Option<&String>) -> Result<(), Slip> {
    match text.is_some_and(|text| text.contains(char::is_control)) {
        true => Err(Slip::at(key, "this must be one line of plain text")),
        false => Ok(()),
    }
}

fn check_name(what: &str, name: &str, separator: char) -> Result<(), String> {
    let fits = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == separator;
    if name.starts_with(|letter: char| letter.is_ascii_lowercase())
        && name.chars().all(fits)
        && name.len() <= MAX_NAME_BYTES
    {
        return Ok(());
    }
    let shown: String = name.chars().take(MAX_NAME_BYTES).collect();
    Err(format!(
        "{what} {shown:?} is not valid: write up to {MAX_NAME_BYTES} lower-case letters, digits and `{separator}`, beginning with a letter"
    ))
}

impl From<FamilyName> for Family {
    fn from(name: FamilyName) -> Family {
        match name {
            FamilyName::Raft => Family::Raft,
            FamilyName::Paxos => Family::Paxos,
            FamilyName::Quorum => Family::Quorum,
        }
    }
}

impl From<Acknowledged> for Worth {
    fn from(acknowledged: Acknowledged) -> Worth {
        match acknowledged {
            Acknowledged::DisksOfMajority => Worth::DisksOfMajority,
            Acknowledged::MemoryOfMajority => Worth::MemoryOfMajority,
            Acknowledged::OneNode => Worth::OneNode,
        }
    }
}

/// Leaks a string. Descriptors live as long as the process, and a process reads few manifests.
pub(crate) fn leak_string(text: &str) -> &'static str {
    text.to_string().leak()
}
