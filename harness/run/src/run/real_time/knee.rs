//! The highest rate that holds a target. A coarse search finds its order of magnitude; from there several searches take
//! turns, a probe each, and their median is the result. A probe that fails is tried again before it counts. Far from
//! the knee the searches share their probes; near it each has its own.

use consensus_bench_data::results::KneeLimit;
use consensus_bench_data::scenario::{KneeSearch, Measure, Scenario};

/// Searches whose median is the result.
pub(crate) const SEARCHES: usize = 3;
/// Confirming probes that may fail before a search gives up.
const MOST_CONFIRMATIONS: usize = 12;
/// The coarse search goes down by this factor while nothing holds.
const COARSE_STEP_DOWN: f64 = 4.0;
/// A rate this many times beyond all probes with the other verdict needs no probe of its own.
const CLEARLY: f64 = 1.25;
/// Random arrivals come in bursts, which a limit lets through only if the rate is this many times below it.
const BELOW_A_LIMIT: f64 = 1.1;

/// Keeps a search, and the phases before it, below what a cluster may be asked: what is refused here says nothing about the
/// cluster, and is answered sooner than anything.
pub(crate) fn keep_below(scenario: &mut Scenario, most_per_s: f64) {
    if let Measure::Throughput(search) = &mut scenario.measure {
        search.highest_per_s = search.highest_per_s.min(most_per_s / BELOW_A_LIMIT);
        search.start_per_s = search.start_per_s.min(search.highest_per_s);
        for phase in &mut scenario.phases {
            phase.rate_per_s = phase.rate_per_s.min(search.highest_per_s);
        }
    }
}

/// What a probe of one rate showed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The target held.
    Held,
    /// It did not.
    Broke,
    /// The generator could not send at this rate, so it says nothing about the system.
    NotSent,
}

/// A bracket around the knee.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Bracket {
    /// The highest rate that held and was confirmed.
    pub(crate) held: Option<f64>,
    /// The lowest rate above it that broke.
    pub(crate) broke: Option<f64>,
    /// What ended the search.
    pub(crate) limit: KneeLimit,
}

/// A rate to try.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Probe {
    pub(crate) rate_per_s: f64,
    /// Whether it is the longer probe that confirms a result.
    pub(crate) confirming: bool,
}

/// All searches of one row.
pub(crate) struct Searches {
    limits: KneeSearch,
    coarse: Search,
    /// Empty until the coarse search has ended with a rate that held.
    fine: Vec<Search>,
    /// The search whose probe is next.
    turn: usize,
    /// All probes that ran.
    seen: Vec<(f64, Verdict)>,
}

impl Searches {
    pub(crate) fn new(limits: KneeSearch) -> Searches {
        Searches {
            limits,
            coarse: Search::at(limits.start_per_s),
            fine: Vec::new(),
            turn: 0,
            seen: Vec::new(),
        }
    }

    /// The probe to run next; none when all searches have ended.
    pub(crate) fn next(&self) -> Option<Probe> {
        self.coarse.next.or_else(|| self.fine.get(self.turn)?.next)
    }

    /// Takes in what the [next](Searches::next) probe showed.
    pub(crate) fn note(&mut self, verdict: Verdict) {
        self.seen.extend(self.next().map(|probe| (probe.rate_per_s, verdict)));
        self.advance(verdict);
        while let Some(verdict) = self.next().and_then(|probe| self.known(probe)) {
            self.advance(verdict);
        }
    }

    /// What earlier probes say of this one, if they leave no doubt.
    fn known(&self, Probe { rate_per_s, confirming }: Probe) -> Option<Verdict> {
        let (held, failed): (Vec<_>, Vec<_>) =
            self.seen.iter().copied().partition(|(_, verdict)| *verdict == Verdict::Held);
        let failed_below = Vec::from_iter(failed.iter().filter(|(rate, _)| *rate <= rate_per_s));
        if confirming {
            None
        } else if failed_below.len() >= 2 && held.iter().all(|(rate, _)| CLEARLY * rate <= rate_per_s) {
            failed_below.last().map(|(_, verdict)| *verdict)
        } else {
            let is_clear = failed.iter().all(|(rate, _)| CLEARLY * rate_per_s <= *rate);
            (is_clear && held.iter().any(|(rate, _)| *rate >= rate_per_s)).then_some(Verdict::Held)
        }
    }

    fn advance(&mut self, verdict: Verdict) {
        if self.coarse.next.is_none() {
            self.fine[self.turn].note(verdict, &self.limits);
            let turns = (1..=SEARCHES).map(|later| (self.turn + later) % SEARCHES);
            self.turn = turns.into_iter().find(|&turn| self.fine[turn].next.is_some()).unwrap_or(0);
            return;
        }
        self.coarse.note_coarsely(verdict, &self.limits);
        if let (None, Some(held)) = (self.coarse.next, self.coarse.held) {
            // Each starts at a rate of its own, so that they do not agree merely because they try the same rates.
            let start = |index: usize| held * (-(index as f64) / SEARCHES as f64).exp2();
            self.fine = (0..SEARCHES).map(|index| Search::at(start(index).max(1.0))).collect();
        }
    }

    /// The brackets of all searches, by the rate that held. A search that was stopped claims nothing.
    pub(crate) fn brackets(&self) -> Vec<Bracket> {
        let searches = if self.fine.is_empty() { std::slice::from_ref(&self.coarse) } else { &self.fine };
        let ended = searches.iter().filter(|search| search.next.is_none());
        let mut brackets = Vec::from_iter(ended.map(|search| search.bracket(&self.limits)));
        brackets.sort_by(|a, b| a.held.unwrap_or(0.0).total_cmp(&b.held.unwrap_or(0.0)));
        brackets
    }

    /// The bracket of the median search.
    pub(crate) fn median(&self) -> Bracket {
        let brackets = self.brackets();
        let nothing = Bracket { held: None, broke: None, limit: KneeLimit::Target };
        brackets.get(brackets.len().saturating_sub(1) / 2).copied().unwrap_or(nothing)
    }
}

/// One search: doubles until a rate breaks (or halves until one holds), bisects the bracket in ratios, and then confirms
/// its lower end by longer probes, going down while they fail.
struct Search {
    next: Option<Probe>,
    held: Option<f64>,
    broke: Option<f64>,
    not_sent: Option<f64>,
    /// Whether the next probe has failed once.
    is_retry: bool,
    failed_confirmations: usize,
}

impl Search {
    fn at(rate_per_s: f64) -> Search {
        let next = Some(Probe { rate_per_s, confirming: false });
        Search { next, held: None, broke: None, not_sent: None, is_retry: false, failed_confirmations: 0 }
    }

    /// Ends at the first bracket, however wide, and tries nothing twice: the other searches do not rely on its upper end.
    fn note_coarsely(&mut self, verdict: Verdict, limits: &KneeSearch) {
        let Some(Probe { rate_per_s, .. }) = self.next else { return };
        self.enter(rate_per_s, verdict);
        let rate = match (self.held, self.ceiling()) {
            (None, _) if rate_per_s > 1.0 => Some((rate_per_s / COARSE_STEP_DOWN).max(1.0)),
            (Some(held), None) if held < limits.highest_per_s => Some((held * 2.0).min(limits.highest_per_s)),
            _ => None,
        };
        self.next = rate.map(|rate_per_s| Probe { rate_per_s, confirming: false });
    }

    fn note(&mut self, verdict: Verdict, limits: &KneeSearch) {
        let Some(Probe { rate_per_s, confirming }) = self.next else { return };
        self.is_retry = verdict != Verdict::Held && !self.is_retry;
        if self.is_retry {
            return;
        }
        self.enter(rate_per_s, verdict);
        let probe = |rate_per_s: f64| Some(Probe { rate_per_s, confirming: false });
        let confirm = |rate_per_s: f64| Probe { rate_per_s, confirming: true };
        self.next = match (self.held, self.ceiling()) {
            _ if confirming && verdict == Verdict::Held => None,
            _ if confirming => {
                self.failed_confirmations += 1;
                let lower = rate_per_s / (1.0 + limits.precision);
                self.held = (lower >= 1.0 && self.failed_confirmations < MOST_CONFIRMATIONS).then_some(lower);
                self.held.map(confirm)
            }
            (None, _) if rate_per_s <= 1.0 => None,
            (None, _) => probe((rate_per_s / 2.0).max(1.0)),
            (Some(held), None) if held < limits.highest_per_s => {
                probe((held * 2.0).min(limits.highest_per_s))
            }
            (Some(held), Some(ceiling)) if ceiling / held > 1.0 + limits.precision => {
                probe((held * ceiling).sqrt())
            }
            (Some(held), _) => Some(confirm(held)),
        };
    }

    fn enter(&mut self, rate: f64, verdict: Verdict) {
        let place = match verdict {
            Verdict::Held => &mut self.held,
            Verdict::Broke => &mut self.broke,
            Verdict::NotSent => &mut self.not_sent,
        };
        *place = Some(rate);
    }

    /// The lowest rate known to be too much, for the system or for the generator.
    fn ceiling(&self) -> Option<f64> {
        let both = self.broke.into_iter().chain(self.not_sent);
        both.min_by(f64::total_cmp)
    }

    fn bracket(&self, limits: &KneeSearch) -> Bracket {
        // Below the generator's limit nothing may have broken, and then the knee lies above both.
        let generator_first = self.not_sent.is_some_and(|limit| self.broke.is_none_or(|broke| limit < broke));
        let limit = match self.held {
            Some(held) if held >= limits.highest_per_s => KneeLimit::HighestRate,
            _ if generator_first => KneeLimit::Generator,
            _ => KneeLimit::Target,
        };
        let broke = if limit == KneeLimit::Target { self.broke } else { None };
        Bracket { held: self.held, broke, limit }
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::parse;

    use super::*;

    const SEARCH: KneeSearch = KneeSearch {
        start_per_s: 1_000.0,
        highest_per_s: 1_000_000.0,
        probe_s: 1.0,
        confirm_s: 1.0,
        precision: 0.05,
    };

    /// The median bracket, and the number of probes.
    fn find(limits: &KneeSearch, mut system: impl FnMut(Probe) -> Verdict) -> (Bracket, usize) {
        let (mut searches, mut probes) = (Searches::new(*limits), 0);
        while let Some(probe) = searches.next() {
            searches.note(system(probe));
            probes += 1;
        }
        (searches.median(), probes)
    }

    /// Searches a system that holds up to `knee` in short probes and up to `confirmed` in long ones,
    /// with a generator that sends up to `limit`.
    fn search(knee: f64, confirmed: f64, limit: f64) -> (Bracket, usize) {
        find(&SEARCH, |probe| match probe.rate_per_s {
            rate if rate > limit => Verdict::NotSent,
            rate if rate > if probe.confirming { confirmed } else { knee } => Verdict::Broke,
            _ => Verdict::Held,
        })
    }

    #[test]
    fn searches_share_the_probes_that_are_far_from_the_knee() {
        let mut rates = Vec::new();
        find(&SEARCH, |probe| {
            rates.push(probe.rate_per_s);
            if probe.rate_per_s > 33_000.0 { Verdict::Broke } else { Verdict::Held }
        });
        let far = |rate: &&f64| !(33_000.0 / CLEARLY..33_000.0 * CLEARLY).contains(*rate);
        // The coarse search takes seven probes.
        assert!(rates[7..].iter().filter(far).count() <= 4, "{rates:?}");
    }

    proptest::proptest! {
        #[test]
        fn the_bracket_holds_the_knee_and_is_narrow(knee in 2.0f64..900_000.0) {
            let (bracket, probes) = search(knee, knee, f64::INFINITY);
            let (held, broke) = (bracket.held.unwrap(), bracket.broke.unwrap());
            proptest::prop_assert!(held <= knee && knee < broke);
            proptest::prop_assert!(broke / held <= 1.05 + 1e-9);
            proptest::prop_assert!(probes < 60, "{} probes", probes);
            proptest::prop_assert_eq!(bracket.limit, KneeLimit::Target);
        }
    }

    #[test]
    fn no_probe_that_a_stall_spoils_changes_the_result() {
        for spoiled in 0..60 {
            let mut probes = 0..;
            let (bracket, _) = find(&SEARCH, |probe| {
                let holds = probes.next() != Some(spoiled) && probe.rate_per_s <= 16_500.0;
                if holds { Verdict::Held } else { Verdict::Broke }
            });
            assert!(bracket.held.unwrap() * 1.05 >= 16_500.0, "probe {spoiled}: {bracket:?}");
        }
    }

    #[test]
    fn searches_take_turns_at_rates_of_their_own() {
        let mut rates = Vec::new();
        find(&SEARCH, |probe| {
            rates.push(probe.rate_per_s.round());
            if probe.rate_per_s < 1_500.0 { Verdict::Held } else { Verdict::Broke }
        });
        assert_eq!(
            rates[..9],
            [1_000.0, 2_000.0, 2_000.0, 1_587.0, 1_260.0, 1_587.0, 1_414.0, 1_682.0, 1_335.0]
        );
    }

    #[test]
    fn a_rate_that_held_only_briefly_is_not_sustained() {
        let (bracket, _) = search(100_000.0, 80_000.0, f64::INFINITY);
        let (held, broke) = (bracket.held.unwrap(), bracket.broke.unwrap());
        assert!(held <= 80_000.0 && 80_000.0 < broke && broke / held < 1.11, "{bracket:?}");
    }

    #[test]
    fn the_generators_limit_is_not_taken_for_the_systems() {
        let (bracket, _) = search(500_000.0, 500_000.0, 90_000.0);
        let held = bracket.held.unwrap();
        assert!((85_000.0..=90_000.0).contains(&held), "{bracket:?}");
        assert_eq!((bracket.broke, bracket.limit), (None, KneeLimit::Generator));
    }

    #[test]
    fn a_system_that_holds_everything_or_nothing_ends_the_search() {
        let (bracket, probes) = search(f64::INFINITY, f64::INFINITY, f64::INFINITY);
        assert_eq!((bracket.held, bracket.limit), (Some(1_000_000.0), KneeLimit::HighestRate));
        assert!(probes < 25);
        let (bracket, probes) = search(0.5, 0.5, f64::INFINITY);
        assert_eq!((bracket.held, bracket.broke, bracket.limit), (None, Some(1.0), KneeLimit::Target));
        assert!(probes < 15);
        let (bracket, _) = search(1_000.0, 0.0, f64::INFINITY);
        assert_eq!(bracket.held, None);
    }

    #[test]
    fn a_limit_on_requests_ends_the_search_and_not_the_system() {
        let phase = "[[scenario.phase]]\nkind = \"steady\"\nduration_s = 1\nrate_per_s = 1000\n";
        let scenario = || {
            let text =
                format!("[[scenario]]\nname = \"a\"\n[scenario.measure]\nkind = \"throughput\"\n{phase}");
            Scenario { measure: Measure::Throughput(SEARCH), ..parse("test", &text).unwrap().remove(0) }
        };
        let mut limited = scenario();
        keep_below(&mut limited, 550.0);
        assert_eq!(limited.phases[0].rate_per_s.round(), 500.0);
        let Measure::Throughput(search) = &limited.measure else { panic!("{limited:?}") };
        // Random arrivals at the limit itself would be refused now and then.
        let bracket =
            find(search, |probe| if probe.rate_per_s < 520.0 { Verdict::Held } else { Verdict::Broke }).0;
        assert_eq!((bracket.held.map(f64::round), bracket.limit), (Some(500.0), KneeLimit::HighestRate));
        let mut unlimited = scenario();
        keep_below(&mut unlimited, 1e9);
        assert_eq!(unlimited, scenario());
    }

    #[test]
    fn a_stopped_search_claims_nothing() {
        let mut searches = Searches::new(SEARCH);
        [Verdict::Held, Verdict::Broke, Verdict::Held].into_iter().for_each(|verdict| searches.note(verdict));
        assert_eq!((searches.median().held, searches.median().broke), (None, None));
    }
}
