//! What the comparison says, section by section. One whose part was not measured is left out.

use consensus_bench::results::Manifest;

use crate::chart::{Line, chart};
use crate::document::Block::{self, Folded, Heading, List, Picture, Sources, Table, Text};
use crate::measured::Measured;
use crate::parts::PARTS;
use crate::shapes::{Shape, shapes};
use crate::tables::{accuracy, by_size, disks, outages, reads, same_load, sheet};

/// Protocols of the chart: one of each family, as others of a family have the same messages.
const DRAWN: [&str; 4] = ["raft-rs", "pbft", "dynamo", "plumtree"];

/// As many as make a commit's name unique.
const COMMIT_LETTERS: usize = 9;

/// The whole comparison.
pub fn content(measured: &Measured) -> Vec<Block> {
    let sections = [
        about(measured),
        on_this_machine(measured),
        reading(measured),
        broken_disks(measured),
        series(
            measured,
            "members",
            "When members change",
            "Three members on a local network, in virtual time under 1,000 requests/s.",
        ),
        series(
            measured,
            "joining",
            "When a replica needs the whole state",
            "A process for each replica, logs on disk, links of 1 Gbit/s, 500 requests/s.",
        ),
        series(
            measured,
            "groups",
            "Many groups in one process",
            "Three replicas in each group, a heartbeat every second.",
        ),
        everywhere(measured),
        known_shapes(measured),
        virtual_time(measured),
    ];
    sections.into_iter().flatten().flatten().collect()
}

fn text(text: &str) -> Block {
    Text(text.into())
}

fn list(items: &[(&str, &str)]) -> Block {
    List(items.iter().map(|&(term, text)| (term.into(), text.into())).collect())
}

fn about(measured: &Measured) -> Option<Vec<Block>> {
    let (manifest, run) = measured.manifest()?;
    Some(vec![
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
        Text(machine(manifest, run)),
    ])
}

/// What ran where. The run is called by the time when it started, as in `20261222T195622.123Z-run`.
fn machine(manifest: &Manifest, run: &str) -> String {
    let day = [0..4, 4..6, 6..8].map(|part| run.get(part).unwrap_or_default()).join("-");
    let machine = &manifest.machine;
    let commit = manifest.commit.as_deref().and_then(|commit| commit.get(..COMMIT_LETTERS));
    let commit = commit.map(|commit| format!(", commit {commit}")).unwrap_or_default();
    format!(
        "Measured on {day} with consensus-bench {}{commit}, on {} with {} cores, {}.",
        manifest.harness_version, machine.cpu_model, machine.cores, machine.os
    )
}

fn sources(measured: &Measured, parts: &[&str]) -> Block {
    Sources(parts.iter().flat_map(|name| measured.parts(name)).map(|(part, _)| *part).collect())
}

fn on_this_machine(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("latency").first()?;
    Some(vec![
        Heading("The same load on this machine"),
        text(
            "Three replicas, four for Byzantine protocols, connected by TCP, with their logs on disk where they keep any; the \
             headings say what an acknowledgement is worth. Replicas of a library are tasks of one process, and share a core; a \
             server has a process for each.",
        ),
        list(&[
            ("Median and p99", "response times at 200 requests/s"),
            ("CPU time", "of all replicas for each command then"),
            ("Highest rate", "with a p99 below 100 ms"),
            ("Outage", "after the leader is killed, the median of five and the longest"),
            (
                "Messages",
                "between replicas for a command alone, and how many times the least that is possible",
            ),
        ]),
        Table(same_load(measured)),
        sources(measured, &["latency", "rate", "killed", "cost"]),
    ])
}

fn reading(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("reads").first()?;
    Some(vec![
        Heading("Linearizable reads"),
        text(
            "Median response times in memory when half of the commands read, and what a read alone costs. A lease is only as \
             safe as the leader's clock.",
        ),
        Table(reads(measured)),
        sources(measured, &["reads", "cost"]),
    ])
}

fn broken_disks(measured: &Measured) -> Option<Vec<Block>> {
    let (all, legend) = sheet(measured, "disks")?;
    Some(vec![
        Heading("When a disk fails"),
        text(
            "The disk of one replica stands still or fails under a constant load: ten times for ten seconds at servers, three \
             times for 1.2 s at libraries, which elect sooner. A cell has the outage with its 95 % interval, whether the leader was \
             replaced, and what became of the replica. Every acknowledged write was read back from every node, after failed \
             flushes also after a restart of all.",
        ),
        Table(disks(measured)),
        Text(legend),
        Folded("All faults, and the control", all),
        sources(measured, &["disks"]),
    ])
}

fn series(measured: &Measured, part: &str, heading: &'static str, set_up: &str) -> Option<Vec<Block>> {
    let (grid, legend) = sheet(measured, part)?;
    Some(vec![Heading(heading), Text(format!("{set_up} {legend}")), Table(grid), sources(measured, &[part])])
}

fn everywhere(measured: &Measured) -> Option<Vec<Block>> {
    measured.rows("faults").first()?;
    let line = |name: &&str| {
        let points = by_size(measured.row("growth", name)?, "messages_per_commit");
        (!points.is_empty()).then(|| Line { name: name.to_string(), points })
    };
    let lines: Vec<Line> = DRAWN.iter().filter_map(line).collect();
    let mut blocks = vec![Heading("The protocols themselves")];
    if !lines.is_empty() {
        blocks.push(Picture(
            "Messages between replicas for each commit, by the size of the cluster. Both axes are logarithmic.",
            chart("Messages for each commit, by the number of replicas", "replicas", &[3.0, 7.0, 13.0, 31.0, 101.0], &lines),
        ));
    }
    blocks.extend([
        text("Outages after a fault, in virtual time on a local network: the median of five seeds. Replicas look for another \
             leader after 300 to 600 ms of silence."),
        Table(outages(measured)),
        sources(measured, &["growth", "faults"]),
    ]);
    Some(blocks)
}

fn known_shapes(measured: &Measured) -> Option<Vec<Block>> {
    let item = |Shape { known, source, is_seen, here, otherwise }| match is_seen {
        true => ("Seen".into(), format!("{known} ({source}). {here}.")),
        false => ("Not seen".into(), format!("{known} ({source}). {here}. {otherwise}.")),
    };
    let items: Vec<_> = shapes(measured).into_iter().map(item).collect();
    items.first()?;
    Some(vec![Heading("What is known from elsewhere"), List(items), sources(measured, &["sizes"])])
}

fn virtual_time(measured: &Measured) -> Option<Vec<Block>> {
    let validation = measured.accuracy.as_ref()?;
    let aims: Vec<bool> = validation.comparisons.iter().filter_map(|one| one.is_met()).collect();
    let (met, all) = (aims.iter().filter(|met| **met).count(), aims.len());
    Some(vec![
        Heading("How far virtual time was off"),
        Text(format!(
            "Two libraries in real time and in virtual time with this machine's costs: {met} of {all} numbers are within 10 % \
             (medians), 20 % (rates) or 25 % (p99)."
        )),
        Folded("All numbers", accuracy(validation)),
        Sources(PARTS.iter().filter(|part| !part.is_run()).collect()),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::{markdown, page};

    #[test]
    fn a_page_has_every_row_that_was_measured_and_nothing_else() {
        let data = tempfile::tempdir().unwrap();
        assert!(Measured::read(data.path()).err().unwrap().contains("nothing was measured yet"));
        let sample = String::from_utf8(consensus_bench::files::SAMPLE.to_vec()).unwrap();
        std::fs::write(data.path().join("latency.json"), sample.replace("raft-rs", "<i>raft|")).unwrap();
        let content = content(&Measured::read(data.path()).unwrap());
        let (page, markdown) = (page(&content), markdown(&content));
        assert!(
            markdown.contains(r"| \<i>raft\|<br>") && markdown.contains("receipts/latency.json"),
            "{markdown}"
        );
        assert!(page.contains("&lt;i&gt;raft") && !page.contains("<i>"), "{page}");
        assert!(page.contains("openraft") && !page.contains("How far virtual time was off"));
        assert!(!page.contains("Seen"), "shapes need numbers");
    }
}
