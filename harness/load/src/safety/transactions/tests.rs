use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use TransactionStep::{Append, Read};

/// Returns transactions that run sequentially.
fn sequential(steps: &[&[TransactionStep]]) -> Vec<Transaction> {
    let transaction = |(one, steps): (usize, &&[TransactionStep])| Transaction {
        steps: steps.to_vec(),
        fate: TransactionOutcome::Committed,
        began: 2 * one,
        ended: Some(2 * one + 1),
    };
    steps.iter().enumerate().map(transaction).collect()
}

/// Returns transactions that all run concurrently.
fn concurrent(steps: &[&[TransactionStep]]) -> Vec<Transaction> {
    let mut transactions = sequential(steps);
    for (one, transaction) in transactions.iter_mut().enumerate() {
        transaction.began = one;
        transaction.ended = Some(steps.len() + one);
    }
    transactions
}

fn violated_guarantees(transactions: &[Transaction]) -> Vec<IsolationLevel> {
    check(transactions).unwrap().iter().map(Anomaly::breaks).collect()
}

#[test]
fn cycles_are_classified_by_the_violated_guarantee() {
    // Each overwrote the other.
    let overwritten = [
        &[Append(1, 1), Append(2, 1)][..],
        &[Append(1, 2), Append(2, 2)],
        &[Read(1, vec![1, 2]), Read(2, vec![2, 1])],
    ];
    assert_eq!(violated_guarantees(&concurrent(&overwritten)), [IsolationLevel::ReadCommitted]);
    // A lost update: both appended to the state that they had read.
    let lost =
        [&[Read(1, vec![]), Append(1, 1)][..], &[Read(1, vec![]), Append(1, 2)], &[Read(1, vec![1, 2])]];
    assert_eq!(violated_guarantees(&concurrent(&lost)), [IsolationLevel::SnapshotIsolation]);
    // Write skew: each read a list that the other then changed.
    let skewed = [&[Read(1, vec![]), Append(2, 1)][..], &[Read(2, vec![]), Append(1, 1)]];
    assert_eq!(violated_guarantees(&concurrent(&skewed)), [IsolationLevel::Serializable]);
    // A stale read, which would be valid if it had run earlier.
    let stale = [&[Append(1, 1)][..], &[Read(1, vec![])]];
    assert_eq!(violated_guarantees(&sequential(&stale)), [IsolationLevel::StrictlySerializable]);
    assert_eq!(violated_guarantees(&concurrent(&stale)), []);
}

#[test]
fn two_that_append_to_the_same_state_of_a_list_lose_an_update() {
    // No read shows whose element came first.
    let lost = |keys: [Key; 2]| {
        let append = |key, element| vec![Read(1, vec![0]), Read(2, vec![]), Append(key, element)];
        [vec![Append(1, 0)], append(keys[0], 1), append(keys[1], 2)]
    };
    let violated_guarantees = |steps: [Vec<TransactionStep>; 3]| {
        violated_guarantees(&concurrent(&steps.each_ref().map(Vec::as_slice)))
    };
    assert_eq!(violated_guarantees(lost([1, 1])), [IsolationLevel::SnapshotIsolation]);
    assert_eq!(violated_guarantees(lost([2, 2])), [IsolationLevel::SnapshotIsolation]);
    assert_eq!(
        violated_guarantees(lost([1, 2])),
        [IsolationLevel::Serializable],
        "snapshots allow changes of different lists"
    );
    let alone = [Read(1, vec![0]), Append(1, 1), Append(1, 2)];
    assert_eq!(violated_guarantees([vec![Append(1, 0)], alone.to_vec(), vec![]]), []);
}

#[test]
fn shortest_cycle_is_reported_with_its_dependencies() {
    // Longer cycles also exist, through the transactions in between.
    let all = Read(7, vec![1, 2, 3]);
    let stale = sequential(&[&[Append(7, 1)], &[Append(7, 2)], &[Append(7, 3)], &[all], &[Read(7, vec![])]]);
    let links = [
        Link { from: 0, to: 4, why: DependencyKind::Ended },
        Link { from: 4, to: 0, why: DependencyKind::Missed(7) },
    ];
    let [Anomaly::Cycle { links: found, .. }] = &check(&stale).unwrap()[..] else { panic!("no cycle") };
    assert!(links.iter().all(|link| found.contains(link)) && found.len() == 2, "{found:?}");
}

#[test]
fn invalid_reads_are_reported_as_anomalies() {
    let first = |steps: &[&[TransactionStep]]| check(&concurrent(steps)).unwrap().remove(0);
    let reader = 1;
    let key = 1;
    let appended = &[Append(1, 1), Append(1, 2)][..];
    assert_eq!(first(&[appended, &[Read(1, vec![1])]]), Anomaly::Half { reader, key, writer: 0 });
    assert_eq!(first(&[appended, &[Read(1, vec![1, 2, 1])]]), Anomaly::Repeated { reader, key, element: 1 });
    assert_eq!(
        first(&[appended, &[Read(1, vec![1, 2, 3])]]),
        Anomaly::NeverAppended { reader, key, element: 3 }
    );
    assert_eq!(first(&[appended, &[Append(1, 3), Read(1, vec![1, 2])]]), Anomaly::NotItsOwn { reader, key });
    let early = Anomaly::Cycle {
        links: vec![Link { from: reader, to: reader, why: DependencyKind::SeenBy(key) }],
        breaks: IsolationLevel::ReadCommitted,
    };
    assert_eq!(first(&[appended, &[Read(1, vec![1, 2, 3]), Append(1, 3)]]), early);
    assert_eq!(first(&[appended, &[Append(1, 3), Read(1, vec![1, 2, 4, 3]), Append(1, 4)]]), early);
    let other_order = [appended, &[Read(1, vec![1, 2])], &[Read(1, vec![2])]];
    assert!(matches!(first(&other_order), Anomaly::Disagree { key: 1, .. }));

    let mut refused = concurrent(&[&[Append(1, 1)], &[Read(1, vec![1])]]);
    refused[0].fate = TransactionOutcome::Aborted;
    assert_eq!(check(&refused).unwrap(), [Anomaly::NeverAppended { reader, key, element: 1 }]);
    refused[0].fate = TransactionOutcome::Unknown;
    refused[0].ended = None;
    assert_eq!(check(&refused).unwrap(), [], "what may have happened did");
    let twice = concurrent(&[&[Append(1, 1)], &[Append(1, 1)]]);
    assert_eq!(check(&twice), Err(AppendedTwice { key: 1, element: 1 }));
}

/// Returns whether some order explains all reads, by trying every order.
fn brute_force(
    transactions: &[Transaction],
    strict: bool,
    lists: &BTreeMap<Key, Vec<Element>>,
    left: &[usize],
) -> bool {
    let first_end = left.iter().filter_map(|&one| transactions[one].ended).min().unwrap_or(usize::MAX);
    left.is_empty()
        || left.iter().filter(|&&one| !strict || transactions[one].began < first_end).any(|&one| {
            let mut lists = lists.clone();
            let explained = transactions[one].steps.iter().all(|step| match step {
                Append(key, element) => {
                    lists.entry(*key).or_default().push(*element);
                    true
                }
                Read(key, elements) => lists.entry(*key).or_default() == elements,
            });
            let left: Vec<usize> = left.iter().copied().filter(|&other| other != one).collect();
            explained && brute_force(transactions, strict, &lists, &left)
        })
}

/// The plan of a transaction: its steps, start and duration. A step has a list and the number of other transactions'
/// elements that it reads, or `None` for an append.
type Plan = (Vec<(Key, Option<usize>)>, usize, usize);

/// Generates up to four transactions on two lists, whose reads return prefixes of one order.
fn any_history() -> impl Strategy<Value = Vec<Transaction>> {
    let step = (0u64..2, prop::option::weighted(0.5, 0usize..4));
    let transaction = (prop::collection::vec(step, 1..4), 0usize..8, 1usize..8);
    prop::collection::vec(transaction, 1..5).prop_map(|transactions| {
        let mut order: BTreeMap<Key, Vec<(usize, Element)>> = BTreeMap::new();
        for (one, (steps, ..)) in transactions.iter().enumerate() {
            for (place, (key, _)) in steps.iter().enumerate().filter(|(_, (_, read))| read.is_none()) {
                order.entry(*key).or_default().push((one, (10 * one + place) as u64));
            }
        }
        let count = transactions.len();
        let transaction = |(one, (steps, from, length)): (usize, Plan)| {
            let mut own: BTreeMap<Key, Vec<Element>> = BTreeMap::new();
            let step = |(place, (key, read)): (usize, (Key, Option<usize>))| match read {
                None => {
                    let element = (10 * one + place) as u64;
                    own.entry(key).or_default().push(element);
                    Append(key, element)
                }
                Some(seen) => {
                    let of_others =
                        order.get(&key).into_iter().flatten().filter(|(writer, _)| *writer != one);
                    let of_others = of_others.map(|(_, element)| *element).take(seen);
                    Read(key, of_others.chain(own.get(&key).into_iter().flatten().copied()).collect())
                }
            };
            let steps = steps.into_iter().enumerate().map(step).collect();
            // All times are distinct.
            let moment = |at: usize| at * 2 * count + one;
            let began = moment(from);
            let ended = Some(moment(from + length) + count);
            Transaction { steps, fate: TransactionOutcome::Committed, began, ended }
        };
        transactions.into_iter().enumerate().map(transaction).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3_000,
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn serializability_check_agrees_with_brute_force(transactions in any_history()) {
        let anomalies = check(&transactions).unwrap();
        let all: Vec<usize> = (0..transactions.len()).collect();
        for (promise, strict) in [(IsolationLevel::Serializable, false), (IsolationLevel::StrictlySerializable, true)] {
            let holds = anomalies.iter().all(|anomaly| anomaly.breaks() > promise);
            prop_assert_eq!(holds, brute_force(&transactions, strict, &BTreeMap::new(), &all), "{:?}: {:?}", promise, anomalies);
        }
    }
}
