//! Encodes client requests as FireMQ frames.

use tanda_wire::amqp::{self, Table};
use tanda_wire::firemq::consume::{Ack, Credit, Get, Nack, Subscribe, Unsubscribe};
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::topology::{
    Bind, DeclareExchange, DeclareQueue, DeleteQueue, PurgeQueue, Unbind,
};
use tanda_wire::firemq::writer::MapWriter;
use tanda_wire::firemq::{RawMap, Value};
use tanda_wire::mapping::FireMessage;

use super::super::link::{ClientRequest, ConnState, Done};
use super::{FireCodec, write_frame, write_frame_with};
use crate::history::amqp::{BindingDraw, Settlement, args_of_exchange};

impl FireCodec {
    pub(in super::super) fn ask(&mut self, line: &mut ConnState, ask: ClientRequest<'_>) {
        match ask {
            // FireMQ has no such requests, and its clients do not send them.
            ClientRequest::Confirms
            | ClientRequest::Transactions
            | ClientRequest::Prefetch { .. }
            | ClientRequest::Recover
            | ClientRequest::Commit
            | ClientRequest::RollBack => {}
            ClientRequest::Exchange(..) | ClientRequest::Queue(..) | ClientRequest::Check(_) => {
                self.declare(line, ask)
            }
            ClientRequest::Bind(_)
            | ClientRequest::Unbind(_)
            | ClientRequest::Delete(_)
            | ClientRequest::Purge(_) => {
                self.change(line, ask);
            }
            ClientRequest::Consume { .. } => self.subscribe(line, ask),
            ClientRequest::Credit(tag, credit) => {
                let mut subs = self.subs.iter();
                if let Some((sub, _)) = subs.find(|(_, it)| *it == tag) {
                    write_frame(line, &Credit { sub: *sub, credit });
                }
            }
            ClientRequest::Cancel(tag) => {
                let mut subs = self.subs.iter();
                // The broker also responds for a subscription that has already ended.
                let sub = subs.find(|(_, it)| *it == tag).map_or(0, |(sub, _)| *sub);
                let rid = self.rid(Done::Cancelled);
                write_frame(line, &Unsubscribe { rid, sub });
            }
            ClientRequest::Get(queue) => {
                let rid = self.rid(Done::Empty);
                let no_ack = false;
                write_frame(line, &Get { rid, queue, no_ack });
            }
            ClientRequest::Settle {
                delivery_tag: tag,
                multiple,
                settlement,
                ..
            } => match settlement {
                Settlement::Ack => write_frame(line, &Ack { tag, multiple }),
                Settlement::Requeue | Settlement::Reject => {
                    let requeue = settlement == Settlement::Requeue;
                    write_frame(
                        line,
                        &Nack {
                            tag,
                            multiple,
                            requeue,
                        },
                    );
                }
            },
            ClientRequest::Publish { .. } => self.publish(line, ask),
            ClientRequest::Close => Self::confirm_close(line),
        }
    }

    fn subscribe(&mut self, line: &mut ConnState, ask: ClientRequest<'_>) {
        let ClientRequest::Consume {
            tag,
            queue,
            no_ack,
            credit,
        } = ask
        else {
            return;
        };
        self.last_sub += 1;
        let sub = self.last_sub;
        self.subs.insert(sub, tag.to_owned());
        let rid = self.rid(Done::Consuming);
        write_frame(
            line,
            &Subscribe {
                rid,
                sub,
                queue,
                credit,
                no_ack,
                tag,
                ..Subscribe::default()
            },
        );
    }

    fn publish(&mut self, line: &mut ConnState, ask: ClientRequest<'_>) {
        let ClientRequest::Publish {
            exchange,
            key,
            is_mandatory,
            is_persistent,
            is_confirmed,
            properties,
            body,
        } = ask
        else {
            return;
        };
        self.published += u64::from(is_confirmed);
        let FireMessage { props, headers, .. } = FireMessage::decode(properties);
        let publish = Publish {
            seq: if is_confirmed { self.published } else { 0 },
            exchange,
            key,
            mandatory: is_mandatory,
            persistent: is_persistent,
            props,
            headers,
        };
        write_frame_with(line, &publish, body);
    }

    /// Encodes a declaration, passive or not.
    fn declare(&mut self, line: &mut ConnState, ask: ClientRequest<'_>) {
        let is_exchange = matches!(ask, ClientRequest::Exchange(..));
        let rid = self.rid(if is_exchange {
            Done::Changed
        } else {
            Done::Declared(String::new())
        });
        if let ClientRequest::Exchange(name, kind) = ask {
            let args = map_of(&args_of_exchange(name));
            let args = RawMap::from_checked(&args);
            write_frame(
                line,
                &DeclareExchange {
                    rid,
                    name,
                    kind,
                    durable: true,
                    args,
                    ..DeclareExchange::default()
                },
            );
        } else if let ClientRequest::Queue(name, draw) = ask {
            let args = map_of(&draw.args());
            let args = RawMap::from_checked(&args);
            let durable = draw.durable;
            write_frame(
                line,
                &DeclareQueue {
                    rid,
                    name,
                    durable,
                    exclusive: draw.exclusive,
                    auto_delete: draw.auto_delete,
                    args,
                    ..DeclareQueue::default()
                },
            );
        } else if let ClientRequest::Check(name) = ask {
            let passive = true;
            write_frame(
                line,
                &DeclareQueue {
                    rid,
                    name,
                    passive,
                    ..DeclareQueue::default()
                },
            );
        }
    }

    /// Encodes a bind, unbind, delete or purge.
    fn change(&mut self, line: &mut ConnState, ask: ClientRequest<'_>) {
        let is_purge = matches!(ask, ClientRequest::Purge(_));
        let rid = self.rid(if is_purge {
            Done::Purged
        } else {
            Done::Changed
        });
        if let ClientRequest::Bind(binding) | ClientRequest::Unbind(binding) = ask {
            let args = map_of(&binding.args());
            let args = RawMap::from_checked(&args);
            let BindingDraw { exchange, key, .. } = *binding;
            let (queue, to_exchange) = if binding.to_exchange {
                ("", binding.queue.as_str())
            } else {
                (binding.queue.as_str(), "")
            };
            if matches!(ask, ClientRequest::Bind(_)) {
                let bind = Bind {
                    rid,
                    exchange,
                    queue,
                    to_exchange,
                    key,
                    args,
                };
                return write_frame(line, &bind);
            }
            let unbind = Unbind {
                rid,
                exchange,
                queue,
                to_exchange,
                key,
                args,
            };
            write_frame(line, &unbind);
        } else if let ClientRequest::Delete(name) = ask {
            write_frame(
                line,
                &DeleteQueue {
                    rid,
                    name,
                    ..DeleteQueue::default()
                },
            );
        } else if let ClientRequest::Purge(name) = ask {
            write_frame(line, &PurgeQueue { rid, name });
        }
    }
}

/// Converts arguments from an AMQP table to a FireMQ map.
fn map_of(args: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut map = MapWriter::begin(&mut out);
    for entry in Table::new(args).unwrap_or_default().iter().flatten() {
        let key = String::from_utf8_lossy(entry.key.as_bytes());
        if let amqp::Value::Bool(value) = entry.value {
            map.entry(&key, &Value::Bool(value));
        } else if let amqp::Value::LongString(text) = entry.value {
            let text = String::from_utf8_lossy(text.as_bytes());
            map.entry(&key, &Value::Str(&text));
        } else if let amqp::Value::Void = entry.value {
            map.entry(&key, &Value::Nil);
        } else if let Some(number @ ..0) = entry.value.as_i64() {
            map.entry(&key, &Value::Int(number));
        } else {
            let number = entry.value.as_i64().and_then(|it| u64::try_from(it).ok());
            map.entry(&key, &Value::Uint(number.unwrap_or(0)));
        }
    }
    map.finish();
    out
}
