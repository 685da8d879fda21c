//! Sends the job that `on_dead_letter` names, and forgets its notice in the same record.

use std::collections::BTreeSet;

use serde::de::IgnoredAny;
use tanda_model::content::put_attributes;
use tanda_model::dead_letter::letter::Message;
use tanda_model::dead_letter::relay::LetterOptions;
use tanda_model::ids::QueueIndex;
use tanda_model::report::{NAME_HEADER, ON_DEAD_LETTER_HEADER};
use tanda_model::{Content, DeadLetterCause, DepartureReason, Form};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::final_jobs::FinalJobReceiver;
use crate::leader::dead_letter::receiver::{Offer, Origin, Receiver};
use crate::leader::dead_letter::router::route_to_queue;
use crate::leader::enqueue::Inbound;
use crate::leader::queue::Queue;
use crate::leader::store::reports::ReportLog;
use crate::record::put_long;
use crate::record::report::{Row, Value};

const RETRY_MS_MIN: u64 = 20;
const RETRY_MS_MAX: u64 = 2_000;
const CONTENT_TYPE: &str = "content-type";
/// Headers with these prefixes would give the new job the dead letter's batch, keys or history.
const OWN_PREFIXES: [&str; 4] = ["tanda-", "x-", "amqp.", CONTENT_TYPE];

#[derive(derive_more::Constructor)]
pub(super) struct NoticeSender<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    index: QueueIndex,
}

impl NoticeSender<'_> {
    /// Sends the next notice that is due, and returns its size.
    pub(super) fn send_next(&mut self, cx: &mut Cx<'_>) -> Option<usize> {
        let table = self.core.queue_mut(self.index).state.reports.as_mut()?;
        let key = table.notices.pop_due(cx.now)?;
        let row = *table.get(key)?;
        let tenant = table.accounts.tenant(row.account).to_string();
        let is_fetched = cx.journal.fetch_content(row.at, row.len);
        let delay_ms = (row.since.until(cx.now) / 4).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
        let delay_ms = if is_fetched { delay_ms } else { 1 };
        table.notices.set(key, cx.now.after_ms(delay_ms));
        let mut bytes = Vec::new();
        if let Some(Value::Content(form)) = row.value
            && is_fetched
            && cx
                .journal
                .read_content(row.at, row.len, &mut bytes)
                .is_read()
        {
            let most = self.core.config().limits.message_bytes_max.into();
            let content = job_for(self.core.queue(self.index), &row, (form, &bytes), most);
            self.store(cx, &row, tenant, content);
        }
        Some(bytes.len())
    }

    fn store(&mut self, cx: &mut Cx<'_>, row: &Row, tenant: String, content: Vec<u8>) {
        let (index, queue) = (self.index, self.core.queue(self.index).identity());
        let message = Message {
            id: row.id,
            source: queue.id,
            content: content.into(),
            key: tenant,
            ..Message::default()
        };
        let routed = route_to_queue(self.core, queue.vhost, message, &queue.name);
        let offer = &Offer {
            arrival: &routed.arrival,
            options: LetterOptions {
                position: 0,
                waits_for_room: true,
                was_routed: false,
                is_in_doubt: false,
            },
            origin: Origin::Unstored,
            is_transient: false,
        };
        let receiver = FinalJobReceiver(Receiver::new(self.core, self.inbound));
        receiver.receive(cx, offer, &BTreeSet::new(), |store, cx, outcome| {
            if outcome.is_stored {
                ReportLog::new(store, index).forget(cx, vec![row.key]);
            }
        });
    }
}

/// The content of the job that follows a dead letter.
fn job_for(queue: &Queue, row: &Row, (form, bytes): (Form, &[u8]), most: u64) -> Vec<u8> {
    let (letter, it) = (Content::new(form, bytes), queue.settings());
    let read = [&it.batch_header, &it.ttl_header, &it.due_header];
    let is_own = |name: &[u8]| {
        OWN_PREFIXES
            .iter()
            .any(|it| name.starts_with(it.as_bytes()))
            || read
                .iter()
                .copied()
                .flatten()
                .any(|it| it.as_bytes() == name)
    };
    let kept = Vec::from_iter(letter.headers().filter(|(name, _)| !is_own(name)));
    let job = letter
        .rare_header(ON_DEAD_LETTER_HEADER)
        .unwrap_or_default();
    let own = [
        (NAME_HEADER.as_bytes(), &*job),
        (CONTENT_TYPE.as_bytes(), b"application/json"),
    ];
    // Headers have the layout of attributes.
    let mut out = Vec::new();
    put_attributes(&mut out, kept.iter().map(|it| (&*it.0, &*it.1)).chain(own));
    let name = letter.rare_header(NAME_HEADER).unwrap_or_default();
    let name = serde_json::Value::from(String::from_utf8_lossy(&name));
    let error = serde_json::Value::from(error_of(row, letter));
    let payload = |args: &str| format!(r#"{{"name":{name},"args":{args},"error":{error}}}"#);
    let args = letter.payload().ok().and_then(|it| str::from_utf8(it).ok());
    let args = args.filter(|it| serde_json::from_str::<IgnoredAny>(it).is_ok());
    let most = most.min(it.max_bytes.unwrap_or(u64::MAX));
    let whole = args.map(payload).filter(|it| it.len() as u64 <= most);
    put_long(
        &mut out,
        whole.unwrap_or_else(|| payload("null")).as_bytes(),
    );
    out
}

fn error_of(row: &Row, letter: Content<'_>) -> String {
    use DepartureReason::{DeadLetteredExpired, DroppedExpired};
    // An expiry can leave the cause of an earlier failure in the content.
    if matches!(row.reason, Some(DeadLetteredExpired | DroppedExpired)) {
        return "expired".to_owned();
    }
    match DeadLetterCause::of(letter) {
        Some(it) => it.error.unwrap_or_else(|| it.reason.name().to_owned()),
        None => "rejected".to_owned(),
    }
}
