//! Exit codes by name.

/// Everything ran.
pub const EXIT_OK: u8 = 0;
/// The tool or a system under test failed.
pub const EXIT_TOOL: u8 = 1;
/// The command line or a file it names is wrong.
pub const EXIT_USAGE: u8 = 2;
/// A regression exceeds the tolerance.
pub const EXIT_REGRESSION: u8 = 3;
/// A verdict is inconclusive, and inconclusive verdicts were configured to fail.
pub const EXIT_INCONCLUSIVE: u8 = 4;
/// A baseline is missing or can't be compared with.
pub const EXIT_BASELINE: u8 = 5;
/// A safety check failed; numbers are withheld.
pub const EXIT_UNSAFE: u8 = 6;
/// Some or all of the responses that needed a safety check were not checked.
pub const EXIT_UNCHECKED: u8 = 7;
