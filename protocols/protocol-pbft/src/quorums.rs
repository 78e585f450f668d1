//! Quorum sizes.

/// Quorum sizes of a cluster of n = 3f + 1 (OSDI '99 §4.2, §4.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quorums {
    faults: usize,
    /// A deliberate bug, to check that tests detect it.
    pub(crate) flaw: Option<Flaw>,
}

/// A bug that is introduced into the protocol deliberately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A batch counts as prepared and as committed with 2f votes instead of 2f + 1.
    SmallQuorum,
    /// A replica omits its prepared batches from its view changes.
    ForgottenPrepared,
    /// Certificates and view changes are accepted without verifying their signatures.
    ForgedCertificates,
}

impl Quorums {
    pub(crate) fn for_replicas(replicas: usize) -> Self {
        Quorums { faults: replicas.saturating_sub(1) / 3, flaw: None }
    }

    /// Returns f + 1, the size of a set that contains at least one correct replica.
    pub(crate) fn weak_certificate(&self) -> usize {
        self.faults + 1
    }

    /// Returns 2f + 1. Any two sets of this size have a correct replica in common.
    pub(crate) fn certificate(&self) -> usize {
        2 * self.faults + 1
    }

    /// Returns the number of backups' PREPAREs that, with the primary's PRE-PREPARE, make a batch prepared.
    pub(crate) fn prepares(&self) -> usize {
        self.agreement() - 1
    }

    /// Returns the number of COMMITs that make a batch committed.
    pub(crate) fn commits(&self) -> usize {
        self.agreement()
    }

    fn agreement(&self) -> usize {
        match self.flaw {
            Some(Flaw::SmallQuorum) => 2 * self.faults,
            _ => self.certificate(),
        }
    }

    /// Returns the number of matching replies that a client waits for: enough to include an honest one, or with
    /// tentative execution enough to make the result final (TOCS 2002 §5.1.2).
    pub(crate) fn answers(&self, tentative: bool) -> usize {
        if tentative { self.certificate() } else { self.weak_certificate() }
    }

    /// Returns all quorum sizes, for the descriptor. The PRE-PREPARE counts towards the prepare quorum.
    pub(crate) fn sizes(&self, tentative: bool) -> protocol_core::Quorums {
        protocol_core::Quorums::from([
            ("prepare", self.prepares() + 1),
            ("commit", self.commits()),
            ("view_change", self.certificate()),
            ("checkpoint", self.certificate()),
            ("reply", self.answers(tentative)),
        ])
    }

    pub(crate) fn skips_verification(&self) -> bool {
        self.flaw == Some(Flaw::ForgedCertificates)
    }
}
