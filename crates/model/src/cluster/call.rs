//! Calls between the engines of different groups. Their nodes carry them without reading them.
//!
//! A call leaves only after the caller's records are committed, and may be lost. Repeating one does
//! no harm.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::cluster::allotment::AllotmentRequest;
use crate::cluster::catalog::{
    ByteLimit, CatalogChanges, SettingsReport, Shared, SharedConfig, Survey, config_bytes,
};
use crate::cluster::copy::{CopyChunk, CopyRequest};
use crate::cluster::throttle::{
    Grant, GrantRequest, HistoryChunk, HistoryCursor, TenantCost, ThrottleId,
};
use crate::dead_letter::letter::{Arrival, Letter, Message};
use crate::dead_letter::relay::{LetterBatch, Outcome, RouteVersion};
use crate::{GroupId, Millis, QueueId, Subject};

/// A request from one engine to another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Call(pub CallKind);

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Return(pub ReturnKind);

/// The field of a variant that no node sends. It keeps the numbers of the later variants, and no
/// bytes decode to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retired {}

/// The contents of a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum CallKind {
    /// From the meta group. A group refuses an epoch below the highest that it has seen.
    Order {
        /// Orders from later meta leaders have higher epochs.
        epoch: u64,
        /// The command.
        order: Order,
    },
    /// Retired.
    Arrive(Retired),
    /// To the meta group: this queue was deleted.
    Deleted(QueueId),
    /// Retired.
    Relay(Retired),
    /// Retired.
    Tokens(Retired),
    /// Retired.
    Updated(Retired),
    /// To the meta group: messages that leave a queue.
    RelayBatch(Box<LetterBatch<Letter>>),
    /// From the meta group: messages for the group's queues.
    ArriveBatch(Box<LetterBatch<Arrival>>),
    /// From a target's group: has this source removed its letters at these positions?
    CheckReceipts(QueueId, Vec<u64>),
    /// To the meta group: asks for a policy lease.
    RenewLease {
        /// The requesting group.
        group: GroupId,
        /// The group has received a change, and is applying it to its queues.
        is_applying: bool,
    },
    /// To the meta group: queues have these settings now.
    Settings(SettingsReport),
    /// Retired.
    Allot(Retired),
    /// Retired.
    Grants(Retired),
    /// Only a 0.1.6 node sends this.
    Allotments(AllotmentRequest),
    /// Like `RelayBatch`, unless a letter has a route that is newer than this version.
    RelayIfUnchanged(Box<LetterBatch<Letter>>, RouteVersion),
    /// To the meta group: asks for tokens, with the cost of each job that an ask names.
    TenantGrants(Box<GrantRequest>, Vec<TenantCost>),
    /// Like `TenantGrants`. Only a 0.1.6 node sends this.
    MixedGrants(Box<GrantRequest>, Vec<TenantCost>, Vec<bool>),
}

impl CallKind {
    /// The call that asks for tokens.
    pub fn of_grant_request(request: GrantRequest) -> Self {
        let costs = request.jobs.iter().flatten().map(|it| TenantCost {
            tenant: 0,
            cost: it.cost,
        });
        let costs = costs.collect();
        Self::TenantGrants(request.into(), costs)
    }
}

/// A command from the meta group to a data group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Order {
    /// Retired.
    Share(Retired),
    /// Asks for the use of quotas, and for the ids of all queues if `with_queues`.
    Survey {
        /// The current quotas on stored bytes.
        limits: Vec<ByteLimit>,
        /// Whether to list the queues.
        with_queues: bool,
    },
    /// Asks whether the group has a queue.
    Check(QueueId),
    /// Creates a queue from its record, unless it exists.
    Create(Bytes),
    /// Retired.
    Export(Retired),
    /// Retired.
    Import(Retired),
    /// Serves a frozen queue.
    Activate {
        /// The queue to serve.
        queue: QueueId,
        /// The [stamp](crate::Located::as_of) of the move.
        since: u64,
    },
    /// Deletes a queue if it is frozen or a partial copy.
    Drop(QueueId),
    /// Retired.
    KeepGraces(Retired),
    /// Replaces the group's copy of the catalog.
    ShareWithConfig(Box<Shared>, SharedConfig),
    /// Reads a chunk of a moving queue.
    ReadCopy(CopyRequest),
    /// Stores a chunk of a moving queue.
    StoreCopy(Box<CopyChunk>),
    /// Stops tracking the changes of a queue whose move has failed.
    EndCopy(QueueId),
    /// Updates a copy of the catalog.
    ShareChanges(Box<CatalogChanges>),
    /// Ends the ownership of a throttle, and reads a chunk of its history.
    RecallThrottle(ThrottleId, HistoryCursor),
}

/// The contents of a [`Return`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReturnKind {
    /// The call succeeded.
    Done,
    /// The group cannot do that now.
    Busy,
    /// The group lacks the queue.
    Missing,
    /// The queue is too large to move.
    TooLarge,
    /// The group has seen this later epoch.
    Fenced(u64),
    /// The result of [`Order::Survey`].
    Surveyed(Survey),
    /// Retired.
    Exported(Retired),
    /// Retired.
    Relayed(Retired),
    /// Retired.
    Granted(Retired),
    /// Retired.
    ExportedWithGraces(Retired),
    /// The result of [`Order::ReadCopy`].
    Copied(Box<CopyChunk>),
    /// The source of a copy cannot read a page or a content.
    Unreadable,
    /// A survey, and the publishes that each quota on stored bytes has refused since the last one.
    SurveyedWithRefusals(Survey, Vec<(Subject, u64)>),
    /// One for each letter or arrival.
    Outcomes(Vec<Outcome>),
    /// One for each position of [`CallKind::CheckReceipts`].
    LettersGone(Vec<bool>),
    /// This group must answer the check.
    SourceIn(GroupId),
    /// The source of the check was deleted, and any of these groups may have its last letters.
    SourceDeleted(Vec<GroupId>),
    /// Whether [`CallKind::RenewLease`] was granted.
    Lease(bool),
    /// Retired.
    Allotted(Retired),
    /// [`CallKind::RelayIfUnchanged`] has stored nothing, and the routes have this version now.
    RoutesChanged(RouteVersion),
    /// One grant for each ask, whether the grantor lacks the group's declarations, and chunks of
    /// histories. The group owns a throttle once it has the last chunk.
    Delegated(Vec<Grant>, bool, Vec<(ThrottleId, HistoryChunk)>),
    /// The result of [`Order::RecallThrottle`].
    Recalled(HistoryChunk),
}

/// The memory of one entry of a list, besides its contents.
pub(super) const ENTRY_BYTES: usize = 128;

impl CallKind {
    /// The call that sends letters to the meta group.
    pub fn relay(batch: LetterBatch<Letter>) -> Self {
        Self::RelayBatch(Box::new(batch))
    }

    /// The letters that this call sends to the meta group.
    pub fn letters(&self) -> &[Letter] {
        if let Self::RelayBatch(batch) | Self::RelayIfUnchanged(batch, _) = self {
            &batch.items
        } else {
            &[]
        }
    }
}

impl ReturnKind {
    /// The outcome of each of the `sent` letters, if the result has one.
    pub fn outcomes(result: Option<Self>, sent: usize) -> Vec<Option<Outcome>> {
        let mut outcomes = match result {
            Some(Self::Outcomes(all)) => all.into_iter().map(Some).collect(),
            _ => Vec::new(),
        };
        outcomes.resize(sent, None);
        outcomes
    }
}

impl Call {
    /// Approximate memory usage.
    pub fn weight_bytes(&self) -> usize {
        let of = |it: &Message| ENTRY_BYTES + it.content.len();
        match &self.0 {
            CallKind::Order { order, .. } => match order {
                Order::ShareWithConfig(it, config) => {
                    it.weight_bytes() + config_bytes(&config.changes)
                }
                Order::ShareChanges(it) => it.weight_bytes(),
                Order::StoreCopy(chunk) => chunk.bytes(),
                Order::Create(record) => record.len(),
                Order::Survey { limits, .. } => limits.len() * ENTRY_BYTES,
                Order::Check(_)
                | Order::Share(_)
                | Order::Export(_)
                | Order::Import(_)
                | Order::KeepGraces(_)
                | Order::Activate { .. }
                | Order::ReadCopy(_)
                | Order::EndCopy(_)
                | Order::RecallThrottle(..)
                | Order::Drop(_) => 0,
            },
            CallKind::ArriveBatch(all) => all.items.iter().map(|it| of(&it.message)).sum(),
            CallKind::RelayBatch(all) | CallKind::RelayIfUnchanged(all, _) => {
                all.items.iter().map(|it| of(&it.message)).sum()
            }
            CallKind::CheckReceipts(_, positions) => size_of_val(positions.as_slice()),
            CallKind::TenantGrants(it, _) | CallKind::MixedGrants(it, ..) => {
                it.tokens.asks.len() * ENTRY_BYTES
            }
            CallKind::Allotments(it) => it.asks.len() * ENTRY_BYTES,

            CallKind::Deleted(_)
            | CallKind::RenewLease { .. }
            | CallKind::Arrive(_)
            | CallKind::Relay(_)
            | CallKind::Tokens(_)
            | CallKind::Updated(_)
            | CallKind::Allot(_)
            | CallKind::Grants(_) => 0,
            CallKind::Settings(it) => it
                .queues
                .iter()
                .map(|(_, queue)| queue.memory_bytes())
                .sum(),
        }
    }

    /// When the source read the chunk of a moving queue that this call carries.
    pub const fn part_read_at(&self) -> Option<Millis> {
        if let CallKind::Order {
            order: Order::StoreCopy(chunk),
            ..
        } = &self.0
        {
            Some(chunk.read_at)
        } else {
            None
        }
    }

    /// Whether only an engine that still leads may send this call.
    pub const fn needs_leadership(&self) -> bool {
        matches!(&self.0, CallKind::Order { order, .. } if !matches!(order, Order::Survey { .. }))
    }
}

impl Return {
    /// Whether only an engine that still leads may send this result. The meta group verifies what
    /// a survey reports, and a new leader allows for the leases that a deposed one grants.
    pub const fn needs_leadership(&self) -> bool {
        !matches!(
            self.0,
            ReturnKind::Surveyed(_) | ReturnKind::SurveyedWithRefusals(..) | ReturnKind::Lease(_)
        )
    }

    /// Approximate memory usage.
    pub fn weight_bytes(&self) -> usize {
        if let ReturnKind::Copied(chunk) = &self.0 {
            chunk.bytes()
        } else if let ReturnKind::Recalled(chunk) = &self.0 {
            chunk.fields.len()
        } else if let ReturnKind::Delegated(_, _, chunks) = &self.0 {
            chunks.iter().map(|(_, it)| it.fields.len()).sum()
        } else {
            0
        }
    }
}
