//! Preserves a producer's fairness key and weight when a script overrides them.
//!
//! A redrive reruns the script, which must see the producer's values rather than its own earlier
//! result. They are stored as attributes with non-UTF-8 names, which no script can set and no key
//! can reference.

use crate::content::{Pairs, bcc, put_attributes};
use crate::dead_letter::cause::StoredCause;
use crate::dead_letter::x_death::authorship::OWN_DEATHS;
use crate::{Classification, Content, EnqueueCall};

const KEY: &[u8] = &[0xff];
const WEIGHT: &[u8] = &[0xfe];
/// The attribute with the priority of a dead letter whose properties have none.
pub const PRIORITY: &[u8] = &[0xf0];
/// The attribute with the queue and the job batch in which a dead letter has failed.
pub const FAILED_IN: &[u8] = &[0xf2];

/// A producer's fairness key and weight.
pub type Claims<'a> = (&'a str, u32);

impl EnqueueCall {
    /// The producer's fairness key (empty = none) and weight (at least 1), as the script must see
    /// them.
    #[must_use]
    pub fn claims(&self) -> (&str, u32) {
        let content = Content::new(self.form, self.content.bytes());
        claims_of(content, (&self.fairness_key, self.weight))
    }
}

/// The producer's claims, given the message's current key and weight.
pub(crate) fn claims_of<'a>(content: Content<'a>, now: Claims<'a>) -> Claims<'a> {
    let (mut key, mut weight) = now;
    for (name, value) in content.attributes() {
        match name {
            KEY => key = core::str::from_utf8(value).unwrap_or_default(),
            WEIGHT => weight = value.try_into().map_or(1, u32::from_be_bytes),
            _ => {}
        }
    }
    (key, weight)
}

/// The producer's fairness key that a content records; empty = none.
pub fn claimed_key(content: Content<'_>) -> &str {
    claims_of(content, ("", 1)).0
}

/// The weight that a content records, or else 1.
pub fn claimed_weight(content: Content<'_>) -> u32 {
    claims_of(content, ("", 1)).1
}

/// The priority with which a dead letter came to its queue, if its properties have none.
pub fn carried_priority(content: Content<'_>) -> Option<u8> {
    content.attribute(PRIORITY)?.first().copied()
}

/// A copy of `content` that records this key and weight.
pub fn with_claims(content: Content<'_>, (key, weight): Claims<'_>) -> Vec<u8> {
    let weight = weight.to_be_bytes();
    let others = content
        .attributes()
        .filter(|(name, _)| ![KEY, WEIGHT].contains(name));
    let mut pairs: Vec<(&[u8], &[u8])> = others.collect();
    pairs.extend([(KEY, key.as_bytes()), (WEIGHT, &weight[..])]);
    let mut out = content.without_attributes().to_vec();
    put_attributes(&mut out, pairs.into_iter());
    out
}

/// Encodes the script's attributes, the claims it overrides, the marker and cause with which the
/// `stored` message came through a dead-letter exchange, and the `BCC` keys among its `earlier`
/// attributes. Empty if there are none.
pub fn attributes_of(
    it: &Classification,
    (key, weight): Claims<'_>,
    stored: Option<Content<'_>>,
    earlier: &[u8],
) -> Vec<u8> {
    let key = key
        .get(..key.floor_char_boundary(u16::MAX.into()))
        .unwrap_or_default();
    let weight_bytes = weight.max(1).to_be_bytes();
    let other_key = it.fairness_key.as_ref().filter(|new| *new != key);
    let other_weight = it.weight.filter(|new| (*new).max(1) != weight.max(1));
    let kept = |name: &'static [u8]| Some((name, stored?.attribute(name)?));
    let own = [
        kept(b""),
        kept(PRIORITY),
        kept(FAILED_IN),
        kept(OWN_DEATHS),
        other_key.map(|_| (KEY, key.as_bytes())),
        other_weight.map(|_| (WEIGHT, &weight_bytes[..])),
    ];
    let keys = Pairs::new(earlier).filter(|it| it.0 == bcc::NAME);
    let named = it.attributes.iter().filter(|(name, _)| !name.is_empty());
    let named = named.map(|(name, value)| (name.as_bytes(), value.as_bytes()));
    let cause = stored.and_then(StoredCause::of).filter(|it| it.is_routed());
    let cause = cause
        .map(|it| StoredCause::routed(it.value))
        .into_iter()
        .flatten();
    let mut out = Vec::new();
    put_attributes(
        &mut out,
        (own.into_iter().flatten().chain(keys).chain(named)).chain(cause),
    );
    out
}

/// The fairness key, weight and attributes of a stored message after classification.
pub fn reclassified(
    it: Classification,
    content: Content<'_>,
    now: Claims<'_>,
) -> (String, u32, Vec<u8>) {
    let (key, weight) = claims_of(content, now);
    let earlier = content.bytes.get(content.without_attributes().len()..);
    let attributes = attributes_of(
        &it,
        (key, weight),
        Some(content),
        earlier.unwrap_or_default(),
    );
    let key = it.fairness_key.unwrap_or_else(|| key.to_owned());
    (key, it.weight.unwrap_or(weight), attributes)
}
