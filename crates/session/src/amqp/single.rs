//! An AMQP message that arrives without an AMQP connection, such as over HTTP.

use tanda_model::{Envelope, Millis, PublishBatch, VhostId};
use tanda_wire::amqp::{Properties, ReplyCode, ShortStr};

use super::channel::{Batch, Channel};
use super::checks::{self, Publisher};
use super::fault::Fault;
use super::publish::{authorize_extra_keys, finish};
use crate::batch::position;
use crate::permits::Permits;

/// The parts of one mandatory `basic.publish`.
#[derive(Clone, Copy, Debug)]
pub struct SingleMessage<'a> {
    /// The exchange; empty for the default one.
    pub exchange: ShortStr<'a>,
    /// The routing key.
    pub routing_key: ShortStr<'a>,
    /// The properties.
    pub properties: Properties<'a>,
    /// The body, under 2 GiB.
    pub body: &'a [u8],
}

/// Why a [`SingleMessage`] cannot be published, with the text for its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageRefused {
    /// The sender lacks a permission.
    Forbidden(String),
    /// A property is invalid.
    Invalid(String),
}

impl SingleMessage<'_> {
    /// Checks the message as a session does, and builds the request that publishes it.
    /// `wall_now` matters only for the header `x-opt-delivery-time`.
    ///
    /// # Errors
    /// If a session would close the channel.
    pub fn into_batch(
        self,
        vhost: VhostId,
        permits: Permits<'_>,
        wall_now: Millis,
    ) -> Result<PublishBatch, MessageRefused> {
        let (exchange, key) = (self.exchange.as_bytes(), self.routing_key.as_bytes());
        let mut channel = Channel::new(0, 0);
        let authorized = permits.authorize_publish(&mut channel.written, exchange, key);
        authorized.map_err(MessageRefused::Forbidden)?;
        let publisher = Publisher {
            identity: permits.identity,
            reply_queue: None,
            wall_now,
        };
        let found = checks::check(self.properties, &publisher)?;
        authorize_extra_keys(permits, &channel, &found, self.properties.raw())?;

        let mut batch = Batch::default();
        Envelope::write_names(&mut batch.data, exchange, key);
        let properties_at = position(batch.data.len() + 4);
        let rewritten = found.rewritten.as_deref();
        for part in [
            rewritten.unwrap_or_else(|| self.properties.raw()),
            self.body,
        ] {
            batch.append(&position(part.len()).to_be_bytes());
            batch.append(part);
        }
        channel.partial.mandatory = true;
        channel.partial.set_properties(found, properties_at);
        finish(&mut channel, &mut batch, 0, Some(1));
        Ok(batch.into_request(vhost, None).1)
    }
}

impl From<Fault> for MessageRefused {
    fn from(fault: Fault) -> Self {
        if fault.code == ReplyCode::AccessRefused {
            Self::Forbidden(fault.text)
        } else {
            Self::Invalid(fault.text)
        }
    }
}
