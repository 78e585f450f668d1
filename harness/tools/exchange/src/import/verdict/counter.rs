//! Checks that each read of a counter lies between the minimum and the maximum that the additions allow.
//!
//! A read must include every addition that was acknowledged before the read began, and may include any other that began
//! before its response. If a history marks some reads as final, the counter converges only eventually, so the other
//! reads may also miss acknowledged additions.

use super::{Action, Checker, NIL, Operation, Outcome, Violation};

/// The maximum number of additions that a finding shows before its read.
const MAX_CONTEXT_ADDITIONS: usize = 8;

/// The sums of the negative and of the positive additions up to each moment.
struct PrefixSums(Vec<(usize, [i128; 2])>);

impl PrefixSums {
    fn new(additions: impl Iterator<Item = (usize, i64)>) -> PrefixSums {
        let mut additions = Vec::from_iter(additions);
        additions.sort_unstable();
        let mut sums = [0; 2];
        let add = |(moment, amount): (usize, i64)| {
            sums[usize::from(amount > 0)] += i128::from(amount);
            (moment, sums)
        };
        PrefixSums(additions.into_iter().map(add).collect())
    }

    fn before(&self, moment: usize) -> [i128; 2] {
        self.0[..self.0.partition_point(|(at, _)| *at < moment)].last().map_or([0; 2], |(_, sums)| *sums)
    }
}

pub(super) fn check(checker: &mut Checker, name: &str, operations: &[Operation]) {
    let counts = |one: &&Operation| {
        if one.action == Action::Add { one.outcome != Outcome::Refused } else { one.is_done() }
    };
    let whole = |value| if value == NIL { Some(0) } else { checker.values.as_integer(value) };
    let number = |one: &Operation| match one.action {
        Action::Add => checker.values.as_integer(one.argument?),
        _ => whole(one.answer()?),
    };
    let numbers = operations
        .iter()
        .filter(counts)
        .map(|one| number(one).map(|number| (one, number)).ok_or(one.location));
    let (adds, reads): (Vec<_>, Vec<_>) = match numbers.collect::<Result<Vec<_>, _>>() {
        Ok(numbers) => numbers.into_iter().partition(|(one, _)| one.action == Action::Add),
        Err(location) => {
            return checker.mark_unchecked(format!(
                "{name}: the operation invoked in {location} has no 64-bit integer value"
            ));
        }
    };
    let Some(initial) = whole(checker.initial.unwrap_or(NIL)).map(i128::from) else {
        return checker.mark_unchecked(format!("{name}: its initial value is not a whole number"));
    };
    let attempted = PrefixSums::new(adds.iter().map(|(add, amount)| (add.began, *amount)));
    let acknowledged = PrefixSums::new(adds.iter().filter_map(|(add, amount)| Some((add.ended?, *amount))));
    let converges_later = reads.iter().any(|(read, _)| read.is_final);
    checker.has_compared |= !reads.is_empty();
    checker.note_unread(name, operations);
    let mut wrong = Vec::new();
    for (read, value) in reads {
        let [may_fall, may_rise] = attempted.before(read.ended.unwrap_or(usize::MAX));
        let [fell, rose] = acknowledged.before(read.began);
        let (sum, least, most) = (i128::from(value) - initial, may_fall + rose, fell + may_rise);
        if (least..=most).contains(&sum) {
            continue;
        }
        if converges_later && !read.is_final && (may_fall..=may_rise).contains(&sum) {
            checker.stale.push(read.location);
        } else {
            wrong.push((read, value, initial + least, initial + most));
        }
    }
    let Some(&(read, value, least, most)) = wrong.first() else { return };
    let allowed = if least == most { format!("only {least}") } else { format!("only {least} to {most}") };
    let others = match wrong.len() {
        1 => String::new(),
        count => format!(" ({count} reads are wrong in all)"),
    };
    let reason = format!(
        "{name} returned {value} to the read invoked in {}, but the additions allow {allowed}{others}",
        read.location
    );
    let context =
        adds.iter().rev().filter(|(add, _)| Some(add.began) < read.ended).take(MAX_CONTEXT_ADDITIONS);
    let context = context.map(|(add, _)| add.location).collect();
    checker.record_violation(Violation { reason, named: vec![read.location], context }, operations);
}
