//! An AMQP connection with one channel. It uses `tanda-wire`, because a client library would
//! decode the properties, and so reorder headers or change their types.

use std::{
    fmt, io,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use tanda_api::identity::{self, Identity};
use tanda_wire::amqp::{
    Arguments, FrameType, LongStr, Method, ReplyCode, ShortStr, Split, Table, TableWriter, Value,
    channel, connection, encode,
    frame::{FRAME_HEADER_BYTES, PROTOCOL_HEADER},
    queue, split_frame,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::address::Listener;
use crate::commands::migrate::error::Error;

/// The source closes a connection that is silent for longer.
const HEARTBEAT_S: u16 = 60;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
pub(in crate::commands::migrate) const REPLY_TIMEOUT: Duration = Duration::from_mins(1);
/// RabbitMQ exceeds the negotiated frame size for large headers.
const FRAME_BYTES_MAX: u32 = 32 << 20;
const READ_BYTES: usize = 128 << 10;
const CHANNEL: u16 = 1;

trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

pub(in crate::commands::migrate) struct Connection {
    stream: Box<dyn Stream>,
    input: BytesMut,
    output: Vec<u8>,
    written_at: Instant,
    pub(super) vhost: String,
}

/// What a listener tells before the login.
pub(super) struct Greeting {
    pub(super) is_rabbitmq: bool,
    pub(super) cluster_name: String,
}

/// The current counts of a queue.
#[derive(Clone, Copy, Debug)]
pub(in crate::commands::migrate) struct Counts {
    pub(in crate::commands::migrate) ready: u64,
    pub(in crate::commands::migrate) consumers: u32,
}

impl Connection {
    pub(super) async fn dial(listener: &Listener) -> Result<Self, Error> {
        let authority = listener.authority();
        let connected = in_time(async {
            let socket = TcpStream::connect(&authority).await?;
            socket.set_nodelay(true)?;
            Ok::<Box<dyn Stream>, _>(match &listener.tls {
                Some(tls) => Box::new(tls.encrypt(&listener.host, socket).await?),
                None => Box::new(socket),
            })
        });
        let stream = Box::pin(connected).await.map_err(|error| {
            Error::Unavailable(format!(
                "cannot reach the source's AMQP listener at {authority} (--from-amqp): {error}"
            ))
        })?;
        Ok(Self {
            stream,
            input: BytesMut::new(),
            output: Vec::new(),
            written_at: Instant::now(),
            vhost: String::new(),
        })
    }

    /// `None` unless the listener belongs to Tanda 0.1.2 or later.
    pub(super) async fn identity(mut self) -> Result<Option<Identity>, Error> {
        self.output.extend(identity::REQUEST);
        self.flush().await?;
        while !self.input.contains(&b'\n') && self.input.len() < READ_BYTES {
            if timeout(REPLY_TIMEOUT, self.fill())
                .await
                .map_err(lost)?
                .is_err()
            {
                break;
            }
        }
        Ok(serde_json::from_slice(&self.input).ok())
    }

    pub(super) async fn greet(&mut self) -> Result<Greeting, Error> {
        self.output.extend(PROTOCOL_HEADER);
        let reply = self.reply().await?;
        let Method::Connection(connection::Method::Start(start)) = method(&reply)? else {
            return Err(invalid("connection.start is missing"));
        };
        let text = |key: &[u8]| start.server_properties.find(key).ok()??.as_long_string();
        let cluster_name = text(b"cluster_name").unwrap_or_default();
        Ok(Greeting {
            is_rabbitmq: text(b"platform").is_some_and(|it| it.starts_with(b"Erlang")),
            cluster_name: String::from_utf8_lossy(cluster_name).into_owned(),
        })
    }

    pub(super) async fn log_in(&mut self, login: &Listener, vhost: &str) -> Result<(), Error> {
        let mut properties = Vec::new();
        TableWriter::new(&mut properties)
            .value(
                ShortStr::clip("connection_name"),
                &Value::text("tanda migrate"),
            )
            .table(ShortStr::clip("capabilities"), |table| {
                for name in ["authentication_failure_close", "consumer_cancel_notify"] {
                    table.value(ShortStr::clip(name), &Value::Bool(true));
                }
            });
        let response = format!("\0{}\0{}", login.user, login.password.reveal());
        let start_ok = connection::StartOk {
            client_properties: Table::new(&properties).unwrap_or_default(),
            mechanism: ShortStr::clip("PLAIN"),
            response: LongStr::clip(&response),
            locale: ShortStr::clip("en_US"),
        };
        encode::write_method(&mut self.output, 0, &start_ok);
        let Method::Connection(connection::Method::Tune(tune)) = method(&self.reply().await?)?
        else {
            return Err(invalid("connection.tune is missing"));
        };
        let tune_ok = connection::TuneOk {
            channel_max: CHANNEL,
            frame_max: tune.frame_max,
            heartbeat: HEARTBEAT_S,
        };
        encode::write_method(&mut self.output, 0, &tune_ok);
        let virtual_host = ShortStr::clip(vhost);
        encode::write_method(&mut self.output, 0, &connection::Open { virtual_host });
        self.reply().await?;
        vhost.clone_into(&mut self.vhost);
        self.call(&channel::Open {}).await.map(drop)
    }

    pub(in crate::commands::migrate) async fn counts(
        &mut self,
        name: &str,
    ) -> Result<Counts, Error> {
        let declare = queue::Declare {
            queue: ShortStr::clip(name),
            passive: true,
            ..queue::Declare::default()
        };
        let reply = self.call(&declare).await?;
        let Method::Queue(queue::Method::DeclareOk(it)) = method(&reply)? else {
            return Err(invalid("queue.declare-ok is missing"));
        };
        Ok(Counts {
            ready: it.message_count.into(),
            consumers: it.consumer_count,
        })
    }

    /// Sends pending acknowledgements. The source then requeues the other deliveries.
    pub(in crate::commands::migrate) async fn close(mut self) {
        let close = connection::Close {
            reply_code: 200,
            ..connection::Close::default()
        };
        encode::write_method(&mut self.output, 0, &close);
        while let Ok(reply) = self.reply().await {
            if let Ok(Method::Connection(connection::Method::CloseOk(_))) = method(&reply) {
                break;
            }
        }
    }

    pub(in crate::commands::migrate) fn send<'a>(&mut self, method: &impl Arguments<'a>) {
        encode::write_method(&mut self.output, CHANNEL, method);
    }

    pub(in crate::commands::migrate) async fn call<'a>(
        &mut self,
        method: &impl Arguments<'a>,
    ) -> Result<Bytes, Error> {
        self.send(method);
        self.reply().await
    }

    /// The payload of the next method.
    async fn reply(&mut self) -> Result<Bytes, Error> {
        self.flush().await?;
        let next = async {
            loop {
                match self.next_frame()? {
                    Some((FrameType::Method, it)) => return method(&it).map(|_| it.clone()),
                    Some(_) => {}
                    None => self.fill().await?,
                }
            }
        };
        timeout(REPLY_TIMEOUT, next).await.map_err(lost)?
    }

    pub(in crate::commands::migrate) fn next_frame(
        &mut self,
    ) -> Result<Option<(FrameType, Bytes)>, Error> {
        let Split::Frame(frame) = split_frame(&self.input, FRAME_BYTES_MAX).map_err(invalid)?
        else {
            return Ok(None);
        };
        let (kind, len) = (frame.frame_type, frame.consumed());
        let frame = self.input.split_to(len).freeze();
        Ok(Some((kind, frame.slice(FRAME_HEADER_BYTES..len - 1))))
    }

    /// Reads once. Cancel safe.
    pub(in crate::commands::migrate) async fn fill(&mut self) -> Result<(), Error> {
        self.input.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.input).await.map_err(lost)? {
            0 => Err(lost("the source closed it")),
            _ => Ok(()),
        }
    }

    pub(super) fn is_heartbeat_due(&self) -> bool {
        self.written_at.elapsed() >= HEARTBEAT_INTERVAL
    }

    /// Sends the pending methods, and a heartbeat if one is due.
    pub(in crate::commands::migrate) async fn flush(&mut self) -> Result<(), Error> {
        if self.is_heartbeat_due() {
            encode::write_heartbeat(&mut self.output);
        }
        if !self.output.is_empty() {
            in_time(self.stream.write_all(&self.output))
                .await
                .map_err(lost)?;
            in_time(self.stream.flush()).await.map_err(lost)?;
            self.output.clear();
            self.written_at = Instant::now();
        }
        Ok(())
    }
}

/// Decodes a method. One that closes the channel or the connection is an error.
pub(in crate::commands::migrate) fn method(payload: &[u8]) -> Result<Method<'_>, Error> {
    use ReplyCode::{AccessRefused, ConnectionForced, InternalError, NotAllowed, NotFound};
    let method = Method::decode(payload).map_err(invalid)?;
    let (Method::Channel(channel::Method::Close(channel::Close {
        reply_code,
        reply_text,
        ..
    }))
    | Method::Connection(connection::Method::Close(connection::Close {
        reply_code,
        reply_text,
        ..
    }))) = method
    else {
        return Ok(method);
    };
    let is = |code: ReplyCode| code.to_wire() == reply_code;
    let text = format!("the source answered {reply_code} {reply_text}");
    Err(if is(NotFound) {
        Error::NotFound(text)
    } else if is(AccessRefused) || is(NotAllowed) {
        Error::Permanent(format!(
            "{text}; the source's user needs the configure and read permissions, and no consumer \
             may be exclusive"
        ))
    } else if is(ConnectionForced) || is(InternalError) || is(ReplyCode::PreconditionFailed) {
        // 406 reports a consumer timeout, or an election in a Tanda cluster.
        Error::Unavailable(text)
    } else {
        Error::Permanent(text)
    })
}

pub(in crate::commands::migrate) fn invalid(problem: impl fmt::Display) -> Error {
    Error::Permanent(format!(
        "the source sent invalid AMQP 0-9-1: {problem}; check the scheme and port of --from-amqp"
    ))
}

pub(in crate::commands::migrate) fn lost(cause: impl fmt::Display) -> Error {
    Error::Unavailable(format!("the AMQP connection to the source failed: {cause}"))
}

async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(REPLY_TIMEOUT, work).await?
}
