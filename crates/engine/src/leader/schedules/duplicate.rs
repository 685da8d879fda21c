//! Reports an occurrence that deduplication has dropped as a miss.

use std::sync::Arc;

use tanda_model::Content;
use tanda_model::ids::QueueIndex;
use tanda_model::schedule::{Miss, MissCause, NAME_HEADER, Progress, TIME_HEADER};

use crate::leader::context::Cx;
use crate::leader::inspect::activity::Activity;
use crate::leader::store::QueueStore;
use crate::leader::store::schedules::ScheduleLog;

/// Handles a stored message that `on_enqueue` has given a known key, if it is the last occurrence
/// of a schedule.
pub(crate) fn on_late_duplicate(
    store: &mut QueueStore,
    cx: &mut Cx<'_>,
    index: QueueIndex,
    content: Content<'_>,
) {
    let header = |name: &str| String::from_utf8(content.header(name.as_bytes())?.into()).ok();
    if let Some(all) = store.queue(index).schedules.as_deref()
        && let Some(name) = header(NAME_HEADER)
        && let Some(it) = all.get(&name).filter(|it| !it.progress.is_paused)
        && let Some(at) = it.progress.last
        && header(TIME_HEADER) == Some(at.0.to_string())
    {
        let miss = Some(Miss {
            at,
            cause: MissCause::Duplicate,
        });
        let new = (
            Arc::clone(&it.spec),
            Progress {
                miss,
                ..it.progress
            },
        );
        Activity::rare_mut(store.queue_mut(index), cx.now).schedule_misses += 1;
        ScheduleLog(store).write(cx, index, &name, Some(new));
    }
}
