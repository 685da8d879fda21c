//! Connects the catalog handlers to the engine.
//!
//! A handler borrows the state that it reads and returns a [`Decision`], which the engine commits.

use std::sync::Arc;

use super::api_keys::ApiKeyAdmin;
use super::users::UserAdmin;
use crate::leader::Cx;
use crate::record::catalog::CatalogRecord;
use crate::{ApiKeyTable, Engine, UserTable};

/// The records that an accepted request commits, in order, and its reply.
#[must_use]
pub(crate) struct Decision<T = ()> {
    pub(super) records: Vec<CatalogRecord>,
    pub(super) reply: T,
}

impl<T> Decision<T> {
    pub(super) fn new<R: Into<CatalogRecord>>(
        records: impl IntoIterator<Item = R>,
        reply: T,
    ) -> Self {
        let records = records.into_iter().map(Into::into).collect();
        Self { records, reply }
    }

    /// Wraps a result in a reply; an error commits nothing.
    pub(super) fn flatten<U, E>(
        result: Result<Decision<U>, E>,
        wrap: fn(Result<U, E>) -> T,
    ) -> Self {
        match result {
            Ok(Decision { records, reply }) => Self::new(records, wrap(Ok(reply))),
            Err(error) => Self::unchanged(wrap(Err(error))),
        }
    }

    pub(super) const fn unchanged(reply: T) -> Self {
        Self {
            records: Vec::new(),
            reply,
        }
    }
}

/// The versions of the tables that the node took last; 0 before the first time.
#[derive(Debug, Default)]
pub(crate) struct TakenVersions {
    api_keys: u64,
    users: u64,
}

impl Engine {
    /// Returns the API key table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_api_keys(&mut self) -> Option<Arc<ApiKeyTable>> {
        let keys = &self.state.api_keys;
        let taken = core::mem::replace(&mut self.taken.api_keys, keys.version());
        (taken != keys.version()).then(|| Arc::new(keys.table().clone()))
    }

    /// Returns the user table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_users(&mut self) -> Option<Arc<UserTable>> {
        let users = &self.state.users;
        let taken = core::mem::replace(&mut self.taken.users, users.version());
        (taken != users.version()).then(|| Arc::new(users.table().clone()))
    }

    /// Commits a decision's records and returns its reply.
    pub(super) fn execute<T>(&mut self, cx: &mut Cx<'_>, decision: Decision<T>) -> T {
        for record in decision.records {
            self.commit(cx, record);
        }
        decision.reply
    }

    pub(super) fn try_execute<T, E>(
        &mut self,
        cx: &mut Cx<'_>,
        decision: Result<Decision<T>, E>,
    ) -> Result<T, E> {
        Ok(self.execute(cx, decision?))
    }

    pub(super) const fn api_key_admin(&self) -> ApiKeyAdmin<'_> {
        ApiKeyAdmin {
            keys: &self.state.api_keys,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(super) const fn user_admin(&self) -> UserAdmin<'_> {
        UserAdmin {
            users: &self.state.users,
            topology: &self.state.topology,
            limits: &self.config.limits,
            space: self.space,
        }
    }
}
