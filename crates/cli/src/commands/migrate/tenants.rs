//! Refuses a queue of another Tanda if its jobs would lose their tenants or weights.
//!
//! AMQP delivers neither, so the target knows only those that a job's headers have.

use std::cell::RefCell;

use serde_json::Value;
use tanda_api::{
    message::{Message, Page},
    settings::Settings,
};
use tanda_model::{schedule::FAIRNESS_HEADER, settings::Setting};

use super::{
    api::{Api, QueueName},
    error::Error,
    retry::Retries,
};
use crate::connect::{queue_path, segment};

/// Reads the jobs of one queue at the source, each of them once.
pub(super) struct TenantCheck<'a> {
    pub(super) source: &'a Api,
    pub(super) retries: &'a Retries,
    pub(super) queue: &'a QueueName,
    /// The jobs before this cursor have passed the check.
    pub(super) cursor: &'a RefCell<Option<String>>,
    pub(super) target: TenantSettings,
}

/// How the target's queue finds the tenant of a job.
pub(super) struct TenantSettings {
    header: Option<String>,
    has_script: bool,
}

impl TenantCheck<'_> {
    /// Checks the jobs that have arrived since the last call, including those in flight.
    pub(super) async fn run(&self) -> Result<(), Error> {
        let queue = queue_path(Some(&self.queue.vhost), &self.queue.name);
        loop {
            let cursor = self.cursor.borrow().as_deref().map(segment);
            let cursor = cursor.map(|it| format!("&cursor={it}")).unwrap_or_default();
            let path = format!("{queue}/messages?payload_bytes=0&limit=1000{cursor}");
            let mut page: Page = self.retries.run(|| self.source.read(&path)).await?;
            if let Some(job) = page.messages.iter().find(|it| !self.target.keeps(it)) {
                return Err(Error::Permanent(format!(
                    "job {} would lose its tenant {:?} or its weight {}, because its headers lack \
                     them; let workers finish this queue at the source, or copy it with `tanda \
                     backup` and `tanda queue restore`",
                    job.id, job.fairness_key, job.weight
                )));
            }
            let is_last = page.next_cursor.is_none();
            if let Some(next) = page
                .next_cursor
                .or_else(|| Some(page.messages.pop()?.cursor))
            {
                self.cursor.replace(Some(next));
            }
            if is_last {
                return Ok(());
            }
        }
    }
}

impl TenantSettings {
    pub(super) fn of(queue: &Settings) -> Self {
        let text = |it: Setting| queue.settings.get(it.name())?.value.as_str();
        Self {
            header: text(Setting::FairnessKey).map(str::to_owned),
            has_script: text(Setting::OnEnqueue).is_some(),
        }
    }

    fn keeps(&self, job: &Message) -> bool {
        // The script runs again, and only a job from Fila, which has no route, had other inputs.
        if self.has_script && !(job.exchange.is_empty() && job.routing_key.is_empty()) {
            return true;
        }
        let headers = job.headers.to_map();
        let has_tenant = |name: &str| {
            let property = || job.properties.get(name.strip_prefix("amqp.")?);
            match property().or_else(|| headers.get(name)) {
                Some(Value::String(text)) => *text == job.fairness_key,
                other => other.map(Value::to_string).as_ref() == Some(&job.fairness_key),
            }
        };
        let keeps_tenant = job.fairness_key.is_empty()
            || has_tenant(FAIRNESS_HEADER)
            || self.header.as_deref().is_some_and(has_tenant);
        let weight = headers.get("x-weight").and_then(Value::as_u64);
        keeps_tenant && (job.weight <= 1 || weight == Some(job.weight.into()))
    }
}
