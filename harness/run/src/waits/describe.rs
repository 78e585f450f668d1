//! Puts a path into words, and finds its longest wait above the floor.

use std::collections::BTreeMap;

use consensus_bench_data::results::{Cell, CommitPath, Wait};

use super::floor::Floor;
use super::path::{Leg, LegKind, Path};

/// The number of waits that are kept at each end of a long path.
const WAITS_AT_EACH_END: usize = 6;
/// The most names of messages in a sentence.
const MAX_NAMES: usize = 6;

/// A reason for time above the floor.
struct Excess {
    duration_ns: u64,
    words: String,
    /// The indices of its legs.
    legs: Vec<usize>,
}

/// Returns a path in the form that results store.
pub(super) fn commit_path(cell: Cell, path: &Path, floor: &Floor) -> CommitPath {
    let legs = &path.legs[..];
    let further = of_further_messages(legs, floor);
    let distance = of_distance(path, floor, further.as_ref().map_or(0, |excess| excess.duration_ns));
    let all = of_idling(legs).into_iter().chain(distance).chain(further).chain(of_flushes(legs, floor));
    let longest = all.max_by_key(|excess| excess.duration_ns);
    let waits = legs.iter().enumerate().map(|(index, leg)| Wait {
        duration_ns: leg.duration_ns,
        ends_at: if leg.kind == LegKind::Answer { None } else { Some(leg.replica.0) },
        what: describe(legs, index),
        is_cause: longest.as_ref().is_some_and(|excess| excess.legs.contains(&index)),
    });
    let waits = folded(waits.collect());
    let above_floor_ns = total_ns(legs, |_| true).saturating_sub(floor.response_ns());
    let (cause, cause_ns) = longest.map_or_else(Default::default, |one| (one.words, one.duration_ns));
    CommitPath { cell, floor_ns: floor.response_ns(), waits, cause, cause_ns: cause_ns.min(above_floor_ns) }
}

fn describe(legs: &[Leg], index: usize) -> String {
    let Leg { replica, kind, .. } = &legs[index];
    match kind {
        LegKind::Request => format!("the request travels to replica {replica}"),
        LegKind::Message { name, from } => format!("{name} travels from replica {from} to replica {replica}"),
        LegKind::Flush => {
            format!("replica {replica} flushes its log, and only then {}", action_after(legs, index))
        }
        LegKind::Idle(input) => {
            format!("replica {replica} waits for {input}, and only then {}", action_after(legs, index))
        }
        LegKind::Answer => format!("the answer travels from replica {replica} to the client"),
    }
}

fn action_after(legs: &[Leg], index: usize) -> String {
    match legs.get(index + 1).map(|leg| &leg.kind) {
        Some(LegKind::Message { name, .. }) => format!("sends {name}"),
        Some(LegKind::Flush) => "flushes".into(),
        _ => "answers".into(),
    }
}

/// Returns the times in which a replica does nothing for the command. Equal ones are added up.
fn of_idling(legs: &[Leg]) -> Vec<Excess> {
    let mut alike: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for index in indices(legs, |leg| matches!(leg.kind, LegKind::Idle(_))) {
        alike.entry(describe(legs, index)).or_default().push(index);
    }
    let excesses = alike.into_iter().map(|(words, own)| Excess {
        duration_ns: own.iter().map(|&index| legs[index].duration_ns).sum(),
        words,
        legs: own,
    });
    excesses.collect()
}

fn travels(leg: &Leg) -> bool {
    leg.is_message() || matches!(leg.kind, LegKind::Request | LegKind::Answer)
}

/// Returns the time of messages that are too many. The path does not show which ones are needless, so all are named, and
/// the shortest give the time.
fn of_further_messages(legs: &[Leg], floor: &Floor) -> Option<Excess> {
    let messages = indices(legs, Leg::is_message);
    let further = messages.len().checked_sub(floor.delays).filter(|&further| further > 0)?;
    let mut times_ns: Vec<u64> = messages.iter().map(|&index| legs[index].duration_ns).collect();
    times_ns.sort_unstable();
    let above_floor_ns = total_ns(legs, travels).saturating_sub(floor.links_ns);
    let mut names: Vec<&str> = Vec::new();
    for leg in legs {
        if let LegKind::Message { name, .. } = &leg.kind
            && !names.contains(&name.as_str())
            && names.len() < MAX_NAMES
        {
            names.push(name);
        }
    }
    let words = format!(
        "the commit takes {} messages in sequence ({}), and the floor {}",
        messages.len(),
        names.join(", "),
        floor.delays
    );
    Some(Excess { duration_ns: above_floor_ns.min(times_ns[..further].iter().sum()), words, legs: messages })
}

/// Returns the time of messages that travel too far, without the `further_ns` that their number explains.
fn of_distance(path: &Path, floor: &Floor, further_ns: u64) -> Option<Excess> {
    let legs = &path.legs[..];
    let duration_ns = total_ns(legs, travels).saturating_sub(floor.links_ns + further_ns);
    let longest = indices(legs, travels).into_iter().max_by_key(|&index| legs[index].duration_ns)?;
    let words = match (&path.held_back, &legs[longest].kind) {
        (Some(reason), _) => format!("{reason}, so the commit goes through a more distant one"),
        (None, LegKind::Message { name, from }) => format!(
            "replica {} waits for {name} from replica {from}, although a quorum is nearer",
            legs[longest].replica
        ),
        _ => format!("{}, although a nearer replica would do", describe(legs, longest)),
    };
    let far = indices(legs, |leg| travels(leg) && leg.duration_ns == legs[longest].duration_ns);
    Some(Excess { duration_ns, words, legs: far })
}

/// Returns the time of flushes that are too many, or that queue behind others.
fn of_flushes(legs: &[Leg], floor: &Floor) -> Option<Excess> {
    let is_flush = |leg: &Leg| leg.kind == LegKind::Flush;
    let duration_ns = total_ns(legs, is_flush).saturating_sub(floor.flushes_ns);
    let flushes = indices(legs, is_flush);
    if flushes.len() > floor.flushes {
        let words = format!(
            "{}; the commit takes {} flushes in sequence, and the floor {}",
            describe(legs, flushes[0]),
            flushes.len(),
            floor.flushes
        );
        return Some(Excess { duration_ns, words, legs: flushes });
    }
    let words = match flushes[..] {
        [] => return None,
        [only] => format!("the flush of replica {} queues behind an earlier one", legs[only].replica),
        _ => format!("its {} flushes queue behind earlier ones", flushes.len()),
    };
    Some(Excess { duration_ns, words, legs: flushes })
}

/// Merges the middle of a long path into one wait.
fn folded(mut waits: Vec<Wait>) -> Vec<Wait> {
    if waits.len() > 2 * WAITS_AT_EACH_END + 2 {
        let middle: Vec<_> = waits.drain(WAITS_AT_EACH_END..waits.len() - WAITS_AT_EACH_END).collect();
        let merged = Wait {
            duration_ns: middle.iter().map(|wait| wait.duration_ns).sum(),
            ends_at: middle.last().and_then(|wait| wait.ends_at),
            what: format!("{} further waits", middle.len()),
            is_cause: middle.iter().any(|wait| wait.is_cause),
        };
        waits.insert(WAITS_AT_EACH_END, merged);
    }
    waits
}

fn indices(legs: &[Leg], is_chosen: impl Fn(&Leg) -> bool) -> Vec<usize> {
    (0..legs.len()).filter(|&index| is_chosen(&legs[index])).collect()
}

fn total_ns(legs: &[Leg], is_chosen: impl Fn(&Leg) -> bool) -> u64 {
    legs.iter().filter(|leg| is_chosen(leg)).map(|leg| leg.duration_ns).sum()
}
