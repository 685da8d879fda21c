//! SUBSCRIBE, UNSUBSCRIBE and events.
//!
//! A subscription is an engine watch: events that overflow its buffer are dropped and counted. The
//! session reports written events so that the engine knows how many are in flight.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{
    Millis, Outcome, Permission, Request, TopologyError, WatchRequest, WatchSpec, WatchedMessage,
};
use tanda_wire::amaquet::command::{NAME_BYTES_MAX, ValueType};
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{ErrorCode, Header, Opcode};

use super::fields::{PayloadFields, mistyped, out_of_limits};
use super::link::{Link, VHOST_TOKEN};
use super::outbound::CallOrigin;
use super::payloads::{write_frame, write_payload};
use super::published;
use super::time::TimeText;
use crate::convert::to_amaquet::payload;
use crate::outflow::Bodies;
use crate::pending::consumer_token;

/// Default maximum of in-flight events per subscription.
const BUFFER_DEFAULT: u64 = 256;
const PUBLISHED_BUFFER_DEFAULT: u64 = 16;
const BUFFER_MAX: u64 = 65_536;

/// Maximum delay before written events are reported, if they are under a quarter of the buffer.
const REPORT_DELAY_MS: u64 = 20;

/// Key and channel.
type Name = (Box<str>, Box<str>);

#[derive(Debug)]
struct Sub {
    request_id: u64,
    name: Name,
    buffer: u32,
    /// Events written but not yet reported to the engine.
    left: u32,
    /// Events dropped for exceeding the frame size.
    lost: u64,
}

/// The subscriptions of a connection.
#[derive(Debug, Default)]
pub(super) struct Subs {
    by_token: BTreeMap<u32, Sub>,
    by_name: BTreeMap<Name, u32>,
    by_id: BTreeMap<u64, u32>,
    created: u32,
    /// The subscription that awaits the engine's reply.
    starting: Option<u32>,
    /// Unwritten events, as (end offset in the stream, subscription token).
    in_flight: VecDeque<(u64, u32)>,
    /// When written events must be reported.
    report_due: Option<Millis>,
    time: TimeText,
}

impl Subs {
    /// Whether a subscription awaits the engine's reply.
    pub(super) const fn are_starting(&self) -> bool {
        self.starting.is_some()
    }

    /// The key and channel of the subscription with this request id.
    fn name_of(&self, request_id: u64) -> Option<(&str, &str)> {
        let sub = self.by_token.get(self.by_id.get(&request_id)?)?;
        let (key, channel) = &sub.name;
        Some((key, channel))
    }

    /// When written events must be reported.
    pub(super) const fn deadline(&self) -> Option<Millis> {
        self.report_due
    }

    fn insert(&mut self, sub: Sub) -> u32 {
        let by_token = &self.by_token;
        let token = consumer_token(&mut self.created, |token| {
            token == VHOST_TOKEN || by_token.contains_key(&token)
        });
        self.by_name.insert(sub.name.clone(), token);
        self.by_id.insert(sub.request_id, token);
        self.by_token.insert(token, sub);
        token
    }

    fn remove(&mut self, token: u32) -> Option<Sub> {
        let sub = self.by_token.remove(&token)?;
        self.by_name.remove(&sub.name);
        self.by_id.remove(&sub.request_id);
        Some(sub)
    }

    /// Panics if the indexes are inconsistent.
    pub(super) fn assert_invariants(&self) {
        let all = self.by_token.len();
        assert_eq!(all, self.by_name.len(), "subscriptions by name");
        assert_eq!(all, self.by_id.len(), "subscriptions by id");
        let starting = self
            .starting
            .is_none_or(|it| self.by_token.contains_key(&it));
        assert!(starting, "the starting subscription exists");
    }
}

impl Link {
    /// Whether the request id belongs to a subscription that this request does not replace.
    pub(super) fn is_subscription(&self, asked: CallOrigin, payload: &[u8]) -> bool {
        let Some((key, channel)) = self.protocol.subs.name_of(asked.request_id) else {
            return false;
        };
        if asked.opcode != Opcode::Subscribe {
            return true;
        }
        let same = |name: &str, is: &str| {
            let fields = PayloadFields::read(payload);
            fields.and_then(|it| it.text(name)).is_ok_and(|it| it == is)
        };
        !(same("key", key) && same("channel", channel))
    }

    /// Starts SUBSCRIBE.
    ///
    /// # Errors
    /// The request is invalid, forbidden or over the limit.
    pub(super) fn on_subscribe(
        &mut self,
        asked: CallOrigin,
        payload: &[u8],
    ) -> Result<(), Failure> {
        let fields = PayloadFields::read(payload)?;
        let name = name_in(fields)?;
        let is_literal = self.is_published();
        let buffer = if is_literal {
            let buffer = fields.optional("buffer").and_then(|it| it.as_u64());
            let buffer = buffer.filter(|it| *it > 0);
            buffer.map_or(PUBLISHED_BUFFER_DEFAULT, |it| it.min(BUFFER_MAX))
        } else {
            check_pattern(&name.1)?;
            buffer_in(fields)?
        };
        if !self.protocol.may(Permission::Consume, &name.0) {
            return Err(self.forbid("SUBSCRIBE", Permission::Consume, &name.0));
        }
        let vhost = self.vhost()?;
        if let Some(token) = self.protocol.subs.by_name.get(&name) {
            self.unwatch(*token);
        }
        let max = self.config.limits.subscriptions_max;
        if self.protocol.subs.by_token.len() >= max as usize {
            return Err(self.overloaded(format!("this connection has {max} subscriptions")));
        }
        let buffer = u32::try_from(buffer).unwrap_or(u32::MAX);
        let spec = Box::new(WatchSpec {
            vhost,
            exchange: (&*name.0).into(),
            pattern: (&*name.1).into(),
            is_literal,
            buffer,
        });
        let token = self.protocol.subs.insert(Sub {
            request_id: asked.request_id,
            name,
            buffer,
            left: 0,
            lost: 0,
        });
        self.protocol.subs.starting = Some(token);
        let sub = self.sub_id(token);
        self.requests
            .push(Request::Watch(sub, WatchRequest::Start(spec)));
        Ok(())
    }

    /// Handles the engine's reply to a watch request.
    pub(super) fn on_watching(&mut self, token: u32, result: Result<(), TopologyError>) {
        if self.protocol.subs.starting == Some(token) {
            self.protocol.subs.starting = None;
        }
        let Some(sub) = self.protocol.subs.by_token.get(&token) else {
            return;
        };
        let asked = asked_by(sub);
        match result {
            Ok(()) => {
                let ((key, channel), is_published) = (&sub.name, self.is_published());
                self.outbound.result(asked, |out| {
                    out.object(|out| {
                        if is_published {
                            out.key("subscribed").bool(true);
                        }
                        out.key("key").str(key);
                        out.key("channel").str(channel);
                    });
                });
            }
            Err(error) => {
                self.protocol.subs.remove(token);
                let failure = self.topology_failure(error);
                self.outbound.failure(asked, &failure);
            }
        }
    }

    /// Ends a subscription that the cluster could not start, so that it has no effect.
    pub(super) fn on_watch_unavailable(&mut self, token: u32) {
        if let Some(sub) = self.unwatch(token) {
            let failure = self.overloaded(Outcome::NotExecuted.to_string());
            self.outbound.failure(asked_by(&sub), &failure);
        }
    }

    /// Handles UNSUBSCRIBE.
    ///
    /// # Errors
    /// The payload is malformed.
    pub(super) fn on_unsubscribe(
        &mut self,
        asked: CallOrigin,
        payload: &[u8],
    ) -> Result<(), Failure> {
        let name = name_in(PayloadFields::read(payload)?)?;
        let token = self.protocol.subs.by_name.get(&name).copied();
        if let Some(token) = token {
            self.unwatch(token);
        }
        self.outbound.result(asked, |out| {
            out.object(|out| out.key("unsubscribed").bool(token.is_some()));
        });
        Ok(())
    }

    fn unwatch(&mut self, token: u32) -> Option<Sub> {
        let removed = self.protocol.subs.remove(token)?;
        if self.protocol.subs.starting == Some(token) {
            self.protocol.subs.starting = None;
        }
        let sub = self.sub_id(token);
        self.requests.push(Request::Watch(sub, WatchRequest::Stop));
        Some(removed)
    }

    /// Sends an event.
    pub(super) fn on_watched(&mut self, token: u32, message: &WatchedMessage) {
        let write_value = match self.is_published() {
            true => published::write_event_value,
            false => write_event_payload,
        };
        let Some(sub) = self.protocol.subs.by_token.get_mut(&token) else {
            return self.outbound.count_drained(message.budget_bytes());
        };
        let (key, lost) = (&sub.name.0, sub.lost);
        let published_at = self.protocol.subs.time.of(message.published_at);
        let mut written = Ok(());
        self.outbound
            .deliveries(message.budget_bytes(), |out, bodies| {
                let header = Header::event(sub.request_id);
                written = write_frame(out, bodies, header, |out, bodies| {
                    out.object(|out| {
                        out.key("key").str(key);
                        out.key("channel").str(&message.channel);
                        write_value(out.key("payload"), bodies, message);
                        out.key("published_at").str(published_at);
                        out.key("dropped").u64(message.dropped.saturating_add(lost));
                    });
                });
            });
        match written {
            Ok(()) => sub.lost = 0,
            Err(_) => sub.lost += message.dropped + 1,
        }
        let end = self.outbound.queued();
        self.protocol.subs.in_flight.push_back((end, token));
        if written.is_err() {
            // Nothing was queued, so count the event as written.
            self.outbound.on_written(0);
            self.count_written();
        }
    }

    /// Ends a subscription whose exchange was deleted.
    pub(super) fn on_watch_ended(&mut self, token: u32) {
        let text = "the key of the subscription was deleted";
        let failure = Failure::new(ErrorCode::NotFound, text.to_owned());
        if let Some(sub) = self
            .protocol
            .subs
            .remove(token)
            .filter(|_| !self.is_published())
        {
            self.outbound.failure(asked_by(&sub), &failure);
        }
    }

    /// Ends, with an error reply, the subscriptions that the caller is no longer permitted.
    pub(super) fn end_forbidden_subscriptions(&mut self) {
        let may = |sub: &Sub| self.protocol.may(Permission::Consume, &sub.name.0);
        let all = self.protocol.subs.by_token.iter();
        let forbidden: Vec<u32> = all
            .filter(|(_, sub)| !may(sub))
            .map(|(token, _)| *token)
            .collect();
        let (code, text) = match self.protocol.caller {
            Some(_) => (
                ErrorCode::Forbidden,
                "the consume permission for this subscription was revoked",
            ),
            None => (
                ErrorCode::Unauthenticated,
                "the API key or token of this connection was revoked or has expired",
            ),
        };
        let failure = Failure::new(code, text.to_owned());
        for token in forbidden {
            // The published dialect has no second response to a request.
            let is_told = !self.is_published() || self.protocol.subs.starting == Some(token);
            if let Some(sub) = self.unwatch(token).filter(|_| is_told) {
                self.outbound.failure(asked_by(&sub), &failure);
            }
        }
    }

    /// Ends all subscriptions before closing.
    pub(super) fn end_subscriptions(&mut self) {
        let all: Vec<u32> = self.protocol.subs.by_token.keys().copied().collect();
        for token in all {
            if self.protocol.subs.starting != Some(token) {
                self.unwatch(token);
            }
        }
    }

    /// Counts written events, and reports them immediately at a quarter of the buffer.
    pub(super) fn count_written(&mut self) {
        let written = self.outbound.queued() - self.outbound.unwritten();
        while let Some((end, token)) = self.protocol.subs.in_flight.front().copied()
            && end <= written
        {
            self.protocol.subs.in_flight.pop_front();
            let Some(sub) = self.protocol.subs.by_token.get_mut(&token) else {
                continue;
            };
            sub.left += 1;
            if sub.left >= (sub.buffer / 4).max(1) {
                self.report_written(token);
            } else {
                let due = self.now.after_ms(REPORT_DELAY_MS);
                self.protocol.subs.report_due.get_or_insert(due);
            }
        }
    }

    /// Reports all written events once the delay has passed.
    pub(super) fn report_written_when_due(&mut self) {
        if self.protocol.subs.report_due.is_none_or(|at| at > self.now) {
            return;
        }
        self.protocol.subs.report_due = None;
        let all: Vec<u32> = self.protocol.subs.by_token.keys().copied().collect();
        for token in all {
            self.report_written(token);
        }
    }

    fn report_written(&mut self, token: u32) {
        let sub = self.sub_id(token);
        let known = self.protocol.subs.by_token.get_mut(&token);
        let events = known.map_or(0, |sub| core::mem::take(&mut sub.left));
        if events > 0 {
            self.requests
                .push(Request::Watch(sub, WatchRequest::Drained(events)));
        }
    }
}

fn asked_by(sub: &Sub) -> CallOrigin {
    CallOrigin {
        opcode: Opcode::Subscribe,
        request_id: sub.request_id,
    }
}

/// The key and channel of a payload.
fn name_in(fields: PayloadFields<'_>) -> Result<Name, Failure> {
    let text = |name: &str| {
        let text = fields.text(name)?;
        if text.len() > NAME_BYTES_MAX {
            let found = format!("{} bytes", text.len());
            return Err(out_of_limits(name, found, "at most 255 bytes"));
        }
        Ok(text.into())
    };
    Ok((text("key")?, text("channel")?))
}

fn buffer_in(fields: PayloadFields<'_>) -> Result<u64, Failure> {
    let Some(value) = fields.optional("buffer") else {
        return Ok(BUFFER_DEFAULT);
    };
    match value.as_u64() {
        Some(buffer @ 1..=BUFFER_MAX) => Ok(buffer),
        Some(buffer) => Err(out_of_limits("buffer", buffer.to_string(), "1 to 65536")),
        None => Err(mistyped("buffer", ValueType::U64, value)),
    }
}

/// Limits the words after a `#`: the matcher may be at all of them at once, and publishers pay for
/// each.
fn check_pattern(pattern: &str) -> Result<(), Failure> {
    const WORDS_MAX: usize = 8;
    let from_hash = pattern.split('.').skip_while(|word| *word != "#");
    let words = from_hash.skip(1).count();
    if words <= WORDS_MAX {
        return Ok(());
    }
    let found = format!("{words} words behind its first #");
    let limits = format!("at most {WORDS_MAX} words behind it");
    Err(out_of_limits("channel", found, &limits))
}

fn write_event_payload(out: &mut Writer<'_>, bodies: &mut Bodies, message: &WatchedMessage) {
    let payload = payload(message.form, &message.content);
    write_payload(out, bodies, &payload, |it| message.shared(it));
}
