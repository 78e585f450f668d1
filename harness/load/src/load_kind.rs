//! The two ways in which clients send requests. Released types and files that say the same convert to and from this one.

/// When clients send their requests.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LoadKind {
    /// This many clients, each with one request in flight.
    Closed {
        /// How many.
        clients: usize,
    },
    /// So many requests per second, whatever is answered.
    Open {
        /// How many.
        rate_per_s: f64,
    },
}

/// A load as tables and messages name it: `64 clients`, or `500 requests/s`.
pub fn in_words(load: LoadKind) -> String {
    match load {
        LoadKind::Closed { clients: 1 } => "1 client".into(),
        LoadKind::Closed { clients } => format!("{clients} clients"),
        LoadKind::Open { rate_per_s } => format!("{rate_per_s} requests/s"),
    }
}
