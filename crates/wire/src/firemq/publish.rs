//! `publish`, `confirm` and `return`: published messages and their outcomes.

use super::ReplyCode;
use super::header_struct::header_struct;
use super::props::Props;
use super::value::RawMap;

header_struct! {
    /// A message to an exchange; the payload is its body.
    #[derive(Debug, Copy, Eq)]
    pub struct Publish<'a>: Publish {
        /// The sequence number, starting at 1; 0 requests no confirm.
        seq: u64,
        /// The exchange; empty routes to the queue named by `key`.
        exchange: &'a str,
        /// The routing key.
        key: &'a str,
        /// Whether to return it when no queue receives it.
        mandatory: bool,
        /// Whether to write it to disk.
        persistent: bool,
        /// The message properties.
        props: Props<'a>,
        /// The application's headers; values of any type.
        headers: RawMap<'a>,
    }

    /// The outcome of publishes: [`Confirm::upto`] or [`Confirm::rejected`].
    #[derive(Debug, Copy, Eq)]
    pub struct Confirm<'a>: Confirm {
        /// Confirms all outstanding publishes up to this one; 0 in a rejection.
        upto: u64,
        /// The rejected publish.
        seq: u64,
        /// Whether this is a rejection.
        nack: bool,
        /// The reply code of a rejection.
        code: ReplyCode,
        /// A human-readable reason for a rejection.
        msg: &'a str,
    }

    /// A mandatory message that no queue received (`return`); the payload is its body.
    #[derive(Debug, Copy, Eq)]
    pub struct Returned<'a>: Return {
        /// The publish.
        seq: u64,
        /// The reply code: 312.
        code: ReplyCode,
        /// A human-readable reason.
        msg: &'a str,
        /// The exchange it was published to.
        exchange: &'a str,
        /// The routing key.
        key: &'a str,
        /// The message properties.
        props: Props<'a>,
        /// The application's headers.
        headers: RawMap<'a>,
    }
}

impl<'a> Confirm<'a> {
    /// Confirms all outstanding publishes up to `seq`.
    #[must_use]
    pub const fn upto(seq: u64) -> Self {
        Self {
            upto: seq,
            seq: 0,
            nack: false,
            code: ReplyCode::ABSENT,
            msg: "",
        }
    }

    /// Rejects one publish.
    #[must_use]
    pub const fn rejected(seq: u64, code: ReplyCode, msg: &'a str) -> Self {
        Self {
            upto: 0,
            seq,
            nack: true,
            code,
            msg,
        }
    }
}
