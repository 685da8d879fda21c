//! Keeps a node's directory unchanged while its cluster runs at a version that this release lacks.

use std::{fs, path::Path, time::Duration};

use tanda_model::CLUSTER_VERSION_MIN;
use tokio::time::sleep;

use super::{
    ClusterFile,
    link::{LinkSettings, has_earlier_release},
    secrets,
};
use crate::{
    config::Config,
    storage::data_dir::{damaged_path, marked_cluster_version, shard_path},
};

const ASK_EVERY: Duration = Duration::from_millis(500);
/// The error is logged again after this many rounds.
const LOG_EVERY: usize = 60;

/// If the directory is below [`CLUSTER_VERSION_MIN`], waits until no peer runs an earlier release.
/// Call it before the directory is opened. The start reports any file that cannot be read.
pub async fn wait_for_earlier_nodes(config: &Config, on_waiting: impl Fn(&str)) {
    let Some(peers) = peers_of_old_directory(&config.data_dir) else {
        return;
    };
    let (Some(_), Ok(Some(secrets))) = (&config.cluster_listen, secrets::read(config)) else {
        return;
    };
    let settings = LinkSettings::new(secrets);
    for round in 0.. {
        let Some(peer) = find_earlier_node(&settings, &peers).await else {
            return;
        };
        let problem = tanda_cluster::earlier_node_problem(peer);
        if round % LOG_EVERY == 0 {
            tracing::error!("{problem}");
        }
        on_waiting(&problem);
        sleep(ASK_EVERY).await;
    }
}

fn peers_of_old_directory(path: &Path) -> Option<Vec<String>> {
    // A node that has lost its log has a new identity, which has no version yet.
    fs::read_dir(shard_path(path)).ok()?.next()?.ok()?;
    if damaged_path(path).exists() {
        return None;
    }
    let file = ClusterFile::read(path).ok()??;
    (marked_cluster_version(path)? < CLUSTER_VERSION_MIN).then_some(file.peers)
}

async fn find_earlier_node<'a>(settings: &LinkSettings, peers: &'a [String]) -> Option<&'a str> {
    for peer in peers {
        if has_earlier_release(settings.clone(), peer).await {
            return Some(peer);
        }
    }
    None
}
