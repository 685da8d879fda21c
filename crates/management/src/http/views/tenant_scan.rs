//! Samples one fairness key in the queues that a caller may read or inspect.

use std::collections::BTreeMap;

use serde::Deserialize;
use tanda_model::{
    Permission, VhostId,
    manage::{tenant::TenantSample, work::SampleTenant},
};

use super::queue_rows;
use crate::http::auth::AuthContext;
use crate::http::protocol::Problem;
use crate::http::queries::{scan::QueueScan, vhosts};
use crate::http::state::ApiState;

/// The paths of a tenant.
pub(crate) const PATHS: [&str; 2] = [
    "/api/tanda/tenants/{key}",
    "/api/tanda/vhosts/{vhost}/tenants/{key}",
];

#[derive(Deserialize)]
pub(crate) struct TenantPath {
    pub(crate) vhost: Option<String>,
    pub(crate) key: String,
    pub(crate) idempotency_key: Option<String>,
}

pub(crate) struct TenantScan {
    pub(crate) vhost: VhostId,
    pub(crate) vhost_name: String,
    /// By name, and also the queues in which the key has nothing.
    pub(crate) samples: Vec<TenantSample>,
    /// The queues whose group has not answered, or that a move has paused.
    pub(crate) unavailable: Vec<String>,
}

impl TenantScan {
    pub(crate) async fn run(
        state: &ApiState,
        auth: &AuthContext,
        path: &TenantPath,
    ) -> Result<Self, Problem> {
        let principal = &auth.principal;
        let name = (path.vhost.as_deref()).unwrap_or_else(|| auth.default_vhost());
        auth.check(principal.can_see_vhost(name), "ShowTenant", name)?;
        let vhost = vhosts::id_of(state, name).await?;
        let _permit = queue_rows::scan_permit(state, principal).await?;
        let mut scan = QueueScan::begin(&state.client).await;
        let request = |from| SampleTenant {
            vhost,
            from,
            key: path.key.clone(),
            idempotency_key: path.idempotency_key.clone(),
        };
        let slices = scan.visit_despite_moves(request).await?;
        let silent = scan.unavailable_queues(Some(vhost)).await?;
        let mut all = BTreeMap::new();
        all.extend(silent.into_iter().map(|it| (it.name, None)));
        for sample in slices.into_iter().flatten() {
            // Both groups can list a moving queue, and at most one serves it.
            let known = all.entry(sample.name.clone()).or_default();
            if !sample.is_moving {
                *known = Some(sample);
            }
        }
        all.retain(|queue, _| {
            principal.can_inspect(name, queue)
                || principal.has_permission(Permission::Consume, name, queue)
        });
        let unavailable = all.iter().filter(|(_, sample)| sample.is_none());
        Ok(Self {
            vhost,
            vhost_name: name.to_owned(),
            unavailable: unavailable.map(|(name, _)| name.to_string()).collect(),
            samples: all.into_values().flatten().collect(),
        })
    }
}
