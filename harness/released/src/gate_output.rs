//! Renders the released forms of a report and a proof.

use std::path::Path;

use consensus_bench_compare::view;
use consensus_bench_data::files::{FileError, write_atomically};
use consensus_bench_gate::gate::ReleasedProof as Proof;
use consensus_bench_gate::gate::output::{self, OutputError, OutputFormat, ProofFormat};
use consensus_bench_gate::gate::released::GateReport;

/// Renders a report in the given format, with a trailing line break.
pub fn render(report: &GateReport, format: OutputFormat) -> Result<String, OutputError> {
    match format {
        OutputFormat::Json => Ok(output::json(report)?),
        _ => output::render(&report.into(), format),
    }
}

/// Renders a report for a terminal with every changed value, whereas [`render`] gives each cause once.
pub fn render_details(report: &GateReport) -> String {
    view::full_text(&report.into()) + "\n"
}

/// Writes a report to a file atomically.
pub fn write(report: &GateReport, format: OutputFormat, path: &Path) -> Result<(), OutputError> {
    Ok(write_atomically(path, render(report, format)?.as_bytes())?)
}

/// Renders a proof in the given format, with a trailing line break.
pub fn render_proof(proof: &Proof, format: ProofFormat) -> Result<String, serde_json::Error> {
    output::render_proof(&proof.into(), format)
}

/// Writes a proof to a file atomically.
pub fn write_proof(proof: &Proof, format: ProofFormat, path: &Path) -> Result<(), FileError> {
    output::write_proof(&proof.into(), format, path)
}
