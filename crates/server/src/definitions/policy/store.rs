//! Reads and writes policies with the requests that the cluster's version allows.

use tanda_engine::{
    PolicyKind, TopologyCode, TopologyError, VhostId,
    manage::policy::{ListPolicies, ListPolicyEntries, PolicyEntry, SetPolicies, SetPolicy},
};

use crate::{admin_handle::AdminError, definitions::target::Admin};

/// The cluster version that stores queue types, and several policies at once.
pub(super) const ENTRIES_VERSION: u16 = 2;

/// The policies and operator policies of a virtual host.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn list(
    admin: &mut impl Admin,
    vhost: VhostId,
) -> Result<Vec<PolicyEntry>, AdminError> {
    if admin.cluster_version() >= ENTRIES_VERSION {
        return admin.ask(ListPolicyEntries { vhost }).await;
    }
    let (mut all, vhost) = (Vec::new(), Some(vhost));
    for kind in [PolicyKind::Operator, PolicyKind::Regular] {
        let listed = admin.ask(ListPolicies { vhost, kind }).await?;
        all.extend(listed.into_iter().map(|(_, it)| PolicyEntry::new(kind, it)));
    }
    Ok(all)
}

/// Stores all of the policies or none, and returns whether one is new.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn set(
    admin: &mut impl Admin,
    vhost: VhostId,
    entries: Vec<PolicyEntry>,
) -> Result<Result<bool, TopologyError>, AdminError> {
    if admin.cluster_version() >= ENTRIES_VERSION {
        return admin.ask(SetPolicies { vhost, entries }).await;
    }
    let feature = match <[_; 1]>::try_from(entries) {
        Ok(
            [
                PolicyEntry {
                    kind,
                    policy,
                    queue_types: None,
                },
            ],
        ) => {
            return admin
                .ask(SetPolicy {
                    vhost,
                    kind,
                    policy,
                })
                .await;
        }
        Ok(_) => "limit a policy to some queue types",
        Err(_) => "change these policies together",
    };
    let text = format!(
        "the cluster cannot {feature} until its upgrade is complete; run `tanda cluster finalize` \
         first"
    );
    Ok(Err(TopologyError {
        code: TopologyCode::PreconditionFailed,
        text,
    }))
}
