//! The limits of one fairness key.

/// The changes of [`Management::limit_key`](super::Management::limit_key). By default, both values
/// stay as they are.
#[derive(Debug, Clone, Copy, Default)]
#[must_use]
pub struct KeyLimits {
    pub(super) limit: Option<Option<u32>>,
    pub(super) weight: Option<Option<u32>>,
}

impl KeyLimits {
    /// Sets the key's own limit of messages in flight; `None` removes it.
    pub const fn limit(mut self, messages: Option<u32>) -> Self {
        self.limit = Some(messages);
        self
    }

    /// Sets a weight that replaces that of the key's messages; `None` removes it.
    pub const fn weight(mut self, weight: Option<u32>) -> Self {
        self.weight = Some(weight);
        self
    }
}
