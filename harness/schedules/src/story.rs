//! A story: the few steps of a history that explain its violation. It has the steps that show the violation, their
//! causes (Lamport's happens-before, followed backwards), and the earlier faults, members, leaders and answers.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use protocol_core::simulation::Step;
use protocol_core::{Operation, ReplicaId};

use super::history::{EntryKind, LinkedEntry, describe_value, is_input, is_routine, message_name};
use super::outcome::Promise;
use super::watch::Blame;

/// The most steps in a story. With its heading, a story then fits on a screen of 40 lines.
const MAX_STEPS: usize = 36;
/// The most causes that are shown for one step.
const MAX_CAUSES: usize = 7;
const MAX_FAULTS: usize = 12;
/// The most leaders, answers or repeating messages that are shown.
const MAX_PER_KIND: usize = 8;
/// The number of characters of a step that fit on a line.
const MAX_DESCRIPTION_CHARS: usize = 110;

/// The steps that explain a violation, as indices into a history.
pub struct Story {
    /// The steps that show the violation.
    pub culprits: Vec<usize>,
    /// The culprits and their causes, including sends and flushes.
    pub path: BTreeSet<usize>,
    /// The steps that are shown.
    pub shown: BTreeSet<usize>,
    /// The number of steps that the story covers. Later steps cannot have caused the violation.
    pub covered: usize,
    is_stale_read: bool,
    is_stall: bool,
}

impl Story {
    pub(super) fn new(history: &[LinkedEntry], promise: Promise, blame: &Blame) -> Story {
        let culprits = culprits(history, promise, blame);
        // Linearizability is judged after the run, which may have gone on long after a stale read.
        let is_stale_read = promise == Promise::Linearizability && stale_read(history).is_some();
        let last = culprits.iter().max().filter(|_| is_stale_read);
        let history = last.map_or(history, |&last| &history[..=last]);
        let shown_causes = |&index: &usize| {
            let is_shown = |cause: &usize| {
                !matches!(history[*cause].step(), Some(Step::Sent(..) | Step::Flushes(_) | Step::Flushed(_)))
            };
            let with_round = |cause| std::iter::once(cause).chain(earlier_in_round(history, cause));
            causes(history, index).flat_map(with_round).filter(is_shown).take(MAX_CAUSES)
        };
        // In a stall nothing new happens, so the causes of the latest steps are only more steps of the same kind.
        let followed = culprits.iter().take(if promise == Promise::Liveness { 0 } else { 2 });
        let round: Vec<_> =
            followed.clone().take(1).flat_map(|&culprit| inputs_of_round(history, culprit)).collect();
        let mut path: BTreeSet<_> = culprits.iter().chain(&round).copied().collect();
        for culprit in followed.clone() {
            let oldest = shown_causes(culprit).last().unwrap_or(*culprit);
            path.extend(shown_causes(culprit));
            path.extend(causes(history, *culprit).take_while(|&cause| cause >= oldest));
        }
        let faults =
            latest(history, |one| matches!(one.what, EntryKind::Events(_) | EntryKind::MessagesDropped(_)));
        let members = latest(history, |one| matches!(one.what, EntryKind::Members(_)));
        let leaders = leader_changes(history);
        let votes = leaders.iter().flat_map(|claim| shown_causes(claim).take(2));
        // A snapshot replaces everything that its replica had applied.
        let snapshots = culprits.iter().take(2).filter_map(|&culprit| {
            let is_its = |one: &LinkedEntry| {
                one.replica == history[culprit].replica && one.step() == Some(&Step::Installed)
            };
            latest(&history[..culprit], is_its).next()
        });
        let snapshots = snapshots.flat_map(|step| history[step].cause.into_iter().chain([step]));
        let by_importance = (culprits.iter().copied())
            .chain(round)
            .chain(followed.flat_map(shown_causes))
            .chain(snapshots)
            .chain(members.take(MAX_PER_KIND / 2))
            .chain(faults.clone().take(MAX_FAULTS))
            .chain(leaders.iter().copied())
            .chain(latest(history, is_answer).take(MAX_PER_KIND))
            .chain(faults)
            .chain(votes);
        let mut shown = BTreeSet::new();
        for index in by_importance {
            if shown.len() < MAX_STEPS {
                shown.insert(index);
            }
        }
        Story {
            culprits,
            path,
            shown,
            covered: history.len(),
            is_stale_read,
            is_stall: promise == Promise::Liveness,
        }
    }

    /// Describes the stale read that the story is about, or returns `None` if it is about something else.
    pub(super) fn describe_stale_read(&self, history: &[LinkedEntry]) -> Option<String> {
        let answer = |place: usize| match history[*self.culprits.get(place)?].what {
            EntryKind::Answer(answer, operation) => Some((answer, operation)),
            _ => None,
        };
        let ((read, Operation::Read { key }), (later, operation)) = (answer(0)?, answer(1)?) else {
            return None;
        };
        let after = match operation {
            Operation::Read { .. } => format!("another read had got {}", describe_value(later.output)),
            _ => format!("the write of command {} was acknowledged", later.id.0),
        };
        self.is_stale_read
            .then(|| format!("a read of key {key} got {} after {after}", describe_value(read.output)))
    }

    /// Returns `>` for a step that shows the violation, `·` for one of its causes, and otherwise a space.
    pub fn mark(&self, index: usize) -> char {
        match (self.culprits.contains(&index), self.path.contains(&index)) {
            (true, _) => '>',
            (false, true) => '·',
            (false, false) => ' ',
        }
    }

    /// Returns each line with the index of its step.
    pub fn lines(&self, history: &[LinkedEntry]) -> Vec<(usize, String)> {
        let line = |alike: &[usize]| {
            let index = alike[alike.len() - 1];
            let is_last_of_many = self.is_stall
                && self.culprits.contains(&index)
                && matches!(history[index].step(), Some(Step::Requested(_) | Step::Refused(..)));
            let folded = if is_last_of_many { repetitions(history, index) } else { alike.len() - 1 };
            let words = match (history[index].replica, folded) {
                (Some(_), folded @ 1..) => {
                    format!("{} (after {folded} similar)", short_description(&history[index]))
                }
                _ => alike.iter().map(|&one| short_description(&history[one])).collect::<Vec<_>>().join(", "),
            };
            (index, format!("{} {} {words}", self.mark(index), history[index].format_prefix()))
        };
        let shown: Vec<_> = self.shown.iter().copied().collect();
        shown.chunk_by(|&one, &next| self.share_a_line(history, [one, next])).map(line).collect()
    }

    /// Returns whether two consecutive steps are merged into one line. This applies to answers of one replica, to its
    /// other steps that differ only in their numbers, and to such faults of one instant. Steps that show the violation
    /// are never merged.
    fn share_a_line(&self, history: &[LinkedEntry], steps: [usize; 2]) -> bool {
        let [one, next] = steps.map(|index| {
            let entry = &history[index];
            let is_cause = self.path.contains(&index);
            let peer =
                if let Some(Step::Received(received)) = entry.step() { Some(received.peer) } else { None };
            let words =
                (is_cause || !is_answer(entry)).then(|| entry.describe().replace(char::is_numeric, ""));
            (entry.replica.ok_or(entry.at), is_cause, peer, words)
        });
        one == next && !steps.iter().any(|index| self.culprits.contains(index))
    }
}

/// Returns the description of a step, truncated to fit on a line.
pub fn short_description(entry: &LinkedEntry) -> String {
    let mut words = entry.describe();
    if let Some((end, _)) = words.char_indices().nth(MAX_DESCRIPTION_CHARS) {
        words.replace_range(end.., "…");
    }
    words
}

/// Returns the steps that show the violation, latest first.
fn culprits(history: &[LinkedEntry], promise: Promise, blame: &Blame) -> Vec<usize> {
    let last_input = |of: Option<ReplicaId>| {
        let is_it = |one: &LinkedEntry| {
            one.step().is_some_and(is_input) && of.is_none_or(|id| one.replica == Some(id))
        };
        latest(history, is_it).take(1).collect()
    };
    match (blame, promise) {
        (Blame::Steps(steps), _) => {
            let place = |seen: &protocol_core::simulation::Seen| {
                let is_it = |one: &LinkedEntry| {
                    (one.at, one.replica, one.step()) == (seen.at, Some(seen.replica), Some(&seen.step))
                };
                history.iter().rposition(is_it)
            };
            steps.iter().rev().filter_map(place).collect()
        }
        (Blame::Replica(replica), _) => last_input(Some(*replica)),
        (Blame::Unanswered(id), _) => {
            let is_about =
                |step: &Step| matches!(step, Step::Requested(one) | Step::Refused(one, _) if one == id);
            latest_of_each(history, is_about).chain(last_progress(history)).collect()
        }
        (Blame::Nobody, Promise::Health) => last_input(None),
        (Blame::Nobody, Promise::Liveness) => stall_steps(history),
        (Blame::Nobody, Promise::Linearizability) => {
            stale_read(history).unwrap_or_else(|| answers_under_faults(history))
        }
        (Blame::Nobody, _) => answers_under_faults(history),
    }
}

/// Returns the latest of each replica's chosen steps of one kind, which stands for all its repetitions.
fn latest_of_each(
    history: &[LinkedEntry],
    is_chosen: impl Fn(&Step) -> bool + Clone,
) -> impl Iterator<Item = usize> {
    let mut seen = Vec::new();
    let is_new = move |&index: &usize| {
        let kind = (history[index].replica, history[index].step().map(discriminant));
        let is_new = !seen.contains(&kind);
        seen.extend(is_new.then_some(kind));
        is_new
    };
    latest(history, move |one| one.step().is_some_and(&is_chosen)).filter(is_new).take(MAX_PER_KIND)
}

/// Returns the last step in which a replica applied anything.
fn last_progress(history: &[LinkedEntry]) -> Option<usize> {
    latest(history, |one| matches!(one.step(), Some(Step::Applied(..) | Step::Installed))).next()
}

/// Returns how often a replica has taken the same step before.
fn repetitions(history: &[LinkedEntry], index: usize) -> usize {
    history[..index].iter().filter(|one| one.what == history[index].what).count()
}

/// Returns the last progress, each replica's latest change of term or leader and its latest refusal since that progress, and one
/// receipt for each kind of message that still circulates.
fn stall_steps(history: &[LinkedEntry]) -> Vec<usize> {
    let mut repeating = BTreeSet::new();
    let progress = last_progress(history);
    let refusals = latest_of_each(history, |step| matches!(step, Step::Refused(..)));
    let mut found: Vec<_> = latest_of_each(history, |step| matches!(step, Step::Entered(..))).collect();
    found.extend(refusals.filter(|&index| Some(index) > progress).chain(progress));
    let recent = history.iter().enumerate().rev().take(history.len() / 10);
    let mut receipts: Vec<_> = recent
        .filter_map(|(index, one)| {
            let step @ Step::Received(received) = one.step()? else { return None };
            repeating
                .insert((one.replica, received.peer, message_name(received)))
                .then_some((is_routine(step), index))
        })
        .collect();
    receipts.sort_by_key(|(is_routine, _)| *is_routine);
    found.extend(receipts.into_iter().map(|(_, index)| index).take(MAX_PER_KIND));
    found
}

/// Returns the first read of an overwritten value, the answer that had shown a later value, and the write of the
/// overwritten value.
fn stale_read(history: &[LinkedEntry]) -> Option<Vec<usize>> {
    // The step at which a replica first received each command.
    let mut requested = BTreeMap::new();
    // The answers so far for each key: the step of the answer, the step of its request, and the value written or read.
    let mut answers: BTreeMap<u64, Vec<(usize, usize, u64)>> = BTreeMap::new();
    for (index, entry) in history.iter().enumerate() {
        let (answer, key, value) = match entry.what {
            EntryKind::Step(_, Step::Requested(id)) => {
                requested.entry(id).or_insert(index);
                continue;
            }
            EntryKind::Answer(ref answer, Operation::Write { key }) => (answer, key, answer.id.0 + 1),
            EntryKind::Answer(ref answer, Operation::Read { key }) => (answer, key, answer.output),
            _ => continue,
        };
        let began = requested.get(&answer.id).copied().unwrap_or(index);
        let earlier = answers.entry(key).or_default();
        let shown = earlier.iter().find(|(.., other)| *other == value).map(|(step, ..)| *step);
        let replaces = |&&(step, asked, other): &&(usize, usize, u64)| {
            other != value && step < began && shown.map_or(value == 0, |shown| shown < asked)
        };
        if let Some(&(later, ..)) = earlier.iter().find(replaces) {
            return Some([index, later].into_iter().chain(shown).collect());
        }
        earlier.push((index, began, value));
    }
    None
}

/// Returns the inputs that a replica received at the same instant as `step`. Any of them may have caused that step.
fn inputs_of_round(history: &[LinkedEntry], step: usize) -> impl Iterator<Item = usize> {
    let of = &history[step];
    let instant = (0..step).rev().take_while(move |&index| history[index].at == of.at);
    let is_given = move |&index: &usize| {
        history[index].replica == of.replica
            && matches!(history[index].step(), Some(Step::Received(_) | Step::Requested(_)))
    };
    instant.filter(is_given).take(MAX_PER_KIND)
}

/// Returns the last answers before the schedule ended all faults. In a shrunk schedule, every command is relevant.
fn answers_under_faults(history: &[LinkedEntry]) -> Vec<usize> {
    let end =
        history.iter().rposition(|one| matches!(one.what, EntryKind::Events(_))).unwrap_or(history.len());
    latest(&history[..end], is_answer).take(MAX_PER_KIND).collect()
}

/// Returns the latest leader changes.
fn leader_changes(history: &[LinkedEntry]) -> Vec<usize> {
    let mut claims: Vec<_> = (0..history.len()).filter(|&index| history[index].is_claim_to_lead()).collect();
    // If proposers take turns within one view, only the first turn is kept.
    claims.dedup_by_key(|index| history[*index].term);
    claims.into_iter().rev().take(MAX_PER_KIND).collect()
}

fn is_answer(entry: &LinkedEntry) -> bool {
    matches!(entry.what, EntryKind::Answer(..))
}

fn latest(
    history: &[LinkedEntry],
    is_it: impl Fn(&LinkedEntry) -> bool + Clone,
) -> impl Iterator<Item = usize> + Clone {
    (0..history.len()).rev().filter(move |&index| is_it(&history[index]))
}

/// Returns the chain of a step's causes, nearest first.
fn causes(history: &[LinkedEntry], index: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(history[index].cause, |&cause| history[cause].cause)
}

/// Returns the message that a replica handled just before `input` in the same round. The replica's next action may be a
/// response to either.
fn earlier_in_round(history: &[LinkedEntry], input: usize) -> Option<usize> {
    let earlier = &history[input.checked_sub(1)?];
    let later = &history[input];
    let is_message =
        earlier.step().is_some_and(|step| matches!(step, Step::Received(_)) && !is_routine(step));
    let is_in_round =
        (earlier.at, earlier.replica) == (later.at, later.replica) && later.step().is_some_and(is_input);
    (is_message && is_in_round).then(|| input - 1)
}

#[cfg(test)]
mod tests {
    use protocol_core::{Command, CommandId, Slot, Time};

    use super::*;
    use crate::history::{HistoryEntry, link_causes};

    #[test]
    fn a_stall_shows_the_last_progress_and_each_refusal_once() {
        let id = CommandId(125);
        let applied = (0, Step::Applied(Slot(7), Command::new(CommandId(3), b"")));
        let refused = |by| [(by, Step::Requested(id)), (by, Step::Refused(id, Some(ReplicaId(1 - by))))];
        let steps = [applied].into_iter().chain((0..100).flat_map(|round| refused(round % 2)));
        let entry = |((replica, step), at)| HistoryEntry {
            at: Time(at),
            what: EntryKind::Step(ReplicaId(replica), step),
        };
        let history = link_causes(steps.zip(0..).map(entry).collect());
        for (blame, length) in [(Blame::Unanswered(id), 5), (Blame::Nobody, 3)] {
            let lines = Story::new(&history, Promise::Liveness, &blame).lines(&history);
            assert_eq!(lines.len(), length, "{lines:#?}");
            assert!(lines[0].1.ends_with("applies command 3 in slot 7"), "{lines:#?}");
            let last = "refuses command 125, and names 0 as the leader (after 49 similar)";
            assert!(lines[length - 1].1.ends_with(last), "{lines:#?}");
        }
    }
}
