//! Finds a product's program and determines its version.

use std::path::{Path, PathBuf};
use std::process::Command;

use protocol_data_plane::service::Product;

/// The error for a program that is not installed on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The name of the product.
    pub name: &'static str,
    /// The name of the executable.
    pub program: &'static str,
    /// The package that contains the program.
    pub package: &'static str,
}

impl std::fmt::Display for Missing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Missing { name, program, package } = self;
        write!(
            f,
            "{name} is left out: there is no `{program}` on PATH. Install it (Debian: `apt install {package}`), or \
             give its path: `--program {name}=FILE`"
        )
    }
}

impl std::error::Error for Missing {}

/// Returns the path of a product's program: `chosen`, or else the first match in the product's folders and then on
/// `PATH`.
pub fn find_program(product: &Product, chosen: Option<&Path>) -> Result<PathBuf, Missing> {
    if let Some(chosen) = chosen {
        return Ok(chosen.into());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = product.folders.iter().map(PathBuf::from).chain(std::env::split_paths(&path));
    let Product { name, program, package, .. } = *product;
    folders.map(|folder| folder.join(program)).find(|file| file.is_file()).ok_or(Missing {
        name,
        program,
        package,
    })
}

/// Runs a command and returns the version that it prints: the first word that begins with digits and a dot.
pub fn version(command: Command) -> Option<String> {
    parse_version(&crate::supervisor::output_of(command).ok()?.1)
}

fn parse_version(text: &str) -> Option<String> {
    let words = text.split(|letter: char| letter.is_whitespace() || matches!(letter, '=' | ',' | '"' | ':'));
    let version = words.map(|word| word.trim_start_matches('v')).find(|word| {
        let mut parts = word.splitn(2, '.');
        let number =
            |part: Option<&str>| part.is_some_and(|part| part.starts_with(|c: char| c.is_ascii_digit()));
        number(parts.next()) && number(parts.next())
    });
    version.map(Into::into)
}

/// Returns whether `version` is at least the given major and minor version.
pub fn is_from(version: &str, (major, minor): (u64, u64)) -> bool {
    let number = |part: &str| {
        let digits = part.find(|letter: char| !letter.is_ascii_digit()).map_or(part, |end| &part[..end]);
        digits.parse::<u64>().unwrap_or(0)
    };
    let mut parts = version.split('.').map(number);
    (parts.next().unwrap_or(0), parts.next().unwrap_or(0)) >= (major, minor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_found_in_what_programs_print() {
        for (text, version) in [
            ("etcd Version: 3.4.23\nGit SHA: Not provided\nGo Version: go1.19.8\n", "3.4.23"),
            ("nats-server: v2.9.10\n", "2.9.10"),
            (
                "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.2.1 bits=64 build=d81b8ff71cfb150e\n",
                "7.0.15",
            ),
            ("3.10.8\n", "3.10.8"),
        ] {
            assert_eq!(parse_version(text).as_deref(), Some(version));
        }
        assert_eq!(parse_version("no such option: --version"), None);
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (version, is) in
            [("3.10.8", true), ("3.9", false), ("4", true), ("3.10-rc.1", true), ("x", false)]
        {
            assert_eq!(is_from(version, (3, 10)), is, "{version}");
        }
    }
}
