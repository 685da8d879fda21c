//! Rebuilds a node whose data is damaged: it moves its log aside and joins again as a new node.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use tanda_model::{ClusterView, OwnState};
use tokio::{sync::watch, task::spawn_blocking};

use super::ClusterFile;
use crate::{
    config::Config,
    storage::data_dir::{DataDir, DataDirError, damaged_path, mark_cluster_version},
};

/// Moves the log aside if the node has peers from which to copy the data. Returns whether it did.
///
/// # Errors
/// If the directory cannot be read or changed.
pub fn begin(config: &Config, damage: &str) -> Result<bool, DataDirError> {
    if config.cluster_listen.is_none() || config.ephemeral {
        return Ok(false);
    }
    if ClusterFile::read(&config.data_dir)?.is_none_or(|it| it.peers.is_empty()) {
        return Ok(false);
    }
    DataDir::open(&config.data_dir)?.set_aside()?;
    tracing::error!(
        damage,
        kept_in = %damaged_path(&config.data_dir).display(),
        "this node's data is damaged, so it copies the data from its cluster again; check the disk"
    );
    Ok(true)
}

/// Records the node's cluster, and deletes its damaged log once that cluster has made up for it.
pub async fn follow(
    data_dir: PathBuf,
    mut stored: Option<ClusterFile>,
    mut views: watch::Receiver<Arc<ClusterView>>,
) {
    let earlier_id = stored.as_ref().map(|it| it.cluster_id);
    let mut has_damaged = damaged_path(&data_dir).exists();
    let mut marked_version = 1;
    views.mark_changed();
    while views.changed().await.is_ok() {
        let view = Arc::clone(&views.borrow_and_update());
        let Some(own) = view.own_id.and_then(|id| view.node(id)) else {
            continue;
        };
        if view.version > marked_version {
            marked_version = view.version;
            let mark = move |it: &Path| mark_cluster_version(it, marked_version);
            run(&data_dir, "record the cluster's version", mark).await;
        }
        let newest = ClusterFile::of(&view);
        // Only a current node's membership is known to be on its disk.
        if view.own_state == OwnState::Current && stored.as_ref() != Some(&newest) {
            stored = Some(newest.clone());
            run(&data_dir, "record the node's cluster", move |it| {
                newest.write(it)
            })
            .await;
        }
        // A disk alarm would block the publishers of all nodes.
        let is_due = view.own_state == OwnState::Current || own.is_disk_short;
        if has_damaged && is_due && earlier_id == Some(view.cluster_id) {
            has_damaged = false;
            let remove = |it: &Path| fs::remove_dir_all(damaged_path(it));
            run(&data_dir, "delete the damaged log", remove).await;
        }
    }
}

async fn run(
    data_dir: &Path,
    action: &'static str,
    work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
) {
    let path = data_dir.to_owned();
    if let Ok(Err(error)) = spawn_blocking(move || work(&path)).await {
        tracing::warn!(%error, data_dir = %data_dir.display(), "cannot {action}");
    }
}
