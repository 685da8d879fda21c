//! Generates every kind of administrative reply from a script.

use std::sync::Arc;

use tanda_model::{
    AclOf, AdminReply, AdminRequest, ApiKeyId, ApiKeyInfo, ApiKeyNotFound, Bootstrapped,
    BucketStats, CheckScriptsError, ClusterStatus, CreateApiKeyError, CreateQueueError, Defaults,
    DeleteQueueError, Grant, KeyKind, KeyPart, KeyStats, Millis, MissingThrottleKey, Permission,
    PermissionError, PutUserError, QueueCounts, QueueDetails, QueueExplanation, QueueNotFound,
    QueueSpec, QueueStats, QueueSummary, Rebalancing, RedriveError, Redriven, Removal,
    RuntimeConfigError, SetAclError, ThrottleLimit, ThrottleNotFound, ThrottleStats,
    ThrottleSummary, UpdateQueueError, UserReply,
};

use super::topology_replies;
use crate::script::Script;

/// Maximum entries in a list.
const LIST_MAX: usize = 40;

/// Generates a reply of one kind.
pub(super) type Generator = fn(&mut Script<'_>) -> AdminReply;

/// Script bytes from this value on select a reply that matches the request.
pub const FITTING: u8 = 64;

/// All kinds. Stored inputs select them by index, so add new ones at the end.
const ALL: [Generator; 38] = [
    CREATED,
    CREATE_REFUSED,
    UPDATE_REFUSED,
    UPDATED,
    DELETE_REFUSED,
    STATS,
    STATS_REFUSED,
    QUEUES,
    REDRIVEN,
    REDRIVE_REFUSED,
    CONFIG_REFUSED,
    CONFIG,
    CONFIG_LIST,
    CLUSTER_STATUS,
    PURGED,
    REBALANCING_SET,
    DELETED,
    CONFIG_SET,
    CONFIG_UNSET,
    INSPECTED,
    INSPECT_REFUSED,
    SCRIPTS_CHECKED,
    EXPLAINED,
    THROTTLE,
    THROTTLE_REFUSED,
    THROTTLE_BUCKET,
    BUCKET_REFUSED,
    KEY_CREATED,
    KEY_REFUSED,
    BOOTSTRAPPED,
    KEY_REVOKED,
    KEYS,
    ACL_SET,
    ACL_REFUSED,
    ACL,
    KEY_UNKNOWN,
    TOPOLOGY,
    USER,
];

const CREATED: Generator = |script| AdminReply::Created(Ok(text(script)));
const CREATE_REFUSED: Generator = |script| AdminReply::Created(Err(create_refused(script)));
const UPDATED: Generator = |_| AdminReply::Updated(Ok(()));
const UPDATE_REFUSED: Generator = |script| AdminReply::Updated(Err(update_refused(script)));
const SCRIPTS_CHECKED: Generator = |script| {
    let problem = text(script);
    AdminReply::ScriptsChecked(Err(CheckScriptsError::Refused { problem }))
};
const DELETED: Generator = |_| AdminReply::Deleted(Ok(()));
const DELETE_REFUSED: Generator = |_| AdminReply::Deleted(Err(DeleteQueueError::ReservedName));
const PURGED: Generator = |_| AdminReply::Purged(Ok(1));
const STATS: Generator = |script| AdminReply::Stats(Ok(stats(script)));
const STATS_REFUSED: Generator = |_| AdminReply::Stats(Err(QueueNotFound));
const INSPECTED: Generator = |script| AdminReply::Inspected(Ok(details(script)));
const INSPECT_REFUSED: Generator = |_| AdminReply::Inspected(Err(QueueNotFound));
const EXPLAINED: Generator = |script| AdminReply::Explained(Ok(explanation(script)));
const QUEUES: Generator = |script| {
    let summary = QueueSummary {
        group: tanda_model::GroupId::META,
        name: text(script),
        counts: counts(script),
    };
    AdminReply::Queues(vec![summary; script.pick(LIST_MAX)])
};
const HOMES: Generator = |script| {
    let home = (text(script).into(), tanda_model::GroupId(script.byte()));
    tanda_model::GroupReply::Homes(vec![home; script.pick(LIST_MAX)]).into()
};
const REDRIVEN: Generator = |script| {
    AdminReply::Redriven(Ok(Redriven {
        redriven: script.u64(),
        left_unclassified: script.u64(),
        rejected_by_script: script.u64(),
    }))
};
const REDRIVE_REFUSED: Generator = |_| AdminReply::Redriven(Err(RedriveError::NotDeadLetterQueue));
const CONFIG_SET: Generator = |_| AdminReply::ConfigSet(Ok(()));
const CONFIG_REFUSED: Generator = |_| AdminReply::ConfigSet(Err(RuntimeConfigError::Storage));
const CONFIG: Generator = |script| AdminReply::Config(Some(text(script)));
const CONFIG_UNSET: Generator = |_| AdminReply::Config(None);
const CONFIG_LIST: Generator = |script| {
    let entry = (text(script), text(script));
    AdminReply::ConfigList(vec![entry; script.pick(4)])
};
const CLUSTER_STATUS: Generator = |script| {
    AdminReply::ClusterStatus(ClusterStatus {
        rebalancing: Rebalancing::Disabled,
        pause_ends_at: Millis(script.u64()),
        queues: vec![u32::from(script.byte()); script.pick(4)],
    })
};
const CLUSTER_CHANGED: Generator = |_| AdminReply::ClusterChanged(Ok(()));
const REBALANCING_SET: Generator = |_| AdminReply::RebalancingSet;
const THROTTLE: Generator = |script| AdminReply::Throttle(Ok(throttle_stats(script)));
const THROTTLE_REFUSED: Generator = |_| AdminReply::Throttle(Err(ThrottleNotFound));
const THROTTLE_BUCKET: Generator = |script| AdminReply::ThrottleBucket(Ok(bucket(script)));
const BUCKET_REFUSED: Generator = |_| AdminReply::ThrottleBucket(Err(ThrottleNotFound));
const KEY_CREATED: Generator = |script| AdminReply::ApiKeyCreated(Ok(key(script)));
const KEY_REFUSED: Generator = |script| AdminReply::ApiKeyCreated(Err(key_refused(script)));
const BOOTSTRAPPED: Generator = |script| {
    let (key, replaced) = (key(script), Some(ApiKeyId(script.u64())));
    AdminReply::Bootstrapped(Ok(Bootstrapped::Made { key, replaced }))
};
const KEY_REVOKED: Generator = |script| AdminReply::ApiKeyRevoked(Removal::Done(key(script)));
const KEY_UNKNOWN: Generator = |script| match script.pick(2) {
    0 => AdminReply::ApiKeyRevoked(Removal::NotFound),
    _ => AdminReply::Acl(Err(ApiKeyNotFound)),
};
const KEYS: Generator = |script| {
    let key = key(script);
    AdminReply::ApiKeys(vec![key; script.pick(LIST_MAX)])
};
const ACL_SET: Generator = |script| AdminReply::AclSet(Ok(key(script)));
const ACL_REFUSED: Generator = |script| AdminReply::AclSet(Err(acl_refused(script)));
const ACL: Generator = |script| AdminReply::Acl(Ok(acl(script)));

const USER: Generator = |script| {
    AdminReply::User(match script.pick(8) {
        0 => UserReply::Put(Ok(true)),
        1 => UserReply::Put(Err(PutUserError::Storage)),
        2 => UserReply::Seeded(Ok(false)),
        3 => UserReply::Deleted(Removal::Done(())),
        4 => UserReply::Deleted(Removal::NotFound),
        5 => UserReply::Rehashed(true),
        6 => UserReply::PermissionsChanged(Ok(())),
        _ => UserReply::PermissionsChanged(Err(PermissionError::VhostNotFound)),
    })
};

const TOPOLOGY: Generator = |script| {
    let byte = script.byte();
    drawn(script, &topology_replies::ALL, byte)
};

/// The replies that the engine may give to a request.
fn fitting(request: &AdminRequest) -> &'static [Generator] {
    match request {
        AdminRequest::CreateQueue(_) => &[CREATED, CREATE_REFUSED],
        AdminRequest::UpdateQueue { .. } => &[UPDATED, UPDATE_REFUSED],
        AdminRequest::CheckScripts { .. } | AdminRequest::CheckVhostScripts { .. } => {
            &[SCRIPTS_CHECKED]
        }
        AdminRequest::DeleteQueue { .. } => &[DELETED, DELETE_REFUSED],
        AdminRequest::PurgeQueue { .. } => &[PURGED],
        AdminRequest::QueueStats { .. } => &[STATS, STATS_REFUSED],
        AdminRequest::InspectQueue { .. } => &[INSPECTED, INSPECT_REFUSED],
        AdminRequest::ThrottleStats { .. } => &[THROTTLE, THROTTLE_REFUSED],
        AdminRequest::ThrottleBucket { .. } => &[THROTTLE_BUCKET, BUCKET_REFUSED],
        AdminRequest::ListQueues(_) => &[QUEUES],
        AdminRequest::Group(_) => &[HOMES],
        AdminRequest::Redrive { .. } => &[REDRIVEN, REDRIVE_REFUSED],
        AdminRequest::SetConfig { .. } => &[CONFIG_SET, CONFIG_REFUSED],
        AdminRequest::GetConfig { .. } => &[CONFIG, CONFIG_UNSET],
        AdminRequest::ListConfig { .. } => &[CONFIG_LIST],
        AdminRequest::VhostConfig(..) => &[CONFIG_SET, CONFIG_REFUSED, CONFIG, CONFIG_LIST],
        AdminRequest::SetRebalancing(_) => &[REBALANCING_SET],
        AdminRequest::ClusterStatus => &[CLUSTER_STATUS],
        AdminRequest::ChangeCluster(_) => &[CLUSTER_CHANGED],
        AdminRequest::Explain { .. } => &[EXPLAINED],
        AdminRequest::CreateApiKey(_) | AdminRequest::CreateBoundApiKey { .. } => {
            &[KEY_CREATED, KEY_REFUSED]
        }
        AdminRequest::Bootstrap { .. } => &[BOOTSTRAPPED],
        AdminRequest::RevokeApiKey { .. } => &[KEY_REVOKED, KEY_UNKNOWN],
        AdminRequest::ListApiKeys => &[KEYS],
        AdminRequest::SetAcl { .. } => &[ACL_SET, ACL_REFUSED],
        AdminRequest::GetAcl { .. } => &[ACL, KEY_UNKNOWN],
        AdminRequest::User(_) => &[USER],
        AdminRequest::OpenVhost { .. }
        | AdminRequest::CreateVhost { .. }
        | AdminRequest::DeleteVhost { .. }
        | AdminRequest::ListVhosts
        | AdminRequest::DeclareExchange(_)
        | AdminRequest::DeleteExchange { .. }
        | AdminRequest::Bind(_)
        | AdminRequest::Unbind(_)
        | AdminRequest::ListExchanges { .. }
        | AdminRequest::ListBindings { .. }
        | AdminRequest::ListChannels { .. }
        | AdminRequest::Manage(_)
        | AdminRequest::CountVhost { .. }
        | AdminRequest::ListQueuesOf { .. }
        | AdminRequest::DeclareQueue(_)
        | AdminRequest::RemoveQueue { .. }
        | AdminRequest::RemoveIdleQueue { .. }
        | AdminRequest::RemoveOwnQueues
        | AdminRequest::Purge { .. } => &[TOPOLOGY],
    }
}

/// Generates any reply, including those that Fila cannot request.
pub fn any(script: &mut Script<'_>) -> AdminReply {
    let byte = script.byte();
    drawn(script, &ALL, byte)
}

/// Generates a reply to this request or, one time in four, any reply.
pub fn to(script: &mut Script<'_>, request: &AdminRequest) -> AdminReply {
    match script.byte() {
        byte @ 0..FITTING => drawn(script, &ALL, byte),
        byte => drawn(script, fitting(request), byte),
    }
}

fn drawn(script: &mut Script<'_>, kinds: &[Generator], byte: u8) -> AdminReply {
    let at = usize::from(byte) % kinds.len().max(1);
    kinds.get(at).unwrap_or(&REBALANCING_SET)(script)
}

/// Text that may be longer than a string of the protocol can be.
pub(super) fn text(script: &mut Script<'_>) -> String {
    let part = String::from_utf8_lossy(script.short()).into_owned();
    let times = match script.byte() {
        0xFF => 300,
        other => usize::from(other % 3),
    };
    part.repeat(times)
}

fn create_refused(script: &mut Script<'_>) -> CreateQueueError {
    match script.pick(7) {
        0 => CreateQueueError::AlreadyExists,
        1 => CreateQueueError::ReservedName,
        2 => CreateQueueError::ScriptsUnsupported,
        3 => CreateQueueError::ScriptRefused {
            problem: text(script),
        },
        4 => CreateQueueError::TooManyQueues { max: script.u32() },
        5 => CreateQueueError::VhostNotFound,
        _ => CreateQueueError::InvalidSetting {
            setting: "lease".to_owned(),
            problem: text(script),
        },
    }
}

fn update_refused(script: &mut Script<'_>) -> UpdateQueueError {
    match script.pick(4) {
        0 => UpdateQueueError::NotFound,
        1 => UpdateQueueError::ReservedName,
        2 => UpdateQueueError::ScriptRefused {
            problem: text(script),
        },
        _ => UpdateQueueError::Storage,
    }
}

pub(super) fn counts(script: &mut Script<'_>) -> QueueCounts {
    QueueCounts {
        depth: script.u64(),
        in_flight: u64::from(script.byte()),
        active_consumers: script.u32(),
        oldest_unclassified_at: Some(Millis(0)),
        ..QueueCounts::default()
    }
}

fn stats(script: &mut Script<'_>) -> QueueStats {
    let key = KeyStats {
        key: text(script),
        pending: script.u64(),
        deficit: i64::from(script.byte()) - 100,
        weight: script.u32(),
    };
    QueueStats {
        group: tanda_model::GroupId::META,
        counts: counts(script),
        keys: vec![key; script.pick(LIST_MAX)],
        quantum: script.u32(),
        throttles: vec![throttle(script); script.pick(3)],
    }
}

fn details(script: &mut Script<'_>) -> QueueDetails {
    QueueDetails {
        id: text(script),
        name: text(script),
        dead_letter_queue: None,
        parent: None,
        config: QueueSpec::default().resolve(&Defaults::default()),
        own_config: None,
        counts: counts(script),
    }
}

fn explanation(script: &mut Script<'_>) -> QueueExplanation {
    QueueExplanation {
        dead_letter_problem: None,
        name: text(script),
        counts: counts(script),
        consumers_ready: script.u32(),
        consumers_without_credit: 0,
        consumers_with_full_buffer: 0,
        next_due_at: None,
        next_lease_end_at: Some(Millis(script.u64())),
        groups_held: 0,
        last_script_error: Some(text(script)),
        oversized: script.u64(),
        first_oversized: None,
        details: Box::default(),
        throttles: vec![throttle(script); script.pick(3)],
        message: None,
    }
}

fn throttle(script: &mut Script<'_>) -> ThrottleSummary {
    let limit = ThrottleLimit {
        window_ms: script.u64(),
        max_deliveries: script.u64(),
    };
    let part = KeyPart {
        kind: match script.pick(3) {
            0 => KeyKind::FairnessKey,
            1 => KeyKind::Attribute,
            _ => KeyKind::Header,
        },
        name: "tenant".to_owned(),
    };
    ThrottleSummary {
        name: text(script),
        limits: vec![limit; script.pick(3)],
        key: vec![part; script.pick(3)],
        missing: MissingThrottleKey::SharedBucket,
        counts: tanda_model::ThrottleUnit::Deliveries,
        subscribers: script.u32(),
    }
}

fn bucket(script: &mut Script<'_>) -> BucketStats {
    BucketStats {
        shared: script.pick(2) == 1,
        values: vec![text(script); script.pick(3)],
        counted: vec![script.u64(); script.pick(3)],
        waiting: script.u64(),
        next_room_at: Millis(script.u64()),
    }
}

fn throttle_stats(script: &mut Script<'_>) -> ThrottleStats {
    ThrottleStats {
        summary: throttle(script),
        queues: vec![text(script); script.pick(3)],
        active_buckets: script.u64(),
        buckets_at_limit: 1,
        waiting: script.u64(),
        buckets: vec![bucket(script); script.pick(LIST_MAX)],
    }
}

fn key(script: &mut Script<'_>) -> ApiKeyInfo {
    ApiKeyInfo {
        id: ApiKeyId(script.u64()),
        name: text(script).into(),
        created_at: Millis(script.u64()),
        expires_at: (script.pick(2) == 1).then_some(Millis(1)),
        is_superadmin: script.pick(2) == 1,
    }
}

fn key_refused(script: &mut Script<'_>) -> CreateApiKeyError {
    match script.pick(4) {
        0 => CreateApiKeyError::BadName {
            problem: text(script),
        },
        1 => CreateApiKeyError::SecretInUse,
        2 => CreateApiKeyError::TooMany { max: script.u32() },
        _ => CreateApiKeyError::Storage,
    }
}

fn acl_refused(script: &mut Script<'_>) -> SetAclError {
    let max = usize::from(script.u16());
    match script.pick(4) {
        0 => SetAclError::NotFound,
        1 => SetAclError::TooMany { max },
        2 => SetAclError::BadPattern { len: 0, max },
        _ => SetAclError::TooManyBytes { max },
    }
}

fn acl(script: &mut Script<'_>) -> AclOf {
    let at = script.pick(Permission::ALL.len());
    let permission = Permission::ALL.get(at).copied();
    let grant = Grant {
        permission: permission.unwrap_or(Permission::Admin),
        pattern: text(script).into(),
    };
    AclOf {
        key: key(script),
        grants: Arc::from(vec![grant; script.pick(LIST_MAX)]),
    }
}
