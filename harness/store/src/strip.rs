//! Removes the debug sections from programs. In an optimised build they make up nine tenths of the file.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use object::elf::{FileHeader64, SHT_NOBITS, SHT_NULL, SectionHeader64};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader};
use object::{NativeEndian, ReadCache, pod};

const ENDIAN: NativeEndian = NativeEndian;
const ALIGNMENT: u64 = 8;

/// The choice of keeping or removing the symbol table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Symbols {
    /// Profiles need them.
    Kept,
    Removed,
}

/// The layout of a program without its debug sections.
///
/// A removed section leaves an empty header, so the other sections keep their indices and no symbol has to be
/// rewritten.
pub(super) struct Stripped {
    header: FileHeader64<NativeEndian>,
    sections: Vec<SectionHeader64<NativeEndian>>,
    /// The parts of the original that stay, each with its new offset.
    parts: Vec<(Range<u64>, u64)>,
}

impl Stripped {
    /// Reads a program's headers. Returns `None` if there is nothing to remove, or it is not a whole 64-bit ELF file.
    pub(super) fn of(program: &File, symbols: Symbols) -> Option<Stripped> {
        let length = program.metadata().ok()?.len();
        let program = &ReadCache::new(program);
        let mut header = *FileHeader64::<NativeEndian>::parse(program).ok()?;
        let all = header.sections(header.endian().ok()?, program).ok()?;
        let is_removed = |section: &SectionHeader64<NativeEndian>| {
            let name = all.section_name(ENDIAN, section).unwrap_or_default();
            let is_of_symbols = name == b".symtab" || name == b".strtab";
            section.sh_addr(ENDIAN) == 0
                && (name.starts_with(b".debug") || symbols == Symbols::Removed && is_of_symbols)
        };
        if !all.iter().any(is_removed) {
            return None;
        }
        let segments = header.program_headers(ENDIAN, program).ok()?.iter();
        let loaded_end =
            segments.map(|one| one.p_offset(ENDIAN).saturating_add(one.p_filesz(ENDIAN))).max()?;
        let mut parts = Vec::new();
        let mut end = 0_u64;
        let mut append = |part: Range<u64>| {
            let offset = end.next_multiple_of(ALIGNMENT);
            end = offset + (part.end <= length).then_some(part.end - part.start)?;
            parts.push((part, offset));
            Some(offset)
        };
        append(0..loaded_end)?;
        let empty = *all.iter().next()?;
        let mut sections: Vec<_> = all.iter().map(|one| if is_removed(one) { empty } else { *one }).collect();
        for section in &mut sections {
            let start = section.sh_offset(ENDIAN);
            if start >= loaded_end && ![SHT_NULL, SHT_NOBITS].contains(&section.sh_type(ENDIAN)) {
                section.sh_offset.set(ENDIAN, append(start..start.checked_add(section.sh_size(ENDIAN))?)?);
            }
        }
        header.e_shoff.set(ENDIAN, end.next_multiple_of(ALIGNMENT));
        Some(Stripped { header, sections, parts })
    }

    /// Writes the stripped program, and returns its size. The kernel copies its parts.
    pub(super) fn write(&self, mut program: &File, to: &Path) -> io::Result<u64> {
        let mut copy = File::create(to)?;
        for (part, offset) in &self.parts {
            program.seek(SeekFrom::Start(part.start))?;
            copy.seek(SeekFrom::Start(*offset))?;
            io::copy(&mut program.take(part.end - part.start), &mut copy)?;
        }
        copy.write_all_at(pod::bytes_of_slice(&self.sections), self.header.e_shoff(ENDIAN))?;
        copy.write_all_at(pod::bytes_of(&self.header), 0)?;
        copy.set_permissions(program.metadata()?.permissions())?;
        Ok(copy.metadata()?.len())
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use object::{Object, ObjectSection, ObjectSymbol};

    use super::*;

    fn stripped(program: &[u8], symbols: Symbols) -> Option<Vec<u8>> {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        std::fs::write(&from, program).unwrap();
        let file = File::open(from).unwrap();
        let size = Stripped::of(&file, symbols)?.write(&file, &to).unwrap();
        let less = std::fs::read(to).unwrap();
        assert_eq!(less.len() as u64, size);
        Some(less)
    }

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
        assert_eq!(stripped(&whole[..whole.len() / 2], Symbols::Kept), None);
    }
}
