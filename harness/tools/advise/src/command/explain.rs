//! `consensus-bench explain`: prints what an advice rule means, how it is detected, and when it can mislead.

use clap::Args;
use consensus_bench_data::text::offer;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::say;

use crate::explain::{page, pages};
use consensus_bench_command::failure::Failure;

/// The arguments of `explain`.
#[derive(Args)]
pub struct Explain {
    /// Name of a rule; by default all are listed
    rule: Option<String>,
}

impl Explain {
    /// Runs the command and returns its exit code.
    pub fn run(&self) -> Result<u8, Failure> {
        match &self.rule {
            None => pages().for_each(|(name, summary)| say!("{name:24}{summary}")),
            Some(rule) => {
                let page = page(rule).ok_or_else(|| {
                    let offer = offer(rule, pages().map(|(name, _)| name), "`cargo consensus-bench explain`");
                    Failure::usage(format!("no rule `{rule}`; {offer}"))
                })?;
                say!("{}", page.trim_end());
            }
        }
        Ok(EXIT_OK)
    }
}
