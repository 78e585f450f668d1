//! Reads from a program's debug information which functions the compiler has inlined.

use std::collections::BTreeSet;
use std::path::Path;

use gimli::{Dwarf, EndianSlice, NativeEndian, Unit};
use object::{Object, ObjectSection};

pub(crate) type Section<'a> = EndianSlice<'a, NativeEndian>;

/// Returns the names of the functions that may be inlined somewhere in a program, without their paths, types and
/// generics. Returns `None` if the debug information is missing, compressed or in other files.
pub fn inlined_functions(program: &Path) -> Option<BTreeSet<String>> {
    let bytes = std::fs::read(program).ok()?;
    let dwarf = debug_information(&bytes)?;
    let mut names = BTreeSet::new();
    let mut headers = dwarf.units();
    while let Some(header) = headers.next().ok()? {
        let unit = dwarf.unit(header).ok().filter(|unit| unit.dwo_id.is_none())?;
        add_inlined(&dwarf, &unit, &mut names).ok()?;
    }
    (!names.is_empty()).then_some(names)
}

pub(crate) fn debug_information(program: &[u8]) -> Option<Dwarf<Section<'_>>> {
    let file = object::read::elf::ElfFile64::<object::Endianness>::parse(program).ok()?;
    let section = |id: gimli::SectionId| {
        let data = file.section_by_name(id.name()).map(|section| section.data()).transpose();
        data.map(|data| Section::new(data.unwrap_or_default(), NativeEndian))
    };
    Dwarf::load(section).ok()
}

/// Adds the functions that are described without an address. Every inlined copy takes its name from such an entry
/// (DWARF 5, section 3.3.8).
fn add_inlined<'a>(
    dwarf: &Dwarf<Section<'a>>,
    unit: &Unit<Section<'a>>,
    names: &mut BTreeSet<String>,
) -> gimli::Result<()> {
    let mut entries = unit.entries_raw(None)?;
    while !entries.is_empty() {
        let offset = entries.next_offset();
        let Some(layout) = entries.read_abbreviation()? else { continue };
        entries.skip_attributes(layout.attributes())?;
        if layout.tag() == gimli::DW_TAG_subprogram
            && layout.attributes().iter().all(|attribute| attribute.name() != gimli::DW_AT_low_pc)
            && let Some(name) = unit.entry(offset)?.attr_value(gimli::DW_AT_name)
        {
            let name = dwarf.attr_string(unit, name)?.to_string_lossy();
            names.extend(name.split('<').next().map(String::from));
        }
    }
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[inline(always)]
    fn always_inlined<T>(value: T) -> T {
        black_box(value)
    }

    #[inline(never)]
    fn never_inlined() -> u64 {
        always_inlined(black_box(1))
    }

    #[test]
    fn an_inlined_function_is_listed_and_its_caller_is_not() {
        assert_eq!(never_inlined(), 1);
        let names = inlined_functions(&std::env::current_exe().unwrap()).unwrap();
        assert!(names.contains("always_inlined"));
        assert!(!names.contains("never_inlined"));
    }
}
