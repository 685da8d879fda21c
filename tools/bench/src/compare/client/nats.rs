//! NATS JetStream. A queue is a stream with a pull consumer, and a fanout is one stream with
//! several consumers.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Buf;
use serde_json::{Value, json};

use super::socket::append;
use super::{
    BODY_BYTES, Client, Endpoint, Event, Message, Socket, Topology, body, number, split_line,
    stamp_of, unexpected,
};
use crate::error::BenchError;

const CONNECT: &str = r#"CONNECT {"verbose":false,"headers":true,"no_responders":true}"#;
const NO_RESPONDERS: &[u8] = b"NATS/1.0 503";
const REPLY_SUBJECT: &str = "replies";
const JOBS_SUBJECT: &str = "jobs.0.new";
const UNLIMITED: i32 = -1;
static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Nats {
    socket: Socket,
    topology: Topology,
    /// The subject on which the connection receives responses and deliveries.
    inbox: String,
    pull: Option<Pull>,
    /// Reused buffers.
    body: Vec<u8>,
    headers: Vec<u8>,
}

/// Repeats the pull request after each batch.
struct Pull {
    request: String,
    batch: u16,
    received: u16,
}

#[derive(Debug, PartialEq, Eq)]
enum Operation<'a> {
    /// The content is the headers and the payload.
    Message {
        subject: &'a [u8],
        reply_to: Option<&'a [u8]>,
        content: &'a [u8],
    },
    Ping,
    Other,
}

impl Nats {
    fn request(&self, path: &str, body: &Value) -> String {
        let body = body.to_string();
        format!(
            "PUB $JS.API.{path} {} {}\r\n{body}\r\n",
            self.inbox,
            body.len()
        )
    }

    async fn call(&mut self, path: &str, body: Value) -> Result<Value, BenchError> {
        let request = self.request(path, &body);
        self.socket.output.extend(request.bytes());
        loop {
            let Some((operation, length)) = parse(&self.socket.input)? else {
                self.socket.exchange().await?;
                continue;
            };
            if let Operation::Message { content, .. } = operation {
                let response = serde_json::from_slice::<Value>(content).ok();
                let response = response.filter(|it| it.get("error").is_none());
                let response = response.ok_or_else(|| unexpected(content));
                self.socket.input.advance(length);
                return response;
            }
            self.socket.input.advance(length);
        }
    }

    /// Creates the queue's consumer if it does not exist, and returns the request for a batch.
    async fn subscribe(
        &mut self,
        queue: u64,
        pending: i32,
        batch: u16,
    ) -> Result<String, BenchError> {
        let (stream, name) = (
            format!("s{}", self.topology.stream_of(queue)),
            format!("c{queue}"),
        );
        // Schedules are messages of the stream too.
        let filter = (self.topology == Topology::Jobs).then_some(JOBS_SUBJECT);
        let config = json!({
            "stream_name": stream,
            "config": {
                "durable_name": name,
                "ack_policy": "explicit",
                "max_ack_pending": pending,
                "filter_subject": filter,
            },
        });
        self.call(&format!("CONSUMER.CREATE.{stream}.{name}"), config)
            .await?;
        let path = format!("CONSUMER.MSG.NEXT.{stream}.{name}");
        let request = self.request(&path, &json!({ "batch": batch }));
        self.pull = Some(Pull {
            request: request.clone(),
            batch,
            received: 0,
        });
        Ok(request)
    }
}

impl Client for Nats {
    async fn connect(endpoint: &Endpoint, topology: Topology) -> Result<Self, BenchError> {
        let mut socket = Socket::connect(endpoint).await?;
        let inbox = format!("in.{}", CONNECTIONS.fetch_add(1, Ordering::Relaxed));
        append(
            &mut socket.output,
            format_args!("{CONNECT}\r\nSUB {inbox} 1\r\n"),
        );
        socket.exchange().await?;
        Ok(Self {
            socket,
            topology,
            inbox,
            pull: None,
            headers: Vec::new(),
            body: Vec::new(),
        })
    }

    async fn declare(&mut self, replicas: usize) -> Result<usize, BenchError> {
        let is_fanout = matches!(self.topology, Topology::Fanout(_));
        for stream in 0..=self.topology.stream_of(self.topology.queues() - 1) {
            let config = json!({
                "name": format!("s{stream}"),
                "subjects": [format!("jobs.{stream}.*")],
                "retention": if is_fanout { "interest" } else { "workqueue" },
                "storage": if self.topology == Topology::Transient { "memory" } else { "file" },
                "num_replicas": replicas,
                "allow_msg_schedules": self.topology == Topology::Jobs,
            });
            self.call(&format!("STREAM.CREATE.s{stream}"), config)
                .await?;
        }
        if replicas == 1 {
            return Ok(0);
        }
        // A server's name is its index.
        let info = self.call("STREAM.INFO.s0", json!({})).await?;
        let leader = info.pointer("/cluster/leader").and_then(Value::as_str);
        number(leader.unwrap_or("no leader").as_bytes())
    }

    async fn delete(&mut self, queue: u64) -> Result<(), BenchError> {
        let path = format!("STREAM.DELETE.s{}", self.topology.stream_of(queue));
        self.call(&path, json!({})).await.map(drop)
    }

    async fn depth(&mut self, queue: u64) -> Result<u64, BenchError> {
        let path = format!("STREAM.INFO.s{}", self.topology.stream_of(queue));
        let info = self.call(&path, json!({})).await?;
        let count = info.pointer("/state/messages").and_then(Value::as_u64);
        count.ok_or_else(|| unexpected(info.to_string().as_bytes()))
    }

    async fn consume(&mut self, queue: u64, prefetch: u16) -> Result<(), BenchError> {
        // With two requests open, the server never waits for the next one.
        let request = self
            .subscribe(queue, prefetch.into(), prefetch.div_ceil(2))
            .await?;
        self.socket.output.extend(request.repeat(2).bytes());
        Ok(())
    }

    /// `max_ack_pending` would limit all workers together, so its open requests limit each.
    async fn consume_shared(&mut self, queue: u64, prefetch: u16) -> Result<(), BenchError> {
        let request = self
            .subscribe(queue, UNLIMITED, prefetch.div_ceil(2))
            .await?;
        self.socket
            .output
            .extend(request.repeat(prefetch.min(2).into()).bytes());
        Ok(())
    }

    async fn consume_replies(&mut self) -> Result<(), BenchError> {
        append(
            &mut self.socket.output,
            format_args!("SUB {REPLY_SUBJECT} 2\r\n"),
        );
        // Any response proves that the subscription exists.
        self.depth(0).await.map(drop)
    }

    fn publish(&mut self, message: Message) {
        const VERSION: &str = "NATS/1.0\r\n";
        let stream = self
            .topology
            .stream_of(message.number % self.topology.queues());
        let (out, inbox, headers) = (&mut self.socket.output, &self.inbox, &mut self.headers);
        let body = message.body(&mut self.body);
        headers.clear();
        let mut add = |name: &str, value: &[u8]| {
            for part in [name.as_bytes(), b": ", value, b"\r\n"] {
                headers.extend_from_slice(part);
            }
        };
        message.visit_headers(&mut add);
        if let Some(key) = message.idempotency_key() {
            add("Nats-Msg-Id", &key);
        }
        let mut name: &dyn Display = &"new";
        if let Some(delay) = message.delay_ms() {
            let due = jiff::Timestamp::now() + Duration::from_millis(delay);
            add("Nats-Schedule", format!("@at {due:.0}").as_bytes());
            add("Nats-Schedule-Target", JOBS_SUBJECT.as_bytes());
            // A subject holds one schedule.
            name = &message.stamp;
        }
        if headers.is_empty() {
            append(
                out,
                format_args!("PUB jobs.{stream}.new {inbox} {}\r\n", body.len()),
            );
        } else {
            headers.extend_from_slice(b"\r\n");
            let length = VERSION.len() + headers.len();
            let total = length + body.len();
            append(
                out,
                format_args!("HPUB jobs.{stream}.{name} {inbox} {length} {total}\r\n{VERSION}"),
            );
            out.extend_from_slice(headers);
        }
        write_body(out, body);
    }

    fn reply(&mut self, stamp: u64) {
        append(
            &mut self.socket.output,
            format_args!("PUB {REPLY_SUBJECT} {BODY_BYTES}\r\n"),
        );
        write_body(&mut self.socket.output, &body(stamp));
    }

    fn next_event_with(
        &mut self,
        succeeds: impl Fn(u64) -> bool,
    ) -> Result<Option<Event>, BenchError> {
        let mut event = None;
        while event.is_none()
            && let Some((operation, length)) = parse(&self.socket.input)?
        {
            let out = &mut self.socket.output;
            match operation {
                // In a cluster, a new consumer's subscription reaches the other nodes late.
                Operation::Message { content, .. }
                    if content.starts_with(NO_RESPONDERS)
                        && let Some(pull) = &self.pull =>
                {
                    out.extend_from_slice(pull.request.as_bytes())
                }
                Operation::Message {
                    subject, content, ..
                } if subject == self.inbox.as_bytes() => {
                    // A failure starts with "error", or is a status header.
                    if !content.starts_with(br#"{"stream""#) {
                        return Err(unexpected(content));
                    }
                    event = Some(Event::Confirmed(1));
                }
                Operation::Message {
                    reply_to, content, ..
                } => {
                    let stamp = stamp_of(content)?;
                    if let (Some(subject), Some(pull)) = (reply_to, &mut self.pull) {
                        pull.settle(subject, succeeds(stamp), out);
                    }
                    event = Some(Event::Delivered { stamp });
                }
                Operation::Ping => out.extend_from_slice(b"PONG\r\n"),
                Operation::Other => {}
            }
            self.socket.input.advance(length);
        }
        Ok(event)
    }

    fn socket(&mut self) -> &mut Socket {
        &mut self.socket
    }
}

fn write_body(out: &mut Vec<u8>, body: &[u8]) {
    out.extend_from_slice(body);
    out.extend_from_slice(b"\r\n");
}

impl Pull {
    fn settle(&mut self, subject: &[u8], is_ack: bool, out: &mut Vec<u8>) {
        let rest: &[u8] = if is_ack {
            b" 0\r\n\r\n"
        } else {
            b" 4\r\n-NAK\r\n"
        };
        for part in [b"PUB ", subject, rest] {
            out.extend_from_slice(part);
        }
        self.received = (self.received + 1) % self.batch;
        if self.received == 0 {
            out.extend_from_slice(self.request.as_bytes());
        }
    }
}

/// Returns the first operation and its length, if it is complete.
fn parse(bytes: &[u8]) -> Result<Option<(Operation<'_>, usize)>, BenchError> {
    let Some((line, rest)) = split_line(bytes) else {
        return Ok(None);
    };
    let line_bytes = bytes.len() - rest.len();
    let mut words = line.split(|it| *it == b' ').filter(|it| !it.is_empty());
    let name = words.next().unwrap_or_default();
    match name {
        b"MSG" | b"HMSG" => {}
        b"PING" => return Ok(Some((Operation::Ping, line_bytes))),
        b"INFO" => return Ok(Some((Operation::Other, line_bytes))),
        _ => return Err(unexpected(line)),
    }
    let length = number(words.next_back().unwrap_or_default())?;
    if name == b"HMSG" {
        words.next_back();
    }
    let Some((content, [_, _, ..])) = rest.split_at_checked(length) else {
        return Ok(None);
    };
    let (subject, reply_to) = (words.next().unwrap_or_default(), words.nth(1));
    Ok(Some((
        Operation::Message {
            subject,
            reply_to,
            content,
        },
        line_bytes + length + 2,
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_parsed_once_it_is_complete() {
        let cases: [(&[u8], Option<&[u8]>); 4] = [
            (b"MSG a 1 3\r\nx\ny\r\n", None),
            (b"MSG a 1 ack 3\r\nx\ny\r\n", Some(b"ack")),
            (b"HMSG a 1  2 3\r\nx\ny\r\n", None),
            (b"HMSG a 1 ack 2 3\r\nx\ny\r\n", Some(b"ack")),
        ];
        for (bytes, reply_to) in cases {
            let message = Operation::Message {
                subject: b"a",
                reply_to,
                content: b"x\ny",
            };
            assert_eq!(parse(bytes).unwrap(), Some((message, bytes.len())));
            assert!((0..bytes.len()).all(|end| parse(&bytes[..end]).unwrap().is_none()));
        }
        parse(b"-ERR 'Slow Consumer'\r\n").unwrap_err();
    }
}
