//! An AMQP connection to the source, with timeouts and heartbeats.

use std::{
    fmt, io,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use tanda_amqp_client::{
    self as amqp, CHANNEL, Frame, Handshake, Login, decode_method, decode_reply,
};
use tanda_api::identity::{self, Identity};
use tanda_wire::amqp::{
    Arguments, FrameType, ReplyCode, ShortStr, TableWriter, Value, connection, encode,
    frame::PROTOCOL_HEADER, queue,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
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
            let socket = tanda_http::tcp::connect(&authority).await?;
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

    /// `None` unless the listener belongs to Tanda.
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
        let start: connection::Start<'_> = decode_reply(&reply)?;
        let text = |key: &[u8]| start.server_properties.find(key).ok()??.as_long_string();
        let cluster_name = text(b"cluster_name").unwrap_or_default();
        Ok(Greeting {
            is_rabbitmq: text(b"platform").is_some_and(|it| it.starts_with(b"Erlang")),
            cluster_name: String::from_utf8_lossy(cluster_name).into_owned(),
        })
    }

    pub(super) async fn log_in(&mut self, listener: &Listener, vhost: &str) -> Result<(), Error> {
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
        let login = Login {
            user: &listener.user,
            password: listener.password.reveal(),
            vhost,
            properties: &properties,
            channel_max: CHANNEL,
            frame_max: None,
            heartbeat_s: HEARTBEAT_S,
        };
        let mut handshake = Handshake::start(login, &mut self.output);
        while !handshake.on_method(&self.reply().await?, &mut self.output)? {}
        vhost.clone_into(&mut self.vhost);
        Ok(())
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
        let declared: queue::DeclareOk<'_> = decode_reply(&reply)?;
        Ok(Counts {
            ready: declared.message_count.into(),
            consumers: declared.consumer_count,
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
            if decode_reply::<connection::CloseOk>(&reply).is_ok() {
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
                    Some(frame) if frame.kind == FrameType::Method => {
                        decode_method(&frame.payload)?;
                        return Ok(frame.payload);
                    }
                    Some(_) => {}
                    None => self.fill().await?,
                }
            }
        };
        timeout(REPLY_TIMEOUT, next).await.map_err(lost)?
    }

    pub(in crate::commands::migrate) fn next_frame(&mut self) -> Result<Option<Frame>, Error> {
        Ok(Frame::take(&mut self.input, FRAME_BYTES_MAX)?)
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

impl From<amqp::Error> for Error {
    fn from(error: amqp::Error) -> Self {
        use ReplyCode::{AccessRefused, ConnectionForced, InternalError, NotAllowed, NotFound};
        let amqp::Error::Closed { code, text } = error else {
            return invalid(error);
        };
        let is = |known: ReplyCode| known.to_wire() == code;
        let text = format!("the source answered {code} {text}");
        if is(NotFound) {
            Self::NotFound(text)
        } else if is(AccessRefused) || is(NotAllowed) {
            Self::Permanent(format!(
                "{text}; the source's user needs the configure and read permissions, and no \
                 consumer may be exclusive"
            ))
        } else if is(ConnectionForced) || is(InternalError) || is(ReplyCode::PreconditionFailed) {
            // 406 reports a consumer timeout, or an election in a Tanda cluster.
            Self::Unavailable(text)
        } else {
            Self::Permanent(text)
        }
    }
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
