//! What each cluster version adds (docs/development/formats/versions.md).

/// The newest cluster version of this release.
pub const CLUSTER_VERSION: u16 = 7;
/// The oldest cluster version at which an engine runs. A stopped cluster rises to it at its start.
pub const CLUSTER_VERSION_MIN: u16 = 6;

macro_rules! features {
    ($($(#[$doc:meta])* $name:ident since $version:literal,)*) => {
        /// Records or requests that an earlier release cannot read. Nodes use them only once the
        /// cluster version includes them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Feature {
            $($(#[$doc])* $name,)*
        }

        impl Feature {
            /// The first cluster version that has this feature.
            #[inline]
            pub const fn version(self) -> u16 {
                match self {
                    $(Self::$name => $version,)*
                }
            }
        }

        $(const _: () = assert!(Feature::$name.is_in(CLUSTER_VERSION), "raise CLUSTER_VERSION");)*
    };
}

features! {
    /// A user's password can have RabbitMQ's PBKDF2 hash.
    Pbkdf2Hashes since 7,
    /// In a new queue, an idempotency key belongs to its tenant.
    KeysOfTenants since 7,
    /// A refusal names the option that a queue cannot honour.
    OptionRefusals since 7,
    /// A tenant can be paused in a whole virtual host.
    TenantPauses since 7,
    /// The removal of a user or an API key can be refused, because it is the last administrator.
    LastAdministrator since 7,
    /// Parameters record which entries of `[[users]]` each node has applied.
    AppliedUsers since 7,
    /// The request `SetOwnSchedule`.
    OwnSchedules since 7,
    /// A batch can fail, and can be cancelled after its final job was stored.
    FailedJobBatches since 7,
    /// The event `Cancelled` of a subscription.
    CancelNotices since 7,
    /// Reports and links, their settings, and the grant `track`.
    Reports since 7,
    /// The request `BoundedPurge`.
    BoundedPurges since 7,
    /// The request `SelectLanes`.
    LaneSelections since 7,
    /// The request `ShowThrottleVariant`.
    ThrottleVariants since 7,
    /// The meta group logs the throttles that the data groups declare.
    LoggedDeclarations since 7,
}

impl Feature {
    /// Whether a cluster of this version may use the feature.
    #[inline]
    pub const fn is_in(self, cluster_version: u16) -> bool {
        cluster_version >= self.version()
    }
}
