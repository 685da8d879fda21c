//! A test broker with queues `q1` to `q4` and helpers for exchanges and bindings.

use tanda_model::{
    AdminReply, AdminRequest, BindingSpec, Destination, EngineConfig, Event, ExchangeSpec, Form,
    Lsn, Output, PublishBatch, PublishItem, PublishResult, PublishTarget, QueueEvent, QueueRequest,
    ReplyTo, Request, Span, TopologyCode, TopologyError, VhostId,
};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};

use crate::harness::{CONN, Harness, build};

/// A request's outcome, with the error's code and text.
pub(crate) type Done = Result<(), (TopologyCode, String)>;

#[derive(Clone, Copy, Default)]
pub(crate) struct Msg<'a> {
    pub(crate) exchange: &'a str,
    pub(crate) key: &'a str,
    pub(crate) headers: &'a [(&'a str, Value<'a>)],
    pub(crate) extra: &'a [&'a str],
    pub(crate) vhost: VhostId,
    pub(crate) transient: bool,
    pub(crate) target: PublishTarget,
    /// FireMQ's headers, a MessagePack map, instead of AMQP's.
    pub(crate) fire: Option<&'a [u8]>,
}

pub(crate) struct World {
    pub(crate) h: Harness,
}

pub(crate) const QUEUES: [&str; 4] = ["q1", "q2", "q3", "q4"];

impl World {
    pub(crate) fn new() -> Self {
        Self::with(EngineConfig {
            segment_shift: 16,
            ..EngineConfig::default()
        })
    }

    pub(crate) fn with(config: EngineConfig) -> Self {
        let mut h = Harness::with_config(config);
        for name in QUEUES {
            h.create_plain(name);
        }
        Self { h }
    }

    pub(crate) fn ask(&mut self, request: AdminRequest) -> Done {
        let result = match self.h.admin(request) {
            AdminReply::VhostChanged(result)
            | AdminReply::ExchangeDeclared(result)
            | AdminReply::ExchangeDeleted(result)
            | AdminReply::Bound(result)
            | AdminReply::Unbound(result) => result,
            AdminReply::VhostDeleted(result) => result.map(drop),
            other => panic!("{other:?}"),
        };
        result.map_err(|TopologyError { code, text }| (code, text))
    }

    /// Declares a durable exchange.
    pub(crate) fn exchange(&mut self, name: &str, kind: &str) {
        assert_eq!(self.declare(durable(name, kind)), Ok(()));
    }

    pub(crate) fn declare(&mut self, spec: ExchangeSpec) -> Done {
        self.ask(AdminRequest::DeclareExchange(Box::new(spec)))
    }

    pub(crate) fn delete(&mut self, name: &str, if_unused: bool) -> Done {
        self.ask(AdminRequest::DeleteExchange {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
            if_unused,
        })
    }

    pub(crate) fn bind(&mut self, source: &str, to: &str, key: &str) {
        assert_eq!(self.try_bind(source, to, key, &[]), Ok(()));
    }

    /// Destination names that begin with `q` are queues.
    pub(crate) fn try_bind(
        &mut self,
        source: &str,
        to: &str,
        key: &str,
        args: &[(&str, Value<'_>)],
    ) -> Done {
        self.ask(AdminRequest::Bind(binding(source, to, key, args)))
    }

    pub(crate) fn unbind(
        &mut self,
        source: &str,
        to: &str,
        key: &str,
        args: &[(&str, Value<'_>)],
    ) -> Done {
        self.ask(AdminRequest::Unbind(binding(source, to, key, args)))
    }

    pub(crate) fn delete_queue(&mut self, name: &str) {
        let reply = self.h.admin(build::delete_queue(name));
        assert_eq!(reply, AdminReply::Deleted(Ok(())));
    }

    /// Returns the result and the log position it waits for.
    pub(crate) fn publish(&mut self, msg: &Msg<'_>) -> (PublishResult, Lsn) {
        let output = self.publish_all(msg).pop().unwrap();
        match output.event {
            Event::Queue(_, QueueEvent::Published(results)) => (results[0], output.after),
            other => panic!("{other:?}"),
        }
    }

    /// Publishes a message and returns all outputs.
    pub(crate) fn publish_all(&mut self, msg: &Msg<'_>) -> Vec<Output> {
        let (reply, batch) = (self.reply(), batch_of(&[*msg]));
        self.h
            .handle(Request::Queue(reply, QueueRequest::Publish(batch)))
    }

    pub(crate) fn reply(&mut self) -> ReplyTo {
        build::reply_to(CONN, self.h.token())
    }

    /// Replaces bytes in the log with others of equal length and restarts, to test records that no
    /// request can produce.
    pub(crate) fn rewrite_log(&mut self, from: &[u8], to: &[u8]) {
        for (_, record) in &mut self.h.journal.records {
            if let Some(at) = record.windows(from.len()).position(|it| it == from) {
                record[at..at + from.len()].copy_from_slice(to);
            }
        }
        self.h.restart_unchecked(0);
    }

    /// Messages added to each queue since the last call.
    pub(crate) fn depths(&mut self) -> Vec<u64> {
        let mut all = Vec::new();
        for name in QUEUES {
            let reply = self.h.admin(build::inspect_queue(name));
            all.push(match reply {
                AdminReply::Inspected(Ok(details)) => details.counts.depth,
                AdminReply::Inspected(Err(_)) => 0,
                other => panic!("{other:?}"),
            });
        }
        all
    }

    /// The numbers of the queues that a message is routed to.
    pub(crate) fn route(&mut self, msg: &Msg<'_>) -> Vec<usize> {
        let before = self.depths();
        let (result, _) = self.publish(msg);
        let after = self.depths();
        let mut got = Vec::new();
        for n in 0..QUEUES.len() {
            match after[n] - before[n] {
                0 => {}
                1 => got.push(n + 1),
                more => panic!("q{} got it {more} times", n + 1),
            }
        }
        match result {
            PublishResult::Stored(_) => assert!(!got.is_empty(), "stored nowhere"),
            PublishResult::Unroutable => assert!(got.is_empty(), "{got:?} got it"),
            other => panic!("{other:?}"),
        }
        got
    }

    pub(crate) fn to(&mut self, exchange: &str, key: &str) -> Vec<usize> {
        self.route(&Msg {
            exchange,
            key,
            ..Msg::default()
        })
    }

    /// The names of all client-declared exchanges.
    pub(crate) fn exchanges(&mut self) -> Vec<String> {
        let vhost = VhostId::DEFAULT;
        match self.h.admin(AdminRequest::ListExchanges { vhost }) {
            AdminReply::Exchanges(Ok(all)) => {
                let names = all.into_iter().map(|it| it.name);
                names
                    .filter(|it| !it.is_empty() && !it.starts_with("amq."))
                    .collect()
            }
            other => panic!("{other:?}"),
        }
    }

    /// All bindings, as text.
    pub(crate) fn bindings(&mut self) -> Vec<String> {
        let vhost = VhostId::DEFAULT;
        match self.h.admin(AdminRequest::ListBindings { vhost }) {
            AdminReply::Bindings(Ok(all)) => {
                let texts = all.into_iter().map(|it| {
                    let (Destination::Queue(to) | Destination::Exchange(to)) = it.destination;
                    let args = if it.args.is_empty() { "" } else { " with args" };
                    format!("{} -{}-> {to}{args}", it.source, it.key)
                });
                texts.collect()
            }
            other => panic!("{other:?}"),
        }
    }
}

pub(crate) fn durable(name: &str, kind: &str) -> ExchangeSpec {
    ExchangeSpec {
        name: name.to_owned(),
        kind: kind.to_owned(),
        durable: true,
        ..ExchangeSpec::default()
    }
}

pub(crate) fn table(entries: &[(&str, Value<'_>)]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = TableWriter::new(&mut out);
    for (key, value) in entries {
        writer.value(ShortStr::new(key.as_bytes()).unwrap(), value);
    }
    out
}

pub(crate) fn binding(
    source: &str,
    to: &str,
    key: &str,
    args: &[(&str, Value<'_>)],
) -> Box<BindingSpec> {
    let destination = if to.starts_with('q') {
        Destination::Queue(to.to_owned())
    } else {
        Destination::Exchange(to.to_owned())
    };
    Box::new(BindingSpec {
        vhost: VhostId::DEFAULT,
        source: source.to_owned(),
        destination,
        key: key.to_owned(),
        args: table(args).into(),
    })
}

/// Builds a batch for one virtual host, as a session would.
pub(crate) fn batch_of(messages: &[Msg<'_>]) -> PublishBatch {
    let (mut batch, mut data) = (PublishBatch::default(), Vec::new());
    for msg in messages {
        let (content, extra_keys) = write_message(msg, &mut data);
        batch.vhost = msg.vhost;
        batch.items.push(PublishItem {
            target: msg.target,
            content,
            form: if msg.fire.is_some() {
                Form::Fire
            } else {
                Form::Amqp
            },
            extra_keys: Span {
                start: u32::try_from(batch.extra_keys.len()).unwrap(),
                len: u32::try_from(extra_keys.len()).unwrap(),
            },
            transient: msg.transient,
            ..PublishItem::default()
        });
        batch.extra_keys.extend(extra_keys);
    }
    batch.data = data.into();
    batch
}

/// Appends a message. Returns the spans of its content and its extra keys.
fn write_message(msg: &Msg<'_>, data: &mut Vec<u8>) -> (Span, Vec<Span>) {
    let span = |start: usize, end: usize| Span {
        start: u32::try_from(start).unwrap(),
        len: u32::try_from(end - start).unwrap(),
    };
    let extra = msg.extra.iter().map(|key| {
        let start = data.len();
        data.extend_from_slice(key.as_bytes());
        span(start, data.len())
    });
    let extra: Vec<_> = extra.collect();
    let headers = table(msg.headers);
    let values = PropertyValues {
        headers: Some(Table::new(&headers).unwrap()).filter(|it| !it.is_empty()),
        ..PropertyValues::default()
    };
    let mut properties = Vec::new();
    match msg.fire {
        None => values.encode(&mut properties),
        // No props.
        Some(headers) => properties.extend([&[0; 4], headers].concat()),
    }
    let start = data.len();
    for name in [msg.exchange, msg.key] {
        data.push(u8::try_from(name.len()).unwrap());
        data.extend_from_slice(name.as_bytes());
    }
    for long in [properties.as_slice(), b"body"] {
        data.extend_from_slice(&u32::try_from(long.len()).unwrap().to_be_bytes());
        data.extend_from_slice(long);
    }
    let content = span(start, data.len());
    (content, extra)
}
