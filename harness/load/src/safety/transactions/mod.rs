//! Checks the isolation of transactions that append to and read lists.
//!
//! Every element is appended only once, so a read shows which transactions preceded it and in which order. This gives
//! the dependencies between transactions. A dependency cycle violates a guarantee, and the cycle's [links](DependencyKind)
//! determine which (Adya, "Weak Consistency", 1999; Kingsbury and Alvaro, "Elle", 2020).

mod cycles;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use cycles::DependencyGraph;

/// The number that identifies a list.
pub type Key = u64;
/// An element of a list. No two appends to a list have the same element.
pub type Element = u64;

/// An operation within a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionStep {
    /// An append of an element to a list.
    Append(Key, Element),
    /// A read of a list that returned these elements.
    Read(Key, Vec<Element>),
}

impl TransactionStep {
    /// Returns the step's list.
    pub fn key(&self) -> Key {
        let (TransactionStep::Append(key, _) | TransactionStep::Read(key, _)) = self;
        *key
    }
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionOutcome {
    /// The transaction took effect.
    Committed,
    /// The transaction did not take effect.
    Aborted,
    /// The transaction may have taken effect, and its reads are unknown.
    Unknown,
}

/// A sequence of steps that take effect together or not at all.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The steps, in order.
    pub steps: Vec<TransactionStep>,
    /// The outcome.
    pub fate: TransactionOutcome,
    /// The time of the client's request. All times in a history are distinct.
    pub began: usize,
    /// The time of the answer, if there was one.
    pub ended: Option<usize>,
}

/// An isolation guarantee. The variants are ordered from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum IsolationLevel {
    /// Transactions see only committed writes.
    ReadCommitted,
    /// Each transaction reads from one snapshot, and no two concurrent transactions change the same list.
    SnapshotIsolation,
    /// Transactions appear to run sequentially.
    Serializable,
    /// Transactions appear to run sequentially, in an order that respects real time.
    StrictlySerializable,
}

/// The reason why one transaction must precede another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DependencyKind {
    /// The earlier transaction's element precedes the later transaction's element in the list.
    AppendedBefore(Key),
    /// The later transaction saw the earlier transaction's element.
    SeenBy(Key),
    /// The earlier transaction did not see the later transaction's element.
    Missed(Key),
    /// The earlier transaction ended before the later transaction began.
    Ended,
}

/// A dependency between two transactions, which are identified by their indices in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The earlier transaction.
    pub from: usize,
    /// The later transaction.
    pub to: usize,
    /// The reason for the dependency.
    pub why: DependencyKind,
}

/// A violation of an isolation guarantee. Transactions are identified by their indices in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// A read returned an element that was never appended, or was appended by an aborted transaction.
    NeverAppended {
        /// The reading transaction.
        reader: usize,
        /// The list.
        key: Key,
        /// The element.
        element: Element,
    },
    /// A read returned an element more than once.
    Repeated {
        /// The reading transaction.
        reader: usize,
        /// The list.
        key: Key,
        /// The element.
        element: Element,
    },
    /// A read saw some of another transaction's elements, but not its last.
    Half {
        /// The reading transaction.
        reader: usize,
        /// The list.
        key: Key,
        /// The transaction that appended the elements.
        writer: usize,
    },
    /// A read did not end with the elements that its own transaction had appended.
    NotItsOwn {
        /// The reading transaction.
        reader: usize,
        /// The list.
        key: Key,
    },
    /// Two reads saw different orders.
    Disagree {
        /// The two reading transactions.
        readers: [usize; 2],
        /// The list.
        key: Key,
    },
    /// A dependency cycle. A cycle of one link means that a transaction read an element that it appended only later.
    Cycle {
        /// The links, in order.
        links: Vec<Link>,
        /// The weakest guarantee that the cycle violates.
        breaks: IsolationLevel,
    },
}

impl Anomaly {
    /// Returns the weakest guarantee that the anomaly violates. It also violates all stronger guarantees.
    pub fn breaks(&self) -> IsolationLevel {
        match self {
            Anomaly::Cycle { breaks, .. } => *breaks,
            _ => IsolationLevel::ReadCommitted,
        }
    }
}

/// The error for a history that cannot be checked, because two appends to a list had the same element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendedTwice {
    /// The list.
    pub key: Key,
    /// The element.
    pub element: Element,
}

/// The reads and appends of one list.
#[derive(Default)]
struct ListHistory<'a> {
    reads: Vec<ListRead<'a>>,
    /// The elements that were certainly appended, with their transactions.
    appended: Vec<(Element, usize)>,
}

struct ListRead<'a> {
    reader: usize,
    elements: &'a [Element],
    /// The number of leading elements that the reader had not appended itself.
    len_before_own: usize,
}

/// The transaction that appended an element.
#[derive(Clone, Copy)]
struct Writer {
    transaction: usize,
    /// Whether the element was the transaction's last append to this list.
    is_last: bool,
}

type Writers = HashMap<(Key, Element), Writer>;

/// Returns the anomalies of a history. A cycle between transactions is reported only once, for the weakest violated
/// guarantee.
pub fn check(transactions: &[Transaction]) -> Result<Vec<Anomaly>, AppendedTwice> {
    let writers = index_writers(transactions)?;
    let mut anomalies = Vec::new();
    let mut links = DependencyGraph::from_real_time_order(transactions);
    for (key, list) in collect_lists(transactions, &mut anomalies) {
        // All other reads must be prefixes of the longest.
        let Some(longest) = list.reads.iter().max_by_key(|read| read.elements.len()) else { continue };
        let found = list.anomalies(key, longest, &writers);
        if found.is_empty() {
            let order: Vec<usize> =
                longest.elements.iter().map(|&element| writers[&(key, element)].transaction).collect();
            let seen: HashSet<Element> = longest.elements.iter().copied().collect();
            let unseen = list.appended.iter().filter(|(element, _)| !seen.contains(element));
            let reads = list.reads.iter().map(|read| (read.reader, read.len_before_own));
            links.add_list(key, &order, unseen.map(|(_, writer)| *writer).collect(), reads);
        }
        anomalies.extend(found);
    }
    if anomalies.is_empty() {
        anomalies.extend(links.find_cycle());
    }
    Ok(anomalies)
}

/// Returns the writer of every element that reads may see.
fn index_writers(transactions: &[Transaction]) -> Result<Writers, AppendedTwice> {
    let mut writers = Writers::new();
    for (transaction, Transaction { steps, fate, .. }) in transactions.iter().enumerate() {
        let mut later = BTreeSet::new();
        for step in steps.iter().rev().filter(|_| *fate != TransactionOutcome::Aborted) {
            let TransactionStep::Append(key, element) = *step else { continue };
            let writer = Writer { transaction, is_last: later.insert(key) };
            if writers.insert((key, element), writer).is_some() {
                return Err(AppendedTwice { key, element });
            }
        }
    }
    Ok(writers)
}

/// Collects the reads and appends of committed transactions by list. Reports reads that do not end with their own
/// transaction's appends.
fn collect_lists<'a>(
    transactions: &'a [Transaction],
    anomalies: &mut Vec<Anomaly>,
) -> BTreeMap<Key, ListHistory<'a>> {
    let mut lists: BTreeMap<Key, ListHistory> = BTreeMap::new();
    let committed =
        |(_, transaction): &(usize, &Transaction)| transaction.fate == TransactionOutcome::Committed;
    for (reader, transaction) in transactions.iter().enumerate().filter(committed) {
        let mut own: BTreeMap<Key, Vec<Element>> = BTreeMap::new();
        let mut later: HashSet<(Key, Element)> = transaction.steps.iter().filter_map(appended).collect();
        for step in &transaction.steps {
            if let Some(key) = read_of_later_append(step, &later) {
                let links = vec![Link { from: reader, to: reader, why: DependencyKind::SeenBy(key) }];
                anomalies.push(Anomaly::Cycle { links, breaks: IsolationLevel::ReadCommitted });
                continue;
            }
            match step {
                TransactionStep::Append(key, element) => {
                    later.remove(&(*key, *element));
                    own.entry(*key).or_default().push(*element);
                    lists.entry(*key).or_default().appended.push((*element, reader));
                }
                TransactionStep::Read(key, elements) => {
                    match elements.strip_suffix(&own.entry(*key).or_default()[..]) {
                        Some(others) => {
                            let read = ListRead { reader, elements, len_before_own: others.len() };
                            lists.entry(*key).or_default().reads.push(read);
                        }
                        None => anomalies.push(Anomaly::NotItsOwn { reader, key: *key }),
                    }
                }
            }
        }
    }
    lists
}

fn appended(step: &TransactionStep) -> Option<(Key, Element)> {
    if let TransactionStep::Append(key, element) = *step { Some((key, element)) } else { None }
}

/// Returns the list's key if `read` saw an element that its own transaction appended only later.
fn read_of_later_append(read: &TransactionStep, later: &HashSet<(Key, Element)>) -> Option<Key> {
    let TransactionStep::Read(key, elements) = read else { return None };
    elements.iter().any(|element| later.contains(&(*key, *element))).then_some(*key)
}

impl ListHistory<'_> {
    /// Returns the anomalies that are visible in this list alone.
    fn anomalies(&self, key: Key, longest: &ListRead, writers: &Writers) -> Vec<Anomaly> {
        let reader = longest.reader;
        let mut known = HashSet::new();
        let element = |&element: &Element| {
            if !known.insert(element) {
                return Some(Anomaly::Repeated { reader, key, element });
            }
            (!writers.contains_key(&(key, element))).then_some(Anomaly::NeverAppended {
                reader,
                key,
                element,
            })
        };
        let mut found: Vec<Anomaly> = longest.elements.iter().filter_map(element).collect();
        for &ListRead { reader, elements, len_before_own } in &self.reads {
            if !longest.elements.starts_with(elements) {
                found.push(Anomaly::Disagree { readers: [longest.reader, reader], key });
                continue;
            }
            let last = elements[..len_before_own].last().and_then(|last| writers.get(&(key, *last)));
            let half = last.filter(|writer| !writer.is_last && writer.transaction != reader);
            found.extend(half.map(|writer| Anomaly::Half { reader, key, writer: writer.transaction }));
        }
        found
    }
}
