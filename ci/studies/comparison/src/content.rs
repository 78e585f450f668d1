//! The content of the comparison, section by section. Measured results come first, and simulated ones say so in their
//! heading.

use consensus_bench_exchange::receipt::Receipt;
use consensus_bench_report::charts::chart::{Axis, ChartData, ChartForm, ChartSeries, Scale, Style};
use consensus_bench_table::Table;

use crate::document::Block::{self, Folded, Heading, List, Markdown, Method, Picture, Sources, Text};
use crate::measured::Measured;
use crate::parts::{PARTS, Part};
use crate::{conclusions, on_disk, simulated, tables};

/// The protocols in the chart of messages. One per family is enough, because a family sends the same messages.
const CHARTED_PROTOCOLS: [&str; 4] = ["raft-rs", "pbft", "dynamo", "plumtree"];

/// The length of an abbreviated commit hash, enough to be unique.
const SHORT_HASH_LEN: usize = 9;

/// A section of the page.
pub struct Section {
    pub heading: &'static str,
    /// The parts that the section shows. A name such as `latency` also selects `latency-*`.
    parts: &'static [&'static str],
    body: fn(&Measured) -> Option<Vec<Block>>,
}

/// All sections, in the order of the page.
pub static SECTIONS: &[Section] = &[
    Section { heading: "Writes on disk", parts: &["disk"], body: writes_on_disk },
    Section { heading: "Response time of libraries at a low rate", parts: &["latency"], body: response_time },
    Section { heading: "Simulated: a machine for each replica", parts: &["simulated"], body: machines },
    Section { heading: "Simulated: outages of libraries", parts: &["outages"], body: outages_of_libraries },
    Section { heading: "Simulated: messages", parts: &["growth", "cost"], body: messages },
    Section { heading: "Simulated: changes of members", parts: &["members"], body: members },
    Section { heading: "Many groups", parts: &["groups"], body: groups },
    Section {
        heading: "Findings that you can reproduce",
        parts: &[],
        body: |_| Some(vec![Markdown(include_str!("../findings.md"))]),
    },
];

impl Section {
    /// Returns all parts of the section, whether or not they were measured.
    pub fn parts(&self) -> impl Iterator<Item = &'static Part> {
        self.parts.iter().flat_map(|&name| PARTS.iter().filter(move |part| part.is_of(name)))
    }

    /// Returns the section's blocks with its heading and sources, or `None` if its measurements are missing.
    pub fn blocks(&self, measured: &Measured) -> Option<Vec<Block>> {
        let sources: Vec<_> = self.parts().filter(|part| measured.has(part)).collect();
        let sources = (!sources.is_empty()).then_some(Sources(sources));
        Some([Heading(self.heading)].into_iter().chain((self.body)(measured)?).chain(sources).collect())
    }
}

fn text(text: &str) -> Block {
    Text(text.into())
}

fn method(paragraphs: &[&str]) -> Block {
    Method(paragraphs.iter().map(|text| text.to_string()).collect())
}

/// Returns the end of the page: the legend, and the dates, commits and machines from the receipts.
pub fn about(receipts: &[(&str, Receipt)]) -> Vec<Block> {
    vec![
        Heading("How to read the numbers"),
        Markdown(include_str!("../legend.md")),
        Folded("Dates, commits and machines".into(), provenance_table(receipts)),
    ]
}

/// Returns the table of dates, commits and machines. A run's id begins with its start time, as in
/// `20261222T195622.123Z-run`.
fn provenance_table(receipts: &[(&str, Receipt)]) -> Table {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for (part, Receipt { run_id, manifest, .. }) in receipts {
        let day = [0..4, 4..6, 6..8].map(|part| run_id.get(part).unwrap_or_default()).join("-");
        let commit = manifest.commit.as_deref().and_then(|commit| commit.get(..SHORT_HASH_LEN));
        let machine = format!("{}, {} cores", manifest.machine.cpu_model, manifest.machine.cores);
        let row = vec![part.to_string(), day, commit.unwrap_or("unknown").into(), machine];
        match rows.iter_mut().find(|known| known[1..] == row[1..]) {
            Some(known) => known[0] += &format!(", {part}"),
            None => rows.push(row),
        }
    }
    Table::new(&["receipts", "measured on", "commit", "machine"]).with_rows(rows)
}

/// The method and the limits of the first table.
const METHOD_ON_DISK: [&str; 5] = [
    "Clusters have three replicas, or four if they are Byzantine. The replicas of a library share one thread, and their \
     client is next to the leader. Servers are processes, which are connected through a proxy. Their clients are the \
     crates zookeeper-client, lapin, async-nats and redis, and for etcd our own on tonic, which is not its makers' clientv3. \
     Both Byzantine rows authenticate with MACs; the next section shows what signatures cost.",
    "A rate is a fixed number of writes divided by their time, which includes compactions and pauses. A library commits \
     2,000,000 writes with 2,048 in flight, and a server 300,000 with 512 in flight. An eighth as many follow with a quarter \
     of those in flight. A range is that of five rounds. The CPU time is that of all replicas, and for a library also that of \
     its client.",
    "The libraries take short turns, so a slow period of the machine slows them all. One is ranked above another only if it \
     is a quarter faster and their ranges are apart, in both columns of rates. The median response time is that of 10,000 \
     writes, less those that met a stall of the machine, and includes its flushes. ZooKeeper warms up for 40 s before it.",
    "An outage is the longest time without a commit under 50 writes/s, in seven faults of each kind. A killed process closes \
     its connections, on which zookeeper and rabbitmq elect before their time-out. A silent one is paused, while the sentinels \
     of redis keep running. Fourteen faults can show that a system loses writes, but not that it never does, and the number \
     of lost writes follows the rate and the fault's length.",
    "Libraries have the settings of their documentation or their main user, which each adapter's README lists, and our \
     time-outs. openraft takes a snapshot every 5,000 entries, which is its default, and raft-rs and omnipaxos every 20,000. \
     Servers are the newest of Debian or conda-forge. They have their makers' defaults, except for etcd's larger \
     quota, zookeeper's tick of 500 ms and heap of 512 MiB, and redis's append-only file and time-outs (5 s for a failover). \
     After a kill, our Redis client tries every node, and so finds the new master before the sentinels name it.",
];

fn writes_on_disk(measured: &Measured) -> Option<Vec<Block>> {
    let systems = measured.systems("disk");
    let groups = on_disk::by_promise(&systems);
    groups.first()?;
    let mut set_up = format!(
        "Measured writes of {} bytes, with TCP and a log on disk. All replicas and the load run on one small, shared machine.",
        systems[0].rows[0].scenario.payload_bytes
    );
    let missing = PARTS.iter().filter(|part| part.has_servers() && !measured.has(part));
    let missing: Vec<_> = missing.filter_map(|part| part.name.strip_prefix("disk-")).collect();
    if !missing.is_empty() {
        set_up += &format!(" These servers have not been measured yet: {}.", missing.join(", "));
    }
    let remarks = on_disk::disturbances(&systems).into_iter().chain(on_disk::failures(&systems));
    let paragraphs = METHOD_ON_DISK.map(String::from).into_iter().chain(remarks);
    let of_faults: Vec<_> = systems.iter().filter_map(|system| system.row(on_disk::OUTAGES)).collect();
    Some(vec![
        Text(set_up),
        List(conclusions::answers(&groups[0])),
        Block::Table(on_disk::table(&groups, measured.cores)),
        List(conclusions::cautions(&groups[1..])),
        Method(paragraphs.collect()),
        Folded("Acknowledged writes after the faults".into(), tables::verdicts(&of_faults)),
    ])
}

fn response_time(measured: &Measured) -> Option<Vec<Block>> {
    let rows = tables::by_promise(measured.rows("latency"));
    rows.first()?;
    let all = rows.concat();
    let points = all.iter().enumerate().filter_map(|(line, row)| tables::median(row, line)).collect();
    let chart = ChartData::new(
        "Median response time".into(),
        ChartForm::Dots,
        Axis::of("median response time", "ns", Scale::Log),
        Axis::named("protocol", all.iter().map(|row| tables::name_in_chart(row)).collect()),
        vec![ChartSeries { name: "median".into(), protocol: None, style: Style::Marks, points }],
    );
    Some(vec![
        Picture("response-time", chart.into()),
        text(
            "Measured medians of writes without queueing, over TCP and with a flushed log. Gossip keeps no log, and swim waits \
             for our gossip interval of 50 ms. Half of the requests of abd and dynamo are reads, which their CPU time includes. \
             The rate is lower than in the first table, and threads sleep longer, so compare medians only within a section.",
        ),
        method(&[
            "Each median is of 4,000 requests at 200/s. Byzantine protocols get 1,500 requests at 50/s, because those that \
             sign would queue at the higher rate, and gossip gets 400 updates at 20/s. Requests that met a \
             stall of the machine are left out, except for abd and dynamo, whose medians are of all their 2,000 writes. The replicas of pbft-signed and tendermint check all signatures on their one \
             thread, so their times include waiting for each other.",
            "no-op does one round trip and one fsync per command, so it shows what the benchmark, its sockets and its log \
             take. Threads sleep between requests, so most CPU time goes into waking up.",
        ]),
        Folded("Medians and CPU time".into(), tables::latency(&rows)),
    ])
}

fn machines(measured: &Measured) -> Option<Vec<Block>> {
    let rows = measured.rows("simulated");
    rows.first()?;
    Some(vec![
        text(
            "Commits per second if each replica has a core and a network card of 10 Gbit/s, and logs are in memory. Where \
             the card is a limit, a rate follows the bytes that the leader sends for a command. Those depend on how our \
             adapter forms batches, so such rates rank nothing.",
        ),
        Block::Table(simulated::rates(&rows)),
        method(&[
            "4,096 clients each wait for their answer, commands have 128 bytes, and a round trip takes 0.5 ms. CPU costs were \
             calibrated on the machine named below. They include encoding but not sockets, so real rates are lower. Their \
             error is the median difference from the CPU time that was measured; it is doubtful if it is above 15 % or the \
             machine was disturbed. Costs were fitted to small clusters, so those of large ones are uncertain.",
            "pbft is missing because its clients copy each command to every replica, for which the simulation charges nothing. \
             Libraries in other languages are missing because their CPU time includes a pipe.",
        ]),
    ])
}

/// The causes of the outages that no election time-out explains.
const REMARKS_ON_OUTAGES: [(&str, &str); 4] = [
    (
        "Check-quorum",
        "With it, a leader that hears no majority steps down. It is off by default in raft-rs and in openraft. The plain row \
         of raft-rs has it on, and all rows of raft-rs have pre-vote, as TiKV does. Without both, which is its default, raft-rs \
         recovers when only one follower keeps its links.",
    ),
    (
        "Only one follower keeps its links",
        "The other replicas reach only that follower, and not each other. In pbft and Tendermint every replica needs the \
         votes of a quorum, so they promise no progress on such a network.",
    ),
    (
        "Leader's disk stalls",
        "This column shows a choice of the integration. If messages wait for the sender's fsync (messages_wait, and also \
         our program for etcd-raft), the leader falls silent and is replaced. If they do not, it stays. It then answers \
         nothing, except in openraft, which commits with the disks of the followers alone.",
    ),
    (
        "Tendermint",
        "Its outage recurs whenever the faulty replica's turn comes, and the waiting requests commit in between.",
    ),
];

fn outages_of_libraries(measured: &Measured) -> Option<Vec<Block>> {
    let rows = measured.rows("outages");
    rows.first()?;
    Some(vec![
        text(
            "The longest time without a commit during a fault of 4 s. Most outages are limited by the election time-out, so \
             rows with different time-outs can't be ranked. A row with + differs from its library's plain row in the setting \
             that it names.",
        ),
        Block::Table(tables::outages(&rows)),
        List(REMARKS_ON_OUTAGES.map(|(topic, text)| (topic, text.into())).into()),
        method(&[
            "Three replicas (four for Byzantine protocols) flush their logs, have round trips of 0.5 ms, and get 200 \
             requests/s. Where only one follower keeps its links, there are five (seven for pbft). The benchmark asks every \
             row for a time-out of 300 to 600 ms, and the column shows what each library can make of that.",
        ]),
    ])
}

fn messages(measured: &Measured) -> Option<Vec<Block>> {
    let line = |name: &&str| {
        let points = tables::by_size(measured.row("growth", name)?, "messages_per_commit");
        Some(ChartSeries {
            name: name.to_string(),
            protocol: Some(name.to_string()),
            style: Style::Line,
            points,
        })
    };
    let chart = ChartData::lines(
        "Messages for each commit, by the number of replicas".into(),
        Axis::of("replicas", "", Scale::Log),
        Axis::of("messages for each commit", "", Scale::Log),
        CHARTED_PROTOCOLS.iter().filter_map(line).collect(),
    );
    chart.series.first()?;
    Some(vec![
        Picture("messages", chart.into()),
        text(
            "Messages between replicas for a single command, counted in virtual time. Heartbeats and gossip's announcements \
             are left out; the announcements double plumtree's messages in large clusters. Under load, batches share their \
             messages and a command needs far fewer, except in plumtree, which then sends two to three times as many. Half of the commands of abd and dynamo are reads, so their \
             figure for a commit is the mean of a read and a write. A protocol above the minimum announces each commit \
             to its followers separately, or needs two round trips for a write. raft-rs announces commits so by default \
             (+no_skip_bcast_commit), but not with the settings of TiKV.",
        ),
        Folded("Commits and reads in the smallest cluster".into(), tables::messages(&measured.rows("cost"))),
    ])
}

fn members(measured: &Measured) -> Option<Vec<Block>> {
    let set_up = "Three members on a local network, in virtual time under 1,000 requests/s.";
    Some([Text(set_up.into())].into_iter().chain(tables::answer(measured, "members")?).collect())
}

fn groups(measured: &Measured) -> Option<Vec<Block>> {
    let set_up = "Groups of three replicas in one process, with a heartbeat every second.";
    Some([Text(set_up.into())].into_iter().chain(tables::answer(measured, "groups")?).collect())
}
