//! Tier 2: compares the timings of base and head. This module chooses the comparisons and reports their results, and the
//! crate `paired` runs and judges them.

pub(crate) mod judging;
pub(crate) mod rows;
mod workloads;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use consensus_bench_data::scenario::USUAL_SEED;
use consensus_bench_paired::{
    PAIRED_METRICS, PairError, PairedComparison, PairedResult, SideSetup, run_comparisons,
};
use consensus_bench_process::child::{QUICK, output_of};
use consensus_bench_process::named_manifests;
use consensus_bench_profile::find_causes;
use consensus_bench_run::place::{is_program, is_server};
use consensus_bench_run::suite::Registration;
use consensus_bench_store::write_stripped;
use serde::Deserialize;

use self::judging::{ComparisonOutcome, first_failure, outcome_of};
use self::rows::ProtocolSides;
use self::workloads::TimedWorkloads;
use super::error::GateError;
use super::options::{BASE, HEAD};
use super::sides::BuiltPrograms;
use super::tiers::{Gate, empty_report, status_after_skipping, violation_report};
use super::values::size_of_change;
use crate::noise::{NOISE_FILE, Noise};
use crate::policy::{Policy, row, sampling_plan};
use crate::report::{Finding, FindingVerdict, Tier, TierReport, VerdictEffect};

/// The bytes that precede the linker's build id, and the length of that id.
const BUILD_ID_PREFIX: &[u8] = b"\x03\0\0\0GNU\0";
const BUILD_ID_BYTES: usize = 20;
/// The build folders of the two sides, as they appear in the programs.
const BUILD_FOLDERS: [&[u8]; 2] = [b"/gate/base/", b"/gate/head/"];
/// The most findings whose causes are profiled.
const MAX_PROFILED: usize = 8;
/// The share of the tier's time that is kept for those profiles.
const PROFILES_SHARE: f64 = 0.1;

/// A paired comparison: two programs, and the protocols to compare.
#[derive(Clone, Debug)]
pub struct ProgramComparison<'a> {
    /// The program of the base commit.
    pub base: &'a Path,
    /// A byte-identical copy of the base's program.
    pub copy: &'a Path,
    /// The program of the head.
    pub head: &'a Path,
    /// The protocols that both programs have.
    pub protocols: &'a [String],
    /// The measured noise of this machine, if any.
    pub noise: Option<&'a Noise>,
    /// The policy.
    pub policy: &'a Policy,
    /// Seed of the order of processes.
    pub seed: u64,
}

/// The protocols that the programs of base and head list.
pub(super) struct Listings([Vec<ListedProtocol>; 2]);

/// A protocol as its program lists it.
#[derive(Deserialize)]
struct ListedProtocol {
    name: String,
    /// Whether it can be measured in a long closed loop. The earliest programs have only such protocols.
    closed_loop: Option<bool>,
    /// The settings that it is registered with. Earlier programs do not list them.
    settings: Option<BTreeMap<String, f64>>,
}

impl Gate<'_> {
    pub(super) fn paired(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        match self.build_programs(progress)? {
            // With manifests, identical copies of this program may start different replica programs.
            Some(built) if named_manifests::all().is_empty() && is_same_program(&built.base, &built.head) => {
                let [_, protocols] = Listings::of(&built)?.with_closed_loops();
                let judged =
                    protocols.iter().filter(|name| self.is_reached(name)).count() * PAIRED_METRICS.len();
                let notes =
                    vec!["base and head are the same program, byte for byte: nothing was measured".into()];
                Ok(TierReport { judged, notes, ..empty_report(Tier::Paired) })
            }
            Some(built) => Ok(self.compare_timings(&built, true, progress)?.0),
            None => {
                let reason = "there is no base: give one with `--base`".into();
                self.nothing_to_compare(Tier::Paired, reason, false)
            }
        }
    }

    /// Runs the rows `commit`, and with `has_all_rows` the others too. Returns the report, and the largest shift of CPU
    /// time between the base and its copy.
    pub(super) fn compare_timings(
        &mut self,
        built: &BuiltPrograms,
        has_all_rows: bool,
        progress: &impl Fn(&str),
    ) -> Result<(TierReport, f64), GateError> {
        let (policy, until) = (&self.options.policy, self.time.deadline_for(Tier::Paired));
        let noise = Noise::read(&self.store.machine_file(NOISE_FILE), &self.store.fingerprint)?;
        let listings = Listings::of(built)?;
        let workloads = policy.workloads()?;
        let names = Vec::from_iter(
            listings.0.iter().flatten().flat_map(|one| rows::metric_names(&one.name, &workloads)),
        );
        self.record_names(Tier::Paired, names.iter().map(|(row, metric)| (row.as_str(), *metric)));
        let [of_base, of_head] = listings.with_closed_loops().map(|mut names| {
            names.retain(|name| self.is_reached(name));
            names
        });
        let sides = |name: &str| listings.sides(name, self.suite.get(name).ok(), built, policy);
        let commits =
            of_head.iter().filter(|name| of_base.contains(name)).filter_map(|name| sides(name)?.commit());
        let is_library = |one: &&Registration| !is_server(&*one.protocol) && !is_program(&*one.protocol);
        let libraries = self
            .suite
            .all()
            .iter()
            .filter(is_library)
            .filter(|one| has_all_rows && self.is_reached(&one.name));
        let libraries =
            Vec::from_iter(libraries.filter_map(|one| Some((sides(&one.name)?, one.protocol.descriptor()))));
        let others = libraries.iter().flat_map(|(sides, descriptor)| sides.aged_and_durable(descriptor));
        let (mut comparisons, others) = (Vec::from_iter(commits), Vec::from_iter(others));

        // The other rows are not started for a side that fails in `commit`.
        let run = |comparisons: &mut [PairedComparison], share: f64| {
            let time =
                until.saturating_duration_since(Instant::now()).mul_f64(share * (1.0 - PROFILES_SHARE));
            let plan = sampling_plan(&policy.paired, USUAL_SEED).fit_to_budget(time, comparisons);
            let is_of_server = |name: &str| self.suite.get(name).is_ok_and(|one| is_server(&*one.protocol));
            let plan = plan.adapted_to_servers(comparisons, is_of_server);
            run_comparisons(comparisons, &plan.ending_at(Instant::now() + time), progress)
        };
        let mut results = run(&mut comparisons, if others.is_empty() { 1.0 } else { 0.3 });
        match first_failure(&comparisons, &results) {
            Some(PairError::Unsafe { arm, protocol, reason }) if arm == HEAD => {
                return Ok((violation_report(Tier::Paired, &row(&protocol), reason, policy), 0.0));
            }
            Some(error) => return Err(error.into()),
            None => comparisons.extend(others),
        }
        let first_other = results.len();
        // Two programs are compared without an exact tier, so their counts are judged here.
        let mut timed = TimedWorkloads::new(
            self.sides.commits.base.is_none() && !self.options.counts_of_base,
            self.tolerates_known(),
        );
        libraries.iter().for_each(|(sides, _)| timed.add(sides, &workloads, progress));
        comparisons.append(&mut timed.comparisons);
        results.extend(run(&mut comparisons[first_other..], 1.0));

        let mut found = outcome_of(&comparisons, &results, policy);
        found.consider_noise(noise.as_ref(), policy);
        add_causes(&mut found.findings, (&comparisons, &results), until, progress);
        let only = |these: &[String], others: &[String], verdict, reason: &str| -> Vec<Finding> {
            let finding = |name: &String| {
                let effect = policy.ruling(Tier::Paired, &row(name), "").effect;
                Finding { verdict, reason: Some(reason.to_string()), ..Finding::about(&row(name), effect) }
            };
            let missing = these.iter().filter(|name| !others.contains(name));
            missing.map(finding).filter(|finding| finding.effect != VerdictEffect::Ignore).collect()
        };
        let gone = only(&of_base, &of_head, FindingVerdict::Missing, "this benchmark no longer exists");
        let mut report = found.report(policy);
        timed.add_to(&mut report);
        report.judged += gone.len();
        report.findings.extend(gone);
        report.findings.extend(only(
            &of_head,
            &of_base,
            FindingVerdict::New,
            "the base has no such protocol",
        ));
        Ok((report, found.noise_of_cpu_time))
    }
}

impl ComparisonOutcome {
    /// Returns the tier's report.
    pub(super) fn report(&self, policy: &Policy) -> TierReport {
        TierReport {
            status: status_after_skipping(Tier::Paired, &self.left_out, policy),
            judged: self.findings.iter().filter(|finding| finding.shift.is_some()).count(),
            findings: self.findings.clone(),
            control: Some(self.control.clone()),
            notes: self.notes.clone(),
            ..empty_report(Tier::Paired)
        }
    }
}

/// Names the functions behind the largest regressions. No profile begins after `until`.
fn add_causes(
    findings: &mut [Finding],
    (comparisons, results): (&[PairedComparison], &[PairedResult]),
    until: Instant,
    progress: &impl Fn(&str),
) {
    let mut profiled = 0;
    let mut regressed =
        Vec::from_iter(findings.iter_mut().filter(|finding| finding.verdict == FindingVerdict::Regressed));
    regressed.sort_by(|a, b| size_of_change(b).total_cmp(&size_of_change(a)));
    for finding in regressed {
        let Some((spec, result)) = comparisons.iter().zip(results).find(|(spec, _)| spec.name == finding.row)
        else {
            continue;
        };
        // Throughput and latency follow from the CPU time.
        let quantity =
            spec.quantities.iter().find(|one| one.metric.name() == finding.metric && !one.needs_quiet);
        if let Some(quantity) = quantity.filter(|_| profiled < MAX_PROFILED && Instant::now() < until) {
            progress(&format!("paired/{}: profiles", spec.name));
            let causes = find_causes(spec, quantity, result, &spec.head.program);
            finding.reason = (!causes.is_empty()).then(|| causes.join("; "));
            profiled += 1;
        }
    }
}

/// Returns whether two programs are identical in everything that runs, as after a change to comments.
pub(super) fn is_same_program(one: &Path, other: &Path) -> bool {
    let Ok(folder) = tempfile::tempdir() else { return false };
    let stripped = |program: &Path, name: &str| {
        let path = folder.path().join(name);
        write_stripped(program, &path).ok().map(|_| path)
    };
    stripped(one, BASE)
        .zip(stripped(other, HEAD))
        .is_some_and(|(one, other)| are_stripped_identical(&one, &other))
}

/// Returns whether two programs without debug sections are identical in everything that runs.
pub fn are_stripped_identical(one: &Path, other: &Path) -> bool {
    let contents = std::fs::read(one).ok().zip(std::fs::read(other).ok());
    contents.is_some_and(|(one, other)| one == other || differ_only_in_build_ids(&one, &other))
}

/// Returns whether two programs differ only in the linker's build id and the build folder, whose path is equally long
/// on both sides.
fn differ_only_in_build_ids(one: &[u8], other: &[u8]) -> bool {
    let around = |bytes: &[u8], index: usize, before: usize, after: usize, wanted: &[u8]| {
        let part = &bytes[index.saturating_sub(before)..(index + after).min(bytes.len())];
        part.windows(wanted.len()).any(|window| window == wanted)
    };
    let is_name = |index: usize| {
        around(one, index, BUILD_ID_PREFIX.len() + BUILD_ID_BYTES - 1, 0, BUILD_ID_PREFIX)
            || (around(one, index, BUILD_FOLDERS[0].len(), BUILD_FOLDERS[0].len(), BUILD_FOLDERS[0])
                && around(other, index, BUILD_FOLDERS[1].len(), BUILD_FOLDERS[1].len(), BUILD_FOLDERS[1]))
    };
    let differs = |(index, (one, other)): (usize, (&u8, &u8))| (one != other).then_some(index);
    one.len() == other.len() && one.iter().zip(other).enumerate().filter_map(differs).all(is_name)
}

impl Listings {
    pub(super) fn of(built: &BuiltPrograms) -> Result<Listings, PairError> {
        Ok(Listings([list_protocols(&built.base, BASE)?, list_protocols(&built.head, HEAD)?]))
    }

    /// Returns the names of the protocols of base and head that can be measured in a long closed loop.
    pub(super) fn with_closed_loops(&self) -> [Vec<String>; 2] {
        self.0.each_ref().map(|side| {
            side.iter().filter(|one| one.closed_loop != Some(false)).map(|one| one.name.clone()).collect()
        })
    }

    /// Returns the names of the protocols that only the base has.
    pub(super) fn removed(&self) -> impl Iterator<Item = &str> {
        let [base, head] = &self.0;
        base.iter().map(|one| one.name.as_str()).filter(|name| head.iter().all(|one| one.name != *name))
    }

    /// Returns a protocol that both programs have, each with its own settings. A program that does not list them gets
    /// those of the head, or else those of `own`, the protocol in this program.
    pub(super) fn sides<'a>(
        &self,
        name: &str,
        own: Option<&Registration>,
        built: &'a BuiltPrograms,
        policy: &'a Policy,
    ) -> Option<ProtocolSides<'a>> {
        let [base, head] = self.0.each_ref().map(|side| side.iter().find(|one| one.name == name));
        let (base, head) = base.zip(head)?;
        let setup = |program: &Path, listed: &ListedProtocol| {
            let settings =
                listed.settings.as_ref().or(head.settings.as_ref()).or(own.map(|own| &own.settings));
            SideSetup {
                program: program.into(),
                protocol: name.into(),
                settings: settings.cloned().unwrap_or_default(),
            }
        };
        Some(ProtocolSides {
            base: setup(&built.base, base),
            head: setup(&built.head, head),
            copy: &built.copy,
            policy,
        })
    }
}

fn list_protocols(program: &Path, side: &str) -> Result<Vec<ListedProtocol>, PairError> {
    #[derive(Deserialize)]
    struct Listing {
        protocols: Vec<ListedProtocol>,
    }
    let no_list = |reason: String| PairError::NoBlock { arm: side.into(), reason };
    let output = output_of(Command::new(program).args(["list", "--format", "json"]), QUICK)
        .map_err(|source| PairError::NotStarted { program: program.into(), source })?;
    if output.status.code().is_none() {
        let reason = format!("it crashed at startup ({}): build it again; {}", output.status, output.stderr);
        return Err(PairError::NotStarted { program: program.into(), source: std::io::Error::other(reason) });
    }
    if !output.status.success() {
        return Err(no_list(output.reason()));
    }
    let listing: Listing =
        serde_json::from_slice(&output.stdout).map_err(|error| no_list(error.to_string()))?;
    Ok(listing.protocols)
}

/// Measures and judges a comparison. `progress` is called with the current step.
pub fn judge_programs(
    comparison: &ProgramComparison<'_>,
    progress: impl Fn(&str),
) -> Result<ComparisonOutcome, PairError> {
    let &ProgramComparison { base, copy, head, protocols, noise, policy, seed } = comparison;
    let built = BuiltPrograms { base: base.into(), copy: copy.into(), head: head.into() };
    let (listings, mut comparisons) = (Listings::of(&built)?, Vec::new());
    for name in protocols {
        let lacking =
            || PairError::NoBlock { arm: BASE.into(), reason: format!("a side has no protocol `{name}`") };
        comparisons.extend(listings.sides(name, None, &built, policy).ok_or_else(lacking)?.commit());
    }
    let results = run_comparisons(&comparisons, &sampling_plan(&policy.paired, seed), progress);
    let mut outcome = outcome_of(&comparisons, &results, policy);
    outcome.consider_noise(noise, policy);
    first_failure(&comparisons, &results).map_or(Ok(outcome), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_build_id_and_folder_may_differ() {
        let program = |folder: &str, id: u8, code: u8| {
            let text = format!("/x/gate/{folder}/harness");
            [b"elf", BUILD_ID_PREFIX, &[id; BUILD_ID_BYTES], &[code], b"0123456789abcdef", text.as_bytes()]
                .concat()
        };
        let base = program("base", 1, 7);
        assert!(differ_only_in_build_ids(&base, &program("head", 2, 7)));
        assert!(!differ_only_in_build_ids(&base, &program("head", 2, 8)));
        assert!(!differ_only_in_build_ids(&base, &base[1..]));
    }
}
