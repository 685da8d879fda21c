//! Calls between the engines of different groups. Their nodes carry them without reading them.
//!
//! A call leaves only after the caller's records are committed, and may be lost. Repeating one does
//! no harm.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::cluster::allotment::Allotment;
use crate::cluster::copy::{CopyChunk, CopyRequest};
use crate::cluster::throttle::{
    AllotmentRequest, GrantRequest, HistoryChunk, HistoryCursor, ThrottleId,
};
use crate::dead_letter::relay::{LetterBatch, Outcome, RouteVersion};
use crate::{
    ConfigChange, DeadLetterReason, Form, GroupId, KeyPart, MessageId, Millis, ParameterKey,
    QueueId, Subject, ThrottleSpec, VhostId,
};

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
    /// To the meta group: asks for allotments.
    Allotments(AllotmentRequest),
    /// Like `RelayBatch`, unless a letter has a route that is newer than this version.
    RelayIfUnchanged(Box<LetterBatch<Letter>>, RouteVersion),
    /// To the meta group: asks for tokens, with [`GrantRequest::tenants`].
    TenantGrants(Box<GrantRequest>, Vec<super::throttle::TenantCost>),
    /// Like `TenantGrants`, and adds [`GrantRequest::mixed`].
    MixedGrants(
        Box<GrantRequest>,
        Vec<super::throttle::TenantCost>,
        Vec<bool>,
    ),
}

impl CallKind {
    /// The call that asks for tokens.
    pub fn of_grant_request(request: GrantRequest) -> Self {
        let tenants = request.tenants();
        let mixed = request.mixed();
        match mixed.contains(&true) {
            true => Self::MixedGrants(request.into(), tenants, mixed),
            false => Self::TenantGrants(request.into(), tenants),
        }
    }

    /// The inverse of [`Self::of_grant_request`].
    pub fn into_grant_request(self) -> Option<GrantRequest> {
        if let Self::MixedGrants(request, tenants, mixed) = self {
            Some(request.with_tenants(&tenants).with_mixed(&mixed))
        } else if let Self::TenantGrants(request, tenants) = self {
            Some(request.with_tenants(&tenants))
        } else {
            None
        }
    }
}

/// The current settings of some queues of a data group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SettingsReport {
    /// The reporting group.
    pub group: GroupId,
    /// The index in that group's log. A delayed report has a lower one.
    pub as_of: u64,
    /// Each queue with its settings.
    pub queues: Vec<(QueueId, crate::settings::QueueDefinition)>,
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
    /// One for each ask of [`CallKind::Allotments`].
    Allotted(Vec<Allotment>),
    /// [`CallKind::RelayIfUnchanged`] has stored nothing, and the routes have this version now.
    RoutesChanged(RouteVersion),
    /// One grant for each ask, whether the grantor lacks the group's declarations, and chunks of
    /// histories. The group owns a throttle once it has the last chunk.
    Delegated(Vec<Grant>, bool, Vec<(ThrottleId, HistoryChunk)>),
    /// The result of [`Order::RecallThrottle`].
    Recalled(HistoryChunk),
}

/// The part of the catalog that data groups need.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Shared {
    /// All virtual hosts.
    pub vhosts: Vec<(VhostId, String)>,
    /// Policies and the metadata of virtual hosts.
    pub parameters: Vec<(ParameterKey, Bytes)>,
    /// Empty.
    pub retired: Vec<Retired>,
    /// The quotas on stored bytes.
    pub limits: Vec<ByteLimit>,
    /// The throttles that other groups declare, each with its [`ThrottleSpec::signature`].
    pub throttles: Vec<(String, Vec<KeyPart>)>,
}

/// The present values of everything that has changed since a group last confirmed its copy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CatalogChanges {
    /// The new virtual hosts.
    pub vhosts: Vec<(VhostId, String)>,
    /// Policies and the metadata of virtual hosts; `None` for a removed one.
    pub parameters: Vec<(ParameterKey, Option<Bytes>)>,
    /// Entries of the runtime configuration.
    pub config: Vec<ConfigChange>,
    /// [`Shared::limits`], if a quota has changed.
    pub limits: Option<Vec<ByteLimit>>,
    /// [`Shared::throttles`], if a group's declarations have changed.
    pub throttles: Option<Vec<(String, Vec<KeyPart>)>>,
}

/// The runtime configuration that a data group may lack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedConfig {
    /// Sorted by scope and key.
    pub changes: Vec<ConfigChange>,
    /// Whether `changes` has all entries, so that the group removes any others.
    pub is_complete: bool,
}

/// A quota on stored bytes, and what the other groups use of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ByteLimit {
    /// Whose quota it is.
    pub subject: Subject,
    /// The limit in bytes.
    pub max: u64,
    /// The bytes that the other groups store.
    pub elsewhere: u64,
}

/// A data group's report on its quota usage and queues.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Survey {
    /// The bytes that the group stores for each subject of a quota.
    pub stored_bytes: Vec<(Subject, u64)>,
    /// Each queue, in order, and whether it is frozen.
    pub queues: Option<Vec<(QueueId, bool)>>,
    /// Higher than the id of any queue that the group has had.
    pub next_id: u32,
}

/// A message that leaves its queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Letter {
    /// The virtual host of the source queue.
    pub vhost: VhostId,
    /// The message.
    pub message: Message,
    /// Its destination.
    pub address: Address,
}

/// The destination of a [`Letter`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Address {
    /// A dead letter. Its content is as the source queue has it.
    Exchange {
        /// Why the message left its queue.
        reason: DeadLetterReason,
        /// The name of that queue.
        source: String,
        /// The dead-letter exchange.
        exchange: String,
        /// Replaces the message's routing key.
        routing_key: Option<String>,
        /// The source keeps the message until its target queues have stored it.
        at_least_once: bool,
    },
    /// A redriven message. A dry run only checks that the queue exists.
    Queue {
        /// The target queue.
        name: String,
        /// Whether to skip storing the message.
        is_dry_run: bool,
    },
}

/// A message in transit between groups.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// The id in `source`. A target detects duplicates by these two fields.
    pub id: MessageId,
    /// The queue that the message leaves.
    pub source: QueueId,
    /// The encoding of `content`.
    pub form: Form,
    /// The stored content.
    pub content: Bytes,
    /// The encoded attributes.
    pub attributes: Bytes,
    /// The fairness key.
    pub key: String,
    /// The weight of the fairness key.
    pub weight: u32,
    /// The priority.
    pub priority: u8,
    /// The time until the message is ready.
    pub delay_ms: u64,
    /// The message's own time to live.
    pub ttl_ms: Option<u64>,
}

/// A message for some queues of one group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Arrival {
    /// The message.
    pub message: Message,
    /// Each queue, and whether the message has been in it before.
    pub queues: Vec<(QueueId, bool)>,
    /// The message is redriven, not dead-lettered.
    pub is_redrive: bool,
}

/// A data group's exchange with the grantor of throttle tokens.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TokenRequest {
    /// The requesting group.
    pub group: GroupId,
    /// All throttles that the group's queues have, if the grantor may not know them.
    pub declared: Option<Vec<ThrottleSpec>>,
    /// Grants that have ended: the id, and the tokens used.
    pub reports: Vec<(u64, u32)>,
    /// The buckets for which the group needs tokens.
    pub asks: Vec<Ask>,
}

/// A request for tokens from one bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ask {
    /// The throttle's qualified name.
    pub name: String,
    /// The definition of the throttle's key.
    pub key: Vec<KeyPart>,
    /// The bucket is the one that messages without a key value share.
    pub shared: bool,
    /// The encoded key values that select the bucket.
    pub values: Bytes,
    /// The number of tokens wanted.
    pub tokens: u32,
}

/// The answer to an [`Ask`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    /// The group may use these tokens.
    Tokens {
        /// Identifies the grant in [`TokenRequest::reports`].
        id: u64,
        /// The number of tokens.
        count: u32,
    },
    /// The bucket has no capacity.
    Wait {
        /// The time after which to ask again.
        ms: u64,
    },
    /// Tokens that exceed a limit, so only one job may use them.
    AboveLimit {
        /// As for `Tokens`.
        id: u64,
        /// The job's cost.
        count: u32,
    },
    /// The job costs more than this limit, and other tenants use the bucket.
    Busy(crate::ThrottleLimit),
    /// The meta group has no memory for another bucket.
    OutOfBuckets,
}

/// The memory of one entry of a list, besides its contents.
const ENTRY_BYTES: usize = 128;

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

impl Shared {
    fn weight_bytes(&self) -> usize {
        let parameters = self.parameters.iter().map(|(_, value)| value.len());

        let values = parameters.map(|len| len + ENTRY_BYTES);
        self.vhosts.len() * ENTRY_BYTES + values.sum::<usize>()
    }
}

impl CatalogChanges {
    fn weight_bytes(&self) -> usize {
        let values = self.parameters.iter().filter_map(|(_, it)| it.as_ref());
        (self.vhosts.len() + self.parameters.len()) * ENTRY_BYTES
            + values.map(Bytes::len).sum::<usize>()
            + config_bytes(&self.config)
    }
}

fn config_bytes(changes: &[ConfigChange]) -> usize {
    let bytes = |it: &ConfigChange| it.key.len() + it.value.as_ref().map_or(0, String::len);
    changes.iter().map(|it| bytes(it) + ENTRY_BYTES).sum()
}
