//! The results of settlements that a forwarder has sent again.

use tanda_forward::is_ambiguous;
use tanda_model::{MessageId, Millis, SettleError, SettleItem, SettleQueue, Settlement, Span};

#[test]
fn a_resent_ack_that_finds_no_lease_or_no_queue_is_ambiguous() {
    let ack = SettleItem {
        queue: SettleQueue::Name(Span::default()),
        id: MessageId(1),
        settlement: Settlement::Ack,
    };
    for (result, expected) in [
        (Ok(Millis(0)), false),
        (Err(SettleError::Forbidden), false),
        (Err(SettleError::MessageNotFound), true),
        (Err(SettleError::Elsewhere), true),
    ] {
        assert_eq!(is_ambiguous(&[ack], &[result]), expected);
    }
}
