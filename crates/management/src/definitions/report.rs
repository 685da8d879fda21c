//! The outcome of an import.

use std::{collections::BTreeMap, fmt::Display};

use serde_json::Value;
use tanda_api::definitions::{ImportReport, RefusedEntry};
use tanda_model::manage::policy::PolicyEntry;

use crate::json_text::shortened;

/// Maximum number of messages kept per kind; further ones are only counted.
pub(super) const MESSAGES_MAX: usize = 10_000;

/// What was imported, and why the rest was not.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// Number of imported entries per list.
    pub(super) imported: BTreeMap<&'static str, usize>,
    /// Entries that failed.
    pub(crate) refused: Messages,
    /// Entries and fields that are left out on purpose.
    pub(super) skipped: Messages,
    /// The virtual hosts whose objects are imported into another.
    pub(super) vhost_changes: Vec<String>,
    /// The queues that drop their failed jobs.
    pub(crate) warnings: Vec<String>,
    /// Access that the document meant to replace but that is still in force. This fails startup.
    pub(super) stale_access: Messages,
    /// The policies that changed, by virtual host.
    pub(crate) policies: BTreeMap<String, Vec<PolicyEntry>>,
}

impl Report {
    /// The response of the HTTP API.
    pub(crate) fn json(&self) -> ImportReport {
        let imported = self.imported.iter();
        ImportReport {
            imported: imported
                .map(|(list, count)| ((*list).to_owned(), *count as u64))
                .collect(),
            rejected: self.refused.lines(),
            refused_entries: self.refused.entries.clone(),
            skipped: self.skipped.lines(),
            warnings: self.warnings.clone(),
            vhost_changes: self.vhost_changes.clone(),
            losses: None,
            error: None,
            reason: None,
        }
    }
}

/// Quotes a name as JSON, because `{:?}` would escape the combining marks of many scripts.
pub(super) fn quote(name: &str) -> String {
    Value::from(name).to_string()
}

/// A bounded list of messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Messages {
    kept: Vec<String>,
    /// The kept messages that are about one entry.
    entries: Vec<RefusedEntry>,
    count: usize,
}

impl Messages {
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    pub(super) fn add(&mut self, label: &str, reason: impl Display) {
        self.push(format_args!("{label}: {reason}"));
        if self.count <= MESSAGES_MAX {
            let (entry, reason) = (shortened(label.to_owned()), shortened(reason.to_string()));
            self.entries.push(RefusedEntry { entry, reason });
        }
    }

    pub(super) fn push(&mut self, message: impl Display) {
        self.count += 1;
        if self.count <= MESSAGES_MAX {
            self.kept.push(shortened(message.to_string()));
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let more = self.count - self.kept.len();
        let more = (more > 0).then(|| format!("and {more} more, which are not listed"));
        self.kept.iter().cloned().chain(more).collect()
    }
}
