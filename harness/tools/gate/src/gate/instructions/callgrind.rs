//! Starts callgrind, and reads what it has counted.

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::path::Path;
use std::process::Command;

use super::layout;

/// Returns the command that runs `program`, counts only within the function `counted`, and writes to `file`.
pub(super) fn command(program: &Path, counted: &str, file: &Path, options: &[String]) -> Command {
    let mut command = Command::new(if layout::can_disable_aslr() { "setarch" } else { "valgrind" });
    if layout::can_disable_aslr() {
        command.args([ARCH, "-R", "valgrind"]);
    }
    command
        .args(["--tool=callgrind", "--quiet", "--cache-sim=no", "--compress-strings=no", "--compress-pos=no"])
        .arg(format!("--toggle-collect=*{counted}*"))
        .arg(format!("--callgrind-out-file={}", file.display()))
        .args(options)
        .arg(program);
    command
}

/// The instructions of all threads in one of callgrind's files.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Executed {
    pub(super) total: u64,
    /// The instructions of each function, without those of the functions that it calls.
    pub(super) functions: BTreeMap<String, u64>,
    /// The lines that ran, by source file.
    pub(super) lines: BTreeMap<String, BTreeSet<usize>>,
}

impl Executed {
    /// Parses a file without compression, in the format of the chapter "Callgrind Format Specification" of valgrind's
    /// manual.
    pub(super) fn parse(text: &str) -> Executed {
        let (mut executed, mut file, mut function, mut is_call) = (Executed::default(), "", "", false);
        for line in text.lines() {
            if line.starts_with(|first: char| first.is_ascii_digit()) {
                let mut numbers = line.split(' ').map(|number| number.parse::<u64>().unwrap_or(0));
                let (number, count) = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
                // The line after `calls=` has the cost of the callee, which is listed under its own name too.
                if !std::mem::take(&mut is_call) && count > 0 {
                    executed.total += count;
                    *executed.functions.entry(function.into()).or_default() += count;
                    executed.lines.entry(file.into()).or_default().insert(number as usize);
                }
                continue;
            }
            match line.split_once('=') {
                Some(("fl" | "fi" | "fe", name)) => file = name,
                Some(("fn", name)) => function = without_recursion_depth(name),
                Some(("calls", _)) => is_call = true,
                _ => {}
            }
        }
        executed
    }
}

/// Removes the suffix, such as `'2`, with which callgrind marks a recursive call.
fn without_recursion_depth(name: &str) -> &str {
    name.rsplit_once('\'').filter(|(_, depth)| depth.parse::<u32>().is_ok()).map_or(name, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_once_and_inlined_lines_belong_to_their_file() {
        let text = "events: Ir\nsummary: 47\n\nfl=a.rs\nfn=step\n3 5\nfi=b.rs\n9 2\nfe=a.rs\n4 0\ncfi=c.rs\ncfn=send\n\
                    calls=2 7\n5 30\n\nfl=c.rs\nfn=send\n7 30\n\nfl=a.rs\nfn=step'2\n3 10\n\ntotals: 47\n";
        let executed = Executed::parse(text);
        assert_eq!(executed.total, 47);
        assert_eq!(executed.functions, [("send".into(), 30), ("step".into(), 17)].into());
        let lines = [("a.rs", 3), ("b.rs", 9), ("c.rs", 7)].map(|(file, line)| (file.into(), [line].into()));
        assert_eq!(executed.lines, lines.into());
    }
}
