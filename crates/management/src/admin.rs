//! Admin requests to the running broker or to a dry run.

use tanda_model::{AdminCall, Feature, PasswordChange, settings::Setting};
use tanda_runtime::{
    client::{ClientError, LocalClient},
    credentials::password,
};

/// Answers admin requests.
pub(crate) trait Admin {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, ClientError>;

    fn cluster_version(&self) -> u16;

    /// Whether the broker is a node of a cluster, or has several shards.
    fn is_replicated(&self) -> bool;

    /// Fails if a node of the cluster may be unable to verify the new password.
    fn check_password(&self, change: &PasswordChange) -> Result<(), NeedsFinalize> {
        const PBKDF2: &str = "rabbit_password_hashing_pbkdf2_sha256";
        match change {
            PasswordChange::Set(hash) if password::export(hash.reveal()).0 == PBKDF2 => {
                self.require(Feature::Pbkdf2Hashes, "a PBKDF2 password hash")
            }
            PasswordChange::Set(_) | PasswordChange::Keep | PasswordChange::Remove => Ok(()),
        }
    }

    /// Fails if the queue's leader may be unable to decode one of the settings.
    fn check_settings(&self, mut all: impl Iterator<Item = Setting>) -> Result<(), NeedsFinalize> {
        let unknown = all.find(|it| it.check_version(self.cluster_version()).is_err());
        unknown.map_or(Ok(()), |it| self.require(Feature::Reports, it.name()))
    }

    /// Fails if the cluster version lacks `feature`, which the error calls `subject`.
    fn require(&self, feature: Feature, subject: &str) -> Result<(), NeedsFinalize> {
        if feature.is_in(self.cluster_version()) {
            return Ok(());
        }
        let version = feature.version();
        Err(NeedsFinalize(format!(
            "{subject} needs cluster version {version}"
        )))
    }
}

/// Says what needs a newer cluster version.
pub(crate) struct NeedsFinalize(pub(crate) String);

impl NeedsFinalize {
    pub(crate) const HINT: &str = "upgrade every node and run `tanda cluster finalize`";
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
