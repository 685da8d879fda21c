//! Stores upgraded password hashes.

use tanda_model::admin::admin_call::Rehash;
use tokio::sync::mpsc;

use crate::client::LocalClient;

/// Maximum queued upgrades. Dropped ones are retried at a later login.
pub const REHASHES_MAX: usize = 64;

/// Stores upgraded hashes until the channel closes.
pub async fn write_hashes(mut hashes: mpsc::Receiver<Rehash>, client: LocalClient) {
    while let Some(request) = hashes.recv().await {
        if let Err(error) = client.ask(request).await {
            tracing::debug!(
                ?error,
                "cannot upgrade a password hash; keeping the old one"
            );
        }
    }
}
