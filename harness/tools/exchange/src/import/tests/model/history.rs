//! A generated history, and its text in the notations that `import` reads.

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Register,
    Lock,
    Set,
    Counter,
    Queue,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Call {
    Read,
    Write(i64),
    Cas(i64, i64),
    Acquire,
    Release,
    Add(i64),
    Enqueue(i64),
    Dequeue,
    Drain,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fate {
    Ok,
    Failed,
    Unknown,
}

#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) process: usize,
    pub(super) key: usize,
    pub(super) call: Call,
    pub(super) is_final: bool,
    pub(super) fate: Fate,
    /// The values that it returned. `nil` is no value.
    pub(super) answer: Vec<i64>,
    /// The position of the invocation among all entries.
    pub(super) began: usize,
    /// The position of the completion, if there is one.
    pub(super) ended: Option<usize>,
}

/// The place of the keys in a history's entries.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Keys {
    None,
    InField,
    BeforeValue,
}

pub(super) struct History {
    pub(super) kind: Kind,
    pub(super) operations: Vec<Operation>,
    /// The content of every object at the start, if the user is to give it.
    pub(super) initial: Option<Vec<i64>>,
    /// The number of entries that have the same time.
    pub(super) tick: usize,
    pub(super) keys: Keys,
    pub(super) is_json: bool,
    /// Whether the entries have times. If so, the file has one process after the other.
    pub(super) has_times: bool,
}

impl Operation {
    pub(super) fn is_ok(&self) -> bool {
        self.fate == Fate::Ok
    }
}

impl History {
    /// Returns whether real time puts one operation before another.
    pub(super) fn precedes(&self, one: &Operation, other: &Operation) -> bool {
        let tick = if one.process == other.process { 1 } else { self.tick };
        one.is_ok() && one.ended.is_some_and(|ended| ended / tick < other.began / tick)
    }

    pub(super) fn initial_text(&self) -> Option<String> {
        let initial = self.initial.as_ref()?;
        Some(if matches!(self.kind, Kind::Set | Kind::Queue) {
            format!("{initial:?}")
        } else {
            single(initial)
        })
    }

    pub(super) fn text(&self) -> String {
        let mut entries = Vec::new();
        for operation in &self.operations {
            let part = if self.has_times { operation.process } else { 0 };
            entries.push((part, operation.began, self.entry(operation, operation.began)));
            entries.extend(operation.ended.map(|ended| (part, ended, self.entry(operation, ended))));
        }
        entries.sort();
        entries.into_iter().map(|(.., entry)| entry).collect()
    }

    fn entry(&self, operation: &Operation, position: usize) -> String {
        let kind = match operation.fate {
            _ if position == operation.began => "invoke",
            Fate::Ok => "ok",
            Fate::Failed => "fail",
            Fate::Unknown => "info",
        };
        let answer = |is_list: bool| match (kind, is_list) {
            ("ok", true) => format!("{:?}", operation.answer),
            ("ok", false) => single(&operation.answer),
            _ => single(&[]),
        };
        let (name, mut value) = match operation.call {
            Call::Read => ("read", answer(self.kind == Kind::Set)),
            Call::Write(value) => ("write", value.to_string()),
            Call::Cas(old, new) => ("cas", format!("[{old}, {new}]")),
            Call::Acquire => ("acquire", single(&[])),
            Call::Release => ("release", single(&[])),
            Call::Add(value) => ("add", value.to_string()),
            Call::Enqueue(value) => ("enqueue", value.to_string()),
            Call::Dequeue => ("dequeue", answer(false)),
            Call::Drain => ("drain", answer(true)),
        };
        if self.keys == Keys::BeforeValue {
            value = format!("[{}, {value}]", operation.key);
        }
        let word = |word: &str| if self.is_json { format!("\"{word}\"") } else { format!(":{word}") };
        let mut fields = vec![
            ("process", operation.process.to_string()),
            ("type", word(kind)),
            ("f", word(name)),
            ("value", value),
        ];
        fields.extend((self.keys == Keys::InField).then(|| ("key", operation.key.to_string())));
        fields.extend(operation.is_final.then(|| ("final?", "true".into())));
        fields.extend(self.has_times.then(|| ("time", (position / self.tick).to_string())));
        let separator = if self.is_json { ": " } else { " " };
        let fields: Vec<_> =
            fields.into_iter().map(|(name, value)| word(name) + separator + &value).collect();
        let entry = format!("{{{}}}\n", fields.join(", "));
        if self.is_json { entry.replace("nil", "null") } else { entry }
    }
}

fn single(values: &[i64]) -> String {
    values.first().map_or("nil".into(), i64::to_string)
}
