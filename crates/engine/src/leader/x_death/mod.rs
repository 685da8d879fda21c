//! Builds a dead letter from a message, for its way through an exchange.

mod amqp;
pub(crate) mod copies;
pub(crate) mod death;
mod fire;
pub(crate) mod origin;
#[cfg(test)]
mod tests;

use tanda_model::content::claims::claimed_key;
use tanda_model::content::{bcc, put_attributes};
use tanda_model::dead_letter::cause::{Stamp, StoredCause};
use tanda_model::dead_letter::x_death::History;
use tanda_model::dead_letter::x_death::authorship::{Authorship, OWN_DEATHS};
use tanda_model::{Content, Form, MessageId, Millis, WallOffset};

use self::copies::Copies;
use self::death::Reason;
use crate::record::put_long;

/// The header with a message's fairness key.
const FAIRNESS_KEY: &[u8] = b"x-fairness-key";

/// A dead-lettering and its destination.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Death<'a> {
    pub(crate) reason: Reason,
    pub(crate) at: Millis,
    pub(crate) wall_offset: WallOffset,
    /// The source queue.
    pub(crate) queue: &'a str,
    /// `x-dead-letter-exchange`.
    pub(crate) exchange: &'a str,
    /// `x-dead-letter-routing-key`; `None` = the original routing keys.
    pub(crate) routing_key: Option<&'a str>,
    /// A publisher's `x-death` header is continued instead of replaced.
    pub(crate) continues_published: bool,
}

impl Death<'_> {
    fn authorship(&self, content: Content<'_>) -> Authorship {
        match Authorship::of(content) {
            Authorship::Publisher if self.continues_published => Authorship::FOREIGN,
            recorded @ (Authorship::Publisher | Authorship::Shared { .. } | Authorship::Broker) => {
                recorded
            }
        }
    }
}

/// Input to the protocol-specific property rewriting.
#[derive(Clone, Copy, Debug)]
struct DeathContext<'a> {
    reason: Reason,
    at: Millis,
    queue: &'a str,
    /// The exchange the message was published to.
    exchange: &'a str,
    routing_key: Option<&'a str>,
}

struct RewrittenProperties {
    properties: Vec<u8>,
    /// The original routing keys.
    keys: Vec<String>,
    /// `None` if the properties have no delivery mode.
    persistent: Option<bool>,
    priority: Option<u8>,
    history: History,
}

/// A dead letter, ready to be routed.
#[derive(Debug)]
pub(crate) struct DeadLetter {
    pub(crate) form: Form,
    /// Without [`Self::attributes`].
    pub(crate) content: Vec<u8>,
    /// Appended to the content when it is stored.
    pub(crate) attributes: Vec<u8>,
    /// The encoded cause, if it says more than `x-death`.
    pub(crate) cause: Option<Vec<u8>>,
    /// The copy count before routing.
    pub(crate) copies: Copies,
    /// Routing keys.
    pub(crate) keys: Vec<String>,
    /// Those of [`Self::keys`] that consumers must not see.
    pub(crate) bcc_keys: Vec<String>,
    /// The message's own key, or else the header `x-fairness-key`.
    pub(crate) fairness_key: String,
    /// The wait in the target queues.
    pub(crate) delay_ms: u64,
    pub(crate) persistent: Option<bool>,
    pub(crate) priority: Option<u8>,
    /// This broker's own entries.
    pub(crate) history: History,
    pub(crate) authorship: Authorship,
}

impl DeadLetter {
    pub(crate) fn new(content: Content<'_>, id: MessageId, death: &Death<'_>) -> Self {
        let copies = Copies::of(content).filter(|_| death.reason != Reason::Rejected);
        let copies = copies.unwrap_or(Copies::ONE);
        let earlier = death.authorship(content).history(content);
        let (form, exchange, key, properties) = as_published(content, id, death);
        let burial = DeathContext {
            reason: death.reason,
            at: death.wall_offset.to_wall(death.at),
            queue: death.queue,
            exchange,
            routing_key: death.routing_key,
        };

        let RewrittenProperties {
            properties,
            keys,
            persistent,
            priority,
            mut history,
        } = match form {
            Form::Fire => fire::rewrite_properties(&properties, key, earlier, &burial),
            Form::Fila | Form::Amqp => amqp::rewrite_properties(&properties, key, earlier, &burial),
        };
        let authorship = Authorship::of_history(&history);
        history.deaths.retain(|it| !it.is_foreign);
        let payload = content.payload().unwrap_or_default();
        let mut bytes = Vec::with_capacity(payload.len() + properties.len() + 64);
        put_name(&mut bytes, death.exchange);
        put_name(&mut bytes, death.routing_key.unwrap_or(key));
        put_long(&mut bytes, &properties);
        put_long(&mut bytes, payload);
        let replaced = death.routing_key.map(|key| vec![key.to_owned()]);
        let bcc_keys = bcc::pairs(content)
            .into_iter()
            .filter(|_| replaced.is_none());
        let bcc_keys = Vec::from_iter(bcc_keys.map(|it| String::from_utf8_lossy(it.1).into()));
        let fairness_key = match claimed_key(content) {
            "" => content.header(FAIRNESS_KEY).unwrap_or_default(),
            key => key.as_bytes().into(),
        };
        let cause = StoredCause::of(content).filter(|it| adds_to_history(*it, death.reason));
        let cause = cause.map(|it| it.value);
        Self {
            form,
            fairness_key: String::from_utf8_lossy(&fairness_key).into_owned(),
            content: bytes,
            delay_ms: 0,
            attributes: copies.attributes(cause, 0, authorship, &bcc_keys),
            cause: cause.map(<[u8]>::to_vec),
            copies,
            keys: replaced.unwrap_or_else(|| [keys, bcc_keys.clone()].concat()),
            bcc_keys,
            persistent,
            priority,
            history,
            authorship,
        }
    }

    /// Applies the `x-delay` header. As for a publish, its last usable value counts.
    pub(crate) fn delay(&mut self) {
        let headers = Content::new(self.form, &self.content).headers();
        let delays = headers
            .filter(|(name, _)| **name == *b"x-delay")
            .filter_map(|(_, value)| {
                let ms: f64 = core::str::from_utf8(&value).ok()?.parse().ok()?;
                #[expect(
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss,
                    reason = "the number is not negative, and the cast saturates"
                )]
                (ms.is_finite() && ms >= 0.0).then_some(ms as u64)
            });
        self.delay_ms = delays.last().unwrap_or(0);
    }

    /// Whether routing to `queue` forms a cycle.
    pub(crate) fn is_cycle(&self, reason: Reason, queue: &str) -> bool {
        reason != Reason::Rejected && self.history.is_cycle(queue)
    }
}

/// The form, exchange, routing key and properties of a message. A Fila message gets those of AMQP.
fn as_published<'a>(
    content: Content<'a>,
    id: MessageId,
    death: &Death<'a>,
) -> (Form, &'a str, &'a str, Vec<u8>) {
    match content.form() {
        form @ (Form::Amqp | Form::Fire) => {
            let properties = content.properties().to_vec();
            (form, content.exchange(), content.routing_key(), properties)
        }
        Form::Fila => {
            let headers = content.headers().collect::<Vec<_>>();
            let headers = headers.iter().map(|(name, value)| (&**name, &**value));
            let enqueued_at = death.wall_offset.to_wall(id.enqueued_at());
            (
                Form::Amqp,
                "",
                death.queue,
                amqp::of_fila(headers, id, enqueued_at),
            )
        }
    }
}

/// The attributes with which a message from another broker continues its `x-death`.
pub(crate) fn imported_attributes(content: Content<'_>) -> Vec<u8> {
    let has_history = !History::of(content).deaths.is_empty();
    let own = Authorship::FOREIGN.encode().filter(|_| has_history);
    let mut out = Vec::new();
    put_attributes(&mut out, own.iter().map(|it| (OWN_DEATHS, &it[..])));
    out
}

/// Whether a cause is about a dead-lettering for `reason`, and says more than `x-death` can.
fn adds_to_history(cause: StoredCause<'_>, reason: Reason) -> bool {
    let is_current = match cause.stamp {
        Some(stamp) => stamp != Stamp::Routed,
        None => reason == Reason::DeliveryLimit,
    };
    let says_more = cause.reason != reason.public() || cause.error().is_some();
    is_current && says_more && cause.reason.in_x_death() == reason.public()
}

/// Appends a name with a u8 length prefix; names never exceed 255 bytes.
pub(crate) fn put_name(out: &mut Vec<u8>, name: &str) {
    let len = u8::try_from(name.len()).unwrap_or(u8::MAX);
    out.push(len);
    out.extend(name.bytes().take(usize::from(len)));
}
