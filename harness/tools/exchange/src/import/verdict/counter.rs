//! Checks that each read of a counter lies between the minimum and the maximum that the additions allow.
//!
//! A read must include every addition that was acknowledged before the read began, and may include any other that began
//! before its response. If a history marks some reads as final, the counter converges only eventually, so the other
//! reads may also miss acknowledged additions.

use super::{Action, Judge, NIL, Operation, Outcome, Violation};

/// The maximum number of additions that a finding shows before its read.
const MOST_AROUND: usize = 8;

/// The sums of the negative and of the positive additions up to each moment.
struct Sums(Vec<(usize, [i128; 2])>);

impl Sums {
    fn of(additions: impl Iterator<Item = (usize, i64)>) -> Sums {
        let mut additions = Vec::from_iter(additions);
        additions.sort_unstable();
        let mut sums = [0; 2];
        let add = |(moment, amount): (usize, i64)| {
            sums[usize::from(amount > 0)] += i128::from(amount);
            (moment, sums)
        };
        Sums(additions.into_iter().map(add).collect())
    }

    fn before(&self, moment: usize) -> [i128; 2] {
        self.0[..self.0.partition_point(|(at, _)| *at < moment)].last().map_or([0; 2], |(_, sums)| *sums)
    }
}

pub(super) fn check(judge: &mut Judge, name: &str, operations: &[Operation]) {
    let counts = |one: &&Operation| {
        if one.action == Action::Add { one.outcome != Outcome::Refused } else { one.is_done() }
    };
    let whole = |value| if value == NIL { Some(0) } else { judge.values.whole(value) };
    let number = |one: &Operation| match one.action {
        Action::Add => judge.values.whole(one.asked?),
        _ => whole(one.answer()?),
    };
    let numbers =
        operations.iter().filter(counts).map(|one| number(one).map(|number| (one, number)).ok_or(one.entry));
    let (adds, reads): (Vec<_>, Vec<_>) = match numbers.collect::<Result<Vec<_>, _>>() {
        Ok(numbers) => numbers.into_iter().partition(|(one, _)| one.action == Action::Add),
        Err(place) => {
            return judge
                .leave(format!("{name}: the operation invoked in {place} has no whole number of 64 bits"));
        }
    };
    let Some(initial) = whole(judge.initial.unwrap_or(NIL)).map(i128::from) else {
        return judge.leave(format!("{name}: its initial value is not a whole number"));
    };
    let attempted = Sums::of(adds.iter().map(|(add, amount)| (add.began, *amount)));
    let acknowledged = Sums::of(adds.iter().filter_map(|(add, amount)| Some((add.ended?, *amount))));
    let converges_later = reads.iter().any(|(read, _)| read.is_final);
    judge.has_compared |= !reads.is_empty();
    judge.note_unread(name, operations);
    let mut wrong = Vec::new();
    for (read, value) in reads {
        let [may_fall, may_rise] = attempted.before(read.ended.unwrap_or(usize::MAX));
        let [fell, rose] = acknowledged.before(read.began);
        let (sum, least, most) = (i128::from(value) - initial, may_fall + rose, fell + may_rise);
        if (least..=most).contains(&sum) {
            continue;
        }
        if converges_later && !read.is_final && (may_fall..=may_rise).contains(&sum) {
            judge.stale.push(read.entry);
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
    let why = format!(
        "{name} returned {value} to the read invoked in {}, but the additions allow {allowed}{others}",
        read.entry
    );
    let around = adds.iter().rev().filter(|(add, _)| Some(add.began) < read.ended).take(MOST_AROUND);
    let around = around.map(|(add, _)| add.entry).collect();
    judge.refute(Violation { why, named: vec![read.entry], around }, operations);
}
