//! Finds out why a queue cannot deduplicate by its `dedup-key`.

use tanda_model::{KeyKind, KeyPart, manage::settings::SettingsReport, settings::Setting};

use super::effective_value;

/// What a queue lacks for its `dedup-key`.
#[derive(Clone, Copy)]
pub(crate) enum DedupNeed {
    Durability,
    Script,
}

/// The properties of a queue that decide whether its `dedup-key` has an effect.
pub(crate) struct DedupSettings<'a> {
    pub(crate) key: &'a [KeyPart],
    pub(crate) is_durable: bool,
    pub(crate) has_script: bool,
}

impl DedupSettings<'_> {
    /// Only a logged message has a key, and a replicated broker logs every message.
    pub(crate) fn unmet_need(&self, is_replicated: bool) -> Option<DedupNeed> {
        if !self.is_durable && !is_replicated {
            return Some(DedupNeed::Durability);
        }
        let has_attribute = self.key.iter().any(|it| it.kind == KeyKind::Attribute);
        (has_attribute && !self.has_script).then_some(DedupNeed::Script)
    }
}

impl DedupNeed {
    /// `None` if the queue has no `dedup-key`, or deduplicates by it.
    pub(crate) fn of(report: &SettingsReport, is_replicated: bool) -> Option<Self> {
        let settings = DedupSettings {
            key: &effective_value(report, Setting::DedupKey)?.to_key()?,
            is_durable: report.definition.durable,
            has_script: effective_value(report, Setting::OnEnqueue).is_some(),
        };
        let need = settings.unmet_need(is_replicated);
        need.filter(|_| !report.definition.is_dead_letter_queue)
    }

    /// Completes "dedup-key has no effect without".
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::Durability => "a durable queue",
            Self::Script => "an on-enqueue script that sets its attribute",
        }
    }

    /// Follows the name of the queue.
    pub(crate) fn problem(self) -> String {
        format!(
            "detects no duplicates, because dedup-key has no effect without {}",
            self.text()
        )
    }
}
