//! Building and validating throttle declarations.

use std::time::Duration;

pub use tanda_wire::fila::consume::WhenThrottleKeyMissing;
use tanda_wire::fila::consume::{ThrottleDeclaration, ThrottleLimit};

use crate::message::whole_ms;
use crate::property_key::{KeyPart, PropertyKey};

/// A named set of delivery rate limits, each over a sliding window and counted per value of the
/// key. Subscriptions that declare the same name share the counts, across queues.
///
/// ```
/// use std::time::Duration;
/// use tanda_client::{KeyPart, Throttle};
///
/// let throttle = Throttle::new("smtp")
///     .at_most(20).per(Duration::from_secs(1))
///     .at_most(500).per(Duration::from_secs(60))
///     .keyed_by([KeyPart::header("domain")]);
/// assert_eq!(throttle.check(), Ok(()));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Throttle {
    name: String,
    limits: Vec<ThrottleLimit>,
    key: PropertyKey,
    when_missing: WhenThrottleKeyMissing,
}

/// A limit that still needs its window.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "call per() to set the window"]
pub struct AtMost {
    throttle: Throttle,
    max_deliveries: u64,
}

impl AtMost {
    /// Sets the length of the sliding window, rounded up to milliseconds.
    #[must_use]
    pub fn per(self, window: Duration) -> Throttle {
        let mut throttle = self.throttle;
        throttle.limits.push(ThrottleLimit {
            max_deliveries: self.max_deliveries,
            window_ms: whole_ms(window),
        });
        throttle
    }
}

impl Throttle {
    /// Creates a throttle with a single bucket. Add at least one limit.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            limits: Vec::new(),
            key: PropertyKey::default(),
            when_missing: WhenThrottleKeyMissing::SharedBucket,
        }
    }

    /// Adds a limit of `deliveries` per window; [`per`](AtMost::per) sets the window. All limits
    /// apply.
    pub const fn at_most(self, deliveries: u64) -> AtMost {
        AtMost {
            throttle: self,
            max_deliveries: deliveries,
        }
    }

    /// Uses a separate bucket for each combination of values of these properties: headers, the
    /// fairness key, or attributes set by the queue's script.
    #[must_use]
    pub fn keyed_by(mut self, parts: impl IntoIterator<Item = KeyPart>) -> Self {
        self.key = PropertyKey::of(parts);
        self
    }

    /// Sets the policy for messages that lack a part of the key. By default they share one bucket.
    #[must_use]
    pub const fn when_missing(mut self, policy: WhenThrottleKeyMissing) -> Self {
        self.when_missing = policy;
        self
    }

    /// The throttle name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The limits, all of which apply.
    #[must_use]
    pub fn limits(&self) -> &[ThrottleLimit] {
        &self.limits
    }

    /// The key that selects a bucket.
    #[must_use]
    pub const fn key(&self) -> &PropertyKey {
        &self.key
    }

    /// What happens to a message that lacks a part of the key.
    #[must_use]
    pub const fn when_key_missing(&self) -> WhenThrottleKeyMissing {
        self.when_missing
    }

    /// Validates the throttle locally. Opening a subscription also does this.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub fn check(&self) -> Result<(), InvalidThrottle> {
        let problem = self.problem();
        problem.map_or(Ok(()), |problem| Err(self.invalid(problem)))
    }

    fn invalid(&self, problem: ThrottleProblem) -> InvalidThrottle {
        InvalidThrottle {
            name: self.name.clone(),
            problem,
        }
    }

    fn problem(&self) -> Option<ThrottleProblem> {
        if self.name.is_empty() {
            return Some(ThrottleProblem::NoName);
        }
        if self.limits.is_empty() {
            return Some(ThrottleProblem::NoLimit);
        }
        for limit in &self.limits {
            if limit.max_deliveries == 0 {
                return Some(ThrottleProblem::NoDeliveries);
            }
            if limit.window_ms == 0 {
                return Some(ThrottleProblem::NoWindow);
            }
        }
        let foreign = self.key.parts.iter().find(|part| !fits(part));
        if let Some(part) = foreign {
            return Some(ThrottleProblem::KeyPart { part: part.clone() });
        }
        self.redundant_limit()
    }

    /// Finds a limit that another limit makes redundant.
    fn redundant_limit(&self) -> Option<ThrottleProblem> {
        for limit in &self.limits {
            let stricter = self
                .limits
                .iter()
                .find(|other| *other != limit && implies(other, limit));
            if let Some(because) = stricter {
                return Some(ThrottleProblem::NeverApplies {
                    limit: limit.clone(),
                    because: because.clone(),
                });
            }
        }
        None
    }

    pub(crate) fn to_wire(&self) -> ThrottleDeclaration<'_> {
        ThrottleDeclaration {
            name: &self.name,
            limits: self.limits.clone(),
            key: self.key.to_wire(),
            when_key_missing: self.when_missing.to_wire(),
        }
    }
}

/// Checks all throttles of one subscription.
pub(crate) fn check_all(throttles: &[Throttle]) -> Result<(), InvalidThrottle> {
    for (at, throttle) in throttles.iter().enumerate() {
        throttle.check()?;
        let before = throttles.iter().take(at);
        if before.into_iter().any(|other| other.name == throttle.name) {
            return Err(throttle.invalid(ThrottleProblem::NameRepeated));
        }
    }
    Ok(())
}

/// `Encoding Primitives`: kinds 3 to 5 are for deduplication keys.
const fn fits(part: &KeyPart) -> bool {
    match part {
        KeyPart::Header(_) | KeyPart::FairnessKey | KeyPart::Attribute(_) => true,
        // Leave kinds from newer protocol versions to the server.
        KeyPart::Unknown { .. } => true,
        KeyPart::IdempotencyKey | KeyPart::PayloadHash | KeyPart::HeadersHash => false,
    }
}

/// Whether `this` implies `limit`, based on how many windows of `this` cover one of `limit`.
const fn implies(this: &ThrottleLimit, limit: &ThrottleLimit) -> bool {
    let windows = limit.window_ms.div_ceil(this.window_ms);
    this.max_deliveries.saturating_mul(windows) <= limit.max_deliveries
}

/// The error for a throttle that fails validation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("throttle {name:?} is invalid: {problem}")]
pub struct InvalidThrottle {
    /// The throttle name.
    pub name: String,
    /// The problem.
    pub problem: ThrottleProblem,
}

/// The reason a throttle is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ThrottleProblem {
    /// The name is empty.
    #[error("it needs a name")]
    NoName,
    /// The subscription declares the same name twice.
    #[error("the subscription declares its name twice; put all limits into one")]
    NameRepeated,
    /// The throttle has no limit.
    #[error("it needs at least one limit")]
    NoLimit,
    /// A limit allows zero deliveries.
    #[error("a limit must allow at least one delivery")]
    NoDeliveries,
    /// A limit has a zero-length window.
    #[error("a window must be at least a millisecond long")]
    NoWindow,
    /// The key has a part that throttles do not support.
    #[error(
        "its key has {part:?}, but only headers, attributes and the fairness key are \
         supported"
    )]
    KeyPart {
        /// The part of the key.
        part: KeyPart,
    },
    /// A limit that is never reached, because another one is reached first.
    #[error(
        "{} deliveries in {} ms are never reached, because {} in {} ms are reached first; \
         remove that limit or correct it",
        limit.max_deliveries, limit.window_ms, because.max_deliveries, because.window_ms
    )]
    NeverApplies {
        /// The redundant limit.
        limit: ThrottleLimit,
        /// The stricter limit.
        because: ThrottleLimit,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limited(limits: &[(u64, u64)]) -> Throttle {
        limits.iter().fold(Throttle::new("t"), |throttle, limit| {
            throttle
                .at_most(limit.0)
                .per(Duration::from_millis(limit.1))
        })
    }

    fn problem(throttle: &Throttle) -> Option<ThrottleProblem> {
        throttle.check().err().map(|error| error.problem)
    }

    #[test]
    fn valid_throttles_pass() {
        let key = [
            KeyPart::header("a"),
            KeyPart::FairnessKey,
            KeyPart::attribute("b"),
        ];
        let throttle = limited(&[(20, 1_000), (500, 60_000), (5_000, 3_600_000)]).keyed_by(key);
        assert_eq!(throttle.check(), Ok(()));
        assert_eq!(limited(&[(1, 1)]).check(), Ok(()));
        assert_eq!(limited(&[(u64::MAX, u64::MAX)]).check(), Ok(()));
        // A window of 1.5 s is covered by two of 1 s, which may hold 40.
        assert_eq!(limited(&[(20, 1_000), (39, 1_500)]).check(), Ok(()));
    }

    #[test]
    fn incomplete_throttles_are_reported() {
        assert_eq!(
            problem(&Throttle::new("").at_most(1).per(Duration::from_secs(1))),
            Some(ThrottleProblem::NoName)
        );
        assert_eq!(problem(&limited(&[])), Some(ThrottleProblem::NoLimit));
        assert_eq!(
            problem(&limited(&[(5, 1_000), (0, 1)])),
            Some(ThrottleProblem::NoDeliveries)
        );
        assert_eq!(
            problem(&limited(&[(5, 0)])),
            Some(ThrottleProblem::NoWindow)
        );
        let part = KeyPart::PayloadHash;
        assert_eq!(
            problem(&limited(&[(5, 1)]).keyed_by([part.clone()])),
            Some(ThrottleProblem::KeyPart { part })
        );
    }

    #[test]
    fn a_limit_that_never_applies_is_named() {
        for (useless, because) in [
            ((100, 1_000), (60, 60_000)),
            ((2_000, 60_000), (20, 1_000)),
            ((40, 1_500), (20, 1_000)),
            ((60, 1_000), (60, 60_000)),
        ] {
            for limits in [[useless, because], [because, useless]] {
                let Some(ThrottleProblem::NeverApplies {
                    limit,
                    because: other,
                }) = problem(&limited(&limits))
                else {
                    panic!("{limits:?}")
                };
                assert_eq!((limit.max_deliveries, limit.window_ms), useless);
                assert_eq!((other.max_deliveries, other.window_ms), because);
            }
        }
    }

    #[test]
    fn throttle_names_are_unique_within_a_subscription() {
        let one = limited(&[(1, 1)]);
        let error = check_all(&[one.clone(), one]).unwrap_err();
        assert_eq!(error.problem, ThrottleProblem::NameRepeated);
        assert!(error.to_string().starts_with("throttle \"t\" is invalid: "));
    }
}
