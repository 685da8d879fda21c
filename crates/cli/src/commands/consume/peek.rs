//! Plain `tanda consume`: prints ready messages through the HTTP API, which leases none.

use std::time::Duration;

use tanda_api::message::Message;
use tokio::time::{Instant, sleep};

use super::print::{Form, Shown};
use crate::{
    connect::HttpClient,
    failure::Failure,
    output::Output,
    resources::messages::read_page,
    text::{counted, note, plain, timestamps::now_ms},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Peek<'a> {
    pub(super) api: HttpClient,
    /// The queue's API path.
    pub(super) path: String,
    pub(super) queue: &'a str,
    pub(super) count: u64,
    pub(super) wait: Duration,
    pub(super) form: Form,
}

impl Peek<'_> {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let all = i32::MAX;
        let path = format!(
            "{}/messages?state=ready&encoding=base64&payload_bytes={all}",
            self.path
        );
        let mut out = Output::new();
        let (mut cursor, mut shown, mut idle_since) = (None, 0, Instant::now());
        while shown < self.count {
            let page = read_page(&self.api, &path, cursor.as_deref(), self.count - shown).await?;
            for message in page.messages {
                cursor = Some(message.cursor.clone());
                self.form.print(&mut out, &self.shown(message)?)?;
                (shown, idle_since) = (shown + 1, Instant::now());
            }
            out.flush()?;
            if page.next_cursor.is_some() {
                cursor = page.next_cursor;
            } else if shown < self.count {
                let Some(left) = self.wait.checked_sub(idle_since.elapsed()) else {
                    break;
                };
                sleep(left.min(POLL_INTERVAL)).await;
            }
        }
        if shown > 0 {
            let messages = counted(shown, "job");
            note(format_args!(
                "left {messages} in the queue; --ack removes them"
            ));
        }
        Ok(())
    }

    /// The message as a Fila consumer would receive it.
    fn shown(&self, message: Message) -> Result<Shown, Failure> {
        let payload = tanda_wire::base64::decode(&message.payload).ok();
        let payload = payload.filter(|_| !message.unreadable).ok_or_else(|| {
            let id = &message.id;
            Failure::Refused(format!("cannot read the job {id}; see `tanda health`"))
        })?;
        let properties = message.properties.iter();
        let properties = properties.map(|(name, value)| (format!("amqp.{name}"), plain(value)));
        let headers = message.headers.to_map().into_iter();
        let headers = headers.map(|(name, value)| (name, plain(&value)));
        Ok(Shown {
            id: message.id,
            queue: self.queue.to_owned(),
            fairness_key: message.fairness_key,
            weight: message.weight,
            headers: properties.chain(headers).collect(),
            attempt: message.attempts.saturating_add(1),
            redrives: message.redrives,
            enqueued_at_ms: message.enqueued_at_ms,
            leased_at_ms: now_ms(),
            lease_expires_at_ms: now_ms(),
            payload,
        })
    }
}
