//! The cells of the matrix, and the experiments that fill them.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::metric::Quantity;

use super::check::{Check, Report};
use super::experiment::Experiment;
use super::parameters::Parameters;
use super::plans::{self, Plan};
use super::property::Property;
use super::site::{Site, System};
use super::systems::Systems;

/// The plan of every site, or the reason why nothing runs there.
pub(crate) struct Matrix(BTreeMap<Site, Result<Plan, &'static str>>);

/// The state of a metric at a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cell {
    Planted,
    /// It has no planted answer, for this reason.
    Excused(&'static str),
    /// The runner computes it for no system on this clock. Every experiment checks that claim.
    NotComputed,
    /// The runner computes it for another system, and here it has neither an answer nor a reason.
    Open,
}

/// Returns the quantities that have a column.
pub(super) fn columns() -> impl Iterator<Item = &'static Quantity> {
    Quantity::all().filter(|quantity| quantity.has_column())
}

impl Matrix {
    pub(crate) fn new(parameters: &Parameters) -> Matrix {
        Matrix(Site::all().map(|site| (site, plans::plan(site, &parameters.at(site)))).collect())
    }

    /// Returns all experiments, those in virtual time first.
    pub(crate) fn experiments(&self) -> impl Iterator<Item = &Experiment> {
        Site::all().filter_map(|site| self.plan(site)).flat_map(|plan| &plan.experiments)
    }

    /// Returns the experiments of a short check: enough to have every runner with each system, and every property and
    /// metric once on each clock. Slow ones are left out.
    pub(crate) fn usual_experiments(&self) -> Vec<&Experiment> {
        let mut sites = BTreeSet::new();
        let mut properties = BTreeSet::new();
        let mut quantities = BTreeSet::new();

        let mut usual = Vec::new();
        for experiment in self.experiments().filter(|experiment| !experiment.is_slow) {
            let Experiment { site, property, answers, .. } = experiment;
            // A system's own stops are told from the machine's by its threads, which differ for each kind of system.
            let system = if *property == Property::Busy.name() { Some(site.system) } else { None };
            let mut is_new = sites.insert(*site) | properties.insert((site.clock, system, *property));
            for answer in answers {
                is_new |= quantities.insert((site.clock, answer.key.quantity().name));
            }
            if is_new {
                usual.push(experiment);
            }
        }
        usual
    }

    pub(super) fn cell(&self, site: Site, quantity: &Quantity) -> Cell {
        if let Some(Err(reason)) = self.0.get(&site) {
            return Cell::Excused(reason);
        }
        if !site.system.has(quantity) {
            return Cell::Excused("it does not exist for this kind of system");
        }
        if let Some(cell) = self.stated(site, quantity) {
            return cell;
        }

        let is_computed =
            System::ALL.iter().any(|&system| self.stated(Site { system, ..site }, quantity).is_some());
        if is_computed { Cell::Open } else { Cell::NotComputed }
    }

    /// Runs an experiment, and compares its numbers with their answers.
    pub(crate) fn check(&self, experiment: &Experiment, systems: &Systems) -> Report {
        let mut report = Report {
            experiment: experiment.name(),
            checks: Vec::new(),
            disturbed: Vec::new(),
            problems: Vec::new(),
        };
        let measured = match experiment.measure(systems) {
            Ok(measured) => measured,
            Err(error) => return Report { problems: vec![error.to_string()], ..report },
        };

        report.disturbed = measured.disturbances();
        for answer in &experiment.answers {
            let number = measured.number(&answer.key);
            report.checks.push(Check {
                answer: answer.clone(),
                tolerance: answer.tolerance(experiment.site.clock),
                is_disturbed: measured.is_disturbed_in(number.as_ref()),
                measured: number,
            });
        }

        let computed = measured.quantities();
        for quantity in columns().filter(|quantity| computed.contains(quantity)) {
            if matches!(self.cell(experiment.site, quantity), Cell::NotComputed | Cell::Open) {
                report.problems.push(format!("{} has neither a planted answer nor a reason", quantity.name));
            }
        }
        report
    }

    fn plan(&self, site: Site) -> Option<&Plan> {
        self.0.get(&site)?.as_ref().ok()
    }

    /// Returns what the plan of a site says about a quantity.
    fn stated(&self, site: Site, quantity: &Quantity) -> Option<Cell> {
        let plan = self.plan(site)?;
        let mut answers = plan.experiments.iter().flat_map(|experiment| &experiment.answers);
        if answers.any(|answer| answer.key.quantity().name == quantity.name) {
            return Some(Cell::Planted);
        }
        plan.reasons.get(quantity.name).copied().map(Cell::Excused)
    }
}
