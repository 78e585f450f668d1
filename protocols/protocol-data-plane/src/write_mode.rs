//! Write modes for services that do more than store data: their clients watch, register and lock.

use protocol_core::{CommandId, Constraint, Role, Scale, Settings, Situation, Tunable};

/// The number of locks that commands share.
const LOCK_COUNT: u64 = 16;

const WATCHED_PERCENT: Tunable =
    percent_tunable("watched_percent", "percentage of writes that wait for a watch notification");
const LEASED_PERCENT: Tunable =
    percent_tunable("leased_percent", "percentage of writes that are attached to a lease of their client");
const LOCKED_PERCENT: Tunable = percent_tunable(
    "locked_percent",
    "percentage of writes made under one of 16 locks, each held with a lease",
);

/// The tunables that set the percentage of each write mode.
pub const MANNERS: [Tunable; 3] = [WATCHED_PERCENT, LEASED_PERCENT, LOCKED_PERCENT];

/// Requires the percentages to add up to at most 100.
pub const MANNERS_FIT: Constraint = Constraint {
    says: "watched_percent + leased_percent + locked_percent ≤ 100",
    broken: |Situation { settings, .. }| {
        let sum: f64 = MANNERS.iter().map(|share| settings.get(share)).sum();
        (sum > 100.0).then(|| {
            format!(
                "watched_percent, leased_percent and locked_percent add up to {sum}, but must not exceed 100"
            )
        })
    },
};

const fn percent_tunable(name: &'static str, about: &'static str) -> Tunable {
    Tunable {
        name,
        role: Role::Other,
        about,
        range: (0.0, 100.0),
        scale: Scale::Linear,
        default: 0.0,
        live: false,
        trades: Some("the load itself"),
    }
}

/// The write mode of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// An ordinary write.
    Plain,
    /// A write that is acknowledged after a watch notification.
    Watched,
    /// A write made while an entry exists that is tied to the client's lease.
    Leased,
    /// A write made under the lock with this number.
    Locked(u64),
}

impl Manner {
    /// Returns the write mode of a command.
    pub fn of(id: CommandId, settings: &Settings) -> Manner {
        // Hash the id so that consecutive commands differ, and a few hundred commands are enough to meet every
        // percentage.
        let place = id.0.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let percent = (place >> 40) as f64 / (1_u64 << 24) as f64 * 100.0;
        let manners = [Manner::Watched, Manner::Leased, Manner::Locked(place % LOCK_COUNT)];
        let mut below = 0.0;
        for (share, manner) in MANNERS.iter().zip(manners) {
            below += settings.get(share);
            if percent < below {
                return manner;
            }
        }
        Manner::Plain
    }

    /// Returns whether any command uses a mode other than `Plain`.
    pub fn any(settings: &Settings) -> bool {
        MANNERS.iter().any(|share| settings.get(share) > 0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_modes_match_their_percentages_and_use_all_locks() {
        assert_eq!(Manner::of(CommandId(7), &Settings::default()), Manner::Plain);
        let settings =
            Settings::default().or(&WATCHED_PERCENT, 20.0).or(&LEASED_PERCENT, 5.0).or(&LOCKED_PERCENT, 50.0);
        let manners: Vec<Manner> = (0..10_000).map(|id| Manner::of(CommandId(id), &settings)).collect();
        let share =
            |is: &dyn Fn(&Manner) -> bool| manners.iter().filter(|one| is(one)).count() as f64 / 100.0;
        let near = |found: f64, asked: f64| assert!((found - asked).abs() < 0.5, "{found} for {asked}");
        near(share(&|one| *one == Manner::Watched), 20.0);
        near(share(&|one| *one == Manner::Leased), 5.0);
        near(share(&|one| *one == Manner::Plain), 25.0);
        for lock in 0..LOCK_COUNT {
            near(share(&|one| *one == Manner::Locked(lock)), 50.0 / LOCK_COUNT as f64);
        }
    }

    #[test]
    fn percentages_above_100_in_total_are_refused() {
        let broken = |locked| {
            let settings = Settings::default().or(&WATCHED_PERCENT, 60.0).or(&LOCKED_PERCENT, locked);
            (MANNERS_FIT.broken)(&Situation { replicas: 3, timing: Default::default(), settings: &settings })
        };
        assert_eq!(broken(40.0), None);
        assert!(broken(41.0).unwrap().contains("add up to 101"));
    }
}
