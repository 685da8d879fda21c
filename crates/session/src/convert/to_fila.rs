//! Converts messages for Fila: properties and headers become strings.

use std::borrow::Cow;

use tanda_model::{Content, DeliveryBatch, DeliveryItem, Form};

use super::AddedHeaders;

/// Whether a Fila consumer receives the item's content as it is.
#[inline]
pub(crate) fn keeps_content(batch: &DeliveryBatch, item: &DeliveryItem) -> bool {
    item.form == Form::Fila && AddedHeaders::of(batch, item).is_none()
}

/// An item's content in Fila's layout.
#[inline]
pub(crate) fn to_fila<'a>(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Cow<'a, [u8]> {
    let (mut converted, rest) = fila_parts(batch, item);
    if converted.is_empty() {
        return Cow::Borrowed(rest);
    }
    converted.extend_from_slice(rest);
    Cow::Owned(converted)
}

/// [`to_fila`] as the bytes that conversion produces, followed by those that it leaves unchanged.
#[inline]
pub(crate) fn fila_parts<'a>(batch: &'a DeliveryBatch, item: &DeliveryItem) -> (Vec<u8>, &'a [u8]) {
    AddedHeaders::of(batch, item)
        .and_then(|it| it.fila_parts())
        .unwrap_or_else(|| Content::new(item.form, batch.content(item)).fila_parts())
}
