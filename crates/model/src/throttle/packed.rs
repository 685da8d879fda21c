//! Encodes throttles between nodes. Packets are positional, so `counts` shares the field of
//! `missing`, whose first two values earlier releases read.

use serde::{Deserialize, Serialize};

use crate::MissingThrottleKey::{self, SharedBucket, Unthrottled};
use crate::ThrottleUnit::{self, Cost, Deliveries};
use crate::{KeyPart, ThrottleLimit, ThrottleSpec, ThrottleSummary};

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
