//! What the comparison says, section by section.

use consensus_bench::receipt::Receipt;
use consensus_bench::table::Table;

use crate::chart::{Line, chart};
use crate::document::Block::{self, Folded, Heading, List, Picture, Sources, Text};
use crate::measured::Measured;
use crate::parts::{PARTS, Part};
use crate::tables::{accuracy, by_size, disks, outages, reads, same_load, sheet, verdicts};

/// Protocols of the chart: one of each family, as others of a family have the same messages.
const DRAWN: [&str; 4] = ["raft-rs", "pbft", "dynamo", "plumtree"];

/// As many as make a commit's name unique.
const COMMIT_LETTERS: usize = 9;

/// What stands under one heading.
pub struct Section {
    pub heading: &'static str,
    /// The parts that it shows, each with those whose names go on after a hyphen.
    parts: &'static [&'static str],
    body: fn(&Measured) -> Option<Vec<Block>>,
}

/// In the order of the page.
pub static SECTIONS: &[Section] = &[
    Section { heading: "The same load on this machine", parts: &SAME_LOAD, body: on_this_machine },
    Section { heading: "Simplex, HotStuff and gossipsub", parts: &EXTRA, body: extra },
    Section { heading: "Safety under faults", parts: &["safety"], body: safety },
    Section { heading: "Linearizable reads", parts: &["reads", "cost"], body: reading },
    Section { heading: "When a disk fails", parts: &["disks"], body: broken_disks },
    Section { heading: "When members change", parts: &["members"], body: members },
    Section { heading: "When a replica needs the whole state", parts: &["joining"], body: joining },
    Section { heading: "Many groups in one process", parts: &["groups"], body: groups },
    Section { heading: "The protocols themselves", parts: &["growth", "faults"], body: everywhere },
    Section { heading: "How far virtual time was off", parts: &["costs", "accuracy"], body: virtual_time },
];

const SAME_LOAD: [&str; 3] = ["latency", "killed", "cost"];
const EXTRA: [&str; 3] = ["extra_latency", "extra_killed", "extra_cost"];

impl Section {
    /// All that it would show.
    pub fn parts(&self) -> impl Iterator<Item = &'static Part> {
        self.parts.iter().flat_map(|&name| PARTS.iter().filter(move |part| part.is_of(name)))
    }

    /// With heading and sources; none without the measurements.
    pub fn blocks(&self, measured: &Measured) -> Option<Vec<Block>> {
        let sources = Sources(self.parts().filter(|part| measured.has(part)).collect());
        Some([Heading(self.heading)].into_iter().chain((self.body)(measured)?).chain([sources]).collect())
    }
}

fn text(text: &str) -> Block {
    Text(text.into())
}

fn list(items: &[(&str, &str)]) -> Block {
    List(items.iter().map(|&(term, text)| (term.into(), text.into())).collect())
}

/// What stands above the sections, from the receipts of their parts.
pub fn about(receipts: &[(&str, Receipt)]) -> Vec<Block> {
    vec![
        text(
            "Libraries and servers under the same loads, each checked for safety while it ran; one that broke a promise has no \
             numbers. Only systems under the same heading promise the same.",
        ),
        list(&[
            ("Times and rates", "this machine's. Use them to compare, not to plan"),
            ("Counts and virtual time", "the protocol's, equal on every machine"),
            (
                "Old",
                "a newer series of releases exists, and may behave differently; the year is when this one began. To measure \
                 another program, add --program NAME=FILE to a command",
            ),
            (
                "Receipts",
                "below each table. The subcommand reproduce runs one again, and says which numbers hold",
            ),
        ]),
        Folded("Dates, commits and machines", sittings(receipts)),
    ]
}

/// What ran when and where. A run is called by the time when it started, as in `20261222T195622.123Z-run`.
fn sittings(receipts: &[(&str, Receipt)]) -> Table {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for (part, Receipt { run_id, manifest, .. }) in receipts {
        let day = [0..4, 4..6, 6..8].map(|part| run_id.get(part).unwrap_or_default()).join("-");
        let commit = manifest.commit.as_deref().and_then(|commit| commit.get(..COMMIT_LETTERS));
        let machine = format!("{}, {} cores", manifest.machine.cpu_model, manifest.machine.cores);
        let row = vec![part.to_string(), day, commit.unwrap_or("unknown").into(), machine];
        match rows.iter_mut().find(|known| known[1..] == row[1..]) {
            Some(known) => known[0] += &format!(", {part}"),
            None => rows.push(row),
        }
    }
    Table::new(&["receipts", "measured on", "commit", "machine"]).with_rows(rows)
}

fn on_this_machine(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("latency").first()?;
    Some(vec![
        text(
            "Three replicas, four for Byzantine protocols, connected by TCP, with their logs on disk where they keep any; the \
             headings say what an acknowledgement is worth. Replicas of a library are tasks of one process, and share a core; a \
             server has a process for each.",
        ),
        list(&[
            ("Median", "response time at 200 requests/s"),
            ("CPU time", "of all replicas for each command then"),
            ("Outage", "after the leader is killed, the median of five and the longest"),
            (
                "Messages",
                "between replicas for a command alone, and how many times the least that is possible",
            ),
        ]),
        Block::Table(same_load(measured, SAME_LOAD)),
    ])
}

fn extra(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows(EXTRA[0]).first()?;
    Some(vec![
        text(
            "The same loads in a program of their own, so compare them with tendermint and plumtree of this table. HotStuff has \
             five replicas, threads of its own, and time-outs of whole seconds. Messages are counted in virtual \
             time, which HotStuff and gossipsub do not have.",
        ),
        Block::Table(same_load(measured, EXTRA)),
    ])
}

fn safety(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("safety").first()?;
    Some(vec![
        text(
            "Every system in the scenario fault_tolerance, in real time: crashes, pauses, cuts and slow links under load, each \
             once. One run can show that a system loses writes, not that it never does.",
        ),
        Block::Table(verdicts(measured)),
    ])
}

fn reading(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("reads").first()?;
    Some(vec![
        text(
            "Median response times in memory when half of the commands read, and what a read alone costs. A lease is only as \
             safe as the leader's clock.",
        ),
        Block::Table(reads(measured)),
    ])
}

fn broken_disks(measured: &Measured) -> Option<Vec<Block>> {
    let (all, legend) = sheet(measured, "disks")?;
    Some(vec![
        text(
            "The disk of one replica stands still or fails under a constant load: ten times for ten seconds at servers, three \
             times for 1.2 s at libraries, which elect sooner. A cell has the outage with its 95 % interval, whether the leader was \
             replaced, and what became of the replica. Every acknowledged write was read back from every node, after failed \
             flushes also after a restart of all.",
        ),
        Block::Table(disks(measured)),
        Text(legend),
        Folded("All faults, and the control", all),
    ])
}

fn members(measured: &Measured) -> Option<Vec<Block>> {
    series(measured, "members", "Three members on a local network, in virtual time under 1,000 requests/s.")
}

fn joining(measured: &Measured) -> Option<Vec<Block>> {
    series(
        measured,
        "joining",
        "A process for each replica, logs on disk, links of 1 Gbit/s, 500 requests/s.",
    )
}

fn groups(measured: &Measured) -> Option<Vec<Block>> {
    series(measured, "groups", "Three replicas in each group, a heartbeat every second.")
}

fn series(measured: &Measured, part: &str, set_up: &str) -> Option<Vec<Block>> {
    let (table, legend) = sheet(measured, part)?;
    Some(vec![Text(format!("{set_up} {legend}")), Block::Table(table)])
}

fn everywhere(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("faults").first()?;
    let line = |name: &&str| {
        let points = by_size(measured.row("growth", name)?, "messages_per_commit");
        (!points.is_empty()).then(|| Line { name: name.to_string(), points })
    };
    let lines: Vec<Line> = DRAWN.iter().filter_map(line).collect();
    let mut blocks = Vec::new();
    if !lines.is_empty() {
        blocks.push(Picture(
            "Messages between replicas for each commit, by the size of the cluster. Both axes are logarithmic.",
            chart("Messages for each commit, by the number of replicas", "replicas", &[3.0, 7.0, 13.0, 31.0, 101.0], &lines),
        ));
    }
    blocks.extend([
        text("Outages after a fault, in virtual time on a local network: the median of five seeds. Replicas look for another \
             leader after 300 to 600 ms of silence."),
        Block::Table(outages(measured)),
    ]);
    Some(blocks)
}

fn virtual_time(measured: &Measured) -> Option<Vec<Block>> {
    let validation = measured.accuracy.as_ref()?;
    let aims: Vec<bool> = validation.comparisons.iter().filter_map(|one| one.is_met()).collect();
    let (met, all) = (aims.iter().filter(|met| **met).count(), aims.len());
    Some(vec![
        Text(format!(
            "Two libraries in real time and in virtual time with this machine's costs: {met} of {all} numbers are within 10 % \
             (medians), 20 % (rates) or 25 % (p99)."
        )),
        Folded("All numbers", accuracy(validation)),
    ])
}
