//! The released types that the harness has outgrown, and the released functions that take or return them.
//!
//! Programs construct these types field by field, so the types can't grow. Each function here converts its arguments,
//! calls the harness, and converts the result back. No crate below `consensus-bench` may import this one.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod advice;
pub mod compare;
pub mod exchange;
pub mod gate;
pub mod gate_output;
pub mod history;
pub mod measure;
pub mod metrics;
pub mod model;
pub mod pair;
pub mod parts;
pub mod planned;
pub mod profile;
pub mod report;
pub mod results;
pub mod scenario;
pub mod store;
pub mod story;
pub mod table;
pub mod trial;

/// Converts every item.
fn convert<A, B: From<A>>(items: impl IntoIterator<Item = A>) -> Vec<B> {
    items.into_iter().map(B::from).collect()
}

/// Implements `From<&Released>` for the inner type and `From<Inner>` for the released one, from one list of fields.
///
/// `equal` fields, and one that is `renamed`, have the same type on both sides. `converted` fields, and the items of `lists` and
/// `options`, are converted themselves; `as` gives the inner name. `defaults` are the fields that only the inner type
/// has, and `completed_by` names a method that the new inner value goes through.
macro_rules! mirror {
    ($released:ty, $inner:ty;
        equal: $($equal:ident),*;
        $(converted: $($one:ident as $inner_one:ident),*;)?
        $(lists: $($list:ident as $inner_list:ident),*;)?
        $(options: $($option:ident),*;)?
        $(renamed: $renamed:ident as $inner_renamed:ident;)?
        $(defaults: $($default:ident),*;)?
        $(completed_by: $complete:ident;)?
    ) => {
        impl From<&$released> for $inner {
            fn from(from: &$released) -> Self {
                Self {
                    $($equal: Clone::clone(&from.$equal),)*
                    $($($inner_one: (&from.$one).into(),)*)?
                    $($($inner_list: $crate::convert(&from.$list),)*)?
                    $($($option: from.$option.as_ref().map(Into::into),)*)?
                    $($inner_renamed: from.$renamed.clone(),)?
                    $($($default: Default::default(),)*)?
                }$(.$complete())?
            }
        }

        impl From<$inner> for $released {
            fn from(from: $inner) -> Self {
                Self {
                    $($equal: from.$equal,)*
                    $($($one: from.$inner_one.into(),)*)?
                    $($($list: $crate::convert(from.$inner_list),)*)?
                    $($($option: from.$option.map(Into::into),)*)?
                    $($renamed: from.$inner_renamed,)?
                }
            }
        }
    };
}

/// Lets methods of the harness take a released type in place of the inner one.
macro_rules! accepted_as {
    ($released:ty, $inner:ty) => {
        impl consensus_bench_data::inner::ToInner<$inner> for $released {
            fn to_inner(&self) -> std::borrow::Cow<'_, $inner> {
                std::borrow::Cow::Owned(self.into())
            }
        }
    };
}

use {accepted_as, mirror};
