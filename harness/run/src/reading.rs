//! The read modes of a protocol, and the settings that select them.

use std::collections::BTreeMap;

use protocol_core::{Descriptor, Operation, Order, Protocol, Settings, Tunable};

/// A read mode.
#[derive(Clone, Debug, PartialEq)]
pub struct ReadMode {
    /// The mode's name in the names of rows and metrics.
    pub name: &'static str,
    /// The settings that select the mode.
    pub settings: BTreeMap<String, f64>,
}

impl ReadMode {
    /// Returns the name of a protocol in this mode: `raft-rs:lease`.
    pub fn name_of(&self, protocol: &str) -> String {
        format!("{protocol}:{}", self.name)
    }

    /// Returns the mode's settings with `percent` of the commands as reads.
    pub(crate) fn with_reads(&self, percent: f64) -> BTreeMap<String, f64> {
        let share = (Operation::READ_PERCENT.name.to_string(), percent);
        self.settings.clone().into_iter().chain([share]).collect()
    }
}

/// Returns a protocol's read modes, the default first. The list is empty if its commands only write.
pub fn read_modes(protocol: &Descriptor) -> Vec<ReadMode> {
    if protocol.order == Order::Set || !protocol.lists(&Operation::READ_PERCENT) {
        return Vec::new();
    }
    let is_choice = protocol.lists(&Operation::LOG_READS);
    let usual = if protocol.order == Order::Total && !is_choice { "log" } else { "quorum" };
    let others = [("lease", Operation::LEASE_READS), ("log", Operation::LOG_READS)];
    let others: Vec<_> = others.into_iter().filter(|(_, flag)| protocol.lists(flag)).collect();
    let names = [usual].into_iter().chain(others.iter().map(|(name, _)| *name));
    // Each mode switches the other modes off, regardless of earlier settings.
    let settings = |chosen| {
        let flag =
            |(name, flag): &(&str, Tunable)| (flag.name.to_string(), f64::from(u8::from(*name == chosen)));
        others.iter().map(flag).collect()
    };
    names.map(|name| ReadMode { name, settings: settings(name) }).collect()
}

/// Returns the names that the rows of the protocol `name` have in a run with reads.
pub fn names_in_modes(name: &str, protocol: &dyn Protocol) -> Vec<String> {
    read_modes(&protocol.descriptor()).iter().map(|mode| mode.name_of(name)).collect()
}

/// Returns the protocol's guarantee under these settings. Lease reads are linearizable only under further conditions,
/// so they are not ranked with linearizable reads.
pub(crate) fn effective_promise(protocol: &dyn Protocol, settings: &BTreeMap<String, f64>) -> &'static str {
    let descriptor = protocol.descriptor();
    let by_lease = Settings::checked(settings.clone(), &descriptor).is_ok_and(|settings| {
        reads_bypass_log(&descriptor, &settings) && settings.get(&Operation::LEASE_READS) != 0.0
    });
    if by_lease {
        "one order of all writes, though replicas crash; reads by a lease may be stale"
    } else {
        protocol.promise()
    }
}

/// Returns whether every request is a read.
pub(crate) fn is_read_only(protocol: &Descriptor, settings: &Settings) -> bool {
    protocol.order == Order::Total && settings.get(&Operation::READ_PERCENT_OF_LOG) >= 100.0
}

/// Returns whether a protocol with a log answers reads without appending them to the log.
pub(crate) fn reads_bypass_log(protocol: &Descriptor, settings: &Settings) -> bool {
    let has_choice = protocol.lists(&Operation::LOG_READS);
    let reads = protocol.order == Order::Total && settings.get(&Operation::READ_PERCENT_OF_LOG) > 0.0;
    reads && has_choice && settings.get(&Operation::LOG_READS) == 0.0
}

/// Returns whether no request reaches the log.
pub(crate) fn writes_nothing(protocol: &Descriptor, settings: &Settings) -> bool {
    is_read_only(protocol, settings) && reads_bypass_log(protocol, settings)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol_core::Family;

    use super::*;
    use crate::suite::Suite;

    const ALL: &[Tunable] = &[Operation::READ_PERCENT_OF_LOG, Operation::LOG_READS, Operation::LEASE_READS];

    struct Toy(&'static [Tunable]);

    impl Protocol for Toy {
        fn descriptor(&self) -> Descriptor {
            Descriptor { tunables: self.0, ..Descriptor::new("toy", Family::Raft) }
        }
    }

    #[test]
    fn suite_has_a_row_per_read_mode_unless_one_is_named() {
        let suite = Suite::of([Arc::new(Toy(ALL)) as Arc<dyn Protocol>]).unwrap();
        let names = |suite: Suite| {
            let reading = suite.reading(30.0).unwrap();
            assert!(reading.all().iter().all(|one| one.settings["read_percent"] == 30.0));
            reading.all().iter().map(|one| one.name.clone()).collect::<Vec<_>>()
        };
        assert_eq!(names(suite.clone()), ["toy:quorum", "toy:lease", "toy:log"]);
        let by_lease = suite.clone().with_settings(&[("lease_reads_flag".to_string(), 1.0)].into()).unwrap();
        let flags: Vec<f64> = by_lease
            .reading(30.0)
            .unwrap()
            .all()
            .iter()
            .map(|one| one.settings["lease_reads_flag"])
            .collect();
        assert_eq!(flags, [0.0, 1.0, 0.0], "a row reads as its name says");
        assert_eq!(names(suite.select(&["toy:lease".into()]).unwrap()), ["toy:lease"]);
        assert!(suite.reading(101.0).is_err());
        let writes = Suite::of([Arc::new(Toy(&[])) as Arc<dyn Protocol>]).unwrap();
        let refused = writes.reading(30.0).err().unwrap().to_string();
        assert!(refused.ends_with("read_percent: reads are not supported by toy"), "{refused}");
    }

    #[test]
    fn settings_apply_to_every_place_and_read_mode() {
        let mut suite = Suite::of([Arc::new(Toy(ALL)) as Arc<dyn Protocol>]).unwrap();
        let values = |name: &str, value| BTreeMap::from([(name.to_string(), value)]);
        suite
            .set("toy", &values("read_percent", 7.0))
            .unwrap()
            .set("toy", &values("lease_reads_flag", 1.0))
            .unwrap();
        suite.set("toy:log", &values("read_percent", 8.0)).unwrap();
        for (name, percent, lease) in
            [("toy@processes", 7.0, 1.0), ("toy:quorum", 7.0, 0.0), ("toy:log@ssh", 8.0, 0.0)]
        {
            let settings = &suite.get(name).unwrap().settings;
            assert_eq!((settings["read_percent"], settings["lease_reads_flag"]), (percent, lease), "{name}");
        }
        let refused = suite.set("toy:quorum", &values("lease_reads_flag", 1.0)).err().unwrap().to_string();
        assert!(refused.contains("toy:quorum already fixes the read mode"), "{refused}");
    }

    #[test]
    fn only_lease_reads_weaken_the_guarantee() {
        let suite = Suite::of([Arc::new(Toy(ALL)) as Arc<dyn Protocol>]).unwrap();
        let promises_less = |name: &str| {
            let one = suite.get(name).unwrap();
            effective_promise(&*one.protocol, &one.settings) != one.protocol.promise()
        };
        let names = ["toy", "toy:quorum", "toy:log", "toy:lease"];
        assert_eq!(names.map(promises_less), [false, false, false, true]);
    }

    #[test]
    fn disabled_flag_can_be_selected_as_an_extra_row() {
        const WITH_FLAG: &[Tunable] = &[ALL[0], ALL[1], ALL[2], Tunable::flag("wait_flag", false)];
        let mut suite = Suite::of([Arc::new(Toy(WITH_FLAG)) as Arc<dyn Protocol>]).unwrap();
        suite
            .set("toy", &[("wait_flag".to_string(), 0.0), ("log_reads_flag".to_string(), 1.0)].into())
            .unwrap();
        let rows = suite.select(&["toy".into(), "toy+wait".into(), "toy+wait@processes".into()]).unwrap();
        let values = |name: &str| rows.all().iter().map(|one| one.settings[name]).collect::<Vec<_>>();
        assert_eq!((values("wait_flag"), values("log_reads_flag")), (vec![0.0, 1.0, 1.0], vec![1.0; 3]));
        let reading = suite.select(&["toy+wait".into()]).unwrap().reading(30.0).unwrap();
        let names: Vec<&str> = reading.all().iter().map(|one| one.name.as_str()).collect();
        assert_eq!(names, ["toy+wait:quorum", "toy+wait:lease", "toy+wait:log"]);
        assert!(suite.get("toy+lease_reads").is_err());
        let refused =
            suite.set("toy+wait", &[("wait_flag".to_string(), 0.0)].into()).err().unwrap().to_string();
        assert!(refused.contains("toy+wait already turns this flag on"), "{refused}");
    }

    #[test]
    fn default_flag_can_be_turned_off_and_on_by_name() {
        const WITH_FLAG: &[Tunable] = &[Tunable::flag("wait_flag", true)];
        let mut suite = Suite::of([Arc::new(Toy(WITH_FLAG)) as Arc<dyn Protocol>]).unwrap();
        let on = BTreeMap::from([("wait_flag".to_string(), 1.0)]);
        suite.set("toy", &on).unwrap();
        let value = |name| suite.get(name).unwrap().settings["wait_flag"];
        assert_eq!(["toy+wait", "toy+no_wait", "toy+no_wait@processes"].map(value), [1.0, 0.0, 0.0]);
        let refused = suite.set("toy+no_wait", &on).err().unwrap().to_string();
        assert!(refused.contains("toy+no_wait already turns this flag off"), "{refused}");
    }

    #[test]
    fn read_modes_follow_from_the_tunables() {
        let names = |order, tunables| {
            let protocol = Descriptor { order, tunables, ..Descriptor::new("toy", Family::Raft) };
            read_modes(&protocol).into_iter().map(|way| way.name).collect::<Vec<_>>()
        };
        const LOG: &[Tunable] = &[Operation::READ_PERCENT_OF_LOG];
        assert_eq!(names(Order::Total, &[]), [""; 0]);
        assert_eq!(names(Order::Total, LOG), ["log"]);
        assert_eq!(names(Order::Total, ALL), ["quorum", "lease", "log"]);
        assert_eq!(names(Order::Reads, &[Operation::READ_PERCENT]), ["quorum"]);
    }
}
