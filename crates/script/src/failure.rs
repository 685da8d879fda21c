//! The `on_failure` hook's input and result.

use crate::{error::CallError, hook::Hook, packed::Packed};

/// A failed delivery to decide on.
#[derive(Clone, Copy, Debug)]
pub struct FailureCall<'a> {
    /// As in [`crate::EnqueueCall::content`].
    pub content: &'a [u8],
    /// The message id, which the script sees as a hyphenated UUID.
    pub id: u128,
    /// Deliveries so far, at least 1.
    pub attempts: u32,
    /// Number of redrives from the dead-letter queue.
    pub redrives: u32,
    /// Why the delivery failed.
    pub reason: Reason<'a>,
}

/// Why a delivery failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason<'a> {
    /// The consumer nacked with this error text.
    Nack(&'a str),
    /// The lease expired.
    LeaseExpired,
}

/// The hook's decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Redeliver the message.
    Retry {
        /// The retry delay; `None` uses the queue's backoff.
        delay_ms: Option<u64>,
    },
    /// Move the message to the dead-letter queue.
    DeadLetter,
}

/// Calls the hook for one failed delivery; `None` leaves the decision to the retry policy.
pub(crate) fn call(
    hook: &mut Hook,
    call: &FailureCall<'_>,
    packed: &mut Packed,
) -> Result<Option<Decision>, CallError> {
    let id = uuid(call.id);
    packed.begin(call.content);
    packed.push(id.as_bytes());
    let nacked = match call.reason {
        Reason::Nack(error) => {
            packed.push(error.as_bytes());
            true
        }
        Reason::LeaseExpired => false,
    };
    let input = hook.begin(packed)?;
    let result = hook.run.call((
        input.large,
        input.shape,
        packed.values_at(),
        packed.values().len() - packed.values_at(),
        id.len(),
        call.attempts,
        call.redrives,
        nacked,
    ));
    let (action, delay_ms): (u8, i64) = hook.end(result)?;
    let delay_ms = u64::try_from(delay_ms).ok();
    Ok(match action {
        1 => Some(Decision::Retry { delay_ms }),
        2 => Some(Decision::DeadLetter),
        _ => None,
    })
}

/// Formats an id as a hyphenated UUID.
fn uuid(id: u128) -> String {
    uuid::Uuid::from_u128(id).to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_id_has_the_form_of_a_uuid() {
        let id = 0x0193_7e2a_b1c2_7def_8123_4567_89ab_cdef;
        assert_eq!(super::uuid(id), "01937e2a-b1c2-7def-8123-456789abcdef");
    }
}
