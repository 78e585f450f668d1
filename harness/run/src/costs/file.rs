//! Locates, reads, writes and validates the calibration file.

use std::path::{Path, PathBuf};

use consensus_bench_data::files::{Document, FileError, write_atomically};
use consensus_bench_store::Store;
use thiserror::Error;

use super::{Calibration, ProtocolCosts, SCHEMA_VERSION};

/// The name of the file, within the machine's folder.
pub(crate) const COSTS_FILE: &str = "costs.json";
const COSTS: Document = Document { what: "costs", version: SCHEMA_VERSION };

/// The reason why calibrated costs are unavailable. The message is one line and names the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum CalibrationError {
    /// Nothing was measured on this machine.
    #[error("{}: no costs were measured on this machine: run `cargo consensus-bench calibrate`", path.display())]
    Missing {
        /// The expected path of the file.
        path: PathBuf,
    },
    /// The calibration has other protocols, but not this one.
    #[error(
        "{protocol}: its costs were not measured: run `cargo consensus-bench calibrate --protocol {protocol}`"
    )]
    NotCalibrated { protocol: String },
    /// The costs were measured on another machine, or before this machine's kernel or compiler changed.
    #[error(
        "{}: measured on another machine ({measured_on}, this one is {here}): run `cargo consensus-bench calibrate`",
        path.display()
    )]
    OtherMachine { path: PathBuf, measured_on: String, here: String },
    /// The file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Returns the path of this machine's costs: beside its committed baselines, or in the home folder when outside a
/// workspace.
pub fn costs_path(store: &Store) -> PathBuf {
    store.machine_file(COSTS_FILE)
}

/// Writes a calibration atomically, creating its folder if necessary.
pub fn write(path: &Path, calibration: &Calibration) -> Result<(), CalibrationError> {
    let unwritable = |source| FileError::Unwritable { path: path.into(), source };
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).map_err(unwritable)?;
    }
    let text = serde_json::to_string_pretty(calibration).map_err(|error| unwritable(error.into()))?;
    // Do not write a file that would be refused when it is read.
    parse(path, &text)?;
    Ok(write_atomically(path, (text + "\n").as_bytes())?)
}

/// Reads a calibration.
pub fn read(path: &Path) -> Result<Calibration, CalibrationError> {
    match COSTS.read(path) {
        Err(FileError::Missing { path }) => Err(CalibrationError::Missing { path }),
        found => check(path, found?),
    }
}

/// Reads a calibration, which must come from the machine with this fingerprint.
pub fn read_for(path: &Path, fingerprint: &str) -> Result<Calibration, CalibrationError> {
    let found = read(path)?;
    if found.machine.fingerprint == fingerprint {
        return Ok(found);
    }
    Err(CalibrationError::OtherMachine {
        path: path.into(),
        measured_on: found.machine.fingerprint,
        here: fingerprint.into(),
    })
}

/// Parses a calibration from text. `path` is used only in errors.
pub fn parse(path: &Path, text: &str) -> Result<Calibration, CalibrationError> {
    check(path, COSTS.parse(path, text.as_bytes())?)
}

/// Returns the reason why an unreadable file may be overwritten: it is corrupt or outdated. Returns `None` if the file
/// may be valid, and only this system or this version cannot read it.
pub fn reason_to_replace(error: &FileError) -> Option<String> {
    match error {
        FileError::CutOff { .. } => Some("it is truncated".into()),
        FileError::NotJson { .. } => Some("it is not JSON".into()),
        FileError::WrongShape { reason, .. } => {
            Some(format!("it is damaged or from an earlier version ({reason})"))
        }
        _ => None,
    }
}

/// Creates the folder for `path` and checks that it is writable, so that a command fails before minutes of measuring
/// instead of afterwards.
pub fn make_room(path: &Path) -> Result<(), FileError> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let tried = std::fs::create_dir_all(folder).and_then(|()| tempfile::tempfile_in(folder));
    tried.map(drop).map_err(|source| FileError::Unwritable { path: path.into(), source })
}

/// Recovers the intact protocol costs from a corrupt file of this machine, up to the point of corruption.
pub fn whole_costs(text: &str, fingerprint: &str) -> Vec<ProtocolCosts> {
    let Some((head, mut rest)) = text.split_once("\"protocols\": [") else { return Vec::new() };
    let says = |key: &str, value: String| head.contains(&format!("\"{key}\": {value}"));
    // Version 1 is not recovered, because it stores a protocol's disturbances elsewhere in the file.
    let version = (2..=SCHEMA_VERSION).find(|version| says("schema_version", format!("{version},")));
    let Some(version) = version.filter(|_| says("fingerprint", format!("\"{fingerprint}\""))) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    loop {
        let mut costs = serde_json::Deserializer::from_str(rest).into_iter::<ProtocolCosts>();
        let Some(Ok(mut one)) = costs.next() else { return found };
        rest = rest[costs.byte_offset()..].trim_start().trim_start_matches(',');
        if one.check().is_ok() {
            if version < 3 {
                correct_message_counts(&mut one);
            }
            found.push(one);
        }
    }
}

impl ProtocolCosts {
    /// Refuses costs that are negative or not finite.
    fn check(&self) -> Result<(), String> {
        let named = self.costs.named().into_iter().chain([("resume_ns", self.resume_ns)]);
        for (name, cost) in named {
            if !(cost >= 0.0 && cost.is_finite()) {
                return Err(format!("{}: {name} = {cost} is below 0", self.protocol));
            }
        }
        Ok(())
    }
}

fn check(path: &Path, mut found: Calibration) -> Result<Calibration, CalibrationError> {
    /// The upgrade of a file compares each of its disturbances with each protocol.
    const MAX_PROTOCOLS: usize = 1_000;
    let broken =
        |reason: String| COSTS.wrong(path, reason + "; remove it and run `cargo consensus-bench calibrate`");
    if found.protocols.len() > MAX_PROTOCOLS {
        return Err(broken(format!("it has more than {MAX_PROTOCOLS} protocols")).into());
    }
    upgrade_schema(&mut found);
    found.protocols.iter().try_for_each(ProtocolCosts::check).map_err(broken)?;
    for (name, spread) in found.machine_times.spreads() {
        if !spread.is_valid() {
            return Err(broken(format!("{name}: quantiles do not ascend from 0 to 1")).into());
        }
    }
    Ok(found)
}

fn upgrade_schema(found: &mut Calibration) {
    if found.schema_version < 2 {
        distribute_disturbances(found);
    }
    if found.schema_version < 3 {
        found.protocols.iter_mut().for_each(correct_message_counts);
    }
    found.schema_version = SCHEMA_VERSION;
}

/// Corrects costs from version 2 and earlier. They omitted received messages for libraries with their own runtime
/// (those without wake-ups), so each sent message seemed to cost twice as much.
fn correct_message_counts(costs: &mut ProtocolCosts) {
    if costs.cells.iter().all(|cell| cell.wake_ups == 0.0) {
        costs.cells.iter_mut().for_each(|cell| cell.messages *= 2.0);
        costs.costs.message_ns /= 2.0;
    }
}

/// Distributes the disturbances of a version 1 file: each protocol gets all of them, except those that name another
/// protocol.
fn distribute_disturbances(found: &mut Calibration) {
    let prefixes: Vec<String> = found.protocols.iter().map(|costs| format!("{}: ", costs.protocol)).collect();
    let about = |reason: &str| prefixes.iter().position(|prefix| reason.starts_with(prefix));
    for reason in &found.disturbed {
        match about(reason) {
            Some(index) => found.protocols[index].disturbed.push(reason[prefixes[index].len()..].into()),
            None => found.protocols.iter_mut().for_each(|costs| costs.disturbed.push(reason.clone())),
        }
    }
    found.disturbed.retain(|reason| about(reason).is_none());
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::machine;
    use consensus_bench_stats::Spread;

    use super::super::{FittedCell, MachineTimes, ProtocolCosts, WorkCosts};
    use super::*;

    fn sample() -> Calibration {
        let spread = Spread::of(vec![10, 20, 30_000]);
        let cell =
            FittedCell { replicas: 3, measured_ns: 1234.5, fitted_ns: 1300.0, ..FittedCell::default() };
        Calibration {
            schema_version: SCHEMA_VERSION,
            calibrated_unix_s: 1_700_000_000,
            harness_version: "0.1.0".into(),
            machine: machine::describe(),
            disturbed: vec!["someone else".into()],
            machine_times: MachineTimes {
                resume: spread.clone(),
                hand_over: spread.clone(),
                link_lateness: spread.clone(),
                flush: spread,
            },
            protocols: vec![ProtocolCosts {
                protocol: "raft-rs".into(),
                implementation: "raft".into(),
                calibrated_unix_s: 1_700_000_000,
                disturbed: vec!["a late thread".into()],
                costs: WorkCosts { wake_up_ns: 812.25, byte_ns: 0.125, ..WorkCosts::default() },
                resume_ns: 20_000.0,
                cells: vec![cell],
                fit_error_median: 0.05,
                fit_error_max: 0.1,
            }],
        }
    }

    #[test]
    fn a_calibration_reads_back_as_it_was_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("machine").join(COSTS_FILE);
        write(&path, &sample()).unwrap();
        assert_eq!(read(&path).unwrap(), sample());
        assert_eq!(read(&path).unwrap().of("raft-rs").unwrap().costs.wake_up_ns, 812.25);
    }

    #[test]
    fn version_1_disturbances_are_assigned_to_protocols() {
        let mut old = sample();
        old.schema_version = 1;
        old.protocols[0].disturbed.clear();
        old.protocols.push(ProtocolCosts { protocol: "abd".into(), ..old.protocols[0].clone() });
        old.disturbed = vec!["threads waited".into(), "abd: missed".into()];
        let text = serde_json::to_string(&old).unwrap();
        let found = parse(Path::new("costs.json"), &text).unwrap();
        let of_protocols: Vec<_> = found.protocols.iter().map(|costs| costs.disturbed.clone()).collect();
        assert_eq!(of_protocols, [vec!["threads waited"], vec!["threads waited", "missed"]]);
        assert_eq!(found.disturbed, ["threads waited"]);
        assert_eq!(found.schema_version, SCHEMA_VERSION);
        assert_eq!(
            found.disturbances(),
            ["this machine: threads waited", "raft-rs: threads waited", "abd: threads waited", "abd: missed"]
        );
    }

    #[test]
    fn version_2_costs_are_corrected_for_received_messages() {
        let mut old = sample();
        old.schema_version = 2;
        old.protocols[0].costs.message_ns = 5_000.0;
        old.protocols[0].cells[0].messages = 4.0;
        let mut counted = old.protocols[0].clone();
        counted.cells[0].wake_ups = 2.0;
        old.protocols.push(counted);
        let text = serde_json::to_string(&old).unwrap();
        let found = parse(Path::new("costs.json"), &text).unwrap();
        let messages = |costs: &ProtocolCosts| (costs.costs.message_ns, costs.cells[0].messages);
        assert_eq!([0, 1].map(|index| messages(&found.protocols[index])), [(2_500.0, 8.0), (5_000.0, 4.0)]);
    }

    #[test]
    fn version_3_costs_are_kept_as_they_are() {
        let text = serde_json::to_string(&Calibration { schema_version: 3, ..sample() }).unwrap();
        assert_eq!(parse(Path::new("costs.json"), &text).unwrap(), sample());
    }

    #[test]
    fn intact_costs_are_recovered_from_a_corrupt_file() {
        let mut whole = sample();
        whole.protocols.push(ProtocolCosts { protocol: "abd".into(), ..whole.protocols[0].clone() });
        let text = serde_json::to_string_pretty(&whole).unwrap();
        let here = &whole.machine.fingerprint;
        let names = |text: &str, here: &str| -> Vec<String> {
            whole_costs(text, here).into_iter().map(|costs| costs.protocol).collect()
        };
        assert_eq!(names(&text, here), ["raft-rs", "abd"]);
        let second = text.find("\"abd\"").unwrap();
        assert_eq!(names(&text[..second + 20], here), ["raft-rs"]);
        assert_eq!(names(&text.replacen("812.25", "-3.0", 1), here), ["abd"]);
        assert!(names(&text[..text.len() / 4], here).is_empty());
        assert!(names(&text, "another").is_empty());
        let of_version =
            |version: u32| text.replace("\"schema_version\": 4", &format!("\"schema_version\": {version}"));
        assert_eq!(names(&of_version(2), here), ["raft-rs", "abd"]);
        assert!(names(&of_version(1), here).is_empty());
    }

    #[test]
    fn invalid_calibration_is_refused_in_one_line() {
        let good = serde_json::to_string(&sample()).unwrap();
        let later = good.replace("\"schema_version\":4", "\"schema_version\":9");
        let negative = good.replace("812.25", "-3.0");
        let odd = good.replacen("[0.05,10.0]", "[0.05,99.0]", 1);
        for (text, expected) in [
            (good[..good.len() / 2].to_string(), "costs.json: truncated (EOF"),
            ("[]".into(), "costs.json: invalid costs: "),
            (later, "written by a later version (schema 9, this one reads up to 4)"),
            (negative, "raft-rs: wake_up_ns = -3 is below 0"),
            (odd, "resume: quantiles do not ascend"),
            (good.replacen("\"disturbed\"", "\"disturbing\"", 1), "unknown field `disturbing`"),
        ] {
            let error = parse(Path::new("costs.json"), &text).unwrap_err().to_string();
            assert!(error.contains(expected) && error.lines().count() == 1, "{error}");
        }
        let error = read(Path::new("/nowhere/costs.json")).unwrap_err().to_string();
        assert!(error.contains("run `cargo consensus-bench calibrate`"), "{error}");
        let error = sample().of("zab").unwrap_err().to_string();
        assert!(error.contains("run `cargo consensus-bench calibrate --protocol zab`"), "{error}");
    }
}
