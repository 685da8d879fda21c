//! The Fila protocol adapter.

use tanda_management::http::SessionLogin;
use tanda_model::{ConnId, Millis};
use tanda_session::fila::{FilaSession, SessionConfig};

use super::{SessionConfigs, protocol::Protocol, stream::Stream, upgrade::Upgradable};

#[derive(Debug)]
pub(crate) struct Fila {
    pub(crate) configs: SessionConfigs<SessionConfig>,
}

impl Protocol for Fila {
    type Session = FilaSession;

    const NAME: &'static str = "Fila";

    fn session(&self, conn: ConnId, now: Millis, stream: &Stream) -> FilaSession {
        let listener = if stream.is_tls() { "fila tls" } else { "fila" };
        FilaSession::new(conn, self.configs.current(), now).at_listener(listener)
    }
}

impl Upgradable for Fila {
    fn upgraded(session: FilaSession, login: SessionLogin) -> FilaSession {
        session.in_vhost(login.vhost).upgraded(login.actor)
    }
}
