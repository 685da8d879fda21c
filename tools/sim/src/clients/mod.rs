//! Seeded clients that speak Fila, AMQP, FireMQ or Amaquet.
//!
//! Each has its own random stream and reports what it sends and receives to the history, which
//! checks it.

mod admin;
mod amaquet;
mod amqp;
pub(crate) mod batches;
pub(crate) mod binder;
pub(crate) mod chain;
mod consumer;
mod key_admin;
mod peer;
mod producer;
pub(crate) mod settings;
mod settle;
pub(crate) mod timing;
pub(crate) mod worker;

use tanda_model::Millis;
use tanda_wire::fila::error::{ErrorFrame, META_LEADER_ADDR, META_OUTCOME, OUTCOME_UNKNOWN};
use tanda_wire::fila::{Capabilities, ErrorCode, Opcode};

use crate::failure::{Check, Violation};
use crate::history::History;
use crate::invariants::{authority, protocol};
use crate::random::Random;
use crate::trace::Trace;

pub(crate) use admin::{Admin, Counters, SCRIPT};
pub(crate) use amaquet::AmaquetClient;
pub(crate) use amqp::{AmqpClient, ConsumerBehavior, Job};
pub(crate) use consumer::{Behavior, Consumer, RETRY_MS_MAX};
pub(crate) use peer::{Hello, Incoming, Peer};
pub(crate) use producer::Producer;
pub(crate) use settings::SettingsClient;
use worker::Worker;

/// The context in which a client acts.
pub(crate) struct Cx<'a> {
    pub(crate) now: Millis,
    pub(crate) history: &'a mut History,
    pub(crate) trace: &'a mut Trace,
}

/// The role of a client.
pub(crate) enum Role {
    Producer(Producer),
    Consumer(Consumer),
    Admin(Admin),
    Worker(Worker),
    Amqp(Box<AmqpClient>),
    Amaquet(Box<AmaquetClient>),
}

impl Role {
    /// Handles an error frame.
    fn on_error(
        &mut self,
        peer: &Peer,
        request_id: u32,
        error: &ErrorFrame<'_>,
        cx: &mut Cx<'_>,
    ) -> Check {
        cx.trace
            .note(cx.now, || format!("  {error:?} for {request_id}"));
        if error.error_code == ErrorCode::Unauthorized {
            authority::on_unauthorized(&cx.history.keys, peer.holder, cx.now)?;
            cx.history.counts.unauthorized += u64::from(request_id == 0 || !peer.is_open);
        }
        // A connection-level error, such as a rejected or late handshake. The broker closes the
        // connection.
        let is_end = error.error_code == ErrorCode::Unauthorized || !peer.is_open;
        if request_id == 0 && is_end {
            return Ok(());
        }
        refusal(error, cx.history)?;
        match self {
            Self::Producer(producer) => producer.on_error(request_id, error, cx),
            Self::Consumer(consumer) => consumer.on_error(request_id, error, cx),
            Self::Admin(admin) => {
                admin.on_error(request_id, error, cx);
                Ok(())
            }
            Self::Worker(_) | Self::Amqp(_) | Self::Amaquet(_) => Ok(()),
        }
    }

    /// Whether the client uses the configured root key.
    pub(crate) const fn is_root(&self) -> bool {
        match self {
            Self::Admin(_) | Self::Worker(_) => true,
            Self::Consumer(consumer) => consumer.is_drainer(),
            Self::Producer(_) | Self::Amqp(_) | Self::Amaquet(_) => false,
        }
    }

    pub(crate) const fn worker(&self) -> Option<&Worker> {
        if let Self::Worker(it) = self {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) const fn capabilities(&self) -> Capabilities {
        let extensions = match self.worker() {
            Some(_) => Capabilities::RESUME,
            None => Capabilities::NONE,
        };
        Capabilities::from_bits(Capabilities::CREDIT_FLOW_CONTROL.bits() | extensions.bits())
    }
}

pub(crate) struct Client {
    pub(crate) role: Role,
    /// The Fila connection, if any.
    pub(crate) peer: Option<Peer>,
    pub(crate) random: Random,
    /// The client sends no new requests.
    pub(crate) is_resting: bool,
    /// The client must connect to this node, or to any other if it is empty.
    pub(crate) redirect: Option<String>,
    /// The client only ever connects to this host.
    pub(crate) host: Option<usize>,
}

impl Client {
    pub(crate) const fn new(role: Role, random: Random) -> Self {
        Self {
            role,
            peer: None,
            random,
            is_resting: false,
            redirect: None,
            host: None,
        }
    }

    /// Opens a Fila connection.
    pub(crate) fn connect(&mut self, conn: u64, hello: &Hello) {
        self.peer = Some(Peer::new(conn, hello));
    }

    /// Whether the client is disconnected.
    pub(crate) const fn is_away(&self) -> bool {
        match &self.role {
            Role::Amqp(client) => client.link.is_none(),
            Role::Amaquet(client) => client.line.is_none(),
            Role::Producer(_) | Role::Consumer(_) | Role::Admin(_) | Role::Worker(_) => {
                self.peer.is_none()
            }
        }
    }

    /// The connection's number and its outgoing bytes.
    pub(crate) fn outgoing(&mut self) -> Option<(u64, &mut Vec<u8>)> {
        match &mut self.role {
            Role::Amqp(client) => {
                let link = client.link.as_mut()?;
                Some((link.line.conn, &mut link.line.out))
            }
            Role::Amaquet(client) => {
                let line = client.line.as_mut()?;
                Some((line.conn, &mut line.out))
            }
            Role::Producer(_) | Role::Consumer(_) | Role::Admin(_) | Role::Worker(_) => {
                let peer = self.peer.as_mut()?;
                Some((peer.conn, &mut peer.out))
            }
        }
    }

    /// Shuts down the sending side.
    pub(crate) fn end(&mut self) {
        if let Role::Amqp(client) = &mut self.role {
            if let Some(link) = &mut client.link {
                link.line.has_ended = true;
            }
        } else if let Role::Amaquet(client) = &mut self.role {
            if let Some(line) = &mut client.line {
                line.has_ended = true;
            }
        } else if let Some(peer) = &mut self.peer {
            peer.has_ended = true;
        }
    }

    /// Handles a confirmed change to the client's API key, after `sent_bytes` were sent to the
    /// client.
    pub(crate) fn on_key_changed(&mut self, sent_bytes: u64, cx: &mut Cx<'_>) {
        if let (Role::Consumer(consumer), Some(peer)) = (&mut self.role, &self.peer) {
            consumer.on_key_changed(sent_bytes, peer.holder, cx);
        }
    }

    /// Performs one random action.
    pub(crate) fn act(&mut self, cx: &mut Cx<'_>) {
        if let Role::Amqp(client) = &mut self.role {
            if !self.is_resting {
                client.act(&mut self.random, cx);
            }
            return;
        }
        if let Role::Amaquet(client) = &mut self.role {
            if !self.is_resting {
                client.act(&mut self.random, cx);
            }
            return;
        }
        let Some(peer) = self
            .peer
            .as_mut()
            .filter(|peer| peer.is_open && !peer.has_ended)
        else {
            return;
        };
        if self.is_resting {
            return;
        }
        match &mut self.role {
            Role::Producer(producer) => producer.act(&mut self.random, peer, cx),
            Role::Consumer(consumer) => consumer.act(&mut self.random, peer, cx),
            Role::Admin(admin) => admin.act(&mut self.random, peer, cx),
            Role::Worker(worker) => worker.act(&mut self.random, peer, cx),
            Role::Amqp(_) | Role::Amaquet(_) => {}
        }
    }

    /// Handles bytes from the broker.
    pub(crate) fn on_bytes(&mut self, bytes: &[u8], cx: &mut Cx<'_>) -> Check {
        if let Role::Amqp(client) = &mut self.role {
            return client.on_bytes(bytes, cx);
        }
        if let Role::Amaquet(client) = &mut self.role {
            return client.on_bytes(bytes, cx);
        }
        let Some(peer) = &mut self.peer else {
            return Ok(());
        };
        peer.receive(bytes);
        while let Some(frame) = peer.next_frame()? {
            if let Role::Worker(worker) = &mut self.role {
                worker.on_frame(&frame, cx)?;
                self.redirect.clone_from(&worker.leaves_for);
                continue;
            }
            if frame.opcode == Opcode::Disconnect && cx.history.leaders.cut_off.contains(&peer.conn)
            {
                peer.has_ended = true;
                continue;
            }
            if frame.opcode == Opcode::Error {
                let error = ErrorFrame::decode(&frame.body)
                    .map_err(|error| protocol::bad_body(frame.opcode, error))?;
                self.role.on_error(peer, frame.request_id, &error, cx)?;
                // Some clients stay, and send their settlements through a follower.
                if let Some(address) = redirect(&error)
                    && self.host.is_none()
                    && (self.role.is_root()
                        || self
                            .random
                            .one_in(if cx.history.leaders.has_groups { 6 } else { 2 }))
                {
                    self.redirect = Some(address.to_owned());
                }
                continue;
            }
            match &mut self.role {
                Role::Producer(producer) => producer.on_frame(&mut self.random, &frame, cx)?,
                Role::Consumer(consumer) => consumer.on_frame(&frame, cx)?,
                Role::Admin(admin) => admin.on_frame(&frame, cx)?,
                Role::Worker(_) | Role::Amqp(_) | Role::Amaquet(_) => {}
            }
        }
        if peer.is_open && cx.history.keys.are_required {
            authority::on_allowed(&cx.history.keys, &peer.right, "to connect")?;
        }
        Ok(())
    }

    /// Handles the loss of the connection.
    pub(crate) fn on_lost(&mut self, cx: &mut Cx<'_>) -> Check {
        self.peer = None;
        match &mut self.role {
            Role::Producer(producer) => producer.on_lost(&mut self.random, cx),
            Role::Consumer(consumer) => {
                consumer.on_lost(&mut self.random, cx);
                Ok(())
            }
            Role::Admin(admin) => {
                admin.on_lost(cx);
                Ok(())
            }
            Role::Worker(worker) => {
                worker.on_lost();
                Ok(())
            }
            Role::Amqp(client) => {
                client.on_lost(cx);
                Ok(())
            }
            Role::Amaquet(client) => {
                client.on_lost(cx);
                Ok(())
            }
        }
    }
}

/// Accepts the errors that a correct client may receive.
fn refusal(error: &ErrorFrame<'_>, history: &History) -> Result<(), Violation> {
    let is_expected = if is_of_cluster(error) {
        history.leaders.exist
    } else {
        is_refusal(error) || error.error_code == ErrorCode::StorageError
    };
    if is_expected {
        return Ok(());
    }
    Err(protocol::unexpected(error.message, error.error_code))
}

/// Whether the error means that the request had no effect. Otherwise the outcome is unknown.
fn is_refusal(error: &ErrorFrame<'_>) -> bool {
    matches!(
        error.error_code,
        ErrorCode::ChannelFull
            | ErrorCode::QueueNotFound
            | ErrorCode::Unauthorized
            | ErrorCode::Forbidden
    ) || is_of_cluster(error) && error.meta(META_OUTCOME) != Some(OUTCOME_UNKNOWN)
}

fn is_of_cluster(error: &ErrorFrame<'_>) -> bool {
    matches!(
        error.error_code,
        ErrorCode::NotLeader | ErrorCode::NodeNotReady | ErrorCode::AuthStateStale
    )
}

/// The node that an error sends the client to; empty for any other node.
fn redirect<'a>(error: &ErrorFrame<'a>) -> Option<&'a str> {
    let is_stale = error.error_code == ErrorCode::AuthStateStale;
    error
        .meta(META_LEADER_ADDR)
        .or_else(|| is_stale.then_some(""))
}
