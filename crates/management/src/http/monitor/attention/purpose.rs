//! Decides what a queue without consumers is for.

use tanda_model::{
    DeadLetterReason, QueueExplanation, VhostId,
    manage::{
        browse::{Filter, Peek},
        settings::SettingsReport,
    },
    settings::{Setting, SettingValue},
};

use crate::http::{deps::ApiDeps, queries::content};
use crate::settings;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Work,
    /// Messages wait on purpose, for example until their TTL sends them to an exchange.
    Storage,
    DeadLetters {
        source: Option<String>,
    },
}

impl Purpose {
    pub(super) fn of_name(queue: &str) -> Self {
        let source = queue.strip_suffix(".dlq").map(str::to_owned);
        source.map_or(Self::Work, |it| Self::DeadLetters { source: Some(it) })
    }
}

pub(super) struct PurposeGuess<'a> {
    pub(super) deps: &'a ApiDeps,
    pub(super) vhost: VhostId,
    pub(super) queue: &'a QueueExplanation,
}

impl PurposeGuess<'_> {
    /// `None` if the queue does not answer.
    pub(super) async fn run(&self, was_consumed: bool) -> Option<Purpose> {
        let details = &self.queue.details;
        let mut client = self.deps.client.clone();
        let report = settings::report(&mut client, self.vhost, &self.queue.name);
        let report = report.await.ok()??;
        let needs_consumer = match settings::effective_value(&report, Setting::NeedsConsumer) {
            Some(value) => *value == SettingValue::Flag(true),
            None => was_consumed || !self.is_delay_queue(&report).await?,
        };
        if !needs_consumer {
            return Some(Purpose::Storage);
        }
        let own = details
            .dead_letter
            .as_ref()
            .filter(|_| details.dead_letter_queue.is_none());
        // The work that a delay queue forwards arrives as expired messages.
        let cause =
            own.filter(|(_, cause)| !was_consumed || cause.reason != DeadLetterReason::Expired);
        Some(match cause.and_then(|(_, cause)| cause.queue.clone()) {
            None => Purpose::of_name(&self.queue.name),
            source => Purpose::DeadLetters { source },
        })
    }

    async fn is_delay_queue(&self, report: &SettingsReport) -> Option<bool> {
        let (client, name) = (&self.deps.client, self.queue.name.clone());
        let has = |setting| settings::effective_value(report, setting).is_some();
        if !has(Setting::DeadLetterExchange) {
            return Some(false);
        }
        // A peek visits the whole queue, so it is the last resort.
        let has_expired = self.queue.counts.expired > 0;
        if has_expired || has(Setting::MessageTtl) || settings::is_given(report, Setting::TtlHeader)
        {
            return Some(true);
        }
        let request = Peek {
            vhost: self.vhost,
            name,
            from: 0,
            limit: 1,
            filter: Filter::default(),
            payload_bytes_max: 0,
        };
        let page = client.ask(request).await.ok()?.unwrap_or_default();
        Some(page.messages.iter().any(content::has_expiration))
    }
}
