//! Converts `queue.*` commands to engine requests.

use std::borrow::Cow;

use bytes::Bytes;
use tanda_model::manage::settings::ImportQueue;
use tanda_model::{
    AdminCall, AdminRequest, FrameLimit, GetSpec, MessageId, Permission, PublishBatch,
    PublishError, PublishItem, PublishTarget, QueueRequest, Reclassify, Request, SettleBatch,
    SettleItem, SettleQueue, Settlement, Span, Take,
};
use tanda_wire::amaquet::command::{
    Command, NAME_BYTES_MAX, PushedMessage, QueueNack, QueuePop, QueuePush,
};
use tanda_wire::amaquet::envelope::Failure;

use super::active::Wait;
use super::command::{Admitted, Call, wait_of};
use super::fields::refused_within;
use super::link::Link;
use super::message::{Address, append, write_message};
use super::queue_replies::{GivenId, no_queue};
use super::queue_settings;
use crate::Actor;
use crate::audit::QueueAction;

impl Link {
    /// Starts a queue command.
    ///
    /// # Errors
    /// The command is invalid or over a limit.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other command is about queues"
    )]
    pub(super) fn on_queue(
        &mut self,
        admitted: Admitted,
        command: &Command<'_>,
    ) -> Result<(), Failure> {
        match command {
            Command::QueueCreate(it) => {
                let mut spec = queue_settings::spec(self.vhost()?, it)?;
                spec.creator = self.protocol.caller.as_ref().and_then(Actor::subject);
                let request = ImportQueue::of(spec).into_request();
                self.ask(admitted, Call::Create(text(&it.queue.0)), request)
            }
            Command::QueuePush(it) => self.on_push(admitted, it),
            Command::QueuePop(it) => self.on_pop(admitted, it),
            Command::QueuePeek(it) => {
                let max = u32::try_from(it.max.0).unwrap_or(u32::MAX);
                self.get(
                    admitted,
                    Call::Peek(text(&it.queue.0)),
                    &it.queue.0,
                    Take::PeekNext { max },
                )
            }
            Command::QueueAck(it) => {
                self.settle(admitted, &it.queue.0, &it.ids, Settlement::Ack, Vec::new())
            }
            Command::QueueNack(it) => self.on_nack(admitted, it),
            Command::QueueExtend(it) => {
                let by_ms = it.extend_by_ms;
                let extend = Settlement::Extend { by_ms };
                self.settle(admitted, &it.queue.0, &it.ids, extend, Vec::new())
            }
            Command::QueueStats(it) => self.inspect(admitted, &it.queue.0, Call::Stats),
            Command::QueueRedrive(it) => {
                let request = AdminRequest::Redrive {
                    vhost: self.vhost()?,
                    name: it.queue.0.clone().into_owned(),
                    count: it.count,
                    reclassify: Reclassify::All,
                };
                self.audit_request(QueueAction::Redrive, &it.queue.0);
                self.ask(admitted, Call::Redrive(text(&it.queue.0)), request)
            }
            Command::QueueDelete(it) => {
                let (vhost, name) = (self.vhost()?, it.queue.0.clone().into_owned());
                let request = AdminRequest::DeleteQueue { vhost, name };
                self.audit_request(QueueAction::DeleteQueue, &it.queue.0);
                self.ask(admitted, Call::Delete(text(&it.queue.0)), request)
            }
            _ => Ok(()),
        }
    }

    fn inspect(
        &mut self,
        admitted: Admitted,
        queue: &str,
        call: fn(Box<str>) -> Call,
    ) -> Result<(), Failure> {
        let (vhost, name) = (self.vhost()?, queue.to_owned());
        let request = AdminRequest::InspectQueue { vhost, name };
        self.ask(admitted, call(text(queue)), request)
    }

    fn on_push(&mut self, admitted: Admitted, push: &QueuePush<'_>) -> Result<(), Failure> {
        // Only a dead-letter queue can have a longer name, which would not fit in an envelope.
        if push.queue.0.len() > NAME_BYTES_MAX {
            return Err(no_queue(&push.queue.0));
        }
        if push.messages.is_empty() {
            return self.inspect(admitted, &push.queue.0, Call::PushNothing);
        }
        let mut data = Vec::new();
        let queue = append(&mut data, &push.queue.0);
        let mut items = Vec::with_capacity(push.messages.len());
        for (at, message) in push.messages.iter().enumerate() {
            let address = Address {
                exchange: "",
                key: &push.queue.0,
            };
            let written = write_message(&mut data, address, &message.payload, &message.headers);
            let item = written.map_err(|error| refused_within("messages", at, error))?;
            items.push(self.pushed(&mut data, message, item, queue));
        }
        self.limit_rate(&mut items)?;
        let batch = PublishBatch {
            vhost: self.vhost()?,
            data: Bytes::from(data),
            items,
            ..PublishBatch::default()
        };
        let reply = self.begin(admitted, Call::Push(text(&push.queue.0)), None)?;
        self.requests
            .push(Request::Queue(reply, QueueRequest::Publish(batch)));
        Ok(())
    }

    /// Adds a message's target and scheduling metadata to its item.
    fn pushed(
        &self,
        data: &mut Vec<u8>,
        message: &PushedMessage<'_>,
        item: PublishItem,
        queue: Span,
    ) -> PublishItem {
        let is_too_large = message.payload.len() as u64 > self.config.limits.max_message_bytes;
        let target = match is_too_large {
            true => PublishTarget::Refused(PublishError::TooLarge),
            false => PublishTarget::Name(queue),
        };
        let fairness_key = message.fairness_key.as_ref().map_or("", |key| &key.0);
        let weight = message.weight.map_or(0, |weight| weight.0);
        PublishItem {
            target,
            fairness_key: append(data, fairness_key),
            weight: u32::try_from(weight).unwrap_or(u32::MAX),
            delay_ms: message.delay_ms,
            idempotency_key: message
                .idempotency_key
                .as_deref()
                .map(|key| append(data, key)),
            ..item
        }
    }

    fn on_pop(&mut self, admitted: Admitted, pop: &QueuePop<'_>) -> Result<(), Failure> {
        let take = Take::Leased {
            max: u32::try_from(pop.max.0).unwrap_or(u32::MAX),
            lease_ms: pop.lease_ms,
            wait_ms: pop.wait_ms.0,
        };
        let spec = GetSpec {
            vhost: self.vhost()?,
            queue: pop.queue.0.clone().into_owned(),
            frame_limit: FrameLimit::Amaquet,
            take,
        };
        let wait = wait_of(&pop.queue.0, Permission::Consume, pop.wait_ms.0);
        self.ask_pop(admitted, spec, wait)
    }

    pub(super) fn ask_pop(
        &mut self,
        admitted: Admitted,
        spec: GetSpec,
        wait: Option<Wait>,
    ) -> Result<(), Failure> {
        let reply = self.begin(admitted, Call::Pop(Box::new(spec.clone())), wait)?;
        self.requests
            .push(Request::Queue(reply, QueueRequest::Get(spec)));
        Ok(())
    }

    fn get(
        &mut self,
        admitted: Admitted,
        call: Call,
        queue: &str,
        take: Take,
    ) -> Result<(), Failure> {
        let spec = GetSpec {
            vhost: self.vhost()?,
            queue: queue.to_owned(),
            frame_limit: FrameLimit::None,
            take,
        };
        let reply = self.begin(admitted, call, None)?;
        self.requests
            .push(Request::Queue(reply, QueueRequest::Get(spec)));
        Ok(())
    }

    fn on_nack(&mut self, admitted: Admitted, nack: &QueueNack<'_>) -> Result<(), Failure> {
        let mut data = Vec::new();
        let error = append(&mut data, nack.error.as_deref().unwrap_or_default());
        let fail = Settlement::Fail {
            error,
            retry_after_ms: nack.retry_after_ms,
        };
        self.settle(admitted, &nack.queue.0, &nack.ids, fail, data)
    }

    /// Settles messages, skipping malformed ids. `data` holds the bytes that the settlement's span
    /// refers to.
    fn settle(
        &mut self,
        admitted: Admitted,
        queue: &str,
        ids: &[Cow<'_, str>],
        settlement: Settlement,
        mut data: Vec<u8>,
    ) -> Result<(), Failure> {
        if ids.is_empty() {
            return self.inspect(admitted, queue, Call::SettleNothing);
        }
        let queue = SettleQueue::Name(append(&mut data, queue));
        let (mut items, mut named) = (Vec::new(), Vec::with_capacity(ids.len()));
        for text in ids {
            let id = MessageId::parse(text);
            let text = (&**text).into();
            let is_id = id.is_some();
            named.push(GivenId { text, is_id });
            items.extend(id.map(|id| SettleItem {
                queue,
                id,
                settlement,
            }));
        }
        let batch = SettleBatch {
            vhost: self.vhost()?,
            data: Bytes::from(data),
            items,
        };
        let extends = matches!(settlement, Settlement::Extend { .. });
        let reply = self.begin(admitted, Call::Settle { named, extends }, None)?;
        self.requests
            .push(Request::Queue(reply, QueueRequest::Settle(batch)));
        Ok(())
    }
}

fn text(text: &str) -> Box<str> {
    text.into()
}
