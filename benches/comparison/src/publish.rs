//! Writes the page, its Markdown and its receipts. A section stays as it is until all its parts are measured again.

use std::fs::read_to_string;
use std::path::Path;

use consensus_bench::files::write_atomically;
use consensus_bench::receipt::Receipt;

use crate::content::{SECTIONS, about};
use crate::document::{Block, Document};
use crate::measured::Measured;
use crate::parts::PARTS;

/// Updates `page` from the measurements in `data`. Call it only after all measurements, because it changes the working
/// tree, and a later run would no longer correspond to a commit.
pub fn publish(data: &Path, page: &Path) -> Result<(), String> {
    let (measured, beside) = (Measured::read(data)?, page.with_extension("md"));
    let [html, markdown] =
        [page, &beside].map(|path| read_to_string(path).unwrap_or_default().replace('\r', ""));
    let (before, mut pieces) = (Document { html, markdown }, Vec::new());
    for section in SECTIONS {
        let missing = section.parts().filter(|part| !measured.has(part));
        let missing = Vec::from_iter(missing.map(|part| part.name)).join(" ");
        if let Some(kept) = before.section(section.heading).filter(|_| !missing.is_empty()) {
            eprintln!("{}: section unchanged; to update it, measure {missing}", section.heading);
            pieces.push(kept);
        } else if let Some(blocks) = section.blocks(&measured) {
            pieces.push(Document::of(&blocks));
            for block in &blocks {
                if let Block::Picture(name, _, picture) = block {
                    write(&page.with_file_name(format!("{name}.svg")), &format!("{}\n", picture.0))?;
                }
            }
            for receipt in section.parts().filter(|part| measured.has(part)).map(|part| part.receipt()) {
                let path = data.join(&receipt);
                let text = read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
                write(&page.with_file_name(receipt), &text)?;
            }
        }
    }
    let is_linked = |receipt: &String| pieces.iter().any(|piece| piece.html.contains(receipt));
    let mut receipts = Vec::new();
    for (name, receipt) in
        PARTS.iter().map(|part| (part.name, part.receipt())).filter(|(_, receipt)| is_linked(receipt))
    {
        receipts
            .push((name, Receipt::read(&page.with_file_name(receipt)).map_err(|error| error.to_string())?));
    }
    pieces.push(Document::of(&about(&receipts)));
    let whole = Document::whole(&pieces);
    write(&beside, &whole.markdown)?;
    write(page, &whole.html)
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    }
    write_atomically(path, text.as_bytes()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use consensus_bench::files::{SAMPLE, read_results, write_results};
    use consensus_bench::results::Metric;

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
        assert!(Measured::read(folder.path()).err().unwrap().contains("nothing was measured yet"));
        let [page, markdown, picture] = published(folder.path(), &["latency", "outages"], "<i>raft|");
        assert!(
            markdown.contains(r"| \<i\>raft&#124;<br>") && markdown.contains("receipts/latency.json"),
            "{markdown}"
        );
        for text in [&page, &picture] {
            assert!(text.contains("&lt;i&gt;raft") && !text.contains("<i>"), "{text}");
        }
        // Only simulated rows must have run with doubled knobs.
        let (measured, simulated) = page.split_once("Simulated: outages").unwrap();
        assert!(measured.contains("openraft") && !simulated.contains("openraft"), "{page}");
        assert!(!page.contains("Writes on disk"));
    }

    #[test]
    fn the_page_opens_with_the_measured_table_and_its_conclusions() {
        let (data, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        measure(data.path(), "outages", "raft-rs");
        for (part, protocol, per_s) in [
            ("libraries", "raft-rs", 9e4),
            ("etcd", "etcd", 3e3),
            ("rabbitmq", "rabbitmq", 9e3),
            ("zookeeper", "zookeeper", 1e3),
        ] {
            let part = format!("disk-{part}");
            measure(data.path(), &part, protocol);
            let path = data.path().join(format!("{part}.json"));
            let mut run = read_results(&path).unwrap();
            run.results.truncate(1);
            run.results[0].scenario.name =
                if protocol == "zookeeper" { "rates_of_java" } else { "rates_of_test" }.into();
            run.results[0].metrics = vec![
                Metric::measured("sustainable_per_s", per_s, None, 1),
                Metric::measured("young_sustainable_per_s", 1.2 * per_s, None, 1),
            ];
            write_results(&path, &run).unwrap();
        }
        publish(data.path(), &folder.path().join("index.html")).unwrap();
        let page = read_to_string(folder.path().join("index.md")).unwrap();
        let in_order = [
            "## Writes on disk",
            "rabbitmq (9.00k/s) sustains more writes than etcd (3.00k/s) and zookeeper (1.20k/s).",
            "**Libraries:",
            "| 90.0k/s",
            "**Servers:",
            "| 3.00k/s",
            "| 1.20k/s",
            "not aged",
            "tail-by-rate.svg",
            "What does not follow",
            "## Simulated",
        ];
        let places =
            in_order.map(|text| page.find(text).unwrap_or_else(|| panic!("{text} is not in {page}")));
        assert!(places.is_sorted(), "{page}");
        assert_eq!(page.matches("| highest rate |").count(), 1, "{page}");
    }

    #[test]
    fn the_first_table_includes_stalls_in_its_p99() {
        let (data, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        measure(data.path(), "disk-etcd", "etcd");
        let path = data.path().join("disk-etcd.json");
        let mut run = read_results(&path).unwrap();
        run.results.truncate(1);
        run.results[0].scenario.name = "tail_1".into();
        run.results[0].metrics = vec![
            Metric::measured("response_ns_p99", 25e6, None, 5_000),
            Metric::measured("response_ns_p99_outside_stalls", 4e6, None, 4_000),
        ];
        write_results(&path, &run).unwrap();
        publish(data.path(), &folder.path().join("index.html")).unwrap();
        let page = read_to_string(folder.path().join("index.md")).unwrap();
        assert!(page.contains("| 25.0 ms") && !page.contains("4.00 ms"), "{page}");
    }

    #[test]
    fn two_values_of_one_system_are_refused() {
        let data = tempfile::tempdir().unwrap();
        ["latency", "latency-extra"].iter().for_each(|part| measure(data.path(), part, "tendermint"));
        let refused = Measured::read(data.path()).err().unwrap();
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
