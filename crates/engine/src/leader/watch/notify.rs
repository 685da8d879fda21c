//! Delivers messages to watches.

use bytes::Bytes;

use crate::leader::Cx;
use crate::state::topology::watched::WatchMatch;
use crate::{Content, Engine, Event, Lsn, WatchEvent, WatchedMessage};

impl Engine {
    /// Sends a message to watches, dropping it for those that are full. Returns how many received
    /// it.
    pub(crate) fn notify_watches(
        &mut self,
        cx: &mut Cx<'_>,
        content: Content<'_>,
        keys: &[&str],
        seen: &[WatchMatch],
    ) -> u32 {
        // Share one copy, which also avoids pinning the receive buffer.
        let mut shared: Option<Bytes> = None;
        let mut taken = 0;
        for WatchMatch { watch: id, key } in seen {
            let Some(watch) = self.watches.at_mut(*id) else {
                continue;
            };
            let conn = self.consumers.conn_mut(watch.sub.conn);
            let conn = conn.filter(|conn| conn.has_room());
            let Some(conn) = conn.filter(|_| watch.in_flight < watch.buffer) else {
                watch.dropped = watch.dropped.saturating_add(1);
                continue;
            };
            let bytes =
                shared.get_or_insert_with(|| Bytes::copy_from_slice(content.without_attributes()));
            let channel = keys.get(*key as usize).copied().unwrap_or_default();
            let message = WatchedMessage {
                content: bytes.clone(),
                form: content.form(),
                channel: channel.into(),
                published_at: cx.now,
                dropped: core::mem::take(&mut watch.dropped),
            };
            conn.outbound_bytes = conn.outbound_bytes.saturating_add(message.budget_bytes());
            watch.in_flight += 1;
            taken += 1;
            let event = Event::Watch(watch.sub.token, WatchEvent::Message(Box::new(message)));
            cx.emit(watch.sub.conn, Lsn::ZERO, event);
        }
        taken
    }
}
