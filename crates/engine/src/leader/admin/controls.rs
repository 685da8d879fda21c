//! Pauses and resumes queues and fairness keys, and overrides the limits and weights of keys.

use std::collections::BTreeMap;

use tanda_model::manage::controls::{
    CONTROLLED_KEY_BYTES_MAX, CONTROLLED_KEYS_MAX, ControlChange, ControlReport, KeyReport, Reply,
    Request, SetControl,
};
use tanda_model::policy::arguments::refused;
use tanda_model::{Millis, QueueNotFound, ReplyTo, TopologyCode, TopologyError};

use super::validate::DURATION_MS_MAX;
use crate::leader::context::Cx;
use crate::leader::inspect::activity::Activity;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::{KeyPauses, TenantGate, TenantLimits};
use crate::leader::store::QueueStore;
use crate::record::control::{Control, Pause};

/// Leases whose keys a report lists.
const REPORTED_LEASES_MAX: usize = 1024;
/// Leases that a report counts by key, if the queue does not. It extrapolates to the others.
const COUNTED_LEASES_MAX: usize = 8192;

/// Keys that need no memory check, so that an operator can pause one during a shortage.
pub(super) const KEYS_ALWAYS: usize = 16;

/// Answers the requests about controls.
pub(crate) struct ControlAdmin<'a>(pub(crate) &'a mut QueueStore);

impl ControlAdmin<'_> {
    pub(crate) fn on_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        let reply = match request {
            Request::SetControl(it) => Reply::SetControl(self.set(cx, &it)),
            Request::ShowControls(it) => {
                let index = self.0.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                Reply::ShowControls(
                    index.map(|index| report(self.0.queue(index), it.key.as_deref(), cx.now)),
                )
            }
        };
        cx.answer(to, reply.into());
    }

    /// A full broker accepts controls too, since a resume may end the shortage.
    fn set(&mut self, cx: &mut Cx<'_>, it: &SetControl) -> Result<(), TopologyError> {
        let missing =
            || TopologyError::new(TopologyCode::NotFound, format!("no queue '{}'", it.name));
        let index = self.0.find_in(it.vhost, &it.name).ok_or_else(missing)?;
        let (queue, key) = (self.0.queue(index), it.key.as_deref());
        let old = queue.control(key);
        let mut new = old;
        for change in &it.changes {
            match *change {
                ControlChange::Pause(ms) => {
                    check_range("a pause in milliseconds", ms, DURATION_MS_MAX)?;
                    new.pause = Some(Pause {
                        since: old.pause.map_or(cx.now, |it| it.since),
                        until: ms.map_or(Millis::NEVER, |ms| cx.now.after_ms(ms)),
                    });
                }
                ControlChange::Resume
                    if key.and_then(|it| KeyPauses(queue).in_vhost(it)).is_some() =>
                {
                    let text = "the tenant is paused in the whole virtual host; end that with \
                                `tanda tenant resume`";
                    return Err(refused(text.to_owned()));
                }
                ControlChange::Resume => new.pause = None,
                ControlChange::Limit(_) | ControlChange::Weight(_) if key.is_none() => {
                    return Err(refused(
                        "name a fairness key, or set the queue's max-in-flight".to_owned(),
                    ));
                }
                ControlChange::Limit(limit) => {
                    let cap = queue.settings().key_in_flight_cap;
                    let subject = cap.map_or("a limit", |_| "under the operator policy, a limit");
                    check_range(
                        subject,
                        limit.map(u64::from),
                        cap.unwrap_or(u32::MAX).into(),
                    )?;
                    new.limit = limit;
                }
                ControlChange::Weight(weight) => {
                    check_range(
                        "a weight",
                        weight.map(u64::from),
                        self.0.config().limits.weight_max.into(),
                    )?;
                    new.weight = weight;
                }
            }
        }
        if let Some(key) = key.filter(|_| it.changes.contains(&ControlChange::Resume)) {
            TenantGate(self.0.queue_mut(index)).cancel_cooldown(key);
        }
        if new == old {
            return Ok(());
        }
        if let Some(key) = key.filter(|_| old == Control::default()) {
            self.check_new_key(self.0.queue(index), key)
                .map_err(refused)?;
        }
        self.0.set_control(cx, index, key, new);
        Ok(())
    }

    fn check_new_key(&self, queue: &Queue, key: &str) -> Result<(), String> {
        let len = key.len();
        let count = queue.controls.as_ref().map_or(0, |it| it.keys.len());
        if len > CONTROLLED_KEY_BYTES_MAX {
            return Err(format!(
                "only a fairness key of at most {CONTROLLED_KEY_BYTES_MAX} bytes can be paused or \
                 limited by itself, and this one has {len}"
            ));
        }
        match count {
            ..KEYS_ALWAYS => Ok(()),
            CONTROLLED_KEYS_MAX.. => Err(format!(
                "{count} keys of the queue have a pause, limit or weight; remove one first"
            )),
            _ => self.0.lasting(queue.identity().vhost).check(),
        }
    }
}

pub(super) fn check_range(
    subject: &str,
    value: Option<u64>,
    max: u64,
) -> Result<(), TopologyError> {
    let wrong = value.filter(|it| !(1..=max).contains(it));
    wrong.map_or(Ok(()), |it| {
        Err(refused(format!("{subject} must be 1 to {max}, not {it}")))
    })
}

fn report(queue: &Queue, wanted: Option<&str>, now: Millis) -> ControlReport {
    let controlled = queue.controls.iter().flat_map(|it| it.keys.keys());
    let controlled = controlled.chain(
        KeyPauses(queue)
            .of_vhost()
            .into_iter()
            .flat_map(|it| it.keys()),
    );
    let mut keys: BTreeMap<&str, u32> = controlled.map(|key| (&**key, 0)).collect();
    keys.extend(wanted.map(|key| (key, 0)));
    let mut leased = queue.leases.iter().map(|it| queue.key_of(it.1.slot));
    for key in leased.by_ref().take(REPORTED_LEASES_MAX) {
        *keys.entry(key).or_default() += 1;
    }
    if queue.tenants.is_none() {
        for key in leased.take(COUNTED_LEASES_MAX - REPORTED_LEASES_MAX) {
            keys.entry(key).and_modify(|it| *it += 1);
        }
    }
    let keys = keys
        .into_iter()
        .filter(|it| it.0.len() <= CONTROLLED_KEY_BYTES_MAX)
        .map(|(key, sampled)| {
            let control = queue.control(Some(key));
            let in_flight = leases_of(queue, key, sampled);
            KeyReport {
                key: key.to_owned(),
                pause: KeyPauses(queue).of(key).map(|it| it.report(now)),
                limit: control.limit,
                weight: control.weight,
                max_in_flight: TenantLimits(queue).key_limit(key),
                in_flight,
                waiting: queue.keys.held_by(key).0.saturating_sub(in_flight),
            }
        });
    ControlReport {
        pause: queue.control(None).pause.map(|it| it.report(now)),
        in_flight: queue.leases.len() as u64,
        max_in_flight: queue.settings().max_in_flight,
        max_key_in_flight: queue.settings().max_key_in_flight,
        held: TenantLimits(queue).held_messages(),
        cancelled: Activity::rare(queue).cancelled,
        keys: keys.collect(),
    }
}

fn leases_of(queue: &Queue, key: &str, counted: u32) -> u64 {
    let (all, max) = (queue.leases.len() as u64, COUNTED_LEASES_MAX as u64);
    match &queue.tenants {
        Some(it) => it.leases_of(queue, key).into(),
        None if all <= max => counted.into(),
        None => {
            let held = queue.keys.held_by(key).0;
            let waiting = queue.messages().saturating_sub(all);
            (u64::from(counted) * all / max).clamp(held.saturating_sub(waiting), held)
        }
    }
}
