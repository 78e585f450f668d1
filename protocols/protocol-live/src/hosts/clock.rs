//! Checks that the clocks of hosts agree. No measurement depends on this, but the servers' leases, certificates and
//! logs do.

use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{Answer, Host, Order, misunderstood};

/// The largest tolerated clock offset. Clocks that NTP synchronises are much closer.
const MOST_APART: Duration = Duration::from_secs(1);

pub(super) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Fails if a host's clock differs from this machine's clock.
pub(super) fn check(host: &dyn Host) -> io::Result<()> {
    let asked = now();
    let answer = host.tell(Order::Clock)?;
    let Answer::Clock(theirs) = answer else { return Err(misunderstood(&answer)) };
    difference(asked, theirs, now()).map_or(Ok(()), |why| Err(io::Error::other(why)))
}

/// Describes the offset of a clock that read `theirs` between the local times `asked` and `answered`. Returns `None` if
/// the offset is tolerable.
fn difference(asked: Duration, theirs: Duration, answered: Duration) -> Option<String> {
    let (behind, ahead) = (asked.saturating_sub(theirs), theirs.saturating_sub(answered));
    let (apart, which) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
    (apart > MOST_APART).then(|| {
        format!(
            "its clock is {:.1} s {which} this machine's clock; synchronise both with NTP",
            apart.as_secs_f64()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_offset_excludes_the_round_trip_time() {
        let s = Duration::from_secs;
        assert_eq!(difference(s(100), s(103), s(105)), None, "the answer took five seconds");
        assert_eq!(difference(s(100), s(99), s(100)), None);
        let ahead = difference(s(100), s(103), s(100)).unwrap();
        assert!(ahead.starts_with("its clock is 3.0 s ahead of"), "{ahead}");
        assert!(difference(s(100), s(90), s(101)).unwrap().contains("10.0 s behind"));
    }
}
