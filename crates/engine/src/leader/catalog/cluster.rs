//! Cluster status and rebalancing settings of a single node.

use tanda_model::{ClusterStatus, Millis, Rebalancing};

use super::Decision;
use crate::leader::store::QueueStore;
use crate::record::catalog::CatalogRecord;

pub(crate) struct ClusterAdmin<'a>(pub(crate) &'a QueueStore);

impl ClusterAdmin<'_> {
    pub(crate) fn set_rebalancing(&self, now: Millis, rebalancing: Rebalancing) -> Decision {
        let pause_ends_at = match rebalancing {
            Rebalancing::Paused { pause_ms } => now.after_ms(pause_ms),
            Rebalancing::Enabled | Rebalancing::Disabled => Millis(0),
        };
        let next_queue_id = self.0.queues().next_id().0;
        let record = CatalogRecord::Shard {
            next_queue_id,
            rebalancing,
            pause_ends_at,
        };
        Decision::new([record], ())
    }

    /// The rebalancing mode, and the end of its pause.
    pub(crate) fn mode(&self, now: Millis) -> (Rebalancing, Millis) {
        match self.0.state().settings.rebalancing() {
            (Rebalancing::Paused { .. }, ends_at) if ends_at <= now => {
                (Rebalancing::Enabled, Millis(0))
            }
            stored => stored,
        }
    }

    pub(crate) fn status(&self, now: Millis, queues: Vec<u32>) -> ClusterStatus {
        let (rebalancing, pause_ends_at) = self.mode(now);
        ClusterStatus {
            rebalancing,
            pause_ends_at,
            queues,
        }
    }
}
