//! Converts messages for Fila: properties and headers become strings.

use std::borrow::Cow;

use tanda_model::{Content, DeliveryBatch, DeliveryItem, Form};

/// An item's content in Fila's layout. Fila messages are borrowed unchanged.
#[inline]
pub(crate) fn to_fila<'a>(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Cow<'a, [u8]> {
    let bytes = batch.content(item);
    match item.form {
        Form::Fila => Cow::Borrowed(bytes),
        Form::Amqp | Form::Fire => Content::new(item.form, bytes).in_fila_layout(),
    }
}
