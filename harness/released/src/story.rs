//! The findings of a run, with metrics that have their names as text.

use std::collections::BTreeSet;

use consensus_bench_data::results::{Better, Ratio};
use consensus_bench_report::report::story::{self as inner, Matrix, ProtocolStory};

use crate::convert;
use crate::metrics::Metric;
use crate::report::Material;

/// All findings of a run.
#[derive(Clone, Debug)]
pub struct Story {
    /// The ranking by highest sustained load.
    pub capacity: Option<Board>,
    /// The rankings by cost per commit: the boards of one scenario, then those of further scenarios for protocols that
    /// it lacks.
    pub costs: Vec<Vec<Board>>,
    /// The rankings by outage after a leader crash, one for each scenario.
    pub leader: Vec<Board>,
    /// A summary of each protocol.
    pub protocols: Vec<ProtocolStory>,
    /// The table of every protocol under every scenario.
    pub matrix: Matrix,
}

impl From<inner::RunSummary> for Story {
    fn from(story: inner::RunSummary) -> Self {
        let inner::RunSummary { capacity, costs, leader, protocols, matrix, .. } = story;
        Self {
            capacity: capacity.map(Into::into),
            costs: costs.into_iter().map(convert).collect(),
            leader: convert(leader),
            protocols,
            matrix,
        }
    }
}

impl Story {
    /// Summarizes the findings of the material.
    pub fn of(material: &Material) -> Story {
        inner::RunSummary::of(&material.into()).into()
    }
}

/// A ranking of protocols by one metric of one scenario.
#[derive(Clone, Debug)]
pub struct Board {
    /// The scenario's name.
    pub scenario: String,
    /// The metric's name.
    pub metric: String,
    /// The metric's description, such as `CPU time per commit`.
    pub label: String,
    /// The metric's unit.
    pub unit: String,
    /// The direction in which values are better.
    pub better: Better,
    /// The id of the card that shows the metric.
    pub card: &'static str,
    /// An additional note, or an empty string.
    pub note: String,
    /// The groups of comparable protocols, which have the same guarantee and did the same work.
    pub groups: Vec<Group>,
}

impl From<inner::Board> for Board {
    fn from(board: inner::Board) -> Self {
        let inner::Board { scenario, metric, label, unit, better, card, note, groups } = board;
        Self {
            scenario,
            metric: metric.to_string(),
            label,
            unit,
            better,
            card,
            note,
            groups: convert(groups),
        }
    }
}

impl Board {
    /// Returns the protocols on this board.
    pub fn protocols(&self) -> BTreeSet<&str> {
        self.groups.iter().flat_map(|group| &group.rows).map(|row| row.protocol.as_str()).collect()
    }
}

/// Protocols with the same guarantee, from best to worst.
#[derive(Clone, Debug)]
pub struct Group {
    /// The guarantee, with a remark if an earlier group has the same guarantee but did other work. It is empty in old
    /// results.
    pub title: String,
    /// A sentence that names the winner, its margin and the uncertainty.
    pub verdict: String,
    /// The rows.
    pub rows: Vec<BoardRow>,
}

impl From<inner::BoardGroup> for Group {
    fn from(group: inner::BoardGroup) -> Self {
        let inner::BoardGroup { title, verdict, rows } = group;
        Self { title, verdict, rows: convert(rows) }
    }
}

/// One protocol on a board.
#[derive(Clone, Debug)]
pub struct BoardRow {
    /// The protocol's name.
    pub protocol: String,
    /// The row's name: its protocol, with more detail if another row has the same protocol.
    pub name: String,
    /// The rank, starting at 1, or `None` if the row is not ranked.
    pub place: Option<usize>,
    /// Whether the row does not differ significantly from the previous row.
    pub tied: bool,
    /// The value.
    pub metric: Metric,
    /// The formatted value, with its confidence interval or range.
    pub shown: String,
    /// The cluster size, if it differs from the size in the metric's name.
    pub replicas: Option<usize>,
    /// The ratio to the best row of its group.
    pub ratio: Option<Ratio>,
    /// Whether the measurement was disturbed.
    pub disturbed: bool,
    /// Whether the measurement was interrupted, so that the value covers only the part that ran.
    pub interrupted: bool,
}

impl From<inner::BoardRow> for BoardRow {
    fn from(row: inner::BoardRow) -> Self {
        Self {
            protocol: row.protocol,
            name: row.name,
            place: row.place,
            tied: row.tied,
            metric: row.metric.into(),
            shown: row.shown,
            replicas: row.replicas,
            ratio: row.ratio,
            disturbed: row.disturbed,
            interrupted: row.interrupted,
        }
    }
}

impl BoardRow {
    /// Returns the marks that follow the value, as in the terminal: `*` for disturbed, `†` for interrupted.
    pub fn marks(&self) -> &'static str {
        match (self.disturbed, self.interrupted) {
            (false, false) => "",
            (true, false) => " *",
            (false, true) => " †",
            (true, true) => " * †",
        }
    }
}
