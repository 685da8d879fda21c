//! Encodes client requests as AMQP methods.

use tanda_wire::amqp::{Properties, Table, basic, confirm, connection, encode, queue, tx};

use super::super::link::{ClientRequest, ConnState};
use super::binds::{bind, declare_exchange, unbind};
use super::{AmqpCodec, CHANNEL, short, write_frame, write_on_channel};
use crate::history::amqp::Settlement;

impl AmqpCodec {
    pub(in super::super) fn ask(&self, line: &mut ConnState, ask: ClientRequest<'_>) {
        match ask {
            ClientRequest::Confirms => write_on_channel(line, &confirm::Select { no_wait: false }),
            ClientRequest::Transactions => write_on_channel(line, &tx::Select {}),
            ClientRequest::Prefetch { count, is_global } => write_on_channel(
                line,
                &basic::Qos {
                    prefetch_size: 0,
                    prefetch_count: count,
                    global: is_global,
                },
            ),
            ClientRequest::Exchange(..)
            | ClientRequest::Queue(..)
            | ClientRequest::Check(_)
            | ClientRequest::Bind(_)
            | ClientRequest::Unbind(_)
            | ClientRequest::Delete(_)
            | ClientRequest::Purge(_) => change(line, ask),
            ClientRequest::Consume {
                tag, queue, no_ack, ..
            } => write_on_channel(
                line,
                &basic::Consume {
                    queue: short(queue),
                    consumer_tag: short(tag),
                    no_ack,
                    arguments: Table::default(),
                    ..basic::Consume::default()
                },
            ),
            ClientRequest::Cancel(tag) => write_on_channel(
                line,
                &basic::Cancel {
                    consumer_tag: short(tag),
                    no_wait: false,
                },
            ),
            ClientRequest::Get(queue) => write_on_channel(
                line,
                &basic::Get {
                    queue: short(queue),
                    no_ack: false,
                },
            ),
            ClientRequest::Settle { .. } => settle(line, ask),
            // AMQP uses prefetch instead of credit.
            ClientRequest::Credit(..) => {}
            ClientRequest::Recover => write_on_channel(line, &basic::Recover { requeue: true }),
            ClientRequest::Commit => write_on_channel(line, &tx::Commit {}),
            ClientRequest::RollBack => write_on_channel(line, &tx::Rollback {}),
            ClientRequest::Publish { .. } => self.publish(line, ask),
            ClientRequest::Close => write_frame(
                line,
                0,
                &connection::Close {
                    reply_code: 200,
                    reply_text: short("bye"),
                    class_id: 0,
                    method_id: 0,
                },
            ),
        }
    }

    fn publish(&self, line: &mut ConnState, ask: ClientRequest<'_>) {
        let ClientRequest::Publish {
            exchange,
            key,
            is_mandatory,
            properties,
            body,
            ..
        } = ask
        else {
            return;
        };
        let publish = basic::Publish {
            exchange: short(exchange),
            routing_key: short(key),
            mandatory: is_mandatory,
            immediate: false,
        };
        let properties = Properties::decode(properties).unwrap_or_default();
        let frame_max = self.frame_max;
        encode::write_content(
            &mut line.out,
            CHANNEL,
            &publish,
            properties,
            body,
            frame_max,
        );
    }
}

/// Encodes a topology change or query.
fn change(line: &mut ConnState, ask: ClientRequest<'_>) {
    if let ClientRequest::Exchange(name, kind) = ask {
        declare_exchange(line, name, kind);
    } else if let ClientRequest::Queue(name, draw) = ask {
        write_on_channel(
            line,
            &queue::Declare {
                queue: short(name),
                durable: draw.durable,
                exclusive: draw.exclusive,
                auto_delete: draw.auto_delete,
                arguments: Table::new(&draw.args()).unwrap_or_default(),
                ..queue::Declare::default()
            },
        );
    } else if let ClientRequest::Check(name) = ask {
        write_on_channel(
            line,
            &queue::Declare {
                queue: short(name),
                passive: true,
                ..queue::Declare::default()
            },
        );
    } else if let ClientRequest::Bind(binding) = ask {
        bind(line, binding);
    } else if let ClientRequest::Unbind(binding) = ask {
        unbind(line, binding);
    } else if let ClientRequest::Delete(name) = ask {
        write_on_channel(
            line,
            &queue::Delete {
                queue: short(name),
                ..queue::Delete::default()
            },
        );
    } else if let ClientRequest::Purge(name) = ask {
        write_on_channel(
            line,
            &queue::Purge {
                queue: short(name),
                no_wait: false,
            },
        );
    }
}

fn settle(line: &mut ConnState, ask: ClientRequest<'_>) {
    let ClientRequest::Settle {
        delivery_tag,
        multiple,
        settlement,
        by_nack,
    } = ask
    else {
        return;
    };
    let requeue = settlement == Settlement::Requeue;
    match settlement {
        Settlement::Ack => write_on_channel(
            line,
            &basic::Ack {
                delivery_tag,
                multiple,
            },
        ),
        Settlement::Requeue | Settlement::Reject if by_nack => write_on_channel(
            line,
            &basic::Nack {
                delivery_tag,
                multiple,
                requeue,
            },
        ),
        Settlement::Requeue | Settlement::Reject => write_on_channel(
            line,
            &basic::Reject {
                delivery_tag,
                requeue,
            },
        ),
    }
}
