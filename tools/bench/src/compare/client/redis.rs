//! Redis Streams. A queue is a consumer group of a stream. Redis has no topic routing, so the
//! publisher chooses the stream.

use std::collections::VecDeque;

use bytes::Buf;

use super::socket::append;
use super::{
    Client, Endpoint, Event, Message, Socket, Topology, body, number, split_line, stamp_of,
    unexpected,
};
use crate::error::BenchError;
use crate::keyed::{Dialect, Op, VALUE_BYTES};

const REPLY_CHANNEL: &[u8] = b"replies";
const BODY_FIELD: &[u8] = b"body";

pub(crate) struct Redis {
    socket: Socket,
    /// The stream of each queue.
    streams: Vec<String>,
    group: Option<Group>,
    topology: Topology,
    /// Reused buffers.
    body: Vec<u8>,
    fields: Vec<u8>,
}

struct Group {
    stream: String,
    name: String,
    /// The command that reads the next entries.
    read: String,
    is_reading: bool,
    /// The IDs and stamps of the entries that were read and are not yet settled.
    entries: VecDeque<(Vec<u8>, u64)>,
}

/// A value of RESP2.
#[derive(Debug, PartialEq, Eq)]
enum Value<'a> {
    Integer(usize),
    Text(&'a [u8]),
    Array(Vec<Self>),
}

impl Value<'_> {
    fn items(&self) -> &[Self] {
        if let Self::Array(items) = self {
            items
        } else {
            &[]
        }
    }

    /// The last text at any depth, which is the body of an entry or of a pub/sub message.
    fn last_text(&self) -> &[u8] {
        match self {
            Self::Text(text) => text,
            Self::Array(items) => items.last().map_or(&[], Self::last_text),
            Self::Integer(_) => &[],
        }
    }
}

impl Redis {
    /// Returns the reply if it is an integer, and otherwise 0.
    async fn call(&mut self, words: &[&[u8]]) -> Result<u64, BenchError> {
        write_command(&mut self.socket.output, words);
        loop {
            if let Some((value, rest)) = parse(&self.socket.input)? {
                let result = if let Value::Integer(it) = value {
                    it as u64
                } else {
                    0
                };
                let length = self.socket.input.len() - rest.len();
                self.socket.input.advance(length);
                return Ok(result);
            }
            self.socket.exchange().await?;
        }
    }
}

impl Client for Redis {
    async fn connect(endpoint: &Endpoint, topology: Topology) -> Result<Self, BenchError> {
        let socket = Socket::connect(endpoint).await?;
        Ok(Self {
            socket,
            streams: (0..topology.queues())
                .map(|it| format!("s{}", topology.stream_of(it)))
                .collect(),
            group: None,
            topology,
            body: Vec::new(),
            fields: Vec::new(),
        })
    }

    async fn declare(&mut self, _replicas: usize) -> Result<usize, BenchError> {
        for (queue, stream) in self.streams.clone().iter().enumerate() {
            let group = format!("g{queue}");
            self.call(&[
                b"XGROUP",
                b"CREATE",
                stream.as_bytes(),
                group.as_bytes(),
                b"0",
                b"MKSTREAM",
            ])
            .await?;
        }
        Ok(0)
    }

    async fn delete(&mut self, queue: u64) -> Result<(), BenchError> {
        let stream = stream(&self.streams, queue).to_owned();
        self.call(&[b"UNLINK", stream.as_bytes()]).await.map(drop)
    }

    async fn depth(&mut self, queue: u64) -> Result<u64, BenchError> {
        let stream = stream(&self.streams, queue).to_owned();
        self.call(&[b"XLEN", stream.as_bytes()]).await
    }

    async fn consume(&mut self, queue: u64, prefetch: u16) -> Result<(), BenchError> {
        let (name, stream) = (format!("g{queue}"), stream(&self.streams, queue));
        // Only a read that claims idle entries gets those that a worker has released.
        let claim = if self.topology == Topology::Jobs {
            "CLAIM 30000 "
        } else {
            ""
        };
        let read = format!(
            "XREADGROUP GROUP {name} c COUNT {prefetch} BLOCK 0 {claim}STREAMS {stream} >\r\n"
        );
        self.group = Some(Group {
            stream: stream.to_owned(),
            name,
            read,
            is_reading: false,
            entries: VecDeque::new(),
        });
        Ok(())
    }

    async fn consume_replies(&mut self) -> Result<(), BenchError> {
        self.call(&[b"SUBSCRIBE", REPLY_CHANNEL]).await.map(drop)
    }

    fn publish(&mut self, message: Message) {
        let (fields, mut count) = (&mut self.fields, 5);
        fields.clear();
        let stream = stream(&self.streams, message.number);
        write_words(fields, &[b"XADD", stream.as_bytes()]);
        if let Some(key) = message.idempotency_key() {
            write_words(fields, &[b"IDMP", b"publisher", &key]);
            count += 3;
        }
        write_words(fields, &[b"*"]);
        message.visit_headers(|name, value| {
            write_words(fields, &[name.as_bytes(), value]);
            count += 2;
        });
        write_words(fields, &[BODY_FIELD, message.body(&mut self.body)]);
        append(&mut self.socket.output, format_args!("*{count}\r\n"));
        self.socket.output.extend_from_slice(fields);
    }

    fn reply(&mut self, stamp: u64) {
        write_command(
            &mut self.socket.output,
            &[b"PUBLISH", REPLY_CHANNEL, &body(stamp)],
        );
    }

    fn next_event_with(
        &mut self,
        succeeds: impl Fn(u64) -> bool,
    ) -> Result<Option<Event>, BenchError> {
        loop {
            let out = &mut self.socket.output;
            if let Some(event) = self
                .group
                .as_mut()
                .and_then(|it| it.next_entry(out, &succeeds))
            {
                return Ok(Some(event));
            }
            let Some((value, rest)) = parse(&self.socket.input)? else {
                return Ok(None);
            };
            let event = match (&value, &mut self.group) {
                (Value::Integer(_), _) => None,
                (Value::Text(_), _) => Some(Event::Confirmed(1)),
                (Value::Array(_), None) => Some(Event::Delivered {
                    stamp: stamp_of(value.last_text())?,
                }),
                (Value::Array(streams), Some(group)) => group.on_read(streams).map(|()| None)?,
            };
            let length = self.socket.input.len() - rest.len();
            self.socket.input.advance(length);
            if event.is_some() {
                return Ok(event);
            }
        }
    }

    fn socket(&mut self) -> &mut Socket {
        &mut self.socket
    }
}

impl Group {
    /// Settles and returns the next entry, or else reads more. A read that waits would hold
    /// up later commands, so it follows the last acknowledgement.
    fn next_entry(&mut self, out: &mut Vec<u8>, succeeds: impl Fn(u64) -> bool) -> Option<Event> {
        if let Some((id, stamp)) = self.entries.pop_front() {
            let (stream, group) = (self.stream.as_bytes(), self.name.as_bytes());
            if succeeds(stamp) {
                write_command(out, &[b"XACK", stream, group, &id]);
            } else {
                write_command(out, &[b"XNACK", stream, group, b"FAIL", b"IDS", b"1", &id]);
            }
            return Some(Event::Delivered { stamp });
        }
        if !std::mem::replace(&mut self.is_reading, true) {
            out.extend_from_slice(self.read.as_bytes());
        }
        None
    }

    fn on_read(&mut self, streams: &[Value<'_>]) -> Result<(), BenchError> {
        self.is_reading = false;
        // Each stream is its name and an array of entries.
        for entry in streams.iter().flat_map(Value::items).flat_map(Value::items) {
            let [id, fields, ..] = entry.items() else {
                return Err(unexpected(entry.last_text()));
            };
            self.entries
                .push_back((id.last_text().to_vec(), stamp_of(fields.last_text())?));
        }
        Ok(())
    }
}

/// The stream of the queue or the message with this number.
fn stream(streams: &[String], number: u64) -> &str {
    let index = usize::try_from(number).unwrap_or_default() % streams.len();
    streams.get(index).map_or("", String::as_str)
}

fn write_command(out: &mut Vec<u8>, words: &[&[u8]]) {
    append(out, format_args!("*{}\r\n", words.len()));
    write_words(out, words);
}

fn write_words(out: &mut Vec<u8>, words: &[&[u8]]) {
    for word in words {
        append(out, format_args!("${}\r\n", word.len()));
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// Returns the first value and the bytes after it, if it is complete.
fn parse(bytes: &[u8]) -> Result<Option<(Value<'_>, &[u8])>, BenchError> {
    let Some((line, mut rest)) = split_line(bytes) else {
        return Ok(None);
    };
    let value = match line {
        [b'+', text @ ..] => Value::Text(text),
        [b':', digits @ ..] => Value::Integer(number(digits)?),
        [b'$', digits @ ..] => {
            let Some((text, [_, _, after @ ..])) = rest.split_at_checked(number(digits)?) else {
                return Ok(None);
            };
            rest = after;
            Value::Text(text)
        }
        [b'*', digits @ ..] => {
            let mut items = Vec::new();
            for _ in 0..number(digits)? {
                let Some((item, after)) = parse(rest)? else {
                    return Ok(None);
                };
                items.push(item);
                rest = after;
            }
            Value::Array(items)
        }
        _ => return Err(unexpected(line)),
    };
    Ok(Some((value, rest)))
}

impl Dialect for Redis {
    fn request(op: Op, key: &str, _id: u64, out: &mut Vec<u8>) {
        let (key, value) = (key.as_bytes(), [b'x'; VALUE_BYTES]);
        let words: &[&[u8]] = match op {
            Op::Set => &[b"SET", key, &value],
            Op::Get => &[b"GET", key],
            Op::Count => &[b"INCR", key],
            Op::Push => &[b"RPUSH", key, &value],
            Op::Publish => &[b"PUBLISH", b"all", &value],
        };
        write_command(out, words);
    }

    fn scan(bytes: &[u8]) -> Result<(usize, usize), BenchError> {
        let (mut rest, mut replies) = (bytes, 0);
        while let Some((_, after)) = parse(rest)? {
            (rest, replies) = (after, replies + 1);
        }
        Ok((bytes.len() - rest.len(), replies))
    }

    fn subscribe() -> Vec<u8> {
        b"SUBSCRIBE all\r\n".to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_parsed_once_it_is_complete() {
        let bytes = b"*3\r\n+OK\r\n:12\r\n*1\r\n$3\r\na\r\n\r\n";
        let inner = Value::Array(vec![Value::Text(b"a\r\n")]);
        let value = Value::Array(vec![Value::Text(b"OK"), Value::Integer(12), inner]);
        assert_eq!(parse(bytes).unwrap(), Some((value, &[][..])));
        assert!((0..bytes.len()).all(|end| parse(&bytes[..end]).unwrap().is_none()));
    }

    #[test]
    fn only_complete_successes_are_counted() {
        let bytes = b"+OK\r\n:12\r\n$3\r\na\r\n\r\n$5\r\nab";
        assert_eq!(Redis::scan(bytes).unwrap(), (19, 3));
        Redis::scan(b"-ERR no\r\n").unwrap_err();
        Redis::scan(b"$-1\r\n").unwrap_err();
    }
}
