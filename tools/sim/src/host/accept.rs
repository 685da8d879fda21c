//! Accepts and authenticates connections.

use std::sync::Arc;

use tanda_model::{Caller, ConnId, Millis};
use tanda_session::amaquet::{AmaquetSession, Dialect};
use tanda_session::amqp::AmqpSession;
use tanda_session::fila::FilaSession;
use tanda_session::firemq::FireSession;
use tanda_session::login::Unrestricted;
use tanda_session::{Actor, Session};

use super::{Conn, Host};
use crate::invariants::bounded_memory::Bounds;

/// How far publishes may exceed their limit: the messages of one read.
const RETURNED_BYTES: u64 = 300_000;

impl Host {
    /// Accepts a Fila connection; `None` while the process is down.
    pub(crate) fn accept(&mut self, client: usize, now: Millis) -> Option<u64> {
        self.accept_fila(client, now, |it| it)
    }

    /// Accepts a Fila connection that began as an HTTP request with every permission.
    pub(crate) fn accept_upgraded(&mut self, client: usize, now: Millis) -> Option<u64> {
        self.accept_fila(client, now, |it| it.upgraded(Actor::Caller(Caller::Anyone)))
    }

    fn accept_fila(
        &mut self,
        client: usize,
        now: Millis,
        prepare: fn(FilaSession) -> FilaSession,
    ) -> Option<u64> {
        let now = self.clock.local(now);
        let config = Arc::clone(&self.session_config);
        let bounds = Bounds {
            outbound_bytes: config.outbound_bytes_max,
            reply_bytes: config.reply_bytes_max,
            requests: config.requests_in_flight_max as u64,
        };
        self.accept_with(client, now, |conn| {
            (
                Box::new(prepare(FilaSession::new(conn, config, now))),
                bounds,
            )
        })
    }

    /// Accepts an AMQP connection; `None` while the process is down.
    pub(crate) fn accept_amqp(&mut self, client: usize, now: Millis) -> Option<u64> {
        let now = self.clock.local(now);
        let config = Arc::clone(&self.amqp_config);
        let bounds = Bounds {
            outbound_bytes: config.outbound_bytes_max,
            // Returned messages include their bodies.
            reply_bytes: config.reply_bytes_max
                + config.publish_bytes_in_flight_max as u64
                + RETURNED_BYTES,
            requests: config.requests_in_flight_max as u64,
        };
        self.accept_with(client, now, |conn| {
            (Box::new(AmqpSession::new(conn, config, None, now)), bounds)
        })
    }

    /// Accepts a FireMQ connection; `None` while the process is down.
    pub(crate) fn accept_fire(&mut self, client: usize, now: Millis) -> Option<u64> {
        let now = self.clock.local(now);
        let config = Arc::clone(&self.fire_config);
        let bounds = Bounds {
            outbound_bytes: config.outbound_bytes_max,
            // Returned messages include their bodies.
            reply_bytes: config.reply_bytes_max
                + config.publish_bytes_in_flight_max as u64
                + RETURNED_BYTES,
            requests: config.requests_in_flight_max as u64,
        };
        let number = self.accept_with(client, now, |conn| {
            let session = FireSession::new(conn, config, true, None, now);
            (Box::new(session), bounds)
        })?;
        if let Some(conn) = self.conns.get_mut(&number) {
            conn.hears_alarms = true;
        }
        self.sync_alarm(number, now);
        Some(number)
    }

    /// Accepts an Amaquet connection; `None` while the process is down.
    pub(crate) fn accept_amaquet(
        &mut self,
        client: usize,
        dialect: Dialect,
        now: Millis,
    ) -> Option<u64> {
        let now = self.clock.local(now);
        let mut config = Arc::clone(&self.amaquet_config);
        Arc::make_mut(&mut config).dialect = dialect;
        let bounds = Bounds {
            outbound_bytes: config.limits.outbound_bytes_max,
            reply_bytes: config.limits.reply_bytes_max,
            requests: config.limits.active_per_connection as u64,
        };
        let number = self.accept_with(client, now, |conn| {
            (Box::new(AmaquetSession::new(conn, config, now)), bounds)
        })?;
        if let Some(conn) = self.conns.get_mut(&number) {
            conn.has_pings = false;
        }
        Some(number)
    }

    fn accept_with(
        &mut self,
        client: usize,
        now: Millis,
        session: impl FnOnce(ConnId) -> (Box<dyn Session>, Bounds),
    ) -> Option<u64> {
        self.process.as_ref()?;
        self.next_conn += 1;
        let (mut session, bounds) = session(ConnId(self.next_conn));
        session.use_quotas(&self.quotas.ledger);
        let conn = Conn::new(client, self.window_bytes, session, bounds, now);
        self.conns.insert(self.next_conn, conn);
        self.sync_keys(self.next_conn, now);
        Some(self.next_conn)
    }

    /// Accepts any pending login.
    pub(super) fn accept_login(&mut self, number: u64) {
        let Some(conn) = self.conns.get_mut(&number) else {
            return;
        };
        if conn.session.take_login().is_some() {
            let identity = Arc::new(Unrestricted::new("guest"));
            conn.session.on_login(conn.read_at, Ok(identity));
        }
    }
}
