//! Reads a file of callgrind, and divides its instructions among functions.

use std::collections::HashMap;

/// The longest chain of helpers through which work reaches its caller.
const MAX_HELPER_DEPTH: usize = 48;

/// The instructions of all threads in one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Executed {
    /// The number of instructions.
    pub total: u64,
    /// The mangled symbols, by the numbers that the file gives them.
    pub(crate) symbols: HashMap<usize, String>,
    pub(crate) sites: Vec<Site>,
}

/// The instructions that were counted at one address.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Site {
    /// The symbol that contains the address.
    pub(crate) symbol: usize,
    /// The address in the program's file, or `None` in a shared library.
    pub(crate) address: Option<u64>,
    /// The symbol that is called there. The count is then that of the calls, with all their callees.
    pub(crate) callee: Option<usize>,
    pub(crate) count: u64,
}

impl Executed {
    /// Parses a file in the format of the chapter "Callgrind Format Specification" of valgrind's manual. The program is the
    /// object that has the function `counted`. Returns `None` unless the file is complete.
    pub fn parse(text: &str, counted: &str) -> Option<Executed> {
        let mut executed = Executed::default();
        let mut objects = Vec::new();
        let (mut object, mut symbol, mut address) = (0, 0, 0);
        let mut program = None;
        let mut callee = None;
        let mut stated_total = None;
        for line in text.lines() {
            if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) {
                let (position, count) = line.split_once(' ').unwrap_or((line, "0"));
                address = address_at(position, address)?;
                let site = Site {
                    symbol,
                    address: Some(address),
                    callee: callee.take(),
                    count: count.trim().parse().ok()?,
                };
                if site.count > 0 {
                    executed.total += if site.callee.is_none() { site.count } else { 0 };
                    executed.sites.push(site);
                    objects.push(object);
                }
                continue;
            }
            match line.split_once(['=', ':']) {
                Some(("ob", name)) => object = numbered(name)?.0,
                Some((key @ ("fn" | "cfn"), name)) => {
                    let (number, name) = numbered(name)?;
                    let name = executed.symbols.entry(number).or_insert_with(|| name.into());
                    match key {
                        "fn" if name.contains(counted) => (symbol, program) = (number, Some(object)),
                        "fn" => symbol = number,
                        _ => callee = Some(number),
                    }
                }
                Some(("totals", total)) => stated_total = total.trim().parse::<u64>().ok(),
                _ => {}
            }
        }
        for (site, object) in executed.sites.iter_mut().zip(objects) {
            site.address.take_if(|_| Some(object) != program);
        }
        (stated_total? == executed.total).then_some(executed)
    }

    /// Returns the instructions of each of `owners` owners. `places` are the run's [places](crate::ProgramLines::places_of),
    /// and `owner_at` has the owner of each place. Code without an owner is a helper. Callgrind knows no stacks, so a helper's
    /// work is divided among its callers in proportion to the cost of their calls, as gprof does.
    pub fn divide(&self, places: &[usize], owner_at: &[Option<usize>], owners: usize) -> Vec<f64> {
        let mut calls = HashMap::<usize, Vec<usize>>::new();
        let mut due = Vec::new();
        for (index, site) in self.sites.iter().enumerate() {
            match site.callee {
                // A function that calls itself passes nothing on.
                Some(callee) if callee == site.symbol && owner_at[places[index]].is_none() => {}
                Some(callee) => calls.entry(callee).or_default().push(index),
                None => due.push((index, site.count as f64)),
            }
        }
        let mut owned = vec![0.0; owners];
        let symbols = self.symbols.keys().max().map_or(0, |last| last + 1);
        for _ in 0..MAX_HELPER_DEPTH {
            let mut of_helpers = vec![0.0; symbols];
            for (index, count) in due.drain(..) {
                match owner_at[places[index]] {
                    Some(owner) => owned[owner] += count,
                    None => of_helpers[self.sites[index].symbol] += count,
                }
            }
            for (helper, count) in of_helpers.into_iter().enumerate().filter(|(_, count)| *count > 0.0) {
                let sites = calls
                    .get(&helper)
                    .into_iter()
                    .flatten()
                    .map(|&index| (index, self.sites[index].count as f64));
                let all: f64 = sites.clone().map(|(_, calls)| calls).sum();
                due.extend(sites.map(|(index, calls)| (index, count * calls / all)));
            }
        }
        owned
    }
}

/// Returns the address of a position, which may be relative to the last.
fn address_at(position: &str, last: u64) -> Option<u64> {
    let number = |text: &str| match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    };
    match position.split_at_checked(1)? {
        ("*", _) => Some(last),
        ("+", distance) => last.checked_add(number(distance)?),
        ("-", distance) => last.checked_sub(number(distance)?),
        _ => number(position),
    }
}

/// Splits `(7) name` into its parts. Only the first use of a number has the name.
fn numbered(text: &str) -> Option<(usize, &str)> {
    let (number, name) = text.strip_prefix('(')?.split_once(')')?;
    Some((number.parse().ok()?, name.trim_start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "events: Ir\nsummary: 607\n\nob=(1) /p\nfn=(2) metered\n0x10 500\n+4 7\ncob=(2) /libc\ncfn=(4) malloc\n\
        calls=2 0x70\n* 30\ncfn=(4)\ncalls=5 0x70\n-2 70\n\nob=(2)\nfn=(4)\n0x70 60\ncfn=(6) sbrk\ncalls=1 +9\n+1 40\n\nfn=(6)\n+8 40\n\n\
        totals: 607\n";

    #[test]
    fn only_the_program_has_addresses_and_a_call_is_counted_once() {
        let executed = Executed::parse(FILE, "metered").unwrap();
        let addresses: Vec<_> = executed.sites.iter().map(|site| site.address).collect();
        assert_eq!(addresses, [Some(16), Some(20), Some(20), Some(18), None, None, None]);
        assert_eq!(executed.total, 607);
    }

    #[test]
    fn a_file_that_is_cut_or_edited_is_refused() {
        assert!((0..FILE.len() - 1).all(|end| Executed::parse(&FILE[..end], "metered").is_none()));
        assert_eq!(Executed::parse(&FILE.replace("+4 7", "+4 8"), "metered"), None);
    }

    #[test]
    fn a_helper_counts_for_its_callers_by_the_cost_of_their_calls() {
        let executed = Executed::parse(FILE, "metered").unwrap();
        assert_eq!(executed.divide(&[0, 1, 1, 0, 2, 2, 2], &[Some(0), Some(1), None], 2), [570.0, 37.0]);
    }
}
