//! The HTTP requests about one tenant, and the queues in which they have failed.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};
use tanda_api::{
    tenant::{KEY_IN_BODY, PauseTenant, Tenant},
    throttle::ThrottleOverrideList,
};

use super::KeyArg;
use crate::{
    connect::{HttpClient, Target, decode, segment},
    failure::Failure,
    text::{counted, note},
};

pub(super) struct TenantClient {
    pub(super) api: HttpClient,
    pub(super) key: String,
    path: String,
}

impl TenantClient {
    pub(super) fn new(KeyArg { key }: KeyArg, target: &mut Target) -> Result<Self, Failure> {
        let vhost = target.take_vhost();
        let vhost = vhost.map(|it| format!("/vhosts/{}", segment(&it)));
        Ok(Self {
            api: target.http()?,
            path: format!(
                "/api/tanda{}/tenants/{}",
                vhost.unwrap_or_default(),
                segment(&key)
            ),
            key,
        })
    }

    /// `suffix` follows the tenant's path.
    pub(super) async fn read(&self, suffix: &str) -> Result<Value, Failure> {
        let path = format!("{}{suffix}", self.path);
        let response = self.api.read(&path).await?;
        // Without the body, the broker takes the placeholder for a tenant, which has nothing.
        if response.get("key").is_some_and(|it| it == KEY_IN_BODY) && self.key != KEY_IN_BODY {
            return Err(Failure::Refused(format!(
                "the broker did not read the key of {} bytes from the request's body; check \
                 that no proxy drops the body of a GET request",
                self.key.len()
            )));
        }
        Ok(response)
    }

    /// Includes the queues in which the tenant has nothing.
    pub(super) async fn in_all_queues(&self) -> Result<Tenant, Failure> {
        decode(&self.read("?all=true").await?)
    }

    /// Also reports which queues remember finished jobs.
    pub(super) async fn with_history(&self) -> Result<Tenant, Failure> {
        decode(&self.read("?all=true&history=true").await?)
    }

    /// Names the overrides that may be the tenant's, to a client that may list them.
    pub(super) async fn warn_of_overrides(&self, vhost: &str) {
        let path = format!("/api/tanda/throttle-limits?vhost={}", segment(vhost));
        let list = self
            .api
            .read(&path)
            .await
            .and_then(|it| decode::<ThrottleOverrideList>(&it));
        let all = list.into_iter().flat_map(|it| it.overrides);
        for it in all.filter(|it| it.bucket.contains(&self.key)) {
            note(format_args!(
                "the override of bucket {:?} stays, because throttle {:?} is not declared with the \
                 tenant there; `tanda throttle limit` deletes it",
                it.bucket, it.throttle
            ));
        }
    }

    /// Pauses the tenant in the whole virtual host.
    pub(super) async fn pause(&self, duration_ms: Option<u64>) -> Result<(), Failure> {
        let body = json!(PauseTenant { duration_ms });
        self.api
            .put(&format!("{}/pause", self.path), &body)
            .await
            .map(drop)
    }

    /// Ends the pause in the whole virtual host, if the tenant has one.
    pub(super) async fn end_pause(&self, tenant: &Tenant) -> Result<(), Failure> {
        match tenant.pause {
            None => Ok(()),
            Some(_) if !tenant.may_pause => Err(Failure::Refused(format!(
                "tenant {:?} is paused in the whole virtual host {:?}; to end that, use a login \
                 that may set policies",
                tenant.key, tenant.vhost
            ))),
            Some(_) => self
                .api
                .delete(&format!("{}/pause", self.path))
                .await
                .map(drop),
        }
    }

    /// Calls the route `pause`, `resume` or `limit` of a queue.
    pub(super) async fn control(
        &self,
        (vhost, queue): (&str, &str),
        verb: &str,
        body: &Value,
    ) -> Result<(), Failure> {
        let path = format!("/api/queues/{}/{}/{verb}", segment(vhost), segment(queue));
        self.api.put(&path, body).await.map(drop)
    }
}

/// The first error of each queue. A command continues with the other queues.
#[derive(Default, Serialize)]
pub(super) struct QueueErrors(BTreeMap<String, String>);

impl QueueErrors {
    pub(super) fn add(&mut self, queue: &str, error: impl ToString) {
        (self.0.entry(queue.to_owned())).or_insert_with(|| error.to_string());
    }

    pub(super) fn add_unavailable(&mut self, tenant: &Tenant) {
        for queue in &tenant.unavailable_queues {
            self.add(
                queue,
                "the queue is unavailable; see `tanda cluster status`",
            );
        }
    }

    /// A queue or schedule that has been deleted meanwhile needs no change.
    pub(super) fn record<T>(&mut self, queue: &str, result: Result<T, Failure>) -> Option<T> {
        match result {
            Ok(it) => return Some(it),
            Err(Failure::NotFound(_)) => {}
            Err(error) => self.add(queue, error),
        }
        None
    }

    pub(super) fn contains(&self, queue: &str) -> bool {
        self.0.contains_key(queue)
    }

    /// Prints the errors, and fails if there are any.
    pub(super) fn check(&self) -> Result<(), Failure> {
        for (queue, error) in &self.0 {
            note(format_args!("{queue}: {error}"));
        }
        match self.0.len() as u64 {
            0 => Ok(()),
            count => Err(Failure::Refused(format!(
                "the command is incomplete in {}; fix the cause, and run it again",
                counted(count, "queue")
            ))),
        }
    }
}
