//! Routes events from the shard thread to the connections' mailboxes.

use std::sync::Arc;

use ahash::RandomState;
use hashbrown::HashMap;
use tanda_model::{
    ConnId, ConnRequest, Event, KvInput, KvReply, Millis, QueueEvent, ReplyTo, Request,
};

use super::mailbox::Mailbox;

/// Gathers the events of one batch by connection, so that each connection's mailbox is locked, and
/// its task woken, once per batch.
#[derive(Debug)]
pub(super) struct Outboxes {
    by_conn: HashMap<ConnId, PendingEvents, RandomState>,
    /// Connections with gathered events.
    touched: Vec<ConnId>,
}

#[derive(Debug)]
struct PendingEvents {
    mailbox: Arc<Mailbox>,
    gathered: Vec<Event>,
}

impl Default for Outboxes {
    fn default() -> Self {
        Self {
            // Peers cannot choose connection IDs, so a fast hash with fixed seeds is safe.
            by_conn: HashMap::with_hasher(RandomState::with_seeds(1, 2, 3, 4)),
            touched: Vec::new(),
        }
    }
}

impl Outboxes {
    pub(super) fn open(&mut self, conn: ConnId, mailbox: Arc<Mailbox>) {
        let gathered = Vec::new();
        self.by_conn
            .insert(conn, PendingEvents { mailbox, gathered });
    }

    /// Removes a connection. Returns the requests that give its unread list items, locks and leased
    /// messages back to the engine.
    pub(super) fn close(&mut self, conn: ConnId) -> Vec<Request> {
        let mut left = Vec::new();
        if let Some(outbox) = self.by_conn.remove(&conn) {
            outbox.mailbox.take(&mut left);
            left.extend(outbox.gathered);
        }
        // Newest first.
        let events = left.into_iter().rev();
        events
            .filter_map(|event| undo_request(conn, event))
            .collect()
    }

    /// Delivers all of `released`, in order per connection. Events of closed connections are
    /// dropped.
    pub(super) fn deliver(&mut self, released: &mut Vec<(ConnId, Event)>) {
        for (conn, event) in released.drain(..) {
            if let Some(outbox) = self.by_conn.get_mut(&conn) {
                if outbox.gathered.is_empty() {
                    self.touched.push(conn);
                }
                outbox.gathered.push(event);
            }
        }
        for conn in self.touched.drain(..) {
            if let Some(outbox) = self.by_conn.get_mut(&conn) {
                outbox.mailbox.deliver(&mut outbox.gathered);
            }
        }
    }
}

fn undo_request(conn: ConnId, event: Event) -> Option<Request> {
    if let Event::Kv {
        token,
        vhost,
        result,
    } = event
    {
        let answer = result.ok().filter(KvReply::is_taken)?;
        return Some(Request::Kv(
            ReplyTo { conn, token },
            KvInput::Undelivered(vhost, Box::new(answer)),
        ));
    }
    let batch = if let Event::Queue(_, QueueEvent::Got(result)) = event {
        result.ok()?.batch?
    } else if let Event::Queue(_, QueueEvent::Delivery(batch)) = event {
        // The disconnection has requeued the others. A timed lease would use an attempt.
        let is_timed = batch.lease_expires_at != Millis::NEVER;
        (is_timed && batch.items.iter().any(|it| it.is_leased)).then_some(batch)?
    } else {
        return None;
    };
    let undo = ConnRequest::GotUndelivered(Box::new(batch));
    Some(Request::Conn(conn, undo))
}

#[cfg(test)]
mod tests {
    use tanda_model::{DeliveryBatch, DeliveryItem, KvError, VhostId};

    use super::*;

    fn event(token: u32) -> Event {
        Event::StorageFailed { token }
    }

    fn tokens(mailbox: &Mailbox) -> Vec<u32> {
        let mut events = Vec::new();
        mailbox.take(&mut events);
        let token = |event| {
            let Event::StorageFailed { token } = event else {
                panic!("{event:?}")
            };
            token
        };
        events.into_iter().map(token).collect()
    }

    #[test]
    fn keeps_order_per_connection_and_drops_events_of_closed_ones() {
        let mut outboxes = Outboxes::default();
        let mailboxes = [Arc::new(Mailbox::default()), Arc::new(Mailbox::default())];
        outboxes.open(ConnId(1), Arc::clone(&mailboxes[0]));
        outboxes.open(ConnId(2), Arc::clone(&mailboxes[1]));
        let (a, b, gone) = (ConnId(1), ConnId(2), ConnId(3));
        outboxes.deliver(&mut vec![
            (a, event(1)),
            (b, event(2)),
            (gone, event(3)),
            (a, event(4)),
        ]);
        outboxes.deliver(&mut vec![(a, event(5))]);
        assert_eq!(tokens(&mailboxes[0]), [1, 4, 5]);
        assert_eq!(tokens(&mailboxes[1]), [2]);
        assert!(outboxes.close(a).is_empty());
        outboxes.deliver(&mut vec![(a, event(6))]);
        assert!(tokens(&mailboxes[0]).is_empty());
    }

    #[test]
    fn an_unread_delivery_is_returned_if_its_lease_outlasts_the_connection() {
        for (lease_expires_at, is_leased, is_returned) in [
            (Millis(9), true, true),
            (Millis::NEVER, true, false),
            (Millis(0), false, false),
        ] {
            let (mut outboxes, conn) = (Outboxes::default(), ConnId(1));
            outboxes.open(conn, Arc::default());
            let batch = DeliveryBatch {
                lease_expires_at,
                items: vec![DeliveryItem {
                    is_leased,
                    ..DeliveryItem::default()
                }],
                ..DeliveryBatch::default()
            };
            let delivery = Event::Queue(0, QueueEvent::Delivery(batch));
            outboxes.deliver(&mut vec![(conn, delivery)]);
            let undos = outboxes.close(conn);
            let is_undone = matches!(
                undos[..],
                [Request::Conn(_, ConnRequest::GotUndelivered(_))]
            );
            assert_eq!(is_undone, is_returned, "{lease_expires_at:?}");
        }
    }

    #[test]
    fn unread_results_of_a_closed_connection_are_returned_newest_first() {
        let mut outboxes = Outboxes::default();
        let (conn, mailbox) = (ConnId(1), Arc::new(Mailbox::default()));
        outboxes.open(conn, Arc::clone(&mailbox));
        let keys = |token, result| Event::Kv {
            token,
            vhost: VhostId::DEFAULT,
            result,
        };
        let locked = |token| {
            Ok(KvReply::Locked {
                key: "k".into(),
                token,
                expires_at: Millis(9),
                waited: true,
            })
        };
        outboxes.deliver(&mut vec![
            (conn, keys(1, locked(1))),
            (conn, keys(2, Err(KvError::NotFound))),
            (conn, event(3)),
        ]);
        outboxes.deliver(&mut vec![(conn, keys(4, locked(2)))]);
        let tokens = outboxes.close(conn).into_iter().map(|request| {
            let Request::Kv(reply, KvInput::Undelivered(..)) = request else {
                panic!("{request:?}")
            };
            reply.token
        });
        assert_eq!(tokens.collect::<Vec<_>>(), [4, 1]);
        assert!(outboxes.close(conn).is_empty());
    }
}
