//! Messages to send.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

/// The header that has the name of a named job.
pub(crate) const JOB_NAME_HEADER: &str = "tanda-job";

/// A message to send.
///
/// Cheap to clone if it has few headers, so a template can be cloned for each send.
///
/// ```
/// use std::time::Duration;
/// use tanda_client::Message;
///
/// let message = Message::to("orders")
///     .header("content-type", "application/json")
///     .fairness_key("tenant-7")
///     .weight(3)
///     .delay(Duration::from_secs(5))
///     .idempotency_key("order-1001")
///     .payload(r#"{"total": 12}"#);
/// assert_eq!(message.queue(), "orders");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    pub(crate) queue: Arc<str>,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) payload: Bytes,
    pub(crate) fairness_key: Option<Arc<str>>,
    pub(crate) weight: Option<u32>,
    pub(crate) delay_ms: Option<u64>,
    pub(crate) idempotency_key: Option<Arc<str>>,
    priority: Option<u8>,
    ttl_ms: Option<u64>,
}

impl Message {
    /// Creates an empty message for `queue`.
    pub fn to(queue: impl Into<Arc<str>>) -> Self {
        Self {
            queue: queue.into(),
            headers: Vec::new(),
            payload: Bytes::new(),
            fairness_key: None,
            weight: None,
            delay_ms: None,
            idempotency_key: None,
            priority: None,
            ttl_ms: None,
        }
    }

    /// Sets a header, replacing any with the same name. Names and values are limited to 65,535
    /// bytes each.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.set_header(name.into(), value.into());
        self
    }

    /// Sets the fairness key, such as a tenant. Deliveries are shared fairly among keys; messages
    /// without a key form one group.
    #[must_use]
    pub fn fairness_key(mut self, key: impl Into<Arc<str>>) -> Self {
        self.fairness_key = Some(key.into());
        self
    }

    /// Sets the fairness key's share relative to other keys; 1 by default.
    #[must_use]
    pub const fn weight(mut self, weight: u32) -> Self {
        self.weight = Some(weight);
        self
    }

    /// Delays delivery until `delay` after the enqueue, rounded up to milliseconds.
    #[must_use]
    pub fn delay(mut self, delay: Duration) -> Self {
        self.delay_ms = Some(whole_ms(delay));
        self
    }

    /// Sets the key that the queue uses to detect duplicates.
    #[must_use]
    pub fn idempotency_key(mut self, key: impl Into<Arc<str>>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Sets the priority; higher ones are delivered first.
    ///
    /// Fila carries it in a [header](crate::ClientBuilder::priority_header). It needs a queue from
    /// `Management::ensure_queue`, or one whose setting `priority-header` names that header.
    /// **Other queues ignore it.**
    #[must_use]
    pub const fn priority(mut self, priority: u8) -> Self {
        self.priority = Some(priority);
        self
    }

    /// Lets the message expire if it still waits after `ttl`, rounded up to milliseconds.
    ///
    /// Fila carries it in a [header](crate::ClientBuilder::ttl_header). It needs a queue from
    /// `Management::ensure_queue`, or one whose setting `ttl-header` names that header.
    /// **Other queues ignore it.**
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl_ms = Some(whole_ms(ttl));
        self
    }

    /// Sets the payload to `value` as JSON, and adds the header `content-type: application/json`
    /// unless the message has a content type.
    ///
    /// # Errors
    /// Fails if JSON cannot represent the value, such as a map whose keys are tuples.
    #[cfg(feature = "json")]
    pub fn json<T: serde::Serialize + ?Sized>(mut self, value: &T) -> serde_json::Result<Self> {
        let mut names = self.headers.iter().map(|(name, _)| name);
        if !names.any(|it| it.eq_ignore_ascii_case("content-type")) {
            self = self.header("content-type", "application/json");
        }
        Ok(self.payload(serde_json::to_vec(value)?))
    }

    /// Sets the payload.
    #[must_use]
    pub fn payload(mut self, payload: impl Into<Bytes>) -> Self {
        self.payload = payload.into();
        self
    }

    /// The target queue.
    #[must_use]
    pub fn queue(&self) -> &str {
        &self.queue
    }

    pub(crate) fn set_header(&mut self, name: String, value: String) {
        match self.headers.iter_mut().find(|(known, _)| *known == name) {
            Some((_, known)) => *known = value,
            None => self.headers.push((name, value)),
        }
    }
}

/// The headers for the properties that Fila has no fields for.
#[derive(Debug, Clone)]
pub(crate) struct HeaderNames {
    pub(crate) priority: String,
    pub(crate) ttl: String,
}

impl Default for HeaderNames {
    fn default() -> Self {
        Self {
            priority: "tanda-priority".to_owned(),
            ttl: "tanda-ttl-ms".to_owned(),
        }
    }
}

impl HeaderNames {
    pub(crate) fn apply(&self, message: &mut Message) {
        if let Some(priority) = message.priority {
            message.set_header(self.priority.clone(), priority.to_string());
        }
        if let Some(ttl_ms) = message.ttl_ms {
            message.set_header(self.ttl.clone(), ttl_ms.to_string());
        }
    }
}

/// Converts to milliseconds, rounding up so that a wait is never shortened.
pub(crate) fn whole_ms(duration: Duration) -> u64 {
    let ms = duration.as_nanos().div_ceil(1_000_000);
    u64::try_from(ms).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_given_twice_keeps_the_last_value() {
        let message = Message::to("q")
            .header("a", "1")
            .header("b", "2")
            .header("a", "3");
        let headers: Vec<(&str, &str)> = message
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        assert_eq!(headers, [("a", "3"), ("b", "2")]);
    }

    #[test]
    fn durations_round_up() {
        assert_eq!(whole_ms(Duration::from_micros(1)), 1);
        assert_eq!(whole_ms(Duration::from_millis(7)), 7);
        assert_eq!(whole_ms(Duration::ZERO), 0);
        assert_eq!(whole_ms(Duration::MAX), u64::MAX);
    }
}
