//! AMQP 0-9-1 for the load generator, on one channel.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tanda_amqp_client::{CHANNEL, FRAME_MAX, Frame, Handshake, Login, decode_method, decode_reply};
use tanda_wire::amqp::frame::PROTOCOL_HEADER;
use tanda_wire::amqp::{
    Arguments, FrameType, Method, MethodId, Properties, Property, ShortStr, Table, TableWriter,
    Value, basic, confirm, connection, encode, queue,
};

use super::{Dialect, QueueShape, Seen, Settling};
use crate::error::BenchError;

/// Timeout for setup methods.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// The class and method IDs at the start of a payload.
const DELIVER: [u8; 4] = basic::Deliver::ID.to_bytes();
const ACK: [u8; 4] = basic::Ack::ID.to_bytes();

/// A connection with one open channel.
#[derive(Debug)]
pub(crate) struct Amqp {
    stream: TcpStream,
    /// Bytes read and not yet parsed.
    rest: BytesMut,
}

impl Amqp {
    /// Connects to a virtual host as guest, and asks to be told when it is blocked.
    pub(crate) fn connect_to(addr: SocketAddr, vhost: &str) -> Result<Self, BenchError> {
        let stream = TcpStream::connect(addr).map_err(BenchError::io("connecting"))?;
        let set = stream
            .set_nodelay(true)
            .and_then(|()| stream.set_read_timeout(Some(RESPONSE_TIMEOUT)));
        set.map_err(BenchError::io("connecting"))?;
        let mut amqp = Self {
            stream,
            rest: BytesMut::new(),
        };
        amqp.send(&PROTOCOL_HEADER)?;
        decode_reply::<connection::Start<'_>>(&amqp.next_frame()?.payload)?;
        let mut properties = Vec::new();
        TableWriter::new(&mut properties).table(ShortStr::clip("capabilities"), |table| {
            table.value(ShortStr::clip("connection.blocked"), &Value::Bool(true));
        });
        let login = Login {
            vhost,
            properties: &properties,
            ..Login::GUEST
        };
        let mut output = Vec::new();
        let mut handshake = Handshake::start(login, &mut output);
        loop {
            amqp.send(&std::mem::take(&mut output))?;
            if handshake.on_method(&amqp.next_frame()?.payload, &mut output)? {
                return Ok(amqp);
            }
        }
    }

    /// Declares a durable queue. A later call reports a failure.
    pub(crate) fn declare_without_waiting(
        &mut self,
        name: &str,
        arguments: Table<'_>,
    ) -> Result<(), BenchError> {
        self.send_method(&queue::Declare {
            queue: ShortStr::clip(name),
            durable: true,
            no_wait: true,
            arguments,
            ..queue::Declare::default()
        })
    }

    /// Sends a method on the channel.
    pub(crate) fn send_method<'a>(
        &mut self,
        method: &impl Arguments<'a>,
    ) -> Result<(), BenchError> {
        let mut out = Vec::new();
        encode::write_method(&mut out, CHANNEL, method);
        self.send(&out)
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) -> Result<(), BenchError> {
        self.stream
            .write_all(bytes)
            .map_err(BenchError::io("sending"))
    }

    /// Sends a method, and returns the payload of its reply. Other frames are dropped.
    fn call<'a>(
        &mut self,
        method: &impl Arguments<'a>,
        reply: MethodId,
    ) -> Result<Bytes, BenchError> {
        self.send_method(method)?;
        loop {
            let frame = self.next_frame()?;
            if frame.kind == FrameType::Method && decode_unless_nack(&frame.payload)?.id() == reply
            {
                return Ok(frame.payload);
            }
        }
    }

    fn next_frame(&mut self) -> Result<Frame, BenchError> {
        Frame::read(&mut self.stream, &mut self.rest).map_err(BenchError::io("receiving"))
    }
}

/// Like [`decode_method`], but also fails if the server rejects a message.
#[inline]
pub(crate) fn decode_unless_nack(payload: &[u8]) -> Result<Method<'_>, BenchError> {
    let method = decode_method(payload)?;
    if let Method::Basic(basic::Method::Nack(_)) = method {
        let text = "the server rejected a message".to_owned();
        return Err(BenchError::Protocol(text));
    }
    Ok(method)
}

impl Dialect for Amqp {
    fn connect(addr: SocketAddr) -> Result<Self, BenchError> {
        Self::connect_to(addr, "/")
    }

    fn declare(&mut self, queue: &QueueShape) -> Result<(), BenchError> {
        let declare = queue::Declare {
            queue: ShortStr::clip(&queue.name),
            durable: queue.durable,
            ..queue::Declare::default()
        };
        self.call(&declare, queue::DeclareOk::ID).map(drop)
    }

    fn count(&mut self, queue: &str) -> Result<u64, BenchError> {
        let declare = queue::Declare {
            queue: ShortStr::clip(queue),
            passive: true,
            ..queue::Declare::default()
        };
        let reply = self.call(&declare, queue::DeclareOk::ID)?;
        let declared: queue::DeclareOk<'_> = decode_reply(&reply)?;
        Ok(declared.message_count.into())
    }

    fn confirm(&mut self) -> Result<(), BenchError> {
        self.call(&confirm::Select { no_wait: false }, confirm::SelectOk::ID)
            .map(drop)
    }

    fn consume(&mut self, queue: &str, settling: Settling) -> Result<(), BenchError> {
        if let Settling::Window(prefetch_count) = settling {
            let qos = basic::Qos {
                prefetch_count,
                ..basic::Qos::default()
            };
            self.call(&qos, basic::QosOk::ID)?;
        }
        let consume = basic::Consume {
            queue: ShortStr::clip(queue),
            consumer_tag: ShortStr::clip("c"),
            no_ack: settling == Settling::None,
            ..basic::Consume::default()
        };
        self.call(&consume, basic::ConsumeOk::ID)?;
        // A consumer may wait indefinitely.
        self.stream
            .set_read_timeout(None)
            .map_err(BenchError::io("configuring a socket"))
    }

    fn publishes(queue: &QueueShape, payload: &[u8], _: bool, count: usize) -> Vec<u8> {
        let publish = basic::Publish {
            exchange: ShortStr::clip(queue.exchange),
            routing_key: ShortStr::clip(&queue.name),
            mandatory: false,
            immediate: false,
        };
        let mut persistent = Vec::new();
        Properties::default().with(&mut persistent, Property::DeliveryMode(2));
        let properties = if queue.durable {
            Properties::decode(&persistent).unwrap_or_default()
        } else {
            Properties::default()
        };
        let mut out = Vec::new();
        for _ in 0..count {
            encode::write_content(&mut out, CHANNEL, &publish, properties, payload, FRAME_MAX);
        }
        out
    }

    fn scan(bytes: &[u8]) -> Result<Seen, BenchError> {
        let mut seen = Seen::default();
        while let Some(rest) = bytes.get(seen.taken..)
            && let Some(([kind, _, _, s0, s1, s2, s3], payload)) = rest.split_first_chunk::<7>()
        {
            let size = u32::from_be_bytes([*s0, *s1, *s2, *s3]) as usize;
            let Some(payload) = payload.get(..size).filter(|_| payload.len() > size) else {
                break;
            };
            if *kind == FrameType::Method.to_wire() {
                scan_method(payload, &mut seen)?;
            }
            seen.taken += size + 8;
        }
        Ok(seen)
    }

    fn settle(out: &mut Vec<u8>, tag: u64, _count: u64) {
        let ack = basic::Ack {
            delivery_tag: tag,
            multiple: true,
        };
        encode::write_method(out, CHANNEL, &ack);
    }

    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn take_rest(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.rest).into()
    }
}

fn scan_method(payload: &[u8], seen: &mut Seen) -> Result<(), BenchError> {
    let (id, rest) = payload.split_first_chunk::<4>().unwrap_or((&[0; 4], &[]));
    if *id == DELIVER {
        let tag = rest.split_first().and_then(|(len, rest)| {
            let rest = rest.get(usize::from(*len)..)?;
            Some(u64::from_be_bytes(*rest.first_chunk()?))
        });
        seen.delivered += 1;
        seen.last_tag = tag.unwrap_or_default();
    } else if *id == ACK {
        let tag = rest.first_chunk().map(|tag| u64::from_be_bytes(*tag));
        seen.confirmed_to = seen.confirmed_to.max(tag.unwrap_or_default());
    } else {
        decode_unless_nack(payload)?;
    }
    Ok(())
}
