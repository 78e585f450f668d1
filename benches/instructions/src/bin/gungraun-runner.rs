//! The runner that the bench target starts in order to run under valgrind. It is gungraun's own runner, built with the
//! benches so that the versions match and nothing has to be installed.

use std::io::Read;
use std::process::{Command, ExitCode, Stdio};

use consensus_bench_gate::instructions::NO_VALGRIND;
use consensus_bench_process::exit::{EXIT_REGRESSION, EXIT_TOOL};
use gungraun_runner::error::Error;

fn main() -> ExitCode {
    let valgrind = Command::new("valgrind").arg("--version").stdout(Stdio::null()).status();
    if !valgrind.is_ok_and(|status| status.success()) {
        // The bench target writes its configuration to us, and would fail if nothing read it.
        std::io::stdin().read_to_end(&mut Vec::new()).ok();
        eprintln!("not run: {NO_VALGRIND}");
        return ExitCode::SUCCESS;
    }
    let Err(error) = gungraun_runner::runner::run::run() else { return ExitCode::SUCCESS };
    if let Some(Error::RegressionError(_)) = error.downcast_ref() {
        return EXIT_REGRESSION.into();
    }
    eprintln!("{error:#}");
    EXIT_TOOL.into()
}
