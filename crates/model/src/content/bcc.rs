//! The `BCC` routing keys of a message. Its dead letter needs them, but no consumer may see them,
//! so each is an attribute.

use std::collections::BTreeSet;

use tanda_wire::amqp::Properties;

use super::{Content, put_attributes};
use crate::dead_letter::x_death::amqp::cc_keys;
use crate::{PublishBatch, PublishItem};

/// The name of these attributes.
pub const NAME: &[u8] = &[0xf3];

/// The encoded attributes of a published message; empty if it has no `BCC` keys.
#[inline]
pub fn attributes_of(batch: &PublishBatch, item: &PublishItem) -> Vec<u8> {
    match item.extra_keys.len {
        0 => Vec::new(),
        _ => encode(batch, item),
    }
}

/// The attributes of a stored message that hold its keys.
pub fn pairs(content: Content<'_>) -> Vec<(&[u8], &[u8])> {
    content.attributes().filter(|it| it.0 == NAME).collect()
}

#[cold]
fn encode(batch: &PublishBatch, item: &PublishItem) -> Vec<u8> {
    let content = Content::new(item.form, item.content.of(&batch.data));
    let properties = Properties::decode(content.properties()).unwrap_or(Properties::EMPTY);
    let visible = cc_keys(properties.headers().unwrap_or_default());
    let visible = BTreeSet::from_iter(visible.iter().map(String::as_bytes));
    let keys = batch.extra_keys_of(item).iter();
    let hidden = keys
        .map(|it| it.of(&batch.data))
        .filter(|it| !visible.contains(it) && u16::try_from(it.len()).is_ok());
    let mut out = Vec::new();
    put_attributes(&mut out, hidden.map(|key| (NAME, key)));
    out
}
