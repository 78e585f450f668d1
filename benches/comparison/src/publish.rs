//! Writes the page, its Markdown and its receipts. A section stays as it is until all its parts are measured again.

use std::fs::read_to_string;
use std::path::Path;

use consensus_bench::files::write_atomically;
use consensus_bench::receipt::Receipt;

use crate::content::{SECTIONS, about};
use crate::document::Document;
use crate::measured::Measured;
use crate::parts::PARTS;

/// Renews `page` from the measurements in `data`. To be called after all of them: a run in a changed working tree is not of
/// a commit.
pub fn publish(data: &Path, page: &Path) -> Result<(), String> {
    let (measured, beside) = (Measured::read(data)?, page.with_extension("md"));
    let [html, markdown] =
        [page, &beside].map(|path| read_to_string(path).unwrap_or_default().replace('\r', ""));
    let (before, mut pieces) = (Document { html, markdown }, Vec::new());
    for section in SECTIONS {
        let missing = section.parts().filter(|part| part.is_required() && !measured.has(part));
        let missing = Vec::from_iter(missing.map(|part| part.name)).join(" ");
        if let Some(kept) = before.section(section.heading).filter(|_| !missing.is_empty()) {
            eprintln!("{}: stays as it was; to renew it, measure {missing}", section.heading);
            pieces.push(kept);
        } else if let Some(blocks) = section.blocks(&measured) {
            pieces.push(Document::of(&blocks));
            for receipt in section.parts().filter(|part| measured.has(part)).filter_map(|part| part.receipt())
            {
                let path = data.join(&receipt);
                let text = read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
                write(&page.with_file_name(receipt), &text)?;
            }
        }
    }
    let is_linked = |receipt: &String| pieces.iter().any(|piece| piece.html.contains(receipt));
    let mut receipts = Vec::new();
    for (name, receipt) in
        PARTS.iter().filter_map(|part| Some((part.name, part.receipt().filter(is_linked)?)))
    {
        receipts
            .push((name, Receipt::read(&page.with_file_name(receipt)).map_err(|error| error.to_string())?));
    }
    pieces.insert(0, Document::of(&about(&receipts)));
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
    use consensus_bench::files::{SAMPLE, read_results};

    use super::*;

    /// Publishes these parts of a protocol of this name alone, and gives the page and its Markdown.
    fn published(folder: &Path, parts: &[&str], protocol: &str) -> [String; 2] {
        let data = tempfile::tempdir().unwrap();
        std::fs::create_dir(data.path().join("receipts")).unwrap();
        for part in parts {
            let results = data.path().join(format!("{part}.json"));
            write(&results, &String::from_utf8_lossy(SAMPLE).replace("raft-rs", protocol)).unwrap();
            let receipt = Receipt::of(&read_results(&results).unwrap());
            receipt.write(&data.path().join(format!("receipts/{part}.json"))).unwrap();
        }
        publish(data.path(), &folder.join("index.html")).unwrap();
        ["index.html", "index.md"].map(|name| read_to_string(folder.join(name)).unwrap())
    }

    #[test]
    fn a_page_has_every_row_that_was_measured_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        assert!(Measured::read(folder.path()).err().unwrap().contains("nothing was measured yet"));
        let [page, markdown] = published(folder.path(), &["latency"], "<i>raft|");
        assert!(
            markdown.contains(r"| \<i\>raft&#124;<br>") && markdown.contains("receipts/latency.json"),
            "{markdown}"
        );
        assert!(page.contains("&lt;i&gt;raft") && !page.contains("<i>"), "{page}");
        assert!(page.contains("openraft") && !page.contains("How far virtual time was off"));
    }

    #[test]
    fn a_section_and_its_receipts_stay_until_all_its_parts_are_measured() {
        let folder = tempfile::tempdir().unwrap();
        let first = published(folder.path(), &["latency", "reads"], "former");
        assert_eq!(published(folder.path(), &["reads"], "latter"), first);
        assert!(read_to_string(folder.path().join("receipts/reads.json")).unwrap().contains("former"));
        for text in published(folder.path(), &["reads", "cost"], "latter") {
            let (latency, reads) = text.split_once("Linearizable reads").unwrap();
            assert!(
                latency.contains("former") && reads.contains("latter") && !reads.contains("former"),
                "{text}"
            );
        }
    }
}
