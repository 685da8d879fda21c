//! This node's running and recently ended tasks of one kind. They are kept in memory only.

use std::{collections::HashMap, sync::Arc};

use axum::http::StatusCode;
use parking_lot::{Mutex, MutexGuard};
use tanda_api::redrive::{Job as Task, State};
use tanda_model::{Millis, NodeId, VhostId};
use tokio::sync::{Notify, watch};

use super::task_kind::TaskKind;
use crate::collections;
use crate::http::cluster;
use crate::http::protocol::Problem;

/// Lower than a virtual host's limit, so that one tenant's removals do not evict another's result.
const ENDED_PER_TENANT_MAX: usize = 100;
const KEPT_MS: u64 = 10 * 60 * 1000;
const NODE_SEPARATOR: &str = "-n";

#[derive(Debug)]
pub(crate) struct Tasks {
    kind: TaskKind,
    table: Mutex<TaskTable>,
}

#[derive(Debug, Default)]
struct TaskTable {
    /// Oldest first.
    entries: Vec<Arc<TaskEntry>>,
    started: u64,
}

/// Whose limits a task counts against. The tasks whose filter has no fairness key share theirs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Tenant {
    pub(super) vhost: VhostId,
    fairness_key: Option<String>,
}

#[derive(Debug)]
pub(crate) struct TaskEntry {
    pub(crate) tenant: Tenant,
    pub(crate) status: watch::Sender<Task>,
    pub(crate) cancelled: Notify,
}

/// A registered task that has not started. Dropping it withdraws the task.
pub(crate) struct ReservedTask<'a> {
    tasks: &'a Tasks,
    entry: Arc<TaskEntry>,
    is_kept: bool,
}

/// The node that runs the task with this ID, if the ID names one.
pub(crate) fn node_of(id: &str) -> Option<NodeId> {
    id.split_once(NODE_SEPARATOR)?.1.parse().ok().map(NodeId)
}

/// Fails if one of the `running` tasks excludes `new` from its queue.
pub(crate) fn check_conflict(kind: TaskKind, running: &[Task], new: &Task) -> Result<(), Problem> {
    let conflicts =
        |it: &&Task| it.queue == new.queue && kind.is_exclusive(it) && kind.is_exclusive(new);
    let Some(other) = running.iter().find(conflicts) else {
        return Ok(());
    };
    Err(Problem::new(
        StatusCode::CONFLICT,
        "redrive_running",
        format!("the {kind} {} of {:?} is running", other.id, other.queue),
        "wait for it, or cancel it with `tanda redrive QUEUE --cancel`",
    ))
}

impl Tasks {
    pub(crate) fn new(kind: TaskKind) -> Self {
        Self {
            kind,
            table: Mutex::default(),
        }
    }

    /// Registers a task and gives it an ID.
    pub(crate) fn reserve(
        &self,
        vhost: VhostId,
        mut task: Task,
    ) -> Result<ReservedTask<'_>, Problem> {
        let mut table = self.table(Millis(task.started_at_ms));
        table.evict_ended(self.kind, vhost);
        table.check_room(self.kind, vhost, &task)?;
        table.started += 1;
        // With the time, an ID from before a restart names no new task.
        task.id = format!("{:x}-{}", task.started_at_ms, table.started);
        if let Some(node) = cluster::id_of(&task.node) {
            task.id = format!("{}{NODE_SEPARATOR}{node}", task.id);
        }
        let entry = Arc::new(TaskEntry {
            tenant: Tenant {
                vhost,
                fairness_key: task.fairness_key.clone(),
            },
            status: watch::Sender::new(task),
            cancelled: Notify::new(),
        });
        table.entries.push(Arc::clone(&entry));
        Ok(ReservedTask {
            tasks: self,
            entry,
            is_kept: false,
        })
    }

    pub(crate) fn of(&self, vhost: VhostId, queue: &str, now: Millis) -> Vec<Arc<TaskEntry>> {
        let table = self.table(now);
        let is_of_queue =
            |it: &&Arc<TaskEntry>| it.tenant.vhost == vhost && it.status.borrow().queue == queue;
        table.entries.iter().filter(is_of_queue).cloned().collect()
    }

    /// The running tasks of a virtual host, except dry runs.
    pub(crate) fn active(&self, vhost: VhostId, now: Millis) -> Vec<Task> {
        let table = self.table(now);
        let running = table
            .entries
            .iter()
            .filter(|it| it.tenant.vhost == vhost && it.is_running());
        running
            .map(|it| it.task())
            .filter(|it| !it.dry_run)
            .collect()
    }

    /// The table, without the tasks that are no longer kept.
    fn table(&self, now: Millis) -> MutexGuard<'_, TaskTable> {
        let mut table = self.table.lock();
        table.entries.retain(|it| {
            let ended_at_ms = it.status.borrow().ended_at_ms;
            ended_at_ms.is_none_or(|it| now.0 < it + KEPT_MS)
        });
        table
    }
}

impl TaskTable {
    /// Keeps the tasks that ended last, because their clients may not have read the result yet.
    fn evict_ended(&mut self, kind: TaskKind, vhost: VhostId) {
        let in_vhost = self.entries.iter().filter(|it| it.tenant.vhost == vhost);
        let ended = in_vhost.filter_map(|it| Some((it.status.borrow().ended_at_ms?, it)));
        let mut ended: Vec<_> = ended.collect();
        collections::sort_by_key(&mut ended, |it| it.0);
        let mut by_tenant = HashMap::new();
        let mut kept = 0;
        let mut evicted = Vec::new();
        for (_, entry) in ended.into_iter().rev() {
            let of_tenant = by_tenant.entry(&entry.tenant).or_insert(0);
            if *of_tenant < ENDED_PER_TENANT_MAX && kept < kind.limits().ended {
                *of_tenant += 1;
                kept += 1;
            } else {
                evicted.push(Arc::as_ptr(entry));
            }
        }
        self.entries
            .retain(|it| !evicted.contains(&Arc::as_ptr(it)));
    }

    fn check_room(&self, kind: TaskKind, vhost: VhostId, new: &Task) -> Result<(), Problem> {
        let running = self.entries.iter().filter(|it| it.is_running());
        let in_vhost = running.clone().filter(|it| it.tenant.vhost == vhost);
        let in_vhost: Vec<_> = in_vhost.map(|it| it.task()).collect();
        check_conflict(kind, &in_vhost, new)?;
        let limits = kind.limits();
        let of_tenant = in_vhost
            .iter()
            .filter(|it| it.fairness_key == new.fairness_key);
        let (limit, scope) = if in_vhost.len() >= limits.per_vhost {
            (limits.per_vhost, "in a virtual host".to_owned())
        } else if of_tenant.count() >= limits.per_tenant {
            let scope = match &new.fairness_key {
                Some(key) => format!("for the tenant {key:?}"),
                None => "whose filter has no tenant".to_owned(),
            };
            (limits.per_tenant, scope)
        } else if running.count() >= limits.total && !in_vhost.is_empty() {
            // Every virtual host can run one task.
            (limits.total, "in all".to_owned())
        } else {
            return Ok(());
        };
        Err(Problem::new(
            StatusCode::TOO_MANY_REQUESTS,
            kind.terms().too_many,
            format!("a node runs at most {limit} {kind}s {scope}"),
            "wait for one to end, or cancel one",
        ))
    }
}

impl ReservedTask<'_> {
    pub(crate) fn keep(mut self) -> Arc<TaskEntry> {
        self.is_kept = true;
        Arc::clone(&self.entry)
    }
}

impl Drop for ReservedTask<'_> {
    fn drop(&mut self) {
        if !self.is_kept {
            let mut table = self.tasks.table.lock();
            table.entries.retain(|it| !Arc::ptr_eq(it, &self.entry));
            // A cancellation may already wait for the task.
            (self.entry.status).send_modify(|it| it.state = State::Cancelled);
        }
    }
}

impl TaskEntry {
    pub(crate) fn task(&self) -> Task {
        self.status.borrow().clone()
    }

    fn is_running(&self) -> bool {
        self.status.borrow().state == State::Running
    }

    /// Stops the task after its current step, and waits for that.
    pub(crate) async fn cancel(&self) {
        self.cancelled.notify_one();
        let mut status = self.status.subscribe();
        drop(status.wait_for(|task| task.state != State::Running).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(tasks: &Tasks, vhost: u32, queue: &str) -> Option<Arc<TaskEntry>> {
        let task = Task {
            queue: queue.to_owned(),
            state: State::Running,
            ..Task::default()
        };
        tasks
            .reserve(VhostId(vhost), task)
            .ok()
            .map(ReservedTask::keep)
    }

    #[test]
    fn an_id_names_its_node_and_a_withdrawn_task_frees_its_queue() {
        let tasks = Tasks::new(TaskKind::Redrive);
        for (node, id) in [("tanda", None), ("tanda@12", Some(NodeId(12)))] {
            let task = Task {
                node: node.to_owned(),
                state: State::Running,
                ..Task::default()
            };
            let reservation = tasks.reserve(VhostId(0), task).unwrap();
            assert_eq!(node_of(&reservation.entry.task().id), id);
        }
    }

    #[test]
    fn running_tasks_are_limited_per_queue_virtual_host_and_broker() {
        let tasks = Tasks::new(TaskKind::Redrive);
        let accepted = |vhost| {
            let queues = ["a", "a", "b", "c", "d", "e"];
            queues.map(|queue| add(&tasks, vhost, queue).is_some())
        };
        for vhost in 0..4 {
            assert_eq!(accepted(vhost), [true, false, true, true, true, false]);
        }
        assert_eq!(accepted(4), [true, false, false, false, false, false]);
    }

    fn add_for(tasks: &Tasks, key: usize) -> Option<Arc<TaskEntry>> {
        let task = Task {
            fairness_key: Some(key.to_string()),
            state: State::Running,
            ..Task::default()
        };
        tasks.reserve(VhostId(0), task).ok().map(ReservedTask::keep)
    }

    #[test]
    fn removals_of_one_queue_are_limited_per_tenant_and_virtual_host() {
        let tasks = Tasks::new(TaskKind::Removal);
        let accepted = |key| (0..40).filter_map(|_| add_for(&tasks, key)).count();
        assert_eq!(Vec::from_iter((0..8).map(accepted)), [32; 8]);
        assert_eq!(accepted(8), 0);
        assert!(add(&tasks, 1, "a").is_some());
    }

    #[test]
    fn short_removals_evict_neither_another_tenants_result_nor_a_later_one() {
        let tasks = Tasks::new(TaskKind::Removal);
        let end = |entry: &TaskEntry, at| {
            (entry.status).send_modify(|it| (it.state, it.ended_at_ms) = (State::Done, Some(at)));
        };
        let [other, long] = [0, 1].map(|key| add_for(&tasks, key).unwrap());
        end(&other, 0);
        for _ in 0..=TaskKind::Removal.limits().ended {
            end(&add_for(&tasks, 1).unwrap(), 1);
        }
        end(&long, 2);
        add_for(&tasks, 1).unwrap();
        let kept = tasks.of(VhostId(0), "", Millis(2));
        assert_eq!(kept.len(), ENDED_PER_TENANT_MAX + 2);
        assert!(Arc::ptr_eq(&kept[0], &other) && Arc::ptr_eq(&kept[1], &long));
    }

    #[test]
    fn ended_tasks_are_kept_briefly() {
        let tasks = Tasks::new(TaskKind::Redrive);
        for n in 0..2 * ENDED_PER_TENANT_MAX {
            let entry = add(&tasks, u32::from(n == 0), "a").unwrap();
            (entry.status).send_modify(|it| (it.state, it.ended_at_ms) = (State::Done, Some(0)));
        }
        add(&tasks, 0, "a").unwrap();
        let kept = |now| tasks.table(Millis(now)).entries.len();
        assert_eq!(
            [kept(KEPT_MS - 1), kept(KEPT_MS)],
            [ENDED_PER_TENANT_MAX + 2, 1]
        );
    }
}
