//! Undoes an event that cannot reach its client, so that the data in it is not lost.

use tanda_model::{ConnId, ConnRequest, DeliveryBatch, Event, KvInput, ReplyTo, Request};

use crate::event::batch_of;

/// The request that returns an event's list item, lock or leased messages, if it has any.
pub(crate) fn undo_request(conn: ConnId, event: &Event) -> Option<Request> {
    if let Event::Kv {
        token,
        vhost,
        result: Ok(reply),
    } = event
    {
        let input = || KvInput::Undelivered(*vhost, Box::new(reply.clone()));
        let token = *token;
        return (reply.is_taken()).then(|| Request::Kv(ReplyTo { conn, token }, input()));
    }
    let batch = batch_of(event).filter(|batch| batch.items.iter().any(|it| it.is_leased))?;
    let batch = Box::new(DeliveryBatch {
        chunks: Vec::new(),
        ..batch.clone()
    });
    Some(Request::Conn(conn, ConnRequest::GotUndelivered(batch)))
}

pub(crate) const fn is_undo(request: &Request) -> bool {
    matches!(
        request,
        Request::Kv(_, KvInput::Undelivered(..)) | Request::Conn(_, ConnRequest::GotUndelivered(_))
    )
}
