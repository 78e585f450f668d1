//! What released versions stored or passed, and how it becomes the types of this version.

mod metric_names;
