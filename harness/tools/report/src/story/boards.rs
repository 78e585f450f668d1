//! Builds the boards, which rank protocols by capacity, cost and outage, or by the main number of a scenario.

use std::collections::BTreeSet;

use consensus_bench_data::analysis::{UNEQUAL_TIMEOUTS, are_peer_rows, describe_work_beside};
use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Key, Kind, Part, part_of};
use consensus_bench_data::results::{
    Better, ExactCell, Metric, NO_OP, Ranking, ScenarioResult, guarantee_in_words, verdict_of,
};
use consensus_bench_data::scenario::Work;
use consensus_bench_data::summary::{OUTAGE, fewer_clients};
use consensus_bench_table::quantity::counted;
use consensus_bench_table::{
    Headline, describe_machine, election_time_out, had_no_leader, is_rising, latency_targets,
    leaderless_note, offered_rates, read_notes,
};

use super::{Board, BoardGroup, board_row, metric_of};
use crate::charts::ids;
use crate::material::{Material, Rows};

/// A predicate that selects a kind of work.
type WorkFilter = fn(&Work) -> bool;

const IS_FIXED_WORK: WorkFilter = |work| matches!(work, Work::FixedWork(_));
const IS_THROUGHPUT: WorkFilter = |work| matches!(work, Work::Throughput(_));
/// The kinds of work that costs are taken from, in order of preference. Costs are most comparable under one constant
/// load.
const COST_SOURCES: [WorkFilter; 6] = [
    |work| *work == Work::Resources,
    |work| *work == Work::Load,
    |work| *work == Work::Latency,
    IS_THROUGHPUT,
    |work| matches!(work, Work::Exact(_)),
    |work| matches!(work, Work::Scalability(_)),
];
/// The kinds of work that crash leaders, in order of preference: real time before virtual time.
const CRASH_SOURCES: [WorkFilter; 2] = [
    |work| work.event_load().is_some() && !work.is_virtual(),
    |work| work.event_load().is_some() && work.is_virtual(),
];

/// The data from which boards are built.
pub(super) struct BoardBuilder<'a> {
    material: &'a Material,
    scenarios: Vec<Rows<'a>>,
}

impl<'a> BoardBuilder<'a> {
    pub(super) fn new(material: &'a Material) -> BoardBuilder<'a> {
        BoardBuilder { material, scenarios: material.scenarios() }
    }

    /// Returns the scenarios that have these kinds of work, in the order of `kinds`.
    fn scenarios_matching(&self, kinds: &[WorkFilter]) -> Vec<&Rows<'a>> {
        let of = |&kind: &WorkFilter| {
            self.scenarios.iter().filter(move |rows| rows.shown().any(|row| kind(&row.scenario.work)))
        };
        kinds.iter().flat_map(of).collect()
    }

    /// Returns the board of the throughput in fixed work. Without fixed work it ranks the sustained rate, or else the
    /// highest throughput under a rising load.
    pub(super) fn capacity(&self) -> Option<Board> {
        let mut board = self.fixed_work_rate().or_else(|| self.sustained_rate()).or_else(|| {
            let rising = self.scenarios.iter().find(|rows| rows.shown().any(is_rising))?;
            self.board(
                rising,
                metric::MAXIMUM_PER_S,
                "commits per second under a rising load",
                ids::OVER_TIME,
            )
        })?;
        let others = self.material.protocols().len() - board.protocols().len();
        if others > 0 {
            board.note = format!("{} Not measured for {others} other protocols.", board.note).trim().into();
        }
        Some(board)
    }

    fn fixed_work_rate(&self) -> Option<Board> {
        let rows = *self.scenarios_matching(&[IS_FIXED_WORK]).first()?;
        let clients = rows.shown().next()?.scenario.clients;
        let label = format!("commits per second with {clients} in flight");
        let mut board = self.board(rows, metric::THROUGHPUT_PER_S, &label, ids::FIXED_WORK)?;
        let rankings = self.material.rankings.iter();
        let rankings =
            rankings.filter(|one| one.scenario == rows.scenario && one.metric == board.metric.name());
        for left_out in rankings.flat_map(|one| &one.not_ranked) {
            board.note += &format!("{} is not ranked: {}. ", left_out.protocol, left_out.reason);
        }
        if board.groups.iter().any(|group| group.rows.len() > 1) {
            board.note +=
                &format!("An order counts only if it holds with {} in flight too.", fewer_clients(clients));
        }
        Some(board)
    }

    fn sustained_rate(&self) -> Option<Board> {
        let rows = *self.scenarios_matching(&[IS_THROUGHPUT]).first()?;
        let target = latency_targets(rows.shown())
            .map_or_else(String::new, |targets| format!(" with p99 ≤ {targets}"));
        let held = rows.shown().find_map(|row| row.number(metric::SUSTAINED_FOR_NS));
        let label = match held {
            Some(held) => format!("highest rate sustained for {}{target}", held.value_text()),
            None => format!("estimated highest rate{target}"),
        };
        let mut board = self.board(rows, metric::SUSTAINABLE_PER_S, &label, ids::LOAD)?;
        let open = |row: &ScenarioResult| {
            row.throughput.as_ref().is_some_and(|found| found.knee.broke_at_per_s.is_none())
        };
        if rows.shown().any(open) {
            board.note = "≥: the target was still met at the highest load that could be offered.".into();
        }
        Some(board)
    }

    /// Returns the boards of costs, by scenario. Not every protocol runs in every scenario, so scenarios are added
    /// until every measured protocol is shown.
    pub(super) fn costs(&self) -> Vec<Vec<Board>> {
        // Prefer saturation, because at a constant rate much of the CPU time is spent on wake-ups.
        let saturated =
            self.material.results().any(|row| row.metric(metric::SATURATED_CPU_NS_PER_COMMIT).is_some());
        let kinds: Vec<_> = [IS_FIXED_WORK]
            .into_iter()
            .chain(saturated.then_some(IS_THROUGHPUT))
            .chain(COST_SOURCES)
            .collect();
        self.cover_all_protocols(&kinds, |rows| self.cost_boards(rows))
    }

    /// Returns the board of a deployment's highest throughput, if that is what its table shows.
    fn deployed_rate(&self, rows: &Rows) -> Option<Board> {
        let machine = describe_machine(rows.shown().find_map(|row| row.scenario.deployment.as_ref())?);
        let board = self.headline(rows)?;
        let is_rate = board.metric.has_quantity_of(metric::THROUGHPUT_PER_S);
        is_rate.then(|| Board { note: format!("Each replica has {machine}."), ..board })
    }

    fn cost_boards(&self, rows: &Rows) -> Vec<Board> {
        // With known network limits, throughput matters more than the number of messages.
        if let Some(board) = self.deployed_rate(rows) {
            return vec![board];
        }
        let of = |metric: &Key, label: &str, card| {
            let first = rows.shown().find_map(|result| Some((result, result.exact.as_ref()?.cells.first()?)));
            // Exact counts have a metric name for each combination. The first combination is the smallest.
            let of_cell = first.map(|(result, cell)| metric.at(part_of(result, cell)));
            let mut board = self.board(rows, of_cell.as_ref().unwrap_or(metric), label, card)?;
            if let Some((_, cell)) = first {
                board.note = format!(
                    "On {}, with each protocol's smallest cluster in this scenario.",
                    printable(&cell.topology)
                );
            }
            let at_rate = format_offered_rates(rows).filter(|_| metric == metric::CPU_NS_PER_COMMIT);
            let at_rate = at_rate.map(|rate| format!("At {rate}; wake-ups between requests are included."));
            let reads = read_notes(&rows.shown().collect::<Vec<_>>()).into_iter().map(|note| note + ".");
            let notes: Vec<_> = [board.note].into_iter().chain(at_rate).chain(reads).collect();
            board.note = notes.join(" ").trim().into();
            Some(board)
        };
        // The rates of the phases before a throughput search are unsuitable for measuring the cost of a commit.
        let cpu = match rows.shown().any(|result| result.throughput.is_some()) {
            true => of(metric::SATURATED_CPU_NS_PER_COMMIT, "CPU time per commit at saturation", ids::LOAD),
            false if rows.shown().any(|row| IS_FIXED_WORK(&row.scenario.work)) => {
                of(metric::CPU_NS_PER_COMMIT, "CPU time per commit", ids::FIXED_WORK)
            }
            false => of(metric::CPU_NS_PER_COMMIT, "CPU time per commit", ids::RESOURCES),
        };
        [
            cpu,
            of(metric::MESSAGES_PER_COMMIT, "messages per commit", ids::COST),
            of(metric::BYTES_PER_COMMIT, "bytes per commit", ids::COST),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    pub(super) fn leader_outages(&self) -> Vec<Board> {
        let boards = self.cover_all_protocols(&CRASH_SOURCES, |rows| {
            let label = match rows.shown().any(had_no_leader) {
                true => "outage after a crash",
                false => "outage after a leader crash",
            };
            let board = self.board(rows, &OUTAGE, label, ids::OUTAGE);
            Vec::from_iter(board.map(|board| self.with_fault_notes(rows, board)))
        });
        boards.into_iter().flatten().collect()
    }

    /// Returns a board with the main number of each scenario, unless one of the `ranked` boards already has it.
    pub(super) fn headlines(&self, ranked: &[&Board]) -> Vec<Board> {
        let of_scenario = |rows: &Rows| {
            let mut board = self.headline(rows)?;
            let is_shown = |other: &&Board| {
                other.scenario == rows.scenario && other.metric.has_quantity_of(&board.metric)
            };
            if ranked.iter().any(is_shown) && !rows.reuses_scenario_name() {
                return None;
            }
            board.note = format_offered_rates(rows).map_or_else(String::new, |rate| format!("At {rate}."));
            if board.metric.is(metric::UNAVAILABILITY_NS) {
                board = self.with_fault_notes(rows, board);
            }
            Some(with_clock_note(rows, board))
        };
        self.scenarios.iter().filter_map(of_scenario).collect()
    }

    /// Returns the board of the main number of each scenario.
    pub(super) fn by_scenario(&self) -> Vec<Option<Board>> {
        self.scenarios.iter().map(|rows| self.headline(rows)).collect()
    }

    fn headline(&self, rows: &Rows) -> Option<Board> {
        let headline = Headline::of(&rows.all);
        let Headline { metric, head } = &headline;
        let is_response = metric.quantity().kind == Kind::Response;
        let label = if is_response { format!("response time, {head}") } else { head.clone() };
        self.board_of(rows, metric, &label, ids::COST, |row| {
            let key = headline.key_in(row);
            let size = key.part().replicas().filter(|&size| Some(size) != metric.part().replicas());
            Some((key.clone(), (metric_of(row, &key)?, size)))
        })
    }

    /// Adds the lost commands and the unequal election timeouts to a board of outages.
    fn with_fault_notes(&self, rows: &Rows, mut board: Board) -> Board {
        for group in &mut board.groups {
            self.name_unequal_timeouts(rows, &board.metric, group);
        }
        let notes = [describe_losses(rows)].into_iter().chain(leaderless_note(rows.shown()));
        Board { note: notes.collect::<Vec<_>>().join(" "), ..board }
    }

    /// Adds the rows that are not ranked because of their election timeouts to the group's verdict.
    fn name_unequal_timeouts(&self, rows: &Rows, outage: &Key, group: &mut BoardGroup) {
        let rankings = self.material.rankings.iter();
        let rankings = rankings.filter(|one| one.scenario == rows.scenario && one.metric == outage.name());
        let left_out = rankings.flat_map(|one| &one.not_ranked).filter(|one| one.reason == UNEQUAL_TIMEOUTS);
        let left_out: BTreeSet<_> = left_out.map(|one| &one.protocol).collect();
        let describe = |row: &ScenarioResult| {
            let name = rows.name_of(row);
            let is_named =
                left_out.contains(&row.row_name()) && group.rows.iter().any(|one| one.name == name);
            is_named.then(|| election_time_out(row).map_or(name.to_string(), |span| format!("{name} {span}")))
        };
        let named = rows.shown().filter_map(describe).collect::<Vec<_>>().join(", ");
        if !named.is_empty() {
            let has_places = group.rows.iter().any(|row| row.place.is_some());
            let ranked = if has_places { format!("{}; ", group.verdict) } else { String::new() };
            group.verdict = format!("{ranked}not ranked, because election time-outs differ: {named}");
        }
    }

    /// Returns the boards of successive scenarios until every protocol is on one. A further scenario adds only the
    /// groups that have a new protocol. That protocol's peers appear again, for comparison. The floor is never new,
    /// because it is the floor of its own scenario alone.
    fn cover_all_protocols(
        &self,
        kinds: &[WorkFilter],
        boards_of: impl Fn(&Rows) -> Vec<Board>,
    ) -> Vec<Vec<Board>> {
        let mut shown: BTreeSet<String> = BTreeSet::new();
        let mut all = Vec::new();
        for rows in self.scenarios_matching(kinds) {
            let mut boards: Vec<_> =
                boards_of(rows).into_iter().map(|board| with_clock_note(rows, board)).collect();
            for board in &mut boards {
                board.groups.retain(|group| group.rows.iter().any(|row| !shown.contains(&row.protocol)));
            }
            boards.retain(|board| !board.groups.is_empty());
            shown.extend(boards.iter().flat_map(Board::protocols).map(str::to_string));
            if !boards.is_empty() {
                shown.insert(NO_OP.into());
                all.push(boards);
            }
        }
        all
    }

    /// Returns the board of all rows that have the metric.
    fn board(&self, rows: &Rows, metric: &Key, label: &str, card: &'static str) -> Option<Board> {
        self.board_of(rows, metric, label, card, |row| {
            Some((metric.clone(), metric_or_smallest(row, metric)?))
        })
    }

    /// Returns the board of all rows for which `value_of` finds the key of their ranking, a value and its cluster's
    /// size.
    fn board_of(
        &self,
        rows: &Rows,
        metric: &Key,
        label: &str,
        card: &'static str,
        value_of: impl Fn(&ScenarioResult) -> Option<(Key, (Metric, Option<usize>))>,
    ) -> Option<Board> {
        let mut groups: Vec<(&ScenarioResult, BoardGroup)> = Vec::new();
        let mut first: Option<Metric> = None;
        for result in rows.shown() {
            let Some((key, (found, size))) = value_of(result) else { continue };
            first.get_or_insert_with(|| found.clone());
            let ranking = find_ranking(self.material, result, &key, found.value);
            let row = board_row(result, rows.name_of(result), found, size, ranking);
            match groups.iter_mut().find(|(peer, _)| are_peer_rows(peer, result)) {
                Some((_, group)) => group.rows.push(row),
                None => {
                    let title = guarantee_in_words(&result.promise);
                    groups.push((result, BoardGroup { title, verdict: String::new(), rows: vec![row] }));
                }
            }
        }
        let Metric { unit, better, .. } = first?;
        let firsts: Vec<&ScenarioResult> = groups.iter().map(|(first, _)| *first).collect();
        for (first, group) in &mut groups {
            let others = firsts.iter().filter(|other| other.promise == first.promise);
            let mut differences: Vec<String> = Vec::new();
            for difference in others.filter_map(|other| describe_work_beside(first, other)) {
                differences.extend(Some(difference).filter(|new| !differences.contains(new)));
            }
            if !differences.is_empty() {
                group.title += &format!(", with {}", printable(&differences.join(" and ")));
            }
        }
        let groups = groups.into_iter().map(|(_, group)| sorted_with_verdict(group, better)).collect();
        let scenario = rows.scenario.to_string();
        let metric = metric.clone();
        let note = String::new();
        Some(Board { scenario, metric, label: label.into(), unit, card, note, groups })
    }
}

/// Formats the rate of a row whose main number was measured at a constant rate.
pub(crate) fn constant_rate(row: &ScenarioResult) -> Option<String> {
    let is_constant =
        row.scenario.measured_ramp().is_none() && row.throughput.is_none() && row.breaking_point().is_none();
    offered_rates(row.measured_intervals()).filter(|_| is_constant)
}

/// Returns a metric of a result. If the protocol does not support the metric's cluster size, returns the same cost for
/// its smallest cluster, with that cluster's size.
fn metric_or_smallest(row: &ScenarioResult, key: &Key) -> Option<(Metric, Option<usize>)> {
    if let Some(found) = metric_of(row, key) {
        return Some((found, None));
    }
    let Part::Cell { place, load, .. } = key.part() else { return None };
    let of = |cell: &ExactCell| {
        let found = cell.metric(key.at(Part::Whole))?;
        let wanted = Part::Cell { place: place.clone(), replicas: cell.replicas, load: *load };
        (part_of(row, cell) == wanted).then(|| (found.clone(), Some(cell.replicas)))
    };
    row.exact.as_ref()?.cells.iter().find_map(of)
}

/// Returns the ranking that contains this row with this value. A ranking of a single row says nothing, and is ignored.
fn find_ranking<'a>(
    material: &'a Material,
    result: &ScenarioResult,
    key: &Key,
    value: f64,
) -> Option<&'a Ranking> {
    let row = result.row_name();
    material.rankings.iter().find(|ranking| {
        ranking.metric == key.name()
            && ranking.places.len() > 1
            && ranking.scenario == result.scenario.name
            && ranking.promise == result.promise
            && ranking.places.iter().any(|place| place.protocol == row && place.value == value)
    })
}

/// Formats the rates of a constant load, which may differ between the rows.
fn format_offered_rates(rows: &Rows) -> Option<String> {
    let mut rates: Vec<_> = rows.shown().filter_map(constant_rate).collect();
    rates.sort();
    rates.dedup();
    (!rates.is_empty()).then(|| rates.join(" or "))
}

/// Marks a board whose rows ran in virtual time.
fn with_clock_note(rows: &Rows, mut board: Board) -> Board {
    if rows.shown().all(|row| row.scenario.work.is_virtual()) {
        board.note = format!("Simulated. {}", board.note).trim_end().into();
    }
    board
}

fn sorted_with_verdict(mut group: BoardGroup, better: Better) -> BoardGroup {
    group.sort(better);
    group.verdict = group.verdict(better);
    group
}

/// Returns whether a row lost nothing, or lost only writes whose loss its authors document.
pub(super) fn loses_only_as_documented(row: &ScenarioResult) -> bool {
    row.commands_lost().unwrap_or(0) == 0 || verdict_of(row).is_documented_loss()
}

/// Describes the losses of acknowledged commands. It includes rows whose numbers are withheld, as they are after a
/// loss.
fn describe_losses(rows: &Rows) -> String {
    let (unknown, known): (Vec<&ScenarioResult>, Vec<&ScenarioResult>) =
        rows.all.iter().partition(|result| result.commands_lost().is_none() && result.reads_missed_writes());
    let cycles: usize = known.iter().flat_map(|result| &result.faults).map(|fault| fault.cycles.len()).sum();
    let faults = counted(cycles, "fault");
    let lost: u64 = known.iter().filter_map(|result| result.commands_lost()).sum();
    let mut said = Vec::new();
    match lost {
        0 if known.is_empty() => {}
        0 => said.push(format!("No acknowledged command was lost or applied twice, in {faults}.")),
        some if known.iter().all(|result| loses_only_as_documented(result)) => {
            said.push(format!("{some} acknowledged writes were lost, as documented, in {faults}."));
        }
        some => said.push(format!("{some} acknowledged commands were lost or applied twice, in {faults}.")),
    }
    if !unknown.is_empty() {
        let names: Vec<&str> = unknown.iter().map(|result| result.protocol.as_str()).collect();
        said.push(format!("Reads of {} missed acknowledged writes.", names.join(", ")));
    }
    said.join(" ")
}
