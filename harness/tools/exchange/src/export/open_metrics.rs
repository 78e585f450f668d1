//! OpenMetrics text (<https://prometheus.io/docs/specs/om/open_metrics_spec/>), which Prometheus and its node
//! exporter's textfile collector read.
//!
//! Each metric becomes a family of gauges, and each row becomes a series in that family, distinguished by labels. The
//! lower and upper ends of confidence intervals are separate families.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use consensus_bench_data::metric::Part;
use consensus_bench_data::results::NumberKind;

use super::{ExportedFile, ExportedNumber, Remark};

/// The prefix of every family's name.
const PREFIX: &str = "consensus_bench_";

/// The help text and the samples of each family, by name. A sample consists of its labels and its value.
type Families = BTreeMap<String, (String, Vec<(String, f64)>)>;

/// Returns a single file with all numbers.
pub(super) fn files(numbers: &[ExportedNumber], output: &Path) -> (Vec<ExportedFile>, Vec<Remark>) {
    let mut families = Families::new();
    for number in numbers {
        let metric = number.metric;
        let key = &metric.key;
        let (measured, host) = match key.part() {
            Part::Host(host) => (key.at(Part::Whole).to_string(), Some(host.as_str())),
            _ => (metric.key.to_string(), None),
        };
        let labels = format_labels(number, host);
        let name = format!("{PREFIX}{}", sanitise_name(&measured));
        let mut add = |name: String, help: String, value: f64| {
            let (_, samples) = families.entry(name).or_insert_with(|| (help, Vec::new()));
            samples.push((labels.clone(), value));
        };
        let unit = if metric.unit.is_empty() { "1" } else { &metric.unit };
        add(name.clone(), format!("{measured} in {unit}"), number.value());
        if let Some((lower, upper)) = number.interval() {
            for (ending, what, value) in [("lower", "lower", lower), ("upper", "upper", upper)] {
                add(
                    format!("{name}_{ending}"),
                    format!("{what} end of the 95 % interval of {measured}"),
                    value,
                );
            }
        }
    }
    (
        vec![ExportedFile { path: output.into(), text: format_families(&families), numbers: numbers.len() }],
        Vec::new(),
    )
}

fn format_families(families: &Families) -> String {
    let mut text = String::new();
    for (name, (help, samples)) in families {
        // Writing to a `String` cannot fail.
        writeln!(text, "# TYPE {name} gauge\n# HELP {name} {}", escaped(help)).ok();
        for (labels, value) in samples {
            writeln!(text, "{name}{{{labels}}} {value:?}").ok();
        }
    }
    text + "# EOF\n"
}

fn format_labels(number: &ExportedNumber, host: Option<&str>) -> String {
    let result = number.result;
    let kind = number.qualified.kind;
    let variant = result.variant.join(" ");
    let disturbed = if result.disturbed.is_empty() { "no" } else { "yes" };
    [
        ("scenario", result.scenario.name.as_str()),
        ("protocol", &result.protocol),
        ("network", result.network_name()),
        ("storage", result.scenario.storage.name()),
        ("disturbed", disturbed),
    ]
    .into_iter()
    .chain((!variant.is_empty()).then_some(("variant", variant.as_str())))
    .chain(host.map(|host| ("host", host)))
    .chain(Some(("kind", kind.name())).filter(|_| !matches!(kind, NumberKind::Exact | NumberKind::Measured)))
    .map(|(name, value)| format!("{name}=\"{}\"", escaped(value)))
    .collect::<Vec<_>>()
    .join(",")
}

/// Escapes `text` for use as a label's value.
pub fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', " ")
}

/// Replaces every character other than an ASCII letter or digit with `_`.
fn sanitise_name(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}
