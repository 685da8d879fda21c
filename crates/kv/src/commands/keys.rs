//! Commands on keys of any type: inspect, expire, rename, scan.

use tanda_base::Millis;
use tanda_base::glob::matches_glob;

use super::ReplyBudget;
use crate::body::{Key, NEVER};
use crate::change::Change;
use crate::datum::KeyType;
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::op::{KeyFilter, KeyScan, KvError, KvReply};

/// Maximum keys visited per scan call.
const VISITS_MAX: usize = 20_000;
/// Pattern matching steps that cost as much as visiting one key.
const STEPS_PER_VISIT: usize = 512;

impl Keyspace {
    pub(crate) fn kind(&self, now: Millis, key: &str) -> Outcome {
        let key = self.find(now, key).ok_or(KvError::NotFound)?;
        Ok(KvReply::Kind(key.key_type()))
    }

    pub(crate) fn ttl(&self, now: Millis, key: &str) -> Outcome {
        let key = self.find(now, key).ok_or(KvError::NotFound)?;
        let ttl_ms = (key.expires_at != NEVER).then(|| now.until(Millis(key.expires_at)));
        Ok(KvReply::TtlMs(ttl_ms))
    }

    pub(crate) fn delete(&mut self, step: &mut Step<'_>, key: &str) -> KvReply {
        let found = self.find(step.now, key).map(|key| key.id);
        if let Some(id) = found {
            self.remove(step, id);
        }
        KvReply::Bool(found.is_some())
    }

    pub(crate) fn set_expiry(&mut self, step: &mut Step<'_>, key: &str, ttl_ms: u64) -> Outcome {
        let id = self.find(step.now, key).ok_or(KvError::NotFound)?.id;
        let expires_at = step.expiry_after(Some(ttl_ms));
        self.record_change(step, id, Change::Expires { expires_at });
        Ok(KvReply::ExpiresAt(Millis(expires_at)))
    }

    pub(crate) fn persist(&mut self, step: &mut Step<'_>, key: &str) -> Outcome {
        let key = self.find(step.now, key).ok_or(KvError::NotFound)?;
        let (id, expires) = (key.id, key.expires_at != NEVER);
        if expires {
            self.record_change(step, id, Change::Expires { expires_at: NEVER });
        }
        Ok(KvReply::Bool(expires))
    }

    pub(crate) fn rename(&mut self, step: &mut Step<'_>, key: &str, to: Box<str>) -> Outcome {
        self.remove_if_expired(step, &to);
        let found = self.find(step.now, key).ok_or(KvError::NotFound)?;
        let (id, key_type) = (found.id, found.key_type());
        if key_type == KeyType::Lock {
            return Err(KvError::WrongType { found: key_type });
        }
        if self.find(step.now, &to).is_some() {
            return Err(KvError::Exists);
        }
        self.retire_version(step, id);
        self.record_change(step, id, Change::Renamed { name: to.clone() });
        // An earlier key under the new name may have had any version up to the highest retired one.
        let version = self.unused_version();
        self.record_change(step, id, Change::Version { version });
        self.serve_all(step, &to);
        self.serve_lock(step, key);
        Ok(KvReply::Bool(true))
    }

    /// Lists keys in creation order, up to the newest one when the scan began. A key that exists
    /// throughout is returned exactly once.
    pub(crate) fn scan(
        &self,
        now: Millis,
        scan: &KeyScan<impl KeyFilter>,
        mut budget: ReplyBudget,
        is_listed: &dyn Fn(&Key) -> bool,
    ) -> Outcome {
        let newest = self.store.counters.id;
        let (after, end) = match &scan.cursor {
            None => (0, newest),
            Some(cursor) => parse_cursor(cursor)
                .filter(|(after, end)| after <= end && *end <= newest)
                .ok_or(KvError::BadCursor)?,
        };
        let mut keys = Vec::new();
        let mut visits = 0;
        let filter_bytes = scan.caller.pattern_bytes();
        let from = after.saturating_add(1);
        for (id, key) in self.store.keys.range(from..=end.max(from)) {
            if id > end {
                break;
            }
            let glob = scan.glob.as_deref();
            let is_match = glob.is_none_or(|glob| matches_glob(glob, &key.name));
            let is_candidate = is_match && !key.is_expired(now) && is_listed(key);
            if is_candidate && scan.caller.allows(&key.name) {
                let fits = budget.take(key.name.len());
                if !keys.is_empty() && (fits.is_err() || keys.len() >= scan.limit) {
                    let cursor = Some(format_cursor(id - 1, end));
                    return Ok(KvReply::Scanned { keys, cursor });
                }
                fits?;
                keys.push(key.name.clone());
            }
            let pattern_bytes =
                glob.map_or(0, str::len) + if is_candidate { filter_bytes } else { 0 };
            visits += 1 + pattern_bytes * key.name.len() / STEPS_PER_VISIT;
            if visits >= VISITS_MAX {
                let cursor = Some(format_cursor(id, end));
                return Ok(KvReply::Scanned { keys, cursor });
            }
        }
        Ok(KvReply::Scanned { keys, cursor: None })
    }
}

/// The cursor reveals only how many keys were created, nothing else about keys hidden from the
/// caller.
fn format_cursor(after: u64, end: u64) -> Box<str> {
    format!("{after}-{end}").into()
}

fn parse_cursor(cursor: &str) -> Option<(u64, u64)> {
    let (after, end) = cursor.split_once('-')?;
    Some((after.parse().ok()?, end.parse().ok()?))
}
