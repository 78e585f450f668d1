//! Finds the functions at the addresses that callgrind has counted, in a program's debug information.

use std::collections::HashMap;
use std::fs::File;
use std::path::Path;

use addr2line::Context;
use gimli::{Dwarf, EndianSlice, NativeEndian};
use object::read::elf::ElfFile64;
use object::{Endianness, Object, ObjectSection, ReadCache};

use crate::executed::Executed;

type Section<'a> = EndianSlice<'a, NativeEndian>;

/// One of the functions at an address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Inlined {
    /// The name, which may be mangled.
    pub function: String,
    /// The source file, which is empty without line tables.
    pub file: String,
    /// The line that runs, or 0 if it is unknown.
    pub line: u32,
}

/// The places of a program that have run. A *place* is a list of the functions at an address, the innermost first and
/// without those of the standard library.
pub struct ProgramLines<'a> {
    context: Option<Context<Section<'a>>>,
    by_address: HashMap<u64, usize>,
    numbers: HashMap<Vec<Inlined>, usize>,
    /// The places so far, each with the instructions that were counted there.
    pub places: Vec<(Vec<Inlined>, u64)>,
}

/// Returns whether a program has the debug information that names its inlined functions.
pub fn has_line_tables(program: &Path) -> bool {
    let has_lines = |file: File| {
        ElfFile64::<Endianness, _>::parse(&ReadCache::new(file))
            .is_ok_and(|file| file.section_by_name(".debug_line").is_some())
    };
    File::open(program).is_ok_and(has_lines)
}

impl<'a> ProgramLines<'a> {
    /// Reads the bytes of a program. Where they have no debug information, a place has only its symbol.
    pub fn of(program: &'a [u8]) -> Self {
        ProgramLines {
            context: debug_information(program).and_then(|dwarf| Context::from_dwarf(dwarf).ok()),
            by_address: HashMap::new(),
            numbers: HashMap::new(),
            places: vec![(Vec::new(), 0)],
        }
    }

    /// Returns the place of each count of a run, as an index of `places`.
    pub fn places_of(&mut self, run: &Executed) -> Vec<usize> {
        let mut found = Vec::with_capacity(run.sites.len());
        for site in &run.sites {
            let symbol = || run.symbols.get(&site.symbol).cloned().unwrap_or_default();
            let place = site.address.map_or(0, |address| self.place_at(address, symbol));
            self.places[place].1 += if site.callee.is_none() { site.count } else { 0 };
            found.push(place);
        }
        found
    }

    /// Returns each file and line for which the program has an instruction.
    pub fn lines_with_code(&self) -> impl Iterator<Item = (&str, u32)> {
        let rows =
            self.context.iter().filter_map(|context| context.find_location_range(0, u64::MAX).ok()).flatten();
        rows.filter_map(|(_, _, location)| location.file.zip(location.line))
    }

    fn place_at(&mut self, address: u64, symbol: impl Fn() -> String) -> usize {
        if let Some(&known) = self.by_address.get(&address) {
            return known;
        }
        let functions = self
            .functions_at(address)
            .unwrap_or_else(|| vec![Inlined { function: symbol(), file: String::new(), line: 0 }]);
        let place = *self.numbers.entry(functions).or_insert_with_key(|functions| {
            self.places.push((functions.clone(), 0));
            self.places.len() - 1
        });
        self.by_address.insert(address, place);
        place
    }

    /// Returns `None` if the debug information lacks the address.
    fn functions_at(&self, address: u64) -> Option<Vec<Inlined>> {
        let mut frames = self.context.as_ref()?.find_frames(address).skip_all_loads().ok()?;
        let mut functions = None;
        while let Some(frame) = frames.next().ok()? {
            let Some((function, location)) = frame.function.zip(frame.location) else { continue };
            let inlined = location.file.filter(|file| !file.starts_with("/rustc/")).map(|file| Inlined {
                function: function.name.to_string_lossy().into(),
                file: file.into(),
                line: location.line.unwrap_or(0),
            });
            functions.get_or_insert_with(Vec::new).extend(inlined);
        }
        functions
    }
}

fn debug_information(program: &[u8]) -> Option<Dwarf<Section<'_>>> {
    let file = ElfFile64::<Endianness>::parse(program).ok()?;
    let section = |id: gimli::SectionId| {
        let data = file.section_by_name(id.name()).map(|section| section.data()).transpose();
        data.map(|data| Section::new(data.unwrap_or_default(), NativeEndian))
    };
    Dwarf::load(section).ok()
}
