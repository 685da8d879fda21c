//! An AMQP channel with its session in the broker. Only a session adds the headers by which
//! the broker recognizes a republished delivery.

use tanda_model::{ConnId, Millis};
use tanda_wire::amqp::{
    Arguments, ContentHeader, FrameType, Method, basic, channel, confirm, queue,
};

use super::message::Tag;
use crate::failure::Check;
use crate::faultless::{AmqpConnection, Broker};
use crate::invariants::amqp::unexpected;

const CONN: ConnId = ConnId(1);

pub(super) struct Channel {
    connection: AmqpConnection,
    /// Methods that have no reply yet.
    calls: usize,
    /// The tag of each unconfirmed publish, by its number.
    unconfirmed: Vec<(u64, Tag)>,
    published: u64,
    /// Publishes with whether the broker accepted them.
    pub(super) confirms: Vec<(Tag, bool)>,
    pub(super) deliveries: Vec<Delivery>,
    /// The sum of the replies to purges.
    pub(super) purged: u64,
}

#[derive(Default)]
pub(super) struct Delivery {
    pub(super) number: u64,
    pub(super) tag: Tag,
    pub(super) properties: Vec<u8>,
}

impl Channel {
    pub(super) fn new(node: usize, now: Millis) -> Self {
        Self {
            connection: AmqpConnection::new(CONN, node, now),
            calls: 1,
            unconfirmed: Vec::new(),
            published: 0,
            confirms: Vec::new(),
            deliveries: Vec::new(),
            purged: 0,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.calls == 0 && self.unconfirmed.is_empty() && self.connection.is_read()
    }

    /// Sends a method that has a reply.
    pub(super) fn call<'a>(&mut self, method: &impl Arguments<'a>) {
        self.calls += 1;
        self.send(method);
    }

    pub(super) fn send<'a>(&mut self, method: &impl Arguments<'a>) {
        self.connection.send(method);
    }

    pub(super) fn publish(&mut self, address: [&str; 2], properties: &[u8], tag: Tag) {
        self.connection.publish(address, properties, &tag.body());
        self.published += 1;
        self.unconfirmed.push((self.published, tag));
    }

    /// Runs the session until it waits for the broker.
    pub(super) fn run(&mut self, broker: &mut Broker) -> Check {
        loop {
            let frames = self.connection.run(broker)?;
            if frames.is_empty() {
                return Ok(());
            }
            for (frame_type, payload) in frames {
                self.on_frame(frame_type, &payload)?;
            }
        }
    }

    pub(super) fn has_events(&self, broker: &Broker) -> bool {
        self.connection.has_events(broker)
    }

    fn on_frame(&mut self, frame_type: FrameType, payload: &[u8]) -> Check {
        match (frame_type, self.deliveries.last_mut()) {
            (FrameType::Method, _) => {
                let method = Method::decode(payload);
                self.on_method(&method.map_err(|it| unexpected::of(it.to_string()))?)?;
            }
            (FrameType::Header, Some(delivery)) => {
                let header = ContentHeader::decode(payload);
                let header = header.map_err(|it| unexpected::of(it.to_string()))?;
                delivery.properties = header.properties.raw().to_vec();
            }
            (FrameType::Body, Some(delivery)) => delivery.tag = Tag::of_body(payload)?,
            (kind, _) => return Err(unexpected::of(format!("a stray {kind:?} frame"))),
        }
        Ok(())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other methods are errors"
    )]
    fn on_method(&mut self, method: &Method<'_>) -> Check {
        match method {
            Method::Channel(channel::Method::OpenOk(_)) => {
                self.send(&confirm::Select { no_wait: false });
            }
            Method::Basic(basic::Method::Deliver(it)) => self.deliveries.push(Delivery {
                number: it.delivery_tag,
                ..Delivery::default()
            }),
            Method::Basic(basic::Method::Ack(it)) => {
                self.confirm(numbers(it.delivery_tag, it.multiple), true)
            }
            Method::Basic(basic::Method::Nack(it)) => {
                self.confirm(numbers(it.delivery_tag, it.multiple), false)
            }
            Method::Queue(queue::Method::PurgeOk(it)) => {
                self.purged += u64::from(it.message_count);
                self.calls -= 1;
            }
            Method::Confirm(_)
            | Method::Queue(_)
            | Method::Basic(
                basic::Method::QosOk(_) | basic::Method::ConsumeOk(_) | basic::Method::CancelOk(_),
            ) => self.calls -= 1,
            _ => return Err(unexpected::of(format!("{method:?}"))),
        }
        Ok(())
    }

    fn confirm(&mut self, numbers: core::ops::RangeInclusive<u64>, is_accepted: bool) {
        let confirmed = self
            .unconfirmed
            .extract_if(.., |it| numbers.contains(&it.0));
        self.confirms
            .extend(confirmed.map(|(_, tag)| (tag, is_accepted)));
    }
}

const fn numbers(last: u64, is_multiple: bool) -> core::ops::RangeInclusive<u64> {
    (if is_multiple { 0 } else { last })..=last
}
