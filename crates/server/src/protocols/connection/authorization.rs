//! Checks a connection's login, and again when users, API keys, virtual hosts or the cluster
//! change.

use std::{io, mem, sync::Arc};

use tanda_management::http::SessionLogin;
use tanda_model::Millis;
use tanda_runtime::login::users::{Authenticated, Renewal};
use tanda_session::{
    Session,
    login::{Authentication, Identity, Login, LoginError, Proof, Unrestricted},
};

use super::Connection;
use crate::protocols::{administrator::Administrator, protocol::Protocol, upgrade::Upgradable};

impl<P: Protocol> Connection<P> {
    /// Continues an HTTP connection, whose request was followed by `read`.
    pub(in crate::protocols) fn upgraded(mut self, mut login: SessionLogin, read: &[u8]) -> Self
    where
        P: Upgradable,
    {
        (self.is_upgraded, self.admitted) = (true, login.admitted.take());
        match &self.admitted {
            Some(admitted) => self.presence.is_user = admitted.user().is_some(),
            None => self.authentication = Authentication::Off,
        }
        // Pick up changes made since the request was checked.
        self.broadcasts.principals.mark_changed();
        self.session = P::upgraded(self.session, login);
        self.input.bytes().extend_from_slice(read);
        (self.undecoded, self.presence.received_bytes) = (!read.is_empty(), read.len() as u64);
        self
    }

    /// Starts to verify a login. An upgraded connection keeps that of its request, or renews it.
    pub(super) fn check_login(&mut self, login: Login) {
        if self.is_upgraded && !matches!(login.proof, Proof::Token(_)) {
            let identity = match (&self.admitted, self.authentication) {
                (Some(admitted), _) => Ok(self.identity_of(admitted)),
                (None, Authentication::Off) => Ok(Arc::new(Unrestricted::new("anonymous")) as _),
                (None, Authentication::On) => Err(LoginError::Refused),
            };
            return self.session.on_login(self.now, identity);
        }
        let (peer, cluster) = (self.stream.trusted_addr(), self.broadcasts.cluster.clone());
        self.login.begin(
            Arc::clone(&self.service.authenticator),
            cluster,
            login,
            peer,
        );
    }

    pub(super) fn identity_of(&self, admitted: &Authenticated) -> Arc<dyn Identity> {
        let identity = Arc::clone(&admitted.identity);
        if self.is_upgraded {
            Administrator::widen(identity)
        } else {
            identity
        }
    }

    /// Applies the changes that are broadcast to all connections.
    pub(super) fn check_broadcasts(&mut self, now: Millis) {
        self.check_principals(now);
        if self
            .broadcasts
            .deleted_vhosts
            .has_changed()
            .unwrap_or(false)
        {
            self.broadcasts.gone = Arc::clone(&self.broadcasts.deleted_vhosts.borrow_and_update());
            self.check_deleted_vhosts(now);
        }
        if self.broadcasts.alarms.has_changed().unwrap_or(false) {
            let reason = self.broadcasts.alarms.borrow_and_update().reason();
            self.session.on_alarm(now, reason.as_deref());
        }
        // An error means that the server was dropped.
        if !self.stopping && self.broadcasts.stop.has_changed().unwrap_or(true) {
            self.stopping = *self.broadcasts.stop.borrow_and_update();
            if self.stopping {
                self.session.begin_shutdown(now);
                if self.broadcasts.cluster.is_some() {
                    self.lease_guard.on_closing(now, &mut self.session);
                }
            }
        }
    }

    /// Call this before any action that a key change could forbid: the change may have happened
    /// before the event that woke the task.
    pub(super) fn check_principals(&mut self, now: Millis) {
        // The view goes first: the keys must be at least as new as a view that calls them current.
        if let Some(cluster) = &mut self.broadcasts.cluster
            && cluster.has_changed().unwrap_or(false)
        {
            let view = Arc::clone(&cluster.borrow_and_update());
            self.session.on_cluster(now, &view);
        }
        if self.broadcasts.principals.has_changed().unwrap_or(false) {
            self.on_principals(now);
        }
    }

    /// Call this before a write, because pending output may no longer be permitted.
    pub(super) fn check_output(&mut self) -> io::Result<()> {
        // The lease goes first: the keys must be at least as new.
        let lease = self.service.shard.lease.as_ref().map(|it| it.load());
        if self.broadcasts.principals.has_changed().unwrap_or(false) {
            self.on_principals(self.service.clock.now());
        }
        if let Some(lease) = lease
            && !self
                .lease_guard
                .check(self.service.clock.now(), &lease, &mut self.session)
        {
            tracing::info!("closed a connection with unsent deliveries, as the node's lease ended");
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }

    pub(super) fn on_principals(&mut self, now: Millis) {
        let newest = self.broadcasts.principals.borrow_and_update().clone();
        self.session.on_keys(now, &newest.keys);
        let authentication = self.service.authenticator.authentication();
        let has_changed = mem::replace(&mut self.authentication, authentication) != authentication;
        let Some(admitted) = &self.admitted else {
            if has_changed {
                self.dismiss(
                    now,
                    "authentication is now on; connect again with credentials",
                );
            }
            return;
        };
        match admitted.renew(&self.service.authenticator, &newest) {
            Renewal::Same => {}
            Renewal::Changed(admitted) => {
                let identity = self.identity_of(&admitted);
                self.admitted = Some(admitted);
                self.session.on_identity(now, identity);
            }
            Renewal::Gone(reason) => self.dismiss(now, &reason),
        }
    }

    /// Closes the session because its login is no longer valid.
    pub(super) fn dismiss(&mut self, now: Millis, reason: &str) {
        self.admitted = None;
        self.session.on_dismissed(now, reason);
    }

    /// When the credentials expire.
    pub(super) fn credentials_expiry(&self) -> Option<Millis> {
        let expires_at = self.admitted.as_ref().and_then(Authenticated::expires_at)?;
        Some(self.service.clock.wall_offset().to_own(expires_at))
    }

    /// Closes the connection if its virtual host was deleted.
    pub(super) fn check_deleted_vhosts(&mut self, now: Millis) {
        if self.broadcasts.gone.is_empty() {
            return;
        }
        if let Some((id, name)) = self.session.vhost()
            && self.broadcasts.gone.contains(&id)
        {
            let reason = format!("vhost '{name}' is deleted");
            self.dismiss(now, &reason);
        }
    }
}
