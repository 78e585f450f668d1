//! The link in one direction between two nodes.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use protocol_core::{Degradation, LinkSpec, LinkState, locked};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::sync::watch;

/// The faults that affect a link. The default is no fault.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Condition {
    /// Whether the link is cut, so that nothing arrives.
    pub cut: bool,
    /// The delay and loss that are added.
    pub degradation: Degradation,
}

/// The link in one direction between two nodes, which all their connections share.
pub struct Link {
    spec: LinkSpec,
    condition: watch::Sender<Condition>,
    state: Mutex<(LinkState, ChaCha8Rng)>,
    epoch: Instant,
    bytes: AtomicU64,
}

impl Link {
    /// Returns a link without faults. The seed decides its jitter and losses.
    pub fn new(spec: LinkSpec, seed: u64, epoch: Instant) -> Self {
        Link {
            spec: spec.connection(),
            condition: watch::Sender::default(),
            state: Mutex::new((LinkState::default(), ChaCha8Rng::seed_from_u64(seed))),
            epoch,
            bytes: AtomicU64::new(0),
        }
    }

    /// Starts or ends faults.
    pub fn change(&self, change: impl FnOnce(&mut Condition)) {
        self.condition.send_modify(change);
    }

    /// Returns the link's parameters with the current degradation applied.
    fn degraded_spec(&self) -> LinkSpec {
        self.spec.degraded(self.condition.borrow().degradation)
    }

    /// Returns whether the link is currently cut or loses everything.
    pub fn is_cut(&self) -> bool {
        self.condition.borrow().cut || self.degraded_spec().loss >= 1.0
    }

    pub(super) fn is_passthrough(&self) -> bool {
        !self.condition.borrow().cut && self.degraded_spec().is_perfect()
    }

    /// Waits until the link is not cut.
    pub async fn until_whole(&self) {
        let mut changes = self.condition.subscribe();
        while self.is_cut() {
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the arrival time of bytes that are sent now, assuming that the link is not cut before then.
    pub(super) fn arrival_time(&self, bytes: usize) -> Instant {
        let spec = self.degraded_spec();
        let now_ns = self.epoch.elapsed().as_nanos() as u64;
        let mut state = locked(&self.state);
        let (link, chance) = &mut *state;
        // On a link that loses everything, the bytes are due at once and wait until the fault ends.
        self.epoch + Duration::from_nanos(link.pass(&spec, now_ns, bytes, chance).arrival.unwrap_or(now_ns))
    }

    pub(super) fn count_bytes(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// Returns the bytes that were sent so far.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }
}
