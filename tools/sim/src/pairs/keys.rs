//! Ordering and deduplication follow the modelled keys, in which `fairness-key` is the tenant.
//! Debounce lets no duplicate key, length limit or older message hold the latest message back.
//!
//! Source: `docs/reference/queue-settings.md` and `docs/reference/job-controls.md`.

use std::collections::BTreeMap;

use tanda_model::manage::browse::{MessageState, Peeked};
use tanda_model::settings::{QueueType, Setting, SettingValue};
use tanda_model::{KeyKind, MessageId, PublishError, PublishResult};

use super::losses::Losses;
use super::message::{Key, Message};
use crate::failure::{Check, ensure};

use crate::settings::{Listing, PRIORITY_HEADER, ordering_parts};

const KEYS: &str = "a key has the values of its parts";
const LATEST: &str = "the latest debounced message runs";

/// The keys with which the source queue has stored its messages.
#[derive(Default)]
pub(super) struct Keys(BTreeMap<MessageId, Keyed>);

#[derive(Debug)]
struct Keyed {
    message: Message,
    dedup: Option<Key>,
    /// Also `None` while a change of the ordering is pending.
    group: Option<Key>,
}

/// The source queue around the publish of one batch.
pub(super) struct Publish<'a> {
    pub(super) before: &'a Listing,
    pub(super) after: &'a Listing,
    pub(super) losses: &'a Losses,
    pub(super) is_single: bool,
    /// A script may run after the messages are stored, so their keys are not known.
    pub(super) may_park: bool,
}

impl Keys {
    pub(super) fn on_result(
        &mut self,
        publish: &Publish<'_>,
        message: Message,
        result: PublishResult,
    ) -> Check {
        if publish.may_park {
            return Ok(());
        }
        let new = Keyed::new(message, publish.before);
        match result {
            PublishResult::Stored(id) => {
                self.check_stored(publish, &new)?;
                self.0.insert(id, new);
                Ok(())
            }
            PublishResult::Duplicate(id) => self.check_duplicate(publish, &new, id),
            PublishResult::Refused(PublishError::QueueFull | PublishError::Limited(_)) => {
                self.check_full(publish, &new)
            }
            PublishResult::Refused(PublishError::OrderingKeyMissing) => {
                ensure(new.group.is_none(), KEYS, || {
                    format!("{new:?} is refused for a missing ordering key")
                })
            }
            PublishResult::Refused(_) | PublishResult::Unroutable | PublishResult::Sent { .. } => {
                Ok(())
            }
        }
    }

    /// Only the first message of a group can be ready or in flight.
    pub(super) fn check_order(&self, listing: &Listing) -> Check {
        let mut heads = Vec::new();
        for (listed, it) in self.known(listing).filter(|it| it.1.group.is_some()) {
            if matches!(listed.state, MessageState::Ready | MessageState::Leased) {
                ensure(!heads.contains(&&it.group), KEYS, || {
                    format!("{it:?} does not wait for its group")
                })?;
                heads.push(&it.group);
            }
        }
        Ok(())
    }

    fn check_stored(&self, publish: &Publish<'_>, new: &Keyed) -> Check {
        let mut others = self.known(publish.after).map(|it| it.1);
        let twin = others.find(|it| it.dedup.is_some() && it.dedup == new.dedup);
        // Only persistent messages are certain to be deduplicated.
        let is_durable = publish.after.settings.definition.durable;
        ensure(twin.is_none() || !is_durable, KEYS, || {
            format!("{new:?} is stored although it repeats {twin:?}")
        })?;
        let old = self.replaceable(publish, new);
        ensure(old.is_none(), LATEST, || {
            format!("{new:?} waits behind {old:?}")
        })
    }

    fn check_duplicate(&self, publish: &Publish<'_>, new: &Keyed, id: MessageId) -> Check {
        let Some(old) = self.0.get(&id) else {
            return Ok(());
        };
        ensure(new.dedup.is_some() && new.dedup == old.dedup, KEYS, || {
            format!("{new:?} is dropped as a duplicate of {old:?}")
        })?;
        let mut parts = new.dedup.iter().flatten();
        let is_resend = parts.any(|it| it.0.0 == KeyKind::IdempotencyKey);
        // A later message of the same batch may have replaced the old one.
        let was_replaced = publish.is_single && publish.losses.replaced.contains(&old.message.tag);
        ensure(is_resend || !was_replaced, LATEST, || {
            format!("{new:?} is dropped as a duplicate of the replaced {old:?}")
        })
    }

    /// All payloads have one size, so a replacement adds nothing to the queue.
    fn check_full(&self, publish: &Publish<'_>, new: &Keyed) -> Check {
        let old = self.replaceable(publish, new);
        ensure(old.is_none(), LATEST, || {
            format!("{new:?} is refused although it would replace {old:?}")
        })
    }

    /// A message that remains, although debounce should have replaced it with `new`.
    fn replaceable<'a>(&'a self, publish: &Publish<'a>, new: &Keyed) -> Option<&'a Keyed> {
        let debounce = publish.before.effective(Setting::Debounce)?;
        new.group.as_ref()?;
        // An ordered queue stops at a parked message, and later ones join no group until then.
        if publish
            .before
            .messages
            .iter()
            .any(|it| it.state == MessageState::Parked)
        {
            return None;
        }
        // A job that was still ready at the publish may since wait aside because of its cost.
        let may_set_aside = *debounce == SettingValue::Integer(0)
            && publish.before.effective(Setting::CostHeader).is_some();
        let was_delayed = |id, old: &Keyed| {
            let cost = old.message.header(PRIORITY_HEADER);
            let is_costly = cost.and_then(|it| it.parse::<u32>().ok()) > Some(1);
            let mut before = publish.before.messages.iter();
            !(may_set_aside && is_costly)
                || before.any(|it| it.id == id && it.state == MessageState::Delayed)
        };
        let found = self.known(publish.after).find(|(listed, old)| {
            (listed.state == MessageState::Behind
                || listed.state == MessageState::Delayed && was_delayed(listed.id, old))
                && listed.deliveries == 0
                && !publish.losses.delivered.contains(&old.message.tag)
                && old.group == new.group
                && old.message.tenant == new.message.tenant
        });
        Some(
            found
                .filter(|_| !publish.before.is_waiting(Setting::Debounce))?
                .1,
        )
    }

    /// Leaves out redriven messages, whose keys may have changed.
    fn known<'a>(&'a self, listing: &'a Listing) -> impl Iterator<Item = (&'a Peeked, &'a Keyed)> {
        let published = listing.messages.iter().filter(|it| it.redrives == 0);
        published.filter_map(|it| Some((it, self.0.get(&it.id)?)))
    }
}

impl Keyed {
    fn new(message: Message, queue: &Listing) -> Self {
        let dedup = queue
            .effective(Setting::DedupKey)
            .and_then(SettingValue::to_key);
        let is_pending = [
            Setting::Ordering,
            Setting::OrderingKey,
            Setting::MissingOrderingKey,
        ]
        .into_iter()
        .any(|it| queue.is_waiting(it));
        let ordering = ordering_parts(|it| queue.effective(it)).filter(|_| !is_pending);
        let definition = &queue.settings.definition;
        let is_of_fila =
            definition.queue_type == QueueType::Fila && !definition.separates_tenants();
        let by_default = message
            .default_key(definition)
            .filter(|_| dedup.is_none() || !is_of_fila);
        Self {
            dedup: dedup.and_then(|it| message.key(&it)).or(by_default),
            group: ordering.and_then(|it| message.key(&it)),
            message,
        }
    }
}
