//! Finds the code that is worth a look, over all profiles of a protocol. The profiles are pooled, so that a small cost
//! which every benchmark pays is found, and so that chance in one of many profiles does not decide.

use std::collections::BTreeMap;

use consensus_bench_profile::{CodePlace, FunctionWork, LineCost, Owner};

use super::ReadProfile;
use super::remedy::Remedy;

/// The share of the CPU time, or of the library's, from which code is reported. Half of it is enough with a remedy.
pub(super) const WORTH_A_LOOK: f64 = 0.05;
/// The samples that a share of the library's time needs.
const MIN_SAMPLES: u64 = 10;
/// The number of hotspots reported for each protocol. One of the adapter with `DOMINANT_SHARE` is added to them.
pub(super) const MAX_HOTSPOTS: usize = 3;
const DOMINANT_SHARE: f64 = 0.3;
/// The part of a cost that a change is assumed to save if no remedy is known.
const GAIN_WITHOUT_REMEDY: f64 = 0.5;

/// The lines of a function that have the same remedy, or those that have none.
pub(super) struct Hotspot<'a> {
    pub(super) remedy: Option<Remedy>,
    /// The lines with their costs over all profiles, the costliest first. It is empty if the profiles have no lines.
    pub(super) lines: Vec<LineCost>,
    /// The cost in the profile in which its share is largest.
    pub(super) peak: Cost<'a>,
    /// The mean share of the CPU time over all profiles.
    pub(super) mean_share: f64,
    is_worth_a_look: bool,
}

/// The cost of a hotspot in one profile.
#[derive(Clone, Copy)]
pub(super) struct Cost<'a> {
    pub(super) read: &'a ReadProfile,
    /// The whole function.
    pub(super) place: &'a CodePlace,
    /// The share of the CPU time.
    pub(super) share: f64,
    samples: u64,
}

/// A function in one profile.
pub(super) type Sighting<'a> = (&'a ReadProfile, &'a CodePlace);

/// Returns the hotspots to report among these functions, by descending gain. Those of the adapter come last, because a
/// library's users gain nothing from them.
pub(super) fn chosen<'a>(
    functions: impl Iterator<Item = Sighting<'a>>,
    profiles: &[ReadProfile],
) -> Vec<Hotspot<'a>> {
    let mut by_function = BTreeMap::<_, Vec<Sighting>>::new();
    for (read, place) in functions {
        by_function.entry(place.identity()).or_default().push((read, place));
    }
    let mut found: Vec<Hotspot> = by_function.values().flat_map(|seen| hotspots_of(seen, profiles)).collect();
    found.retain(|one| one.is_worth_a_look);
    found.sort_by(|a, b| a.is_of_adapter().cmp(&b.is_of_adapter()).then(b.gain().total_cmp(&a.gain())));
    let mut others = found.split_off(found.len().min(MAX_HOTSPOTS));
    // Costs that may all be needed must not hide the one that has a remedy.
    if found.iter().all(|one| one.remedy.is_none())
        && let Some(index) = others.iter().position(|one| one.remedy.is_some() && !one.is_of_adapter())
    {
        found.pop();
        found.push(others.remove(index));
    }
    found.extend(others.into_iter().find(|one| one.is_of_adapter() && one.peak.share >= DOMINANT_SHARE));
    found
}

impl Hotspot<'_> {
    /// Returns the share of the CPU time that a change may save, on average over the profiles.
    pub(super) fn gain(&self) -> f64 {
        self.mean_share * if self.remedy.is_some() { 1.0 } else { GAIN_WITHOUT_REMEDY }
    }

    pub(super) fn is_of_adapter(&self) -> bool {
        self.peak.read.is_of_adapter(self.peak.place)
    }

    /// Returns the location of the costliest line, or else that of the function.
    pub(super) fn location(&self) -> String {
        let line = self.lines.first().map(|costliest| costliest.line).or(self.peak.place.line);
        CodePlace { line, ..self.peak.place.clone() }.place()
    }

    /// Returns the samples of all lines.
    pub(super) fn samples(&self) -> u64 {
        self.lines.iter().map(LineCost::samples).sum()
    }

    /// Returns the kind of work in callees that takes most time, with its share of the hotspot's time.
    pub(super) fn main_work(&self) -> Option<(FunctionWork, f64)> {
        let mut shares = if self.lines.is_empty() { self.peak.place.work.clone() } else { BTreeMap::new() };
        for (work, samples) in self.lines.iter().flat_map(|line| &line.work) {
            *shares.entry(*work).or_default() += *samples as f64 / self.samples() as f64;
        }
        shares.remove(&FunctionWork::Own);
        shares.into_iter().max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// Returns the allocations per commit of the lines, in the profile of the peak.
    pub(super) fn allocations(&self) -> f64 {
        self.peak
            .place
            .lines
            .iter()
            .filter(|line| has_line(&self.lines, line))
            .map(|line| line.allocations)
            .sum()
    }
}

/// Divides a function into a hotspot for each remedy, and one for the rest.
fn hotspots_of<'a>(seen: &[Sighting<'a>], profiles: &[ReadProfile]) -> Vec<Hotspot<'a>> {
    let mut by_remedy = BTreeMap::from([(None, Vec::new())]);
    for line in pooled_lines(seen) {
        by_remedy.entry(Remedy::of(&line)).or_default().push(line);
    }
    let remedied: Vec<LineCost> = by_remedy.values().skip(1).flatten().cloned().collect();
    let mut hotspots = Vec::new();
    for (remedy, mut lines) in by_remedy {
        lines.sort_by_key(|line| std::cmp::Reverse(line.samples()));
        let mut costs = Vec::new();
        for &(read, place) in seen.iter().filter(|(_, place)| place.alone.samples > 0) {
            // The rest includes the samples without a line.
            let samples = match remedy {
                Some(_) => samples_on(&lines, place),
                None => place.alone.samples.saturating_sub(samples_on(&remedied, place)),
            };
            let share = place.alone.share.value * (samples as f64 / place.alone.samples as f64);
            costs.push(Cost { read, place, share, samples });
        }
        let Some(&peak) = costs.iter().max_by(|a, b| a.share.total_cmp(&b.share)) else { continue };
        let mean_share = costs.iter().map(|cost| cost.share).sum::<f64>() / profiles.len() as f64;
        let least = WORTH_A_LOOK * if remedy.is_some() { GAIN_WITHOUT_REMEDY } else { 1.0 };
        let is_worth_a_look = peak.share >= least
            || !peak.read.is_of_adapter(peak.place)
                && (has_share_of_library(&costs, profiles, least)
                    || has_share_of_library(&[peak], std::slice::from_ref(peak.read), least));
        hotspots.push(Hotspot { remedy, lines, peak, mean_share, is_worth_a_look });
    }
    hotspots
}

/// Returns the sampled lines of a function, with their samples and their counts added up over the profiles.
fn pooled_lines(seen: &[Sighting]) -> Vec<LineCost> {
    let mut pooled = BTreeMap::<u32, LineCost>::new();
    for one in seen.iter().flat_map(|(_, place)| &place.lines) {
        let sum = pooled.entry(one.line).or_insert(LineCost { line: one.line, ..LineCost::default() });
        for (work, samples) in &one.work {
            *sum.work.entry(*work).or_default() += samples;
        }
        sum.copies_to_heap |= one.copies_to_heap;
        sum.allocations += one.allocations;
        sum.temporary += one.temporary;
        sum.outgrown += one.outgrown;
    }
    pooled.into_values().filter(|line| line.samples() > 0).collect()
}

/// Returns whether costs have enough samples, and at least this share of the library's time in these profiles.
fn has_share_of_library(costs: &[Cost], profiles: &[ReadProfile], least: f64) -> bool {
    let library: f64 = profiles.iter().filter_map(|read| read.owners.share(Owner::Library)).sum();
    library > 0.0
        && costs.iter().map(|cost| cost.samples).sum::<u64>() >= MIN_SAMPLES
        && costs.iter().map(|cost| cost.share).sum::<f64>() >= least * library
}

/// Returns the samples that a function has on these lines.
fn samples_on(lines: &[LineCost], place: &CodePlace) -> u64 {
    place.lines.iter().filter(|line| has_line(lines, line)).map(LineCost::samples).sum()
}

fn has_line(lines: &[LineCost], wanted: &LineCost) -> bool {
    lines.iter().any(|one| one.line == wanted.line)
}
