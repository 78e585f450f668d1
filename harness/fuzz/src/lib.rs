//! The properties that every parser must satisfy. The fuzz targets call the same functions as the property tests.

#[path = "../../tests/it/parsers/promise.rs"]
pub mod promise;
