//! Policies and other parameters.

use crate::{ParameterKey, Policy, PolicyKind, TopologyError, VhostId, VhostInfo, VhostMetadata};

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
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::ListPolicies(all) => all
                .iter()
                .map(|(_, it)| it.name.len() + it.pattern.len() + it.definition.len())
                .sum(),
            Self::ListVhostMetadata(all) => all
                .iter()
                .map(|(vhost, it)| vhost.name.len() + it.description.len())
                .sum(),
            Self::ListParameters(all) => {
                all.iter().map(|(key, it)| key.name.len() + it.len()).sum()
            }
            Self::SetPolicy(_)
            | Self::ClearPolicy(_)
            | Self::SetVhostMetadata(_)
            | Self::SetParameter(_)
            | Self::ClearParameter(_) => 0,
        }
    }
}
