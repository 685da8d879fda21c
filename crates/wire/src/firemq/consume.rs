//! `subscribe` to `get_ok`: messages to the client and their settlement.

use super::ReplyCode;
use super::header_struct::header_struct;
use super::props::Props;
use super::value::{RawMap, Value};

header_struct! {
    /// Starts a subscription; answered by `ok`.
    #[derive(Debug, Copy)]
    pub struct Subscribe<'a>: Subscribe {
        /// The request id.
        rid: u64,
        /// The client's id of the subscription, unique on the connection.
        sub: u64,
        /// The queue.
        queue: &'a str,
        /// The initial credit, in messages.
        credit: u64,
        /// Whether a message counts as acknowledged once sent.
        no_ack: bool,
        /// Whether to be the queue's only consumer.
        exclusive: bool,
        /// The consumer tag; empty means `fire-<sub>`.
        tag: &'a str,
        /// Optional arguments.
        args: RawMap<'a>,
        /// The start offset, reserved for streams in a later version. Version 1 rejects it.
        offset: Option<Value<'a>>,
    }

    /// Ends a subscription; answered by `ok`.
    #[derive(Debug, Copy, Eq)]
    pub struct Unsubscribe: Unsubscribe {
        /// The request id.
        rid: u64,
        /// The subscription.
        sub: u64,
    }

    /// Grants credit to a subscription; has no reply.
    #[derive(Debug, Copy, Eq)]
    pub struct Credit: Credit {
        /// The subscription.
        sub: u64,
        /// The additional credit, in messages.
        credit: u64,
    }

    /// A message for a subscription; the payload is its body.
    #[derive(Debug, Copy, Eq)]
    pub struct Deliver<'a>: Deliver {
        /// The subscription.
        sub: u64,
        /// The delivery tag: from 1, unique and increasing on the connection.
        tag: u64,
        /// Whether it was delivered before and not acknowledged.
        redelivered: bool,
        /// The exchange it was published to.
        exchange: &'a str,
        /// The routing key it was published with.
        key: &'a str,
        /// The message properties.
        props: Props<'a>,
        /// The application's headers.
        headers: RawMap<'a>,
    }

    /// The server ended a subscription.
    #[derive(Debug, Copy, Eq)]
    pub struct Cancelled<'a>: Cancelled {
        /// The subscription.
        sub: u64,
        /// The reply code.
        code: ReplyCode,
        /// A human-readable reason.
        msg: &'a str,
    }

    /// Acknowledges deliveries; has no reply.
    #[derive(Debug, Copy, Eq)]
    pub struct Ack: Ack {
        /// The delivery.
        tag: u64,
        /// Whether to include all earlier unsettled deliveries.
        multiple: bool,
    }

    /// Negatively acknowledges deliveries; has no reply.
    #[derive(Debug, Copy, Eq)]
    pub struct Nack: Nack {
        /// The delivery.
        tag: u64,
        /// Whether to include all earlier unsettled deliveries.
        multiple: bool,
        /// Whether to requeue the messages instead of dead-lettering them.
        requeue: bool,
    }

    /// Fetches one message; answered by `get_ok`, or `ok` with `empty`.
    #[derive(Debug, Copy, Eq)]
    pub struct Get<'a>: Get {
        /// The request id.
        rid: u64,
        /// The queue.
        queue: &'a str,
        /// Whether the message counts as acknowledged once sent.
        no_ack: bool,
    }

    /// The reply to `get`; the payload is the message body.
    #[derive(Debug, Copy, Eq)]
    pub struct GetOk<'a>: GetOk {
        /// The request id.
        rid: u64,
        /// The delivery tag.
        tag: u64,
        /// Whether it was delivered before and not acknowledged.
        redelivered: bool,
        /// The exchange it was published to.
        exchange: &'a str,
        /// The routing key it was published with.
        key: &'a str,
        /// Messages still ready in the queue.
        remaining: u64,
        /// The message properties.
        props: Props<'a>,
        /// The application's headers.
        headers: RawMap<'a>,
    }
}
