//! Combines the results of several runs, in time linear in the number of their rows.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_advise::advice;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_table::{table_numbers, variants};

use super::{Material, stored_or_computed_rankings};

impl Material {
    /// Combines several materials. If a row occurs in more than one, the last occurrence is kept. Rows that differ in a
    /// setting or in their cargo features are different rows. The runs stay in their order, even without rows.
    pub(crate) fn together(mut parts: Vec<Material>) -> Material {
        let names: Vec<&str> = parts.iter().map(|part| part.name.as_str()).collect();
        let mut all = Material::of_runs(&names.join(" + "), Vec::new());
        let rows: Vec<&ScenarioResult> = parts.iter().flat_map(Material::results).collect();
        let mut tables = table_numbers(&rows, |_, _| true);
        let mut variants = variants_within(&rows, &tables).into_iter();
        parts.iter_mut().for_each(|part| part.name_variants(&mut variants));
        let mut later = BTreeSet::new();
        for part in parts.iter_mut().rev() {
            let tables = tables.split_off(tables.len() - part.results().count());
            let own: Vec<_> = tables.into_iter().zip(part.results().map(ScenarioResult::row_name)).collect();
            part.drop_superseded(own.iter().map(|row| later.contains(row)));
            later.extend(own);
        }
        for mut part in parts {
            all.percentiles.append(&mut part.percentiles);
            all.runs.append(&mut part.runs);
            all.profiles.append(&mut part.profiles);
            let grown: BTreeSet<String> = part.growth.iter().map(|growth| growth.row()).collect();
            all.growth.retain(|earlier| !grown.contains(&earlier.row()));
            all.growth.append(&mut part.growth);
            all.criterion = part.criterion.or(all.criterion);
            all.trends.append(&mut part.trends);
            all.not_read.append(&mut part.not_read);
            all.add_advice(part.advice);
        }
        all.rankings = stored_or_computed_rankings(&all.runs);
        all
    }

    /// Gives each row the next of the `variants`, also in its advice.
    fn name_variants(&mut self, variants: &mut impl Iterator<Item = Vec<String>>) {
        let own: Vec<&ScenarioResult> = self.results().collect();
        let within = variants_within(&own, &table_numbers(&own, |_, _| true));
        let mut advised = BTreeSet::new();
        for ((row, within), variant) in
            self.runs.iter_mut().flat_map(|run| &mut run.results).zip(within).zip(variants)
        {
            if variant.is_empty() {
                continue;
            }
            // The advice already names what varies within this material.
            let added: Vec<String> = variant.iter().filter(|part| !within.contains(part)).cloned().collect();
            if let Some(advice) = &mut self.advice
                && advised.insert((row.scenario.name.clone(), row.protocol.clone()))
            {
                advice::name_variant(advice, row, &added);
            }
            row.variant = variant;
        }
    }

    /// Drops the rows that are superseded, and the advice on protocols and scenarios that have no other row.
    fn drop_superseded(&mut self, mut are_superseded: impl Iterator<Item = bool>) {
        let subject = |row: &ScenarioResult| (row.protocol.clone(), row.scenario.name.clone());
        let before: BTreeSet<_> = self.results().map(subject).collect();
        self.runs.iter_mut().for_each(|run| run.results.retain(|_| are_superseded.next() == Some(false)));
        let gone = &before - &self.results().map(subject).collect();
        let is_kept = |protocol: &str, scenario: &str| !gone.contains(&(protocol.into(), scenario.into()));
        if let Some(advice) = &mut self.advice {
            advice.recommendations.retain(|one| is_kept(&one.protocol, &one.scenario));
            advice.symptoms.retain(|one| is_kept(&one.protocol, &one.scenario));
            advice.withheld.retain(|one| is_kept(&one.protocol, &one.scenario));
        }
    }
}

/// Returns what tells each row from its protocol's other rows in its table. `tables` has the table of each row.
fn variants_within(rows: &[&ScenarioResult], tables: &[usize]) -> Vec<Vec<String>> {
    let mut namesakes: BTreeMap<(usize, &str), Vec<usize>> = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        namesakes.entry((tables[index], &row.protocol)).or_default().push(index);
    }
    let mut all = vec![Vec::new(); rows.len()];
    for indexes in namesakes.into_values() {
        let alike: Vec<&ScenarioResult> = indexes.iter().map(|&index| rows[index]).collect();
        indexes.into_iter().zip(variants(&alike)).for_each(|(index, variant)| all[index] = variant);
    }
    all
}
