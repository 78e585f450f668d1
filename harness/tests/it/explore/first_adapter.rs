//! What `explore` says of someone else's first adapter.

use consensus_bench::explore::{Plan, Promise, Schedule, Sweep, run, sweep};
use protocol_core::Settings;

use crate::primary_backup::{Slip, WithSlip};

fn options(seeds: u64) -> Sweep {
    Sweep { plan: Plan::default(), seeds, shrink_budget: 200 }
}

/// It survives no crash and says so; all else that a schedule holds it does survive.
#[test]
fn a_protocol_that_tolerates_no_fault_gets_no_crash() {
    let report = sweep(&WithSlip(Slip::None), &Settings::default(), &options(100), || {}).unwrap();
    assert_eq!(report.findings, []);
    assert_eq!(report.acknowledged, 100 * (report.plan.commands as u64 + 3));
}

/// Whether a promise breaks may depend on the order, and then no smaller schedule is to be had.
#[test]
fn what_goes_differently_each_time_is_named_and_not_shrunk() {
    let (toy, settings) = (WithSlip(Slip::DiesInSomeOrders), Settings::default());
    let schedule = Schedule::draw(&Plan::default());
    assert!(run(&toy, &settings, &schedule).unwrap().breaks(Promise::Health));
    let report = sweep(&toy, &settings, &options(3), || {}).unwrap();
    let first = &report.findings[0];
    assert!(first.shrunk.is_none(), "{first:?}");
    let what = &first.violations.last().unwrap().what;
    assert!(what.starts_with("this replica is not deterministic: "), "{what}");
    assert!(what.contains("replica 0, given clients' commands"), "{what}");
}
