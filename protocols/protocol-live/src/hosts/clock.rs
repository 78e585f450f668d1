//! Checks that the clocks of hosts agree. No measurement depends on this, but the servers' leases, certificates and
//! logs do.

use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{Host, HostAnswer, HostOrder, unexpected_answer};

/// The largest tolerated clock offset. Clocks that NTP synchronises are much closer.
const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(1);

pub(super) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Fails if a host's clock differs from this machine's clock.
pub(super) fn check(host: &dyn Host) -> io::Result<()> {
    let asked = now();
    let answer = host.request(HostOrder::Clock)?;
    let HostAnswer::Clock(theirs) = answer else { return Err(unexpected_answer(&answer)) };
    describe_offset(asked, theirs, now()).map_or(Ok(()), |why| Err(io::Error::other(why)))
}

/// Describes the offset of a clock that read `theirs` between the local times `asked` and `answered`. Returns `None` if
/// the offset is tolerable.
fn describe_offset(asked: Duration, theirs: Duration, answered: Duration) -> Option<String> {
    let behind = asked.saturating_sub(theirs);
    let ahead = theirs.saturating_sub(answered);
    let (apart, which) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
    (apart > MAX_CLOCK_OFFSET).then(|| {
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
        assert_eq!(describe_offset(s(100), s(103), s(105)), None, "the answer took five seconds");
        assert_eq!(describe_offset(s(100), s(99), s(100)), None);
        let ahead = describe_offset(s(100), s(103), s(100)).unwrap();
        assert!(ahead.starts_with("its clock is 3.0 s ahead of"), "{ahead}");
        assert!(describe_offset(s(100), s(90), s(101)).unwrap().contains("10.0 s behind"));
    }
}
