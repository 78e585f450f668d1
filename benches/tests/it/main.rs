//! The suite as its users meet it: what protocols do when they are measured, and the command line.
//!
//! One program, as each would be linked with all protocols. What has to have a process of its own is beside it.
#![allow(clippy::unwrap_used)]

mod advice;
mod calibration;
mod cli;
mod combinations;
mod deployments;
mod equal_work;
mod exact;
mod explore_command;
mod gate;
mod history;
mod kept_programs;
mod known_answers;
mod languages;
mod long_life;
mod measurements;
mod model;
mod named_faults;
mod outages;
mod outputs;
mod own_numbers;
mod place;
mod plans;
mod planted_changes;
mod processes;
mod profile;
mod published;
mod quorum_choice;
mod quorums;
mod receipts;
mod register_slips;
mod report;
mod series;
#[cfg(target_os = "linux")]
mod sizes;
mod timeline_readers;
mod timelines;
mod trial;
mod tune;
mod tune_command;
mod tutorial;
mod whose_numbers;
mod workload;
