//! Holds clients back until startup has written what the configuration specifies.

use std::future::pending;

use tanda_model::VhostId;
use tokio::sync::watch;

/// Opens once, with the virtual host that Fila serves. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct StartupGate(watch::Sender<Option<VhostId>>);

impl StartupGate {
    /// Admits clients from now on.
    pub fn open(&self, fila_vhost: VhostId) {
        self.0.send_replace(Some(fila_vhost));
    }

    /// Whether startup is complete.
    pub fn is_open(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// Waits until the gate is open.
    pub async fn fila_vhost(&self) -> VhostId {
        let mut watching = self.0.subscribe();
        let opened = watching.wait_for(Option::is_some).await.map(|it| *it);
        match opened {
            Ok(Some(vhost)) => vhost,
            Ok(None) | Err(_) => pending().await,
        }
    }
}
