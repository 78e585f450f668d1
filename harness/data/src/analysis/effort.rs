//! Work that depends on settings rather than on the protocol. Rows that differ in such work are not compared.

use protocol_core::{Family, Seal, StorageSpec};

use crate::results::ScenarioResult;
use crate::scenario::StorageConfig;

/// The extra work that a row does besides reaching agreement.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct ExtraWork {
    /// Whether every replica checks a signature on every command.
    clients_sign: bool,
    /// The compaction interval, or `None` without a log on disk.
    compaction_mib: Option<f64>,
}

impl ExtraWork {
    pub(super) fn from_result(row: &ScenarioResult) -> ExtraWork {
        let set = |name: &str| row.settings.get(name).copied();
        // Results hold only the settings that were given. By default clients sign where replicas do.
        let replicas_sign = row.family == Family::Byzantine.name()
            && ["Ed25519", "signatures"].iter().any(|word| row.implementation.contains(word));
        let compaction = set(StorageSpec::COMPACTION.name).unwrap_or(StorageSpec::COMPACTION.default);
        ExtraWork {
            clients_sign: set(Seal::CLIENT_SIGNATURES.name).map_or(replicas_sign, |flag| flag != 0.0),
            compaction_mib: (row.scenario.storage != StorageConfig::Memory).then_some(compaction),
        }
    }

    /// Describes the first part of this work that differs in `other`.
    pub(super) fn describe_beside(self, other: ExtraWork) -> Option<String> {
        if self.clients_sign != other.clients_sign {
            return Some(if self.clients_sign { "signed commands" } else { "unsigned commands" }.into());
        }
        let own = self.compaction_mib.filter(|_| self.compaction_mib != other.compaction_mib)?;
        Some(format!("compaction every {own} MiB"))
    }

    /// Returns a sentence that describes how this row's extra work differs from `other`, or `None` if it is the same.
    pub(super) fn describe_difference(self, other: ExtraWork) -> Option<String> {
        let clients = (self.clients_sign != other.clients_sign).then(|| {
            let (own, others) = if self.clients_sign { ("sign", "do not") } else { ("do not sign", "do") };
            format!("its clients {own} their commands, whereas clients of the ranked rows {others}")
        });
        let differing = self.compaction_mib.zip(other.compaction_mib).filter(|(own, others)| own != others);
        let compaction = differing.map(|(own, others)| {
            format!(
                "its log is compacted every {own} MiB, but the logs of the ranked rows every {others} MiB"
            )
        });
        let all: Vec<String> = clients.into_iter().chain(compaction).collect();
        (!all.is_empty()).then(|| all.join("; "))
    }
}
