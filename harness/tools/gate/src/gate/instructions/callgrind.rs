//! Starts callgrind, and reads what it has counted.

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::path::Path;
use std::process::Command;

use consensus_bench_profile::instructions::CountedAddress;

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
        let mut executed = Executed::default();
        let mut file = "";
        let mut function = "";
        let mut is_call = false;
        for line in text.lines() {
            if line.starts_with(|first: char| first.is_ascii_digit()) {
                let mut numbers = line.split(' ').map(|number| number.parse::<u64>().unwrap_or(0));
                let number = numbers.next().unwrap_or(0);
                let count = numbers.next().unwrap_or(0);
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

/// The options with which callgrind writes the file that [`by_address`] reads. Only mangled names tell the instances of a
/// generic function apart.
pub(super) const BY_ADDRESS: [&str; 3] = ["--dump-instr=yes", "--dump-line=no", "--demangle=no"];

/// Parses the counts of each address and call. `program` is the path of the counted program, without links.
pub(super) fn by_address<'a>(text: &'a str, program: &Path) -> Vec<CountedAddress<'a>> {
    let mut counted = Vec::new();
    let mut is_in_program = false;
    let mut function = "";
    let mut callee = None;
    for line in text.lines() {
        match (line.strip_prefix("0x").and_then(|numbers| numbers.split_once(' ')), line.split_once('=')) {
            (Some((address, count)), _) => counted.push(CountedAddress {
                function,
                address: u64::from_str_radix(address, 16).ok().filter(|_| is_in_program),
                callee: callee.take(),
                count: count.trim().parse().unwrap_or(0),
            }),
            (_, Some(("ob", path))) => is_in_program = Path::new(path) == program,
            (_, Some(("fn", name))) => function = name,
            (_, Some(("cfn", name))) => callee = Some(name),
            _ => {}
        }
    }
    counted
}

/// Removes the suffix, such as `'2`, with which callgrind marks a recursive call.
fn without_recursion_depth(name: &str) -> &str {
    name.rsplit_once('\'').filter(|(_, depth)| depth.parse::<u32>().is_ok()).map_or(name, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_program_has_addresses_and_a_call_has_one_line() {
        let text = "ob=/p\nfn=step\n0x10 5\ncob=/libc\ncfn=free\ncalls=2 0x70\n0x14 30\n0x19 2\n\nob=/libc\nfn=free\n0x70 30\n";
        let counted: Vec<_> = by_address(text, Path::new("/p"))
            .iter()
            .map(|one| (one.address, one.callee, one.count))
            .collect();
        assert_eq!(
            counted,
            [(Some(16), None, 5), (Some(20), Some("free"), 30), (Some(25), None, 2), (None, None, 30)]
        );
    }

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
