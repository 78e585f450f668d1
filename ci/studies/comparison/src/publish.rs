//! Writes the page, its Markdown and its receipts. A section stays as it is until all its parts are measured again.

use std::fs::read_to_string;
use std::path::Path;

use anyhow::{Context, Result};
use consensus_bench_data::files::write_atomically;
use consensus_bench_exchange::receipt::Receipt;
use consensus_bench_report::charts::svg;

use crate::content::{SECTIONS, about};
use crate::document::{self, Block, TITLE};
use crate::measured::Measured;
use crate::parts::PARTS;

/// Updates `page` from the measurements in `data`. Call it only after all measurements, because it changes the working
/// tree, and a later run would no longer correspond to a commit.
pub fn publish(data: &Path, page: &Path) -> Result<()> {
    let measured = Measured::read(data)?;
    let beside = page.with_extension("md");
    let before = read_to_string(&beside).unwrap_or_default().replace('\r', "");
    let mut markdown = format!("# {TITLE}\n");
    for section in SECTIONS {
        let missing = section.parts().filter(|part| !measured.has(part));
        let missing = missing.map(|part| part.name).collect::<Vec<_>>().join(" ");
        if let Some(kept) = document::section(&before, section.heading).filter(|_| !missing.is_empty()) {
            eprintln!("{}: section unchanged; to update it, measure {missing}", section.heading);
            markdown += kept;
        } else if let Some(blocks) = section.blocks(&measured) {
            markdown += &document::markdown(&blocks);
            for block in &blocks {
                if let Block::Picture(name, chart) = block {
                    write(&page.with_file_name(format!("{name}.svg")), &svg::as_file(chart))?;
                }
            }
            for receipt in section.parts().filter(|part| measured.has(part)).map(|part| part.receipt()) {
                let path = data.join(&receipt);
                write(
                    &page.with_file_name(receipt),
                    &read_to_string(&path).context(path.display().to_string())?,
                )?;
            }
        }
    }
    let mut receipts = Vec::new();
    for part in PARTS.iter().filter(|part| markdown.contains(&part.receipt())) {
        receipts.push((part.name, Receipt::read(&page.with_file_name(part.receipt()))?));
    }
    markdown += &document::markdown(&about(&receipts));
    write(&beside, &markdown)?;
    write(page, &document::page(&markdown))
}

fn write(path: &Path, text: &str) -> Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).context(folder.display().to_string())?;
    }
    Ok(write_atomically(path, text.as_bytes())?)
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::{SAMPLE, read_results, write_results};
    use consensus_bench_data::metric::{FEWER_CLIENTS_PER_S, THROUGHPUT_PER_S};
    use consensus_bench_data::results::Metric;

    use super::*;

    /// Writes the results of a part: a row for `protocol` that ran with doubled knobs, and a row for openraft that did
    /// not.
    fn measure(data: &Path, part: &str, protocol: &str) {
        let results = data.join(format!("{part}.json"));
        let mut file: serde_json::Value = serde_json::from_slice(SAMPLE).unwrap();
        file["results"][0]["protocol"] = protocol.into();
        write(&results, &file.to_string()).unwrap();
        let run = read_results(&results).unwrap();
        let row = format!("{} {}", run.results[0].scenario.name, run.results[0].row_name());
        file["doubled"] = serde_json::json!({ row: ["rate"] });
        write(&results, &file.to_string()).unwrap();
        std::fs::create_dir_all(data.join("receipts")).unwrap();
        Receipt::of(&run).write(&data.join(format!("receipts/{part}.json"))).unwrap();
    }

    /// Publishes only these parts, and returns the page, its Markdown and the chart of response times.
    fn published(folder: &Path, parts: &[&str], protocol: &str) -> [String; 3] {
        let data = tempfile::tempdir().unwrap();
        // Parts of one table have different systems.
        let system = |part: &str| {
            part.split_once('-').map_or(protocol.into(), |(_, more)| format!("{protocol}-{more}"))
        };
        parts.iter().for_each(|part| measure(data.path(), part, &system(part)));
        publish(data.path(), &folder.join("index.html")).unwrap();
        ["index.html", "index.md", "response-time.svg"].map(|name| read_to_string(folder.join(name)).unwrap())
    }

    #[test]
    fn a_page_has_every_row_that_was_checked_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        assert!(
            Measured::read(folder.path()).err().unwrap().to_string().contains("nothing was measured yet")
        );
        let [page, markdown, picture] = published(folder.path(), &["latency", "outages"], "<i>raft|");
        assert!(
            markdown.contains(r"| \<i\>raft&#124;<br>") && markdown.contains("receipts/latency.json"),
            "{markdown}"
        );
        for text in [&page, &picture] {
            assert!(text.contains("&lt;i&gt;raft") && !text.contains("<i>"), "{text}");
        }
        // Only simulated rows must have run with doubled knobs.
        let (measured, simulated) = markdown.split_once("Simulated: outages").unwrap();
        assert!(measured.contains("| openraft") && !simulated.contains("| openraft"), "{markdown}");
        assert!(!page.contains("Writes on disk"));
    }

    #[test]
    fn the_page_opens_with_the_measured_table_and_its_conclusions() {
        let data = tempfile::tempdir().unwrap();
        let folder = tempfile::tempdir().unwrap();
        measure(data.path(), "outages", "raft-rs");
        for (part, rates) in
            [("libraries", &[("raft-rs", 9e4), ("openraft", 4e4)][..]), ("zookeeper", &[("zookeeper", 3e3)])]
        {
            let part = format!("disk-{part}");
            measure(data.path(), &part, rates[0].0);
            let path = data.path().join(format!("{part}.json"));
            let mut run = read_results(&path).unwrap();
            run.manifest.machine.cores = 2;
            run.results.truncate(rates.len());
            for (row, &(_, per_s)) in run.results.iter_mut().zip(rates) {
                row.scenario.name = "work".into();
                row.metrics = [THROUGHPUT_PER_S, FEWER_CLIENTS_PER_S]
                    .map(|key| Metric::measured(key, per_s, None, 1))
                    .into();
            }
            write_results(&path, &run).unwrap();
        }
        publish(data.path(), &folder.path().join("index.html")).unwrap();
        let page = read_to_string(folder.path().join("index.md")).unwrap();
        let in_order = [
            "## Writes on disk",
            "raft-rs commits more writes per second than openraft.",
            "**Libraries:",
            "| 90.0k/s",
            "**Servers, sharing 2 cores with their load:",
            "| 3.00k/s",
            "from a cold JVM",
            "What does not follow",
            "## Simulated",
        ];
        let places =
            in_order.map(|text| page.find(text).unwrap_or_else(|| panic!("{text} is not in {page}")));
        assert!(places.is_sorted(), "{page}");
        assert_eq!(page.matches("| writes/s |").count(), 1, "{page}");
    }

    #[test]
    fn two_values_of_one_system_are_refused() {
        let data = tempfile::tempdir().unwrap();
        ["latency", "latency-extra"].iter().for_each(|part| measure(data.path(), part, "tendermint"));
        let refused = Measured::read(data.path()).err().unwrap().to_string();
        assert!(refused.contains("tendermint is also in another part"), "{refused}");
    }

    #[test]
    fn a_section_and_its_receipts_stay_until_all_its_parts_are_measured() {
        let folder = tempfile::tempdir().unwrap();
        let first = published(folder.path(), &["latency", "outages"], "former");
        assert_eq!(published(folder.path(), &["latency"], "latter"), first);
        assert!(read_to_string(folder.path().join("receipts/latency.json")).unwrap().contains("former"));
        for text in &published(folder.path(), &["outages", "outages-programs"], "latter")[..2] {
            let (latency, outages) = text.split_once("Simulated: outages of libraries").unwrap();
            assert!(
                latency.contains("former") && outages.contains("latter") && !outages.contains("former"),
                "{text}"
            );
        }
    }
}
