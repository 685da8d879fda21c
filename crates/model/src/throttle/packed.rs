//! Encodes throttles between nodes. Packets are positional, so `counts` shares the field of
//! `missing`. In an override, it follows the name.

use serde::{Deserialize, Serialize};

use super::overrides::ThrottleOverride;
use crate::MissingThrottleKey::{self, SharedBucket, Unthrottled};
use crate::ThrottleUnit::{self, Cost, Deliveries};
use crate::{KeyPart, ThrottleLimit, ThrottleName, ThrottleSpec, ThrottleSummary};

#[derive(Serialize, Deserialize)]
enum Mode {
    SharedBucket,
    Unthrottled,
    CostSharedBucket,
    CostUnthrottled,
}

impl Mode {
    const fn pack(counts: ThrottleUnit, missing: MissingThrottleKey) -> Self {
        match (counts, missing) {
            (Deliveries, SharedBucket) => Self::SharedBucket,
            (Deliveries, Unthrottled) => Self::Unthrottled,
            (Cost, SharedBucket) => Self::CostSharedBucket,
            (Cost, Unthrottled) => Self::CostUnthrottled,
        }
    }

    const fn unpack(self) -> (ThrottleUnit, MissingThrottleKey) {
        match self {
            Self::SharedBucket => (Deliveries, SharedBucket),
            Self::Unthrottled => (Deliveries, Unthrottled),
            Self::CostSharedBucket => (Cost, SharedBucket),
            Self::CostUnthrottled => (Cost, Unthrottled),
        }
    }
}

macro_rules! packed {
    ($packed:ident for $plain:ident { $($field:ident: $type:ty),* }) => {
        #[derive(Serialize, Deserialize)]
        pub(super) struct $packed {
            name: String,
            limits: Vec<ThrottleLimit>,
            key: Vec<KeyPart>,
            missing: Mode,
            $($field: $type,)*
        }

        impl From<$plain> for $packed {
            fn from($plain { name, limits, key, missing, counts, $($field),* }: $plain) -> Self {
                let missing = Mode::pack(counts, missing);
                Self { name, limits, key, missing, $($field),* }
            }
        }

        impl From<$packed> for $plain {
            fn from($packed { name, limits, key, missing, $($field),* }: $packed) -> Self {
                let (counts, missing) = missing.unpack();
                Self { name, limits, key, missing, counts, $($field),* }
            }
        }
    };
}

packed!(PackedSpec for ThrottleSpec {});
packed!(PackedSummary for ThrottleSummary { subscribers: u32 });

#[derive(Serialize, Deserialize)]
pub(super) struct PackedOverride {
    throttle: String,
    bucket: Vec<String>,
    limits: Vec<ThrottleLimit>,
}

impl From<ThrottleOverride> for PackedOverride {
    fn from(it: ThrottleOverride) -> Self {
        Self {
            throttle: it.throttle + &it.counts.map(suffix).unwrap_or_default(),
            bucket: it.bucket,
            limits: it.limits,
        }
    }
}

impl From<PackedOverride> for ThrottleOverride {
    fn from(it: PackedOverride) -> Self {
        let name_in = |unit| Some((it.throttle.strip_suffix(&suffix(unit))?, unit));
        let found = ThrottleUnit::ALL.into_iter().find_map(name_in);
        Self {
            throttle: found.map_or(&*it.throttle, |it| it.0).to_owned(),
            counts: found.map(|it| it.1),
            bucket: it.bucket,
            limits: it.limits,
        }
    }
}

fn suffix(unit: ThrottleUnit) -> String {
    format!("{}{}", ThrottleName::SEPARATOR, unit.name())
}
