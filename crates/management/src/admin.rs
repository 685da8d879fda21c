//! Admin requests to the running broker or to a dry run.

use tanda_model::{AdminCall, Feature};
use tanda_runtime::client::{ClientError, LocalClient};

/// Answers admin requests.
pub(crate) trait Admin {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, ClientError>;

    fn cluster_version(&self) -> u16;

    /// Whether the broker is a node of a cluster, or has several shards.
    fn is_replicated(&self) -> bool;

    fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.cluster_version())
    }
}

impl Admin for LocalClient {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, ClientError> {
        Self::ask(self, call).await
    }

    fn cluster_version(&self) -> u16 {
        Self::cluster_version(self)
    }

    fn is_replicated(&self) -> bool {
        self.cluster().is_some()
    }
}
