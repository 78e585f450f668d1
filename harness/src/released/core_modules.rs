//! Released modules of the core that are hidden from the documentation.

#[doc(hidden)]
pub mod analysis {
    pub use consensus_bench_data::analysis::CellRounds as Rounds;
    pub use consensus_bench_released::measure::scalability;
    pub use consensus_bench_released::results::{are_peers, compare_protocols, is_same_scenario, rankings};
}

#[doc(hidden)]
pub mod behaviour {
    pub use consensus_bench_data::behaviour::{UnknownBehaviour, named};

    pub mod as_name {
        pub use consensus_bench_data::behaviour::as_name::{deserialize, serialize};
    }
}

#[doc(hidden)]
pub mod exit {
    pub use consensus_bench_process::exit::{
        EXIT_BASELINE, EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_TOOL, EXIT_UNCHECKED, EXIT_UNSAFE,
        EXIT_USAGE, exit_code_of_file, final_code, print_violations,
    };
    pub use consensus_bench_store::exit_code_of;
}

#[doc(hidden)]
pub mod files {
    use std::fs::File;
    use std::path::Path;

    pub use consensus_bench_data::files::{
        Document, FileError, SAMPLE, Writing, file_name, has_no_reader, is_standard_output, is_written_into,
        write_atomically,
    };
    pub use consensus_bench_owned::remove_leftovers;
    pub use consensus_bench_released::results::{parse_results, read_results, write_results};

    /// Opens a folder. What is in use there needs no protection.
    pub fn hold(folder: &Path) -> Option<File> {
        File::open(folder).ok()
    }

    /// Removes a folder's leftovers.
    pub fn hold_until_the_end(folder: &Path) {
        remove_leftovers(folder);
    }
}

#[doc(hidden)]
pub mod histogram_log {
    pub use consensus_bench_run::histogram_log::{
        LogError, MACHINE_TAG, TAGS, read, read_encoded, tag_of, write,
    };
}

#[doc(hidden)]
pub mod hooks {
    pub use consensus_bench_released::pair::{after, before};
    pub use consensus_bench_run::hooks::HookError;
}

#[doc(hidden)]
pub mod host {
    pub use consensus_bench_run::host::{Host, HostError};
}

#[doc(hidden)]
pub mod interrupt {
    pub use consensus_bench_load::interrupt::{
        EXIT_INTERRUPTED, is_overdue, listen, listen_silently, receive, request, requested,
    };
}

#[doc(hidden)]
pub mod load {
    pub use consensus_bench_load::ledger::RequestEnd as Ended;
    pub use consensus_bench_load::load::{
        ArrivalSchedule as Schedule, BlockCounts, ClosedLoop, ClosedLoopError, GeneratorShare as Share,
        IntervalRecord, LatencyPart as Part, OpenLoop, OtherGenerators as Others, OutsideStalls, Pacer,
        PartOfPhase, PartTimes, PhaseRecord, Recorder, RequestTracker as Book, SpanTotals, Trace, Turns,
        burn, burn_ns,
    };

    pub mod encoded {
        pub use consensus_bench_load::load::encoded::{deserialize, serialize};
    }
}

#[doc(hidden)]
pub mod machine {
    pub use consensus_bench_data::machine::{
        CpuTimes, ThreadOwner as Side, ThreadTimes, Threads, calibrate_fsync, describe, free_memory_bytes,
        keep_to_cores_of, reservable_memory_bytes, run_delay_ns, short_digest,
    };

    pub mod file_system {
        pub use consensus_bench_data::machine::file_system::{free_bytes, in_memory, log_folder};
    }
}

#[doc(hidden)]
pub mod measure {
    pub use consensus_bench_released::measure::{
        disk_metrics, disturbances, exact_metrics, fault_metrics, fault_metrics_of_scenario, growth_fits,
        growth_metrics, latency_metrics, phase_metrics, read_metrics, succession_metrics,
        virtual_disk_metrics, virtual_fault_metrics,
    };
    pub use consensus_bench_released::pair::{conduct_of_phase, derived_metrics};
    pub use consensus_bench_run::measure::{
        ACHIEVED_AT_LEAST, Churn, DiskCycle, ExactRecord, FaultMarks, LagSums as Looks, Latencies, LinkTimes,
        OF, RUN_DELAY_AT_MOST, Succession, conduct, fault_cycle, generator_kept_up, interval,
        keep_one_timeline,
    };
}

#[doc(hidden)]
pub mod output {
    pub use consensus_bench_data::escape::{for_spreadsheets, is_unseen, printable, quoted};
    pub use consensus_bench_process::output::{line, say, use_command, with_own_command};
}

#[doc(hidden)]
pub mod place {
    pub use consensus_bench_run::place::{
        ARGUMENTS, HOSTS, Heard, Overheard, PROGRAMS, Place, Unknown, are_servers, core_of,
        hosts_for_children, is_program, is_server, overhear, overhear_all, start_again, typed_arguments,
        use_hosts,
    };
    pub use consensus_bench_run::serve::{HostPart, ReplicaPart, survey_hosts};
}

#[doc(hidden)]
pub mod progress {
    pub use consensus_bench_load::progress::{
        LastInterval, ListingGuard as Listed, Progress, ProgressLine as Line, ProgressSnapshot as Seen,
        Verbosity, now,
    };
}

#[doc(hidden)]
pub mod quantity {
    pub use consensus_bench_data::quantity::{
        NOTHING, change, count, counted, ends, in_unit, interval, of_metric, share, spread,
    };
}

#[doc(hidden)]
pub mod run {
    pub use consensus_bench_released::pair::{
        Adapt, LiveLoad, Pair, complete, live_real, live_virtual, simulation_spec,
    };
    pub use consensus_bench_run::run::{
        COUNTED_FUNCTION, ClosedStage, CountedCommits, CountedHeap, GeneratorPart, Limits, LiveInterval,
        MOST_GENERATORS, RunError, RunningLoad as Load, Stage, StopReason as Stopped, VirtualCluster,
        VirtualOpenLoop, VirtualRecord, await_first_commit, bears_faults, count_commits, generators,
        simulate, stoppable, time_limit, use_generators,
    };
}

#[doc(hidden)]
pub mod safety {
    pub use consensus_bench_run::safety::{Claims, Registers, check, settle_and_check, stopped};

    pub mod linearizable {
        pub use consensus_bench_run::safety::linearizable::{NotLinearizable as Broken, Register, Value};
    }

    pub mod search {
        pub use consensus_bench_run::safety::search::{
            Found, HistoryEvent as Moment, OperationEffect as Effect, search,
        };
    }

    pub mod transactions {
        pub use consensus_bench_run::safety::transactions::{
            Anomaly, AppendedTwice, DependencyKind as Why, Element, IsolationLevel as Promise, Key, Link,
            Transaction, TransactionOutcome as Fate, TransactionStep as Step, check,
        };
    }
}

#[doc(hidden)]
pub mod stats {
    pub use consensus_bench_stats::{
        BEYOND_DATA, ChangePoint, Estimate, FEWEST_BETWEEN, FEWEST_FOR_MEDIAN, FEWEST_PAIRS, FEWEST_VALUES,
        INTERVAL_LEVEL, Interval, LoadPoint, MOST_COLUMNS, NonNegativeFit, PERMUTATIONS, PairedRatio,
        Posynomial, PowerLaw, Spread, Usl, UslError, UslFit, UslIntervals, bootstrap_interval, change_points,
        congestion, fit_non_negative, fit_usl, harmonic_mean, hodges_lehmann, hodges_lehmann_interval, holm,
        jackknife_interval, jackknife_plus, log_ratios, median, median_interval, mg1_mean_wait,
        mm1_response_quantile, nearest_rank, order, paired_ratio, power_law, ratio, relative_change,
        signed_rank_p, theil_sen, wilson_interval, zipf_exponent,
    };
}

#[doc(hidden)]
pub mod store {
    pub use consensus_bench_data::exact_values::ExactValues;
    pub use consensus_bench_released::store::{Recorded, Store, reason_not_to_compare, row_of};
    pub use consensus_bench_store::{
        BaselineEntry, BaselineLocation as Place, EXACT_BASELINE, NotSaved, ProgramError, RESULTS_FILE,
        RunFolder, SaveReport, StoreError, check_name, git_commit, lock_file_of, note_program,
        write_stripped,
    };
}

#[doc(hidden)]
pub mod table {
    pub use consensus_bench_released::metrics::legend;
    pub use consensus_bench_released::table::{
        Sheet, SheetLine, election_time_out, faults_not_measured, missing_numbers, resources_table,
        response_notes, scalability_table, scenario_table, search_ended_by, sheet_of, sheet_of_rows,
        sheet_table, sheets_of_rows, shows_numbers,
    };
    pub use consensus_bench_table::{
        Cell, DiskSights, NO_BREAK, QUEUEING_MARK, Table, empty_table, fit_terminal, held_back, labelled,
        lines_of, markdown_text, ranking_table, wrapped,
    };

    pub mod advice {
        pub use consensus_bench_advise::text::{markdown, text};
    }

    pub mod quantity {
        pub use consensus_bench_data::quantity::{
            NOTHING, change, count, counted, ends, in_unit, interval, of_metric, share, spread,
        };
    }
}

#[doc(hidden)]
pub mod threshold {
    pub use consensus_bench_data::threshold::{
        ACHIEVED_AT_LEAST, RUN_DELAY_AT_MOST, ThresholdOutcome as Kept,
    };
    pub use consensus_bench_released::results::kept;
}

#[doc(hidden)]
pub mod topology {
    pub use consensus_bench_data::topology::{
        PerLink, Topology, TopologyError, built_in, names, parse, read, resolve,
    };
}
