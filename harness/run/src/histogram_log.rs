//! Reads and writes HdrHistogram interval logs, the format of HdrHistogram's own tools. A log has one tagged line per
//! interval and histogram.

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::interval_log::{
    IntervalLogIterator, IntervalLogWriterBuilder, LogEntry, Tag,
};
use hdrhistogram::serialization::{Deserializer, Serializer, V2DeflateSerializer};

use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_load::generator::{IntervalRecord, PhaseRecord};
use consensus_bench_load::recorder::WindowRecord;
use thiserror::Error;

use crate::measure::{GeneratorRecord, OF};

/// The tags that identify the histograms in a log. All values are in nanoseconds.
pub const TAGS: [&str; 3] = ["response", "service", "queue_delay"];
/// The tag of the control threads' wake-up delays over the whole phase, if control threads watched the machine.
pub const MACHINE_TAG: &str = "machine";

/// Returns the tag of one generator's response times, for loads with several generators.
pub(crate) fn tag_of(generator: &str) -> String {
    format!("{}{OF}{generator}", TAGS[0])
}

/// The reason why a log could not be read or written.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum LogError {
    /// The file could not be written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The histograms could not be encoded.
    #[error("{}: {reason}", path.display())]
    Encoding { path: PathBuf, reason: String },
    /// The file can't be read.
    #[error("{}: can't be read: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file is not a log of histograms.
    #[error("{}: not a histogram log: {reason}", path.display())]
    Malformed {
        path: PathBuf,
        /// The problem, in one line.
        reason: String,
    },
}

/// Reads and merges the histograms with this tag of all measured phases of a row, whose logs are in `folder`.
pub fn read_measured(
    row: &ScenarioResult,
    folder: &Path,
    tag: &str,
) -> Result<Option<Histogram<u64>>, LogError> {
    let mut all: Option<Histogram<u64>> = None;
    for file in row.measured_phases().filter_map(|phase| phase.histograms.get(tag)) {
        let path = folder.join(file);
        match (&mut all, read(&path, tag)?) {
            (Some(all), Some(more)) => {
                all.add(more).map_err(|error| LogError::Malformed { path, reason: error.to_string() })?;
            }
            (Some(_), None) => {}
            (None, first) => all = first,
        }
    }
    Ok(all)
}

/// Reads and merges all histograms with this tag, or returns `None` if the log has none.
pub fn read(path: &Path, tag: &str) -> Result<Option<Histogram<u64>>, LogError> {
    let text = std::fs::read(path).map_err(|source| LogError::Unreadable { path: path.into(), source })?;
    let malformed = |reason: String| LogError::Malformed { path: path.into(), reason };
    let mut all: Option<Histogram<u64>> = None;
    for entry in IntervalLogIterator::new(&text) {
        let LogEntry::Interval(interval) = entry.map_err(|error| malformed(format!("{error:?}")))? else {
            continue;
        };
        if interval.tag().is_none_or(|known| known.as_str() != tag) {
            continue;
        }
        let encoded =
            STANDARD.decode(interval.encoded_histogram()).map_err(|error| malformed(error.to_string()))?;
        let histogram: Histogram<u64> = Deserializer::new()
            .deserialize(&mut encoded.as_slice())
            .map_err(|error| malformed(error.to_string()))?;
        match &mut all {
            Some(all) => all.add(&histogram).map_err(|error| malformed(error.to_string()))?,
            None => all = Some(histogram),
        }
    }
    Ok(all)
}

/// Returns the merged histogram of `read_measured` in the text encoding of a log line.
pub fn read_encoded(row: &ScenarioResult, folder: &Path, tag: &str) -> Result<Option<String>, LogError> {
    let Some(histogram) = read_measured(row, folder, tag)? else { return Ok(None) };
    let mut bytes = Vec::new();
    let encoded = V2DeflateSerializer::new().serialize(&histogram, &mut bytes);
    encoded.map_err(|error| LogError::Encoding { path: folder.into(), reason: error.to_string() })?;
    Ok(Some(STANDARD.encode(bytes)))
}

/// Writes one phase, with the control threads' wake-up delays and each generator's response times, if any.
pub(crate) fn write_with_machine(
    path: &Path,
    record: &PhaseRecord,
    delays: Option<&Histogram<u64>>,
    generators: &[GeneratorRecord],
) -> Result<(), LogError> {
    let mut log = Vec::new();
    write_to(&mut log, record, delays, generators)
        .map_err(|reason| LogError::Encoding { path: path.into(), reason })?;
    Ok(write_atomically(path, &log)?)
}

fn write_to(
    file: &mut Vec<u8>,
    record: &PhaseRecord,
    delays: Option<&Histogram<u64>>,
    generators: &[GeneratorRecord],
) -> Result<(), String> {
    let mut serializer = V2DeflateSerializer::new();
    let mut log = IntervalLogWriterBuilder::new()
        .add_comment("nanoseconds; tags: response, service, queue_delay, machine")
        .with_start_time(UNIX_EPOCH)
        .with_base_time(UNIX_EPOCH)
        .begin_log_with(file, &mut serializer)
        .map_err(|error| error.to_string())?;
    let time_of = |block: &IntervalRecord| [block.start_ns, block.duration_ns].map(Duration::from_nanos);
    let end = Duration::from_nanos(record.end_ns());
    for generator in generators {
        let tag = tag_of(&generator.name);
        // Histograms after the last interval are stamped with its end.
        let times = record.intervals.iter().map(time_of).chain(std::iter::repeat([end, Duration::ZERO]));
        for (responses, [start, duration]) in generator.responses.iter().zip(times) {
            log.write_histogram(&responses.unpack(), start, duration, Tag::new(&tag))
                .map_err(|error| format!("{error:?}"))?;
        }
    }
    for block in &record.intervals {
        let [start, duration] = time_of(block);
        let WindowRecord { requests, service, queue_delay, .. } = &block.window;
        for (tag, histogram) in TAGS.into_iter().zip([&requests.response, service, queue_delay]) {
            log.write_histogram(&histogram.unpack(), start, duration, Tag::new(tag))
                .map_err(|error| format!("{error:?}"))?;
        }
    }
    if let Some(delays) = delays {
        let start = record.intervals.first().map_or(0, |first| first.start_ns);
        let start = Duration::from_nanos(start);
        log.write_histogram(delays, start, end.saturating_sub(start), Tag::new(MACHINE_TAG))
            .map_err(|error| format!("{error:?}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use consensus_bench_load::generator::Recorder;
    use consensus_bench_load::recorder::PackedHistogram;

    use super::*;

    #[test]
    fn what_is_written_reads_back() {
        let timeout = Duration::from_secs(1);
        let mut window = Recorder::new(timeout);
        window.requests.response += 5_000_000;
        window.service += 4_999_000;
        let interval = IntervalRecord {
            start_ns: 0,
            duration_ns: 1_000,
            covered_ns: 1_000,
            offered_per_s: 1.0,
            window: window.clone().finish(None),
            observed: Default::default(),
            cpu: None,
            heap: None,
        };
        let record = PhaseRecord { intervals: vec![interval], run_delay_ratio: None };
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("phase.hlog");
        let name = "host1".into();
        let outside_stalls = Vec::new();
        let generator = GeneratorRecord {
            name,
            responses: vec![PackedHistogram::of(&window.service); 2],
            outside_stalls,
        };
        write_with_machine(&path, &record, Some(&window.queue_delay), &[generator]).unwrap();
        let of = |tag| read(&path, tag).unwrap();
        assert_eq!(of("response").unwrap(), window.requests.response);
        assert_eq!(of("service").unwrap(), window.service);
        assert_eq!(of(MACHINE_TAG).unwrap(), window.queue_delay);
        assert_eq!(of("response@host1").unwrap().len(), 2 * window.service.len());
        assert_eq!(of("nothing"), None);
    }

    #[test]
    fn invalid_log_gives_a_one_line_error() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("phase.hlog");
        assert!(read(&path, "response").unwrap_err().to_string().contains("can't be read"));
        for text in ["nonsense", "Tag=response,0.1,0.2,0.3,@@@", "Tag=response,0.1,0.2,0.3,aGFsbG8="] {
            std::fs::write(&path, text).unwrap();
            let error = read(&path, "response").unwrap_err().to_string();
            assert!(error.contains("not a histogram log") && error.lines().count() == 1, "{error}");
        }
    }
}
