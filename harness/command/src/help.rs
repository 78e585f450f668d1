//! The headings that `--help` lists flags under.
#![allow(missing_docs, reason = "each is its own text")]

pub const SELECTION: &str = "What to run";
pub const OVERRIDES: &str = "Scenario overrides";
pub const PLACEMENT: &str = "Where to run";
pub const SETTINGS: &str = "Protocol settings";
pub const MEASUREMENT: &str = "Measurement";
pub const SCHEDULES: &str = "Fault schedules";
pub const SEARCH: &str = "Search";
pub const ADAPTATION: &str = "Adapting a running cluster";
pub const BASE: &str = "What to compare with";
pub const VERDICT: &str = "Verdict";
pub const BASELINES: &str = "Baselines";
pub const HISTORY: &str = "History";
pub const OUTPUT: &str = "Output";
