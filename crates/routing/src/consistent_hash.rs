//! The index of an `x-consistent-hash` exchange: weighted rendezvous hashing.
//!
//! Every destination draws a number from its seed and the message's hash, and the best weighted
//! draw wins. The result depends only on the set of bindings, and a change of that set moves only
//! the keys that one destination gains or loses. Messages with one key must keep their queue after
//! an upgrade, so these functions must never change, and they use no floating point.

use std::collections::BTreeMap;

use tanda_model::topology::args;
use tanda_model::topology::binding::{Binding, Target};
use tanda_model::{TopologyCode, TopologyError};
use tanda_wire::amqp::{Table, Value};

use crate::budget::{Budget, Exhausted};
use crate::exchange::Message;
use crate::headers::HashedProperty;
use crate::multiset::Multiset;

const HEADER: &str = "hash-header";
const PROPERTY: &str = "hash-property";

/// Fractional bits of a logarithm.
const FRACTION_BITS: u32 = 32;

#[derive(Debug)]
pub(crate) struct HashIndex {
    input: HashInput,
    /// Seeds and destinations by weight. Within one weight the draws compare directly.
    by_weight: BTreeMap<u64, Multiset<(u64, Target)>>,
}

/// The part of a message that is hashed.
#[derive(Debug, Default)]
pub enum HashInput {
    /// The routing key.
    #[default]
    RoutingKey,
    /// The header with this name.
    Header(Box<[u8]>),
    /// A message property.
    Property(HashedProperty),
}

impl HashIndex {
    pub(crate) fn new(args: Table<'_>) -> Self {
        Self {
            input: HashInput::of(args).unwrap_or_default(),
            by_weight: BTreeMap::new(),
        }
    }

    pub(crate) fn insert(&mut self, binding: &Binding) -> Result<(), TopologyError> {
        let group = self.by_weight.entry(weight_of(&binding.key)?).or_default();
        group.insert((binding.seed, binding.target));
        Ok(())
    }

    pub(crate) fn remove(&mut self, binding: &Binding) {
        if let Ok(weight) = weight_of(&binding.key)
            && let Some(group) = self.by_weight.get_mut(&weight)
            && group.remove(&(binding.seed, binding.target))
            && group.is_empty()
        {
            self.by_weight.remove(&weight);
        }
    }

    /// The number of bindings.
    pub(crate) fn len(&self) -> usize {
        self.by_weight.values().map(Multiset::total).sum()
    }

    /// The destination of a message. Of several bindings to one, the heaviest always wins.
    pub(crate) fn select(
        &self,
        message: &Message<'_>,
        budget: &mut Budget,
        is_eligible: impl Fn(&Target) -> bool,
    ) -> Result<Option<Target>, Exhausted> {
        let hash = self.input.hash(message, budget)?;
        let mut best: Option<(u128, u128, Target)> = None;
        for (weight, group) in &self.by_weight {
            budget.spend(8 + group.len() / 8)?;
            let draws = group
                .iter()
                .filter(|(_, target)| is_eligible(target))
                .map(|(seed, target)| (mix(hash ^ seed), *target));
            let Some((draw, target)) = draws.max() else {
                continue;
            };
            if self.by_weight.len() == 1 {
                return Ok(Some(target));
            }
            // The cost is exponentially distributed, so the lowest cost per weight falls to each
            // destination in proportion to its weight.
            let (cost, weight) = (u128::from(negative_log2(draw)), u128::from(*weight));
            if best.is_none_or(|(least, of, _)| cost * of < least * weight) {
                best = Some((cost, weight, target));
            }
        }
        Ok(best.map(|(_, _, target)| target))
    }
}

impl HashInput {
    /// The exchange arguments that select the input.
    pub const ARGUMENTS: [&str; 2] = [HEADER, PROPERTY];

    /// Reads an exchange's arguments.
    ///
    /// # Errors
    /// If they do not select one valid input.
    pub fn of(args: Table<'_>) -> Result<Self, TopologyError> {
        let text = |key: &str| {
            let Ok(Some(value)) = args.find(key.as_bytes()) else {
                return Ok(None);
            };
            let found = value.type_name();
            let wrong = || {
                refused(format!(
                    "invalid type '{found}' for arg '{key}': use a string"
                ))
            };
            value.as_long_string().map(Some).ok_or_else(wrong)
        };
        match (text(HEADER)?, text(PROPERTY)?) {
            (None, None) => Ok(Self::RoutingKey),
            (Some(name), None) => Ok(Self::Header(name.into())),
            (None, Some(b"correlation_id")) => Ok(Self::Property(HashedProperty::CorrelationId)),
            (None, Some(b"message_id")) => Ok(Self::Property(HashedProperty::MessageId)),
            (None, Some(b"timestamp")) => Ok(Self::Property(HashedProperty::Timestamp)),
            (None, Some(other)) => Err(refused(format!(
                "Unsupported property: {}; {PROPERTY} is correlation_id, message_id or timestamp",
                String::from_utf8_lossy(other)
            ))),
            (Some(_), Some(_)) => Err(refused(format!(
                "{HEADER} and {PROPERTY} are mutually exclusive"
            ))),
        }
    }

    /// Hashes the value as text. A missing value counts as empty.
    fn hash(&self, message: &Message<'_>, budget: &mut Budget) -> Result<u64, Exhausted> {
        let hash =
            |bytes: &[u8], budget: &mut Budget| budget.spend_on(bytes).map(|()| stable_hash(bytes));
        match self {
            Self::RoutingKey => hash(message.keys.first().unwrap_or(&"").as_bytes(), budget),
            Self::Property(property) => hash(&message.headers.property(*property, budget)?, budget),
            Self::Header(name) => {
                let headers = message.headers.table(budget)?;
                budget.spend_on(headers.as_bytes())?;
                match headers.find(name).ok().flatten() {
                    None => hash(&[], budget),
                    Some(Value::LongString(text) | Value::Bytes(text)) => {
                        hash(text.as_bytes(), budget)
                    }
                    Some(Value::Table(table)) => hash(table.as_bytes(), budget),
                    Some(Value::Array(array)) => hash(array.as_bytes(), budget),
                    Some(value) => hash(args::display_value(&value).as_bytes(), budget),
                }
            }
        }
    }
}

/// Parses a binding key.
///
/// # Errors
/// If the key is not a positive integer.
pub fn weight_of(key: &str) -> Result<u64, TopologyError> {
    key.parse().ok().filter(|it| *it > 0).ok_or_else(|| {
        refused(format!(
            "The binding key must be an integer greater than 0, such as '1', not '{key}': in an \
             x-consistent-hash exchange it is the destination's weight"
        ))
    })
}

const fn refused(text: String) -> TopologyError {
    TopologyError::new(TopologyCode::PreconditionFailed, text)
}

/// FNV-1a, mixed.
pub fn stable_hash(bytes: &[u8]) -> u64 {
    mix(bytes.iter().fold(0xCBF2_9CE4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3)
    }))
}

/// The output function of SplitMix64.
pub(crate) const fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    number ^ (number >> 31)
}

/// -log2(`draw` / 2^64) in fixed point; never 0.
fn negative_log2(draw: u64) -> u64 {
    let zeros = draw.max(1).leading_zeros();
    // In [1, 2), with 63 fractional bits. Each squaring yields one bit of its logarithm.
    let mut mantissa = u128::from(draw.max(1) << zeros);
    let mut fraction = 0;
    for _ in 0..FRACTION_BITS {
        mantissa = (mantissa * mantissa) >> 63;
        let bit = mantissa >> 64 != 0;
        mantissa >>= u32::from(bit);
        fraction = (fraction << 1) | u64::from(bit);
    }
    (u64::from(zeros + 1) << FRACTION_BITS) - fraction
}
