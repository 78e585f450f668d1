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
use super::{CLIENTS, Connection, failure};

/// The lease's time to live, for which a client's keys and locks outlive the client.
const LEASE_S: i64 = 5;

impl Connection {
    /// Writes a command in the given mode. The client's lease is revoked in the background afterwards.
    pub(crate) async fn write(&self, manner: Manner, put: PutRequest) -> Result<(), Failure> {
        match manner {
            Manner::Plain => self.put(put).await,
            Manner::Watched => {
                let mut notes = self.watch(put.key.clone()).await.map_err(before)?;
                self.put(put).await?;
                next(&mut notes).await.map(drop)
            }
            Manner::Leased | Manner::Locked(_) => {
                let lease = self.lease().await.map_err(before)?;
                let held = match manner {
                    Manner::Locked(number) => self.lock(number, lease).await,
                    _ => {
                        let key = [&self.key(CLIENTS, 0)[..], &put.key[..]].concat().into();
                        self.put(PutRequest { key, value: Bytes::new(), lease }).await
                    }
                };
                held.map_err(before)?;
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
        let notes = self.ready().await?.streaming(self.signed(questions), path, codec).await;
        let mut notes = notes.map_err(|status| failure(&status))?.into_inner();
        let first = next(&mut notes).await?;
        if first.created { Ok(notes) } else { Err(Failure::Refused("the watch was not created".into())) }
    }

    async fn lease(&self) -> Result<i64, Failure> {
        let question = LeaseGrantRequest { seconds: LEASE_S };
        let granted: LeaseGrantResponse = self.ask("/etcdserverpb.Lease/LeaseGrant", question).await?;
        Ok(granted.lease)
    }

    async fn lock(&self, number: u64, lease: i64) -> Result<(), Failure> {
        let question = LockRequest { name: self.key(CLIENTS, number + 1), lease };
        self.ask::<_, LockResponse>("/v3lockpb.Lock/Lock", question).await.map(drop)
    }

    async fn revoke(&self, lease: i64) -> Result<(), Failure> {
        let question = LeaseRevokeRequest { lease };
        self.ask::<_, LeaseRevokeResponse>("/etcdserverpb.Lease/LeaseRevoke", question).await.map(drop)
    }
}

/// Converts the failure of a step before the write into a refusal, because the command itself had no effect.
fn before(failure: Failure) -> Failure {
    Failure::Refused(failure.why().into())
}

async fn next(notes: &mut Streaming<WatchResponse>) -> Result<WatchResponse, Failure> {
    let ended = || Failure::Unknown("the watch has ended".into());
    let note = notes.message().await.map_err(|status| failure(&status))?.ok_or_else(ended)?;
    if note.canceled { Err(ended()) } else { Ok(note) }
}
