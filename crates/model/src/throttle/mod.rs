//! Throttle declarations and their validation (fila.md, 'Throttle declarations').

pub mod args;
pub mod faults;
pub mod limit;
pub mod name;
pub mod overrides;
mod packed;
pub mod stats;

use serde::{Deserialize, Serialize};

use self::packed::PackedSpec;
use crate::cost::COST_LIMIT_MAX;
use crate::{KeyKind, KeyPart, Limits, SubscribeError, ThrottleLimit, ThrottleName, VhostId};

/// A throttle as one subscriber declares it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "PackedSpec", into = "PackedSpec")]
pub struct ThrottleSpec {
    /// Subscribers that declare the same name, key and unit in one namespace share buckets.
    pub name: String,
    /// At least one; all are enforced.
    pub limits: Vec<ThrottleLimit>,
    /// Messages with equal values share a bucket; empty = one bucket for all.
    pub key: Vec<KeyPart>,
    /// What happens to messages that lack a part of the key.
    pub missing: MissingThrottleKey,
    /// What the limits count.
    pub counts: ThrottleUnit,
}

impl ThrottleSpec {
    /// The name as a [`ThrottleName`] in this virtual host.
    pub fn qualified_name(&self, vhost: Option<VhostId>) -> String {
        let name = &self.name;
        ThrottleName { name, vhost }.to_string()
    }

    /// What the declarations that share buckets agree on, in the form that the meta group passes
    /// on: the key, and then the unit's mark if the throttle counts cost.
    pub fn signature(&self) -> Vec<KeyPart> {
        let unit = Some(self.counts).filter(|it| *it == ThrottleUnit::Cost);
        ThrottleUnit::join(ThrottleUnit::split(&self.key).0, unit)
    }
}

/// What a throttle counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ThrottleUnit {
    /// Each delivery counts as 1.
    #[default]
    Deliveries,
    /// Each delivery counts as its [`crate::cost::Cost`].
    Cost,
}

impl ThrottleUnit {
    /// Both units.
    pub const ALL: [Self; 2] = [Self::Deliveries, Self::Cost];

    /// The value of `counts`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Deliveries => "deliveries",
            Self::Cost => "cost",
        }
    }

    /// A key as records and calls have it: its parts, and then the *mark* of its unit.
    pub fn join(key: &[KeyPart], unit: Option<Self>) -> Vec<KeyPart> {
        key.iter().cloned().chain(unit.map(Self::mark)).collect()
    }

    /// The inverse of [`Self::join`].
    pub fn split(key: &[KeyPart]) -> (&[KeyPart], Option<Self>) {
        let unit = Self::ALL
            .into_iter()
            .find(|it| key.last() == Some(&it.mark()));
        let len = key.len() - usize::from(unit.is_some());
        (key.get(..len).unwrap_or(key), unit)
    }

    /// A part that no throttle's key can have.
    const fn mark(self) -> KeyPart {
        KeyPart {
            kind: match self {
                Self::Deliveries => KeyKind::AllHeaders,
                Self::Cost => KeyKind::Payload,
            },
            name: String::new(),
        }
    }
}

/// What a throttle does with a message that lacks a part of its key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissingThrottleKey {
    /// All such messages share one bucket.
    #[default]
    SharedBucket,
    /// Such messages are not limited.
    Unthrottled,
}

/// Kept short because the name is in every charge record.
const NAME_BYTES_MAX: usize = 255;

/// Validates declarations independently of other subscribers.
///
/// # Errors
/// If a declaration is invalid or exceeds a limit.
pub fn check_declarations(
    throttles: &[ThrottleSpec],
    limits: &Limits,
) -> Result<(), SubscribeError> {
    let invalid = |name: &str, problem: String| SubscribeError::InvalidThrottle {
        name: name.to_owned(),
        problem,
    };
    let (count, max) = (throttles.len(), limits.throttles_max);
    if count > max {
        let problem = format!("{count} throttles are declared: {max} are allowed");
        return Err(invalid("", problem));
    }
    for (at, throttle) in throttles.iter().enumerate() {
        let name = throttle.name.as_str();
        check(throttle, limits).map_err(|problem| invalid(name, problem))?;
        let before = throttles.iter().take(at);
        if before.into_iter().any(|other| other.name == name) {
            let problem = "the name is declared twice in this subscription".to_owned();
            return Err(invalid(name, problem));
        }
    }
    Ok(())
}

fn check(throttle: &ThrottleSpec, limits: &Limits) -> Result<(), String> {
    check_name(&throttle.name)?;
    check_limits(&throttle.limits, limits)?;
    let mut amounts = throttle.limits.iter().map(|it| it.max_deliveries);
    if throttle.counts == ThrottleUnit::Cost
        && let Some(amount) = amounts.find(|it| *it > COST_LIMIT_MAX)
    {
        return Err(format!(
            "the limit {amount} exceeds the highest cost, {COST_LIMIT_MAX}: use a larger unit"
        ));
    }
    check_key(&throttle.key, limits)
}

fn check_name(name: &str) -> Result<(), String> {
    let len = name.len();
    if len == 0 || len > NAME_BYTES_MAX {
        return Err(format!(
            "a throttle name must have 1 to {NAME_BYTES_MAX} bytes, but this one has {len}"
        ));
    }
    Ok(())
}

fn check_limits(all: &[ThrottleLimit], limits: &Limits) -> Result<(), String> {
    let (count, max) = (all.len(), limits.throttle_limits_max);
    if count == 0 || count > max {
        return Err(format!(
            "a throttle must have 1 to {max} limits, but this one has {count}"
        ));
    }
    let zero = |it: &&ThrottleLimit| it.max_deliveries == 0 || it.window_ms == 0;
    if let Some(it) = all.iter().find(zero) {
        let (deliveries, ms) = (it.max_deliveries, it.window_ms);
        return Err(format!(
            "{deliveries} deliveries in {ms} ms: both must be 1 or more"
        ));
    }
    for limit in all {
        let implied = |it: &&ThrottleLimit| *it != limit && it.implies(*limit);
        if let Some(other) = all.iter().find(implied) {
            return Err(format!(
                "{} deliveries in {} ms are never reached, because {} in {} ms are reached first: \
                 leave that limit out",
                limit.max_deliveries, limit.window_ms, other.max_deliveries, other.window_ms
            ));
        }
    }
    Ok(())
}

fn check_key(key: &[KeyPart], limits: &Limits) -> Result<(), String> {
    let (count, max) = (key.len(), limits.key_parts_max);
    if count > max {
        return Err(format!("its key has {count} parts: {max} are allowed"));
    }
    for part in key {
        let is_named = match part.kind {
            KeyKind::Header | KeyKind::Attribute => true,
            KeyKind::FairnessKey => false,
            KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders => {
                return Err(
                    "its key has a part that only deduplication keys can have: use headers, \
                     attributes and the fairness key"
                        .to_owned(),
                );
            }
        };
        let (len, max) = (part.name.len(), Limits::PART_NAME_BYTES_MAX);
        if len > max {
            return Err(format!(
                "a name in its key has {len} bytes: {max} are allowed"
            ));
        }
        if is_named == part.name.is_empty() {
            return Err(
                "header and attribute key parts need a name, and a fairness key part must have \
                 none"
                    .to_owned(),
            );
        }
    }
    Ok(())
}
