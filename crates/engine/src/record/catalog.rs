//! Records that change the catalog: everything but queued messages, key-value data and throttles.

use tanda_model::ids::ExchangeId;
use tanda_model::{ConfigChange, Millis, QueueId, Rebalancing, ReplayError};
use tanda_routing::TopologyRecord;

use super::api_keys::ApiKeyRecord;
use super::control::ControlRecord;
use super::orphan::OrphanRecord;
use super::parameter::ParameterRecord;
use super::queue::QueueRecord;
use super::reader::{Header, Reader};
use super::topology::{self, put_exchanges, read_exchanges};
use super::users::UserRecord;
use super::{Kind, begin, runtime_config};

/// One catalog record.
#[derive(Clone, Debug)]
pub(crate) enum CatalogRecord {
    /// A queue and its dead-letter queue were created or updated.
    Queue(Box<QueueRecord>),
    QueueDeleted {
        id: QueueId,
        /// `QueueId(0)` if the queue has no dead-letter queue.
        dead_letters: QueueId,
        /// Auto-delete exchanges that lost their last binding.
        exchanges: Vec<ExchangeId>,
    },
    Config(ConfigChange),
    Shard {
        next_queue_id: u32,
        rebalancing: Rebalancing,
        pause_ends_at: Millis,
    },
    ApiKey(ApiKeyRecord),
    User(UserRecord),
    Topology(TopologyRecord),
    Parameter(ParameterRecord),
    Orphan(OrphanRecord),
    Control(ControlRecord),
}

impl CatalogRecord {
    /// Replaces the contents of `out` with this record.
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        match self {
            Self::Queue(record) => record.encode(out, now),
            Self::ApiKey(record) => record.encode(out, now),
            Self::User(record) => record.encode(out, now),
            Self::Topology(record) => topology::encode(record, out, now),
            Self::Parameter(record) => record.encode(out, now),
            Self::Control(record) => record.encode(out, now),
            Self::Orphan(record) => record.encode(out, now),
            Self::QueueDeleted {
                id,
                dead_letters,
                exchanges,
            } => {
                begin(out, Kind::QueueDeleted, *id, now);
                out.extend_from_slice(&dead_letters.0.to_be_bytes());
                if !exchanges.is_empty() {
                    put_exchanges(out, exchanges);
                }
            }
            Self::Config(change) => runtime_config::encode(change, out, now),
            Self::Shard {
                next_queue_id,
                rebalancing,
                pause_ends_at,
            } => {
                begin(out, Kind::Shard, QueueId(0), now);
                out.extend_from_slice(&next_queue_id.to_be_bytes());
                let (mode, pause_ms) = match *rebalancing {
                    Rebalancing::Enabled => (0, 0),
                    Rebalancing::Paused { pause_ms } => (1, pause_ms),
                    Rebalancing::Disabled => (2, 0),
                };
                out.push(mode);
                out.extend_from_slice(&pause_ms.to_be_bytes());
                out.extend_from_slice(&pause_ends_at.0.to_be_bytes());
            }
        }
    }

    pub(crate) fn to_bytes(&self, now: Millis) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes, now);
        bytes
    }

    /// Reads the body of a record whose header has been read.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the caller dispatches on all kinds"
    )]
    pub(crate) fn decode(header: Header, reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        Ok(match header.kind {
            Kind::Queue => Self::Queue(Box::new(QueueRecord::decode(header.queue, reader)?)),
            Kind::QueueDeleted => Self::QueueDeleted {
                id: header.queue,
                dead_letters: QueueId(reader.u32()?),
                exchanges: if reader.has_more() {
                    read_exchanges(reader)?
                } else {
                    Vec::new()
                },
            },
            Kind::Config | Kind::VhostConfig => {
                Self::Config(runtime_config::decode(header.kind, reader)?)
            }
            Kind::Shard => Self::Shard {
                next_queue_id: reader.u32()?,
                rebalancing: match (reader.u8()?, reader.u64()?) {
                    (0, _) => Rebalancing::Enabled,
                    (1, pause_ms) => Rebalancing::Paused { pause_ms },
                    (2, _) => Rebalancing::Disabled,
                    (n, _) => {
                        return Err(reader.problem(&format!("rebalancing mode {n} is unknown")));
                    }
                },
                pause_ends_at: reader.millis()?,
            },
            Kind::ApiKey => Self::ApiKey(ApiKeyRecord::decode_key(reader)?),
            Kind::BoundApiKey => Self::ApiKey(ApiKeyRecord::decode_bound_key(reader)?),
            Kind::Acl => Self::ApiKey(ApiKeyRecord::decode_acl(reader)?),
            Kind::User => Self::User(UserRecord::decode_user(reader)?),
            Kind::Permission => Self::User(UserRecord::decode_permission(reader)?),
            Kind::Vhost => Self::Topology(topology::decode_vhost(reader)?),
            Kind::Exchange => Self::Topology(topology::decode_exchange(reader)?),
            Kind::Binding => Self::Topology(topology::decode_binding(reader)?),
            Kind::Parameter => Self::Parameter(ParameterRecord::decode(reader)?),
            Kind::Control => Self::Control(ControlRecord::decode(header.queue, reader)?),
            Kind::Orphan => Self::Orphan(OrphanRecord::decode_added(header.queue, reader)?),
            Kind::OrphansRemoved => {
                Self::Orphan(OrphanRecord::Removed(header.queue, reader.positions()?))
            }
            kind => return Err(reader.problem(&format!("{kind:?} is not a catalog record"))),
        })
    }
}

impl From<ApiKeyRecord> for CatalogRecord {
    fn from(record: ApiKeyRecord) -> Self {
        Self::ApiKey(record)
    }
}

impl From<UserRecord> for CatalogRecord {
    fn from(record: UserRecord) -> Self {
        Self::User(record)
    }
}

impl From<ParameterRecord> for CatalogRecord {
    fn from(record: ParameterRecord) -> Self {
        Self::Parameter(record)
    }
}

impl From<TopologyRecord> for CatalogRecord {
    fn from(record: TopologyRecord) -> Self {
        Self::Topology(record)
    }
}
