//! Policies: storage, precedence, and changes to live queues.

mod backlog;
mod delayed_retry;
mod features;
mod precedence;
mod random;
mod slices;
mod store;
mod together;

use bytes::Bytes;
use tanda_model::manage::monitor::SampleQueue;
use tanda_model::manage::policy::{ClearPolicy, SetPolicy};
use tanda_model::{
    AdminCall, AppliedPolicy, ApplyTo, EngineConfig, Policy, PolicyKind, QueueConfig, VhostId,
    admin::admin_call,
};
use tanda_wire::amqp::{Array, Table, Value};

use crate::harness::Harness;
use crate::scenarios::broker::Broker;
use crate::scenarios::declared::args;

const VHOST: VhostId = VhostId::DEFAULT;

type Keys<'a> = [(&'a str, Value<'a>)];

/// Pages hold four messages, starting at a lane's ninth, and a slice has three.
pub(crate) fn small() -> Broker {
    Broker::over(Harness::with_config(EngineConfig {
        segment_shift: 12,
        page_messages: 4,
        lane_hot: 8,
        slice_messages: 3,
        ..EngineConfig::default()
    }))
}

const fn int(number: i64) -> Value<'static> {
    Value::I64(number)
}

fn policy(name: &str, pattern: &str, keys: &Keys<'_>) -> Policy {
    Policy {
        name: name.to_owned(),
        pattern: pattern.to_owned(),
        apply_to: ApplyTo::All,
        priority: 0,
        definition: args(keys),
    }
}

/// A definition with one throttle, `api`, of this many deliveries per second.
fn throttled(max_deliveries: i64, key: Option<&str>) -> Bytes {
    let mut fields = vec![
        ("name", Value::text("api")),
        ("max_deliveries", int(max_deliveries)),
        ("window_ms", int(1_000)),
    ];
    fields.extend(key.map(|name| ("key", Value::text(name))));
    let mut item = Vec::new();
    Value::Table(Table::new(&args(&fields)).unwrap()).write(&mut item);
    args(&[("throttles", Value::Array(Array::new(&item).unwrap()))])
}

impl Broker {
    pub(crate) fn call<C: AdminCall>(&mut self, call: C) -> C::Reply {
        C::from_reply(self.admin(call.into_request())).unwrap()
    }

    fn put_policy(&mut self, kind: PolicyKind, policy: Policy) -> Result<bool, String> {
        let vhost = VHOST;
        let result = self.call(SetPolicy {
            vhost,
            kind,
            policy,
        });
        result.map_err(|error| error.text)
    }

    /// Sets the policy `p` for the queue `jobs`.
    pub(crate) fn define(&mut self, keys: &Keys<'_>) {
        self.define_as(args(keys));
    }

    fn define_as(&mut self, definition: Bytes) {
        let policy = Policy {
            definition,
            ..policy("p", "^jobs", &[])
        };
        self.put_policy(PolicyKind::Regular, policy).unwrap();
    }

    fn clear_policy(&mut self, name: &str) -> bool {
        self.call(ClearPolicy {
            vhost: VHOST,
            kind: PolicyKind::Regular,
            name: name.to_owned(),
        })
    }

    fn applied(&mut self, name: &str) -> AppliedPolicy {
        let (vhost, name) = (VHOST, name.to_owned());
        self.call(SampleQueue { vhost, name }).unwrap().policy
    }

    fn effective(&mut self, name: &str) -> QueueConfig {
        let (vhost, name) = (VHOST, name.to_owned());
        let details = self.call(admin_call::InspectQueue { vhost, name });
        details.unwrap().config
    }
}
