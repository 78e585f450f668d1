//! Removes the debug sections from programs. In an optimised build they make up nine tenths of the file.

use object::elf::{FileHeader64, SHT_NOBITS, SHT_NULL, SectionHeader64};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader};
use object::{NativeEndian, pod};

const ENDIAN: NativeEndian = NativeEndian;

/// The choice of keeping or removing the symbol table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Symbols {
    /// Profiles need them.
    Kept,
    Removed,
}

/// Returns the program without its debug sections, or `None` if there is nothing to remove or it is not 64-bit ELF.
///
/// A removed section leaves an empty header, so the other sections keep their indices and no symbol has to be
/// rewritten.
pub(super) fn stripped(program: &[u8], symbols: Symbols) -> Option<Vec<u8>> {
    let mut file = *FileHeader64::<NativeEndian>::parse(program).ok()?;
    let sections = file.sections(file.endian().ok()?, program).ok()?;
    let is_removed = |section: &SectionHeader64<NativeEndian>| {
        let name = sections.section_name(ENDIAN, section).unwrap_or_default();
        let is_of_symbols = name == b".symtab" || name == b".strtab";
        section.sh_addr(ENDIAN) == 0
            && (name.starts_with(b".debug") || symbols == Symbols::Removed && is_of_symbols)
    };
    if !sections.iter().any(is_removed) {
        return None;
    }
    let segments = file.program_headers(ENDIAN, program).ok()?.iter();
    let loaded_end = segments.map(|one| one.p_offset(ENDIAN).saturating_add(one.p_filesz(ENDIAN))).max()?;
    let mut left = program.get(..usize::try_from(loaded_end).ok()?)?.to_vec();
    let mut append = |bytes: &[u8]| {
        let offset = left.len().next_multiple_of(size_of::<u64>());
        left.resize(offset, 0);
        left.extend_from_slice(bytes);
        offset as u64
    };
    let empty = *sections.iter().next()?;
    let mut headers: Vec<_> =
        sections.iter().map(|section| if is_removed(section) { empty } else { *section }).collect();
    for section in &mut headers {
        if section.sh_offset(ENDIAN) >= loaded_end
            && ![SHT_NULL, SHT_NOBITS].contains(&section.sh_type(ENDIAN))
        {
            let offset = append(section.data(ENDIAN, program).ok()?);
            section.sh_offset.set(ENDIAN, offset);
        }
    }
    file.e_shoff.set(ENDIAN, append(pod::bytes_of_slice(&headers)));
    left.get_mut(..size_of_val(&file))?.copy_from_slice(pod::bytes_of(&file));
    Some(left)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use object::{Object, ObjectSection, ObjectSymbol};

    use super::*;

    #[test]
    fn this_program_is_smaller_without_its_debug_sections_and_still_runs() {
        let program = std::env::current_exe().unwrap();
        let whole = std::fs::read(&program).unwrap();
        let less = stripped(&whole, Symbols::Kept).unwrap();
        // The saving depends on the build settings.
        assert!(less.len() < whole.len(), "{} of {} bytes", less.len(), whole.len());
        let for_debuggers = |program: &[u8]| {
            let file = object::File::parse(program).unwrap();
            let names = file.sections().map(|section| section.name().unwrap());
            names.filter(|name| [".debug_info", ".debug_line", ".symtab"].contains(name)).count()
        };
        let functions = |program: &[u8]| {
            let file = object::File::parse(program).unwrap();
            file.symbols()
                .map(|symbol| (symbol.name().unwrap().to_string(), symbol.address()))
                .collect::<Vec<_>>()
        };
        assert!(functions(&less) == functions(&whole));
        assert!(for_debuggers(&whole) > 0);
        assert_eq!(
            [&less, &stripped(&whole, Symbols::Removed).unwrap()].map(|one| for_debuggers(one)),
            [1, 0]
        );
        assert_eq!(stripped(&less, Symbols::Kept), None);
        let copy = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        std::fs::write(&copy, less).unwrap();
        std::fs::set_permissions(&copy, program.metadata().unwrap().permissions()).unwrap();
        let listed = std::process::Command::new(&copy).args(["--list", "strip::"]).output().unwrap();
        assert!(String::from_utf8_lossy(&listed.stdout).contains("still_runs: test"));
        assert_eq!(stripped(b"#!/bin/sh", Symbols::Kept), None);
    }
}
