//! Seeds the generator from which tokio draws the first branch of `select!` and the order in which `watch` wakes its receivers.
//!
//! Tokio offers that only under `--cfg tokio_unstable`, which would rebuild every dependency, change real-time runs, and be lost
//! by `cargo install`. So the host finds the generator's state inside tokio's `Builder`, and overwrites it. It writes nothing
//! unless it has seen those eight bytes advance exactly as that generator does.
#![expect(unsafe_code, reason = "the generator is a private field")]

use std::mem::MaybeUninit;

use tokio::runtime::Builder;

const NEEDS_FLAG: &str = "this version of tokio can seed `select!` only with a compiler flag: add \
                          `\"--cfg\", \"tokio_unstable\"` to `rustflags` under [build] in .cargo/config.toml";
const BUILDER_WORDS: usize = size_of::<Builder>() / size_of::<u32>();
/// The maximum number of random values that building a runtime draws.
const MAX_DRAWS: usize = 16;

/// A way to seed the runtimes of a `Builder`.
#[derive(Clone, Copy, Debug)]
pub(super) enum SelectSeed {
    /// The generator's state is these two words of the builder.
    Words(usize, usize),
    #[cfg(tokio_unstable)]
    Unstable,
}

impl SelectSeed {
    pub(super) fn find() -> Result<SelectSeed, &'static str> {
        let mut builder = Builder::new_current_thread();
        let before = read_words(&builder);
        drop(builder.build());
        let found = find_generator(&before, &read_words(&builder));
        #[cfg(tokio_unstable)]
        let found = found.or(Some(SelectSeed::Unstable));
        found.ok_or(NEEDS_FLAG)
    }

    pub(super) fn set(self, builder: &mut Builder, seed: u64) {
        match self {
            SelectSeed::Words(first, second) => {
                let words = std::ptr::from_mut(builder).cast::<u32>();
                // SAFETY: both indices are within the builder, and are those of the generator's two integers, for which every
                // value is valid. The generator only needs one of them not to be zero.
                unsafe {
                    words.add(first).write((seed >> 32) as u32);
                    words.add(second).write(seed as u32 | 1);
                }
            }
            #[cfg(tokio_unstable)]
            SelectSeed::Unstable => {
                drop(builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes())))
            }
        }
    }
}

fn read_words(builder: &Builder) -> [u32; BUILDER_WORDS] {
    let mut words = MaybeUninit::<[u32; BUILDER_WORDS]>::uninit();
    // SAFETY: the copy is no longer than the builder. The compiler must assume that the assembly block writes all of it, so the
    // bytes that were padding count as initialised.
    unsafe {
        std::ptr::copy_nonoverlapping(std::ptr::from_ref(builder).cast(), words.as_mut_ptr(), 1);
        std::arch::asm!("/* {0} */", in(reg) words.as_mut_ptr(), options(nostack, preserves_flags));
        words.assume_init()
    }
}

/// Returns the two neighbouring words that have advanced as a xorshift64+ generator does (Marsaglia, 2003).
fn find_generator(before: &[u32], after: &[u32]) -> Option<SelectSeed> {
    let advance = |&(first, second): &(u32, u32)| {
        let mixed = first ^ first << 17;
        Some((second, mixed ^ second ^ mixed >> 7 ^ second >> 16))
    };
    let has_advanced = |&(first, second): &(usize, usize)| {
        let old = (before[first], before[second]);
        let new = (after[first], after[second]);
        old != new && std::iter::successors(Some(old), advance).take(1 + MAX_DRAWS).any(|state| state == new)
    };
    let mut neighbours = (1..before.len()).flat_map(|index| [(index - 1, index), (index, index - 1)]);
    neighbours.find(has_advanced).map(|(first, second)| SelectSeed::Words(first, second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_xorshift_changes_identify_the_generator() {
        assert!(matches!(SelectSeed::find(), Ok(SelectSeed::Words(..))));
        assert!(find_generator(&[0, 0, 7, 9], &[0, 0, 8, 10]).is_none());
        assert!(find_generator(&[0, 0, 7, 9], &[0, 0, 7, 9]).is_none());
    }
}
