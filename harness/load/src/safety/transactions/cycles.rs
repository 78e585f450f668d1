//! The graph of dependencies between transactions, and the cycles in it.

use std::collections::{HashMap, VecDeque};

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::EdgeRef;

use super::{Anomaly, DependencyKind, IsolationLevel, Key, Link, Transaction};

/// The maximum number of links followed while searching for a short cycle among many.
const MAX_SEARCH_STEPS: usize = 5_000_000;

/// The dependency graph. Many-to-many dependencies go through auxiliary nodes, called points, so that the number of
/// links is linear in the history and not quadratic.
pub(super) struct DependencyGraph {
    transactions: usize,
    /// The number of nodes. Transactions are numbered first, then points.
    nodes: usize,
    /// The links as `(from, to, reason)`. A link that leaves a point has no reason.
    all: Vec<(usize, usize, Option<DependencyKind>)>,
    /// Two transactions that appended to the same state of a list, where no read shows whose element came first.
    lost_update: Option<([usize; 2], Key)>,
}

impl DependencyGraph {
    /// Creates the graph of real-time order. A transaction's end links to a point, which links to the next point and to
    /// all transactions that began in between.
    pub(super) fn from_real_time_order(transactions: &[Transaction]) -> DependencyGraph {
        let count = transactions.len();
        let mut links =
            DependencyGraph { transactions: count, nodes: count, all: Vec::new(), lost_update: None };
        let began = transactions.iter().enumerate().map(|(one, transaction)| (transaction.began, one, false));
        let ended = |(one, transaction): (usize, &Transaction)| Some((transaction.ended?, one, true));
        let mut moments: Vec<_> = began.chain(transactions.iter().enumerate().filter_map(ended)).collect();
        moments.sort_unstable();
        let mut last = None;
        for (_, one, is_end) in moments {
            if is_end {
                let point = links.add_point();
                links.all.push((one, point, Some(DependencyKind::Ended)));
                links.all.extend(last.map(|last| (last, point, None)));
                last = Some(point);
            } else {
                links.all.extend(last.map(|last| (last, one, None)));
            }
        }
        links
    }

    fn add_point(&mut self) -> usize {
        self.nodes += 1;
        self.nodes - 1
    }

    fn add(&mut self, from: usize, to: usize, why: DependencyKind) {
        if from != to {
            self.all.push((from, to, Some(why)));
        }
    }

    /// Adds the dependencies of one list. `order` has the writers of its observed elements, `unseen` the writers of
    /// elements that no read saw, and `reads` each reader with the number of elements that it saw.
    pub(super) fn add_list(
        &mut self,
        key: Key,
        order: &[usize],
        mut unseen: Vec<usize>,
        reads: impl Iterator<Item = (usize, usize)> + Clone,
    ) {
        for pair in order.windows(2) {
            self.add(pair[0], pair[1], DependencyKind::AppendedBefore(key));
        }
        unseen.sort_unstable();
        unseen.dedup();
        let lost_update = {
            let mut both = reads
                .clone()
                .filter(|(reader, seen)| *seen == order.len() && unseen.binary_search(reader).is_ok());
            both.next().and_then(|(one, _)| Some([one, both.find(|(other, _)| *other != one)?.0]))
        };
        self.lost_update = self.lost_update.or(lost_update.map(|both| (both, key)));
        let later = UnseenWriters::new(self, unseen);
        if let Some(&last) = order.last() {
            later.link_from(self, last, DependencyKind::AppendedBefore(key));
        }
        for (reader, seen) in reads {
            if let Some(last) = seen.checked_sub(1) {
                self.add(order[last], reader, DependencyKind::SeenBy(key));
            }
            match order.get(seen) {
                Some(&next) => self.add(reader, next, DependencyKind::Missed(key)),
                None => later.link_from(self, reader, DependencyKind::Missed(key)),
            }
        }
    }

    /// Returns a cycle that violates the weakest violated guarantee, if there is a cycle.
    pub(super) fn find_cycle(&self) -> Option<Anomaly> {
        use IsolationLevel::{ReadCommitted, Serializable, SnapshotIsolation, StrictlySerializable};
        // Check the strongest guarantee first: its graph has all links, and usually has no cycle.
        let of_all = self.cycle_violating(StrictlySerializable)?;
        let lesser = [ReadCommitted, SnapshotIsolation, Serializable].into_iter();
        let found = |promise| self.cycle_violating(promise).or_else(|| self.lost_update_violating(promise));
        let lesser = lesser.filter_map(|promise| Some((found(promise)?, promise))).next();
        let (links, breaks) = lesser.unwrap_or((of_all, StrictlySerializable));
        Some(Anomaly::Cycle { links, breaks })
    }

    /// Returns the cycle of a lost update. Snapshot isolation allows two transactions to miss each other's writes, but
    /// not if both change the same list. The links alone do not show which came first and was missed by the other.
    fn lost_update_violating(&self, promise: IsolationLevel) -> Option<Vec<Link>> {
        let ([one, other], key) =
            self.lost_update.filter(|_| promise == IsolationLevel::SnapshotIsolation)?;
        let why = DependencyKind::Missed(key);
        Some(vec![Link { from: one, to: other, why }, Link { from: other, to: one, why }])
    }

    /// Returns a cycle that the guarantee forbids.
    ///
    /// Snapshot isolation allows cycles with two consecutive `Missed` links (Cerone and Gotsman, "Analysing Snapshot
    /// Isolation", 2018). Each node therefore has two copies: one reached by a `Missed` link, and one reached
    /// otherwise.
    fn cycle_violating(&self, promise: IsolationLevel) -> Option<Vec<Link>> {
        let of_snapshots = promise == IsolationLevel::SnapshotIsolation;
        let mut graph: DiGraph<(), Option<DependencyKind>> =
            DiGraph::with_capacity(2 * self.nodes, self.all.len());
        (0..2 * self.nodes).for_each(|_| {
            graph.add_node(());
        });
        let node = |one: usize, missed: bool| NodeIndex::new(2 * one + usize::from(missed));
        for &(from, to, why) in &self.all {
            let is_miss = matches!(why, Some(DependencyKind::Missed(_)));
            let counts = match why {
                None | Some(DependencyKind::AppendedBefore(_) | DependencyKind::SeenBy(_)) => true,
                Some(DependencyKind::Missed(_)) => promise >= IsolationLevel::SnapshotIsolation,
                Some(DependencyKind::Ended) => promise == IsolationLevel::StrictlySerializable,
            };
            if !counts {
                continue;
            }
            graph.add_edge(node(from, false), node(to, is_miss && of_snapshots), why);
            if of_snapshots && !is_miss {
                graph.add_edge(node(from, true), node(to, why.is_none()), why);
            }
        }
        let cycles = kosaraju_scc(&graph).into_iter().filter(|nodes| nodes.len() > 1);
        let members = cycles.min_by_key(Vec::len)?;
        let mut is_member = vec![false; graph.node_count()];
        members.iter().for_each(|node| is_member[node.index()] = true);
        let mut shortest = None;
        let mut steps = 0;
        let starts = members.iter().filter(|node| node.index() / 2 < self.transactions);
        for start in starts {
            if steps > MAX_SEARCH_STEPS {
                break;
            }
            let max_links = shortest.as_ref().map_or(usize::MAX, Vec::len);
            shortest = shortest_cycle_through(&graph, &is_member, *start, max_links, &mut steps).or(shortest);
        }
        shortest
    }
}

/// Returns the shortest cycle through `start`, if it has fewer than `max_links` links. Points do not count.
fn shortest_cycle_through(
    graph: &DiGraph<(), Option<DependencyKind>>,
    is_member: &[bool],
    start: NodeIndex,
    max_links: usize,
    steps: &mut usize,
) -> Option<Vec<Link>> {
    // The predecessor of each node, with the reason of the link.
    let mut came_from: HashMap<NodeIndex, (NodeIndex, Option<DependencyKind>)> = HashMap::new();
    let mut to_do = VecDeque::from([(start, None, 0)]);
    while let Some((node, way, links)) = to_do.pop_front() {
        if let Some(way) = way {
            if came_from.contains_key(&node) {
                continue;
            }
            came_from.insert(node, way);
            if node == start {
                break;
            }
        }
        for edge in graph.edges(node).filter(|edge| is_member[edge.target().index()]) {
            *steps += 1;
            let next = edge.target();
            let way = Some((node, *edge.weight()));
            match edge.weight() {
                None => to_do.push_front((next, way, links)),
                Some(_) if links + 1 < max_links => to_do.push_back((next, way, links + 1)),
                Some(_) => {}
            }
        }
    }
    let mut round = Vec::new();
    let mut node = start;
    let mut to = start;
    loop {
        let &(before, why) = came_from.get(&node)?;
        if let Some(why) = why {
            round.push(Link { from: before.index() / 2, to: to.index() / 2, why });
            to = before;
        }
        node = before;
        if node == start {
            break;
        }
    }
    round.reverse();
    Some(round)
}

/// The transactions that appended after the observed part of a list, in an unknown order. A transaction that must
/// precede all of them may be among them, and must not precede itself. Each position therefore has separate paths to
/// the transactions before it and after it.
struct UnseenWriters {
    transactions: Vec<usize>,
    /// For each transaction, a point that leads to it and to all transactions before it.
    up_to: Vec<usize>,
    /// For each transaction, a point that leads to it and to all transactions after it.
    from: Vec<usize>,
}

impl UnseenWriters {
    fn new(links: &mut DependencyGraph, transactions: Vec<usize>) -> UnseenWriters {
        let mut points = |order: &mut dyn Iterator<Item = &usize>| {
            let mut points = Vec::with_capacity(transactions.len());
            for &one in order {
                let point = links.add_point();
                links.all.push((point, one, None));
                links.all.extend(points.last().map(|before| (point, *before, None)));
                points.push(point);
            }
            points
        };
        let up_to = points(&mut transactions.iter());
        let mut from = points(&mut transactions.iter().rev());
        from.reverse();
        UnseenWriters { transactions, up_to, from }
    }

    /// Links `earlier` to all of these transactions except itself.
    fn link_from(&self, links: &mut DependencyGraph, earlier: usize, why: DependencyKind) {
        let (before, behind) = match self.transactions.binary_search(&earlier) {
            Ok(own) => (own.checked_sub(1), own + 1),
            Err(_) => (self.up_to.len().checked_sub(1), self.from.len()),
        };
        let points = before.map(|one| self.up_to[one]).into_iter().chain(self.from.get(behind).copied());
        links.all.extend(points.map(|point| (earlier, point, Some(why))));
    }
}
