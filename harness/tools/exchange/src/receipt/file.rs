//! The file format of a receipt: JSON with a digest of its content, which does not depend on the formatting. The digest
//! detects corruption and edits. It is not a signature: anyone can recompute it, and only repeating the run shows that
//! a receipt is true.

use std::path::Path;

use serde_json::Value;

use super::Receipt;
use consensus_bench_data::files::{Document, FileError, RECEIPT, digest, write_atomically};

const DIGEST_FIELD: &str = "digest";
const NO_DIGEST_MESSAGE: &str = "it has no digest, so it is another kind of file; `cargo consensus-bench receipt RUN` makes a receipt of a run";

impl Receipt {
    /// Writes the receipt atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        let mut content =
            serde_json::to_value(self).map_err(|error| RECEIPT.wrong(path, error.to_string()))?;
        // A file has the lowest version that can express it.
        let has_plans = self.rows.iter().any(|row| row.work.is_some());
        content["schema_version"] = if has_plans { RECEIPT.version } else { 1 }.into();
        content[DIGEST_FIELD] = digest_of(content.clone()).into();
        write_atomically(path, format!("{content}\n").as_bytes())
    }

    /// Reads a receipt and verifies its digest.
    pub fn read(path: &Path) -> Result<Receipt, FileError> {
        let is_other_kind = || {
            Document { version: u32::MAX, ..RECEIPT }
                .read(path)
                .is_ok_and(|content: Value| content.get(DIGEST_FIELD).is_none())
        };
        match RECEIPT.read::<Value>(path) {
            Ok(content) => Receipt::from_json(path, content),
            Err(FileError::LaterVersion { .. }) if is_other_kind() => {
                Err(RECEIPT.wrong(path, NO_DIGEST_MESSAGE))
            }
            Err(error) => Err(error),
        }
    }

    pub(super) fn from_json(path: &Path, mut content: Value) -> Result<Receipt, FileError> {
        let written = content.as_object_mut().and_then(|fields| fields.remove(DIGEST_FIELD));
        let written = written.ok_or_else(|| {
            RECEIPT
                .wrong_kind(path, content.to_string().as_bytes())
                .unwrap_or_else(|| RECEIPT.wrong(path, NO_DIGEST_MESSAGE))
        })?;
        if written != digest_of(content.clone()) {
            return Err(RECEIPT.wrong(path, "it was changed after it was written; ask for the original"));
        }
        serde_json::from_value(content).map_err(|error| RECEIPT.wrong(path, error.to_string()))
    }
}

fn digest_of(mut content: Value) -> String {
    content.sort_all_objects();
    whole_floats_to_integers(&mut content);
    digest(content.to_string().as_bytes())
}

/// Converts floats without a fraction to integers, because JSON formatters may write `1` for `1.0`.
fn whole_floats_to_integers(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(whole_floats_to_integers),
        Value::Object(fields) => fields.values_mut().for_each(whole_floats_to_integers),
        _ => {
            if let Some(whole) =
                value.as_f64().filter(|&number| value.is_f64() && number as i64 as f64 == number)
            {
                *value = (whole as i64).into();
            }
        }
    }
}
