//! Overrides: the limits that `tanda throttle limit` gives one bucket.

use serde::{Deserialize, Serialize};

use super::packed::PackedOverride;
use super::{check_limits, check_name};
use crate::cost::COST_LIMIT_MAX;
use crate::{Limits, ThrottleLimit, ThrottleName, ThrottleUnit, VhostId};

/// The most bytes of one value. A bucket keeps only a hash of a longer one.
const VALUE_BYTES_MAX: usize = 255;
/// The most bytes of all values of a bucket.
const BUCKET_BYTES_MAX: usize = 512;

/// Replaces the limits that queues and policies give one bucket. Consumers' limits still apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "PackedOverride", into = "PackedOverride")]
pub struct ThrottleOverride {
    /// The throttle's name, as a queue or policy declares it.
    pub throttle: String,
    /// One value for each part of the throttle's key.
    pub bucket: Vec<String>,
    /// Empty in a request that restores the declared limits.
    pub limits: Vec<ThrottleLimit>,
    /// The unit of the limits. The broker sets a missing one once the throttle is declared with a
    /// single unit.
    pub counts: Option<ThrottleUnit>,
}

impl ThrottleOverride {
    /// Validates the override independently of the throttle, which need not be declared.
    ///
    /// # Errors
    /// If the name, the bucket or a limit is invalid.
    pub fn check(&self) -> Result<(), String> {
        let limits = Limits::default();
        check_name(&self.throttle)?;
        if self.throttle.contains(ThrottleName::SEPARATOR) {
            let name = &self.throttle;
            return Err(format!(
                "remove the control character from the name {name:?}"
            ));
        }
        let lengths = || self.bucket.iter().map(String::len);
        for (count, max, what) in [
            (self.bucket.len(), limits.key_parts_max, "values"),
            (
                lengths().max().unwrap_or(0),
                VALUE_BYTES_MAX,
                "bytes in one value",
            ),
            (lengths().sum(), BUCKET_BYTES_MAX, "bytes"),
        ] {
            if count > max {
                return Err(format!("the bucket has {count} {what}: {max} are allowed"));
            }
        }
        if self.limits.is_empty() {
            return Ok(());
        }
        // The throttle may count cost, now or later.
        let mut amounts = self.limits.iter().map(|it| it.max_deliveries);
        if let Some(amount) = amounts.find(|it| *it > COST_LIMIT_MAX) {
            return Err(format!(
                "a limit can be at most {COST_LIMIT_MAX}, but this one is {amount}"
            ));
        }
        check_limits(&self.limits, &limits)
    }

    /// A throttle's name without the `@VHOST` that a policy adds outside `/`.
    pub fn plain_name<'a>(name: &'a str, vhost_name: &str) -> &'a str {
        let plain = name.strip_suffix(vhost_name).filter(|_| vhost_name != "/");
        plain.and_then(|it| it.strip_suffix('@')).unwrap_or(name)
    }

    /// The qualified names of the throttles that a virtual host's overrides of `name` apply to.
    /// They include a broker-wide throttle only if the virtual host's policies could declare it.
    pub fn targets(name: &str, vhost: VhostId, vhost_name: &str) -> Vec<String> {
        let qualified = |name: &str| {
            let vhost = Some(vhost);
            ThrottleName { name, vhost }.to_string()
        };
        let mut targets = vec![qualified(name)];
        if vhost != VhostId::DEFAULT {
            let of_policy = format!("{name}@{vhost_name}");
            targets.extend([qualified(&of_policy), of_policy]);
        } else if !name.contains('@') {
            targets.push(name.to_owned());
        }
        targets
    }

    pub(crate) fn weight_bytes(&self) -> usize {
        size_of::<Self>() + self.throttle.len() + self.bucket.iter().map(String::len).sum::<usize>()
    }
}
