//! The single-file library for each language, with an example that uses it.

/// The name and the text of a file. In `protocol.toml`, `NAME` stands for the name of the protocol.
pub type File = (&'static str, &'static str);

/// The file name of the manifest in every example.
pub const MANIFEST: &str = "protocol.toml";

/// An example in Go.
pub const GO: [File; 3] = [
    (MANIFEST, include_str!("../templates/go/protocol.toml")),
    ("main.go", include_str!("../templates/go/main.go")),
    ("replica.go", include_str!("../libraries/replica.go")),
];

/// An example in C.
pub const C: [File; 3] = [
    (MANIFEST, include_str!("../templates/c/protocol.toml")),
    ("main.c", include_str!("../templates/c/main.c")),
    ("replica.h", include_str!("../libraries/replica.h")),
];

/// An example in Python.
pub const PYTHON: [File; 3] = [
    (MANIFEST, include_str!("../templates/python/protocol.toml")),
    ("main.py", include_str!("../templates/python/main.py")),
    ("replica.py", include_str!("../libraries/replica.py")),
];
