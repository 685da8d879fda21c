//! Finds the types of the messages that a request has read.

use std::collections::BTreeMap;

use tanda_model::{
    Content, VhostId,
    manage::browse::Peeked,
    settings::{Setting, SettingValue},
};

use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::settings::{self, effective_value};

/// The queues whose settings one request reads.
const QUEUES_MAX: usize = 8;

/// The `type-header` of a queue. Without one, a dead letter has that of the queue that it left.
#[derive(Clone, Debug)]
pub(super) struct TypeHeaders {
    vhost: VhostId,
    queue: String,
    by_queue: BTreeMap<String, Option<String>>,
}

impl TypeHeaders {
    pub(super) fn new(vhost: VhostId, queue: &str) -> Self {
        Self {
            vhost,
            queue: queue.to_owned(),
            by_queue: BTreeMap::new(),
        }
    }

    /// Reads the settings that these messages need.
    pub(super) async fn load(&mut self, state: &ApiState, all: &[Peeked]) -> Result<(), Problem> {
        if all.is_empty() {
            return Ok(());
        }
        let origins = all.iter().filter_map(|it| it.dead_letter.as_ref());
        let mut queues = vec![self.queue.clone()];
        queues.extend(origins.map(|it| it.queue.clone()));
        self.load_queues(state, queues).await
    }

    /// Reads and returns the queue's own `type-header`.
    pub(super) async fn load_own(&mut self, state: &ApiState) -> Result<Option<&str>, Problem> {
        self.load_queues(state, vec![self.queue.clone()]).await?;
        Ok(self.own())
    }

    async fn load_queues(&mut self, state: &ApiState, queues: Vec<String>) -> Result<(), Problem> {
        for queue in queues {
            if self.own().is_some() || self.by_queue.len() == QUEUES_MAX {
                break;
            }
            if !self.by_queue.contains_key(&queue) {
                let client = &mut state.client.clone();
                // The list is still useful while the group of a source is unavailable.
                let report = match settings::report(client, self.vhost, &queue).await {
                    Err(_) if queue != self.queue => None,
                    report => report?,
                };
                let value = report
                    .as_ref()
                    .and_then(|it| effective_value(it, Setting::TypeHeader));
                let part = value
                    .and_then(SettingValue::to_key)
                    .and_then(|mut it| it.pop());
                self.by_queue.insert(queue, part.map(|it| it.name));
            }
        }
        Ok(())
    }

    /// The name of a message's type header, and its value.
    pub(super) fn of(&self, message: &Peeked) -> Option<(&str, String)> {
        let of_origin = || {
            self.by_queue
                .get(&message.dead_letter.as_ref()?.queue)?
                .as_deref()
        };
        let header = self.own().or_else(of_origin)?;
        let content = Content::new(message.form, message.content.as_deref()?);
        let value = content.text_header(header)?;
        Some((header, String::from_utf8_lossy(&value).into_owned()))
    }

    fn own(&self) -> Option<&str> {
        self.by_queue.get(&self.queue)?.as_deref()
    }
}
