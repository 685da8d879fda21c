//! Finds the queue that a request names, and says whether this engine serves it.

use crate::{TopologyCode, TopologyError};

/// The error for a queue that is exclusive to another connection. `queue` is already formatted.
pub(crate) fn locked_error(queue: &str) -> TopologyError {
    let text = format!(
        "cannot obtain exclusive access to locked {queue}. It could be originally declared on \
         another connection or the exclusive property value does not match that of the \
         original declaration."
    );
    TopologyError::new(TopologyCode::ResourceLocked, text)
}
