//! The write modes of clients that watch, register or lock.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{once, pending};
use http::uri::PathAndQuery;
use protocol_live::{Failure, Manner};
use tonic::Streaming;

use super::messages::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest, LeaseRevokeResponse, LockRequest,
    LockResponse, PutRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use super::{CLIENT_PREFIX, Connection, classify_error};

/// The lease's time to live, for which a client's keys and locks outlive the client.
const LEASE_TTL_S: i64 = 5;

impl Connection {
    /// Writes a command in the given mode. The client's lease is revoked in the background afterwards.
    pub(crate) async fn write(&self, manner: Manner, put: PutRequest) -> Result<(), Failure> {
        match manner {
            Manner::Plain => self.put(put).await,
            Manner::Watched => {
                let mut events = self.watch(put.key.clone()).await.map_err(to_refusal)?;
                self.put(put).await?;
                next_event(&mut events).await.map(drop)
            }
            Manner::Leased | Manner::Locked(_) => {
                let lease = self.grant_lease().await.map_err(to_refusal)?;
                let held = match manner {
                    Manner::Locked(number) => self.lock(number, lease).await,
                    _ => {
                        let key = [&self.key(CLIENT_PREFIX, 0)[..], &put.key[..]].concat().into();
                        self.put(PutRequest { key, value: Bytes::new(), lease }).await
                    }
                };
                held.map_err(to_refusal)?;
                self.put(put).await?;
                let connection = self.clone();
                // If revoking fails, the lease expires by itself.
                tokio::spawn(async move { connection.revoke(lease).await });
                Ok(())
            }
        }
    }

    async fn watch(&self, key: Bytes) -> Result<Streaming<WatchResponse>, Failure> {
        let question = WatchRequest { create: Some(WatchCreateRequest { key }) };
        // Keep the request stream open, because the watch ends with it.
        let questions = once(async { question }).chain(pending());
        let codec = tonic_prost::ProstCodec::<WatchRequest, WatchResponse>::default();
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        let events = self.ready().await?.streaming(self.with_token(questions), path, codec).await;
        let mut events = events.map_err(|status| classify_error(&status))?.into_inner();
        let first = next_event(&mut events).await?;
        if first.created { Ok(events) } else { Err(Failure::Refused("the watch was not created".into())) }
    }

    async fn grant_lease(&self) -> Result<i64, Failure> {
        let question = LeaseGrantRequest { seconds: LEASE_TTL_S };
        let granted: LeaseGrantResponse = self.unary_call("/etcdserverpb.Lease/LeaseGrant", question).await?;
        Ok(granted.lease)
    }

    async fn lock(&self, number: u64, lease: i64) -> Result<(), Failure> {
        let question = LockRequest { name: self.key(CLIENT_PREFIX, number + 1), lease };
        self.unary_call::<_, LockResponse>("/v3lockpb.Lock/Lock", question).await.map(drop)
    }

    async fn revoke(&self, lease: i64) -> Result<(), Failure> {
        let question = LeaseRevokeRequest { lease };
        self.unary_call::<_, LeaseRevokeResponse>("/etcdserverpb.Lease/LeaseRevoke", question).await.map(drop)
    }
}

/// Converts the failure of a step before the write into a refusal, because the command itself had no effect.
fn to_refusal(failure: Failure) -> Failure {
    Failure::Refused(failure.why().into())
}

async fn next_event(events: &mut Streaming<WatchResponse>) -> Result<WatchResponse, Failure> {
    let ended = || Failure::Unknown("the watch has ended".into());
    let event = events.message().await.map_err(|status| classify_error(&status))?.ok_or_else(ended)?;
    if event.canceled { Err(ended()) } else { Ok(event) }
}
