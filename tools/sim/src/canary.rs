//! The list of canaries.

macro_rules! canaries {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A deliberate bug in the simulator's glue code, to verify that the invariants detect it.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub enum Canary {
            /// No bug.
            #[default]
            None,
            $($(#[$doc])* $name,)*
        }

        impl Canary {
            /// Every bug.
            pub const ALL: &[Self] = &[$(Self::$name),*];
        }
    };
}

canaries! {
    /// Syncs do nothing, so effects are released before their records are on disk.
    SyncLies,
    /// One write in sixteen is dropped.
    LostWrites,
    /// One batch of acks in twenty is confirmed but dropped.
    ForgottenAcks,
    /// An engine accepts the settlements of former lease holders.
    LateSettlements,
    /// One batch of messages in twenty is confirmed but dropped.
    ForgottenMessages,
    /// One delivery in fifty reaches its session twice.
    RepeatedDelivery,
    /// Syncs of the page file do nothing, so snapshots reference pages that are not on disk.
    UnsyncedPages,
    /// Syncs of snapshot files do nothing, so a snapshot is published before it is on disk.
    UnsyncedSnapshots,
    /// A page overwrites the previous slot, as if that were free.
    ReusedSlot,
    /// Deliveries are reported as sent as soon as they reach the session.
    DrainedEarly,
    /// Purges are confirmed but dropped.
    ForgottenPurges,
    /// Backups omit records.
    BackupGaps,
    /// The leaders answer clients while a backup fixes the positions of the groups.
    UnpausedBackups,
    /// The deliveries of one turn are sorted by key.
    SortedDeliveries,
    /// A bit of delivered content is flipped without being detected.
    TurnedBits,
    /// Removing a file does nothing.
    KeptFiles,
    /// The result of `on_enqueue` is ignored.
    IgnoredScripts,
    /// Every `on_failure` decision becomes an immediate retry.
    ForgottenDecisions,
    /// Throttle declarations are dropped.
    ForgottenThrottles,
    /// Open connections are not notified of API key changes.
    StaleKeys,
    /// Revocations are confirmed but dropped.
    ForgottenRevocations,
    /// Connection timers never fire.
    NoTimers,
    /// A crash deletes the oldest segment, even if it is needed.
    FreedSegment,
    /// One binding in three is confirmed but dropped.
    ForgottenBindings,
    /// Rejected messages are dropped instead of dead-lettered.
    LostDeadLetters,
    /// AMQP messages are confirmed before they are on disk.
    EarlyConfirms,
    /// One redelivery in five is delivered twice.
    DoubleRequeues,
    /// Alternate exchange arguments are dropped.
    ForgottenAlternates,
    /// FireMQ messages are stored as transient.
    TransientFire,
    /// FireMQ messages are never marked as redelivered.
    FreshFire,
    /// The exclusive and auto-delete flags are dropped.
    ImmortalQueues,
    /// One counter addition in five is confirmed but dropped.
    ForgottenAdditions,
    /// One popped item in five is also put back in its list.
    DoubleItems,
    /// A fairness key changes in the records that one follower receives.
    AlteredRecords,
    /// A leader confirms messages before they are committed.
    UncommittedConfirms,
    /// A member loses its files in a crash, but keeps its identity.
    EmptiedDisk,
    /// A node answers reads of keys from its own cache.
    StaleReads,
    /// The leader's clock runs too fast.
    FastClock,
    /// A node starts from its wall clock instead of its anchor.
    IgnoredAnchor,
    /// A drain pauses the leader instead of handing its leadership over.
    AbruptDrain,
    /// The nodes get no packet with which they judge their links.
    UnfitLeaders,
    /// The target of a move confirms a part without storing its messages.
    DroppedPart,
    /// The target of a move keeps the messages that its source removes during the copy.
    DroppedChanges,
    /// A data group stores each relayed dead letter twice.
    RepeatedRelay,
    /// A data group confirms relayed dead letters without storing them.
    LostRelay,
    /// The meta leader confirms an unbind while nodes may still use the binding.
    EarlyUnbinds,
    /// An update is confirmed without the last of its changes.
    ForgottenSettings,
    /// A failed delivery of the settings workload is acknowledged instead.
    DiscardedFailures,
    /// The limit of a fairness key is one higher than requested.
    RaisedLimits,
    /// Pauses are confirmed but dropped.
    ForgottenPauses,
    /// A consumer of the settings workload gets two messages instead of unlimited credit.
    UnusedSlots,
    /// Cancellations are confirmed but dropped.
    ForgottenCancellations,
    /// Releases are confirmed but dropped.
    ForgottenReleases,
    /// A deduplication key does not say how its message left.
    UnrecordedOutcomes,
    /// A removal ignores its filter.
    UnfilteredRemovals,
    /// A consumer's request for a cooldown only postpones its message.
    ForgottenCooldowns,
    /// A postponement uses an attempt.
    CountedPostponements,
    /// A queue is created without its `due-header`.
    IgnoredDueHeaders,
    /// Debounce removes a new message instead of the one that waits.
    RemovedNewest,
    /// A queue's demand is one too high while a message could start.
    RaisedDemand,
    /// The message of an occurrence is stored twice.
    RepeatedOccurrences,
    /// The engines read a wall clock that is two seconds ahead.
    EarlySchedules,
    /// The broker sees one ordering group where the publisher has named several.
    MergedGroups,
    /// An auto-ack delivery leaves its queue, but does not reach its consumer.
    WithheldDeliveries,
    /// A consumer with a throttle gets nothing from a slow disk.
    StalledThrottles,
    /// Keys lack the tenant that a publisher has named.
    IgnoredTenants,
    /// Debounce replaces no message that its publisher has delayed.
    KeptPredecessors,
    /// Every tenant has weight 1.
    EqualWeights,
    /// A queue with `fairness: time` shares deliveries.
    IgnoredJobTimes,
    /// A worker's credit is one lower than its prefetch.
    LoweredCredit,
    /// A tenant that needs a trial gets its oldest job, as if it had no cooldown.
    SkippedTrials,
    /// Every job costs 1.
    IgnoredCosts,
    /// A throttle allows half of its rate.
    HalvedLimits,
    /// Cheap jobs overtake costly ones.
    CheapJobsFirst,
    /// The jobs of a paused tenant hold back those of the others.
    BlockingPauses,
    /// A bucket's own limit is confirmed but dropped.
    ForgottenBucketLimits,
    /// A bucket's own limit stays after its removal.
    KeptBucketLimits,
    /// A queue keeps deduplication keys for longer than its policy says.
    KeptKeys,
    /// A compaction reports its end while it is still copying.
    UnfinishedCompactions,
    /// The restore of a queue does not search its named dead-letter queue.
    IgnoredDeadLetters,
    /// Some jobs of a batch reach the broker without its name.
    UncountedJobs,
    /// The requests to close a batch are dropped.
    ForgottenCloses,
    /// A strict close is sent as an ordinary one.
    LenientCloses,
    /// The cancellations of batches are confirmed but dropped.
    UncancelledBatches,
    /// A final job is stored as soon as its batch is closed.
    EarlyFinalJobs,
    /// A batch is closed without its final job.
    LostFinalJobs,
    /// A batch that finishes at once gets two final jobs.
    RepeatedFinalJobs,
    /// The end of a batch resets its tenant's weight.
    ResetWeights,
    /// A queue remembers batches for longer than their retention.
    KeptBatches,
    /// A worker's settlements do not name their deliveries.
    UnnamedDeliveries,
    /// A worker's new subscription lists none of the deliveries that it holds.
    ForgottenHeldJobs,
    /// A worker's new subscription does not resume its former one.
    ForgottenResumptions,
    /// An acknowledgement loses its result.
    LostResults,
}

impl Canary {
    /// Whether a run with this canary may draw settings.
    pub(crate) const fn draws_settings(self) -> bool {
        matches!(
            self,
            Self::None
                | Self::ForgottenSettings
                | Self::DiscardedFailures
                | Self::RaisedLimits
                | Self::ForgottenPauses
                | Self::UnusedSlots
                | Self::ForgottenCancellations
                | Self::ForgottenReleases
                | Self::UnrecordedOutcomes
                | Self::UnfilteredRemovals
        )
    }

    /// Whether this is a bug that the timing workload must find.
    pub(crate) const fn is_of_timing(self) -> bool {
        matches!(
            self,
            Self::ForgottenCooldowns
                | Self::CountedPostponements
                | Self::IgnoredDueHeaders
                | Self::RemovedNewest
                | Self::RaisedDemand
                | Self::RepeatedOccurrences
                | Self::EarlySchedules
        )
    }

    /// Whether this is a bug that the batch workload must find.
    pub(crate) const fn is_of_batches(self) -> bool {
        matches!(
            self,
            Self::ForgottenCloses
                | Self::UncancelledBatches
                | Self::EarlyFinalJobs
                | Self::LostFinalJobs
                | Self::RepeatedFinalJobs
                | Self::IgnoredCosts
        )
    }

    /// Whether this is a bug that the workers must find.
    pub(crate) const fn is_of_workers(self) -> bool {
        matches!(
            self,
            Self::UnnamedDeliveries | Self::ForgottenHeldJobs | Self::ForgottenResumptions
        )
    }

    /// The `cost-header` of a queue whose jobs have their costs in `header`.
    pub(crate) fn cost_header(self, header: &str) -> &str {
        if self == Self::IgnoredCosts {
            "absent"
        } else {
            header
        }
    }

    /// The name on the command line, such as `sync-lies`.
    #[must_use]
    pub fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            name.extend((letter.is_uppercase() && !name.is_empty()).then_some('-'));
            name.push(letter.to_ascii_lowercase());
        }
        name
    }
}
