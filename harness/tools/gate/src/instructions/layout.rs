//! Controls the memory addresses of counted programs. gungraun uses `setarch -R` to start them at the same addresses
//! every time. Containers refuse that by default, which would prevent all counting.

use consensus_bench_callgrind::can_disable_aslr;

/// The variable that lets gungraun count at random addresses.
const ALLOW_ASLR: (&str, &str) = ("GUNGRAUN_ALLOW_ASLR", "yes");

/// Returns the environment variable that gungraun needs on this machine, if any.
pub(super) fn env_var() -> Option<(&'static str, &'static str)> {
    (!can_disable_aslr()).then_some(ALLOW_ASLR)
}

/// Returns a note for the report if addresses are not fixed.
pub(super) fn note() -> Option<String> {
    (!can_disable_aslr()).then(|| {
        "this machine refuses `setarch -R`, as containers do, so both sides were counted at random addresses: a count \
         may differ by a few instructions from run to run"
            .into()
    })
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::process::Command;

    use super::*;

    /// The result is cached for the whole process, so the test starts itself again with a fake `setarch`.
    #[test]
    fn what_refuses_fixed_addresses_is_counted_without_them() {
        const AGAIN: &str = "CONSENSUS_BENCH_TEST_SETARCH_REFUSES";
        const NAME: &str =
            "instructions::layout::tests::what_refuses_fixed_addresses_is_counted_without_them";
        if let Some(refuses) = std::env::var_os(AGAIN) {
            let refuses = refuses == "1";
            assert_eq!(env_var(), refuses.then_some(ALLOW_ASLR));
            assert_eq!(note().is_some(), refuses);
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("setarch");
        for (refuses, script) in [
            (
                "1",
                "#!/bin/sh\necho 'setarch: failed to set personality: Operation not permitted' >&2\nexit 1\n",
            ),
            ("0", "#!/bin/sh\n[ \"$2\" = -R ]\n"),
        ] {
            std::fs::write(&program, script).unwrap();
            std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
            let mut again = Command::new(std::env::current_exe().unwrap());
            again.args(["--exact", NAME]).env(AGAIN, refuses).env("PATH", folder.path());
            let reported = String::from_utf8(again.output().unwrap().stdout).unwrap();
            assert!(reported.contains("1 passed"), "{reported}");
        }
    }
}
