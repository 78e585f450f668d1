//! The text format of a case, with one sentence per line, for people to read and edit. `docs/reference/schedules.md`
//! specifies it.
//!
//! The parser recognises a sentence by its text with the numbers removed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consensus_bench_common::behaviour;
use consensus_bench_common::escape::quoted;
use protocol_core::{Behaviour, Fault, ReplicaId, View};

use super::case::Case;
use super::event::{DiskCondition, ScheduleEvent, TimedEvent};
use super::operator::OperatorTask;
use super::schedule::{
    ANY_REPLICA_SENTENCE, Conditions, DURABILITY_TEST_SENTENCE, Ending, RESTART_SENTENCE, Schedule, Variation,
};
use super::situation::{LEADER_SENTENCE, MAX_SITUATIONS, NO_LEADER_SENTENCE, Situation};
use super::strike::{Strike, StrikeFault, Trigger};

/// The latest format. Format 2 adds situations, format 3 the restart of all replicas, and format 4 the behaviour
/// `forge`. A file is written in the first
/// format that can express it.
const LATEST_FORMAT: u64 = 4;
const VARIED_SENTENCE: &str = "clients are beside the replicas";
const MAX_REPLICAS: f64 = 1_000.0;
/// A day, as for `--horizon`.
const MAX_TIME_MS: f64 = 86_400_000.0;
/// The shortest link delay. A schedule with strikes inspects the cluster once per link delay.
const MIN_DELAY_MS: f64 = 0.1;
const MAX_FILE_SKEW_PPM: f64 = 500_000.0;
const DOCS_HINT: &str = "docs/reference/schedules.md lists the sentences";

impl Case {
    /// Returns the text of the case's file.
    pub fn to_text(&self) -> String {
        let Schedule { seed, replicas, fsync_us, horizon_us, .. } = self.schedule;
        let Conditions { delay_us, jitter_us, loss, duplication, fifo } = self.schedule.conditions;
        let ms = |us: u64| format!("{:.3} ms", us as f64 / 1e3);
        let forges = |timed: &TimedEvent| {
            matches!(timed.event, ScheduleEvent::Fault(Fault::Corrupt(_, Behaviour::Forge)))
        };
        let format = if self.schedule.events.iter().any(forges) {
            LATEST_FORMAT
        } else if self.schedule.restarts_all() {
            3
        } else {
            1 + u64::from(!self.situations.is_empty())
        };
        let mut lines = vec![format!("format {format}"), format!("protocol {}", self.protocol)];
        lines.extend(self.settings.iter().map(|(name, value)| format!("setting {name}={value}")));
        lines.extend([
            format!("seed {seed}"),
            format!("replicas {replicas}"),
            format!("links take {} and up to {} more", ms(delay_us), ms(jitter_us)),
            format!("links lose {} % and repeat {} %", 100.0 * loss, 100.0 * duplication),
            (if fifo { "links keep their order" } else { "links reorder" }).into(),
            format!("flushes take {}", ms(fsync_us)),
        ]);
        let skews = self.schedule.clock_skew_ppm.iter().enumerate().filter(|(_, ppm)| **ppm != 0);
        lines.extend(skews.map(|(replica, ppm)| format!("the clock of {replica} is off by {ppm} ppm")));
        if let Some(variation) = &self.schedule.variation {
            lines.push(VARIED_SENTENCE.into());
            lines.extend(variation.sentences().map(String::from));
        }
        lines.push(String::new());
        lines.extend(self.schedule.strikes.iter().map(|strike| format!("strike {strike}")));
        let commands = self.schedule.commands_us.iter().enumerate();
        let commands = commands.map(|(id, &at_us)| (at_us, format!("command # {id}")));
        let events = self.schedule.events.iter().map(|timed| (timed.at_us, format!("{:#}", timed.event)));
        let mut timed: Vec<_> =
            commands.chain(events).chain([(horizon_us, "all faults end".into())]).collect();
        timed.sort_by_key(|(at_us, _)| *at_us);
        lines.extend(timed.into_iter().map(|(at_us, what)| format!("{:>13}  {what}", ms(at_us))));
        lines.extend(
            (!self.situations.is_empty())
                .then(|| "\n# Before each moment with faults, up to the violation:".into()),
        );
        lines.extend(self.situations.iter().map(Situation::line));
        lines.join("\n") + "\n"
    }

    /// Parses a schedule file. An error gives the line number.
    pub fn parse(text: &str) -> Result<Case, String> {
        let mut parser = Parser::new();
        for (number, line) in (1..).zip(text.lines()) {
            let words =
                line.split('#').next().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
            if !words.is_empty() {
                parser
                    .parse_line(&words)
                    .map_err(|why| format!("line {number} ({}): {why}", quoted(line.trim())))?;
            }
        }
        parser.finish()
    }
}

/// Returns the text with each number replaced by `#`, and the numbers.
pub(super) fn extract_numbers(text: &str) -> (String, Vec<f64>) {
    let mut shape = String::new();
    let mut numbers = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
        let length = rest[start..].find(|letter: char| !letter.is_ascii_digit() && letter != '.');
        let end = length.map_or(rest.len(), |length| start + length);
        let start = start - usize::from(rest[..start].ends_with('-'));
        shape.extend([&rest[..start], "#"]);
        numbers.push(rest[start..end].parse().unwrap_or(f64::NAN));
        rest = &rest[end..];
    }
    (shape + rest, numbers)
}

struct Parser {
    case: Case,
    /// The sentences read so far that may appear only once.
    seen_sentences: BTreeSet<String>,
}

impl Parser {
    const REQUIRED_SENTENCES: [&str; 4] = ["format #", "protocol", "replicas #", "# ms all faults end"];

    fn new() -> Parser {
        let schedule = Schedule {
            seed: 0,
            replicas: 0,
            conditions: Conditions { delay_us: 1_000, jitter_us: 0, loss: 0.0, duplication: 0.0, fifo: true },
            fsync_us: 1_000,
            clock_skew_ppm: Vec::new(),
            commands_us: Vec::new(),
            events: Vec::new(),
            horizon_us: 0,
            strikes: Vec::new(),
            variation: None,
        };
        Parser {
            case: Case {
                protocol: String::new(),
                settings: BTreeMap::new(),
                schedule,
                situations: Vec::new(),
            },
            seen_sentences: BTreeSet::new(),
        }
    }

    fn mark_seen(&mut self, what: &str) -> Result<(), String> {
        if !self.seen_sentences.insert(what.into()) {
            return Err("this line repeats an earlier statement: remove one of them".into());
        }
        Ok(())
    }

    fn parse_line(&mut self, line: &str) -> Result<(), String> {
        if self.seen_sentences.is_empty() && !line.starts_with("format ") {
            return Err(format!(
                "a schedule begins with `format {LATEST_FORMAT}`; `explore` writes one for each finding"
            ));
        }
        match line.split_once(' ').unwrap_or((line, "")) {
            ("protocol", name) => {
                self.case.protocol = name.into();
                self.mark_seen("protocol")
            }
            ("setting", setting) => {
                let value = setting
                    .split_once('=')
                    .and_then(|(name, value)| Some((name.trim(), value.trim().parse().ok()?)));
                let (name, value) = value.ok_or("write a setting as in `setting heartbeat_ms=30`")?;
                self.case.settings.insert(name.into(), value);
                self.mark_seen(&format!("setting {name}"))
            }
            ("seed", seed) => {
                self.case.schedule.seed =
                    seed.parse().map_err(|_| "the seed must be a whole number, 0 or more")?;
                self.mark_seen("seed")
            }
            ("strike", strike) => {
                let strike = parse_strike(strike)?;
                self.case.schedule.strikes.push(strike);
                self.variation_mut();
                Ok(())
            }
            _ => self.parse_sentence(line),
        }
    }

    fn variation_mut(&mut self) -> &mut Variation {
        self.case.schedule.variation.get_or_insert_default()
    }

    fn parse_sentence(&mut self, line: &str) -> Result<(), String> {
        if let Some((ending, _)) = Ending::SENTENCES.into_iter().find(|(_, sentence)| *sentence == line) {
            self.variation_mut().ending = ending;
            return self.mark_seen("ending");
        }
        let (shape, numbers) = extract_numbers(line);
        let schedule = &mut self.case.schedule;
        match (shape.as_str(), &numbers[..]) {
            ("format #", &[version]) if check_integer(version, 1.0, LATEST_FORMAT as f64).is_ok() => {}
            ("format #", _) => {
                return Err(format!("this program reads the formats 1 to {LATEST_FORMAT}: update it"));
            }
            ("replicas #", &[count]) => {
                schedule.replicas = check_integer(count, 1.0, MAX_REPLICAS)? as usize;
                schedule.clock_skew_ppm = vec![0; schedule.replicas];
            }
            ("links take # ms and up to # ms more", &[delay, jitter]) => {
                schedule.conditions.delay_us = ms_to_us(check_range(delay, MIN_DELAY_MS, MAX_TIME_MS)?)?;
                schedule.conditions.jitter_us = ms_to_us(jitter)?;
            }
            ("links lose # % and repeat # %", &[loss, repeats]) => {
                schedule.conditions.loss = percent_to_share(loss)?;
                schedule.conditions.duplication = percent_to_share(repeats)?;
            }
            ("links keep their order" | "links reorder", _) => {
                schedule.conditions.fifo = shape != "links reorder";
                return self.mark_seen("order");
            }
            ("flushes take # ms", &[time]) => schedule.fsync_us = ms_to_us(time)?,
            ("the clock of # is off by # ppm", &[id, ppm]) => {
                let id = check_replica_id(id, schedule.replicas)?;
                schedule.clock_skew_ppm[id.index()] =
                    check_integer(ppm, -MAX_FILE_SKEW_PPM, MAX_FILE_SKEW_PPM)? as i64;
                return self.mark_seen(&format!("clock {id}"));
            }
            (VARIED_SENTENCE, _) => drop(self.variation_mut()),
            (DURABILITY_TEST_SENTENCE, _) => self.variation_mut().tests_durability = true,
            (RESTART_SENTENCE, _) => self.variation_mut().restarts_all = true,
            (ANY_REPLICA_SENTENCE, _) => self.variation_mut().is_wide = true,
            (LEADER_SENTENCE | NO_LEADER_SENTENCE, [leader @ .., acknowledged]) => {
                let count = |number| check_integer(number, 0.0, u64::MAX as f64).map(|number| number as u64);
                let leader = match *leader {
                    [id, term] => Some((check_replica_id(id, schedule.replicas)?, View(count(term)?))),
                    _ => None,
                };
                self.case.situations.push(Situation { leader, acknowledged: count(*acknowledged)? });
                return match self.case.situations.len() {
                    ..=MAX_SITUATIONS => Ok(()),
                    _ => Err(format!(
                        "a schedule has at most {MAX_SITUATIONS} situations: remove the later ones"
                    )),
                };
            }
            ("# ms all faults end", &[at]) => schedule.horizon_us = ms_to_us(at)?,
            ("# ms command", &[at]) => {
                schedule.commands_us.push(ms_to_us(at)?);
                return Ok(());
            }
            (timed, [at, numbers @ ..]) if timed.starts_with("# ms ") => {
                let event = parse_event(&timed["# ms ".len()..], numbers, schedule.replicas)?;
                schedule.events.push(TimedEvent { at_us: ms_to_us(*at)?, event });
                return Ok(());
            }
            _ => return Err(format!("unknown sentence; {DOCS_HINT}")),
        }
        self.mark_seen(&shape)
    }

    fn finish(mut self) -> Result<Case, String> {
        if let Some(missing) =
            Parser::REQUIRED_SENTENCES.iter().find(|needed| !self.seen_sentences.contains(**needed))
        {
            return Err(format!("it lacks the line `{}`; {DOCS_HINT}", missing.replace('#', "N")));
        }
        let schedule = &mut self.case.schedule;
        schedule.commands_us.sort_unstable();
        schedule.events.sort_by_key(|timed| timed.at_us);
        let last_us =
            schedule.events.last().map(|timed| timed.at_us).max(schedule.commands_us.last().copied());
        match last_us.filter(|&last_us| last_us > schedule.horizon_us) {
            Some(last_us) => Err(format!(
                "its step at {} ms comes after `all faults end`: move one of them",
                last_us as f64 / 1e3
            )),
            None => Ok(self.case),
        }
    }
}

fn parse_event(shape: &str, numbers: &[f64], replicas: usize) -> Result<ScheduleEvent, String> {
    let id = |number| check_replica_id(number, replicas);
    let link = |from, to| match (id(from)?, id(to)?) {
        (from, to) if from == to => Err("a link must connect two different replicas".to_string()),
        link => Ok(link),
    };
    let task = OperatorTask::ALL.into_iter().find(|task| shape == format!("{task} #"));
    Ok(match (shape, numbers, task) {
        (_, &[one], Some(task)) => ScheduleEvent::Task(task, id(one)?),
        ("crash #", &[one], _) => ScheduleEvent::Fault(Fault::Crash(id(one)?)),
        ("restart #", &[one], _) => ScheduleEvent::Fault(Fault::Restart(id(one)?)),
        ("pause #", &[one], _) => ScheduleEvent::Fault(Fault::Pause(id(one)?)),
        ("resume #", &[one], _) => ScheduleEvent::Fault(Fault::Resume(id(one)?)),
        ("heal all links and disks", ..) => ScheduleEvent::Fault(Fault::Heal),
        ("cut # to #", &[from, to], _) => {
            link(from, to).map(|(from, to)| ScheduleEvent::Fault(Fault::Cut { from, to }))?
        }
        ("degrade # to #: # ms later, # % lost", &[from, to, later, loss], _) => {
            let (from, to) = link(from, to)?;
            let extra_delay = Duration::from_micros(ms_to_us(later)?);
            ScheduleEvent::Fault(Fault::Degrade { from, to, extra_delay, loss: percent_to_share(loss)? })
        }
        ("the disk of # stalls", &[one], _) => ScheduleEvent::Disk(id(one)?, DiskCondition::Stalled),
        ("the disk of # recovers", &[one], _) => ScheduleEvent::Disk(id(one)?, DiskCondition::Healthy),
        ("the next flush of # fails", &[one], _) => ScheduleEvent::Disk(id(one)?, DiskCondition::FailingOnce),
        ("all flushes of # fail", &[one], _) => ScheduleEvent::Disk(id(one)?, DiskCondition::Failing),
        ("flushes of # take # ms more", &[one, more], _) => {
            ScheduleEvent::Disk(id(one)?, DiskCondition::Slow(Duration::from_micros(ms_to_us(more)?)))
        }
        (make, &[one], _) if make.starts_with("make # ") => {
            let behaviour = behaviour::named(&make["make # ".len()..]).map_err(|error| error.to_string())?;
            ScheduleEvent::Fault(Fault::Corrupt(id(one)?, behaviour))
        }
        _ => return Err(format!("unknown step; {DOCS_HINT}")),
    })
}

/// Parses a strike by searching for the strike that is displayed as `words`.
fn parse_strike(words: &str) -> Result<Strike, String> {
    let (shape, numbers) = extract_numbers(words);
    let simple = [
        StrikeFault::Isolate,
        StrikeFault::Crash,
        StrikeFault::Reboot,
        StrikeFault::RebootAll,
        StrikeFault::Pause,
    ];
    let places = match numbers.get(1).filter(|_| shape.contains("r + #") || shape.contains("the last #")) {
        Some(&places) => check_integer(places, 0.0, MAX_REPLICAS)? as u32,
        None => 0,
    };
    let wait_us = ms_to_us(numbers.first().copied().unwrap_or_default())?;
    let lasts_us =
        numbers.last().filter(|_| shape.ends_with(" for # ms")).map(|&time| ms_to_us(time)).transpose()?;
    let faults = simple
        .into_iter()
        .chain([StrikeFault::IsolateWith(places), StrikeFault::IsolateWithLast(places)])
        .chain(OperatorTask::ALL.map(|task| StrikeFault::Task(task, places)));
    let mut all =
        faults.flat_map(|fault| Trigger::ALL.map(|trigger| Strike { wait_us, trigger, fault, lasts_us }));
    all.find(|strike| extract_numbers(&strike.to_string()).0 == shape)
        .ok_or(format!("unknown strike; {DOCS_HINT}"))
}

fn check_range(number: f64, least: f64, most: f64) -> Result<f64, String> {
    (least..=most)
        .contains(&number)
        .then_some(number)
        .ok_or_else(|| format!("write a number from {least} to {most}"))
}

fn check_integer(number: f64, least: f64, most: f64) -> Result<f64, String> {
    let whole = check_range(number, least, most).ok().filter(|number| number.fract() == 0.0);
    whole.ok_or_else(|| format!("write a whole number from {least} to {most}"))
}

fn ms_to_us(ms: f64) -> Result<u64, String> {
    Ok((1e3 * check_range(ms, 0.0, MAX_TIME_MS)?).round() as u64)
}

fn percent_to_share(percent: f64) -> Result<f64, String> {
    Ok(check_range(percent, 0.0, 100.0)? / 100.0)
}

fn check_replica_id(number: f64, replicas: usize) -> Result<ReplicaId, String> {
    if replicas == 0 {
        return Err("write `replicas N` above the first line that names a replica".into());
    }
    let last = replicas - 1;
    let id = check_integer(number, 0.0, last as f64)
        .map_err(|_| format!("there is no replica {number}, only 0 to {last}"))?;
    Ok(ReplicaId(id as u32))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ScheduleParameters;

    const SHORT: &str = "format 1\nprotocol p\nreplicas 3\n5 ms crash 2\n1 ms command\n9 ms all faults end\n";

    fn drawn(seed: u64) -> Case {
        let plan = ScheduleParameters {
            seed,
            replicas: 7,
            liars: 2,
            behaviours: &Behaviour::LIES,
            ..ScheduleParameters::default()
        };
        let mut schedule = Schedule::draw(&plan);
        schedule
            .events
            .extend(OperatorTask::ALL.map(|task| ScheduleEvent::Task(task, ReplicaId(2)).at(5_000_000)));
        let lasting = [
            StrikeFault::Isolate,
            StrikeFault::IsolateWith(3),
            StrikeFault::IsolateWithLast(2),
            StrikeFault::Crash,
            StrikeFault::Pause,
        ];
        let at_once =
            [StrikeFault::Reboot, StrikeFault::RebootAll, StrikeFault::Task(OperatorTask::Remove, 4)];
        let trigger = Trigger::ALL[seed as usize % 5];
        let lasts_us = seed.checked_sub(10);
        schedule.strikes.extend(lasting.map(|fault| Strike { wait_us: seed, trigger, fault, lasts_us }));
        schedule.strikes.extend(at_once.map(|fault| Strike { wait_us: 0, trigger, fault, lasts_us: None }));
        let ending = [Ending::Recovery, Ending::BareMajority, Ending::LongRun][seed as usize % 3];
        let tests_durability = seed.is_multiple_of(2);
        let is_wide = seed > 20;
        let settings = BTreeMap::new();
        let restarts_all = seed.is_multiple_of(5);
        schedule.variation = Some(Variation { settings, tests_durability, is_wide, restarts_all, ending });
        let leaders = [None, Some((ReplicaId(2), View(seed)))];
        let situations =
            leaders.map(|leader| Situation { leader, acknowledged: seed })[..seed as usize % 3].into();
        Case {
            protocol: "raft-rs".into(),
            settings: [("max_size_bytes".into(), 0.25)].into(),
            schedule,
            situations,
        }
    }

    #[test]
    fn every_schedule_is_read_as_it_was_written() {
        // Converting a share to a percentage and back may change its last bit.
        let rounded = |case: &Case| format!("{case:.12?}");
        for case in (0..40).chain([u64::MAX / 1_000_000_000]).map(drawn) {
            assert_eq!(rounded(&Case::parse(&case.to_text()).unwrap()), rounded(&case));
        }
    }

    #[test]
    fn parser_accepts_irregular_whitespace_and_comments() {
        let case = Case::parse(SHORT).unwrap();
        assert_eq!((&*case.describe_size(), case.schedule.horizon_us), ("1 fault and 1 command", 9_000));
        let untidy = SHORT.replace(' ', " \t\u{a0}").replace('\n', "  # why\r\n\r\n");
        assert_eq!(Case::parse(&untidy).unwrap(), case);
    }

    #[test]
    fn a_setting_may_have_the_name_of_a_statement() {
        let names = ["seed", "protocol", "order", "ending"];
        let settings = String::from_iter(names.map(|name| format!("setting {name}=1\n")));
        let (_, ending) = Ending::SENTENCES[0];
        let text = format!("{SHORT}\nseed 1\nlinks reorder\n{ending}\n{settings}");
        assert_eq!(Case::parse(&text).unwrap().settings.len(), names.len());
        assert!(
            Case::parse(&(text + "setting seed=2")).unwrap_err().contains("repeats an earlier statement")
        );
    }

    #[test]
    fn settings_are_not_compared_in_pairs() {
        const SETTINGS: usize = 200_000;
        let settings: String = (0..SETTINGS).map(|number| format!("setting s{number:06}=1\n")).collect();
        assert_eq!(Case::parse(&format!("{SHORT}\n{settings}")).unwrap().settings.len(), SETTINGS);
    }

    #[test]
    fn parse_errors_give_the_cause_and_the_line() {
        for (right, wrong, said) in [
            ("crash 2", "crash 3", "line 4 (\"5 ms crash 3\"): there is no replica 3, only 0 to 2"),
            ("crash 2", "crash 1.5", "there is no replica 1.5"),
            ("crash 2", "crush 2", "unknown step"),
            ("crash 2", "cut 1 to 1", "two different replicas"),
            ("crash 2", "make 1 evil", "there is no behaviour `evil`"),
            ("5 ms", "-5 ms", "write a number from 0"),
            ("5 ms", "5 s", "unknown sentence"),
            ("5 ms", "50 ms", "its step at 50 ms comes after `all faults end`"),
            ("format 1", "format 5", "this program reads the formats 1 to 4"),
            ("format 1", "{}", "a schedule begins with `format 4`"),
            (
                "replicas 3",
                "replicas 3\nreplicas 5",
                "line 4 (\"replicas 5\"): this line repeats an earlier statement",
            ),
            ("replicas 3", "replicas 3\nstrike after 1 ms, when in doubt", "unknown strike"),
            ("replicas 3", "", "write `replicas N` above"),
            ("protocol p", "", "it lacks the line `protocol`"),
        ] {
            let error = Case::parse(&SHORT.replace(right, wrong)).unwrap_err();
            assert!(error.contains(said), "{wrong}: {error}");
        }
    }
}
