//! Commands on keys of any type: inspect, expire, rename, scan.

use super::body::NEVER;
use super::change::Change;
use super::datum::KeyType;
use super::on_request::ReplyBudget;
use super::op::{KeyScan, KvError, KvReply};
use super::space::{Keyspace, Outcome, Step};
use crate::api::auth::glob::matches_glob;
use crate::{Millis, Permission};

/// Maximum keys visited per scan call.
const VISITS_MAX: usize = 20_000;
/// A key counts as one more visit for each this many pattern matching steps.
const STEPS_PER_VISIT: usize = 512;

impl Keyspace {
    pub(crate) fn kind(&self, now: Millis, key: &str) -> Outcome {
        let key = self.live(now, key).ok_or(KvError::NotFound)?;
        Ok(KvReply::Kind(key.body.key_type()))
    }

    pub(crate) fn ttl(&self, now: Millis, key: &str) -> Outcome {
        let key = self.live(now, key).ok_or(KvError::NotFound)?;
        let ttl_ms = (key.expires_at != NEVER).then(|| now.until(Millis(key.expires_at)));
        Ok(KvReply::TtlMs(ttl_ms))
    }

    pub(crate) fn delete(&mut self, step: &mut Step<'_>, key: &str) -> KvReply {
        let found = self.live(step.now, key).map(|key| key.id);
        if let Some(id) = found {
            self.remove(step, id);
        }
        KvReply::Bool(found.is_some())
    }

    pub(crate) fn set_expiry(&mut self, step: &mut Step<'_>, key: &str, ttl_ms: u64) -> Outcome {
        let id = self.live(step.now, key).ok_or(KvError::NotFound)?.id;
        let expires_at = step.ends_at(Some(ttl_ms));
        self.put(step, id, Change::Expires { expires_at });
        Ok(KvReply::ExpiresAt(Millis(expires_at)))
    }

    pub(crate) fn persist(&mut self, step: &mut Step<'_>, key: &str) -> Outcome {
        let key = self.live(step.now, key).ok_or(KvError::NotFound)?;
        let (id, expires) = (key.id, key.expires_at != NEVER);
        if expires {
            self.put(step, id, Change::Expires { expires_at: NEVER });
        }
        Ok(KvReply::Bool(expires))
    }

    pub(crate) fn rename(&mut self, step: &mut Step<'_>, key: &str, to: Box<str>) -> Outcome {
        self.expire(step, &to);
        let found = self.live(step.now, key).ok_or(KvError::NotFound)?;
        let (id, of) = (found.id, found.body.key_type());
        if of == KeyType::Lock {
            return Err(KvError::WrongType { found: of });
        }
        if self.live(step.now, &to).is_some() {
            return Err(KvError::Exists);
        }
        self.keep_version(step, id);
        self.put(step, id, Change::Renamed { name: to.clone() });
        if of == KeyType::Value {
            // An earlier value under the new name may have had any version up to the highest
            // retired one.
            let version = self.store.counters.version.saturating_add(1);
            self.put(step, id, Change::Version { version });
        }
        self.serve_items(step, &to);
        self.serve_lock(step, key);
        Ok(KvReply::Bool(true))
    }

    /// Lists keys in creation order, up to the newest one when the scan began. A key that exists
    /// throughout is returned exactly once.
    pub(crate) fn scan(&self, now: Millis, scan: &KeyScan, mut budget: ReplyBudget) -> Outcome {
        let newest = self.store.counters.id;
        let (after, end) = match &scan.cursor {
            None => (0, newest),
            Some(cursor) => read_cursor(cursor)
                .filter(|(after, end)| after <= end && *end <= newest)
                .ok_or(KvError::BadCursor)?,
        };
        let mut keys = Vec::new();
        let mut looked_at = 0;
        let grant_bytes = scan.caller.key().map_or(0, |key| key.pattern_bytes());
        let from = after.saturating_add(1);
        for (id, key) in self.store.keys.range(from..=end.max(from)) {
            if id > end {
                break;
            }
            let glob = scan.glob.as_deref();
            let is_match = glob.is_none_or(|glob| matches_glob(glob, &key.name));
            let is_shown = is_match && !key.is_expired(now);
            if is_shown && scan.caller.may(Permission::Consume, &key.name) {
                let fits = budget.take(key.name.len());
                if !keys.is_empty() && (fits.is_err() || keys.len() >= scan.limit) {
                    let cursor = Some(cursor(id - 1, end));
                    return Ok(KvReply::Scanned { keys, cursor });
                }
                fits?;
                keys.push(key.name.clone());
            }
            let pattern_bytes = glob.map_or(0, str::len) + if is_shown { grant_bytes } else { 0 };
            looked_at += 1 + pattern_bytes * key.name.len() / STEPS_PER_VISIT;
            if looked_at >= VISITS_MAX {
                let cursor = Some(cursor(id, end));
                return Ok(KvReply::Scanned { keys, cursor });
            }
        }
        Ok(KvReply::Scanned { keys, cursor: None })
    }
}

/// The cursor reveals only how many keys were created, nothing else about keys hidden from the
/// caller.
fn cursor(after: u64, end: u64) -> Box<str> {
    format!("{after}-{end}").into()
}

fn read_cursor(cursor: &str) -> Option<(u64, u64)> {
    let (after, end) = cursor.split_once('-')?;
    Some((after.parse().ok()?, end.parse().ok()?))
}
