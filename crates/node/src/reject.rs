//! Rejects requests after the log has failed.

use tanda_model::{ConnId, Event, ReplyTo, Request};

/// Returns the failure response for a request that expects a response.
pub(crate) fn storage_failed(request: &Request) -> Option<(ConnId, Event)> {
    let ReplyTo { conn, token } = request.reply_to()?;
    Some((conn, Event::StorageFailed { token }))
}
