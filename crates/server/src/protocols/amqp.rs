//! The AMQP 0-9-1 protocol adapter.

use std::sync::Arc;

use tanda_model::{ConnId, Millis};
use tanda_session::amqp::{AmqpConfig, AmqpSession};

use super::{protocol::Protocol, stream::Stream};
use crate::tls::CertificateUsers;

#[derive(Debug)]
pub(crate) struct Amqp {
    pub(crate) config: Arc<AmqpConfig>,
    pub(crate) certificate_users: CertificateUsers,
}

impl Protocol for Amqp {
    type Session = AmqpSession;

    const NAME: &'static str = "AMQP 0-9-1";

    fn session(&self, conn: ConnId, now: Millis, stream: &Stream) -> AmqpSession {
        let certificate = stream.peer_certificate();
        let name = certificate.and_then(|it| self.certificate_users.name_of(it));
        AmqpSession::new(conn, Arc::clone(&self.config), name, now)
    }
}
