//! Cluster status and rebalancing settings of a single node.

use crate::leader::Cx;
use crate::record::catalog::CatalogRecord;
use crate::{ClusterStatus, Engine, Millis, Rebalancing};

impl Engine {
    pub(crate) fn set_rebalancing(&mut self, cx: &mut Cx<'_>, rebalancing: Rebalancing) {
        let pause_ends_at = match rebalancing {
            Rebalancing::Paused { pause_ms } => cx.now.after_ms(pause_ms),
            Rebalancing::Enabled | Rebalancing::Disabled => Millis(0),
        };
        let next_queue_id = self.state.queues.next_id().0;
        self.commit(
            cx,
            CatalogRecord::Shard {
                next_queue_id,
                rebalancing,
                pause_ends_at,
            },
        );
    }

    pub(crate) fn cluster_status(&self, now: Millis) -> ClusterStatus {
        let (mode, ends_at) = self.state.settings.rebalancing();
        let over = ends_at <= now;
        let (rebalancing, pause_ends_at) = match mode {
            Rebalancing::Paused { .. } if over => (Rebalancing::Enabled, Millis(0)),
            mode @ (Rebalancing::Enabled | Rebalancing::Paused { .. } | Rebalancing::Disabled) => {
                (mode, ends_at)
            }
        };
        ClusterStatus {
            rebalancing,
            pause_ends_at,
            queue_leaderships: self.state.queues.sources(),
        }
    }
}
