//! An HTTP endpoint that serves the current run's metrics as OpenMetrics, for Prometheus and similar tools.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use consensus_bench_exchange::export::escaped;
use consensus_bench_load::progress::{ProgressSnapshot, now};

/// The read and write timeout of a connection.
const IO_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: u64 = 16 * 1024;
const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Serves the metrics on this port of localhost, on a new thread, and returns the address. Port 0 picks a free port.
pub(super) fn serve(port: u16) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let address = listener.local_addr()?;
    std::thread::Builder::new().name("live".into()).spawn(move || {
        for stream in listener.incoming().flatten() {
            // Ignore errors from clients that disconnect early.
            handle_request(stream).ok();
        }
    })?;
    Ok(address)
}

fn handle_request(mut stream: TcpStream) -> io::Result<()> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    let mut request = BufReader::new(stream.try_clone()?.take(MAX_REQUEST_BYTES)).lines();
    let first = request.next().transpose()?.unwrap_or_default();
    while request.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
    let path = first.split(' ').nth(1).unwrap_or_default();
    let (status, text) = match path.split('?').next() {
        Some("/metrics") => ("200 OK", format_metrics(&now())),
        _ => ("404 Not Found", "see /metrics\n".into()),
    };
    let length = text.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: {CONTENT_TYPE}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{text}"
    )
}

fn format_metrics(now: &[(String, ProgressSnapshot)]) -> String {
    // Skip the step that groups interleaved protocols, whose id names no protocol.
    let labelled = now.iter().filter_map(|(id, seen)| {
        let (scenario, protocol) = id.split_once('/')?;
        Some((format!("scenario=\"{}\",protocol=\"{}\"", escaped(scenario), escaped(protocol)), seen))
    });
    let labelled: Vec<(String, &ProgressSnapshot)> = labelled.collect();
    let mut text = String::new();
    let mut family =
        |name: &str, kind: &str, help: &str, values: &dyn Fn(&ProgressSnapshot) -> Vec<(String, f64)>| {
            let suffix = if kind == "counter" { "_total" } else { "" };
            let _ =
                writeln!(text, "# TYPE consensus_bench_{name} {kind}\n# HELP consensus_bench_{name} {help}");
            for (labels, seen) in &labelled {
                for (more, value) in values(seen) {
                    let _ = writeln!(text, "consensus_bench_{name}{suffix}{{{labels}{more}}} {value}");
                }
            }
        };
    let only = |value: Option<f64>| value.map(|value| (String::new(), value)).into_iter().collect::<Vec<_>>();
    family("phase", "gauge", "The current activity.", &|seen| {
        vec![(format!(",phase=\"{}\"", escaped(&seen.phase)), 1.0)]
    });
    family("requests", "counter", "Requests that ended.", &|seen| {
        let ended = [("succeeded", seen.succeeded), ("failed", seen.failed)];
        ended.map(|(outcome, count)| (format!(",outcome=\"{outcome}\""), count as f64)).into()
    });
    family("offered_per_second", "gauge", "Requests that were to be sent.", &|seen| {
        only(seen.last.map(|last| last.offered_per_s))
    });
    family("achieved_per_second", "gauge", "Requests that were acknowledged.", &|seen| {
        only(seen.last.map(|last| last.achieved_per_s))
    });
    family("response_seconds", "summary", "Response times of the last interval.", &|seen| {
        let times = seen.last.map(|last| [("0.5", last.p50_ns), ("0.99", last.p99_ns)]);
        let times = times.into_iter().flatten();
        times.map(|(quantile, ns)| (format!(",quantile=\"{quantile}\""), ns as f64 / 1e9)).collect()
    });
    family("leader", "gauge", "The current leader.", &|seen| {
        only(seen.leader.map(|leader| f64::from(leader.0)))
    });
    text + "# EOF\n"
}

#[cfg(test)]
mod tests {
    use consensus_bench_load::progress::LastInterval;

    use super::*;
    use protocol_core::ReplicaId;

    #[test]
    fn every_run_has_rates_response_times_and_a_leader() {
        let last = LastInterval {
            offered_per_s: 200.0,
            achieved_per_s: 199.5,
            p50_ns: 1_500_000,
            p99_ns: 4_000_000,
        };
        let leader = Some(ReplicaId(2));
        let seen =
            ProgressSnapshot { phase: "steady".into(), last: Some(last), succeeded: 12, failed: 1, leader };
        let text = format_metrics(&[
            ("low_load: 2 protocols in turns".into(), ProgressSnapshot::default()),
            ("low_load/a\"b".into(), seen),
            ("low_load/swim".into(), ProgressSnapshot::default()),
        ]);
        for line in [
            r#"consensus_bench_requests_total{scenario="low_load",protocol="a\"b",outcome="succeeded"} 12"#,
            r#"consensus_bench_requests_total{scenario="low_load",protocol="swim",outcome="succeeded"} 0"#,
            r#"consensus_bench_achieved_per_second{scenario="low_load",protocol="a\"b"} 199.5"#,
            r#"consensus_bench_response_seconds{scenario="low_load",protocol="a\"b",quantile="0.99"} 0.004"#,
            r#"consensus_bench_leader{scenario="low_load",protocol="a\"b"} 2"#,
        ] {
            assert!(text.lines().any(|known| known == line), "{line}\nis not in\n{text}");
        }
        assert!(!text.contains("in turns") && text.ends_with("# EOF\n"));
    }

    #[test]
    fn endpoint_serves_only_metrics_on_loopback() {
        let address = serve(0).unwrap();
        assert!(address.ip().is_loopback());
        let ask = |path: &str| {
            let mut stream = TcpStream::connect(address).unwrap();
            write!(stream, "GET {path} HTTP/1.1\r\nHost: here\r\n\r\n").unwrap();
            let mut answer = String::new();
            stream.read_to_string(&mut answer).unwrap();
            answer
        };
        assert!(
            ask("/metrics?x=1").starts_with("HTTP/1.1 200 OK\r\n") && ask("/metrics").ends_with("# EOF\n")
        );
        assert!(ask("/etc/passwd").starts_with("HTTP/1.1 404 "));
        // A client that disconnects without a request does not block others.
        drop(TcpStream::connect(address).unwrap());
        assert!(ask("/metrics").contains("# EOF"));
    }
}
