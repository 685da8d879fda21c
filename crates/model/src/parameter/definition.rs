//! The keys of a policy: validation, and the merge of a policy with an operator policy.

use bytes::Bytes;
use tanda_wire::amqp::table::Entry;
use tanda_wire::amqp::{Table, Value};

use crate::PolicyKind;
use crate::settings::{KeyTable, Reach, Setting, ValueType, Values};
use crate::topology::args::{self, quoted};

const DEFINITION_BYTES_MAX: usize = 16 << 10;

/// The only key for exchanges.
pub const ALTERNATE_EXCHANGE: &str = "alternate-exchange";

/// RabbitMQ's keys that are accepted and ignored.
const UNUSED_KEYS: &[&str] = &[
    "queue-mode",
    "queue-version",
    "max-in-memory-length",
    "max-in-memory-bytes",
    "ha-mode",
    "ha-params",
    "ha-sync-mode",
    "ha-sync-batch-size",
    "ha-promote-on-shutdown",
    "ha-promote-on-failure",
    "queue-master-locator",
    "queue-leader-locator",
    "initial-cluster-size",
    "target-group-size",
    "consumer-disconnected-timeout",
    "max-age",
    "stream-max-segment-size-bytes",
    "stream-filter-size-bytes",
    "federation-upstream",
    "federation-upstream-set",
    "federation-upstream-pattern",
];

/// A validated definition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definition {
    /// The field table.
    pub table: Bytes,
    /// The keys in the table.
    pub keys: Vec<&'static str>,
    /// The values of the keys that are queue settings.
    pub values: Values,
    /// The value of [`ALTERNATE_EXCHANGE`].
    pub alternate_exchange: Option<String>,
}

impl Definition {
    /// Parses a new or stored definition, so it must accept all that any release has stored.
    ///
    /// # Errors
    /// If the definition is empty or malformed, or has an invalid key or value.
    pub fn parse(bytes: &Bytes, kind: PolicyKind) -> Result<Self, String> {
        let len = bytes.len();
        if len == 0 {
            return Err("the definition is empty; give it at least one key".to_owned());
        }
        if len > DEFINITION_BYTES_MAX {
            return Err(format!(
                "a definition may have at most {DEFINITION_BYTES_MAX} bytes, but this one has {len}"
            ));
        }
        let table = args::table(bytes).map_err(|error| error.text)?;
        let mut definition = Self {
            table: bytes.clone(),
            ..Self::default()
        };
        for entry in table.iter().map_while(Result::ok) {
            let key = find_key(entry.key.as_bytes(), kind)?;
            if definition.keys.contains(&key) {
                return Err(format!("the key '{key}' appears twice"));
            }
            definition.set(key, &entry.value)?;
        }
        Ok(definition)
    }

    /// The checks that a stored definition may fail.
    ///
    /// # Errors
    /// If a value is not allowed in a new policy.
    pub fn check_new(&self) -> Result<(), String> {
        for (key, entry) in self.keys.iter().zip(self.entries()) {
            Setting::from_name(key)
                .map(|it| it.parse(&entry.value))
                .transpose()?;
        }
        self.values.check_as_policy().map_err(|it| it.problem)
    }

    /// The table, as it was written, and the keys of this policy under an operator policy.
    pub fn capped_by(&self, operator: &Self) -> (Bytes, Vec<&'static str>) {
        let caps: Vec<_> = operator.keys.iter().zip(operator.entries()).collect();
        let winners = self.keys.iter().zip(self.entries()).filter(|(key, it)| {
            let cap = caps.iter().find(|(capped, _)| capped == key);
            cap.is_none_or(|(_, cap)| is_within_cap(key, &it.value, &cap.value))
        });
        let (mut table, mut keys) = (Vec::new(), Vec::new());
        for (key, entry) in winners.chain(caps.iter().copied()) {
            if !keys.contains(key) {
                keys.push(*key);
                table.extend_from_slice(entry.raw);
            }
        }
        (KeyTable::Policy(&table).written(), keys)
    }

    pub(crate) fn unused_keys(&self) -> Vec<&'static str> {
        self.keys
            .iter()
            .copied()
            .filter(|it| UNUSED_KEYS.contains(it))
            .collect()
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        Table::new(&self.table)
            .unwrap_or_default()
            .iter()
            .map_while(Result::ok)
    }

    fn set(&mut self, key: &'static str, value: &Value<'_>) -> Result<(), String> {
        self.keys.push(key);
        let invalid = |advice| format!("{} is not a valid '{key}': {advice}", quoted(value));
        let parse = |value_type: ValueType| value_type.parse(value).map_err(invalid);
        match (Setting::from_name(key), key) {
            // Earlier releases stored `delayed-retry-*` unchecked.
            (Some(it), _) if it.spec().reach == Reach::Quorum => {
                _ = self.values.set(it, it.parse(value).ok())
            }
            (Some(it), _) => _ = self.values.set(it, Some(it.parse(value)?)),
            (_, ALTERNATE_EXCHANGE) => {
                let name = parse(ValueType::Text { bytes_min: 0 })?;
                self.alternate_exchange = name.as_text().map(str::to_owned);
            }
            (_, "queue-mode") => _ = parse(ValueType::Choice(&["default", "lazy"]))?,
            (_, "queue-version") if !matches!(value.as_i64(), Some(1 | 2)) => {
                return Err(invalid("use 1 or 2".to_owned()));
            }
            (_, "max-in-memory-length" | "max-in-memory-bytes") => _ = parse(ValueType::Bytes)?,
            _ => {}
        }
        Ok(())
    }
}

/// Whether a policy's value applies despite an operator policy's: only a stricter limit does.
pub fn is_within_cap(key: &str, value: &Value<'_>, cap: &Value<'_>) -> bool {
    value
        .as_i64()
        .zip(cap.as_i64())
        .is_some_and(|(it, cap)| match key {
            "delayed-retry-min" => it > cap,
            "queue-version" => false,
            _ => lower_limit(it, cap) == it,
        })
}

/// The stricter of two limits, where a negative one is unlimited.
pub(crate) fn lower_limit(a: i64, b: i64) -> i64 {
    if a < 0 || b < 0 { a.max(b) } else { a.min(b) }
}

fn find_key(name: &[u8], kind: PolicyKind) -> Result<&'static str, String> {
    let specs = || {
        Setting::ALL
            .iter()
            .map(|it| it.spec())
            .filter(|it| !it.is_fixed)
    };
    let used = || specs().map(|it| it.name).chain([ALTERNATE_EXCHANGE]);
    let find = |name: &str| {
        used()
            .chain(UNUSED_KEYS.iter().copied())
            .find(|key| *key == name)
    };
    let name = String::from_utf8_lossy(name);
    let Some(key) = find(&name) else {
        if let Some(key) = name.strip_prefix("x-").and_then(find) {
            return Err(format!("'{name}' is the name of an argument; use '{key}'"));
        }
        let known = used().collect::<Vec<_>>().join(", ");
        return Err(format!("'{name}' is not a policy key; use one of {known}"));
    };
    let caps: Vec<_> = specs()
        .filter(|it| it.is_operator_key)
        .map(|it| it.name)
        .collect();
    if kind == PolicyKind::Operator && !UNUSED_KEYS.contains(&key) && !caps.contains(&key) {
        return Err(format!(
            "'{key}' needs a policy; an operator policy can set {}",
            caps.join(", ")
        ));
    }
    Ok(key)
}
