//! Re-exports, by name, the items of the inner crates that released commits exported. Nothing else in those crates is
//! reachable, so a new `pub` item there is not released by accident. `tests/it/api.rs` checks these paths, and rejects
//! re-exports of globs and whole modules here.
//!
//! This file has the documented modules. The hidden modules remain for the programs that use them.

pub(crate) mod core_modules;
pub(crate) mod tool_modules;

/// The allocator that counts heap allocations per commit.
pub mod resources {
    #[doc(hidden)]
    pub use consensus_bench_released::measure::resource_metrics;
    #[doc(hidden)]
    pub use consensus_bench_run::resources::{
        CLUSTER_THREAD, GENERATOR_THREAD, HeapCounts, HeapSpent, MemoryGrowth, SAMPLER_THREAD, Sampler,
        ThreadHeapCounts, memory_growth, within,
    };
    pub use consensus_bench_run::resources::{Counting, CountingAllocator};
}

/// Results as plain data, as stored in `results.json`.
pub mod results {
    pub use consensus_bench_data::results::{
        Advice, Analysis, Basis, Better, Bottleneck, Cell, CellLoad, Change, Class, ClusterConduct,
        ClusterQuorums, Confidence, Cost, Costs, Crossing, CurveComparison, CurveOutcome, CurvePoint, Effect,
        Estimate, Evidence, FEWEST_BEYOND, FOLLOWS_MARK, FaultCycle, FaultTimeline, FsyncCalibration, Goal,
        GrowthFit, Interval, Knee, KneeLimit, Knob, Machine, Manifest, MemoryLevel, NO_OP, NotFitted,
        NotRanked, NumberKind, OF, OF_PROGRAMS, OUTSIDE_STALLS, Outcome, Place, Places, Qualified, Ranking,
        Ratio, Recommendation, RegisterCheck, ReplicaConduct, Resource, ResourceSample, ResourceUse,
        SCHEMA_VERSION, Safety, Sample, Scalability, ScalabilityCell, SettingValues, Severity, Status,
        Symptom, ThroughputSummary, TimingUsed, UslFit, Verdict, Withheld, Writes, guarantee_in_words,
        is_only_loss, may_leave_out, may_lose_writes, outside_or_all, quorums_in_words,
    };
    pub use consensus_bench_data::stored::shown_as;
    pub use consensus_bench_released::metrics::{
        ELECTION_WINDOW, KnownMetric, Metric, Number, OF_FAULTS, OF_GROUPS, OF_PHASES, OF_SIZES,
        STALLED_SHARE, THROTTLED_SHARE, THROUGH_PIPE, head_of, left_out,
    };
    pub use consensus_bench_released::parts::{ExactCell, ExactResult, FaultResult, PhaseResult};
    pub use consensus_bench_released::results::{RunResults, ScenarioResult, verdict_of};
}

/// Scenarios as plain data, which are parsed from TOML and validated before anything runs.
pub mod scenario {
    pub use consensus_bench_data::scenario::{
        Arrivals, CostsConfig, DiskTrouble, ExactPlan, FaultConfig, FaultKind, FaultPlan, FaultTarget, Hooks,
        KneeSearch, MOST_GENERATORS, NamedCosts, NetworkConfig, Phase, PhaseKind, Place, Placement as Where,
        PlannedFault, Procedure, Ramp, ScenarioError, Series, StorageConfig, Sweep, Target, TimingConfig,
        TransportKind, USUAL_SEED, VirtualFaultPlan, WorkCosts, use_profile, usual_profile,
    };
    pub use consensus_bench_released::scenario::{
        Measure, Scenario, find, parse, profile, read, read_with_place,
    };
}

/// The registry: protocols by name, each with its configuration.
pub mod suite {
    pub use consensus_bench_released::planned::job_of;
    pub use consensus_bench_run::suite::{Microbenchmark, Primitive, Registration, Suite, SuiteError};
}
