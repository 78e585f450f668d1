//! The write modes of clients that watch, register or lock.

use protocol_live::{Failure, Manner};
use zookeeper_client::{Acls, CreateMode, Error, LockPrefix};

use super::{CLIENTS_ZNODE, Connection, classify_error, public_create_options, refused};

impl Connection {
    /// Returns the path of the znode that holds the clients' ephemeral entries.
    pub(crate) fn clients_path(&self) -> String {
        format!("{}/{CLIENTS_ZNODE}", self.root)
    }

    /// Writes a command in the given mode. The client's entry or lock is released afterwards. If that fails, it expires
    /// with the session.
    pub(crate) async fn create(&self, manner: Manner, path: &str, value: &[u8]) -> Result<(), Failure> {
        let plainly = async || {
            self.client.create(path, value, &public_create_options()).await.map(drop).map_err(classify_error)
        };
        match manner {
            Manner::Plain => plainly().await,
            Manner::Watched => {
                let (_, watch) = self.client.check_and_watch_stat(path).await.map_err(refused)?;
                plainly().await?;
                watch.changed().await;
                Ok(())
            }
            Manner::Leased => {
                let entry =
                    format!("{}/{}", self.clients_path(), path.rsplit('/').next().unwrap_or_default());
                let mode = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
                match self.client.create(&entry, &[], &mode).await {
                    // An earlier attempt may have left the entry behind.
                    Ok(_) | Err(Error::NodeExists) => {}
                    Err(error) => return Err(refused(error)),
                }
                plainly().await?;
                let client = self.client.clone();
                tokio::spawn(async move { client.delete(&entry, None).await });
                Ok(())
            }
            Manner::Locked(number) => {
                let clients = self.clients_path();
                let name = format!("lock-{number}-");
                let lock = LockPrefix::new_curator(&clients, &name).map_err(refused)?;
                let held = self.client.lock(lock, &[], Acls::anyone_all()).await.map_err(refused)?;
                plainly().await?;
                drop(held);
                Ok(())
            }
        }
    }
}
