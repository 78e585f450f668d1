//! Renders a proof for a terminal, a pull request or a program.

use std::path::Path;

use clap::ValueEnum;
use consensus_bench_compare::view::Value;
use consensus_bench_compare::view::words::sanitize;
use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_data::sharing::shared_text;
use consensus_bench_table::Table;

use super::words::{
    format_signed_percent, format_thousands, headline, may_weaken_guarantee, measured_name, sentences,
};
use super::{Proof, ProofJson, ProofVerdict};
use consensus_bench_compare::verdict::{SideDescription, Tier};
use consensus_bench_compare::view::markdown::text;

/// The output format of a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ProofFormat {
    /// A paragraph for a terminal
    Text,
    /// To attach to a pull request
    Markdown,
    /// For programs
    Json,
}

/// Renders a proof in the given format, with a trailing line break.
pub(crate) fn render_proof(proof: &Proof, format: ProofFormat) -> Result<String, serde_json::Error> {
    Ok(match format {
        ProofFormat::Text => paragraph(proof),
        ProofFormat::Markdown => shared_text(&markdown(proof)),
        ProofFormat::Json => serde_json::to_string_pretty(&ProofJson::from(proof))? + "\n",
    })
}

/// Writes a proof to a file atomically.
pub(crate) fn write_proof(proof: &Proof, format: ProofFormat, path: &Path) -> Result<(), FileError> {
    let text = render_proof(proof, format)
        .map_err(|error| FileError::NotJson { path: path.into(), reason: error.to_string() })?;
    write_atomically(path, text.as_bytes())
}

fn paragraph(proof: &Proof) -> String {
    let notes = proof.notes.iter().map(|note| format!("Note: {}.", sanitize(note)));
    let all: Vec<String> = sentences(proof).into_iter().chain(notes).collect();
    format!("{}\n{}\n\nTo repeat:\n  {}\n", headline(proof), all.join(" "), proof.reproduce.join("\n  "))
}

fn markdown(proof: &Proof) -> String {
    let mut page = format!("### {}\n\n", text(&headline(proof)));
    for sentence in sentences(proof) {
        page += &format!("- {}\n", text(&sentence));
    }
    page += &measurements_table(proof);
    page += &counts_table(proof);
    page += &format!("\n**How it was measured.** {}\n", describe_method(proof));
    for note in proof.notes.iter().map(|note| text(note)) {
        page += &format!("\nNote: {note}.\n");
    }
    page + &format!(
        "\nTo repeat it, in a clone of the benchmark's repository:\n\n```sh\n{}\n```\n",
        proof.reproduce.join("\n")
    )
}

fn measurements_table(proof: &Proof) -> String {
    let findings = proof.speed.iter().flat_map(|speed| &speed.findings);
    let rows = findings.filter_map(|finding| {
        let shift = finding.shift?;
        let [before, after] = Value { tier: Tier::Paired, finding }.sides_text();
        // One pair of long lives gives no interval.
        let [lower, upper] = [shift.lower, shift.upper].map(format_signed_percent);
        let interval = if shift.lower < shift.upper { format!("{lower} to {upper}") } else { String::new() };
        Some([measured_name(finding), before, after, format_signed_percent(shift.relative), interval])
    });
    table(Table::new(&["measured", "base", "head", "change", "95 % interval"]).with_rows(rows))
}

fn counts_table(proof: &Proof) -> String {
    let changed = proof.changed_counts();
    let rows = changed.iter().map(|count| {
        let others = if count.others > 0 { format!(", and {} more", count.others) } else { String::new() };
        let mark = if may_weaken_guarantee(count) { " (guarantees depend on it)" } else { "" };
        [
            format!("{}{mark}", sanitize(&count.name)),
            count.values.clone().unwrap_or_default(),
            format!("{}{others}", sanitize(&count.location)),
        ]
    });
    table(Table::new(&["counted", "base → head", "scenario, cluster and load"]).with_rows(rows))
}

fn table(table: Table) -> String {
    if table.is_empty() { String::new() } else { format!("\n{}\n", table.right_aligned(&[]).markdown()) }
}

/// Describes the method for a reader who does not know this program.
fn describe_method(proof: &Proof) -> String {
    let side = |side: &SideDescription| {
        side.commit.as_deref().map_or_else(|| text(&side.name), |commit| format!("`{commit}`"))
    };
    let libraries: Vec<String> = proof
        .libraries
        .iter()
        .map(|library| {
            let commit = library.commit.as_ref().map(|commit| match commit.strip_suffix('+') {
                Some(commit) => format!(" at commit `{commit}` with changes that are not committed"),
                None => format!(" at commit `{commit}`"),
            });
            format!("`{}` {}{}", library.package, library.version, commit.unwrap_or_default())
        })
        .collect();
    let change = match libraries.is_empty() {
        true => format!("commit {} was compared with {}", side(&proof.head), side(&proof.base)),
        false => format!(
            "{} was compared with the published version, in the adapter of commit {}",
            libraries.join(" and "),
            side(&proof.head)
        ),
    };
    let mut method = format!(
        "consensus-bench, a benchmark of consensus protocols, runs `{}` ({}) as a cluster of replicas, loads it with clients, and checks every answer; {change}.",
        sanitize(&proof.protocol),
        text(&proof.implementation)
    );
    if proof.counts.is_some() {
        method +=
            " Counts come from clusters simulated in virtual time, so they are the same on every machine.";
    }
    if proof.safety.is_some() {
        let byzantine = match proof.byzantine_schedules {
            0 => String::new(),
            count => format!(", at least {} of them with a Byzantine replica", format_thousands(count)),
        };
        method += &format!(
            " {} seeded schedules of crashes, partitions, pauses, and lost, delayed and duplicated messages were \
             simulated{byzantine}; agreement, durability, linearizability and liveness were checked after each.",
            format_thousands(proof.schedules)
        );
    }
    if proof.speed.is_some() {
        let machine = &proof.machine;
        method += &format!(
            " To measure speed, both versions ran interleaved, in separate processes, on {} ({} cores).",
            text(&machine.cpu_model),
            machine.cores
        );
    }
    if proof.verdict == ProofVerdict::Unsafe {
        method += " Speed was not measured, because a guarantee is violated.";
    }
    method
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prove::samples;
    use consensus_bench_compare::verdict::FindingVerdict;

    #[test]
    fn a_proof_is_a_paragraph() {
        insta::assert_snapshot!(paragraph(&samples::proven().judged()));
    }

    #[test]
    fn a_maintainer_who_never_heard_of_it_gets_all_that_it_rests_on() {
        let fewer = samples::with_count("messages_per_commit", 8.08, 7.08, FindingVerdict::Improved);
        insta::assert_snapshot!(markdown(&fewer.judged()));
    }

    #[test]
    fn every_other_end_says_why() {
        let ends = [
            Proof { conformance: None, safety: None, speed: None, ..samples::below_the_floor() },
            samples::failing_test(),
            samples::with_cpu_time(FindingVerdict::Regressed, 0.05),
            samples::with_cpu_time(FindingVerdict::Inconclusive, 0.001),
            Proof { schedules: 30_000, ..samples::proven() },
            Proof { same_program: true, speed: None, ..samples::proven() },
        ];
        let told =
            ends.map(|proof| paragraph(&proof.judged()).lines().take(2).collect::<Vec<_>>().join("\n"));
        insta::assert_snapshot!(told.join("\n\n"));
    }
}
