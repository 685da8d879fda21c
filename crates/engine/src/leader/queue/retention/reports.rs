//! How many reports a queue keeps, and for how long.

use tanda_model::Millis;
use tanda_model::manage::browse::Load;
use tanda_model::report::ReportKey;

use crate::leader::queue::Queue;
use crate::record::report::Row;

/// The limit of the ended reports, and separately of the pinned ones.
pub(crate) fn budget(queue: &Queue) -> Load {
    Load {
        messages: queue.settings().max_results,
        bytes: queue.settings().max_results_bytes,
    }
}

/// For a report that has ended.
pub(crate) fn expires_at(queue: &Queue, row: &Row) -> Millis {
    row.since.after_ms(queue.settings().result_retention_ms)
}

/// A report, unless it has expired.
pub(crate) fn find(queue: &Queue, key: ReportKey, now: Millis) -> Option<&Row> {
    (queue.report(key)).filter(|it| !it.has_ended() || expires_at(queue, it) > now)
}

/// Whether a tenant may pin this many further reports.
pub(crate) fn may_pin(queue: &Queue, tenant: &str, count: u64) -> bool {
    let accounts = queue.reports.as_ref().map(|it| &it.accounts);
    let all = accounts.map_or_else(Load::default, |it| it.pinned());
    let own = accounts.map_or_else(Load::default, |it| it.pinned_of(tenant));
    let most = budget(queue);
    // A small tenant must not be refused because of a large one.
    let fits = |all: u64, own: u64, most: u64| all <= most || own <= most / 100;
    fits(all.messages + count, own.messages + count, most.messages)
        && fits(all.bytes, own.bytes, most.bytes)
        && (all.messages + count) / 2 <= most.messages
}
