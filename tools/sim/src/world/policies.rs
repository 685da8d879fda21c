//! An operator that changes policies through the HTTP API.
//!
//! The limits are too high to be reached, so every other invariant must hold unchanged while the
//! queues rebuild their expiry indexes, measure their backlogs and start or stop paging.
//! An import also has limits of zero, which lose messages if they ever apply.

use tanda_model::manage::policy::{ClearPolicy, PolicyEntry, QueueTypes, SetPolicies, SetPolicy};
use tanda_model::{AdminCall, AdminRequest, ApplyTo, Policy, PolicyKind, VhostId};
use tanda_wire::amqp::{ShortStr, TableWriter, Value};

use crate::random::Random;

/// One HTTP step in this many changes a policy.
const CHANGE_OF: u64 = 8;

const LIMITS: [&str; 3] = ["message-ttl", "max-length", "max-length-bytes"];
const PATTERNS: [&str; 4] = ["", "^amqp-", "^(?!amqp-0)", "[02]$"];
const UNREACHABLE: u64 = 1 << 40;

pub(super) struct PolicyOperator {
    random: Random,
    is_active: bool,
    /// The policies of imports alone would exceed the memory limit of a small broker.
    is_small: bool,
}

impl PolicyOperator {
    pub(super) fn new(seed: u64, is_small: bool) -> Self {
        let mut random = Random::stream(seed, "policies");
        let is_active = random.one_in(3);
        Self {
            random,
            is_active,
            is_small,
        }
    }

    /// The requests that clear every policy that the operator may have set.
    pub(super) fn clearing(&self) -> Vec<AdminRequest> {
        // "overridden" would apply if "overriding" went first.
        let names = ["overridden", "unmatched", "overriding", "p0", "p1"];
        let clear = |name: &str| {
            [PolicyKind::Regular, PolicyKind::Operator].map(|kind| {
                let (vhost, name) = (VhostId::DEFAULT, name.to_owned());
                ClearPolicy { vhost, kind, name }.into_request()
            })
        };
        names
            .into_iter()
            .filter(|_| self.is_active)
            .flat_map(clear)
            .collect()
    }

    pub(super) fn next_request(&mut self) -> Option<AdminRequest> {
        let random = &mut self.random;
        if !self.is_active || !random.one_in(CHANGE_OF) {
            return None;
        }
        let kind = *random.pick(&[PolicyKind::Regular, PolicyKind::Operator])?;
        let (vhost, name) = (VhostId::DEFAULT, format!("p{}", random.below(2)));
        let mut definition = Vec::new();
        for key in LIMITS {
            if random.one_in(2) {
                let limit = Value::I64((UNREACHABLE + random.below(3)).cast_signed());
                let key = ShortStr::new(key.as_bytes()).ok()?;
                TableWriter::new(&mut definition).value(key, &limit);
            }
        }
        if definition.is_empty() || random.one_in(3) {
            return Some(ClearPolicy { vhost, kind, name }.into_request());
        }
        let policy = Policy {
            name,
            pattern: (*random.pick(&PATTERNS)?).to_owned(),
            apply_to: ApplyTo::Queues,
            priority: random.below(2).cast_signed(),
            definition: definition.into(),
        };
        if random.one_in(3) && !self.is_small {
            let entries = import(kind, policy)?;
            return Some(SetPolicies { vhost, entries }.into_request());
        }
        Some(
            SetPolicy {
                vhost,
                kind,
                policy,
            }
            .into_request(),
        )
    }
}

/// Adds two policies that would empty every queue: one that a later entry overrides, and one that
/// matches no queue type.
fn import(kind: PolicyKind, policy: Policy) -> Option<Vec<PolicyEntry>> {
    let catch_all = |name: &str, priority, key: &str, value| {
        let mut definition = Vec::new();
        TableWriter::new(&mut definition)
            .value(ShortStr::new(key.as_bytes()).ok()?, &Value::I64(value));
        let policy = Policy {
            name: name.to_owned(),
            priority,
            definition: definition.into(),
            ..Policy::default()
        };
        Some(PolicyEntry::new(kind, policy))
    };
    Some(vec![
        catch_all("overridden", -2, "max-length", 0)?,
        PolicyEntry {
            queue_types: Some(QueueTypes::default()),
            ..catch_all("unmatched", 2, "max-length", 0)?
        },
        catch_all("overriding", -1, "queue-version", 2)?,
        PolicyEntry::new(kind, policy),
    ])
}
