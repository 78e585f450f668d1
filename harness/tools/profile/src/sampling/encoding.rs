//! Encodes samples in pprof's format, for `go tool pprof` and similar tools.
//!
//! The messages are those of the `pprof` crate. Its `Report::pprof` keeps one line for each function's name, so this
//! module fills in the messages itself.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use pprof::protos::{Function, Label, Line, Location, Message, Profile, Sample, ValueType};

use super::super::{Frame, SampledLines, Stack};

/// The string table, as a map from each string to its index. Index 0 is the empty string.
#[derive(Default)]
struct StringTable(BTreeMap<String, i64>);

impl StringTable {
    fn intern(&mut self, text: &str) -> i64 {
        let next = self.0.len() as i64 + 1;
        if text.is_empty() { 0 } else { *self.0.entry(text.into()).or_insert(next) }
    }

    fn into_vec(self) -> Vec<String> {
        let mut table = vec![String::new(); self.0.len() + 1];
        for (text, place) in self.0 {
            table[place as usize] = text;
        }
        table
    }
}

/// Encodes stacks. Each sample represents an equal part of the measured CPU time.
pub(super) fn encode_pprof(
    stacks: &[Stack],
    lines: &SampledLines,
    cpu: Option<Duration>,
    started: SystemTime,
    length: Duration,
) -> Vec<u8> {
    let samples: u64 = stacks.iter().map(|stack| stack.samples).sum();
    let each_ns = cpu.map_or(0.0, |cpu| cpu.as_nanos() as f64) / samples.max(1) as f64;
    let mut strings = StringTable::default();
    let mut unit = |ty: &str, unit: &str| ValueType { ty: strings.intern(ty), unit: strings.intern(unit) };
    let count = unit("samples", "count");
    let time = unit("cpu", "nanoseconds");
    let thread = strings.intern("thread");
    let mut functions: BTreeMap<&Frame, u64> = BTreeMap::new();
    let mut locations: BTreeMap<(u64, u32), u64> = BTreeMap::new();
    let mut sample = Vec::with_capacity(stacks.len());
    for (index, stack) in stacks.iter().enumerate() {
        let mut location_id = Vec::with_capacity(stack.frames.len());
        for (depth, frame) in stack.frames.iter().enumerate() {
            let next = functions.len() as u64 + 1;
            let function = *functions.entry(frame).or_insert(next);
            let next = locations.len() as u64 + 1;
            let line = lines.at(index, depth).unwrap_or(0);
            location_id.push(*locations.entry((function, line)).or_insert(next));
        }
        let label = vec![Label { key: thread, str: strings.intern(&stack.thread), ..Label::default() }];
        let value = vec![stack.samples as i64, (stack.samples as f64 * each_ns) as i64];
        sample.push(Sample { location_id, value, label });
    }
    let mut function: Vec<Function> = functions
        .into_iter()
        .map(|(frame, id)| {
            let name = strings.intern(&frame.function);
            // pprof takes a name that equals its system name for one of C++, and cuts out all that is in angle brackets.
            Function { id, name, filename: strings.intern(&frame.file), ..Function::default() }
        })
        .collect();
    function.sort_by_key(|function| function.id);
    let mut location: Vec<Location> = locations
        .into_iter()
        .map(|((function_id, line), id)| {
            let line = vec![Line { function_id, line: i64::from(line) }];
            Location { id, line, ..Location::default() }
        })
        .collect();
    location.sort_by_key(|location| location.id);
    let since_1970 = started.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let profile = Profile {
        sample_type: vec![count, time.clone()],
        sample,
        location,
        function,
        string_table: strings.into_vec(),
        time_nanos: since_1970.as_nanos() as i64,
        duration_nanos: length.as_nanos() as i64,
        period_type: Some(time),
        period: each_ns as i64,
        ..Profile::default()
    };
    profile.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_of_one_name_in_two_files_stay_apart() {
        let frame = |file: &str| Frame { function: "step".into(), file: file.into() };
        let stack = |thread: &str, files: &[&str], samples| Stack {
            thread: thread.into(),
            frames: files.iter().map(|file| frame(file)).collect(),
            samples,
        };
        let stacks = [stack("a", &["raft.rs", "adapter.rs"], 30), stack("b", &["raft.rs"], 10)];
        let lines = SampledLines::of(vec![vec![7, 12], vec![9]]);
        let started = SystemTime::UNIX_EPOCH + Duration::from_nanos(5);
        let encoded =
            encode_pprof(&stacks, &lines, Some(Duration::from_secs(2)), started, Duration::from_secs(1));
        insta::assert_snapshot!(encoded.escape_ascii());
        let profile = Profile::decode(&encoded[..]).unwrap();
        let text = |place: i64| profile.string_table[place as usize].as_str();
        let shown: Vec<_> = profile
            .sample
            .iter()
            .map(|sample| {
                let place = |id: &u64| {
                    let line = &profile.location[*id as usize - 1].line[0];
                    let function = &profile.function[line.function_id as usize - 1];
                    (text(function.name), text(function.filename), line.line)
                };
                let places: Vec<_> = sample.location_id.iter().map(place).collect();
                (text(sample.label[0].str), places, sample.value.clone())
            })
            .collect();
        assert_eq!(
            shown[0],
            ("a", vec![("step", "raft.rs", 7), ("step", "adapter.rs", 12)], vec![30, 1_500_000_000])
        );
        assert_eq!(shown[1], ("b", vec![("step", "raft.rs", 9)], vec![10, 500_000_000]));
        assert_eq!(
            (text(0), text(profile.sample_type[1].unit), profile.period),
            ("", "nanoseconds", 50_000_000)
        );
        assert_eq!((profile.time_nanos, profile.duration_nanos), (5, 1_000_000_000));
        let names = [
            profile.period_type.as_ref().unwrap().ty,
            profile.sample[0].label[0].key,
            profile.function[0].system_name,
        ];
        assert_eq!(names.map(text), ["cpu", "thread", ""]);
        assert_eq!((profile.location[2].id, profile.function[1].id), (3, 2));
    }

    #[test]
    fn go_tool_pprof_shows_whole_names_with_their_lines() {
        skip::unless!(skip::has("go version", "golang-go"));
        let function = "<raft_proto::Entry as protobuf::Message>::compute_size";
        let frames = vec![Frame { function: function.into(), file: "src/entry.rs".into() }];
        let stacks = [Stack { thread: "cluster".into(), frames, samples: 30 }];
        let second = Duration::from_secs(1);
        let lines = SampledLines::of(vec![vec![7]]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, encode_pprof(&stacks, &lines, Some(second), SystemTime::now(), second))
            .unwrap();
        let mut pprof = std::process::Command::new("go");
        let output = pprof.args(["tool", "pprof", "-top", "-lines"]).arg(file.path()).output().unwrap();
        let shown = String::from_utf8_lossy(&output.stdout);
        assert!(shown.contains(&format!("{function} src/entry.rs:7")), "{output:?}");
    }
}
