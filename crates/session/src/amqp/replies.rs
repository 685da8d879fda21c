//! Converts the engine's replies to topology methods into frames.

use tanda_model::{AdminReply, DeclaredQueue, TopologyCode, TopologyError};
use tanda_wire::amqp::{ShortStr, basic, exchange, queue};

use super::Amqp;
use super::channel::Mode;
use super::events::Answered;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::Call;
use super::topology::send_reply_queue_ok;
use crate::amqp_family::AmqpFamily;
use crate::answers::Answer;

impl Open {
    pub(super) fn on_reply(
        &mut self,
        link: &mut Link,
        token: u32,
        reply: AdminReply,
    ) -> Result<(), Fault> {
        let Some((number, answered)) = self.answered(link, token) else {
            return Ok(());
        };
        let Some(result) = Answer::of(reply) else {
            return Ok(());
        };
        if !answered.is_open {
            return Ok(());
        }
        self.finish(link, number, answered, result)
    }

    fn finish(
        &mut self,
        link: &mut Link,
        number: u16,
        answered: Answered,
        result: Result<Answer, TopologyError>,
    ) -> Result<(), Fault> {
        let Answered {
            method,
            no_wait,
            call,
            ..
        } = answered;
        let Some(call) = self.finish_quietly(link, number, no_wait, call, &result) else {
            return Ok(());
        };
        let answer = match result {
            Ok(answer) => answer,
            Err(error) => {
                if matches!(call, Call::CreateReplyQueue { .. })
                    && let Some(channel) = self.channels.find(number)
                {
                    channel.reply_queue = None;
                }
                return self.fail(link, number, Amqp::topology_fault(error).by(method));
            }
        };
        if let Call::CreateReplyQueue { tag } = call {
            let channel = self.channels.find(number);
            if let Some(queue) = channel.and_then(|channel| channel.reply_queue.clone()) {
                self.consume_replies(link, number, no_wait, queue, tag);
            }
        } else if let Call::FindExchange { exchange } = call {
            if let Some(channel) = self.channels.find(number)
                && let Mode::Tx(tx) = &mut channel.mode
            {
                tx.on_exchange_found(exchange);
            }
        } else if let (Call::DeclareQueue, Answer::Queue(declared)) = (&call, &answer) {
            self.on_declared(link, number, no_wait, declared);
        } else if !no_wait {
            send_ok(link, number, &call, &answer);
        }
        Ok(())
    }

    /// Completes the calls that can succeed despite an engine error, and returns the others.
    fn finish_quietly(
        &mut self,
        link: &mut Link,
        number: u16,
        no_wait: bool,
        call: Call,
        result: &Result<Answer, TopologyError>,
    ) -> Option<Call> {
        if let Call::Cancel { token, tag } = &call {
            self.finish_cancel(link, number, no_wait, *token, tag);
            return None;
        }
        if let Call::FindReplyQueue { name } = &call {
            // Locked by another connection, so it exists.
            let is_there = match result {
                Ok(_) => true,
                Err(error) => error.code == TopologyCode::ResourceLocked,
            };
            if is_there {
                send_reply_queue_ok(link, number, no_wait, name);
                return None;
            }
        }
        Some(call)
    }

    pub(super) fn finish_cancel(
        &mut self,
        link: &mut Link,
        number: u16,
        no_wait: bool,
        token: u32,
        tag: &str,
    ) {
        self.on_cancelled(link, number, token);
        if !no_wait {
            let consumer_tag = ShortStr::clip(tag);
            link.outbound
                .method(number, basic::CancelOk { consumer_tag });
        }
    }

    fn on_declared(
        &mut self,
        link: &mut Link,
        number: u16,
        no_wait: bool,
        declared: &DeclaredQueue,
    ) {
        if !no_wait {
            // RabbitMQ's delay plugin holds messages outside the queue, and autoscalers rely on it.
            let messages = declared.messages.saturating_sub(declared.delayed);
            let declare_ok = queue::DeclareOk {
                queue: ShortStr::clip(&declared.name),
                message_count: u32::try_from(messages).unwrap_or(u32::MAX),
                consumer_count: declared.consumers,
            };
            link.outbound.method(number, declare_ok);
        }
        if let Some(channel) = self.channels.find(number) {
            channel.last_queue = Some(declared.name.clone());
        }
    }
}

fn send_ok(link: &mut Link, number: u16, call: &Call, answer: &Answer) {
    let message_count = match answer {
        Answer::Count(count) => u32::try_from(*count).unwrap_or(u32::MAX),
        Answer::Done | Answer::Queue(_) => 0,
    };
    let outbound = &mut link.outbound;
    match call {
        Call::DeclareExchange => outbound.method(number, exchange::DeclareOk {}),
        Call::DeleteExchange => outbound.method(number, exchange::DeleteOk {}),
        Call::BindExchange => outbound.method(number, exchange::BindOk {}),
        Call::UnbindExchange => outbound.method(number, exchange::UnbindOk {}),
        Call::BindQueue => outbound.method(number, queue::BindOk {}),
        Call::UnbindQueue => outbound.method(number, queue::UnbindOk {}),
        Call::Purge => outbound.method(number, queue::PurgeOk { message_count }),
        Call::DeleteQueue => outbound.method(number, queue::DeleteOk { message_count }),
        Call::DeclareQueue
        | Call::FindReplyQueue { .. }
        | Call::Get { .. }
        | Call::Cancel { .. }
        | Call::CreateReplyQueue { .. }
        | Call::FindExchange { .. }
        | Call::Commit { .. } => {}
    }
}
