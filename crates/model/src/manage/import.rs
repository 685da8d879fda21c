//! Stores messages that come from another broker (ADR 23). These requests need
//! [`crate::Feature::MessageRequests`].

use serde::{Deserialize, Serialize};

use crate::{PublishBatch, PublishError, Reasons, VhostId};

family! { Import:
    /// Appends messages to one queue, up to the first that it refuses. Evicts no message, and drops
    /// none as a duplicate. The reply waits until they are durable.
    ImportMessages {
        /// The queue's name, in the virtual host of the batch.
        name: String,
        /// The messages. Their targets are ignored.
        batch: PublishBatch,
    } -> ImportOutcome;
    /// Tells whether the queue has room for a message of this size.
    CheckImport {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The length of the body.
        body_bytes: u64,
        /// The length of the whole content.
        content_bytes: u64,
    } -> ImportOutcome;
}

/// What an import did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportOutcome {
    /// How many messages, from the first, were stored.
    pub stored: u64,
    /// Why the next one was not.
    pub refusal: Option<PublishError>,
    /// The text of a limit.
    pub reasons: Reasons,
    /// How many more messages `max-length` allows.
    pub room: Option<u64>,
}
