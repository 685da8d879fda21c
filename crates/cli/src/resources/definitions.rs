//! The import of definitions.

use std::time::Duration;

use tanda_text::grouped;

pub(crate) const PATH: &str = "/api/definitions";
pub(crate) const DRY_RUN_PATH: &str = "/api/tanda/definitions/dry-run";
/// The broker syncs its log for each entry, and stops the import when the client disconnects.
pub(crate) const IMPORT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Such as "1 policy", for the list `policies`.
pub(crate) fn counted_entries(list: &str, count: u64) -> String {
    let mut name = list
        .replace("tanda_schedules", "schedules")
        .replace("tanda_throttle_limits", "overrides")
        .replace('_', " ");
    if count == 1 {
        name = name.trim_end_matches('s').replace("policie", "policy");
    }
    format!("{} {name}", grouped(count))
}
