//! Profiles that show how a commit's CPU time is spent and where a request waits.
//!
//! [`Sampling`] samples the stacks of the process under load. [`attribute`] assigns each stack to a crate, a function
//! and a kind of work, using one table of rules. [`ProfileFiles`] stores the results in a folder: `profile.pb`,
//! `stacks.folded`, `flamegraph.svg`, `profile.json` and, for the adapter author's own functions, `places.json`. This
//! is the only crate that uses pprof, inferno and dhat.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod allocations;
mod attribution;
mod authors;
pub mod command;
mod culprits;
mod difference;
mod edited;
mod exit_code;
mod files;
mod flame_graph;
mod floors;
pub mod growing;
mod grown;
mod growth;
mod instructions;
mod library_share;
mod life;
mod line_costs;
mod lines;
mod load;
mod names;
mod of_run;
mod origin;
mod outline;
mod owners;
mod places;
mod profiled_build;
mod profiler;
mod regression;
mod rules;
mod sampling;
mod sensitivity;
mod simulated;
mod stacks;
mod stuck;
mod take;
mod text;
mod unmeasured;
mod waits;
mod work;
mod workloads;

pub(crate) use allocations::HeapProfile;
pub use allocations::{AllocationSite, AllocationSites, HeapProfileError, SeenHeap};
pub use attribution::{
    Attribution, CpuShare, FEWEST_SAMPLES, PROFILE_SCHEMA_VERSION, ProfiledLoad, ProfiledWorkload,
    SamplingFacts, ValueWithInterval, attribute,
};
pub use authors::EditablePackages;
pub use difference::{ComparedCost, CostChange, Difference, difference};
pub(crate) use files::PLACES_FILE;
pub use files::{PROFILE_FOLDER, ProfileError, ProfileFiles};
pub use flame_graph::FlameGraphError;
pub(crate) use floors::over_floor;
pub use grown::FunctionSamples;
pub use growth::Size;
pub use library_share::sample_owners;
pub use life::run_life_here;
pub use line_costs::LineCost;
pub use lines::SampledLines;
pub use load::{LoadRecord, run_load};
pub(crate) use load::{WatchedLoad, watch_load};
pub use names::implementing_type;
pub(crate) use names::short_name;
pub use of_run::{
    FoundAllocations, FoundProfile, StoredProfiles, allocations_of, is_profile_of, profiles_of,
};
pub(crate) use origin::Origin;
pub use owners::{Owner, Owners};
pub use places::{CodePlace, CpuCost, FunctionCosts, MeasuredLoad};
pub use profiled_build::ProfiledBuild;
pub use profiler::Profiles;
pub use regression::sample_block;
pub use rules::WorkCategory;
pub(crate) use sampling::{Causes, SeenCauses};
pub use sampling::{CountedEvent, LocatableSamples, NO_LINE_TABLES, Samples, Sampling, SamplingError};
pub use sensitivity::Sensitivity;
pub use simulated::is_simulated;
pub use stacks::{FoldedError, FoldedStacks, Frame, Stack};
pub use stuck::stack_of_thread;
pub use take::{TakenProfile, profile_benchmark, take_profile};
pub(crate) use text::{allocations_text, difference_text, profile_text};
pub use waits::{PhaseWait, RuntimeUse, Waits};
pub use work::FunctionWork;
pub use workloads::sample_workloads;
