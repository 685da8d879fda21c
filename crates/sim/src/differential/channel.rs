//! An AMQP channel with its session in the broker. Only a session adds the headers by which
//! the broker recognizes a republished delivery.

use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{ConnId, Millis};
use tanda_session::Session;
use tanda_session::amqp::AmqpSession;
use tanda_session::login::Unrestricted;
use tanda_wire::amqp::{
    Arguments, ContentHeader, FrameType, LongStr, Method, Properties, ShortStr, Split, Table,
    basic, channel, confirm, connection, encode, frame, queue, split_frame,
};

use super::broker::Broker;
use super::message::Tag;
use crate::failure::Check;
use crate::invariants::amqp::unexpected;

const CONN: ConnId = ConnId(1);
const CHANNEL: u16 = 1;
const FRAME_BYTES_MAX: u32 = 131_072;

pub(super) struct Channel {
    session: AmqpSession,
    input: BytesMut,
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
    pub(super) fn new(now: Millis) -> Self {
        Self {
            session: AmqpSession::new(CONN, Arc::default(), None, now),
            input: BytesMut::from(&frame::PROTOCOL_HEADER[..]),
            calls: 1,
            unconfirmed: Vec::new(),
            published: 0,
            confirms: Vec::new(),
            deliveries: Vec::new(),
            purged: 0,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.calls == 0 && self.unconfirmed.is_empty() && self.input.is_empty()
    }

    /// Sends a method that has a reply.
    pub(super) fn call<'a>(&mut self, method: &impl Arguments<'a>) {
        self.calls += 1;
        self.send(method);
    }

    pub(super) fn send<'a>(&mut self, method: &impl Arguments<'a>) {
        self.write(CHANNEL, method);
    }

    fn write<'a>(&mut self, channel: u16, method: &impl Arguments<'a>) {
        let mut out = Vec::new();
        encode::write_method(&mut out, channel, method);
        self.input.extend_from_slice(&out);
    }

    pub(super) fn publish(&mut self, [exchange, key]: [&str; 2], properties: &[u8], tag: Tag) {
        let method = basic::Publish {
            exchange: ShortStr::clip(exchange),
            routing_key: ShortStr::clip(key),
            mandatory: false,
            immediate: false,
        };
        let (mut out, properties) = (
            Vec::new(),
            Properties::decode(properties).unwrap_or_default(),
        );
        encode::write_content(
            &mut out,
            CHANNEL,
            &method,
            properties,
            &tag.body(),
            FRAME_BYTES_MAX,
        );
        self.input.extend_from_slice(&out);
        self.published += 1;
        self.unconfirmed.push((self.published, tag));
    }

    /// Runs the session until it waits for the broker.
    pub(super) fn run(&mut self, broker: &mut Broker) -> Check {
        let now = broker.now;
        for (_, event) in broker.events.extract_if(.., |it| it.0 == CONN) {
            self.session.on_event(now, event);
        }
        if self.session.next_deadline().is_some_and(|at| at <= now) {
            self.session.on_timer(now);
        }
        loop {
            let unread = self.input.len();
            if unread > 0 && self.session.wants_input() {
                self.session.on_bytes(now, &mut self.input);
            }
            if self.session.take_login().is_some() {
                self.session
                    .on_login(now, Ok(Arc::new(Unrestricted::new("guest"))));
            }
            while let Some(request) = self.session.next_request() {
                broker.submit(request);
            }
            let output = self.session.output().split();
            if output.is_empty() && self.input.len() == unread {
                return Ok(());
            }
            self.session.on_written(output.len());
            self.on_frames(&output)?;
        }
    }

    pub(super) fn has_events(broker: &Broker) -> bool {
        broker.events.iter().any(|it| it.0 == CONN)
    }

    fn on_frames(&mut self, mut bytes: &[u8]) -> Check {
        while !bytes.is_empty() {
            let Ok(Split::Frame(frame)) = split_frame(bytes, FRAME_BYTES_MAX) else {
                return Err(unexpected::of("an invalid frame".to_owned()));
            };
            bytes = bytes.get(frame.consumed()..).unwrap_or_default();
            match (frame.frame_type, self.deliveries.last_mut()) {
                (FrameType::Method, _) => {
                    let method = Method::decode(frame.payload);
                    self.on_method(&method.map_err(|it| unexpected::of(it.to_string()))?)?;
                }
                (FrameType::Header, Some(delivery)) => {
                    let header = ContentHeader::decode(frame.payload);
                    let header = header.map_err(|it| unexpected::of(it.to_string()))?;
                    delivery.properties = header.properties.raw().to_vec();
                }
                (FrameType::Body, Some(delivery)) => delivery.tag = Tag::of_body(frame.payload)?,
                (kind, _) => return Err(unexpected::of(format!("a stray {kind:?} frame"))),
            }
        }
        Ok(())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other methods are errors"
    )]
    fn on_method(&mut self, method: &Method<'_>) -> Check {
        match method {
            Method::Connection(connection::Method::Start(_)) => {
                let login = connection::StartOk {
                    client_properties: Table::default(),
                    mechanism: ShortStr::clip("PLAIN"),
                    response: LongStr::new(b"\0guest\0guest").unwrap_or_default(),
                    locale: ShortStr::clip("en_US"),
                };
                self.write(0, &login);
            }
            Method::Connection(connection::Method::Tune(_)) => {
                let limits = connection::TuneOk {
                    channel_max: CHANNEL,
                    frame_max: FRAME_BYTES_MAX,
                    heartbeat: 0,
                };
                let virtual_host = ShortStr::clip("/");
                self.write(0, &limits);
                self.write(0, &connection::Open { virtual_host });
            }
            Method::Connection(connection::Method::OpenOk(_)) => self.send(&channel::Open {}),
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
