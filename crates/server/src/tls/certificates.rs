//! The current TLS certificates, and their reloading.

use std::{sync::Arc, time::Duration};

use tanda_runtime::listen::TlsConfig;
use tokio::{
    sync::{Notify, watch},
    task::spawn_blocking,
    time::timeout,
};

use super::{
    error::TlsFileError,
    files::{Stamps, TlsFiles},
};

/// The TLS configuration for new connections.
#[derive(Debug)]
pub(crate) struct Certificates {
    files: TlsFiles,
    current: watch::Sender<TlsConfig>,
    reload_requested: Notify,
}

impl Certificates {
    /// Loads the files and logs any warnings.
    ///
    /// # Errors
    /// Names the first unusable file.
    pub(crate) fn load(files: TlsFiles) -> Result<Arc<Self>, TlsFileError> {
        let (config, warnings) = files.load()?;
        warn(&warnings);
        Ok(Arc::new(Self {
            files,
            current: watch::Sender::new(config),
            reload_requested: Notify::new(),
        }))
    }

    pub(crate) fn current(&self) -> watch::Receiver<TlsConfig> {
        self.current.subscribe()
    }

    /// Schedules a reload, whether or not the files have changed.
    pub(crate) fn reload(&self) {
        self.reload_requested.notify_one();
    }

    /// Polls the files every `interval`. Reloads them once they have changed and then stayed the
    /// same for one interval, so that a new certificate is not loaded with the old key.
    pub(crate) async fn watch(self: Arc<Self>, interval: Duration) {
        let mut used = self.stamps().await;
        let mut seen = used.clone();
        loop {
            let reload_requested = timeout(interval, self.reload_requested.notified())
                .await
                .is_ok();
            let now = self.stamps().await;
            let is_stable = now == seen;
            if reload_requested || (is_stable && now != used) {
                self.replace().await;
                used = now.clone();
            }
            seen = now;
        }
    }

    async fn stamps(self: &Arc<Self>) -> Option<Stamps> {
        let this = Arc::clone(self);
        spawn_blocking(move || this.files.stamps()).await.ok()
    }

    async fn replace(self: &Arc<Self>) {
        let this = Arc::clone(self);
        match spawn_blocking(move || this.files.load()).await {
            Ok(Ok((config, warnings))) => {
                warn(&warnings);
                self.current.send_replace(config);
                tracing::info!("reloaded the TLS certificate; new connections use it");
            }
            Ok(Err(error)) => tracing::error!(
                %error,
                "the changed TLS files cannot be used; keeping the previous certificate"
            ),
            Err(error) => tracing::error!(%error, "bug: reading the TLS files panicked"),
        }
    }
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}
