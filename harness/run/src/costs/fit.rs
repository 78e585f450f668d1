//! Fits the cost of each kind of work to measurements of closed loops.

use consensus_bench_data::results::Estimate;
use consensus_bench_data::scenario::WorkCosts;
use consensus_bench_stats::{fit_non_negative, jackknife_plus};
use protocol_core::{Counters, MessageKind};

use super::{FittedCell, ProtocolCosts};

impl FittedCell {
    /// Sets the work per commit from the replicas' counters.
    pub fn with_work(mut self, spent: &Counters, deliveries: u64, commits: u64) -> Self {
        let per_commit = |count: u64| count as f64 / commits as f64;
        let all = |of: fn(&Counters, MessageKind) -> u64| {
            MessageKind::ALL.into_iter().map(|kind| of(spent, kind)).sum::<u64>()
        };
        let sent = all(|spent, kind| spent.of(kind).messages);
        self.commits = commits;
        self.wake_ups = per_commit(spent.wake_ups);
        // An in-memory network loses nothing, so every sent message is received. Not every library can count received
        // messages.
        self.messages = per_commit(2 * sent);
        self.bytes = per_commit(2 * all(|spent, kind| spent.of(kind).bytes));
        self.requests = 1.0;
        self.deliveries = per_commit(deliveries);
        self.cryptography = [spent.signatures, spent.verifications, spent.macs].map(per_commit);
        self
    }

    fn work_amounts(&self) -> Vec<f64> {
        vec![self.wake_ups, self.messages, self.bytes, self.requests, self.deliveries]
    }

    /// Returns the cost of the work in nanoseconds per commit. Flushes are excluded, because they are the disk's work.
    pub fn cost_ns(&self, costs: &WorkCosts) -> f64 {
        let WorkCosts { wake_up_ns, message_ns, byte_ns, request_ns, delivery_ns, .. } = *costs;
        let each = [wake_up_ns, message_ns, byte_ns, request_ns, delivery_ns];
        let work = self.work_amounts().iter().zip(each).map(|(amount, cost)| amount * cost).sum::<f64>();
        work + self.cryptography_ns(costs)
    }

    fn cryptography_ns(&self, known: &WorkCosts) -> f64 {
        let [signed, verified, maced] = self.cryptography;
        known.sign_ns * signed + known.verify_ns * verified + known.mac_ns * maced
    }
}

/// The maximum share of a loop's time that is attributed to cryptography, because there is always some other work.
const MAX_CRYPTOGRAPHY_SHARE: f64 = 0.9;

/// Scales down the costs of cryptography so that each loop has time left for its other work. The costs were timed
/// individually, but a replica that verifies a round's signatures as a batch needs less time for each.
pub fn within(cells: &[FittedCell], timed: WorkCosts) -> WorkCosts {
    let share = |cell: &FittedCell| cell.cryptography_ns(&timed) / cell.measured_ns;
    let most = cells.iter().map(share).fold(0.0, f64::max);
    let scale = if most > MAX_CRYPTOGRAPHY_SHARE { MAX_CRYPTOGRAPHY_SHARE / most } else { 1.0 };
    let WorkCosts { sign_ns, verify_ns, mac_ns, .. } = timed;
    WorkCosts { sign_ns: scale * sign_ns, verify_ns: scale * verify_ns, mac_ns: scale * mac_ns, ..timed }
}

/// Fits the costs of wake-ups, messages, bytes, requests and deliveries to the cells, and stores each cell's fitted
/// time in it. The `known` costs of cryptography are subtracted first. Returns `None` if there is no cell, or if a cell
/// has no time besides cryptography.
pub fn fit(cells: &mut [FittedCell], known: &WorkCosts) -> Option<WorkCosts> {
    let rows: Vec<Vec<f64>> = cells.iter().map(FittedCell::work_amounts).collect();
    let rest: Vec<f64> = cells.iter().map(|cell| cell.measured_ns - cell.cryptography_ns(known)).collect();
    let found = fit_non_negative(&rows, &rest)?;
    let [wake_up_ns, message_ns, byte_ns, request_ns, delivery_ns] = found.coefficients[..] else {
        return None;
    };
    for ((cell, deviation), rest) in cells.iter_mut().zip(&found.deviations).zip(&rest) {
        cell.fitted_ns = rest * (1.0 + deviation) + cell.cryptography_ns(known);
    }
    Some(WorkCosts { wake_up_ns, message_ns, byte_ns, request_ns, delivery_ns, ..*known })
}

impl ProtocolCosts {
    /// Returns the costs of replicas that share one thread with their clients and encode no messages, as the real
    /// clusters of the cells did. Their sum is accurate, but its division among the replicas is arbitrary. If there are
    /// too few cells for a fit, the costs of a replica's own steps are returned.
    pub(super) fn on_one_thread(&self) -> WorkCosts {
        let fitted = self.has_enough_cells().then(|| fit(&mut self.cells.clone(), &self.cryptography()));
        fitted.flatten().unwrap_or(self.costs)
    }

    fn has_enough_cells(&self) -> bool {
        self.cells.first().is_some_and(|cell| self.cells.len() > cell.work_amounts().len())
    }

    fn cryptography(&self) -> WorkCosts {
        let WorkCosts { sign_ns, verify_ns, mac_ns, .. } = self.costs;
        WorkCosts { sign_ns, verify_ns, mac_ns, ..WorkCosts::default() }
    }

    /// Returns the median share of a commit's CPU time that signatures and authentication codes take across the loops,
    /// or `None` if the protocol uses neither.
    pub fn cryptography_share(&self) -> Option<f64> {
        let share = |cell: &FittedCell| cell.cryptography_ns(&self.costs) / cell.measured_ns;
        let mut shares: Vec<f64> = self.cells.iter().map(share).collect();
        shares.sort_by(f64::total_cmp);
        shares.get(shares.len() / 2).copied().filter(|&share| share > 0.0)
    }

    /// Estimates the CPU time of a commit with this much work on one thread, in nanoseconds. The interval is a
    /// jackknife+ interval that leaves each cell out of the fit in turn. It is absent if too few cells would remain.
    pub fn of_commit(&self, work: &FittedCell) -> Estimate {
        let known = self.cryptography();
        let without = |left_out: usize| {
            let mut others = self.cells.clone();
            let cell = others.remove(left_out);
            let costs = fit(&mut others, &known)?;
            let logarithms = (work.cost_ns(&costs).ln(), (cell.measured_ns / cell.cost_ns(&costs)).ln());
            (logarithms.0.is_finite() && logarithms.1.is_finite()).then_some(logarithms)
        };
        let pairs: Option<Vec<(f64, f64)>> =
            if self.has_enough_cells() { (0..self.cells.len()).map(without).collect() } else { None };
        let interval = pairs.and_then(|pairs| jackknife_plus(&pairs));
        Estimate {
            value: work.cost_ns(&self.on_one_thread()),
            lower: interval.map(|(lower, _)| lower.exp()),
            upper: interval.map(|(_, upper)| upper.exp()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRUTH: WorkCosts = WorkCosts {
        wake_up_ns: 700.0,
        message_ns: 120.0,
        byte_ns: 0.5,
        request_ns: 300.0,
        delivery_ns: 90.0,
        sign_ns: 0.0,
        verify_ns: 0.0,
        mac_ns: 66.0,
        fsync_ns: 0.0,
    };

    /// Returns cells whose commits have the costs in [`TRUTH`].
    fn cells() -> Vec<FittedCell> {
        let cell = |(index, replicas): (usize, f64)| {
            let batch = 2.0_f64.powi(index as i32);
            let mut cell = FittedCell {
                wake_ups: 4.0 * replicas / batch,
                messages: 8.0 * (replicas - 1.0) / batch + index as f64 * 0.1,
                bytes: 200.0 + 1_000.0 * (index % 3) as f64,
                requests: 1.0,
                deliveries: replicas,
                cryptography: [0.0, 0.0, replicas],
                ..FittedCell::default()
            };
            let work: f64 = cell
                .work_amounts()
                .iter()
                .zip([700.0, 120.0, 0.5, 300.0, 90.0])
                .map(|(amount, cost)| amount * cost)
                .sum();
            cell.measured_ns = work + 66.0 * replicas;
            assert!((cell.cost_ns(&TRUTH) / cell.measured_ns - 1.0).abs() < 1e-12);
            cell
        };
        [3.0, 5.0, 3.0, 5.0, 3.0, 5.0, 3.0, 5.0].into_iter().enumerate().map(cell).collect()
    }

    #[test]
    fn fit_recovers_the_true_costs_given_cryptography() {
        let mut cells = cells();
        let known = WorkCosts { mac_ns: 66.0, ..WorkCosts::default() };
        let found = fit(&mut cells, &known).unwrap();
        for ((name, found), (_, truth)) in found.named().into_iter().zip(TRUTH.named()) {
            assert!((found - truth).abs() < 1e-6 * truth.max(1.0), "{name}: {found} for {truth}");
        }
        assert!(cells.iter().all(|cell| (cell.fitted_ns - cell.measured_ns).abs() < 1e-6));
        assert_eq!(fit(&mut [], &known), None);
    }

    #[test]
    fn cryptography_costs_are_scaled_to_leave_other_work_time() {
        let mut cells = cells();
        let timed = |mac_ns| WorkCosts { mac_ns, ..WorkCosts::default() };
        assert_eq!(within(&cells, timed(66.0)), timed(66.0));
        // This cost exceeds the loops' total time.
        assert_eq!(fit(&mut cells, &timed(1e6)), None);
        let known = within(&cells, timed(1e6));
        let found = fit(&mut cells, &known).unwrap();
        assert!(found.mac_ns == known.mac_ns && known.mac_ns < 1e6);
        assert!(cells.iter().all(|cell| cell.cryptography_ns(&found) < 0.91 * cell.measured_ns));
    }

    fn costs(cells: Vec<FittedCell>) -> ProtocolCosts {
        ProtocolCosts {
            protocol: "toy".into(),
            implementation: "toy".into(),
            calibrated_unix_s: 0,
            disturbed: Vec::new(),
            costs: TRUTH,
            resume_ns: 0.0,
            cells,
            fit_error_median: 0.0,
            fit_error_max: 0.0,
        }
    }

    #[test]
    fn costs_on_one_thread_come_from_the_real_loops() {
        let own = WorkCosts { request_ns: 5.0, mac_ns: TRUTH.mac_ns, ..WorkCosts::default() };
        let shared = ProtocolCosts { costs: own, ..costs(cells()) }.on_one_thread();
        assert!((shared.request_ns / TRUTH.request_ns - 1.0).abs() < 1e-6, "{shared:?}");
        assert_eq!(ProtocolCosts { costs: own, ..costs(Vec::new()) }.on_one_thread(), own);
    }

    #[test]
    fn commit_cost_interval_widens_with_the_fit_error() {
        let mut off = cells();
        let work = off[3].clone();
        let truth = work.measured_ns;
        let width = |estimate: Estimate| estimate.upper.unwrap() / estimate.lower.unwrap();
        let exact = costs(off.clone()).of_commit(&work);
        assert!((exact.value / truth - 1.0).abs() < 1e-9 && width(exact) < 1.000_01, "{exact:?}");
        for (index, cell) in off.iter_mut().enumerate() {
            cell.measured_ns *= if index % 2 == 0 { 1.1 } else { 0.9 };
        }
        let noisy = costs(off.clone()).of_commit(&work);
        assert!(noisy.lower.unwrap() < truth && truth < noisy.upper.unwrap(), "{noisy:?}");
        assert!(width(noisy) > 1.1, "{noisy:?}");
        off.truncate(5);
        assert_eq!(costs(off).of_commit(&work).lower, None, "four cells tell no five costs");
    }
}
