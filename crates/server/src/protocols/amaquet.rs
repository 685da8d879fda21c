//! The Amaquet protocol adapter.

use std::sync::Arc;

use tanda_management::http::SessionLogin;
use tanda_model::{ConnId, Millis};
use tanda_runtime::{clock::Clock, host::platform, listen::connection_limit::ConnectionLimit};
use tanda_session::amaquet::{AmaquetConfig, AmaquetSession, ServerFacts};

use super::{SessionConfigs, protocol::Protocol, stream::Stream, upgrade::Upgradable};

#[derive(Debug)]
pub(crate) struct Amaquet {
    pub(crate) configs: Arc<SessionConfigs<AmaquetConfig>>,
}

impl Protocol for Amaquet {
    type Session = AmaquetSession;

    const NAME: &'static str = "Amaquet";

    fn session(&self, conn: ConnId, now: Millis, _stream: &Stream) -> AmaquetSession {
        AmaquetSession::new(conn, self.configs.current(), now)
    }
}

impl Upgradable for Amaquet {
    fn upgraded(session: AmaquetSession, login: SessionLogin) -> AmaquetSession {
        session.in_vhost(login.vhost).upgraded(login.actor)
    }
}

/// Server statistics that the engine does not have.
#[derive(Debug)]
pub(crate) struct ServerStatistics {
    clock: Clock,
    /// Counts the connections of all socket protocols.
    connections: Arc<ConnectionLimit>,
}

impl ServerStatistics {
    pub(crate) fn new(clock: Clock, connections: &Arc<ConnectionLimit>) -> Self {
        let connections = Arc::clone(connections);
        Self { clock, connections }
    }
}

impl ServerFacts for ServerStatistics {
    fn version(&self) -> &str {
        env!("CARGO_PKG_VERSION")
    }

    fn uptime_ms(&self) -> u64 {
        self.clock.uptime_ms()
    }

    fn connections(&self) -> u64 {
        u64::try_from(self.connections.now()).unwrap_or(u64::MAX)
    }

    fn memory_bytes(&self) -> u64 {
        platform::resident_bytes().unwrap_or_default()
    }
}
