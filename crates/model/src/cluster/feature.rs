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
    /// A queue can have any setting, and the meta group reports those of all queues.
    AllSettings since 2,
    /// A backup includes the engine's clock.
    BackupClock since 2,
    /// A blob keeps the chunks of its upload.
    BlobChunks since 2,
    /// A move copies a queue before it pauses it.
    CopyBeforePause since 2,
    /// A settlement can postpone or abandon a message, and is refused for a superseded lease.
    ExtendedSettlements since 2,
    /// A handover or move passes on the remaining reclaim graces.
    GraceHandover since 2,
    /// Each node routes the publishes of its own clients.
    LocalRouting since 2,
    /// The log keeps the waiting dead letters of a deleted queue.
    LoggedOrphans since 2,
    /// Messages can be imported, removed, changed, and selected by ID or error.
    MessageRequests since 2,
    /// The management of one node can call that of another.
    NodeCalls since 2,
    /// Policies have queue types, and one request stores several policies.
    PolicyEntries since 2,
    /// A queue has pauses, and limits of single fairness keys.
    QueueControls since 2,
    /// A third node relays the packets of a failed link.
    RelayedLinks since 2,
    /// A virtual host has its own API keys, runtime configuration and throttles.
    VhostScopes since 2,

    /// The meta group sends a data group only the changes of the catalog that it may lack.
    CatalogChanges since 3,
    /// A data group can get throttle tokens that it uses once in every window.
    Allotments since 3,
    /// The source of a move accepts several requests for chunks at a time.
    CopyWindow since 3,
    /// One request to the meta group completes the deletion of a queue.
    AwaitDeletion since 3,
    /// One list covers the policies, placements, settings or counts of all virtual hosts.
    CatalogSlices since 3,
    /// A settlement can postpone a message without an attempt, and fairness keys have cooldowns.
    Cooldowns since 3,
    /// A queue's record includes the declared throttles.
    DeclaredThrottles since 3,
    /// A removal can forget deduplication keys, and a fairness key can be part of a selector.
    KeyRemoval since 3,
    /// Any text can spell the parts of a key.
    KeySyntax since 3,
    /// Queues have a ledger.
    Ledger since 3,
    /// A filter can select dead letters by the queue that they left.
    OriginFilter since 3,
    /// A data group serves only under a policy lease.
    PolicyLeases since 3,
    /// A request can ask for the creator of a queue.
    QueueCreator since 3,
    /// Groups exchange letters in stamped batches, and targets keep receipts.
    Receipts since 3,
    /// A node can ask for only the samples that have changed.
    SampleChanges since 3,
    /// A data group reports the settings of its queues in batches.
    SettingsReports since 3,
    /// Nodes exchange their sync times, and measure their round trips.
    Timings since 3,
    /// Records have the time from which a message's TTL counts.
    TtlStart since 3,
    /// Queues have schedules.
    Schedules since 3,
    /// Every leader completes the deletion of a marked virtual host.
    VhostDeletionMarks since 3,
    /// Requests can read [`crate::manage::work::WorkStats`].
    WorkStats since 3,
    /// Nodes agree on which of them refreshes the token of a UI session.
    SessionRefresh since 3,

    /// A backup saves all groups as of one moment.
    BackupPhases since 4,
    /// The part `fairness-key` of a new ordering or deduplication key sees the queue's header.
    TenantKeys since 4,
    /// A cron pattern can need both of its day fields to match.
    CronBothDays since 4,
    /// A duplicate can be the cause of a schedule's miss.
    DuplicateMisses since 4,
    /// The log tells a delay that follows a delivery from a publisher's delay.
    ConsumerDelays since 4,
    /// The meta group reports a new target of waiting letters before it sends one there.
    RouteVersions since 4,
    /// Requests can read [`crate::manage::work::TimingFaults`].
    TimingFaults since 4,
    /// Requests can read a [`crate::manage::shares::ShareReport`].
    DueShares since 4,
    /// A data group can own a throttle, and its tokens follow its queues and its speed.
    ThrottleOwners since 4,
    /// Throttles and fairness can count the costs of jobs.
    Costs since 4,
    /// A bucket of a throttle can have its own limits.
    ThrottleOverrides since 4,
    /// A request can store the messages of a backup in a queue.
    QueueRestore since 4,
    /// Nodes probe their links, and exchange their faults and their fitness to lead.
    Fitness since 4,
    /// The leader logs the expiry of deduplication keys.
    KeyExpiry since 4,
    /// The record of an exchange says whether pub/sub has created it implicitly.
    ImplicitExchanges since 4,
    /// A deduplication key remembers how its message left, and a tag of its fairness key.
    KeyOutcomes since 4,
    /// A removal can end leases.
    ForcedRemoval since 4,
    /// A request can read one fairness key in all queues.
    TenantReports since 4,
    /// Queues have job batches.
    JobBatches since 4,
    /// Requests can delete a queue that is idle, and list implicit exchanges.
    Pruning since 4,

    /// The records of a throttle, and its overrides, name their unit.
    ThrottleUnits since 5,
    /// A request for tokens names its tenants, and the answer can say why a job must wait.
    TenantGrants since 5,
    /// Requests can read [`crate::throttle::faults::ThrottleFaults`].
    ThrottleFaults since 5,
    /// Requests can read what fills the memory of a virtual host.
    VhostMemory since 5,
    /// Requests can list the queues that are too large to move by themselves.
    LargeQueues since 5,
    /// A close checks its final job, and a deletion spares the queues that final jobs need.
    FinalJobChecks since 5,
    /// A cancelled batch can block its name, and a redrive leaves its dead letters.
    BlockedBatches since 5,
    /// A restore can ask which jobs a queue knows by their deduplication keys.
    KnownJobs since 5,
    /// Requests can read the times, types and tenants of [`crate::manage::times`].
    JobTimes since 5,

    /// The log has the [`crate::LeaseOwner`] of a lease, and requests can name it.
    LeaseOwners since 6,
    /// One request creates an imported queue with all its settings.
    QueueImport since 6,
    /// Requests can read a [`crate::throttle::faults::Starvation`].
    Starvation since 6,
    /// Requests can find a [`crate::manage::tenant::NamedJob`], and read when counts were reset.
    TenantSearches since 6,
    /// Requests can read a [`crate::manage::failures::FailureReport`].
    FailureFindings since 6,
    /// The reply to a declaration counts the delayed messages.
    DelayedCounts since 6,
    /// Every leader knows [`crate::EngineConfig::default_queue_type`].
    DefaultQueueType since 6,
    /// A request for tokens can say that jobs within the limits wait behind one above a limit.
    MixedGrants since 6,
    /// Letters can wait for [`crate::dead_letter::relay::Obstacle::returns_to`].
    ReturnLists since 6,

    /// A user's password can have RabbitMQ's PBKDF2 hash.
    Pbkdf2Hashes since 7,
}

impl Feature {
    /// Whether a cluster of this version may use the feature.
    #[inline]
    pub const fn is_in(self, cluster_version: u16) -> bool {
        cluster_version >= self.version()
    }
}
