//! Queue settings on every type of queue, however the queue gets them.

mod above_limit;
mod busy_workers;
mod catching_up;
mod changes;
mod controls;
mod cooldowns;
mod cost_turns;
mod costs;
mod dead_letter_queues;
mod debounce;
mod demand;
mod each;
mod expires;
mod floods;
mod forget_keys;
mod history;
mod hung_jobs;
mod import;
mod job_batches;
mod key_expiry;
mod key_outcomes;
mod known_jobs;
mod ledger;
mod lifetimes;
mod messages;
mod move_sizes;
mod options;
mod outcomes;
mod pools;
mod presets;
pub(crate) mod queue_restore;
mod random;
mod reports;
mod restored_pages;
mod retry_delays;
mod schedules;
mod stuck_overflow;
mod tenant_keys;
mod tenant_pauses;
mod tenant_shares;
mod throttle_conflicts;
mod times;
mod trials;
mod two_throttles;
mod update_order;
mod weighted_shares;

use bytes::Bytes;
use tanda_model::manage::policy::SetPolicy;
use tanda_model::manage::settings::{ChangeSettings, DefineQueue, ShowSettings};
use tanda_model::manage::work::{ShowWork, WorkReport};
use tanda_model::settings::{Changes, Setting, SettingValue, Source};
use tanda_model::{
    AdminCall, ApplyTo, DeclareQueue, Event, Policy, PolicyKind, QueueEvent, QueueRequest, Request,
    Settlement, VhostId, admin::admin_call,
};
use tanda_wire::amqp::{Array, Table, Value};

use crate::harness::{Harness, Msg, batch, build, settle_batch};
use crate::scenarios::broker::{Broker, CLIENT};
use crate::scenarios::declared::{args, durable};

const VHOST: VhostId = VhostId::DEFAULT;

fn scripted() -> Broker {
    Broker::over(Harness::with_scripts())
}

/// Encodes `name=value` pairs. `throttles=N` allows N deliveries a second, `[a,b]` is an array, and
/// `null` restores the default. For other throttles, see [`costs::write_throttles`].
pub(crate) fn table(prefix: &str, pairs: &str) -> Bytes {
    let mut out = Vec::new();
    for (name, text) in pairs
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap())
    {
        let mut items = Vec::new();
        let value = match (text.parse(), text.parse()) {
            (Ok(max), _) if name == "throttles" => {
                let fields = args(&[
                    ("name", Value::text("api")),
                    ("max_deliveries", Value::I64(max)),
                    ("window_ms", Value::I64(1_000)),
                ]);
                Value::Table(Table::new(&fields).unwrap()).write(&mut items);
                Value::Array(Array::new(&items).unwrap())
            }
            (Ok(number), _) => Value::I64(number),
            (_, Ok(flag)) => Value::Bool(flag),
            _ if text == "null" => Value::Void,
            _ if name == "throttles" && text.contains('/') => {
                costs::write_throttles(text, &mut items);
                Value::Array(Array::new(&items).unwrap())
            }
            _ if text.starts_with('[') => {
                text.trim_matches(['[', ']'])
                    .split(',')
                    .for_each(|it| Value::text(it).write(&mut items));
                Value::Array(Array::new(&items).unwrap())
            }
            _ => Value::text(text),
        };
        out.extend(args(&[(&format!("{prefix}{name}"), value)]));
    }
    out.into()
}

impl Broker {
    /// Handles a request and runs its scripts.
    fn complete(&mut self, request: Request) {
        self.handle(request);
        self.out.extend(self.h.run_scripts());
    }

    fn call_scripted<C: AdminCall>(&mut self, call: C) -> C::Reply {
        let (reply, request) = (build::reply_to(CLIENT, self.h.token()), call.into_request());
        self.complete(Request::Admin { reply, request });
        C::from_reply(self.answer(reply.token)).unwrap()
    }

    pub(super) fn define_queue(&mut self, name: &str, pairs: &str) -> Result<(), String> {
        let (name, values) = (name.to_owned(), Changes::parse(&table("", pairs))?.values());
        let result = self.call_scripted(DefineQueue {
            vhost: VHOST,
            name,
            values,
            creator: None,
        });
        result.map(drop).map_err(|it| format!("{it:?}"))
    }

    fn declare_jobs(&mut self, pairs: &str) -> Result<(), String> {
        let spec = DeclareQueue {
            args: table("x-", pairs),
            ..durable("jobs")
        };
        self.call_scripted(admin_call::DeclareQueue { spec })
            .map(drop)
            .map_err(|it| it.text)
    }

    pub(super) fn change(&mut self, name: &str, pairs: &str) -> Result<(), String> {
        let (name, changes) = (name.to_owned(), Changes::parse(&table("", pairs))?);
        self.call_scripted(ChangeSettings {
            vhost: VHOST,
            name,
            changes,
        })
        .map_err(|it| format!("{it:?}"))
    }

    fn apply_policy(
        &mut self,
        (kind, apply_to): (PolicyKind, ApplyTo),
        pattern: &str,
        pairs: &str,
    ) -> Result<(), String> {
        let policy = Policy {
            name: "p".to_owned(),
            pattern: pattern.to_owned(),
            apply_to,
            priority: 0,
            definition: table("", pairs),
        };
        self.call_scripted(SetPolicy {
            vhost: VHOST,
            kind,
            policy,
        })
        .map(drop)
        .map_err(|it| it.text)
    }

    fn settings(&mut self, name: &str) -> Vec<(Setting, Option<SettingValue>, Source)> {
        let name = name.to_owned();
        self.call(ShowSettings { vhost: VHOST, name })
            .unwrap()
            .effective
    }

    fn work(&mut self) -> WorkReport {
        let (vhost, name, key) = (VHOST, "jobs".to_owned(), None);
        self.call(ShowWork { vhost, name, key }).unwrap()
    }

    /// Publishes through the queue's script, and returns the result.
    fn offer(&mut self, message: Msg) -> String {
        let name = String::from_utf8(message.payload.clone()).unwrap();
        let reply = build::reply_to(CLIENT, self.h.token());
        self.complete(Request::Queue(
            reply,
            QueueRequest::Publish(batch(&[message])),
        ));
        let result = self.out.iter().rev().find_map(|it| match &it.event {
            Event::Queue(_, QueueEvent::Published(results)) => Some(results[0]),
            _ => None,
        });
        self.told(&name, result.unwrap())
    }

    /// Publishes for a sender that would not learn of a refusal.
    fn offer_unconfirmed(&mut self, message: Msg) {
        let mut batch = batch(&[message]);
        batch.confirm = false;
        let reply = build::reply_to(CLIENT, self.h.token());
        self.complete(Request::Queue(reply, QueueRequest::Publish(batch)));
    }

    /// Gets the next message, settles it, and returns its name.
    fn take(&mut self, queue: &str, settlement: Settlement) -> Option<String> {
        let batch = self.get_with(CLIENT, build::get_spec(queue)).ok()?.batch?;
        let item = batch.items[0];
        let bytes = self
            .h
            .journal
            .content(item.at, item.len)
            .unwrap_or_else(|| batch.content(&item).to_vec());
        let payload = tanda_model::Content::new(item.form, &bytes)
            .payload()
            .unwrap();
        let reply = build::reply_to(CLIENT, self.h.token());
        self.complete(Request::Queue(
            reply,
            QueueRequest::Settle(settle_batch(queue, &[(item.id, settlement)])),
        ));
        Some(String::from_utf8(payload.to_vec()).unwrap())
    }

    fn take_all(&mut self, queue: &str) -> String {
        core::iter::from_fn(|| self.take(queue, Settlement::Ack))
            .collect::<Vec<_>>()
            .join(" ")
    }
}
