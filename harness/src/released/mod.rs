//! Re-exports, by name, the items of the inner crates that released commits exported. Nothing else in those crates is
//! reachable, so a new `pub` item there is not released by accident. `tests/it/api.rs` checks these paths, and rejects
//! re-exports of globs and whole modules here.
//!
//! This file has the documented modules. The hidden modules remain for the programs that use them.

pub(crate) mod core_modules;
pub(crate) mod tool_modules;

/// The allocator that counts heap allocations per commit.
pub mod resources {
    pub use consensus_bench_run::resources::CountingAllocator;
    #[doc(hidden)]
    pub use consensus_bench_run::resources::{
        CLUSTER_THREAD, GENERATOR_THREAD, HeapCounts, HeapSpent, MemoryGrowth, SAMPLER_THREAD, Sampler,
        ThreadHeapCounts, memory_growth, resource_metrics, within,
    };
}

/// Results as plain data, as stored in `results.json`.
pub mod results {
    pub use consensus_bench_data::results::{
        Advice, Analysis, Basis, Better, Bottleneck, Cell, CellLoad, Change, Class, ClusterConduct,
        ClusterQuorums, Confidence, Cost, Costs, Crossing, CurveComparison, CurveOutcome, CurvePoint,
        ELECTION_WINDOW, Effect, Estimate, Evidence, ExactCell, ExactResult, FEWEST_BEYOND, FOLLOWS_MARK,
        FaultCycle, FaultResult, FaultTimeline, FsyncCalibration, Goal, GrowthFit, Interval, Knee, KneeLimit,
        Knob, KnownMetric, Machine, Manifest, MemoryLevel, Metric, NO_OP, NotFitted, NotRanked, Number,
        NumberKind, OF, OF_FAULTS, OF_GROUPS, OF_PHASES, OF_PROGRAMS, OF_SIZES, OUTSIDE_STALLS, Outcome,
        PhaseResult, Place, Places, Qualified, Ranking, Ratio, Recommendation, RegisterCheck, ReplicaConduct,
        Resource, ResourceSample, ResourceUse, SCHEMA_VERSION, STALLED_SHARE, Safety, Sample, Scalability,
        ScalabilityCell, SettingValues, Severity, Status, Symptom, THROTTLED_SHARE, THROUGH_PIPE,
        ThroughputSummary, TimingUsed, UslFit, Verdict, Withheld, Writes, guarantee_in_words, head_of,
        is_only_loss, left_out, may_leave_out, may_lose_writes, outside_or_all, quorums_in_words, shown_as,
    };
    pub use consensus_bench_released::results::{RunResults, ScenarioResult, verdict_of};
}

/// Scenarios as plain data, which are parsed from TOML and validated before anything runs.
pub mod scenario {
    pub use consensus_bench_data::scenario::{
        Arrivals, CostsConfig, DiskTrouble, ExactPlan, FaultConfig, FaultKind, FaultPlan, FaultTarget, Hooks,
        KneeSearch, MOST_GENERATORS, NamedCosts, NetworkConfig, Phase, PhaseKind, Place, PlannedFault,
        Procedure, Ramp, ScenarioError, Series, StorageConfig, Sweep, Target, TimingConfig, TransportKind,
        USUAL_SEED, VirtualFaultPlan, Where, WorkCosts, use_profile, usual_profile,
    };
    pub use consensus_bench_released::scenario::{
        Measure, Scenario, find, parse, profile, read, read_with_place,
    };
}

/// The registry: protocols by name, each with its configuration.
pub mod suite {
    pub use consensus_bench_run::settle::job_of;
    pub use consensus_bench_run::suite::{Microbenchmark, Primitive, Registration, Suite, SuiteError};
}
