//! Protocols that a TOML file describes: a replica program, or a server. `docs/reference/manifests.md` explains the keys.

mod format;
mod located;
mod server;
mod template;

pub use format::Manifest;
#[doc(hidden)]
pub use format::Slip;
pub use located::Located;
