//! The throttles that the consumers of a queue have declared, as part of its clients.

use tanda_model::{MissingThrottleKey, ReplayError, ThrottleLimit, ThrottleSpec, ThrottleUnit};

use super::definition::{decode_key, encode_key, put_u64, unknown};
use super::reader::{Reader, decode_narrow};
use super::{put_short, put_varint};

/// Limits the size of the record, which every subscription writes again.
const DISTINCT_MAX: usize = 256;

/// Each distinct declaration, with the number of its consumers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeclaredThrottles(Vec<(ThrottleSpec, u32)>);

impl DeclaredThrottles {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ThrottleSpec, u32)> {
        self.0.iter().map(|(spec, consumers)| (spec, *consumers))
    }

    /// Returns whether the list has grown.
    pub(crate) fn add(&mut self, spec: &ThrottleSpec, consumers: u32) -> bool {
        if let Some((_, count)) = self.0.iter_mut().find(|(known, _)| known == spec) {
            *count = count.saturating_add(consumers);
            return false;
        }
        let has_room = self.0.len() < DISTINCT_MAX;
        self.0.extend(has_room.then(|| (spec.clone(), consumers)));
        has_room
    }

    /// Returns whether the consumer was the declaration's last.
    pub(crate) fn remove_consumer(&mut self, spec: &ThrottleSpec) -> bool {
        let before = self.0.len();
        self.0.retain_mut(|(known, count)| {
            *count = count.saturating_sub(u32::from(known == spec));
            known != spec || *count > 0
        });
        self.0.len() < before
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.0.len() as u64);
        for (spec, consumers) in self.iter() {
            put_varint(out, consumers.into());
            put_short(out, spec.name.as_bytes());
            encode_key(out, &spec.key);
            out.push(match spec.missing {
                MissingThrottleKey::SharedBucket => 0,
                MissingThrottleKey::Unthrottled => 1,
            });
            put_varint(out, spec.limits.len() as u64);
            for limit in &spec.limits {
                put_u64(out, limit.window_ms);
                put_u64(out, limit.max_deliveries);
            }
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let mut all = Self::default();
        for _ in 0..reader.varint()? {
            let consumers = decode_narrow(reader, "number of consumers")?;
            let mut spec = ThrottleSpec {
                name: reader.short()?.to_owned(),
                key: decode_key(reader)?,
                missing: match reader.u8()? {
                    0 => MissingThrottleKey::SharedBucket,
                    1 => MissingThrottleKey::Unthrottled,
                    byte => return Err(unknown(reader, "rule for a missing key", byte)),
                },
                limits: Vec::new(),
                counts: ThrottleUnit::Deliveries,
            };
            for _ in 0..reader.varint()? {
                spec.limits.push(ThrottleLimit {
                    window_ms: reader.u64()?,
                    max_deliveries: reader.u64()?,
                });
            }
            all.0.push((spec, consumers));
        }
        Ok(all)
    }
}
