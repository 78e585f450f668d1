//! Statistics, as pure functions over samples.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod bootstrap;
mod change_points;
mod cholesky;
#[cfg(test)]
mod coverage;
mod harmonic;
mod hodges_lehmann;
mod holm;
mod jackknife;
mod levenberg_marquardt;
mod median;
mod non_negative;
mod paired;
mod posynomial;
mod power_law;
mod quantiles;
mod queueing;
mod ratio;
mod rise;
mod round;
mod signed_rank;
mod student;
mod theil_sen;
mod usl;
mod wilson;
mod zipf;

pub(crate) use bootstrap::INTERVAL_LEVEL;
pub use bootstrap::bootstrap_interval;
pub use change_points::{ChangePoint, FEWEST_BETWEEN, FEWEST_VALUES, change_points};
pub use harmonic::harmonic_mean;
pub use hodges_lehmann::{hodges_lehmann, hodges_lehmann_interval};
pub use holm::holm;
pub use jackknife::{jackknife_interval, jackknife_plus};
pub use median::{FEWEST_FOR_MEDIAN, median, median_interval};
pub use non_negative::{NonNegativeFit, fit_non_negative};
pub use paired::{PairedShift, log_ratios};
pub use posynomial::Posynomial;
pub use power_law::{PowerLaw, power_law};
pub use quantiles::{Spread, nearest_rank};
pub use queueing::{congestion, mg1_mean_wait, mm1_response_quantile};
pub use ratio::{Estimate, ratio, relative_change};
pub use rise::{FEWEST_FOR_RISE, rises_throughout};
pub use round::Round;
pub use signed_rank::signed_rank_p;
pub use student::Mean;
pub use theil_sen::theil_sen;
pub use usl::{Interval, LoadPoint, Usl, UslError, UslFit, UslIntervals, fit_usl};
pub use wilson::wilson_interval;
pub use zipf::zipf_exponent;
