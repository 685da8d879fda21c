//! What an import is applied to: the running broker, or a dry run.

use std::sync::Arc;

use tanda_model::{AdminCall, NewUser, PasswordChange, User};
use tanda_runtime::{
    client::{ClientError, LocalClient},
    login::users::Authenticator,
};

use super::{
    ReadUser,
    change::{self, Change},
    refusal::Outcome,
};
use crate::admin::Admin;

/// Receives the requests of an import.
pub(super) trait Target: Admin {
    /// Hashes the user's password.
    async fn prepare(&self, user: ReadUser) -> Result<NewUser, ClientError>;

    fn user(&self, name: &str) -> Option<Arc<User>>;

    /// Whether an object that the target lacks may exist in the real broker.
    fn is_incomplete(&self) -> bool;

    /// Runs changes that do not depend on each other, and returns their results in their order.
    async fn run_window<C: Change>(&mut self, window: &[C]) -> Vec<Result<Outcome, ClientError>>;
}

/// The running broker.
#[derive(Clone, Copy, Debug)]
pub struct Broker<'a> {
    /// Applies the entries.
    pub client: &'a LocalClient,
    /// Hashes and checks the users' passwords.
    pub authenticator: &'a Authenticator,
}

impl Admin for Broker<'_> {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, ClientError> {
        self.client.ask(call).await
    }

    fn cluster_version(&self) -> u16 {
        self.client.cluster_version()
    }

    fn is_replicated(&self) -> bool {
        self.client.is_replicated()
    }
}

impl Target for Broker<'_> {
    /// A password that the user already has is kept, so that its connections stay open.
    async fn prepare(&self, user: ReadUser) -> Result<NewUser, ClientError> {
        let ReadUser { mut new, password } = user;
        let authenticator = self.authenticator;
        let newest = authenticator.newest();
        let before = newest.users.find(&new.name);
        if let Some(password) = password {
            if !authenticator.is_right(&new.name, password.as_bytes()).await {
                let (secret, previous) = (
                    password.into_bytes(),
                    before.and_then(|it| it.password.as_ref()),
                );
                // All nodes load the file at once. Another hash would close the first connections.
                let cluster_id = self.client.cluster().map(|it| it.borrow().cluster_id);
                let hash = match cluster_id {
                    Some(id) => {
                        authenticator
                            .hash_in_cluster(secret, id, &new.name, previous)
                            .await
                    }
                    None => authenticator.hash(secret).await,
                };
                new.password = PasswordChange::Set(hash.ok_or(ClientError::Busy)?);
            }
        } else if let (PasswordChange::Set(hash), Some(before)) = (&new.password, before)
            && Authenticator::is_rehash_of(before, hash)
        {
            new.password = PasswordChange::Keep;
        }
        Ok(new)
    }

    fn user(&self, name: &str) -> Option<Arc<User>> {
        self.authenticator.newest().users.find(name).cloned()
    }

    fn is_incomplete(&self) -> bool {
        false
    }

    async fn run_window<C: Change>(&mut self, window: &[C]) -> Vec<Result<Outcome, ClientError>> {
        change::run_together(self.client, window).await
    }
}

/// Describes a failed request, for a startup error.
pub(super) fn unanswered(error: ClientError) -> String {
    let reason = match error {
        ClientError::Busy => "the broker is overloaded",
        ClientError::Stopped => "the broker does not respond",
        ClientError::StorageFailed => "the broker cannot write its log",
        ClientError::Unavailable(outcome) => return outcome.to_string(),
    };
    reason.to_owned()
}
