//! Whether the clocks of hosts agree. Nothing that is measured depends on it, but leases, certificates and logs of servers do.

use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{Answer, Host, Order, misunderstood};

/// Clocks that are kept by NTP are closer by far.
const MOST_APART: Duration = Duration::from_secs(1);

pub(super) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Refuses a host whose clock is not that of this machine.
pub(super) fn check(host: &dyn Host) -> io::Result<()> {
    let asked = now();
    let answer = host.tell(Order::Clock)?;
    let Answer::Clock(theirs) = answer else { return Err(misunderstood(&answer)) };
    difference(asked, theirs, now()).map_or(Ok(()), |why| Err(io::Error::other(why)))
}

/// What is wrong with a clock that showed this between two looks at ours.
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
    fn only_what_no_delay_explains_is_a_difference() {
        let s = Duration::from_secs;
        assert_eq!(difference(s(100), s(103), s(105)), None, "the answer took five seconds");
        assert_eq!(difference(s(100), s(99), s(100)), None);
        let ahead = difference(s(100), s(103), s(100)).unwrap();
        assert!(ahead.starts_with("its clock is 3.0 s ahead of"), "{ahead}");
        assert!(difference(s(100), s(90), s(101)).unwrap().contains("10.0 s behind"));
    }
}
