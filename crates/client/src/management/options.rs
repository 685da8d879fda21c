//! The options of requests about one message, and of a purge.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// What the broker returns of a message.
#[derive(Debug, Clone, Copy, Default)]
#[must_use]
pub struct ShowOptions {
    payload_bytes: Option<usize>,
    base64: bool,
    outcome: bool,
}

impl ShowOptions {
    /// Returns at most this many bytes of the payload, instead of 4,096.
    pub const fn payload_bytes(mut self, bytes: usize) -> Self {
        self.payload_bytes = Some(bytes);
        self
    }

    /// Returns the payload in base64 even if it is text.
    pub const fn base64(mut self) -> Self {
        self.base64 = true;
        self
    }

    /// For `show_with` and an idempotency key: returns how the job ended, instead of
    /// `message_not_found`.
    pub const fn outcome(mut self) -> Self {
        self.outcome = true;
        self
    }

    pub(super) fn query(self) -> String {
        let bytes = self.payload_bytes.map(|it| format!("&payload_bytes={it}"));
        bytes.unwrap_or_default()
            + flag(self.base64, "&encoding=base64")
            + flag(self.outcome, "&outcome=true")
    }
}

/// The options of [`Management::cancel_with`](super::Management::cancel_with).
#[derive(Debug, Clone, Copy, Default)]
#[must_use]
pub struct CancelOptions {
    pub(crate) force: bool,
    pub(crate) forget_key: bool,
}

impl CancelOptions {
    /// Also removes a leased message. Its worker cancels the handler at the next renewal.
    pub const fn force(mut self) -> Self {
        self.force = true;
        self
    }

    /// Frees the deduplication key, so that the job can be sent again.
    pub const fn forget_key(mut self) -> Self {
        self.forget_key = true;
        self
    }

    pub(super) fn query(self) -> String {
        flag(self.force, "&force=true").to_owned() + flag(self.forget_key, "&forget_key=true")
    }
}

/// The options of [`Management::purge`](super::Management::purge).
#[derive(Debug, Clone, Copy, Default)]
#[must_use]
pub struct PurgeOptions<'a> {
    forget_key: bool,
    before: Option<&'a str>,
}

impl<'a> PurgeOptions<'a> {
    /// Leaves the messages that arrived after this [`tail`](super::RemovalStatus::tail).
    pub const fn before(mut self, tail: &'a str) -> Self {
        self.before = Some(tail);
        self
    }

    /// Frees the deduplication keys, so that the jobs can be sent again.
    pub const fn forget_key(mut self) -> Self {
        self.forget_key = true;
        self
    }

    pub(super) fn query(self) -> String {
        let before = self
            .before
            .map(|it| format!("before={}", utf8_percent_encode(it, NON_ALPHANUMERIC)));
        let forget_key = self.forget_key.then(|| "forget_key=true".to_owned());
        let pairs = Vec::from_iter(before.into_iter().chain(forget_key));
        flag(!pairs.is_empty(), "?").to_owned() + &pairs.join("&")
    }
}

const fn flag(is_on: bool, parameter: &str) -> &str {
    if is_on { parameter } else { "" }
}
