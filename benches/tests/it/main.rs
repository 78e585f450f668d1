//! End-to-end tests of the suite: measurements of the protocols, and the command line.
//!
//! They form one executable, because each executable has to link all protocols.
#![allow(clippy::unwrap_used)]

mod acknowledgements;
mod advice;
mod answers;
mod calibration;
#[cfg(target_os = "linux")]
mod children;
mod cli;
mod closed_loops;
mod combinations;
mod conditions;
mod deployments;
mod documented;
mod equal_work;
mod exact;
mod explore_command;
mod families;
mod fault_effects;
mod fixed_work;
mod gate;
mod growth;
mod history;
mod kept_programs;
mod known_answers;
mod languages;
mod ledger;
mod long_life;
mod many_phases;
mod measurements;
mod model;
mod named_faults;
#[cfg(target_os = "linux")]
mod node_exits;
mod outages;
mod outputs;
mod own_numbers;
#[cfg(target_os = "linux")]
mod own_resources;
mod place;
mod plans;
mod planted_changes;
mod planted_losses;
mod processes;
mod profile;
mod published;
mod quorum_choice;
mod quorums;
mod receipts;
mod register_slips;
mod removal;
mod report;
#[cfg(target_os = "linux")]
mod requests;
mod restarts;
#[path = "../../../harness/tests/it/schedules.rs"]
mod schedules;
mod series;
#[cfg(target_os = "linux")]
mod sharing;
mod sizes;
mod stalls;
mod stored_homes;
mod summaries;
mod sweeps;
mod systems;
mod timeline_readers;
mod timelines;
mod trial;
mod tune;
mod tune_command;
mod tutorial;
#[cfg(target_os = "linux")]
mod unwritable_streams;
mod waits;
mod whose_numbers;
mod workload;
mod workloads;
