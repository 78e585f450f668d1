//! Tells the harness how it was built, because timings depend on that. This crate asks, because it is optimised like the
//! code under test.

use std::env::var;
use std::path::Path;

fn main() {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let version = std::process::Command::new(rustc)
        .arg("--version")
        .output()
        .ok()
        .and_then(|output| String::from_utf8(output.stdout).ok())
        .map_or("unknown".to_string(), |version| version.trim().to_string());
    // Cargo names a profile only in its folder, which holds the folder `build`.
    let folder = var("OUT_DIR").unwrap_or_default();
    let build = Path::new(&folder).ancestors().find(|above| above.ends_with("build"));
    let profile = build.and_then(|build| build.parent()?.file_name()).unwrap_or_default().to_string_lossy();
    let level = var("OPT_LEVEL").unwrap_or_default();
    let overrides = std::env::vars_os().filter_map(|(name, value)| {
        name.to_str()?
            .starts_with("CARGO_PROFILE_")
            .then(|| format!(", {}={}", name.display(), value.display()))
    });
    let overrides = String::from_iter(overrides.collect::<std::collections::BTreeSet<_>>());
    let flags = var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default().replace(['\x1f', '\n'], " ");
    println!("cargo::rustc-env=CONSENSUS_BENCH_RUSTC={version}");
    println!("cargo::rustc-env=CONSENSUS_BENCH_BUILT_AS={profile}, opt-level {level}{overrides}");
    println!("cargo::rustc-env=CONSENSUS_BENCH_RUSTFLAGS={flags}");
    println!("cargo::rerun-if-changed=build.rs");
}
