//! API keys are enforced: forbidden operations fail, a revoked key receives no more deliveries, and
//! confirmed keys survive a restart.
//!
//! A missing, unknown, expired or revoked key gets Unauthorized and a close. Batches are checked
//! per item.
//!
//! A change takes effect at the latest when its requester receives the response. A frame that began
//! before then may be completed. An operation that was allowed stays allowed until the key changes.

use tanda_model::{ApiKey, ApiKeyId, ApiKeyTable, Millis};

use crate::failure::{Check, ensure};
use crate::history::{History, Holder, KeyFacts, Keys, Right};

pub(crate) const NAME: &str = "keys decide who does what";

/// Checks that an accepted operation was not forbidden.
pub(crate) fn on_allowed(keys: &Keys, right: &Right, detail: &str) -> Check {
    ensure(!keys.must_be_refused(right), NAME, || {
        format!("{detail}: allowed despite {right:?}")
    })
}

/// Checks that a forbidden operation was not certain to be allowed.
pub(crate) fn on_forbidden(keys: &Keys, right: &Right, now: Millis) -> Check {
    let is_right = keys.are_required && !keys.must_be_allowed(right, now);
    ensure(is_right, NAME, || {
        format!("forbidden at {now:?}, although {right:?} is unchanged")
    })
}

/// Checks that a key reported as unauthorized may be invalid.
pub(crate) fn on_unauthorized(keys: &Keys, holder: Holder, now: Millis) -> Check {
    let is_good = match holder {
        Holder::Anyone => true,
        Holder::Nobody => false,
        Holder::Key(number) => {
            let key = keys.known.get(number);
            key.is_some_and(|key| key.is_unrevoked() && !key.is_expired(now))
        }
    };
    ensure(!is_good, NAME, || {
        format!("{holder:?} is unauthorized at {now:?}, and was never revoked")
    })
}

/// The point from which a subscription must receive no deliveries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cutoff {
    /// Bytes sent to the connection by then.
    pub(crate) from: u64,
    /// The subscription's right at that point.
    pub(crate) right: Right,
}

/// Checks a delivery whose frame begins at stream offset `begins_at`.
pub(crate) fn on_delivery(keys: &Keys, cutoff: Option<Cutoff>, begins_at: u64) -> Check {
    let Some(cutoff) = cutoff else {
        return Ok(());
    };
    let is_late = begins_at >= cutoff.from && keys.must_be_refused(&cutoff.right);
    ensure(!is_late, NAME, || {
        format!(
            "a delivery began at byte {begins_at}, after its permission was removed: {cutoff:?}"
        )
    })
}

/// A delivered message was sent with a key that may have allowed it.
pub(crate) fn on_message(history: &History, tag: usize) -> Check {
    let rights = &history.sent(tag)?.rights;
    let keys = &history.keys;
    let is_refused = rights.iter().all(|right| keys.must_be_refused(right));
    ensure(!is_refused, NAME, || {
        format!("message {tag} is there, and was sent only with {rights:?}")
    })
}

/// After a restart the broker has all confirmed keys, and no others except those that may have been
/// created.
pub(crate) fn when_started(keys: &Keys, table: &ApiKeyTable) -> Check {
    for key in &keys.known {
        let found = ApiKeyId::parse(&key.id).and_then(|id| table.find(id));
        match found {
            Some(found) => is_same(key, found)?,
            None => ensure(!key.is_unrevoked(), NAME, || {
                format!("{key:?} is missing, but was never revoked")
            })?,
        }
    }
    let others = table.iter().filter(|key| !key.is_bootstrap);
    for key in others {
        let id = key.id.to_string();
        let is_known = keys.known.iter().any(|known| known.id == id);
        let may_be = keys.unanswered.contains(&*key.name);
        ensure(is_known || may_be, NAME, || {
            format!("{key:?} exists, but was never created")
        })?;
    }
    let is_ready = !keys.are_required || table.was_bootstrapped();
    ensure(is_ready, NAME, || "the configured key is gone".to_owned())
}

fn is_same(key: &KeyFacts, found: &ApiKey) -> Check {
    ensure(!key.is_revoked(), NAME, || {
        format!("{key:?} was revoked, but exists again")
    })?;
    let grants = found.grants.iter();
    let grants: Vec<_> = grants
        .map(|grant| (grant.permission, &*grant.pattern))
        .collect();
    let is_possible = key.possible_acls().any(|acl| *acl == grants);
    let is_it = *found.name == key.name && found.expires_at == key.expires_at;
    ensure(is_it && is_possible && !found.is_superadmin, NAME, || {
        format!("{key:?} became {found:?}")
    })
}
