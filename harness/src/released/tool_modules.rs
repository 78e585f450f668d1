//! Released modules of the tools that are hidden from the documentation.

#[doc(hidden)]
pub mod advice {
    pub use consensus_bench_advise::advice::{carry_over, is_defect, rank};
    pub use consensus_bench_advise::explain::{page, pages};
    pub use consensus_bench_advise::kept_advice::{ADVICE_FILE, read, write};
    pub use consensus_bench_advise::text::{markdown, text};
    pub use consensus_bench_advise::trial::goal_of;
    pub use consensus_bench_released::advice::{advise, background_of, on_code};
    pub use consensus_bench_released::results::bottlenecks;
    pub use consensus_bench_released::trial::{pair_of, verify};
    pub use consensus_bench_run::findings::{
        Background, CODE_RULES, CONNECTIONS, DISK_RULES, Facts, Finding, GENERATOR_LIMITED, NOT_SERVED,
        PROXY, RULES, Rule, TopFunctions as Places, TunableValue as Knob, UNBATCHED, find,
    };

    pub mod code_advice {
        pub use consensus_bench_advise::code_advice::{WORTH_A_LOOK, of_profile, source};
        pub use consensus_bench_released::advice::{in_a_line, of_newest};
    }
}

#[doc(hidden)]
pub mod calibration {
    pub use consensus_bench_model::calibration::{
        COSTS_FILE, Calibration, CalibrationDesign as Design, CalibrationError, CostModel, FittedCell,
        MachineTimes, ProtocolCosts, SCHEMA_VERSION, WorkCosts, fit, is_not_simulated, make_room,
        measure_flushes, measure_machine, measure_primitive, measure_protocol, measure_rare_flushes,
        of_this_machine, parse, read, read_for, reason_to_replace, slowness, whole_costs, within, write,
    };
    pub use consensus_bench_released::pair::check_costs;
    pub use consensus_bench_released::store::costs_path;
}

#[doc(hidden)]
pub mod compare {
    pub use consensus_bench_compare::{
        ComparedMetric, ComparedRow, Comparison, ExactChange, ExactComparison, ExactValues, JudgedComparison,
        Measurement as Reading, RanMetric, RanRow, RefusedRow, RelativeChange as Change, SettingDifference,
        Verdict, compare_exact,
    };
    pub use consensus_bench_released::compare::{
        Row, compare, compare_run_exact, paired_rows, same_scenario,
    };
    pub use consensus_bench_released::store::row_of;
}

#[doc(hidden)]
pub mod expectation {
    pub use consensus_bench_model::expectation::{
        ExpectedNumbers as Expected, HostSurvey, OUTAGE_WITHIN, RATE_WITHIN, Survey, Times, expected, keep,
        longest_flush, outage_of_stall,
    };
    pub use consensus_bench_released::model::against;
}

#[doc(hidden)]
pub mod explore {
    pub use consensus_bench_explore::{
        Action, Conditions, ExploreError, FailingSeed as Finding, Outcome, Promise, Schedule,
        ScheduleParameters as Plan, Shrunk, Step, Survey, SweepOptions as Sweep, SweepReport, Violation,
        differs_again, not_deterministic, run, shrink, survey, survey_varied, sweep, varied_differs_again,
    };
}

#[doc(hidden)]
pub mod export {
    pub use consensus_bench_exchange::export::{
        Export, ExportError, ExportedFile, Remark, ToolFormat, escaped,
    };
    pub use consensus_bench_released::exchange::export;
}

#[doc(hidden)]
pub mod gate {
    pub use consensus_bench_gate::gate::{
        CLIENTS, Conformance, FailedTest, GateError, GateOptions, Library, PAIRED_METRICS,
        PROOF_SCHEMA_VERSION, Patch, PatchError, ProgramComparison as Contest, Programs, ProofVerdict,
        ProveError, ProveOptions, ReferenceSource as Reference, ReleasedProof as Proof, SCHEDULES,
        UnitAndDirection as Known, as_typed, judge_programs as judge_contest, row,
    };
    pub use consensus_bench_gate::noise::blocked_unmeasured;
    pub use consensus_bench_released::gate::{
        Counted, count, false_verdicts, head_target, judge_counts, judge_safety, judge_targets, judge_values,
        prove, run_gate, run_named_pair, run_pair, scenarios_of,
    };

    pub mod instructions {
        pub use consensus_bench_gate::gate::instructions::{
            InstructionsError, NO_VALGRIND, Per, WorkloadCounts as Counted, has_valgrind, measure,
            measure_suite, not_run,
        };
        pub use consensus_bench_released::gate::judge_instructions as judge;
    }

    pub mod output {
        pub use consensus_bench_gate::gate::output::{
            LONGEST_COMMENT, MARKER, OutputError, OutputFormat, ProofFormat, ReportError,
        };
        pub use consensus_bench_released::gate_output::{
            render, render_details, render_proof, write, write_proof,
        };
    }

    pub mod policy {
        pub use consensus_bench_gate::gate::policy::{
            BuildPolicy, ExactPolicy, InstructionsPolicy, PairedPolicy, Policy, PolicyError,
            PolicyRule as Rule, Ruling, SafetyPolicy, TargetsPolicy,
        };
    }

    pub mod report {
        pub use consensus_bench_gate::gate::released::{
            Control, Finding, GATE_SCHEMA_VERSION, GateReport, TierReport,
        };
        pub use consensus_bench_gate::gate::report::{
            FindingVerdict, GateVerdict, Shift, SideDescription as Side, Tier, TierStatus,
            VerdictEffect as Effect,
        };
    }

    pub mod source {
        pub use consensus_bench_gate::gate::source::{Repository, SourceError, Worktree};
        pub use consensus_bench_released::gate::workspace;
    }
}

#[doc(hidden)]
pub mod history {
    pub use consensus_bench_history::{
        DEFAULT_NAMESPACE, DEFAULT_SIGNIFICANCE, Direction, EntryId, ExportFormat, Filter, HistoryError,
        KEEP_FOR_VARIABLE, LevelChange as Change, MOST_OBSERVATIONS, MetricPoint as Point,
        NAMESPACE_VARIABLE, Observation, Prune, Pruned, Retention, SeriesOptions, Summary, TRIAL_RETENTION,
        TrialConditions, TrialEntry, UNASKED_LIFETIME as DEFAULT_RETENTION, before, check_namespace,
        now_unix_ms, timestamp,
    };
    pub use consensus_bench_released::history::{
        AllSeries, Entry, History, Series, Trend, Trends, metrics_of,
    };
}

#[doc(hidden)]
pub mod import {
    pub use consensus_bench_exchange::import::{
        HEADS, HistoryVerdict as Verdict, ImportError, Imported, ImportedRow as Row, Options,
        SuppliedDetails as Known, beside, cells, import, import_with, imported_table, parse, parse_with,
        put_beside, put_files_beside, safety,
    };
}

#[doc(hidden)]
pub mod model {
    pub use consensus_bench_model::model::{
        ChosenLaw as Chosen, CommitCost, ErrorSummary, FitError, HeldOut, MeasuredCell as Cell,
        MeasuredCells as Measured, Model, ModelledLoad as Load, Move, PlaceModel, PredictError,
        PredictedQuantity as Quantity, Prediction, Setting, Standing, Surroundings, place_text, predictions,
        text,
    };

    pub mod by_simulation {
        pub use consensus_bench_model::model::by_simulation::{Simulator, predict, spec_at};
    }

    pub mod cells {
        pub use consensus_bench_model::model::cells::{
            MeasuredCell as Cell, MeasuredCells as Measured, ModelledLoad as Load, Surroundings, falls_behind,
        };
        pub use consensus_bench_released::model::cells;
    }

    pub mod closed {
        pub use consensus_bench_model::model::closed::{CycleLaw, SizeParameters, Term, fit, parameters};
    }

    pub mod file {
        pub use consensus_bench_model::model::file::{SCHEMA_VERSION, parse, read, write};
    }

    pub mod folds {
        pub use consensus_bench_model::model::folds::{
            Candidate, ChosenLaw as Chosen, CrossValidation as Compared, ErrorSummary, Fitter, Fold, HeldOut,
            Move, PredictedQuantity as Quantity, Predicts, Standing, choose, sizes_of, summaries,
        };
    }

    pub mod open {
        pub use consensus_bench_model::model::open::{Capacity, QueueLaw, fit};
    }

    pub mod quorum_latency {
        pub use consensus_bench_model::model::quorum_latency::{
            CommandKind as Access, Pattern, Sites, quantile_of,
        };
    }

    pub mod shape {
        pub use consensus_bench_model::model::shape::Shape;
    }
}

#[doc(hidden)]
pub mod pair {
    pub use consensus_bench_baseline::USUAL_BUDGET;
    pub use consensus_bench_gate::noise::{
        BenchNoise, DetectedEffect, NOISE_FILE, NOISE_SCHEMA_VERSION, Noise, NoiseError, Study, StudyPlan,
        study_of,
    };
    pub use consensus_bench_paired::{
        BLOCK_VERSION, BenchmarkPairs as Evidence, Block, DecidingStage as Stage, Judgement as Judged,
        NamedBlocks as Round, PAIRED_METRICS, PairError, Rules, burn_ns, judge, judge_all, order, pairs_of,
        shift_of, suspicious,
    };
    pub use consensus_bench_released::gate::{Rematch, Side, compare_side_by_side, why_not_judged};
}

#[doc(hidden)]
pub mod profile {
    pub use consensus_bench_profile::{
        AllocationSite, AllocationSites, Attribution, Causes, CodePlace, ComparedCost as Measured,
        CostChange as Change, CountedEvent as Counted, CpuCost as Cost, CpuShare as Share, Difference,
        EditablePackages as Authors, FEWEST_SAMPLES, FlameGraphError, FoldedError, FoldedStacks as Folded,
        FoundAllocations, FoundProfile, Frame, FunctionCosts as Places, FunctionWork as Work, HeapProfile,
        HeapProfileError, LoadRecord, LocatableSamples as Sampled, MeasuredLoad, Origin, PLACES_FILE,
        PROFILE_FOLDER, PROFILE_SCHEMA_VERSION, PhaseWait, ProfileError, ProfileFiles, ProfiledLoad,
        ProfiledWorkload as Profiled, RuntimeUse, SampledLines as Lines, Samples, Sampling, SamplingError,
        SamplingFacts, SeenCauses, SeenHeap, Sensitivity, Size, Stack, TakenProfile,
        ValueWithInterval as Bounded, Waits, WatchedLoad, WorkCategory as Kind, allocations_text, attribute,
        attribution_text, difference, difference_text, over_floor, profile_text,
    };
    pub use consensus_bench_released::profile::{
        allocations_of, profiles_of, run_load, take_profile, watch_load,
    };

    pub mod code_advice {
        pub use consensus_bench_advise::code_advice::{WORTH_A_LOOK, of_profile, source};
        pub use consensus_bench_released::advice::{in_a_line, of_newest};
    }
}

#[doc(hidden)]
pub mod quorum_choice {
    pub use consensus_bench_model::quorum_choice::{
        AtReplica, Choice, Latency, MeasuredLatency, QuorumError, QuorumRanking as Ranked, Wishes,
        at_replicas, rank, text, verify,
    };
}

#[doc(hidden)]
pub mod receipt {
    pub use consensus_bench_exchange::receipt::{
        CheckedNumber as Checked, ComparedNumber as Compared, ComparisonKind as Kind, Expectation, Holds,
        MACHINE_MARGIN, NumberVerdict as Finding, ReceiptComparison as Comparison, TIME_MARGIN,
        TRAFFIC_MARGIN, Tally, Value, ValueWithInterval as Bounded, digest,
    };
    pub use consensus_bench_released::exchange::{Receipt, ReceiptRow};
}

#[doc(hidden)]
pub mod report {
    pub use consensus_bench_report::report::DEFAULT_FILE;

    pub mod brief {
        pub use consensus_bench_released::report::brief_tables;
    }

    pub mod charts {
        pub use consensus_bench_released::report::cards;
        pub use consensus_bench_report::report::charts::{Card, ChartData, MOST_POINTS, View, draw};

        pub mod axes {
            pub use consensus_bench_report::report::charts::axes::{Ruler, Tick, percentile, tick_label};
        }

        pub mod chart {
            pub use consensus_bench_report::report::charts::chart::{
                Axis, AxisRanges as Held, Band, Card, ChartData, ChartForm as Form, ChartPoint as Point,
                ChartSeries as Series, ReferenceLine as Reference, Scale, Style, View,
            };
        }

        pub mod ids {
            pub use consensus_bench_report::report::charts::ids::{
                COST, LOAD, OUTAGE, OVER_TIME, PARTS, PERCENTILES, PROFILE, RECOVERY, RESOURCES, SCALABILITY,
                TOPOLOGY, TREND,
            };
        }

        pub mod svg {
            pub use consensus_bench_report::report::charts::svg::{draw, look_of, shown};
        }
    }

    pub mod data {
        pub use consensus_bench_released::report::{files, json};
    }

    pub mod identity {
        pub use consensus_bench_report::report::identity::{
            Appearance as Look, Appearances as Looks, COLOURS, DASHES, SHAPES, definitions,
        };
    }

    pub mod material {
        pub use consensus_bench_released::report::{Material, Rows};
        pub use consensus_bench_report::report::material::{Percentiles, RunProfile, TRENDS_OF};
    }

    pub mod page {
        pub use consensus_bench_released::report::{compare_page, page};
        pub use consensus_bench_report::report::page::MOST_BYTES;
    }

    pub mod story {
        pub use consensus_bench_released::report::{
            Family, families, family_table, is_rising, shown, step_in_words,
        };
        pub use consensus_bench_released::story::{Board, BoardRow as Row, Group, Story};
        pub use consensus_bench_report::report::story::{
            CheckedTarget as Held, Matrix, MatrixCell as Cell, MatrixColumn as Column, ProtocolStory,
            Targets, ordinal,
        };
    }

    pub mod terminal {
        pub use consensus_bench_released::report::{is_by_family, summary};
        pub use consensus_bench_report::report::terminal::{colours, sparkline};
    }
}

#[doc(hidden)]
pub mod trial {
    pub use consensus_bench_advise::trial::{
        Goal, LoadKind, NOMINAL, P99Target, Sample, SettingValues, SideBySide, TargetError, TrialError,
        TrialLength as Plan, TrialVerdict as Verdict, goal_of,
    };
    pub use consensus_bench_released::trial::{
        Trial, TwinCosts, open_loop, pair_of, side_by_side, simulation_of, twin, verify,
    };
}

#[doc(hidden)]
pub mod tune {
    pub use consensus_bench_advise::tune::{
        Dimension, Finalist, LiveOptions, LiveRun, Proposal, ProposedSetting as Changed, SearchClock,
        SearchResults as Searched, SearchTrial as Tried, Space, SpaceError, TuneError, TuneOptions, Tuning,
        this_program,
    };
    pub use consensus_bench_released::trial::{conditions, live, search, simulated, tune};
}

#[doc(hidden)]
pub mod validate {
    pub use consensus_bench_model::validate::{
        ComparedQuantity as Quantity, ValidatedQuantity as Comparison, Validation,
        ValidationEffort as Effort, ValidationLoadKind as LoadKind, markdown, text,
    };
    pub use consensus_bench_released::model::{Load, loads, validate};
}
