//! The compaction of a node: that of each of its groups, and the directories that no group uses.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use tanda_model::GroupId;
use tanda_node::{CompactionProgress, CompactionStage, CompactionStatus};
use tokio::{
    sync::{Mutex, oneshot},
    task::spawn_blocking,
    time::{Instant, timeout_at},
};

use super::{Control, NodeMonitor, monitor::STATUS_TIMEOUT};
use crate::{cluster::group_dirs, storage::data_dir::damaged_path};

/// How long the node may take to delete a directory, once its groups are compacted.
const DELETION_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts and follows the compactions of this node.
#[derive(Debug)]
pub struct NodeCompaction {
    node: NodeMonitor,
    state: Mutex<State>,
}

#[derive(Clone, Copy, Debug)]
enum State {
    NotStarted,
    Running,
    /// Since this time, only an unused directory remains.
    Deleting(Instant),
    Done,
}

impl NodeCompaction {
    /// Creates the state of a node that has started no compaction.
    pub fn new(node: NodeMonitor) -> Self {
        Self {
            node,
            state: Mutex::new(State::NotStarted),
        }
    }

    /// Starts a compaction in each group. One that is running starts again.
    pub async fn begin(&self) {
        let mut state = self.state.lock().await;
        let shard = &self.node.shard;
        for inbox in shard.members.replicas().iter().chain([&shard.inbox]) {
            inbox.ask(Control::Compact);
        }
        *state = State::Running;
    }

    /// The status of the newest compaction; `None` if this process has started none.
    pub async fn status(&self) -> Option<CompactionStatus> {
        let mut state = self.state.lock().await;
        match *state {
            State::NotStarted => None,
            State::Running | State::Deleting(_) => Some(self.poll(&mut state).await),
            State::Done => Some(Ok(CompactionStage::Done.into())),
        }
    }

    async fn poll(&self, state: &mut State) -> CompactionStatus {
        let groups = self.node.shard.members.data_groups();
        let deadline = Instant::now() + STATUS_TIMEOUT;
        let mut total = CompactionProgress::from(CompactionStage::Done);
        for group in groups.iter().copied().chain([GroupId::META]) {
            let status = self.poll_group(group, deadline).await;
            let progress = status.unwrap_or_else(|| Ok(CompactionStage::Starting.into()))?;
            total.stage = total.stage.min(progress.stage);
            total.remaining_bytes += progress.remaining_bytes;
        }
        if total.stage != CompactionStage::Done {
            *state = State::Running;
            return Ok(total);
        }
        let mut data_dir = self.node.disk.path().to_owned();
        data_dir.pop();
        let unused = spawn_blocking(move || unused_directory(&data_dir, &groups)).await;
        let unused = unused.unwrap_or_else(|error| Err(error.into()));
        let unused = unused.map_err(|it| format!("the data directory cannot be read: {it}"))?;
        match (unused, *state) {
            (None, _) => {
                *state = State::Done;
                return Ok(total);
            }
            (Some(path), State::Deleting(since)) if since.elapsed() > DELETION_TIMEOUT => {
                return Err(format!(
                    "{} holds old data that the node does not use; unless a backup is running, \
                     move it away, or delete it if you need not salvage it",
                    path.display()
                ));
            }
            (Some(_), State::Deleting(_)) => {}
            (Some(_), _) => *state = State::Deleting(Instant::now()),
        }
        Ok(CompactionStage::Erasing.into())
    }

    /// `None` while the group's member starts, stops or does not answer.
    async fn poll_group(&self, group: GroupId, deadline: Instant) -> Option<CompactionStatus> {
        let inbox = self.node.shard.inbox_of(group)?;
        let (reply, answer) = oneshot::channel();
        inbox.ask(Control::Compaction(reply));
        let status = timeout_at(deadline, answer).await.ok()?.ok()?;
        if status.is_none() {
            // The member has opened its directory after the compaction began.
            inbox.ask(Control::Compact);
        }
        status
    }
}

/// The directory of a damaged log, or of a replica that is not one of `groups`.
fn unused_directory(data_dir: &Path, groups: &[GroupId]) -> io::Result<Option<PathBuf>> {
    let damaged = damaged_path(data_dir);
    if damaged.try_exists()? {
        return Ok(Some(damaged));
    }
    let is_unused = |path: &PathBuf| {
        groups
            .iter()
            .all(|it| group_dirs::path_of(data_dir, *it) != *path)
    };
    Ok(group_dirs::directories(data_dir)?
        .into_iter()
        .find(is_unused))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tanda_test_support::TempDir;

    use super::*;

    #[test]
    fn every_directory_with_old_data_is_found() {
        let dir = TempDir::new();
        fs::create_dir_all(dir.join("groups/1")).unwrap();
        for name in ["damaged", "groups/2", "groups/1.deleted"] {
            let unused = || unused_directory(dir.path(), &[GroupId(1)]).unwrap();
            fs::create_dir(dir.join(name)).unwrap();
            assert_eq!(unused(), Some(dir.join(name)));
            fs::remove_dir(dir.join(name)).unwrap();
            assert_eq!(unused(), None);
        }
    }
}
