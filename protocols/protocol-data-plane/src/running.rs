//! Externally managed clusters: their endpoints, the credentials of clients, and the rate limit.

use std::fmt::{self, Debug, Formatter};
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use protocol_core::locked;

/// The environment variables for credentials. Secrets in arguments would be visible in the process list.
const USER_VAR: &str = "CONSENSUS_BENCH_USER";
const PASSWORD_VAR: &str = "CONSENSUS_BENCH_PASSWORD";
const PASSWORD_FILE_VAR: &str = "CONSENSUS_BENCH_PASSWORD_FILE";
const CA_FILE_VAR: &str = "CONSENSUS_BENCH_CA_FILE";
const CERT_FILE_VAR: &str = "CONSENSUS_BENCH_CERT_FILE";
const KEY_FILE_VAR: &str = "CONSENSUS_BENCH_KEY_FILE";

/// After a pause, the requests of this much time may be sent in one burst.
const MAX_BURST: Duration = Duration::from_millis(100);

/// An externally managed cluster, which the benchmark did not start.
#[derive(Clone, Debug)]
pub struct Running {
    /// The client host and port of every node.
    pub endpoints: Vec<(String, u16)>,
    /// The credentials of clients.
    pub access: Access,
}

/// The credentials of clients. They are never printed or stored.
#[derive(Clone, Default)]
pub struct Access {
    /// The user name and the password.
    pub user: Option<(String, String)>,
    /// The files for TLS connections.
    pub tls: Option<Tls>,
}

/// The files for TLS connections, in PEM format.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The certificate of the authority that signed the servers' certificates.
    pub authority: PathBuf,
    /// The client's own certificate, and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl Debug for Access {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Access").finish_non_exhaustive()
    }
}

impl Access {
    /// Reads the credentials from environment variables.
    pub fn from_env() -> Result<Access, String> {
        Access::from_lookup(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn from_lookup(value: impl Fn(&str) -> Option<String>) -> Result<Access, String> {
        let password = match value(PASSWORD_FILE_VAR) {
            Some(file) => {
                let text = std::fs::read_to_string(&file);
                Some(
                    text.map_err(|error| format!("{PASSWORD_FILE_VAR}: {file}: {error}"))?
                        .trim_end()
                        .to_owned(),
                )
            }
            None => value(PASSWORD_VAR),
        };
        let user = match (value(USER_VAR), password) {
            (Some(user), Some(password)) => Some((user, password)),
            (None, None) => None,
            (Some(_), None) => return Err(format!("{USER_VAR} needs {PASSWORD_FILE_VAR} or {PASSWORD_VAR}")),
            (None, Some(_)) => {
                return Err(format!(
                    "a password needs {USER_VAR}; if the server has only a password, as in Redis, the user is `default`"
                ));
            }
        };
        let file = |name: &str| {
            let path = value(name).map(PathBuf::from);
            match path.filter(|path| !path.is_file()) {
                Some(missing) => Err(format!("{name}: there is no file {}", missing.display())),
                None => Ok(value(name).map(PathBuf::from)),
            }
        };
        let identity = match (file(CERT_FILE_VAR)?, file(KEY_FILE_VAR)?) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return Err(format!("{CERT_FILE_VAR} and {KEY_FILE_VAR} must be set together")),
        };
        let tls = match (file(CA_FILE_VAR)?, identity) {
            (Some(authority), identity) => Some(Tls { authority, identity }),
            (None, None) => None,
            (None, Some(_)) => return Err(format!("{CERT_FILE_VAR} needs {CA_FILE_VAR}")),
        };
        Ok(Access { user, tls })
    }
}

/// Parses `HOST:PORT,HOST:PORT`. Each host may be preceded by a URL scheme.
pub fn endpoints(text: &str) -> Result<Vec<(String, u16)>, String> {
    let mut found = Vec::new();
    for one in text.split(',').map(str::trim).filter(|one| !one.is_empty()) {
        let address = one.split_once("://").map_or(one, |(_, address)| address).trim_end_matches('/');
        if address.contains('@') {
            return Err(format!(
                "credentials belong in {USER_VAR} and {PASSWORD_FILE_VAR}, not in an endpoint"
            ));
        }
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let Some((host, port)) = parts.filter(|(host, _)| !host.is_empty()) else {
            return Err(format!("`{one}` is not HOST:PORT"));
        };
        let endpoint = (host.to_lowercase(), port);
        if found.contains(&endpoint) {
            return Err(format!("`{one}` is listed twice"));
        }
        found.push(endpoint);
    }
    if found.is_empty() { Err("there is no endpoint".into()) } else { Ok(found) }
}

/// A rate limiter for the requests to a cluster.
pub struct Limit {
    per_s: f64,
    /// The instant up to which the budget of requests has been used.
    spent_until: Mutex<Instant>,
    refused: AtomicU64,
}

impl Limit {
    /// Returns a limit of this many requests per second.
    pub fn new(per_s: f64) -> Self {
        Limit { per_s, spent_until: Mutex::new(Instant::now()), refused: AtomicU64::new(0) }
    }

    /// Returns whether one more request may be sent now.
    pub(crate) fn admits(&self) -> bool {
        self.admits_at(Instant::now())
    }

    fn admits_at(&self, now: Instant) -> bool {
        let mut spent_until = locked(&self.spent_until);
        let interval = Duration::from_secs_f64(1.0 / self.per_s);
        // The credit must be able to grow to one request.
        let since = now.checked_sub(MAX_BURST.max(interval)).unwrap_or(now);
        let next = (*spent_until).max(since) + interval;
        if next > now {
            self.refused.fetch_add(1, Relaxed);
            return false;
        }
        *spent_until = next;
        true
    }

    /// Describes the requests that the limit rejected, or returns `None` if it rejected none.
    pub fn refusals(&self) -> Option<String> {
        let refused = self.refused.load(Relaxed);
        let allowed = self.per_s;
        (refused > 0).then(|| {
            format!("{refused} requests were not sent: `limit_per_s` allows {allowed}/s; raise it with --set limit_per_s=N")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_of_two_per_second_admits_two_per_second() {
        let limit = Limit::new(2.0);
        let start = Instant::now();
        let admitted = (1..=100).filter(|&step| limit.admits_at(start + step * Duration::from_millis(100)));
        assert_eq!(admitted.count(), 20);
    }

    #[test]
    fn endpoints_are_parsed_and_validated() {
        let two = vec![("db1".to_string(), 2379), ("[::1]".to_string(), 2380)];
        assert_eq!(endpoints("https://DB1:2379/, [::1]:2380,"), Ok(two));
        for (text, expected) in [
            ("db1", "`db1` is not HOST:PORT"),
            (":2379", "`:2379` is not HOST:PORT"),
            ("db1:99999", "is not HOST:PORT"),
            ("db1:1,DB1:1", "listed twice"),
            (" , ", "no endpoint"),
            ("http://me:secret@db1:1", "CONSENSUS_BENCH_USER"),
        ] {
            let error = endpoints(text).unwrap_err();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn credentials_must_be_complete_and_are_not_printed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        std::fs::write(&file, "secret\n").unwrap();
        let file = file.to_str().unwrap();
        let read = |set: &[(&str, &str)]| {
            Access::from_lookup(|name| {
                set.iter().find(|(set, _)| *set == name).map(|(_, value)| value.to_string())
            })
        };
        let access = read(&[(USER_VAR, "me"), (PASSWORD_FILE_VAR, file), (CA_FILE_VAR, file)]).unwrap();
        assert_eq!(access.user, Some(("me".into(), "secret".into())));
        assert!(access.tls.is_some() && !format!("{access:?}").contains("secret"));
        assert!(read(&[]).unwrap().user.is_none());
        for (set, expected) in [
            (vec![(USER_VAR, "me")], PASSWORD_FILE_VAR),
            (vec![(PASSWORD_VAR, "x")], USER_VAR),
            (vec![(CA_FILE_VAR, "/no/such")], "there is no file /no/such"),
            (vec![(CERT_FILE_VAR, file)], KEY_FILE_VAR),
            (vec![(CERT_FILE_VAR, file), (KEY_FILE_VAR, file)], CA_FILE_VAR),
        ] {
            let error = read(&set).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn no_more_than_the_limit_is_let_through() {
        let limit = Limit::new(1_000.0);
        let start = Instant::now();
        let admitted = |from_ms: u64, to_ms: u64| {
            let each_tenth =
                (from_ms * 10..to_ms * 10).map(|tenth| start + Duration::from_micros(100 * tenth));
            each_tenth.filter(|&now| limit.admits_at(now)).count()
        };
        assert!((990..=1_000).contains(&admitted(1, 1_001)));
        // After a pause of one second, the burst is at most a tenth of a second's requests.
        assert!((190..=201).contains(&admitted(2_001, 2_101)));
        assert!(limit.refusals().unwrap().contains("limit_per_s"));
        assert_eq!(Limit::new(1.0).refusals(), None);
    }
}
