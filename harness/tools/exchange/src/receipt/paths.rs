//! Removes absolute paths from a receipt, because they reveal user and project names and are useless on another
//! machine.

use std::collections::BTreeMap;
use std::path::Path;

use super::Receipt;
use consensus_bench_data::results::Outcome;

impl Receipt {
    /// Shortens each absolute path to its last component.
    pub(super) fn strip_absolute_paths(&mut self) {
        for program in &mut self.manifest.command {
            *program = last_component(program).into();
        }
        // Files in different folders may have the same name.
        let absolute = self.manifest.topologies.keys().filter(|name| Path::new(name).is_absolute());
        let names: BTreeMap<String, String> = (1..)
            .zip(absolute)
            .map(|(number, path)| (path.clone(), format!("{number}/{}", last_component(path))))
            .collect();
        let renamed = |name: &String| names.get(name).cloned().unwrap_or_else(|| shorten_paths(name));
        let topologies = std::mem::take(&mut self.manifest.topologies);
        self.manifest.topologies = topologies.into_iter().map(|(name, one)| (renamed(&name), one)).collect();
        for row in &mut self.rows {
            row.plan.work.topologies_mut().into_iter().for_each(|name| *name = renamed(name));
            let reason = match &mut row.outcome {
                Outcome::Failed { reason } => Some(reason),
                _ => None,
            };
            let texts = row.disturbed.iter_mut().chain(&mut row.safety.violations).chain(reason);
            texts.chain([&mut row.implementation]).for_each(|text| *text = shorten_paths(text));
        }
    }
}

fn last_component(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}

fn shorten_paths(text: &str) -> String {
    let words = text.split_inclusive(|c: char| c.is_whitespace() || "`'\"(=[,".contains(c));
    words
        .map(
            |word| if word.starts_with('/') && word[1..].contains('/') { last_component(word) } else { word },
        )
        .collect()
}
