//! A test runner that reports a check which was not tried as ignored. The standard runner can't do so, because it must know
//! its ignored tests when it is compiled. Arguments and output are those of the standard runner.
//!
//! Each check runs in a process of its own, which captures what the library prints.

use std::io::Write;
use std::io::{Read, Seek};
use std::num::NonZero;
use std::process::{Command, ExitCode};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use consensus_bench_schedules::Hang;
use protocol_core::{Protocol, locked};

use crate::conformance::listed::{Check, Options, Verdict, of_adapter};
use crate::schedules::{Folders, Schedules};

/// The variable that tells a process which check to run.
const CHECK_VARIABLE: &str = "CONSENSUS_BENCH_CHECK";
/// The text between what a check's process has printed and its verdict.
const VERDICT_MARKER: &str = "\n\0verdict ";
/// The interval at which a check's process is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The number of lines that a failure shows of the library's output.
const LAST_LINES: usize = 10;
/// The exit code of the standard runner after a failure.
const EXIT_FAILED: u8 = 101;
/// The flags of the standard runner that take a value.
const FLAGS_WITH_VALUE: [&str; 6] = ["--skip", "--test-threads", "--format", "--color", "--logfile", "-Z"];

/// The checks for one protocol, which follow from the guarantee in its descriptor.
pub struct Checks {
    protocol: Box<dyn Protocol>,
    options: Options,
    /// The number of seeds of each series, if schedules run.
    seeds: Option<u64>,
}

/// What one test does.
enum Test {
    Check(Check<'static>),
    Schedules(Schedules),
}

impl Checks {
    /// Returns the checks for a protocol.
    pub fn of(protocol: impl Protocol + 'static) -> Checks {
        Checks { protocol: Box::new(protocol), options: Options::default(), seeds: None }
    }

    /// Adds schedules of faults in virtual time: the first `seeds` seeds of each series of `explore`, and the protocol's files in
    /// `ci/schedules`. A failing seed is shrunk, told as a story, and written to a file. A pass says what no schedule has covered.
    ///
    /// Wide seed 99 checks that memory stays bounded if the test's global allocator is a
    /// [`CountingAllocator`](crate::CountingAllocator).
    pub fn schedules(mut self, seeds: u64) -> Checks {
        self.seeds = Some(seeds);
        self
    }

    /// Adds the checks for a leader that steps down when it loses contact with a majority, as with Raft's CheckQuorum
    /// and PreVote.
    pub fn leader_steps_down(mut self) -> Checks {
        self.options.leader_steps_down = true;
        self
    }

    /// Names the tunables that have no effect in the runs of `every_setting_takes_effect`.
    pub fn quiet_settings(mut self, names: &'static [&'static str]) -> Checks {
        self.options.quiet_settings = names;
        self
    }

    /// Sets the values that each tunable is given besides the ends of its range and the size of the cluster. The default
    /// is 1, 2 and 16. Fewer save time if a library is slow to simulate.
    pub fn values_tried(mut self, values: &'static [f64]) -> Checks {
        self.options.values_tried = values;
        self
    }

    /// Demands of a broadcast protocol that `at_least` updates of a burst of `sent` reach all replicas. The default is
    /// 500 of 500.
    pub fn arriving(mut self, at_least: usize, sent: u64) -> Checks {
        self.options.updates_arriving = at_least;
        self.options.updates_sent = sent;
        self
    }

    fn list(&self) -> impl Iterator<Item = (String, &dyn Protocol, Test)> {
        let protocol = &*self.protocol;
        let descriptor = protocol.descriptor();
        let module = descriptor.name.replace('-', "_");
        let checks = of_adapter(descriptor.order, descriptor.fault_model, self.options);
        let checks = checks.into_iter().map(|check| (check.name.into(), Test::Check(check)));
        let schedules = self.seeds.into_iter().flat_map(|seeds| Schedules::all(protocol, seeds));
        let schedules =
            schedules.map(|(name, schedules)| (format!("schedules::{name}"), Test::Schedules(schedules)));
        // Schedules come first, because only they can tell where a library hangs.
        schedules.chain(checks).map(move |(name, test)| (format!("{module}::{name}"), protocol, test))
    }
}

/// The arguments of the standard runner that have an effect here.
#[derive(Default)]
struct Arguments {
    filters: Vec<String>,
    skipped: Vec<String>,
    threads: Option<String>,
    flags: Vec<String>,
}

impl Arguments {
    fn parse(mut words: impl Iterator<Item = String>) -> Arguments {
        let mut parsed = Arguments::default();
        while let Some(word) = words.next() {
            let (flag, value) =
                word.split_once('=').map_or((&*word, None), |(flag, value)| (flag, Some(value.into())));
            let value = value.or_else(|| FLAGS_WITH_VALUE.contains(&flag).then(|| words.next()).flatten());
            match flag {
                "--skip" => parsed.skipped.extend(value),
                "--test-threads" => parsed.threads = value,
                _ if flag.starts_with('-') => parsed.flags.push(flag.into()),
                _ => parsed.filters.push(word),
            }
        }
        parsed
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|given| given == flag)
    }

    fn wants(&self, name: &str) -> bool {
        let matches = |text: &String| if self.has("--exact") { name == text } else { name.contains(text) };
        let is_named = self.filters.is_empty() || self.filters.iter().any(matches);
        is_named && !self.skipped.iter().any(matches) && !self.has("--ignored") && !self.has("--bench")
    }

    fn threads(&self) -> usize {
        let asked = self.threads.clone().or_else(|| std::env::var("RUST_TEST_THREADS").ok());
        let threads =
            asked.and_then(|text| text.parse().ok()).or_else(|| std::thread::available_parallelism().ok());
        threads.map_or(1, NonZero::get)
    }
}

/// Runs the checks of these protocols, as the `main` function of a test target with `harness = false`.
pub fn run(protocols: impl IntoIterator<Item = Checks>) -> ExitCode {
    let protocols: Vec<_> = protocols.into_iter().collect();
    let all: Vec<_> = protocols.iter().flat_map(Checks::list).collect();
    if let Some((_, protocol, test)) =
        std::env::var(CHECK_VARIABLE).ok().and_then(|index| all.get(index.parse::<usize>().ok()?))
    {
        match test {
            Test::Check(check) => print_verdict(check.run(*protocol).0, || None),
            Test::Schedules(schedules) => {
                let names = protocols.iter().map(|checks| checks.protocol.descriptor().name).collect();
                let verdict = schedules.run(*protocol, &Folders::of_this_test(names), print_hang);
                print_verdict(verdict, || schedules.note_on_gaps(*protocol));
            }
        }
        return ExitCode::SUCCESS;
    }
    let arguments = Arguments::parse(std::env::args().skip(1));
    let names = all.iter().map(|(name, ..)| name.as_str()).enumerate();
    let wanted: Vec<_> = names.filter(|(_, name)| arguments.wants(name)).collect();
    if arguments.has("--list") {
        wanted.iter().for_each(|(_, name)| print(&format!("{name}: test")));
        return ExitCode::SUCCESS;
    }
    print(&format!("\nrunning {} tests", wanted.len()));
    let (text, code) = report(&run_all(&wanted, &arguments), all.len() - wanted.len());
    print(&text);
    code.into()
}

/// Tells the parent that this process ends within a schedule. A crash ends only its own check.
fn print_hang(hang: &Hang, why: &str) {
    print(&format!("{VERDICT_MARKER}{} {why}\0", if hang.has_crashed { "failed" } else { "hung" }));
}

/// Passes the verdict of this process's check to its parent, and the note on a pass.
fn print_verdict(verdict: Verdict, note: impl FnOnce() -> Option<String>) {
    match verdict {
        Verdict::Passed => print(&format!("{VERDICT_MARKER}passed {}\0", note().unwrap_or_default())),
        Verdict::Skipped(why) => print(&format!("{VERDICT_MARKER}skipped {why}\0")),
        Verdict::Failed(why) => print(&format!("{VERDICT_MARKER}failed {why}\0")),
    }
}

/// Runs the checks with these indices and names, and prints a line for each.
fn run_all<'a>(wanted: &[(usize, &'a str)], arguments: &Arguments) -> Vec<(&'a str, Verdict)> {
    let left = Mutex::new(wanted.iter());
    let verdicts = Mutex::new(Vec::new());
    let has_hung = AtomicBool::new(false);
    let work = || {
        for &(index, name) in std::iter::from_fn(|| locked(&left).next()) {
            let Ended { verdict, note, printed } = run_in_child(index, &has_hung);
            if arguments.has("--nocapture") || arguments.has("--no-capture") {
                print(printed.trim_end());
            }
            print(&match &verdict {
                Verdict::Passed if note.is_empty() => format!("test {name} ... ok"),
                Verdict::Passed => format!("test {name} ... ok\n  {note}"),
                Verdict::Skipped(why) => format!("test {name} ... ignored, not tried: {why}"),
                Verdict::Failed(_) => format!("test {name} ... FAILED"),
            });
            locked(&verdicts).push((name, verdict));
        }
    };
    std::thread::scope(|scope| {
        (0..arguments.threads().min(wanted.len())).for_each(|_| drop(scope.spawn(work)))
    });
    std::mem::take(&mut *locked(&verdicts))
}

/// The results of a check's process.
struct Ended {
    verdict: Verdict,
    /// A note on what a pass leaves open, which may be empty.
    note: String,
    /// The output of the library.
    printed: String,
}

/// Runs a check in a process of its own. Once a schedule has set `has_hung`, no other check goes on,
/// because it might never end.
fn run_in_child(index: usize, has_hung: &AtomicBool) -> Ended {
    let run = || -> std::io::Result<_> {
        let mut file = tempfile::tempfile()?;
        let mut child = Command::new(std::env::current_exe()?);
        child.env(CHECK_VARIABLE, index.to_string()).stdout(file.try_clone()?).stderr(file.try_clone()?);
        let mut child = child.spawn()?;
        let status = loop {
            if has_hung.load(Relaxed) {
                child.kill().ok();
            }
            match child.try_wait()? {
                Some(status) => break status,
                None => std::thread::sleep(POLL_INTERVAL),
            }
        };
        let mut output = Vec::new();
        file.rewind()?;
        file.read_to_end(&mut output)?;
        Ok((status, output))
    };
    let (status, output) = match run() {
        Ok((status, output)) => (status, String::from_utf8_lossy(&output).into_owned()),
        Err(error) => {
            let verdict = Verdict::Failed(format!("its process can't be started: {error}"));
            return Ended { verdict, note: String::new(), printed: String::new() };
        }
    };
    let (printed, answer) = output.rsplit_once(VERDICT_MARKER).unwrap_or((&output, ""));
    let failed = |why: &str| {
        let lines: Vec<_> = printed.lines().collect();
        let last: String =
            lines[lines.len().saturating_sub(LAST_LINES)..].iter().flat_map(|line| ["\n  ", line]).collect();
        Verdict::Failed(if last.is_empty() {
            why.into()
        } else {
            format!("{why}\nThe last lines that it printed:{last}")
        })
    };
    let mut note = String::new();
    let verdict = match answer.split('\0').next().unwrap_or_default().split_once(' ') {
        Some(("passed", open)) => {
            note = open.into();
            Verdict::Passed
        }
        Some(("skipped", why)) => Verdict::Skipped(why.into()),
        Some((word, why)) => {
            has_hung.fetch_or(word == "hung", Relaxed);
            failed(why)
        }
        None if has_hung.load(Relaxed) => Verdict::Skipped("a replica hangs under a schedule".into()),
        None => failed(&format!("its process ended without a verdict ({status})")),
    };
    Ended { verdict, note, printed: printed.into() }
}

/// Returns the text of the failures and the totals, and the exit code.
fn report(verdicts: &[(&str, Verdict)], filtered: usize) -> (String, u8) {
    let mut text = String::new();
    let mut passed = 0;
    let mut failed = 0;
    let mut ignored = 0;
    for (name, verdict) in verdicts {
        match verdict {
            Verdict::Passed => passed += 1,
            Verdict::Skipped(_) => ignored += 1,
            Verdict::Failed(why) => {
                failed += 1;
                let flag = if cfg!(debug_assertions) { "" } else { "--release " };
                text += &format!("\n---- {name} stdout ----\n{why}\nTo repeat it: cargo test {flag}{name}\n");
            }
        }
    }
    let (word, code) = if failed == 0 { ("ok", 0) } else { ("FAILED", EXIT_FAILED) };
    text += &format!(
        "\ntest result: {word}. {passed} passed; {failed} failed; {ignored} ignored; 0 measured; {filtered} filtered out\n"
    );
    (text, code)
}

/// Prints a line, and tolerates a closed pipe.
fn print(line: &str) {
    writeln!(std::io::stdout(), "{line}").ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untried_check_is_ignored_and_a_failure_says_how_to_repeat_it() {
        let verdicts = [
            ("toy::first", Verdict::Passed),
            ("toy::second", Verdict::Skipped("it has no reads".into())),
            ("toy::third", Verdict::Failed("command 7 is gone".into())),
        ];
        let (text, code) = report(&verdicts, 4);
        assert_eq!(
            text.replace("--release ", "").lines().filter(|line| !line.is_empty()).collect::<Vec<_>>(),
            [
                "---- toy::third stdout ----",
                "command 7 is gone",
                "To repeat it: cargo test toy::third",
                "test result: FAILED. 1 passed; 1 failed; 1 ignored; 0 measured; 4 filtered out",
            ]
        );
        assert_eq!(code, EXIT_FAILED);
        assert_eq!(report(&verdicts[..2], 0).1, 0);
    }
}
