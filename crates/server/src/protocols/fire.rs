//! The FireMQ protocol adapter.

use std::sync::Arc;

use tanda_management::http::SessionLogin;
use tanda_model::{ConnId, Millis};
use tanda_session::firemq::{FireConfig, FireSession};

use super::{protocol::Protocol, stream::Stream, upgrade::Upgradable};
use crate::tls::CertificateUsers;

#[derive(Debug)]
pub(crate) struct Fire {
    pub(crate) config: Arc<FireConfig>,
    pub(crate) certificate_users: CertificateUsers,
}

impl Protocol for Fire {
    type Session = FireSession;

    const NAME: &'static str = "FireMQ";

    fn session(&self, conn: ConnId, now: Millis, stream: &Stream) -> FireSession {
        let certificate = stream.peer_certificate();
        let name = certificate.and_then(|it| self.certificate_users.name_of(it));
        FireSession::new(conn, Arc::clone(&self.config), true, name, now)
            .with_name(connection_name(stream))
    }
}

impl Upgradable for Fire {
    fn upgraded(session: FireSession, login: SessionLogin) -> FireSession {
        session.with_vhost(Some(login.vhost.name))
    }
}

/// FireMQ over one WebSocket, whose URL may name a virtual host.
#[derive(Debug)]
pub(crate) struct FireOverWeb {
    pub(crate) config: Arc<FireConfig>,
    /// Empty if the URL names none.
    pub(crate) vhost: String,
}

impl Protocol for FireOverWeb {
    type Session = FireSession;

    const NAME: &'static str = "Web FireMQ";

    fn session(&self, conn: ConnId, now: Millis, stream: &Stream) -> FireSession {
        let session = FireSession::new(conn, Arc::clone(&self.config), false, None, now);
        session
            .with_vhost(Some(self.vhost.clone()))
            .with_name(connection_name(stream))
    }
}

/// Empty if the peer has already disconnected.
fn connection_name(stream: &Stream) -> String {
    let transport = stream.transport(Fire::NAME);
    transport.map(|it| it.connection_name()).unwrap_or_default()
}
