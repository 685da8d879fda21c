//! Receives the source queue's messages in every mode, and settles them.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    Content, Event, FrameLimit, GetSpec, LeaseMode, QueueEvent, QueueRequest, SettleBatch,
    SettleItem, Settlement, SubscribeSpec, Take,
};

use super::config::SOURCE;
use super::factor::Mode;
use super::losses::Losses;
use crate::failure::Check;
use crate::faultless::{Client, held_in};
use crate::history::settings::tag_in;
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::throttle;

#[derive(Default)]
pub(super) struct Consumer {
    /// The tags of the messages that were acknowledged, or needed no acknowledgement.
    pub(super) completed: BTreeSet<u64>,
    /// The tokens of the open subscriptions.
    subscriptions: Vec<u32>,
    /// The modes of each subscription and get, by token.
    modes: BTreeMap<u32, Vec<Mode>>,
    /// The unsettled deliveries, by tag.
    held: BTreeMap<u64, SettleItem>,
}

impl Consumer {
    /// Replaces the subscription with a new one, or with a get.
    pub(super) fn start(
        &mut self,
        client: &mut Client<'_>,
        random: &mut Random,
        modes: Vec<Mode>,
    ) -> Check {
        client.note(|| format!("consumes with {modes:?}"));
        let mut spec = subscription(None);
        let mut get = None;
        for mode in &modes {
            match mode {
                Mode::TimedLease => spec.lease = LeaseMode::Timed,
                Mode::ManualAck => spec.lease = LeaseMode::Connection,
                Mode::AutoAck => spec.lease = LeaseMode::NoAck,
                Mode::GetTimedLease => {
                    get = Some(Take::Leased {
                        max: 3,
                        lease_ms: None,
                        wait_ms: 0,
                    });
                }
                Mode::GetManualAck => get = Some(Take::default()),
                Mode::GetAutoAck => get = Some(Take::NoAck),
                Mode::Prefetch => spec.credit = u32::try_from(random.length(8)).ok(),
                Mode::OwnThrottle => {
                    let name = format!("consumer-{}", client.token);
                    let value = throttle(random, &name);
                    spec.throttles = value.map(|it| it.to_throttles()).unwrap_or_default();
                }
            }
        }
        if modes.contains(&Mode::AutoAck) || modes.contains(&Mode::GetAutoAck) {
            client.auto_acks.insert(client.token + 1);
        }
        self.modes.insert(client.token + 1, modes);
        let mut new = None;
        if let Some(take) = get {
            let queue = spec.queue;
            client.send(QueueRequest::Get(GetSpec {
                queue,
                take,
                // As in every session. Without a limit, an auto-ack get could hold no lease.
                frame_limit: FrameLimit::amqp(128 << 10),
                ..GetSpec::default()
            }))?;
        } else {
            new = Some(client.subscribe(spec)?);
        }
        self.stop(client)?;
        self.subscriptions.extend(new);
        Ok(())
    }

    /// Leaves a subscription without credit, which keeps an auto-delete queue. It is the newest, so
    /// that it does not become the single active consumer before another.
    pub(super) fn stop(&mut self, client: &mut Client<'_>) -> Check {
        let idle = client.subscribe(subscription(Some(0)))?;
        for token in core::mem::replace(&mut self.subscriptions, vec![idle]) {
            client.unsubscribe(token);
        }
        Ok(())
    }

    /// Reads the client's deliveries, and returns their modes.
    pub(super) fn receive(&mut self, client: &mut Client<'_>, losses: &mut Losses) -> Vec<Mode> {
        let mut modes = Vec::new();
        for (token, batch) in core::mem::take(&mut client.deliveries) {
            modes.extend(self.modes.get(&token).into_iter().flatten());
            for item in &batch.items {
                let Some(tag) = tag_in(Content::new(item.form, batch.content(item))) else {
                    continue;
                };
                client.note(|| format!("  receives {tag}, leased at {}", batch.leased_at.0));
                losses.delivered.insert(tag);
                if client.auto_acks.contains(&token) {
                    self.completed.insert(tag);
                    losses.on_finished(tag);
                } else {
                    let ack = SettleItem {
                        queue: held_in(&batch),
                        id: item.id,
                        settlement: Settlement::Ack,
                    };
                    self.held.insert(tag, ack);
                }
            }
        }
        modes.dedup();
        modes
    }

    pub(super) fn settle(
        &mut self,
        client: &mut Client<'_>,
        losses: &mut Losses,
        mut choose: impl FnMut() -> Settlement,
    ) -> Check {
        let mut held = core::mem::take(&mut self.held);
        if held.is_empty() {
            return Ok(());
        }
        held.values_mut().for_each(|it| it.settlement = choose());
        let event = client.send(QueueRequest::Settle(SettleBatch {
            items: held.values().copied().collect(),
            ..SettleBatch::default()
        }))?;
        let Event::Queue(_, QueueEvent::Settled(results)) = event else {
            return Err(stuck(&format!("a settlement fails with {event:?}")));
        };
        for ((tag, item), result) in held.into_iter().zip(results) {
            client.note(|| format!("settles {tag} with {:?}: {result:?}", item.settlement));
            if item.settlement == Settlement::Ack && result.is_ok() {
                self.completed.insert(tag);
                losses.on_finished(tag);
            }
        }
        Ok(())
    }
}

/// The modes of a subscription with unlimited credit.
pub(super) fn draw_subscription(random: &mut Random) -> Vec<Mode> {
    let lease = random.pick(&[Mode::TimedLease, Mode::ManualAck, Mode::AutoAck]);
    let throttle = random.one_in(3).then_some(Mode::OwnThrottle);
    lease.copied().into_iter().chain(throttle).collect()
}

pub(super) fn draw_modes(random: &mut Random) -> Vec<Mode> {
    match random.below(6) {
        0 => vec![Mode::GetTimedLease],
        1 => vec![Mode::GetManualAck],
        2 => vec![Mode::GetAutoAck],
        3 => draw_subscription(random),
        _ => [draw_subscription(random), vec![Mode::Prefetch]].concat(),
    }
}

fn subscription(credit: Option<u32>) -> SubscribeSpec {
    SubscribeSpec {
        queue: SOURCE.to_owned(),
        credit,
        ..SubscribeSpec::default()
    }
}
