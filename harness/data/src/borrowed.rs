//! Implements [`ToInner`] for this crate's own types, which need no conversion.

use std::borrow::Cow;

use crate::inner::ToInner;
use crate::plan::Plan;
use crate::results::{ExactCell, FaultResult};
use crate::row::{Row, Run};
use crate::store::Store;

impl ToInner<Plan> for Plan {
    fn to_inner(&self) -> Cow<'_, Plan> {
        Cow::Borrowed(self)
    }
}

impl ToInner<Row> for Row {
    fn to_inner(&self) -> Cow<'_, Row> {
        Cow::Borrowed(self)
    }
}

impl ToInner<Run> for Run {
    fn to_inner(&self) -> Cow<'_, Run> {
        Cow::Borrowed(self)
    }
}

impl ToInner<ExactCell> for ExactCell {
    fn to_inner(&self) -> Cow<'_, ExactCell> {
        Cow::Borrowed(self)
    }
}

impl ToInner<FaultResult> for FaultResult {
    fn to_inner(&self) -> Cow<'_, FaultResult> {
        Cow::Borrowed(self)
    }
}

impl ToInner<Store> for Store {
    fn to_inner(&self) -> Cow<'_, Store> {
        Cow::Borrowed(self)
    }
}
