//! The content of the comparison, section by section. Measured results come first, and simulated ones say so in their
//! heading.

use consensus_bench::receipt::Receipt;
use consensus_bench::table::Table;

use crate::chart::{self, Line};
use crate::document::Block::{self, Findings, Folded, Heading, List, Method, Picture, Sources, Text};
use crate::document::Finding;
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
    Section { heading: "Findings that you can reproduce", parts: &[], body: findings },
];

impl Section {
    /// Returns all parts of the section, whether or not they were measured.
    pub fn parts(&self) -> impl Iterator<Item = &'static Part> {
        self.parts.iter().flat_map(|&name| PARTS.iter().filter(move |part| part.is_of(name)))
    }

    /// Returns the section's blocks with its heading and sources, or `None` if its measurements are missing.
    pub fn blocks(&self, measured: &Measured) -> Option<Vec<Block>> {
        let sources = Vec::from_iter(self.parts().filter(|part| measured.has(part)));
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
    let terms = [
        ("451 ms [356, 546]", "a value with its 95 % interval"),
        ("451 ms (356 to 546, n=7)", "a value and the range of seven repetitions or seeds"),
        ("≥ 4.00 s or ∞", "the cluster did not recover before the benchmark ended the fault"),
        ("< 50.0 ms", "no outage that can be distinguished from the gaps between requests"),
        (
            "‡",
            "not published. Every simulated row ran again with the fault's length, the rate, the client's time-out, the \
             duration and the compaction interval doubled in turn, and this number changed by a factor of 1.4 or more. \
             Measured rows did not have this check",
        ),
        (
            "old",
            "a newer series of releases exists and may behave differently; the year is when this series began",
        ),
    ];
    vec![
        Heading("How to read the numbers"),
        List(terms.map(|(term, text)| (term.into(), text.into())).into()),
        text(
            "The subcommand reproduce runs a receipt again, and checks its counts, ratios and outcomes of faults, but not \
             its rates and times. Noise leaves ratios undecided: disk-tails reproduced once in five attempts. The script \
             ci/install with the argument newest fetches the servers of this page; for another version, name its file in \
             --program.",
        ),
        Folded("Dates, commits and machines", provenance_table(receipts)),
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
     client is next to the leader. Servers are processes, reached by their usual clients and connected through a proxy. \
     Both Byzantine rows authenticate with MACs; the next section shows what signatures cost.",
    "The highest rate keeps p99 below 100 ms without a growing queue, in probes of seconds. It is lowered for the pauses of a \
     cluster aged by about 400,000 writes at most, and its range can end at a rate that failed. CPU time is that of all \
     replicas. The curves are those of young clusters. ZooKeeper warms up for 40 s before its rates and p99.",
    "p99 is the median of three runs of 5,000 writes, with all stalls. Steal time has tripled it. The \
     longest pause is that of a saturated cluster in 600,000 writes, or 120,000 for a server. The shared disk alone can pause \
     for 300 ms, so the best of three runs counts. Pauses that grow with the data are longer later.",
    "An outage is the longest time without a commit under 50 writes/s, in seven faults of each kind. A killed process closes \
     its connections, on which zookeeper and rabbitmq elect before their time-out. A silent one is paused, while the sentinels \
     of redis keep running. Fourteen faults can show that a system loses writes, but not that it never does, and the number \
     of lost writes follows the rate and the fault's length.",
    "Libraries have the settings of their documentation or their main user, which each adapter's README lists, and our \
     time-outs. Servers are the newest of Debian or conda-forge. They have their makers' defaults, except for etcd's larger \
     quota, zookeeper's tick of 500 ms and heap of 512 MiB, and redis's append-only file and time-outs (5 s for a failover). \
     After a kill, our Redis client tries every node, and so finds the new master before the sentinels name it.",
];

fn writes_on_disk(measured: &Measured) -> Option<Vec<Block>> {
    let systems = measured.systems("disk");
    let groups = on_disk::by_promise(&systems);
    let curves = Vec::from_iter(groups.first()?.iter().filter_map(|system| on_disk::curve(system)));
    let title = "p99 by the rate of writes, for the libraries (solid) and the servers (dashed) of the first guarantee";
    let rate_axis = ("writes per second", &[100.0, 300.0, 1e3, 3e3, 1e4, 3e4, 1e5, 3e5, 1e6][..]);
    let y_name = "p99 of libraries (solid) and servers (dashed) that flush on a majority";
    let mut set_up = format!(
        "Measured writes of {} bytes, with TCP and a log on disk. All replicas and the load run on one small, shared machine.",
        systems[0].rows[0].scenario.payload_bytes
    );
    let missing = PARTS.iter().filter(|part| part.has_servers() && !measured.has(part));
    let missing = Vec::from_iter(missing.filter_map(|part| part.name.strip_prefix("disk-")));
    if !missing.is_empty() {
        set_up += &format!(" These servers have not been measured yet: {}.", missing.join(", "));
    }
    let remarks = on_disk::disturbances(&systems).into_iter().chain(on_disk::failures(&systems));
    let paragraphs = METHOD_ON_DISK.map(String::from).into_iter().chain(remarks);
    let of_faults = Vec::from_iter(systems.iter().filter_map(|system| system.row(on_disk::OUTAGES)));
    Some(vec![
        Text(set_up),
        List(conclusions::answers(&groups[0])),
        Block::Table(on_disk::table(&groups)),
        Picture(
            "tail-by-rate",
            title,
            chart::lines(title, rate_axis, (y_name, chart::power_as_time), &curves),
        ),
        List(conclusions::cautions(&groups[1..])),
        Method(paragraphs.collect()),
        Folded("Acknowledged writes after the faults", tables::verdicts(&of_faults)),
    ])
}

fn response_time(measured: &Measured) -> Option<Vec<Block>> {
    let rows = tables::by_promise(measured.rows("latency"));
    rows.first()?;
    let title = "Median response time";
    Some(vec![
        Picture("response-time", title, chart::times(title, &tables::medians(&rows))),
        text(
            "Measured medians without queueing, over TCP and with a flushed log. Gossip keeps no log, and swim waits for our \
             gossip interval of 50 ms. abd and dynamo beat no-op because half of their requests are reads, which rarely need \
             an fsync.",
        ),
        method(&[
            "Each median is of 4,000 requests at 200/s. Byzantine protocols get 1,500 requests at 50/s, because those that \
             sign would queue at the higher rate, and gossip gets 400 updates at 20/s. Requests that met a \
             stall of the machine are left out. The replicas of pbft-signed and tendermint check all signatures on their one \
             thread, so their times include waiting for each other.",
            "no-op does one round trip and one fsync per command, so it shows what the benchmark, its sockets and its log \
             take. Threads sleep between requests, so most CPU time goes into waking up.",
        ]),
        Folded("Medians and CPU time", tables::latency(&rows)),
    ])
}

fn machines(measured: &Measured) -> Option<Vec<Block>> {
    let systems = measured.systems("simulated");
    systems.first()?;
    Some(vec![
        text(
            "Commits per second if each replica has a core and a network card of its own, and logs are in memory. Behind a \
             full card, a rate shows only how many bytes the leader sends for a command, and ranks nothing: omnipaxos gains a \
             quarter at 1 Gbit/s if our driver waits for batches.",
        ),
        Block::Table(simulated::rates(&systems)),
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

fn outages_of_libraries(measured: &Measured) -> Option<Vec<Block>> {
    let rows = measured.rows("outages");
    rows.first()?;
    Some(vec![
        text(
            "The longest time without a commit during a fault of 4 s. Most outages are limited by the election time-out, so \
             rows with different time-outs can't be ranked. A row with + differs from the row above in the setting that it \
             names. Tendermint's outage recurs whenever the faulty replica's turn comes, and the waiting requests commit in \
             between.",
        ),
        Block::Table(tables::outages(&rows)),
        method(&[
            "Three replicas (four for Byzantine protocols) flush their logs, have round trips of 0.5 ms, and get 200 \
             requests/s. Where only one follower reaches a quorum, there are five (seven for pbft). The benchmark asks every \
             row for a time-out of 300 to 600 ms, and the column shows what each library can make of that.",
        ]),
    ])
}

fn messages(measured: &Measured) -> Option<Vec<Block>> {
    let line = |name: &&str| {
        let points = tables::by_size(measured.row("growth", name)?, "messages_per_commit");
        (!points.is_empty()).then(|| Line { name: name.to_string(), points, is_dashed: false })
    };
    let lines: Vec<Line> = CHARTED_PROTOCOLS.iter().filter_map(line).collect();
    lines.first()?;
    let title = "Messages for each commit, by the number of replicas";
    Some(vec![
        Picture(
            "messages",
            title,
            chart::lines(
                title,
                ("replicas", &[3.0, 7.0, 13.0, 31.0, 101.0]),
                ("messages", chart::as_count),
                &lines,
            ),
        ),
        text(
            "Messages between replicas for a single command, counted in virtual time. Batches share their messages, so a \
             loaded cluster needs far fewer for each command. Half of the commands of abd and dynamo are reads, so their \
             figure for a commit is the mean of a read and a write. A protocol above the minimum announces each commit \
             to its followers separately, or needs two round trips for a write.",
        ),
        Folded("Commits and reads in the smallest cluster", tables::messages(&measured.rows("cost"))),
    ])
}

fn members(measured: &Measured) -> Option<Vec<Block>> {
    let (table, legend) = tables::sheet(measured, "members")?;
    let set_up = "Three members on a local network, in virtual time under 1,000 requests/s.";
    Some(vec![Text(format!("{set_up} {legend}")), Folded("All changes", table)])
}

fn groups(measured: &Measured) -> Option<Vec<Block>> {
    let (table, legend) = tables::sheet(measured, "groups")?;
    let set_up = "Groups of three replicas in one process, with a heartbeat every second.";
    Some(vec![Text(format!("{set_up} {legend}")), Folded("All sizes", table)])
}

fn findings(_: &Measured) -> Option<Vec<Block>> {
    Some(vec![Findings(&[
        Finding {
            what: "ZooKeeper 3.8.0: after a flush that hangs and then fails, one replica silently diverges after a restart.",
            source: ("ZOOKEEPER-4882", "https://issues.apache.org/jira/browse/ZOOKEEPER-4882"),
            command: "scripts/zookeeper-diverges fault",
            control: "With the argument control no flush fails, and no write is missing.",
        },
        Finding {
            what: "Redis loses writes that a deposed master acknowledged, as its makers document.",
            source: ("Sentinel", "https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/"),
            command: "scripts/redis-loses-writes fault",
            control: "With the argument control clients send WAIT 1, and no acknowledged write is lost.",
        },
        Finding {
            what: "raft-rs 0.7.0: a leader that is cut off answers reads by its lease with stale values. Lease reads are \
                   off by default.",
            source: ("ReadOnlyOption", "https://docs.rs/raft/0.7.0/raft/enum.ReadOnlyOption.html"),
            command: "cargo consensus-bench explore --protocol raft-rs --first-seed 251 --seeds 1 --commands 1500 \
                      --set election_max_ms=450 --set skip_bcast_commit_flag=0 --set lease_reads_flag=1",
            control: "Without the last setting, the same schedule has no violation.",
        },
    ])])
}
