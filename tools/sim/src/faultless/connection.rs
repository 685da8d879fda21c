//! An AMQP connection with its session in the broker. It logs in and opens one channel.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tanda_model::{ConnId, ConnRequest, Millis, Request};
use tanda_session::Session;
use tanda_session::amqp::AmqpSession;
use tanda_session::login::Unrestricted;
use tanda_wire::amqp::{
    Arguments, FrameType, LongStr, Method, Properties, ShortStr, Split, Table, basic, channel,
    connection, encode, frame, split_frame,
};

use super::Broker;
use crate::failure::{Check, Violation};
use crate::invariants::amqp::unexpected;

const CHANNEL: u16 = 1;
const FRAME_BYTES_MAX: u32 = 131_072;

pub(crate) struct AmqpConnection {
    id: ConnId,
    node: usize,
    session: AmqpSession,
    input: BytesMut,
}

impl AmqpConnection {
    pub(crate) fn new(id: ConnId, node: usize, now: Millis) -> Self {
        Self {
            id,
            node,
            session: AmqpSession::new(id, Arc::default(), None, now),
            input: BytesMut::from(&frame::PROTOCOL_HEADER[..]),
        }
    }

    /// Whether the session has read everything that the client has sent.
    pub(crate) fn is_read(&self) -> bool {
        self.input.is_empty()
    }

    pub(crate) fn has_events(&self, broker: &Broker) -> bool {
        broker.events.iter().any(|it| it.0 == self.id)
    }

    pub(crate) fn disconnect(self, broker: &mut Broker) {
        broker.submit(self.node, Request::Conn(self.id, ConnRequest::Disconnect));
    }

    pub(crate) fn send<'a>(&mut self, method: &impl Arguments<'a>) {
        self.write(CHANNEL, method);
    }

    fn write<'a>(&mut self, channel: u16, method: &impl Arguments<'a>) {
        let mut out = Vec::new();
        encode::write_method(&mut out, channel, method);
        self.input.extend_from_slice(&out);
    }

    pub(crate) fn publish(&mut self, [exchange, key]: [&str; 2], properties: &[u8], body: &[u8]) {
        let method = basic::Publish {
            exchange: ShortStr::clip(exchange),
            routing_key: ShortStr::clip(key),
            mandatory: false,
            immediate: false,
        };
        let mut out = Vec::new();
        let properties = Properties::decode(properties).unwrap_or_default();
        encode::write_content(
            &mut out,
            CHANNEL,
            &method,
            properties,
            body,
            FRAME_BYTES_MAX,
        );
        self.input.extend_from_slice(&out);
    }

    /// Runs the session until it waits for the broker. Returns the type and the payload of each of
    /// the channel's frames, of which the first is `channel.open-ok`.
    pub(crate) fn run(
        &mut self,
        broker: &mut Broker,
    ) -> Result<Vec<(FrameType, Bytes)>, Violation> {
        let (now, id, mut frames) = (broker.now, self.id, Vec::new());
        for (_, event) in broker.events.extract_if(.., |it| it.0 == id) {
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
                broker.submit(self.node, request);
            }
            let output = self.session.output().split();
            if output.is_empty() && self.input.len() == unread {
                return Ok(frames);
            }
            self.session.on_written(output.len());
            self.on_output(&output, &mut frames)?;
        }
    }

    fn on_output(&mut self, mut bytes: &[u8], frames: &mut Vec<(FrameType, Bytes)>) -> Check {
        while !bytes.is_empty() {
            let Ok(Split::Frame(frame)) = split_frame(bytes, FRAME_BYTES_MAX) else {
                return Err(unexpected::of("an invalid frame".to_owned()));
            };
            bytes = bytes.get(frame.consumed()..).unwrap_or_default();
            if frame.channel == CHANNEL {
                frames.push((frame.frame_type, Bytes::copy_from_slice(frame.payload)));
            } else {
                let method = Method::decode(frame.payload);
                self.on_handshake(&method.map_err(|it| unexpected::of(it.to_string()))?)?;
            }
        }
        Ok(())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other methods are errors"
    )]
    fn on_handshake(&mut self, method: &Method<'_>) -> Check {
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
            _ => return Err(unexpected::of(format!("{method:?}"))),
        }
        Ok(())
    }
}
