//! 128-bit hashes of message keys (ordering, deduplication and throttle keys).

use sha2::{Digest, Sha256};

use crate::content::fila::Pairs;
use crate::{Content, Form, KeyKind, KeyPart};

/// The message properties that a key can use.
#[derive(Clone, Copy, Debug)]
pub struct Properties<'a> {
    /// The encoding of `content`.
    pub form: Form,
    /// The message's content.
    pub content: &'a [u8],
    /// Script attributes in the header layout; empty = none.
    pub attributes: &'a [u8],
    /// Empty = unkeyed.
    pub fairness_key: &'a [u8],
    /// Empty = none.
    pub idempotency_key: &'a [u8],
}

/// Hashes the values of `parts`; `None` if the message lacks one.
///
/// The hash is 128 bits of SHA-256 over each part's kind, length and value, so the input is
/// unambiguous.
pub fn key_hash(parts: &[KeyPart], properties: Properties<'_>) -> Option<u128> {
    let mut hasher = Sha256::new();
    let content = Content::new(properties.form, properties.content);
    for part in parts {
        if let Some(value) = part
            .header_name()
            .and_then(|it| content.header(it.as_bytes()))
        {
            add(&mut hasher, 0, &value);
            continue;
        }
        match part.kind {
            KeyKind::Header => return None,
            KeyKind::FairnessKey => add(&mut hasher, 1, present(properties.fairness_key)?),
            KeyKind::Attribute => {
                let attributes = Pairs::new(properties.attributes);
                add(&mut hasher, 2, attributes.named(part.name.as_bytes())?);
            }
            KeyKind::IdempotencyKey => add(&mut hasher, 3, present(properties.idempotency_key)?),
            KeyKind::Payload => add(&mut hasher, 4, content.payload().ok()?),
            KeyKind::AllHeaders => add_headers(&mut hasher, content),
        }
    }
    Some(truncate(hasher))
}

/// The hash of a producer's idempotency key, in a queue whose tenants share such keys.
#[must_use]
pub fn idempotency_hash(key: &[u8]) -> u128 {
    let mut hasher = Sha256::new();
    add(&mut hasher, 3, key);
    truncate(hasher)
}

/// The hash of an idempotency key that belongs to a tenant; empty = no tenant.
#[must_use]
pub fn tenant_hash(tenant: &str, key: &[u8]) -> u128 {
    let mut hasher = Sha256::new();
    if !tenant.is_empty() && !names_tenant(key) {
        add(&mut hasher, 1, tenant.as_bytes());
    }
    add(&mut hasher, 3, key);
    truncate(hasher)
}

/// Whether an idempotency key is a named job's, such as `6:resize:4:acme:KEY`. Its handle finds
/// such a job by that key alone, even if a script has given it another tenant.
#[must_use]
pub fn names_tenant(key: &[u8]) -> bool {
    fn skip_part(text: &[u8]) -> Option<&[u8]> {
        let (len, rest) = text.split_at(text.iter().position(|it| !it.is_ascii_digit())?);
        let len = str::from_utf8(len).ok()?.parse().ok()?;
        rest.strip_prefix(b":")?.get(len..)?.strip_prefix(b":")
    }
    skip_part(key).and_then(skip_part).is_some()
}

/// The single group of a queue that is ordered as a whole.
pub const WHOLE_QUEUE: u128 = 0;

fn present(value: &[u8]) -> Option<&[u8]> {
    (!value.is_empty()).then_some(value)
}

fn add(hasher: &mut Sha256, kind: u8, value: &[u8]) {
    hasher.update([kind]);
    hasher.update((value.len() as u64).to_be_bytes());
    hasher.update(value);
}

/// Hashes headers independently of their order.
fn add_headers(hasher: &mut Sha256, content: Content<'_>) {
    let mut pairs: Vec<_> = content.headers().collect();
    pairs.sort_unstable();
    hasher.update([5]);
    hasher.update((pairs.len() as u64).to_be_bytes());
    for (name, value) in pairs {
        add(hasher, 0, &name);
        add(hasher, 0, &value);
    }
}

fn truncate(hasher: Sha256) -> u128 {
    let digest = hasher.finalize();
    digest
        .first_chunk::<16>()
        .map_or(0, |bytes| u128::from_be_bytes(*bytes))
}
