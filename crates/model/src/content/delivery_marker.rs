//! Tells a consumer's republished delivery from a publisher's repeat
//! ([ADR 29](../../../../docs/development/adr/0029-keys.md)).
//!
//! A delivery from a queue with a `dedup-key` has the header [`HEADER`], with a digest of each
//! property that a key can use. Any queue can then check whether the values of its own key are
//! still those of the delivery. A collision of digests only lets a duplicate through.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use crate::content::fila::Pairs;
use crate::keys::hash::Properties;
use crate::{Content, KeyKind, KeyPart};

/// The name of the header.
pub const HEADER: &str = "x-dedup-delivered";

const DIGEST_CHARS: usize = 8;

/// The headers that name a queue which dead-lettered the message.
const SOURCES: [&str; 3] = [
    "x-dead-letter-source",
    "x-first-death-queue",
    "x-last-death-queue",
];

/// The prefixes of the headers that a delivery adds or changes.
const OF_BROKER: [&str; 8] = [
    HEADER,
    "x-idempotency-delivered",
    "x-delay",
    "x-delivery-count",
    "x-death",
    "x-dead-letter-",
    "x-first-death-",
    "x-last-death-",
];

/// The value of [`HEADER`] for a stored message.
pub fn of(content: Content<'_>, fairness_key: &str) -> String {
    let mut marker = digest(KeyKind::Payload, b"", content.payload().unwrap_or_default());
    marker += &digest(KeyKind::FairnessKey, b"", fairness_key.as_bytes());
    let headers = content
        .headers()
        .filter(|(name, _)| **name != *HEADER.as_bytes());
    marker.extend(headers.map(|(name, value)| digest(KeyKind::Header, &name, &value)));
    marker.extend(
        content
            .attributes()
            .filter(|(name, _)| *name != super::bcc::NAME)
            .map(|(name, value)| digest(KeyKind::Attribute, name, value)),
    );
    marker
}

/// Whether a message for `queue` is a delivery that a consumer publishes with an unchanged `key`.
pub fn is_republished(queue: &str, key: &[KeyPart], message: Properties<'_>) -> bool {
    let content = Content::new(message.form, message.content);
    let (converted, unchanged) = content.fila_parts();
    let headers = Pairs::new(if converted.is_empty() {
        unchanged
    } else {
        &converted
    });
    let marker = headers.clone().named(HEADER.as_bytes()).unwrap_or_default();
    let digests: BTreeSet<_> = marker.chunks(DIGEST_CHARS).collect();
    let had =
        |kind, name: &[u8], value: &[u8]| digests.contains(digest(kind, name, value).as_bytes());
    // A dead-letter queue without a `dedup-key` neither adds nor renews a marker.
    let is_unmarked_dead_letter = headers.clone().any(|(name, value)| {
        value == queue.as_bytes()
            && SOURCES.iter().any(|it| it.as_bytes() == name)
            && !had(KeyKind::Header, name, value)
    });
    if is_unmarked_dead_letter || marker.is_empty() {
        return is_unmarked_dead_letter;
    }
    key.iter().all(|part| {
        let (kind, name) = (part.kind, part.name.as_bytes());
        if let Some(value) = part.header_name().and_then(|_| content.header(name)) {
            return had(KeyKind::Header, name, &value);
        }
        match kind {
            // Sessions recognise a copied `x-idempotency-key`, and no other one is delivered.
            KeyKind::Header | KeyKind::IdempotencyKey => false,
            KeyKind::FairnessKey => had(kind, b"", message.fairness_key),
            KeyKind::Payload => content.payload().is_ok_and(|it| had(kind, b"", it)),
            KeyKind::Attribute => Pairs::new(message.attributes)
                .named(name)
                .is_some_and(|it| had(kind, name, it)),
            KeyKind::AllHeaders => headers.clone().all(|(name, value)| {
                OF_BROKER.iter().any(|it| name.starts_with(it.as_bytes()))
                    || had(KeyKind::Header, name, value)
            }),
        }
    })
}

fn digest(kind: KeyKind, name: &[u8], value: &[u8]) -> String {
    let hash = Sha256::new()
        .chain_update([kind as u8])
        .chain_update((name.len() as u64).to_be_bytes())
        .chain_update(name)
        .chain_update(value)
        .finalize();
    format!("{:.DIGEST_CHARS$}", HEXLOWER.encode(&hash))
}
