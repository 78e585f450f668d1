//! Programs without what only debuggers read: of an optimised build that is nine tenths of the file.

use object::build::elf::Builder;
use object::{Object, ObjectSection, elf};

/// What becomes of the names of functions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Symbols {
    /// Profiles need them.
    Kept,
    Removed,
}

/// The program without its debug sections; none where there is nothing to remove, or it is not ELF as we know it.
pub(super) fn stripped(program: &[u8], symbols: Symbols) -> Option<Vec<u8>> {
    let removes_symbols = symbols == Symbols::Removed;
    let is_for_debuggers = |name: &[u8]| name.starts_with(b".debug");
    // Rewriting the symbols takes a second.
    let file = object::File::parse(program).ok()?;
    let is_removed =
        |one: object::Section| one.address() == 0 && one.name_bytes().is_ok_and(is_for_debuggers);
    if !removes_symbols && !file.sections().any(is_removed) {
        return None;
    }
    let mut builder = Builder::read(program).ok()?;
    for section in &mut builder.sections {
        let is_loaded = section.is_alloc();
        let is_of_symbols = section.sh_type == elf::SHT_SYMTAB || section.name.as_slice() == b".strtab";
        section.delete = !is_loaded && (removes_symbols && is_of_symbols || is_for_debuggers(&section.name));
    }
    // Without their section there is no place for them.
    builder.symbols.iter_mut().for_each(|symbol| symbol.delete = removes_symbols);
    builder.delete_orphans();
    let mut left = Vec::new();
    builder.write(&mut left).ok()?;
    Some(left)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn this_program_is_smaller_without_its_debug_sections_and_still_runs() {
        let program = std::env::current_exe().unwrap();
        let whole = std::fs::read(&program).unwrap();
        let less = stripped(&whole, Symbols::Kept).unwrap();
        // By how much depends on how it was built.
        assert!(less.len() < whole.len(), "{} of {} bytes", less.len(), whole.len());
        let for_debuggers = |program: &[u8]| {
            let sections = Builder::read(program).unwrap().sections;
            let names = sections.iter().map(|section| section.name.to_string());
            names.filter(|name| [".debug_info", ".debug_line", ".symtab"].contains(&name.as_str())).count()
        };
        assert!(for_debuggers(&whole) > 0);
        assert_eq!(
            [&less, &stripped(&whole, Symbols::Removed).unwrap()].map(|one| for_debuggers(one)),
            [1, 0]
        );
        assert_eq!(stripped(&less, Symbols::Kept), None);
        let copy = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        std::fs::write(&copy, less).unwrap();
        std::fs::set_permissions(&copy, program.metadata().unwrap().permissions()).unwrap();
        let listed = std::process::Command::new(&copy).args(["--list", "store::strip"]).output().unwrap();
        assert!(String::from_utf8_lossy(&listed.stdout).contains("still_runs: test"));
        assert_eq!(stripped(b"#!/bin/sh", Symbols::Kept), None);
    }
}
