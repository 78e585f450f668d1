//! Checks that each read of a counter lies between the minimum and the maximum that the additions allow.
//!
//! A read takes effect at one moment between its invocation and its response. It includes every addition that was
//! acknowledged before that moment, and may include any other that had begun. If a history marks some reads as final,
//! the counter converges only eventually, so the other reads may also miss acknowledged additions, until a final read
//! has followed these. Between two reads that may not lag, the counter moves only as far as additions can move it.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    HistoryChecker, NIL, Operation, OperationKind, OperationOutcome, UnexplainedResult,
    count_additions_after, failed_final_read,
};

/// The maximum number of additions that a finding shows before its read.
const MAX_CONTEXT_ADDITIONS: usize = 8;

/// An addition with its amount, or a read with its result.
type Numbered<'a> = (&'a Operation, i64);

/// Returns the least and the greatest sum that each read may see. `reads` must be ordered by their ends.
/// `visible_from` turns the moment of an acknowledgement into that from which reads must include the addition.
fn bounds(
    adds: &[Numbered],
    reads: &[Numbered],
    visible_from: impl Fn(usize) -> Option<usize>,
) -> Vec<(i128, i128)> {
    let [least, negated] = [1, -1].map(|sign| {
        // The sum is least if it falls as early as possible, and rises as late as possible.
        let change = |(add, amount): &Numbered| {
            let amount = sign * i128::from(*amount);
            Some((if amount < 0 { add.began } else { visible_from(add.ended?)? }, amount))
        };
        least_sums(adds.iter().filter_map(change).collect(), reads)
    });
    least.into_iter().zip(negated).map(|(least, negated)| (least, -negated)).collect()
}

/// Returns a function that gives the earliest end of a final read that began after a moment. `reads` must be ordered by
/// their ends.
fn convergence(reads: &[Numbered]) -> impl Fn(usize) -> Option<usize> {
    let mut finals: Vec<&Operation> = Vec::new();
    for (read, _) in reads.iter().filter(|(read, _)| read.is_final) {
        // A read that began earlier than another and ended later is never the first to end.
        if finals.last().is_none_or(|last| last.began < read.began) {
            finals.push(read);
        }
    }
    move |moment| finals.get(finals.partition_point(|read| read.began < moment))?.ended
}

/// Returns the least value of a sum during each read. `changes` has the moments and amounts by which the sum changes.
fn least_sums(mut changes: Vec<(usize, i128)>, reads: &[Numbered]) -> Vec<i128> {
    changes.sort_unstable();
    let mut changes = changes.into_iter().peekable();
    let mut sum = 0;
    // The past sums that are less than all later ones, each with the moment until which it held.
    let mut lows: Vec<(usize, i128)> = Vec::new();
    let least = |(read, _): &Numbered| {
        while let Some((moment, amount)) = changes.next_if(|(moment, _)| Some(*moment) < read.ended) {
            lows.truncate(lows.partition_point(|(_, low)| *low < sum));
            lows.push((moment, sum));
            sum += amount;
        }
        let first = lows.partition_point(|(until, _)| *until < read.began);
        lows.get(first).map_or(sum, |(_, low)| sum.min(*low))
    };
    reads.iter().map(least).collect()
}

/// The highest of the values that reads have returned, each raised by the additions that began after it and are acknowledged.
#[derive(Default)]
struct Highest<'a> {
    /// The reads that exceed all earlier ones, by their ends, each with its lead over the previous.
    records: BTreeMap<usize, (i128, Numbered<'a>)>,
    value: i128,
}

impl<'a> Highest<'a> {
    fn push(&mut self, ended: usize, value: i128, read: Numbered<'a>) {
        if self.records.is_empty() || value > self.value {
            self.records.insert(ended, (value - self.value, read));
            self.value = value;
        }
    }

    /// Raises the reads that ended before `began`.
    fn raise(&mut self, began: usize, mut amount: i128) {
        if self.records.range(..began).next().is_none() {
            return;
        }
        while let Some((&ended, (lead, _))) = self.records.range_mut(began..).next() {
            if *lead > amount {
                *lead -= amount;
                return;
            }
            amount -= *lead;
            self.records.remove(&ended);
        }
        self.value += amount;
    }
}

/// Returns two reads, one after the other, whose difference lacks an addition between them, or exceeds all additions that may
/// have taken effect meanwhile.
fn unexplained_move<'a>(adds: &[Numbered], reads: &[Numbered<'a>]) -> Option<[Numbered<'a>; 2]> {
    let of_operations = adds.iter().chain(reads).enumerate();
    let moments = of_operations
        .flat_map(|(index, (one, _))| [(Some(one.began), false, index), (one.ended, true, index)]);
    let moments: BTreeSet<_> = moments.filter_map(|(at, is_end, index)| Some((at?, is_end, index))).collect();
    // This looks for a later read that is too low. With the sign -1, it finds one that is too high.
    [1, -1].into_iter().find_map(|sign: i128| {
        let mut highest = Highest::default();
        let mut open_reads = BTreeMap::new();
        // The sums of the negative additions that have begun, and of those that are acknowledged.
        let mut begun = 0;
        let mut acknowledged = 0;
        for &(at, is_end, index) in &moments {
            let Some(&read) = index.checked_sub(adds.len()).map(|index| &reads[index]) else {
                let add = adds[index].0;
                let amount = sign * i128::from(adds[index].1);
                match (is_end, amount < 0) {
                    (false, true) => begun += amount,
                    (true, true) => acknowledged += amount,
                    (true, false) => highest.raise(add.began, amount),
                    (false, false) => {}
                }
                continue;
            };
            let value = sign * i128::from(read.1);
            if !is_end {
                let earlier = highest.records.last_key_value().map(|(_, (_, first))| (highest.value, *first));
                open_reads.insert(index, (acknowledged, earlier));
            } else if let Some((included, earlier)) = open_reads.remove(&index) {
                if let Some((_, first)) = earlier.filter(|(least, _)| value - begun < *least) {
                    return Some([first, read]);
                }
                highest.push(at, value - included, read);
            }
        }
        None
    })
}

pub(super) fn check(checker: &mut HistoryChecker, name: &str, operations: &[Operation]) {
    let counts = |one: &&Operation| {
        if one.action == OperationKind::Add {
            one.outcome != OperationOutcome::Refused
        } else {
            one.is_done()
        }
    };
    let whole = |value| if value == NIL { Some(0) } else { checker.values.as_integer(value) };
    let number = |one: &Operation| match one.action {
        OperationKind::Add => checker.values.as_integer(one.argument?),
        _ => whole(one.answer()?),
    };
    let numbers = operations
        .iter()
        .filter(counts)
        .map(|one| number(one).map(|number| (one, number)).ok_or(one.location));
    let (adds, mut reads): (Vec<Numbered>, Vec<Numbered>) = match numbers.collect::<Result<Vec<_>, _>>() {
        Ok(numbers) => numbers.into_iter().partition(|(one, _)| one.action == OperationKind::Add),
        Err(location) => {
            return checker.mark_unchecked(format!(
                "{name}: the operation invoked in {location} has no 64-bit integer value"
            ));
        }
    };
    let Some(initial) = whole(checker.initial.unwrap_or(NIL)).map(i128::from) else {
        return checker.mark_unchecked(format!("{name}: its initial value is not a whole number"));
    };
    reads.sort_by_key(|(read, _)| read.ended);
    let converges_later = operations.iter().any(|one| one.action == OperationKind::Read && one.is_final);
    checker.has_compared |= !reads.is_empty();
    let mut wrong = Vec::new();
    let mut last = None;
    let mut lagging = None;
    let may_lag = |read: &Operation| converges_later && !read.is_final;
    // Only additions of one, or only of minus one, certainly reach every value between the bounds.
    let reach_all = [1, -1].iter().any(|unit| adds.iter().all(|(_, amount)| amount == unit));
    let mut between = None;
    let allowed = bounds(&adds, &reads, Some).into_iter().zip(bounds(&adds, &reads, convergence(&reads)));
    for (&(read, value), ((least, most), (may_fall, may_rise))) in reads.iter().zip(allowed) {
        let sum = i128::from(value) - initial;
        if !(least..=most).contains(&sum) {
            if may_lag(read) && (may_fall..=may_rise).contains(&sum) {
                checker.remarks.stale.push(read.location);
                lagging = Some(read);
                continue;
            }
            wrong.push((read, value, initial + least, initial + most));
        }
        between = between.or((least < sum && sum < most && !reach_all && !may_lag(read)).then_some(read));
        last = Some(read);
        lagging = None;
    }
    checker.note_unread(name, operations, count_additions_after(operations, last), last);
    if let (Some(read), Some(failed)) = (lagging, failed_final_read(operations, last)) {
        checker.note_unconfirmed_lag(name, read, failed);
    }
    let Some(&(read, value, least, most)) = wrong.first() else {
        reads.retain(|(read, _)| !may_lag(read));
        if let Some([(first, before), (second, after)]) = unexplained_move(&adds, &reads) {
            let reason = format!(
                "{name} returned {before} to the read invoked in {}, and later {after} to that in {}, but the additions between them do not explain that",
                first.location, second.location
            );
            let named = vec![first.location, second.location];
            checker.record_violation(UnexplainedResult { reason, named, context: Vec::new() }, operations);
        } else if let Some(Operation { location, .. }) = between {
            checker.mark_unchecked(format!(
                "{name}: the read invoked in {location} is within its bounds, but it was not checked whether some of the additions give exactly its value"
            ));
        }
        return;
    };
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
    checker.record_violation(UnexplainedResult { reason, named: vec![read.location], context }, operations);
}
