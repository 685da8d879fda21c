//! Turns a stored message into a letter.
//!
//! Another group may build the dead letter, even after its queue was deleted, so the letter must
//! say all that it needs.

use tanda_model::content::claims::{
    Claims, carried_priority, claimed_key, claimed_weight, with_claims,
};
use tanda_model::content::{bcc, put_attributes};
use tanda_model::dead_letter::cause::StoredCause;
use tanda_model::dead_letter::letter::{Address, Letter, Message};
use tanda_model::dead_letter::relay::{LetterOptions, Obstacle, Outcome};
use tanda_model::{Content, DeadLetterProblem, Form, Millis};

use super::failed_in::FailedIn;
use super::rules::keeps_dead_letters;
use super::waiter::{LetterKind, Waiter};
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::incoming::QUORUM_HIGH_PRIORITY;
use crate::leader::x_death::origin::Origins;
use crate::state::queue::entries::Slot;

/// Reads the messages that leave a queue for another.
pub(crate) struct Outgoing<'a>(pub(crate) &'a Queue);

impl Outgoing<'_> {
    /// # Errors
    /// The outcome of a letter that cannot be sent.
    pub(crate) fn letter(&self, cx: &mut Cx<'_>, waiter: Waiter) -> Result<Letter, Outcome> {
        let unreadable = || Outcome::waiting(Obstacle::Other, DeadLetterProblem::Storage);
        let (queue, found) = (self.0, Found::in_memory(self.0, waiter.slot));
        if let Some(to) = queue.transit.redrive_destination(found.message.position) {
            let (form, mut bytes) = (queue.entries.at(waiter.slot).flags.form(), Vec::new());
            let is_read = found.read(cx, queue, &mut bytes).is_read();
            let letter =
                is_read.then(|| self.redriven(cx.now, &found, Content::new(form, &bytes), to));
            return letter
                .map(|it| self.to_queue(Some(it), to))
                .ok_or_else(unreadable);
        }
        let message = self.dead_letter(cx, waiter.slot).ok_or_else(unreadable)?;
        let letter = self.to_exchange(message, waiter.kind);
        letter.ok_or_else(|| Outcome::failed(DeadLetterProblem::NoRoute))
    }

    pub(crate) fn options(&self, waiter: Waiter) -> LetterOptions {
        LetterOptions {
            position: self.0.entries.at(waiter.slot).position,
            waits_for_room: self.waits_for_room(waiter.kind),
            was_routed: waiter.was_routed,
            is_in_doubt: waiter.is_in_doubt,
        }
    }

    fn waits_for_room(&self, kind: LetterKind) -> bool {
        matches!(kind, LetterKind::DeadLetter(_)) && keeps_dead_letters(self.0.settings())
    }

    /// `None` if the policy that named the queue's exchange was removed.
    pub(crate) fn to_exchange(&self, message: Message, kind: LetterKind) -> Option<Letter> {
        let (identity, rules) = (self.0.identity(), self.0.dead_letters.as_ref()?);
        let address = Address::Exchange {
            reason: kind.reason()?.public(),
            source: identity.name.to_string(),
            exchange: rules.exchange.clone(),
            routing_key: rules.routing_key.clone(),
            at_least_once: self.waits_for_room(kind),
        };
        Some(Letter {
            vhost: identity.vhost,
            message,
            address,
        })
    }

    /// Without a message, the letter only checks that the queue exists.
    pub(crate) fn to_queue(&self, message: Option<Message>, name: &str) -> Letter {
        Letter {
            vhost: self.0.identity().vhost,
            address: Address::Queue {
                name: name.to_owned(),
                is_dry_run: message.is_none(),
            },
            message: message.unwrap_or_default(),
        }
    }

    /// The message with its key and weight, and without a stale cause; `None` if it is unreadable.
    pub(crate) fn dead_letter(&self, cx: &mut Cx<'_>, slot: Slot) -> Option<Message> {
        let (queue, mut bytes) = (self.0, Vec::new());
        if !queue.read_whole(cx, slot, &mut bytes).is_read() {
            return None;
        }
        let entry = queue.entries.at(slot);
        let form = entry.flags.form();
        let content = Content::new(form, &bytes);
        let priority = self.priority(content, entry.lane);
        let cause = StoredCause::of(content);
        if cause.is_some_and(|it| it.is_stale(&queue.identity().name, entry.redrives)) {
            bytes = StoredCause::replace(content, None);
        }
        if let Some(job_batch) = queue.job_batch_of(slot) {
            let attributes = bytes.split_off(Content::new(form, &bytes).without_attributes().len());
            bytes.extend(FailedIn::new(queue, job_batch).add_to(&attributes));
        }
        let claimed = self.with_claims(
            Content::new(form, &bytes),
            (queue.key_of(slot), entry.weight),
        );
        Some(Message {
            id: entry.id,
            source: queue.identity().id,
            form,
            content: claimed.unwrap_or(bytes).into(),
            priority,
            ..Message::default()
        })
    }

    /// A copy that records the message's key and weight, if the dead letter needs that. A key that
    /// the queue read from a header does not follow the message, and a script's yields to the
    /// producer's.
    pub(crate) fn with_claims(
        &self,
        content: Content<'_>,
        (key, weight): Claims<'_>,
    ) -> Option<Vec<u8>> {
        let headers = [
            Some("x-fairness-key"),
            self.0.settings().fairness_key.as_deref(),
        ];
        let is_in = |name: &str| content.header(name.as_bytes()).as_deref() == Some(key.as_bytes());
        let claimed = (claimed_key(content), claimed_weight(content));
        let needs_key =
            !key.is_empty() && claimed.0.is_empty() && !headers.into_iter().flatten().any(is_in);
        let needed = (if needs_key { key } else { claimed.0 }, weight.max(1));
        (needed != claimed).then(|| with_claims(content, needed))
    }

    /// The message as the queue `to` stores it after a redrive. The key and TTL that this queue
    /// derived by its settings do not follow the message.
    pub(crate) fn redriven(
        &self,
        now: Millis,
        found: &Found,
        content: Content<'_>,
        to: &str,
    ) -> Message {
        let (queue, settings) = (self.0, self.0.settings());
        let header = |name: &str| header_text(content, name);
        let lane = queue.keys.at(found.lane);
        let key = match settings.fairness_key.as_deref().and_then(header) {
            Some(derived) if *derived == *lane.name => header("x-fairness-key").unwrap_or_default(),
            _ => lane.name.to_string(),
        };
        let priority = header("amqp.priority").filter(|_| content.form() != Form::Fila);
        let priority = priority.and_then(|it| it.parse().ok());
        let mut ttl_headers = ["amqp.expiration"]
            .into_iter()
            .chain(settings.ttl_header.as_deref());
        let has_own_ttl = !queue.is_dead_letter() && ttl_headers.any(|it| header(it).is_some());
        let failed_in = FailedIn::of_stored(queue, found.job_batch, content);
        let mut kept = Vec::new();
        put_attributes(&mut kept, bcc::pairs(content).into_iter());
        let ready_at = now.max(found.due.unwrap_or(now));
        Message {
            id: found.message.id,
            source: queue.identity().id,
            form: content.form(),
            content: Origins::restore(content, to).into(),
            attributes: failed_in.map(|it| it.add_to(&kept)).unwrap_or(kept).into(),
            key,
            weight: found.message.weight,
            priority: priority.unwrap_or_else(|| self.priority(content, found.lane)),
            delay_ms: now.until(ready_at),
            ttl_ms: found
                .expires
                .filter(|_| has_own_ttl)
                .map(|at| ready_at.until(at)),
        }
    }

    /// The priority of a message whose properties have none. The queue's default does not follow
    /// the message.
    fn priority(&self, content: Content<'_>, lane: u32) -> u8 {
        let settings = self.0.settings();
        let in_header = || {
            header_text(content, settings.priority_header.as_deref()?)?
                .trim()
                .parse()
                .ok()
        };
        let of_lane = match (self.0.keys.priority(lane), settings.max_priority) {
            (1, None) if settings.default_priority < QUORUM_HIGH_PRIORITY => QUORUM_HIGH_PRIORITY,
            (priority, Some(max)) if priority != settings.default_priority.min(max) => priority,
            _ => 0,
        };
        carried_priority(content)
            .or_else(in_header)
            .unwrap_or(of_lane)
    }
}

fn header_text(content: Content<'_>, name: &str) -> Option<String> {
    let value = content.header(name.as_bytes())?;
    Some(String::from_utf8_lossy(&value).into_owned())
}
