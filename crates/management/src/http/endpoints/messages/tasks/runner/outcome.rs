//! The events that report how a task has ended.

use tanda_api::event::{Event, EventKind};
use tanda_api::redrive::{Job as Task, State};
use tanda_text::counted;

use crate::http::state::task_kind::TaskKind;

/// One event for the task's queue, and one for each destination. None has the task's error or
/// another queue's name, which its reader may not be allowed to see.
pub(super) fn events(kind: TaskKind, task: &Task, vhost: &str) -> Vec<Event> {
    let (event_kind, verb) = match kind {
        TaskKind::Redrive => (EventKind::Redrive, "moved"),
        TaskKind::Removal => (EventKind::Removal, "removed"),
    };
    let event = |queue: &str, summary: String| Event {
        fairness_key: task.fairness_key.clone(),
        ..Event::new(event_kind.clone(), summary).of_queue(vhost, queue)
    };
    let end = match task.state {
        State::Cancelled => "was cancelled",
        State::Failed => "failed",
        State::Done | State::Running | State::Other(_) => "finished",
    };
    let mut summary = format!("a {kind} {end}: {verb} {}", counted(task.moved, "job"));
    if task.skipped > 0 {
        summary = format!("{summary} and skipped {}", counted(task.skipped, "job"));
    }
    let mut events = vec![event(&task.queue, summary)];
    for it in &task.destinations {
        let summary = format!("received {} from a {kind}", counted(it.count, "job"));
        events.push(event(&it.queue, summary));
    }
    events
}
