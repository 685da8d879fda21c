//! What `tanda tenant remove` has removed, or would remove.

use std::collections::BTreeMap;

use serde::Serialize;
use tanda_api::throttle::ThrottleOverride;
use tanda_text::grouped;

use super::client::QueueErrors;
use crate::{failure::Failure, output::Output, resources::throttles::overrides_table, text::Table};

#[derive(Default, Serialize)]
pub(super) struct Report {
    pub(super) vhost: String,
    pub(super) key: String,
    pub(super) dry_run: bool,
    pub(super) queues: BTreeMap<String, Removed>,
    pub(super) throttle_limits: Vec<ThrottleOverride>,
    /// The tenant had a pause in the whole virtual host.
    pub(super) ends_pause: bool,
    pub(super) unattributed_keys: u64,
    pub(super) errors: QueueErrors,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Removed {
    pub(super) schedules: u64,
    /// Those that the removal cancels.
    pub(super) batches: u64,
    pub(super) messages: u64,
    /// Pauses, cooldowns, limits and weights.
    pub(super) controls: u64,
    pub(super) keys: u64,
    pub(super) histories: u64,
}

impl Report {
    pub(super) fn print(&self, out: &mut Output) -> Result<(), Failure> {
        let verb = if self.dry_run {
            "would remove"
        } else {
            "removed"
        };
        let key = &self.key;
        match self.queues.is_empty() && self.throttle_limits.is_empty() && !self.ends_pause {
            true => out.line(format_args!("{verb} nothing of tenant {key:?}"))?,
            false => out.line(format_args!("{verb} from tenant {key:?}:"))?,
        }
        let numbers = [
            "SCHEDULES",
            "BATCHES",
            "JOBS",
            "CONTROLS",
            "KEYS",
            "HISTORIES",
        ];
        let mut table = Table::new(&["QUEUE"], &numbers);
        for (name, it) in &self.queues {
            let numbers = [
                it.schedules,
                it.batches,
                it.messages,
                it.controls,
                it.keys,
                it.histories,
            ];
            table.row([name.clone()].into_iter().chain(numbers.map(grouped)));
        }
        out.section(&table)?;
        out.section(&overrides_table(&self.throttle_limits))?;
        if self.ends_pause {
            out.line("its pause in the whole virtual host")?;
        }
        if !self.dry_run {
            out.line("")?;
            out.line("To erase removed data from the broker's files now, run `tanda compact`.")?;
        }
        Ok(())
    }
}
