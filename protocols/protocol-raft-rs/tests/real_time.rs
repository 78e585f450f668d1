//! Tests in real time what the conformance checks leave out.

use protocol_conformance::conformance::recovery;
use protocol_raft_rs::RaftRs;

#[tokio::test]
async fn a_follower_beyond_the_kept_log_gets_a_snapshot() {
    recovery::a_follower_beyond_the_kept_log_gets_a_snapshot(&RaftRs, Default::default(), 30_000).await;
}
