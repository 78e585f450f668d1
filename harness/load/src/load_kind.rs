//! The two ways in which clients send requests.

/// The way in which clients send their requests.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LoadKind {
    /// A fixed number of clients, each with one request in flight.
    Closed {
        /// The number of clients.
        clients: usize,
    },
    /// A fixed request rate, independent of the answers.
    Open {
        /// The rate in requests per second.
        rate_per_s: f64,
    },
}

/// Formats a load for tables and messages: `64 clients` or `500 requests/s`.
pub fn in_words(load: LoadKind) -> String {
    match load {
        LoadKind::Closed { clients: 1 } => "1 client".into(),
        LoadKind::Closed { clients } => format!("{clients} clients"),
        LoadKind::Open { rate_per_s } => format!("{rate_per_s} requests/s"),
    }
}
