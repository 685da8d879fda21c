//! Policies and other parameters.

pub use crate::parameter::name_set::NameSet;
pub use crate::parameter::policy::{PolicyEntry, QueueTypes};
pub use crate::throttle::overrides::ThrottleOverride;
use crate::{ParameterKey, Policy, PolicyKind, TopologyError, VhostId, VhostInfo, VhostMetadata};

/// The most policies and parameters of one virtual host, and the most global parameters.
pub const SCOPE_PARAMETERS_MAX: usize = 1_000;

family! { Policy:
    /// Creates or replaces a policy. The reply says whether it is new, and is sent once the policy
    /// applies to all queues and exchanges that it matches.
    SetPolicy {
        /// The virtual host.
        vhost: VhostId,
        /// Policy or operator policy.
        kind: PolicyKind,
        /// The policy.
        policy: Policy,
    } -> Result<bool, TopologyError>;

    /// Deletes a policy. The reply says whether it existed.
    ClearPolicy {
        /// The virtual host.
        vhost: VhostId,
        /// Policy or operator policy.
        kind: PolicyKind,
        /// The policy's name.
        name: String,
    } -> bool;

    /// Lists policies by virtual host and name.
    ListPolicies {
        /// `None` selects all virtual hosts.
        vhost: Option<VhostId>,
        /// Policies or operator policies.
        kind: PolicyKind,
    } -> Vec<(VhostId, Policy)>;

    /// Replaces a virtual host's metadata.
    SetVhostMetadata {
        /// The virtual host.
        vhost: VhostId,
        /// The metadata.
        metadata: VhostMetadata,
    } -> Result<(), TopologyError>;

    /// Lists all virtual hosts by name, with their metadata.
    ListVhostMetadata {} -> Vec<(VhostInfo, VhostMetadata)>;

    /// Creates or replaces a parameter that the engine does not interpret. The reply says whether
    /// it is new.
    SetParameter {
        /// The key.
        key: ParameterKey,
        /// The value, by convention JSON.
        value: String,
    } -> Result<bool, TopologyError>;

    /// Deletes such a parameter. The reply says whether it existed.
    ClearParameter {
        /// The key.
        key: ParameterKey,
    } -> bool;

    /// Lists such parameters by component and name.
    ListParameters {
        /// `None` selects the global parameters.
        vhost: Option<VhostId>,
    } -> Vec<(ParameterKey, String)>;

    /// Creates or replaces policies of one virtual host: all or none, also across a crash. The
    /// reply says whether one is new, and is sent once they apply.
    SetPolicies {
        /// The virtual host.
        vhost: VhostId,
        /// Of two entries with one kind and name, the later applies.
        entries: Vec<PolicyEntry>,
    } -> Result<bool, TopologyError>;

    /// Lists the policies of both kinds, each kind by name.
    ListPolicyEntries {
        /// The virtual host.
        vhost: VhostId,
    } -> Vec<PolicyEntry>;

    /// Sets an override, or deletes it if it has no limits. The reply has the bucket's previous
    /// override, and is sent once every group has the change.
    SetThrottleOverride {
        /// The virtual host.
        vhost: VhostId,
        /// The override.
        entry: ThrottleOverride,
    } -> Result<Vec<crate::ThrottleLimit>, TopologyError>;

    /// Lists overrides, in no particular order.
    ListThrottleOverrides {
        /// `None` selects all virtual hosts.
        vhost: Option<VhostId>,
        /// Only the buckets with this value in some part.
        value: Option<String>,
    } -> Vec<(VhostId, ThrottleOverride)>;
    /// Pauses a tenant in every queue that is neither exclusive nor an automatic dead-letter queue.
    /// It never shortens such a pause. The reply is sent once the pause applies.
    PauseTenant {
        /// The virtual host.
        vhost: VhostId,
        /// The fairness key.
        key: String,
        /// `None` = until a resume.
        duration_ms: Option<u64>,
    } -> Result<(), TopologyError>;
    /// Ends such a pause, and leaves those of single queues.
    ResumeTenant {
        /// The virtual host.
        vhost: VhostId,
        /// The fairness key.
        key: String,
    } -> ();
    /// Reports such a pause.
    ShowTenantPause {
        /// The virtual host.
        vhost: VhostId,
        /// The fairness key.
        key: String,
    } -> Option<super::controls::PauseReport>;
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let weight = |it: &Policy| it.name.len() + it.pattern.len() + it.definition.len();
        match self {
            Self::ListPolicies(all) => all.iter().map(|(_, it)| weight(it)).sum(),
            Self::ListPolicyEntries(all) => all.iter().map(PolicyEntry::weight_bytes).sum(),
            Self::ListVhostMetadata(all) => all
                .iter()
                .map(|(vhost, it)| vhost.name.len() + it.description.len())
                .sum(),
            Self::ListParameters(all) => {
                all.iter().map(|(key, it)| key.name.len() + it.len()).sum()
            }
            Self::ListThrottleOverrides(all) => all.iter().map(|it| it.1.weight_bytes()).sum(),
            Self::SetPolicy(_)
            | Self::SetThrottleOverride(_)
            | Self::PauseTenant(_)
            | Self::ResumeTenant(())
            | Self::ShowTenantPause(_)
            | Self::SetPolicies(_)
            | Self::ClearPolicy(_)
            | Self::SetVhostMetadata(_)
            | Self::SetParameter(_)
            | Self::ClearParameter(_) => 0,
        }
    }
}
