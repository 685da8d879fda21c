//! What a producer said of a message, kept where a script said something else.
//!
//! A redrive runs the script again, which must see the producer's claims and not its own earlier
//! answer (`fila-semantics`, Lua hooks). They follow the payload like attributes, under names that
//! are no UTF-8, so no script can give them and no key can ask for them.

use crate::record::put_short;
use crate::{Classification, Content, EnqueueCall};

const KEY: &[u8] = &[0xff];
const WEIGHT: &[u8] = &[0xfe];

/// A producer's fairness key and weight.
pub(super) type Claims<'a> = (&'a str, u32);

impl EnqueueCall {
    /// The fairness key (empty = none) and weight (at least 1) that the producer claimed: what the
    /// script is to see.
    #[must_use]
    pub fn claims(&self) -> (&str, u32) {
        let content = Content::new(self.form, self.content.bytes());
        claims_of(content, (&self.fairness_key, self.weight))
    }
}

/// The claims of a message that has this fairness key and weight now.
pub(super) fn claims_of<'a>(content: Content<'a>, now: Claims<'a>) -> Claims<'a> {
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

/// What follows the payload of a classified message; empty when nothing does: the script's
/// attributes, the claims that it overrules, and `history`, the mark of a dead letter.
pub(super) fn attributes_of(
    it: &Classification,
    (key, weight): Claims<'_>,
    history: Option<&[u8]>,
) -> Vec<u8> {
    let key = key
        .get(..key.floor_char_boundary(u16::MAX.into()))
        .unwrap_or_default();
    let weight_bytes = weight.max(1).to_be_bytes();
    let other_key = it.fairness_key.as_ref().filter(|new| *new != key);
    let other_weight = it.weight.filter(|new| (*new).max(1) != weight.max(1));
    let own = [
        history.map(|mark| (&b""[..], mark)),
        other_key.map(|_| (KEY, key.as_bytes())),
        other_weight.map(|_| (WEIGHT, &weight_bytes[..])),
    ];
    let named = it.attributes.iter().filter(|(name, _)| !name.is_empty());
    let named = named.map(|(name, value)| (name.as_bytes(), value.as_bytes()));
    let pairs = own.into_iter().flatten().chain(named);
    // Each of the script's takes at least four bytes of fewer than 65,536.
    let Ok(count @ 1..) = u16::try_from(pairs.clone().count()) else {
        return Vec::new();
    };
    let mut out = Vec::with_capacity(64);
    out.extend_from_slice(&count.to_be_bytes());
    for (name, value) in pairs {
        put_short(&mut out, name);
        put_short(&mut out, value);
    }
    out
}

/// Fairness key, weight and attributes of a stored message that is classified, maybe again.
pub(super) fn reclassified(
    it: Classification,
    content: Content<'_>,
    now: Claims<'_>,
) -> (String, u32, Vec<u8>) {
    let (key, weight) = claims_of(content, now);
    let attributes = attributes_of(&it, (key, weight), content.attribute(b""));
    let key = it.fairness_key.unwrap_or_else(|| key.to_owned());
    (key, it.weight.unwrap_or(weight), attributes)
}
