//! The content of the comparison, section by section. A section begins with its chart, and its caption states its
//! limits.

use consensus_bench::receipt::Receipt;
use consensus_bench::table::Table;

use crate::chart::{self, Line};
use crate::curves;
use crate::document::Block::{self, Findings, Folded, Heading, List, Picture, Sources, Text};
use crate::document::Finding;
use crate::measured::Measured;
use crate::parts::{PARTS, Part};
use crate::tables::{self, FAULTS_OF_LIBRARIES, FAULTS_OF_SERVERS};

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
    Section { heading: "Throughput and tail latency", parts: &["curves"], body: throughput_and_latency },
    Section { heading: "Response time", parts: &["latency"], body: response_time },
    Section { heading: "Outages of libraries", parts: &["outages"], body: outages_of_libraries },
    Section { heading: "Outages of servers", parts: &["servers"], body: outages_of_servers },
    Section { heading: "Messages", parts: &["growth", "cost"], body: messages },
    Section { heading: "Changes of members", parts: &["members"], body: members },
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

/// Returns the end of the page: the legend, and the dates, commits and machines from the receipts.
pub fn about(receipts: &[(&str, Receipt)]) -> Vec<Block> {
    let terms = [
        ("451 ms [356, 546]", "measured, with its 95 % interval"),
        ("451 ms (356 to 546, n=3)", "the median and the range of three repetitions or seeds"),
        ("≥ 4.00 s", "the cluster did not recover before the benchmark ended the fault"),
        ("< 50.0 ms", "no outage that can be distinguished from the gaps between requests"),
        (
            "‡",
            "not published. Every row ran again with the fault's length, the rate, the client's time-out, the duration and the \
             compaction interval doubled in turn, and this number changed by a factor of 1.4 or more. An availability is \
             published if it changed only with the first two",
        ),
        (
            "old",
            "a newer series of releases exists and may behave differently; the year is when this series began. To measure \
             another program, add --program NAME=FILE to a command",
        ),
    ];
    vec![
        Heading("How to read the numbers"),
        List(terms.map(|(term, text)| (term.into(), text.into())).into()),
        text("The subcommand reproduce runs a receipt again, and says which of its numbers hold."),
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

fn throughput_and_latency(measured: &Measured) -> Option<Vec<Block>> {
    let of = |scenario| {
        Vec::from_iter(measured.rows("curves").into_iter().filter(|row| row.scenario.name == scenario))
    };
    let (rates, sizes) = (of(curves::RATES), of(curves::SIZES));
    rates.first().and(sizes.first())?;
    let tails = Vec::from_iter(rates.iter().map(|row| curves::tail_by_rate(row)));
    let growth = Vec::from_iter(sizes.iter().map(|row| curves::rate_by_size(row)));
    let titles = [
        "The 99th percentile of response times, by the offered rate",
        "Commits per second, by the number of replicas",
    ];
    let rate_axis = ("offered requests per second", &[1e3, 3e3, 1e4, 3e4, 1e5, 3e5][..]);
    let size_axis = ("replicas", &[4.0, 7.0, 13.0, 31.0, 61.0, 101.0][..]);
    Some(vec![
        Picture(
            "tail-by-rate",
            titles[0],
            chart::lines(titles[0], rate_axis, ("p99", chart::power_as_time), &tails),
        ),
        text(
            "In virtual time, each replica has one core and a network card of 1 Gbit/s, with a round trip of 0.5 ms to its \
             peers and clients. Commands have 128 bytes, and logs are in memory. The CPU costs of each protocol were \
             calibrated on the machine named below, without sockets and encoding, so real rates are lower. Their error is the \
             median difference from the CPU time that was measured; it is doubtful if it is above 20 % or the machine was \
             disturbed. A line ends at the last rate that was sustained. Rates were tried in steps of 50k/s up to 500k/s, so a \
             limit may be almost a step higher. Both axes are logarithmic. Settings are the defaults of our adapters. Only \
             raft-rs, openraft and omnipaxos give the same guarantee; pbft tolerates Byzantine replicas, and half of abd's \
             requests are reads. Libraries in other languages are missing, because their measured CPU time includes a pipe.",
        ),
        Block::Table(curves::ends(&rates)),
        Picture(
            "rate-by-size",
            titles[1],
            chart::lines(titles[1], size_axis, ("commits per second", chart::as_count), &growth),
        ),
        text(
            "The same machines and settings, but election time-outs begin at about 650 ms, so that heartbeats can wait for a \
             full card. 512 clients each wait for their answer, and the rates are counted to within 5 %. Below each rate is the \
             share of the busiest card's bandwidth that it takes. Where that is low, the CPU or the number of clients is the \
             limit: with abd's round trips, 512 clients can't exceed about 410k/s, which flattens its line. The costs were \
             fitted to small clusters, so such cells of large ones are uncertain. Clients of pbft send each command to every \
             replica, which spares its leader the copies; the clients' own cards have no limit.",
        ),
        Block::Table(curves::by_size(&sizes, 125e6)),
    ])
}

fn response_time(measured: &Measured) -> Option<Vec<Block>> {
    let rows = tables::by_promise(measured.rows("latency"));
    rows.first()?;
    let title = "Median response time";
    Some(vec![
        Picture("response-time", title, chart::times(title, &tables::medians(&rows))),
        text(
            "The median of 4,000 requests at 200/s, or of 12,000 for servers. Byzantine protocols get 1,500 requests at 50/s, \
             because those that sign would queue at the higher rate, and gossip gets 400 updates at 20/s. Requests that met a \
             stall of the machine are left out. Servers first warm up with another 12,000 requests; even then, compiling takes a \
             notable part of the CPU time of zookeeper, in bursts. Three replicas (four for Byzantine protocols) are connected by \
             TCP on one machine. Those that keep a log flush it before they answer, except nats and redis. Compare only systems \
             under one heading, and use the times to compare, not to plan. \
             Replicas of a library share one thread and have their client next to the leader; servers are processes, and their \
             times include a client's round trip through a proxy. The replicas of pbft-signed and tendermint check all their \
             signatures on their one thread, so their times include waiting for each other. Settings are the defaults of our \
             adapters. All threads sleep between requests. no-op does only one round trip and one fsync per command, so it shows \
             what the benchmark, its sockets and its log take. At these rates most CPU time goes into waking up, so it is not the \
             cost of a commit. Half of the requests of abd and dynamo are reads, which usually need no fsync, so their medians \
             can be below that of no-op.",
        ),
        Folded("Medians and CPU time", tables::latency(&rows)),
    ])
}

fn outages_of_libraries(measured: &Measured) -> Option<Vec<Block>> {
    let rows = measured.rows("outages");
    rows.first()?;
    Some(vec![
        text(
            "The longest time without a commit during a fault of 4 s under 200 requests/s, in virtual time, so the numbers \
             are equal on every machine. Three replicas (four for Byzantine protocols) flush their logs and have round trips \
             of 0.5 ms; where only one follower reaches a quorum, there are five (seven for pbft). Most outages are an \
             election time-out. The benchmark asks every row for 300 to 600 ms, and the column shows what each library can make of \
             that; other settings are the defaults of our adapters. A row with + differs from the row above in one choice of \
             our adapter; the adapters' READMEs list these choices.",
        ),
        text(
            "Below each outage is the share of the fault's time in which no commit was overdue. It holds only for faults of \
             4 s, and is an upper bound (\"at most\") where it fell when the rate was doubled. It is low where outages recur: \
             Tendermint waits for a time-out whenever the faulty replica's turn comes, and commits the waiting requests in \
             between, so its requests are late but do not fail.",
        ),
        Block::Table(tables::outages(&rows, &FAULTS_OF_LIBRARIES)),
        Folded("Safety", tables::verdicts(&rows)),
    ])
}

fn outages_of_servers(measured: &Measured) -> Option<Vec<Block>> {
    let rows = measured.rows("servers");
    rows.first()?;
    let title = "Time without a commit after the leader is killed or paused";
    Some(vec![
        Picture("outages", title, chart::times(title, &tables::outage_times(&rows, &FAULTS_OF_SERVERS))),
        text(
            "Two kills and two pauses of each leader, under 50 requests/s on a shared machine. A killed process closes its \
             connections, on which ZooKeeper and RabbitMQ elect before their time-out; a paused one is silent, like a host that \
             lost power. The availability below an outage holds only for these faults: a killed leader restarts after 9 s, and a \
             pause lasts 12 s. Four faults can show that a server loses writes, but not that it never does. With so few, a random \
             wait can also make a number seem to follow a doubled setting (‡); after a kill, RabbitMQ's followers wait 100 to \
             600 ms.",
        ),
        text(
            "These numbers compare settings and are not ranked. etcd and RabbitMQ have their makers' defaults. RabbitMQ's \
             time-out is our estimate, because its source gives a wait of 5 to 11 s. ZooKeeper's tick of 500 ms is ours, and so \
             are the 1 s after which Redis's sentinels give up a master and their failover time-out of 5 s. After a kill, our \
             Redis client tries every node, and so finds the new master before the sentinels name it. To run redis-valkey, add \
             --program redis-valkey=FILE with the path of valkey-server.",
        ),
        Block::Table(tables::outages(&rows, &FAULTS_OF_SERVERS)),
        Block::Table(tables::verdicts(&rows)),
    ])
}

fn messages(measured: &Measured) -> Option<Vec<Block>> {
    let line = |name: &&str| {
        let points = tables::by_size(measured.row("growth", name)?, "messages_per_commit");
        (!points.is_empty()).then(|| Line { name: name.to_string(), points })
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
             figure for a commit is the mean of a read and a write. Settings are the defaults of our adapters; with them, \
             raft-rs and openraft announce each commit to their followers in a second round.",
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
                      --set election_max_ms=450 --set lease_reads_flag=1",
            control: "Without the last setting, the same schedule has no violation.",
        },
    ])])
}
