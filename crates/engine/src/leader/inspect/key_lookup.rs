//! Finds a deduplication key by the keys with which its message was published.

use tanda_model::ids::QueueIndex;
use tanda_model::keys::hash::{Properties, key_hash, tenant_hash};
use tanda_model::manage::messages::{KeyOutcome, MessageError, Selector};
use tanda_model::manage::tenant::KeyMatch;
use tanda_model::{Form, KeyKind, KeyPart, Millis};

use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;
use crate::record::dedup_key::{KeyImage, Outcome};

#[derive(derive_more::Constructor)]
pub(crate) struct KeyLookup<'a> {
    store: &'a QueueStore,
    index: QueueIndex,
    now: Millis,
}

impl KeyLookup<'_> {
    /// Returns the key, and the queue to which its message was published. A dead letter's key stays
    /// with its source queue.
    pub(crate) fn find(&self, selector: &Selector) -> Result<(KeyImage, QueueIndex), MessageError> {
        let source = self.store.queues().dedup_owner(self.index);
        let queue = self.store.queue(source);
        let hash = hash_of(selector, queue)?;
        let found = [self.index, source].into_iter().find_map(|index| {
            let (_, key) = self.store.queues().dedup_entry(index, hash);
            queue
                .dedup
                .find_unexpired(key, queue.settings().dedup_window_ms, self.now)?;
            Some((queue.dedup.image_of(key)?, index))
        });
        found.ok_or(MessageError::NotFound)
    }

    /// Whether the queue remembers a tenant's idempotency key.
    pub(crate) fn match_of(&self, tenant: &str, idempotency_key: &str) -> KeyMatch {
        let alone = Selector::IdempotencyKey(idempotency_key.to_owned());
        let both = Selector::Keys {
            fairness_key: tenant.to_owned(),
            idempotency_key: idempotency_key.to_owned(),
        };
        for (selector, found) in [
            (both, KeyMatch::ByBothKeys),
            (alone, KeyMatch::ByIdempotencyKey),
        ] {
            match self.find(&selector) {
                Err(MessageError::KeysNotIndexed) => {}
                Ok((key, _)) if key.belongs_to(tenant) != Some(false) => return found,
                Ok(_) | Err(_) => return KeyMatch::Absent,
            }
        }
        KeyMatch::NotIndexed
    }

    /// `None` unless the key is remembered and its message has left.
    pub(crate) fn outcome(&self, selector: &Selector) -> Option<KeyOutcome> {
        let (key, published_to) = self.find(selector).ok()?;
        Some(KeyOutcome {
            id: key.id,
            at: key.left?,
            reason_code: key.outcome.map(|it| it.reason() as u8),
            from_dead_letter_queue: key.outcome.is_some_and(Outcome::is_from_dead_letter_queue)
                && !self.store.queue(published_to).is_dead_letter(),
        })
    }
}

fn hash_of(selector: &Selector, queue: &Queue) -> Result<u128, MessageError> {
    let dedup_key = queue.settings().dedup_key.as_deref();
    let (fairness_key, idempotency_key) = match selector {
        Selector::Id(_) => return Err(MessageError::NotFound),
        Selector::IdempotencyKey(key) => (None, key),
        Selector::Keys {
            fairness_key,
            idempotency_key,
        } => (Some(fairness_key.as_str()), idempotency_key),
    };
    let by_default = tenant_hash(fairness_key.unwrap_or_default(), idempotency_key.as_bytes());
    if dedup_key.is_none() && queue.definition().separates_tenants() {
        return Ok(by_default);
    }
    let kind = KeyKind::IdempotencyKey;
    let default = [KeyPart {
        kind,
        name: String::new(),
    }];
    let parts = dedup_key.unwrap_or(&default);
    let has = |kind| parts.iter().any(|it| it.kind == kind);
    let is_known = |it: &KeyPart| [kind, KeyKind::FairnessKey].contains(&it.kind);
    if !parts.iter().all(is_known)
        || !has(kind)
        || has(KeyKind::FairnessKey) != fairness_key.is_some()
    {
        return Err(MessageError::KeysNotIndexed);
    }
    let properties = Properties {
        form: Form::Fila,
        content: &[],
        attributes: &[],
        fairness_key: fairness_key.unwrap_or_default().as_bytes(),
        idempotency_key: idempotency_key.as_bytes(),
    };
    Ok(key_hash(parts, properties).unwrap_or(by_default))
}
