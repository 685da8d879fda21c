//! Remembers the message that stopped a queue, in a global parameter of the target.
//!
//! A repeated command can then tell that Tanda still refuses the message without receiving it
//! again, which would count against the delivery limit of every message in the window.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use bytes::Bytes;
use hyper::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tanda_api::import::MessageSize;

use super::{
    api::{Api, QueueName, text},
    error::Error,
};
use crate::{connect::segment, text::note};

pub(super) const PREFIX: &str = "migrate:";
const PATH: &str = "/api/global-parameters";

pub(super) struct Refusals {
    tanda: Rc<Api>,
    by_name: RefCell<BTreeMap<String, Refusal>>,
    is_ignored: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Refusal {
    pub(super) size: MessageSize,
    /// The messages that remained at the source. With fewer, the refused one has probably left.
    pub(super) remaining: u64,
    /// A cause that a check of the size does not find.
    pub(super) other_cause: Option<String>,
}

impl Refusals {
    pub(super) async fn load(tanda: Rc<Api>, is_ignored: bool) -> Result<Self, Error> {
        let parameters: Vec<Value> = tanda.read(PATH).await?;
        let by_name = parameters.iter().filter_map(|it| {
            let refusal = Refusal::deserialize(it.get("value")?).ok()?;
            Some((text(it, "name").to_owned(), refusal))
        });
        Ok(Self {
            by_name: RefCell::new(by_name.collect()),
            tanda,
            is_ignored,
        })
    }

    pub(super) fn contains(&self, queue: &QueueName) -> bool {
        self.by_name.borrow().contains_key(&name(queue))
    }

    /// The size of the first of a queue's `ready` messages, if Tanda has refused it before. Fails
    /// if only another delivery could show whether Tanda still does.
    pub(super) fn next_size(
        &self,
        queue: &QueueName,
        ready: u64,
    ) -> Result<Option<MessageSize>, Error> {
        let found = self.by_name.borrow().get(&name(queue)).cloned();
        match found.filter(|it| ready >= it.remaining && !self.is_ignored) {
            Some(Refusal {
                other_cause: Some(cause),
                ..
            }) => Err(Error::Permanent(format!(
                "{cause}. An earlier run found this; remove the cause, and pass --retry"
            ))),
            found => Ok(found.map(|it| it.size)),
        }
    }

    pub(super) async fn record(&self, queue: &QueueName, refusal: Refusal) {
        let body = json!({"value": refusal}).to_string().into();
        if let Err(error) = self.tanda.send(Method::PUT, &path(queue), body).await {
            note(format_args!(
                "warning: each run will count against the delivery limit of {queue}: {error}"
            ));
        }
    }

    pub(super) async fn forget(&self, queue: &QueueName) {
        let was_known = self.by_name.borrow_mut().remove(&name(queue)).is_some();
        if was_known {
            // After a failure, the next run deletes it.
            drop(
                self.tanda
                    .send(Method::DELETE, &path(queue), Bytes::new())
                    .await,
            );
        }
    }
}

fn name(queue: &QueueName) -> String {
    format!("{PREFIX}{}:{}", segment(&queue.vhost), queue.name)
}

fn path(queue: &QueueName) -> String {
    format!("{PATH}/{}", segment(&name(queue)))
}
