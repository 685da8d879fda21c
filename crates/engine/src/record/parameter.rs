//! The `Parameter` record, and the values of the components that the engine interprets
//! (docs/development/formats/records.md).

use bytes::Bytes;
use tanda_model::manage::policy::{PolicyEntry, QueueTypes, ThrottleOverride};
use tanda_model::{
    ApplyTo, Millis, ParameterKey, Policy, PolicyKind, QueueId, QueueKind, Quota, ReplayError,
    Resource, ThrottleLimit, ThrottleUnit, VhostId, VhostMetadata,
};

use super::control::Pause;
use super::reader::Reader;
use super::{Kind, begin, put_long, put_short};

const HAS_VHOST: u8 = 1;
const HAS_VALUE: u8 = 2;
/// The bits of a policy's queue types.
const CLASSIC: u8 = 1;
const QUORUM: u8 = 2;
/// One limit of an override.
const LIMIT_BYTES: usize = 16;

/// A parameter was set, or cleared with `None`.
#[derive(Clone, Debug)]
pub(crate) struct ParameterRecord {
    pub(crate) key: ParameterKey,
    pub(crate) value: Option<Bytes>,
}

impl ParameterRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        begin(out, Kind::Parameter, QueueId(0), now);
        let vhost = self.key.vhost;
        out.push(vhost.map_or(0, |_| HAS_VHOST) | self.value.as_ref().map_or(0, |_| HAS_VALUE));
        if let Some(vhost) = vhost {
            out.extend_from_slice(&vhost.0.to_be_bytes());
        }
        put_short(out, self.key.component.as_bytes());
        put_short(out, self.key.name.as_bytes());
        if let Some(value) = &self.value {
            put_long(out, value);
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let flags = reader.u8()?;
        if flags & !(HAS_VHOST | HAS_VALUE) != 0 {
            return Err(reader.problem(&format!("flags {flags} of a parameter are unknown")));
        }
        let vhost = (flags & HAS_VHOST != 0).then(|| reader.u32());
        let key = ParameterKey {
            vhost: vhost.transpose()?.map(VhostId),
            component: reader.short()?.to_owned(),
            name: reader.short()?.to_owned(),
        };
        let value = (flags & HAS_VALUE != 0).then(|| reader.long_bytes());
        let value = value.transpose()?.map(Bytes::copy_from_slice);
        if key.is_quota() && value.as_ref().is_some_and(|it| decode_quota(it).is_none()) {
            return Err(reader.problem("a quota is malformed or has an unknown limit"));
        }
        let policy = value.as_ref().filter(|_| PolicyKind::of(&key).is_some());
        if policy.is_some_and(|it| decode_policy(&key, it).is_none()) {
            return Err(reader.problem("a policy is malformed or has an unknown queue type"));
        }
        if key.is_tenant_pause() && value.as_ref().is_some_and(|it| decode_pause(it).is_none()) {
            return Err(reader.problem("a tenant's pause is malformed"));
        }
        Ok(Self { key, value })
    }
}

pub(crate) fn encode_pause(pause: Pause) -> Bytes {
    [pause.since, pause.until]
        .map(|it| it.0.to_be_bytes())
        .concat()
        .into()
}

pub(crate) fn decode_pause(value: &[u8]) -> Option<Pause> {
    let mut reader = Reader::new(value);
    let since = reader.millis().ok()?;
    let until = reader.millis().ok()?;
    (!reader.has_more()).then_some(Pause { since, until })
}

pub(crate) fn encode_policy(entry: &PolicyEntry) -> Bytes {
    let policy = &entry.policy;
    let mut out = Vec::new();
    put_short(&mut out, policy.pattern.as_bytes());
    put_short(&mut out, policy.apply_to.name().as_bytes());
    out.extend_from_slice(&policy.priority.to_be_bytes());
    put_long(&mut out, &policy.definition);
    if let Some(types) = entry.queue_types {
        out.push(u8::from(types.classic) * CLASSIC + u8::from(types.quorum) * QUORUM);
    }
    out.into()
}

pub(crate) fn decode_policy(key: &ParameterKey, value: &Bytes) -> Option<PolicyEntry> {
    let (kind, mut reader) = (PolicyKind::of(key)?, Reader::new(value));
    let policy = Policy {
        name: key.name.clone(),
        pattern: reader.short().ok()?.to_owned(),
        apply_to: ApplyTo::from_name(reader.short().ok()?)?,
        priority: reader.u64().ok()?.cast_signed(),
        definition: value.slice_ref(reader.long_bytes().ok()?),
    };
    let mut entry = PolicyEntry::new(kind, policy);
    if reader.has_more() {
        let bits = reader
            .u8()
            .ok()
            .filter(|it| it & !(CLASSIC | QUORUM) == 0)?;
        entry.queue_types = Some(QueueTypes {
            classic: bits & CLASSIC != 0,
            quorum: bits & QUORUM != 0,
        });
    }
    Some(entry)
}

pub(crate) fn encode_metadata(metadata: &VhostMetadata) -> Bytes {
    let mut out = vec![match metadata.default_queue_type {
        None => 0,
        Some(QueueKind::Classic) => 1,
        Some(QueueKind::Quorum) => 2,
    }];
    put_long(&mut out, metadata.description.as_bytes());
    out.extend_from_slice(&(metadata.tags.len() as u64).to_be_bytes());
    for tag in &metadata.tags {
        put_long(&mut out, tag.as_bytes());
    }
    out.into()
}

pub(crate) fn decode_metadata(value: &[u8]) -> Option<VhostMetadata> {
    let mut reader = Reader::new(value);
    let default_queue_type = match reader.u8().ok()? {
        0 => None,
        1 => Some(QueueKind::Classic),
        2 => Some(QueueKind::Quorum),
        _ => return None,
    };
    let description = reader.long().ok()?.to_owned();
    let tags = (0..reader.u64().ok()?).map(|_| reader.long().ok().map(str::to_owned));
    Some(VhostMetadata {
        description,
        tags: tags.collect::<Option<_>>()?,
        default_queue_type,
    })
}

pub(crate) fn encode_quota(quota: &Quota) -> Bytes {
    let mut out = Vec::new();
    for (resource, value) in &quota.0 {
        out.push(*resource as u8);
        out.extend_from_slice(&value.to_be_bytes());
    }
    out.into()
}

pub(crate) fn decode_quota(value: &[u8]) -> Option<Quota> {
    let (mut reader, mut quota) = (Reader::new(value), Quota::default());
    while reader.has_more() {
        let resource = Resource::ALL.get(usize::from(reader.u8().ok()?))?;
        quota.0.insert(*resource, reader.u64().ok()?.cast_signed());
    }
    Some(quota)
}

/// The name has the throttle and then the bucket's values, each as `LENGTH:TEXT`.
pub(crate) fn encode_override(vhost: VhostId, entry: &ThrottleOverride) -> ParameterRecord {
    let parts = core::iter::once(&entry.throttle).chain(&entry.bucket);
    let parts: Vec<_> = parts.map(|it| format!("{}:{it}", it.len())).collect();
    let numbers = entry
        .limits
        .iter()
        .flat_map(|it| [it.max_deliveries, it.window_ms]);
    let unit = entry.counts.map(|it| u8::from(it == ThrottleUnit::Cost));
    let value: Bytes = numbers.flat_map(u64::to_be_bytes).chain(unit).collect();
    ParameterRecord {
        key: ParameterKey::of_override(vhost, parts.concat()),
        value: (!entry.limits.is_empty()).then_some(value),
    }
}

/// An empty value stands for a deleted override.
pub(crate) fn decode_override(
    key: &ParameterKey,
    value: &[u8],
) -> Option<(VhostId, ThrottleOverride)> {
    let vhost = key.vhost.filter(|_| key.is_override())?;
    let mut rest = key.name.as_str();
    let mut parts = core::iter::from_fn(|| {
        let (len, after) = rest.split_once(':')?;
        let (part, after) = after.split_at_checked(len.parse().ok()?)?;
        rest = after;
        Some(part.to_owned())
    });
    let (limits, unit) = value.split_at(value.len() - value.len() % LIMIT_BYTES);
    let mut entry = ThrottleOverride {
        throttle: parts.next()?,
        bucket: parts.collect(),
        limits: Vec::new(),
        counts: match unit {
            [] => None,
            [0] => Some(ThrottleUnit::Deliveries),
            [1] => Some(ThrottleUnit::Cost),
            _ => return None,
        },
    };
    let mut reader = Reader::new(limits);
    while reader.has_more() {
        let mut number = || reader.u64().ok().filter(|it| *it > 0);
        entry.limits.push(ThrottleLimit {
            max_deliveries: number()?,
            window_ms: number()?,
        });
    }
    Some((vhost, entry))
}
