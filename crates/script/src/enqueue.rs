//! The `on_enqueue` hook's input and result.

use mlua::Buffer;

use crate::{
    error::{CallError, bounded},
    hook::Hook,
    packed::Packed,
};

/// A message to classify.
#[derive(Clone, Copy, Debug)]
pub struct EnqueueCall<'a> {
    /// The message's content, or just its leading headers: big-endian `u16 count`, then `u16
    /// length, name, u16 length, value` each. The last of duplicate headers wins.
    pub content: &'a [u8],
    /// The payload size.
    pub payload_bytes: u64,
    /// The producer's fairness key, if there is one.
    pub fairness_key: Option<&'a [u8]>,
    /// The producer's weight.
    pub weight: u32,
}

/// The hook's result. A field that is `None` or empty changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Classification {
    /// The fairness key; empty for the unkeyed group.
    pub fairness_key: Option<String>,
    /// The weight, at least 1.
    pub weight: Option<u32>,
    /// Attributes with unique names, in arbitrary order.
    pub attributes: Vec<(String, String)>,
}

/// The return values of `lua/on_enqueue.lua`: weight, key length, attribute count, bytes written,
/// overflow buffer.
type Returned = (u32, i64, usize, usize, Option<Buffer>);

/// Calls the hook for one message.
pub(crate) fn call(
    hook: &mut Hook,
    call: &EnqueueCall<'_>,
    packed: &mut Packed,
    read: &mut Vec<u8>,
) -> Result<Classification, CallError> {
    packed.begin(call.content);
    packed.push(call.fairness_key.unwrap_or_default());
    let input = hook.begin(packed)?;
    let result = hook.run.call((
        input.large,
        input.shape,
        packed.values_at(),
        packed.values().len() - packed.values_at(),
        // Lua numbers are exact up to 2^53.
        call.payload_bytes as f64,
        call.weight,
        call.fairness_key.map_or(-1, |key| key.len() as i64),
    ));
    let (weight, key_bytes, attributes, len, larger): Returned = hook.end(result)?;
    let mut classification = Classification {
        fairness_key: None,
        weight: (weight > 0).then_some(weight),
        attributes: Vec::with_capacity(attributes),
    };
    if key_bytes < 0 && attributes == 0 {
        return Ok(classification);
    }
    hook.read(read, len, larger)?;
    let mut rest = read.as_slice();
    if let Ok(len) = usize::try_from(key_bytes) {
        classification.fairness_key = Some(text(take(&mut rest, len)?, "fairness_key", "")?);
    }
    for _ in 0..attributes {
        let name_bytes = take_u16(&mut rest)?;
        let value_bytes = take_u16(&mut rest)?;
        let name = text(take(&mut rest, name_bytes)?, "an attribute's name", "")?;
        let value = text(take(&mut rest, value_bytes)?, "attributes.", &name)?;
        classification.attributes.push((name, value));
    }
    Ok(classification)
}

fn text(bytes: &[u8], field: &str, name: &str) -> Result<String, CallError> {
    match str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_owned()),
        Err(_) => Err(not_text(bytes, field, name)),
    }
}

#[cold]
fn not_text(bytes: &[u8], field: &str, name: &str) -> CallError {
    let shown = bytes.get(..40.min(bytes.len())).unwrap_or_default();
    let shown = shown.escape_ascii();
    CallError::Failed(bounded(&format!(
        "on_enqueue returned {field}{name} = \"{shown}\"; it must be UTF-8"
    )))
}

fn take<'a>(rest: &mut &'a [u8], len: usize) -> Result<&'a [u8], CallError> {
    let (taken, after) = rest.split_at_checked(len).ok_or_else(truncated)?;
    *rest = after;
    Ok(taken)
}

fn take_u16(rest: &mut &[u8]) -> Result<usize, CallError> {
    let bytes = take(rest, 2)?;
    let bytes = bytes.first_chunk().ok_or_else(truncated)?;
    Ok(usize::from(u16::from_le_bytes(*bytes)))
}

#[cold]
fn truncated() -> CallError {
    CallError::Failed("internal error: the result of on_enqueue is truncated".to_owned())
}
