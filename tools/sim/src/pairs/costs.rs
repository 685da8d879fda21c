//! Gives the source queue costs, and checks its cost throttle until an operator replaces that.

use std::collections::BTreeMap;

use tanda_model::settings::{Changes, Setting};
use tanda_model::{Content, Millis, ThrottleLimit};

use super::config::{self, SOURCE};
use crate::Canary;
use crate::costs::meter::Meter;
use crate::costs::throttle::{Throttle, ThrottleKey};
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::history::settings::FamilyHistory;
use crate::random::Random;
use crate::settings::{Listing, Operation, PRIORITY_HEADER};

/// A delivery may wait this long for a slow disk, after an older limit has allowed it.
const DELAY_MS_MAX: u64 = 60_000;

pub(super) struct Costs {
    /// `None` once the queue does not declare it.
    throttle: Option<Throttle>,
    meters: BTreeMap<String, Meter>,
    nodes: usize,
    /// The unchecked deliveries, each with its fairness key and its cost.
    received: Vec<(Millis, String, u64)>,
    random: Random,
}

impl Costs {
    /// The priority serves as the cost, so half of the messages have none.
    pub(super) fn create(
        client: &mut Client<'_>,
        history: &mut FamilyHistory,
        mut random: Random,
    ) -> Result<Self, Violation> {
        client.arrivals = Some(Vec::new());
        let canary = client.broker.canary;
        let has_costs =
            canary == Canary::None && random.percent(60) || canary == Canary::IgnoredCosts;
        let throttle = (has_costs && random.percent(80)).then(|| Throttle {
            name: "tokens",
            key: if random.one_in(4) {
                ThrottleKey::None
            } else {
                ThrottleKey::FairnessKey
            },
            limit: draw_limit(&mut random),
            counts_cost: true,
        });
        if has_costs {
            let header = canary.cost_header(PRIORITY_HEADER);
            let mut changes = vec![(Setting::CostHeader, Some(header.into()))];
            changes.extend(
                random
                    .one_in(2)
                    .then(|| (Setting::Fairness, Some("cost".into()))),
            );
            changes.extend(throttle.map(|it| (Setting::Throttles, Throttle::setting(&[it]))));
            config::change(client, history, SOURCE, Operation::Update(Changes(changes)))?;
        }
        Ok(Self {
            throttle,
            meters: BTreeMap::new(),
            nodes: client.broker.nodes(),
            received: Vec::new(),
            random,
        })
    }

    /// Sometimes changes the limit of a stored message's bucket, and returns whether it has.
    pub(super) fn operate(
        &mut self,
        client: &mut Client<'_>,
        source: &Listing,
    ) -> Result<bool, Violation> {
        let throttle = self
            .throttle
            .filter(|it| it.key != ThrottleKey::None && self.random.one_in(10));
        let key = self
            .random
            .pick(&source.messages)
            .map(|it| &it.fairness_key);
        let Some((throttle, key)) = throttle.zip(key.filter(|it| !it.is_empty())) else {
            return Ok(false);
        };
        let own = self
            .random
            .percent(70)
            .then(|| draw_limit(&mut self.random));
        throttle.set_limit(client, key, own)?;
        let old_until = client.broker.now.after_ms(DELAY_MS_MAX);
        self.meter(&throttle, key.clone())
            .set_limit(own.unwrap_or(throttle.limit), old_until);
        Ok(true)
    }

    /// Call it before the client's deliveries are taken.
    pub(super) fn receive(&mut self, client: &mut Client<'_>) {
        let times = client.arrivals.replace(Vec::new()).unwrap_or_default();
        for (at, (_, batch)) in times.into_iter().zip(&client.deliveries) {
            self.received.extend(batch.items.iter().map(|item| {
                let content = Content::new(item.form, batch.content(item));
                let header = content.header(PRIORITY_HEADER.as_bytes());
                let cost = header.and_then(|it| str::from_utf8(&it).ok()?.parse().ok());
                (at, batch.fairness_key(item).to_owned(), cost.unwrap_or(1))
            }));
        }
    }

    pub(super) fn check(&mut self, source: &Listing) -> Check {
        let declared = source
            .effective(Setting::Throttles)
            .map(|it| it.to_throttles());
        self.throttle
            .take_if(|own| declared.iter().flatten().all(|it| it.name != own.name));
        let Some(throttle) = self.throttle else {
            return Ok(());
        };
        for (at, key, cost) in core::mem::take(&mut self.received) {
            if throttle.key == ThrottleKey::None {
                self.meter(&throttle, String::new()).on_delivery(at, cost)?;
            } else if !key.is_empty() {
                self.meter(&throttle, key).on_delivery(at, cost)?;
            }
        }
        Ok(())
    }

    fn meter(&mut self, throttle: &Throttle, key: String) -> &mut Meter {
        self.meters
            .entry(key)
            .or_insert_with(|| Meter::new(throttle.limit, self.nodes))
    }
}

/// Some limits are below the highest cost.
fn draw_limit(random: &mut Random) -> ThrottleLimit {
    ThrottleLimit {
        max_deliveries: random.between(4, 16),
        window_ms: 200,
    }
}
