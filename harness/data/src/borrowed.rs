//! Implements [`ToInner`] for this crate's own types, which need no conversion.

use std::borrow::Cow;

use crate::inner::ToInner;
use crate::plan::Plan;
use crate::results::{ExactCell, FaultResult};
use crate::row::{Row, Run};

macro_rules! borrowed {
    ($($own:ty),*) => {$(
        impl ToInner<$own> for $own {
            fn to_inner(&self) -> Cow<'_, $own> {
                Cow::Borrowed(self)
            }
        }
    )*};
}

borrowed!(Plan, Row, Run, ExactCell, FaultResult);
