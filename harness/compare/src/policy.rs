//! The policy that says which findings block a change. It is a committed TOML file, which is parsed and validated
//! before anything runs.

mod counts;
mod default_rules;
mod implied_scenarios;
mod names;
mod paired;
mod scenarios;
mod spelling;
mod target_names;
mod workspace;

pub use names::metric_names;
pub use paired::{row, sampling_plan, with_tolerance_of_row};
pub use scenarios::with_all_paths;
pub use workspace::{POLICY_PATH, project_folder, workspace_policy};

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use crate::timings::BlockQuantity;
use consensus_bench_command::exit_codes;
use consensus_bench_data::metric::{Form, HELD_HEAP_BYTES, Key, Quantity};
use consensus_bench_data::text;
use consensus_bench_process::exit::EXIT_USAGE;
use consensus_bench_run::workloads::CodePath;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use toml::Spanned;
use toml::de::DeTable;

use self::scenarios::ScenariosPolicy;
pub use crate::benchmark::PATHS_NAME;
use crate::benchmark::{split_row, without_read_mode};
use crate::verdict::{Tier, VerdictEffect};

/// The policy that ships with the harness, for workspaces without one of their own.
const SHIPPED: &str = include_str!("../policy.toml");
/// The built-in scenario that counts the cost of a commit.
pub const COST_SCENARIO: &str = "cost";
/// The smallest tolerance of the tier `paired`.
const MIN_TIMING_TOLERANCE: f64 = 0.001;
/// A week, which is longer than any gate takes.
const UNLIMITED_MINUTES: f64 = 10_080.0;

/// A policy. Keys that are left out have the values of the file that ships with the harness.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// The program to build from each commit.
    pub build: BuildPolicy,
    /// The project's own scenarios.
    #[serde(default)]
    scenarios: ScenariosPolicy,
    /// The time budget.
    budget: BudgetPolicy,
    /// The violations that the base has too.
    #[serde(default)]
    known: KnownPolicy,
    /// Tier 0.
    pub safety: SafetyPolicy,
    /// Tier 1, counts.
    pub exact: ExactPolicy,
    /// Tier 1, instructions.
    pub instructions: InstructionsPolicy,
    /// Tier 2.
    pub paired: PairedPolicy,
    /// Tier 3.
    pub targets: TargetsPolicy,
    /// The rules for single metrics. If several match, the last one that sets a key wins.
    #[serde(rename = "rule")]
    pub rules: Vec<PolicyRule>,
    /// Whether the default rules apply before the file's own, which otherwise replace them.
    #[serde(default)]
    keep_default_rules: bool,
    /// The number of shipped rules with which `rules` begins. They may name scenarios that a workspace does not run.
    #[serde(skip)]
    shipped_rules: usize,
    /// The tiers whose section in the file states a tolerance.
    #[serde(skip)]
    own_tolerances: Vec<Tier>,
    /// The shard of the seeds that the command line selects.
    #[serde(skip)]
    shard: Option<Shard>,
    /// The base's policy, if the change edits it. What blocks under that one blocks under this one too.
    #[serde(skip)]
    of_base: Option<Box<Policy>>,
}

/// One of several equal parts of the seeds, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The number of this part.
    pub number: u64,
    /// The number of parts.
    pub of: u64,
}

/// The program to build from each commit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BuildPolicy {
    /// Further arguments of `cargo build --release --locked`.
    pub arguments: Vec<String>,
    /// The name of the program, which must have this harness's command line.
    pub program: String,
}

/// The time budget of a gate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BudgetPolicy {
    /// The minutes available to the tiers that measure, excluding builds.
    minutes: f64,
}

/// The violations that the base has too.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct KnownPolicy {
    /// Their effect.
    effect: VerdictEffect,
}

/// Tier 0: safety.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SafetyPolicy {
    /// The effect of a violation.
    pub effect: VerdictEffect,
    /// The number of fault schedules per protocol. The same number runs again with a Byzantine replica.
    pub schedules: u64,
}

/// Tier 1: counts of virtual time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExactPolicy {
    /// The effect of a changed count.
    pub effect: VerdictEffect,
    /// The scenarios to count.
    pub scenarios: Vec<String>,
    /// Additional seeds, besides the scenarios' own.
    pub seeds: Vec<u64>,
    /// The scenarios that are also counted under `seeds`.
    pub seeded_scenarios: Vec<String>,
    /// Tolerated relative change.
    pub tolerance: f64,
}

/// Tier 1: instructions and allocations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InstructionsPolicy {
    /// The effect of a changed count.
    pub effect: VerdictEffect,
    /// Tolerated relative change.
    pub tolerance: f64,
    /// Whether a machine without valgrind fails the gate.
    pub required: bool,
}

/// Tier 2: base and head, interleaved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PairedPolicy {
    /// The effect of a regression.
    pub effect: VerdictEffect,
    /// Tolerated relative change.
    pub tolerance: f64,
    /// The family-wise rate of false positives among confirmed suspects.
    pub significance: f64,
    /// The number of process pairs that screen each benchmark.
    pub screen_pairs: usize,
    /// The number of fresh pairs that confirm each suspected change.
    pub confirm_pairs: usize,
    /// The CPU time of the block that each process measures, in milliseconds.
    pub block_ms: f64,
    /// The limit on the fraction of time that threads wait for a core. Above it, noise widens the tolerances of rates and
    /// response times.
    pub run_delay: f64,
}

/// Tier 3: thresholds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TargetsPolicy {
    /// The effect of a missed threshold.
    pub effect: VerdictEffect,
    /// The scenarios to run.
    pub scenarios: Vec<String>,
    /// The protocols to run.
    pub protocols: Vec<String>,
}

/// A rule for some metrics. In its names, `*` matches anything.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyRule {
    /// The tier, or all tiers if omitted.
    #[serde(default)]
    pub tier: Option<Tier>,
    /// The pattern for scenarios.
    #[serde(default = "anything")]
    pub scenario: String,
    /// The pattern for protocols.
    #[serde(default = "anything")]
    pub protocol: String,
    /// The pattern for metrics.
    #[serde(default = "anything")]
    pub metric: String,
    /// The effect of a finding.
    #[serde(default)]
    pub effect: Option<VerdictEffect>,
    /// Tolerated relative change.
    #[serde(default)]
    pub tolerance: Option<f64>,
    /// The person or team responsible for the metrics.
    #[serde(default)]
    pub owner: Option<String>,
    /// The upper threshold. Tier `targets` only.
    #[serde(default)]
    pub at_most: Option<f64>,
    /// The lower threshold. Tier `targets` only.
    #[serde(default)]
    pub at_least: Option<f64>,
}

/// The settings that a policy gives one metric.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ruling {
    /// The effect of a finding.
    pub effect: VerdictEffect,
    /// Tolerated relative change.
    pub tolerance: f64,
    /// The person or team responsible for the metric.
    pub owner: Option<String>,
    /// The upper threshold.
    pub at_most: Option<f64>,
    /// The lower threshold.
    pub at_least: Option<f64>,
}

/// The reason why a policy is not usable. The message is one line with the file, the key and the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum PolicyError {
    /// There is no such file, or it can't be read.
    #[error("policy {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The text is not a policy.
    #[error("policy {}: {reason}", path.display())]
    NotUnderstood {
        path: PathBuf,
        /// The error and its location, on one line.
        reason: String,
    },
    /// A value is outside its range.
    #[error("policy {}: {key} = {value}; expected {allowed}", path.display())]
    OutOfRange {
        path: PathBuf,
        key: String,
        value: f64,
        /// The allowed range.
        allowed: &'static str,
    },
    /// A rule is invalid, has no effect, or does not fit its tier.
    #[error("policy {}: rule {number}: {reason}", path.display())]
    Rule {
        path: PathBuf,
        number: usize,
        /// The problem with the rule.
        reason: String,
    },
}

exit_codes! {
    PolicyError { _ => EXIT_USAGE }
}

fn anything() -> String {
    "*".into()
}

impl Policy {
    /// Returns the policy that ships with the harness.
    pub fn shipped() -> Result<Policy, PolicyError> {
        Policy::parse(Path::new("policy.toml"), "")
    }

    /// Reads a policy from a file.
    pub fn read(path: &Path) -> Result<Policy, PolicyError> {
        let text =
            text::read(path).map_err(|source| PolicyError::Unreadable { path: path.into(), source })?;
        Policy::parse(path, &text)
    }

    /// Parses a policy. Omitted keys take their values from the shipped policy.
    pub fn parse(path: &Path, text: &str) -> Result<Policy, PolicyError> {
        let not_understood = |reason| PolicyError::NotUnderstood { path: path.into(), reason };
        let mut policy: Policy = text::parse_over(text, SHIPPED).map_err(not_understood)?;
        let own = DeTable::parse(text).map(Spanned::into_inner).unwrap_or_default();
        let shipped = text::parse::<Policy>(SHIPPED).map_err(not_understood)?.rules;
        // A tolerance that the user sets for the whole tier also replaces the shipped tolerances of single metrics.
        let mut in_force = shipped.clone();
        let states = |tier: Tier, key: &str| {
            own.get(tier.name()).is_some_and(|table| table.get_ref().get(key).is_some())
        };
        policy.own_tolerances = Tier::ALL.into_iter().filter(|&tier| states(tier, "tolerance")).collect();
        if states(Tier::Paired, "tolerance") {
            in_force.retain(|rule| rule.tolerance.is_none());
        }
        if !own.contains_key("rule") {
            policy.rules.clone_from(&in_force);
        }
        if policy.rules == shipped || policy.rules == in_force {
            policy.shipped_rules = policy.rules.len();
        } else if policy.keep_default_rules {
            policy.shipped_rules = in_force.len();
            policy.rules.splice(..0, in_force);
        }
        implied_scenarios::add_to(&mut policy, |key| states(Tier::Exact, key));
        let policy = Policy { scenarios: policy.scenarios.clone().relative_to(path), ..policy };
        policy.check(path)?;
        Ok(policy)
    }

    fn check(&self, path: &Path) -> Result<(), PolicyError> {
        let within = |key: &str, value: f64, allowed: RangeInclusive<f64>, text: &'static str| {
            if allowed.contains(&value) {
                return Ok(());
            }
            Err(PolicyError::OutOfRange { path: path.into(), key: key.into(), value, allowed: text })
        };
        let Policy { budget, exact, instructions, paired, .. } = self;
        within("budget.minutes", budget.minutes, 0.1..=10_000.0, "0.1 to 10000")?;
        within("exact.tolerance", exact.tolerance, 0.0..=1.0, "0 to 1")?;
        within("instructions.tolerance", instructions.tolerance, 0.0..=1.0, "0 to 1")?;
        within("paired.tolerance", paired.tolerance, MIN_TIMING_TOLERANCE..=1.0, "0.001 to 1")?;
        within("paired.significance", paired.significance, 1e-6..=0.1, "0.000001 to 0.1")?;
        within("paired.screen_pairs", paired.screen_pairs as f64, 5.0..=1_000.0, "5 to 1000")?;
        within("paired.confirm_pairs", paired.confirm_pairs as f64, 10.0..=1_000.0, "10 to 1000")?;
        within("paired.block_ms", paired.block_ms, 1.0..=60_000.0, "1 to 60000")?;
        within("paired.run_delay", paired.run_delay, 0.0..=1.0, "0 to 1")?;
        for (number, rule) in self.numbered_own_rules() {
            rule.check().map_err(|reason| PolicyError::Rule { path: path.into(), number, reason })?;
        }
        Ok(())
    }

    /// Returns the policy's settings for a row's metric in a tier.
    pub fn ruling(&self, tier: Tier, row: &str, metric: &str) -> Ruling {
        self.ruling_with(tier, row, metric, None)
    }

    /// Returns the settings for a metric that `quantity` may represent in blocks. A rule may name either.
    fn ruling_with(&self, tier: Tier, row: &str, metric: &str, quantity: Option<&BlockQuantity>) -> Ruling {
        let own = quantity.map(|one| one.tolerance).filter(|own| *own > 0.0);
        let tolerance = match tier {
            Tier::Safety | Tier::Targets => 0.0,
            Tier::Exact if metric == HELD_HEAP_BYTES.name() => {
                self.exact.tolerance.max(HELD_HEAP_BYTES.quantity().tolerance)
            }
            Tier::Exact => self.exact.tolerance,
            Tier::Instructions => self.instructions.tolerance,
            Tier::Paired => own.unwrap_or(self.paired.tolerance),
        };
        let mut ruling = Ruling { effect: self.section_effect(tier), tolerance, ..Ruling::default() };
        let names = [metric, quantity.map_or(metric, |one| one.metric.name())];
        for rule in self.rules.iter().filter(|rule| names.iter().any(|name| rule.matches(tier, row, name))) {
            // A rule for all timings is not meant for a quantity as noisy as a pause.
            let is_general = rule.scenario == "*" && rule.metric == "*";
            let least = own.map_or(0.0, |own| if is_general { own } else { MIN_TIMING_TOLERANCE });
            ruling.effect = rule.effect.unwrap_or(ruling.effect);
            ruling.tolerance = rule.tolerance.map_or(ruling.tolerance, |stated| stated.max(least));
            ruling.at_most = rule.at_most.or(ruling.at_most);
            ruling.at_least = rule.at_least.or(ruling.at_least);
            ruling.owner = rule.owner.clone().or(ruling.owner);
        }
        let of_base = self.of_base.as_ref().map(|base| base.ruling_with(tier, row, metric, quantity));
        if let Some(base) = of_base.filter(|base| base.effect == VerdictEffect::Block) {
            (ruling.effect, ruling.tolerance) = (base.effect, ruling.tolerance.min(base.tolerance));
            ruling.at_most = ruling.at_most.into_iter().chain(base.at_most).reduce(f64::min);
            ruling.at_least = ruling.at_least.into_iter().chain(base.at_least).reduce(f64::max);
        }
        ruling
    }

    /// Returns whether a tier runs, which its section or any of its rules can require. For the safety tier only the
    /// section counts, because violations are not metrics.
    pub fn runs(&self, tier: Tier) -> bool {
        if tier == Tier::Safety {
            return self.safety.effect != VerdictEffect::Ignore;
        }
        let blocks_in_base = |base: &Policy| base.effects(tier).any(|effect| effect == VerdictEffect::Block);
        self.effects(tier).any(|effect| effect != VerdictEffect::Ignore)
            || self.of_base.as_deref().is_some_and(blocks_in_base)
    }

    /// Returns whether a tier runs, but neither its section nor a rule lets it block.
    pub fn only_warns(&self, tier: Tier) -> bool {
        let policies = [self].into_iter().chain(self.of_base.as_deref());
        self.runs(tier)
            && policies.flat_map(|policy| policy.effects(tier)).all(|effect| effect != VerdictEffect::Block)
    }

    /// Returns the effects that a tier's section and rules set.
    fn effects(&self, tier: Tier) -> impl Iterator<Item = VerdictEffect> {
        let rules = self.rules.iter().filter(move |rule| rule.tier.is_none_or(|own| own == tier));
        rules.filter_map(|rule| rule.effect).chain([self.section_effect(tier)])
    }

    fn section_effect(&self, tier: Tier) -> VerdictEffect {
        match tier {
            Tier::Safety => self.safety.effect,
            Tier::Exact => self.exact.effect,
            Tier::Instructions => self.instructions.effect,
            Tier::Paired => self.paired.effect,
            Tier::Targets => self.targets.effect,
        }
    }
}

impl Policy {
    /// Returns the policy for a proof with `schedules` schedules. It has the same benchmarks and tolerances, but every
    /// loss and every violation blocks, and there is no time limit.
    pub fn for_proof(&self, schedules: u64) -> Policy {
        let mut strict = Policy {
            safety: SafetyPolicy { effect: VerdictEffect::Block, schedules },
            budget: BudgetPolicy { minutes: UNLIMITED_MINUTES },
            known: KnownPolicy { effect: VerdictEffect::Block },
            ..self.clone()
        };
        strict.exact.effect = VerdictEffect::Block;
        // Instructions need valgrind, so a proof can do without them.
        if self.instructions.effect == VerdictEffect::Warn {
            strict.instructions.effect = VerdictEffect::Block;
        }
        strict.paired.effect = VerdictEffect::Block;
        for rule in strict.rules.iter_mut().filter(|rule| rule.effect == Some(VerdictEffect::Warn)) {
            rule.effect = Some(VerdictEffect::Block);
        }
        strict
    }

    /// Returns the policy under which everything blocks that blocks under either of these.
    pub fn stricter_with(&self, base: &Policy) -> Policy {
        let mut both = Policy { of_base: Some(Box::new(base.clone())), ..self.clone() };
        if base.safety.effect == VerdictEffect::Block {
            both.safety.effect = VerdictEffect::Block;
        }
        both.paired.tolerance = self.paired.tolerance.min(base.paired.tolerance);
        both
    }

    /// Returns whether a rule sets a threshold for some metric of a row.
    pub fn has_target(&self, row: &str) -> bool {
        let is_target = |rule: &&PolicyRule| rule.at_most.is_some() || rule.at_least.is_some();
        self.rules.iter().filter(is_target).any(|rule| rule.matches_row(row))
            || self
                .of_base
                .as_ref()
                .is_some_and(|base| base.has_target(row) && base.row_may_block(Tier::Targets, row))
    }

    /// Returns whether any metric of a row can block a change.
    pub(crate) fn row_may_block(&self, tier: Tier, row: &str) -> bool {
        let named = self.rules.iter().map(|rule| rule.metric.as_str());
        named.chain([""]).any(|metric| self.ruling(tier, row, metric).effect == VerdictEffect::Block)
    }

    /// Returns whether a violation that the base has too is only a warning.
    pub fn tolerates_known(&self) -> bool {
        self.known.effect != VerdictEffect::Block
    }

    /// Returns the policy for one shard of the seeds.
    pub fn with_shard(self, shard: Option<Shard>) -> Policy {
        Policy { shard, ..self }
    }

    /// Returns the shard of the seeds, or `None` if all seeds run.
    pub fn shard(&self) -> Option<Shard> {
        self.shard
    }
}

impl Ruling {
    /// Returns whether there is a threshold.
    pub fn is_target(&self) -> bool {
        self.at_most.is_some() || self.at_least.is_some()
    }
}

impl PolicyRule {
    fn check(&self) -> Result<(), String> {
        let is_target = self.at_most.is_some() || self.at_least.is_some();
        if is_target && self.tier != Some(Tier::Targets) {
            return Err("`at_most` and `at_least` require tier = \"targets\"".into());
        }
        if [self.at_most, self.at_least].into_iter().flatten().any(|target| !target.is_finite()) {
            return Err("`at_most` and `at_least` must be finite numbers".into());
        }
        let matched = Quantity::all().filter(|quantity| matches_pattern(&self.metric, quantity.name));
        let forms: Vec<_> = matched.map(|quantity| quantity.form).collect();
        let is_share = Key::parse(&self.metric).quantity().form == Form::Share
            || (!forms.is_empty() && forms.iter().all(|form| *form == Form::Share));
        if let Some(target) = self.at_least.filter(|target| is_share && *target > 1.0) {
            return Err(format!(
                "at_least = {target} is outside 0 to 1: `{}` is a fraction, so write 95 % as 0.95",
                self.metric
            ));
        }
        if !is_target && self.effect.is_none() && self.tolerance.is_none() && self.owner.is_none() {
            return Err("it sets nothing: give it an effect, a tolerance, an owner or a target".into());
        }
        if let Some(tolerance) = self.tolerance.filter(|tolerance| !(0.0..=1.0).contains(tolerance)) {
            return Err(format!(
                "tolerance = {tolerance} is outside 0 to 1: it is a fraction of the value, so write 5 % as 0.05"
            ));
        }
        if self.tier.is_none() && self.metric == "*" && self.scenario == "*" && self.protocol == "*" {
            return Err("it would apply to everything: name a tier, scenario, protocol or metric".into());
        }
        Ok(())
    }

    fn matches(&self, tier: Tier, row: &str, metric: &str) -> bool {
        // The plain name of a count stands for it in every cell and episode.
        let names_quantity = || tier == Tier::Exact && self.names_quantity_of(metric);
        self.tier.is_none_or(|own| own == tier)
            && self.matches_row(row)
            && (matches_pattern(&self.metric, metric) || names_quantity())
    }

    fn names_quantity_of(&self, metric: &str) -> bool {
        Quantity::named(&self.metric).is_some_and(|named| named == Key::parse(metric).quantity())
    }

    /// Returns whether the rule matches a row. Rows are named `scenario/protocol`, with a further part if there are
    /// several seeds.
    fn matches_row(&self, row: &str) -> bool {
        let (scenario, protocol) = split_row(row);
        let (wanted, of_protocol) = split_row(&self.scenario);
        let is_wanted =
            matches_pattern(wanted, scenario) || wanted == PATHS_NAME && CodePath::named(scenario).is_some();
        let mut protocols = [self.protocol.as_str()].into_iter().chain(of_protocol);
        let protocol = protocol.unwrap_or_default();
        let names = [protocol, without_read_mode(protocol)];
        is_wanted && protocols.all(|pattern| names.iter().any(|name| matches_pattern(pattern, name)))
    }
}

/// Returns whether a name matches a pattern, in which `*` matches anything.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    // The library's second wildcard, for one character, is turned off: no policy file contains a zero byte.
    wildmatch::WildMatchPattern::<'*', '\0'>::new(pattern).matches(name)
}

#[cfg(test)]
mod tests;
