//! One table of an answer. It keeps the numbers of its cells, so that a terminal and a page can each show as much of
//! their intervals as fits.

use std::collections::BTreeMap;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Number, NumberKind, ScenarioResult};
use textwrap::core::display_width;

use super::NamedRows;
use crate::column::{Column, Shown};
use crate::quantity::{self, NOTHING};
use crate::{Cell, Table, distinct};

/// The mark before a value whose interval is not shown, although its ends differ by a factor of two or more.
pub(super) const WIDE_MARK: &str = "≈";
/// The width that the tables of an answer are laid out for.
pub(super) const WIDTH: usize = 80;
/// The number of spaces between two columns.
const GAP: usize = 2;

/// A table whose first columns name its lines, and whose other columns hold values.
#[derive(Clone, Default)]
pub struct Grid {
    /// The sentence above the table, or an empty string.
    pub caption: String,
    /// The sentences below the table, which define its columns or state what it shows.
    pub findings: Vec<String>,
    key_heads: Vec<String>,
    heads: Vec<String>,
    lines: Vec<Line>,
}

#[derive(Clone)]
struct Line {
    /// The protocol that the line belongs to, if it belongs to only one.
    protocol: Option<String>,
    keys: Vec<String>,
    cells: Vec<Option<Shown>>,
}

/// The values of one row in one case of whatever the run varied, such as a fault or a cluster size.
pub(super) struct Case<'a> {
    pub(super) row: &'a ScenarioResult,
    /// The texts that name the case.
    pub(super) keys: Vec<String>,
    pub(super) cells: Vec<Option<Shown>>,
}

/// The names of one quantity in [`Grid::side_by_side`].
pub(super) struct Heading {
    /// The heading of a column.
    pub(super) short: String,
    /// The description for a caption, in lower case.
    pub(super) long: String,
}

impl Heading {
    pub(super) fn new(short: &str, long: impl Into<String>) -> Heading {
        Heading { short: short.into(), long: long.into() }
    }
}

impl Grid {
    /// Returns a table with a line for each row.
    pub(super) fn of_rows(caption: &str, named: &NamedRows, columns: &[Column]) -> Grid {
        Grid::of_lines(caption, named, &[], columns, named.shown.iter().map(|&row| (row, Vec::new(), row)))
    }

    /// Returns a table with several lines of each row, each named by its texts. Lines without any value are left out,
    /// unless they are whole rows.
    pub(super) fn of_lines<'a, Item: 'a>(
        caption: &str,
        named: &NamedRows,
        key_heads: &[&str],
        columns: &[Column<Item>],
        lines: impl IntoIterator<Item = (&'a ScenarioResult, Vec<String>, &'a Item)>,
    ) -> Grid {
        let heads: Vec<_> = columns.iter().map(|column| column.head.as_str()).collect();
        let cases = lines
            .into_iter()
            .map(|(row, keys, line)| Case {
                row,
                keys,
                cells: columns.iter().map(|one| one.of(line)).collect(),
            })
            .filter(|case| case.keys.is_empty() || case.cells.iter().any(Option::is_some));
        Grid::listed(caption, named, key_heads, &heads, cases)
    }

    /// Returns a table with a line for each case. Columns without any value are left out.
    pub(super) fn listed<'a>(
        caption: &str,
        named: &NamedRows,
        key_heads: &[&str],
        heads: &[&str],
        cases: impl IntoIterator<Item = Case<'a>>,
    ) -> Grid {
        let mut last: Option<(&ScenarioResult, String)> = None;
        let mut lines = Vec::new();
        for Case { row, keys, cells } in cases {
            // Naming a row compares it with all others, and a row may have hundreds of cases.
            let name = match last.take() {
                Some((known, name)) if std::ptr::eq(known, row) => name,
                _ => named.marked_name(row),
            };
            let keys = [name.clone()].into_iter().chain(keys).collect();
            lines.push(Line { protocol: Some(row.protocol.clone()), keys, cells });
            last = Some((row, name));
        }
        let mut grid = Grid {
            caption: caption.into(),
            findings: Vec::new(),
            key_heads: ["protocol"].iter().chain(key_heads).map(|head| head.to_string()).collect(),
            heads: heads.iter().map(|head| head.to_string()).collect(),
            lines,
        };
        for at in (0..heads.len()).rev() {
            if !grid.lines.iter().any(|line| has_value(&line.cells[at])) {
                grid.heads.remove(at);
                grid.lines.iter_mut().for_each(|line| drop(line.cells.remove(at)));
            }
        }
        grid.with_success()
    }

    /// Adds a column with the success if the table has times of requests, and some of these got no answer.
    fn with_success(mut self) -> Grid {
        let head = metric::SUCCESS_RATIO.quantity().head;
        let success = |line: &Line| {
            let numbers = line.cells.iter().flatten().filter_map(|shown| shown.number.as_ref());
            numbers.filter_map(|number| number.success).reduce(f64::min)
        };
        let has_failures = self.lines.iter().filter_map(success).any(|success| success < 1.0);
        if has_failures && !self.heads.iter().any(|known| known == head) {
            self.heads.push(head.into());
            for line in &mut self.lines {
                line.cells.push(success(line).map(|success| Shown::text(quantity::share(success))));
            }
        }
        self
    }

    /// Returns tables with a line for each case, and a column for each quantity and row. A table takes as many quantities
    /// as fit its width. A quantity that is the same in all of several cases becomes a sentence below the last table.
    pub(super) fn side_by_side(
        named: &NamedRows,
        key_heads: &[&str],
        headings: &[Heading],
        cases: &[Case],
    ) -> Vec<Grid> {
        let has_cases = |row: &&ScenarioResult| cases.iter().any(|case| std::ptr::eq(case.row, *row));
        let rows: Vec<_> = named.shown.iter().copied().filter(has_cases).collect();
        // Each setting in a name gets a line of the heading.
        let stacked = |row: &&ScenarioResult| named.name(row).replace(' ', "\n") + &named.marks(row);
        let stacked_names: Vec<_> = rows.iter().map(stacked).collect();
        let mut lines: Vec<(&[String], Vec<Option<&Case>>)> = Vec::new();
        let mut places = BTreeMap::new();
        for case in cases {
            let place = *places.entry(&case.keys).or_insert(lines.len());
            if place == lines.len() {
                lines.push((&case.keys, vec![None; rows.len()]));
            }
            if let Some(column) = rows.iter().position(|&row| std::ptr::eq(case.row, row)) {
                lines[place].1[column] = Some(case);
            }
        }
        let table = |chosen: &[usize]| {
            let head = |at: usize, name: &str| match (chosen.len(), rows.len()) {
                (_, 1) => headings[at].short.clone(),
                (1, _) => name.into(),
                _ => format!("{}\n{name}", headings[at].short),
            };
            let line = |(keys, cases): &(&[String], Vec<Option<&Case>>)| Line {
                protocol: None,
                keys: keys.to_vec(),
                cells: chosen
                    .iter()
                    .flat_map(|&at| cases.iter().map(move |case| (*case)?.cells[at].clone()))
                    .collect(),
            };
            let described =
                chosen.iter().map(|&at| headings[at].long.as_str()).collect::<Vec<_>>().join("; ");
            Grid {
                caption: match &rows[..] {
                    [only] => format!("{}: {described}", named.marked_name(only)),
                    _ => capitalised(&described),
                },
                findings: Vec::new(),
                key_heads: key_heads.iter().map(|head| head.to_string()).collect(),
                heads: chosen
                    .iter()
                    .flat_map(|&at| stacked_names.iter().map(move |name| head(at, name)))
                    .collect(),
                lines: lines.iter().map(line).filter(|line| line.cells.iter().any(Option::is_some)).collect(),
            }
        };
        let mut groups: Vec<Vec<usize>> = Vec::new();
        let mut constants = Vec::new();
        for (at, heading) in headings.iter().enumerate() {
            let values = cases.iter().map(|case| case.cells[at].as_ref().map_or(NOTHING, |one| &one.value));
            match (&distinct(values)[..], groups.last_mut()) {
                ([] | [NOTHING], _) => {}
                ([value], Some(_)) if lines.len() > 2 => {
                    constants.push(format!("{}: {value} in every case.", capitalised(&heading.long)));
                }
                (_, Some(last)) if table(&[&last[..], &[at]].concat()).width(false) <= WIDTH => last.push(at),
                _ => groups.push(vec![at]),
            }
        }
        let mut grids: Vec<_> = groups.iter().map(|chosen| table(chosen)).collect();
        if let Some(last) = grids.last_mut() {
            last.findings = constants;
        }
        grids
    }

    /// Adds sentences below the table.
    pub(super) fn with_findings(mut self, findings: impl IntoIterator<Item = String>) -> Grid {
        self.findings.extend(findings);
        self
    }

    /// Returns whether the table has no value.
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty() || self.heads.is_empty() && self.findings.is_empty()
    }

    /// Returns the number of lines below the headings.
    pub fn line_count(&self) -> usize {
        self.lines.len()
    }

    /// Returns the numbers in the table.
    pub(super) fn numbers(&self) -> impl Iterator<Item = &Number> {
        self.cells().filter_map(|shown| shown.number.as_ref())
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = &Shown> {
        self.lines.iter().flat_map(|line| &line.cells).flatten()
    }

    /// Returns whether the table is at most `columns` wide with the intervals of its numbers.
    pub(super) fn fits_with_bounds(&self, columns: usize) -> bool {
        self.width(true) <= columns
    }

    /// Returns the table for a terminal, with or without the intervals of its numbers.
    pub(super) fn for_terminal(&self, with_bounds: bool) -> Table {
        self.table(|shown| text_in_terminal(shown, with_bounds).into()).compact()
    }

    /// Returns the table with each interval below its value.
    pub fn with_bounds_below(&self) -> Table {
        self.table(|shown| shown.text_with("\n").into())
    }

    /// Returns the table whose values are formatted by `cell`.
    pub fn table(&self, cell: impl Fn(&Shown) -> Cell) -> Table {
        let heads: Vec<_> = self.key_heads.iter().chain(&self.heads).map(String::as_str).collect();
        let mut table = Table::new(&heads);
        for line in &self.lines {
            let values = line.cells.iter().map(|shown| shown.as_ref().map_or_else(|| NOTHING.into(), &cell));
            table.add_row_of(line.protocol.as_deref(), line.keys.iter().map(Cell::from).chain(values));
        }
        table
    }

    fn width(&self, with_bounds: bool) -> usize {
        let widest = |head: &String, texts: &mut dyn Iterator<Item = String>| {
            let head = head.lines().map(display_width).max().unwrap_or(0);
            texts.map(|text| display_width(&text)).fold(head, usize::max) + GAP
        };
        let keys = self.key_heads.iter().enumerate();
        let keys =
            keys.map(|(at, head)| widest(head, &mut self.lines.iter().map(|line| line.keys[at].clone())));
        let values = self.heads.iter().enumerate().map(|(at, head)| {
            let cells = self.lines.iter().filter_map(|line| line.cells[at].as_ref());
            widest(head, &mut cells.map(|shown| text_in_terminal(shown, with_bounds)))
        });
        keys.chain(values).sum::<usize>() - 1
    }
}

fn has_value(cell: &Option<Shown>) -> bool {
    cell.as_ref().is_some_and(|shown| shown.number.as_ref().is_none_or(|one| one.kind != NumberKind::Absent))
}

fn text_in_terminal(shown: &Shown, with_bounds: bool) -> String {
    if with_bounds {
        shown.text_with(" ")
    } else if shown.number.as_ref().is_some_and(Number::is_uncertain) {
        format!("{WIDE_MARK}{}", shown.value)
    } else {
        shown.value.clone()
    }
}

/// Returns the text with a capital first letter, unless it begins with a percentile such as `p99`.
fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if !letters.as_str().starts_with(|next: char| next.is_ascii_digit()) => {
            first.to_uppercase().chain(letters).collect()
        }
        _ => text.into(),
    }
}
