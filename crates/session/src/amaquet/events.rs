//! Engine events.
//!
//! Replies can be large and arrive in bursts. While the peer is not reading, they are kept as
//! events, which share their bytes with the store, and are encoded once the output has capacity.

use tanda_model::{Event, KvReply, Outcome, QueueEvent, WatchEvent};
use tanda_wire::amaquet::ErrorCode;
use tanda_wire::amaquet::envelope::Failure;

use super::active::PendingCommand;
use super::command::Call;
use super::link::{Link, VHOST_TOKEN, VhostLookup};
use super::outbound::CallOrigin;
use super::published;
use super::undelivered::{Undelivered, is_peek};
use crate::convert::Oversized;

impl Link {
    /// Handles an event, or defers it while the output is full.
    pub(super) fn on_event(&mut self, event: Event) {
        let is_answer = matches!(
            event,
            Event::Kv { .. } | Event::Queue(_, QueueEvent::Got(_))
        );
        if is_answer && self.outbound.unwritten() > self.config.limits.reply_bytes_max {
            self.protocol.deferred_bytes += memory_bytes(&event);
            self.protocol.deferred.push_back(event);
        } else {
            self.take_event(event);
        }
    }

    /// Handles deferred events while the output has capacity.
    pub(super) fn take_deferred(&mut self) {
        while self.outbound.unwritten() <= self.config.limits.reply_bytes_max
            && let Some(event) = self.protocol.deferred.pop_front()
        {
            self.protocol.deferred_bytes -= memory_bytes(&event);
            self.take_event(event);
        }
    }

    fn take_event(&mut self, event: Event) {
        match event {
            Event::Watch(token, WatchEvent::Message(message)) => self.on_watched(token, &message),
            Event::Watch(token, WatchEvent::Started(result)) => self.on_watching(token, result),
            Event::Watch(token, WatchEvent::Ended) => self.on_watch_ended(token),
            Event::Admin { token, reply } if token == VHOST_TOKEN => self.on_vhost(&reply),
            Event::StorageFailed { token } => self.reply_storage_failed(token),
            Event::Unavailable { token, outcome } => self.on_unavailable(token, outcome),
            Event::Kv { token, .. }
            | Event::Queue(
                token,
                QueueEvent::Got(_) | QueueEvent::Published(_) | QueueEvent::Settled(_),
            )
            | Event::Admin { token, .. } => {
                if let Some(entry) = self.pending.remove(token) {
                    self.on_answer(token, entry, event);
                }
            }
            Event::Queue(token, QueueEvent::Reasons(errors)) => {
                self.protocol.reasons.set(token, errors);
            }
            // Amaquet never sends the requests that cause these.
            Event::Queue(
                _,
                QueueEvent::Committed(..)
                | QueueEvent::Subscribed(..)
                | QueueEvent::SubscribeFailed(_)
                | QueueEvent::Delivery(_)
                | QueueEvent::Cancelled(_)
                | QueueEvent::SubscriptionEnded(_)
                | QueueEvent::Routed(_)
                | QueueEvent::Placed(_)
                | QueueEvent::Left(_),
            )
            | Event::Blocked(_) => {}
        }
        if self.pending.is_empty() {
            self.return_granted_late();
        }
    }

    /// Returns late grants newest first, so that list items regain their original order.
    fn return_granted_late(&mut self) {
        while let Some(undelivered) = self.protocol.granted_late.pop() {
            self.return_after_close(undelivered);
        }
    }

    /// Answers a command.
    fn on_answer(&mut self, token: u32, entry: PendingCommand, event: Event) {
        match (&entry.call, event) {
            (Call::Published(_), event) => published::resume(self, token, entry, Ok(event)),
            (Call::Keys(spec) | Call::ManyKeys(spec), Event::Kv { vhost, result, .. }) => {
                self.reply_keys(&entry, token, vhost, spec, result);
            }
            (Call::Push(queue), Event::Queue(_, QueueEvent::Published(results))) => {
                let errors = self.protocol.reasons.take(token);
                self.reply_pushed(&entry, queue, &results, &errors);
            }
            (Call::Publish, Event::Queue(_, QueueEvent::Published(results))) => {
                let errors = self.protocol.reasons.take(token);
                self.reply_published(&entry, &results, &errors);
            }
            (Call::Pop(spec), Event::Queue(_, QueueEvent::Got(result))) => {
                if self.reply_popped(&entry, &spec.queue, result) == Err(Oversized) {
                    let spec = (**spec).clone();
                    self.pop_again(entry, spec);
                }
            }
            (Call::Peek(queue), Event::Queue(_, QueueEvent::Got(result))) => {
                self.reply_peeked(&entry, queue, result);
            }
            (Call::Counted(counts), Event::Queue(_, QueueEvent::Got(result))) => {
                self.reply_stats(&entry, counts, result);
            }
            (Call::Settle { named, extends }, Event::Queue(_, QueueEvent::Settled(results))) => {
                self.reply_settled(&entry, named, *extends, &results);
            }
            (Call::Info, Event::Admin { reply, .. }) => self.reply_info(&entry, &reply),
            (Call::Channels, Event::Admin { reply, .. }) => self.reply_channels(&entry, *reply),
            (_, Event::Admin { reply, .. }) => self.on_queue_reply(entry, *reply),
            _ => self.reply_unexpected(&entry),
        }
    }

    /// Reports an engine reply of the wrong type, which is a broker bug.
    pub(super) fn reply_unexpected(&mut self, entry: &PendingCommand) {
        let text = "internal error: unexpected reply from the engine";
        let failure = Failure::new(ErrorCode::Internal, text.to_owned());
        let asked = CallOrigin::command(entry.request_id);
        self.outbound.failure(asked, &failure);
    }

    /// Reports that a storage failure left the command's outcome unknown.
    fn reply_storage_failed(&mut self, token: u32) {
        if let Some(entry) = self.pending.remove(token) {
            let text = "the log failed: the outcome of this command is unknown";
            self.fail(
                token,
                entry,
                Failure::new(ErrorCode::Internal, text.to_owned()),
            );
        }
    }

    /// Fails the request that a command waits for. A batch continues with its next one.
    fn fail(&mut self, token: u32, entry: PendingCommand, failure: Failure) {
        if matches!(entry.call, Call::Published(_)) {
            return published::resume(self, token, entry, Err(failure));
        }
        let asked = CallOrigin::command(entry.request_id);
        self.outbound.failure(asked, &failure);
    }

    /// Reports that the cluster could not answer a request.
    fn on_unavailable(&mut self, token: u32, outcome: Outcome) {
        if token == VHOST_TOKEN {
            self.end_lookup(VhostLookup::Unavailable);
        } else if let Some(entry) = self.pending.remove(token) {
            let failure = match (&entry.call, outcome) {
                // The first step of the command has taken effect.
                (Call::Left { redriven }, _) => {
                    let text = format!(
                        "{redriven} messages were redriven, but this node lost its leader before \
                         it counted the rest"
                    );
                    Failure::new(ErrorCode::Internal, text)
                }
                (_, Outcome::NotExecuted | Outcome::Elsewhere) => {
                    self.overloaded(outcome.to_string())
                }
                (_, Outcome::Unknown | Outcome::Partial) => {
                    Failure::new(ErrorCode::Internal, outcome.to_string())
                }
            };
            self.fail(token, entry, failure);
        } else {
            self.on_watch_unavailable(token);
        }
    }

    /// Returns what an event acquired for a connection that has closed.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others bring nothing")]
    pub(super) fn on_event_after_close(&mut self, event: Event) {
        match event {
            Event::Kv {
                token,
                vhost,
                result,
            } => {
                if let Ok(answer) = result
                    && answer.is_taken()
                {
                    let answer = Box::new(answer);
                    self.return_after_close(Undelivered::Keys {
                        token,
                        vhost,
                        answer,
                    });
                }
            }
            Event::Queue(_, QueueEvent::Got(result)) => {
                if let Ok(got) = result
                    && let Some(batch) = got.batch
                    && !is_peek(&batch)
                {
                    self.return_after_close(Undelivered::popped(&batch));
                }
            }
            _ => {}
        }
    }

    /// Returns everything not yet written to the closed connection, newest first.
    pub(super) fn return_unwritten(&mut self) {
        while let Some(event) = self.protocol.deferred.pop_back() {
            self.on_event_after_close(event);
        }
        self.protocol.deferred_bytes = 0;
        self.return_granted_late();
        for undelivered in self.outbound.take_undelivered() {
            self.return_after_close(undelivered);
        }
    }
}

/// An event's approximate memory use.
pub(super) fn memory_bytes(event: &Event) -> usize {
    let held = match event {
        Event::Kv { result, .. } => result.as_ref().map_or(0, KvReply::memory_bytes),
        Event::Queue(_, QueueEvent::Got(result)) => {
            let batch = result.as_ref().ok().and_then(|got| got.batch.as_ref());
            let bytes = batch.map_or(0, |batch| batch.budget_bytes());
            usize::try_from(bytes).unwrap_or(usize::MAX)
        }
        Event::Watch(_, WatchEvent::Message(message)) => {
            usize::try_from(message.budget_bytes()).unwrap_or(usize::MAX)
        }
        Event::Queue(
            _,
            QueueEvent::Published(_)
            | QueueEvent::Settled(_)
            | QueueEvent::Committed(..)
            | QueueEvent::Reasons(_)
            | QueueEvent::Subscribed(..)
            | QueueEvent::SubscribeFailed(_)
            | QueueEvent::Delivery(_)
            | QueueEvent::Cancelled(_)
            | QueueEvent::SubscriptionEnded(_)
            | QueueEvent::Routed(_)
            | QueueEvent::Placed(_)
            | QueueEvent::Left(_),
        )
        | Event::Watch(_, WatchEvent::Started(_) | WatchEvent::Ended)
        | Event::Admin { .. }
        | Event::Blocked(_)
        | Event::StorageFailed { .. }
        | Event::Unavailable { .. } => 0,
    };
    size_of::<Event>().saturating_add(held)
}
