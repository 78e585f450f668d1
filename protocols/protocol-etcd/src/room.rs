//! The storage quota of a member. Once a store exceeds it, the whole cluster rejects all writes until an operator
//! intervenes.

use std::sync::Arc;

use protocol_live::{Node, Room};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;

use crate::messages::StatusResponse;

/// The quota of clusters that the benchmark starts. It is so large that the disk fills up first.
pub(crate) const LAUNCH_QUOTA_BYTES: &str = "68719476736";
/// The default quota, without `--quota-backend-bytes`.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
/// The name of the quota among etcd's metrics.
const QUOTA_METRIC: &str = "etcd_server_quota_backend_bytes ";
const ALARM: &str = "alarm:";

/// The quota of one member.
#[derive(Clone)]
pub(crate) struct Quota {
    /// The address of the member's metrics, or `None` if they are served over TLS.
    metrics: Option<String>,
    known: Arc<OnceCell<Option<u64>>>,
}

impl Quota {
    pub(crate) fn for_node(node: &Node) -> Self {
        let metrics = node.access.tls.is_none().then(|| node.address());
        Quota { metrics, known: Arc::default() }
    }

    /// Returns the storage usage in a member's status. Versions before 3.6 report the quota only among their metrics.
    pub(crate) async fn room(&self, status: &StatusResponse) -> Room {
        let used = u64::try_from(status.db_size).unwrap_or(0);
        let told = match u64::try_from(status.db_size_quota) {
            Ok(quota @ 1..) => Some(quota),
            _ => *self.known.get_or_init(|| self.fetch_from_metrics()).await,
        };
        // A store that exceeds the default quota must have a different, unknown quota.
        let most = told.or((used < DEFAULT_QUOTA_BYTES).then_some(DEFAULT_QUOTA_BYTES));
        let closed = status.errors.iter().find(|error| error.contains(ALARM)).cloned();
        Room { used, most, closed }
    }

    async fn fetch_from_metrics(&self) -> Option<u64> {
        let address = self.metrics.as_ref()?;
        let mut stream = TcpStream::connect(address).await.ok()?;
        let question = format!("GET /metrics HTTP/1.0\r\nHost: {address}\r\n\r\n");
        stream.write_all(question.as_bytes()).await.ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).await.ok()?;
        parse_quota(&text)
    }
}

/// Parses the quota from the metrics, whose values look like `2.147483648e+09`.
fn parse_quota(metrics: &str) -> Option<u64> {
    let value = metrics.lines().find_map(|line| line.strip_prefix(QUOTA_METRIC))?;
    value.trim().parse::<f64>().ok().filter(|quota| *quota > 0.0).map(|quota| quota as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(status: &StatusResponse, by_metrics: Option<u64>) -> Room {
        let known = Arc::new(OnceCell::new_with(Some(by_metrics)));
        let quota = Quota { metrics: None, known };
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(quota.room(status))
    }

    #[test]
    fn quota_comes_from_status_then_metrics_then_the_default() {
        let status = StatusResponse { db_size: 5, ..StatusResponse::default() };
        assert_eq!(room(&status, None), Room { used: 5, most: Some(DEFAULT_QUOTA_BYTES), closed: None });
        assert_eq!(room(&status, Some(7)).most, Some(7));
        assert_eq!(room(&StatusResponse { db_size_quota: 9, ..status.clone() }, Some(7)).most, Some(9));
        assert_eq!(room(&StatusResponse { db_size: 3 << 30, ..status }, None).most, None);
    }

    #[test]
    fn only_alarms_close_a_store() {
        let errors = ["etcdserver: no leader", "memberID:1 alarm:NOSPACE "].map(String::from);
        let status = StatusResponse { errors: errors.to_vec(), ..StatusResponse::default() };
        assert_eq!(room(&status, None).closed.as_deref(), Some("memberID:1 alarm:NOSPACE "));
        let status = StatusResponse { errors: errors[..1].to_vec(), ..status };
        assert_eq!(room(&status, None).closed, None);
    }

    #[test]
    fn metrics_are_read() {
        let metrics = "HTTP/1.0 200 OK\r\n\r\n# HELP etcd_server_quota_backend_bytes Current quota.\n\
                       etcd_server_quota_backend_bytes 2.147483648e+09\n";
        assert_eq!(parse_quota(metrics), Some(2 << 30));
        assert_eq!(parse_quota("404 page not found"), None);
    }
}
