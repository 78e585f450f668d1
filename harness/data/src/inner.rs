//! Lets a method accept a released type that this crate cannot name.
//!
//! The crate `consensus-bench-released` wraps released functions, but it can't add methods to types of other crates.
//! The few released methods that take a plan, a job, a run or a part of one therefore take any type that converts
//! to it.

use std::borrow::Cow;
use std::ops::Deref;

/// A value that can be viewed as the harness's own type `T`.
pub trait ToInner<T: Clone> {
    /// Returns the value as a `T`, which is borrowed if no conversion is needed.
    fn to_inner(&self) -> Cow<'_, T>;
}

/// Stands in for deref coercion, which does not apply to generic arguments.
impl<T: Clone, P: Deref<Target: ToInner<T>>> ToInner<T> for P {
    fn to_inner(&self) -> Cow<'_, T> {
        (**self).to_inner()
    }
}
