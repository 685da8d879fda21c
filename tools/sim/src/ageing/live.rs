//! What a broker should hold, and the requests that create it. Each name and key has a new number.

use std::collections::BTreeMap;

use tanda_model::manage::schedules::{OnSchedule, ScheduleAction, SetSchedule};
use tanda_model::schedule::{CATCH_UP_MS_DEFAULT, Rule, ScheduleSpec, ScheduledMessage};
use tanda_model::{
    AdminCall, AdminRequest, Condition, Datum, DatumForm, Event, KvInput, KvOp, KvRequest, KvWrite,
    Millis, Request, VhostId,
};

use super::DAY_MS;
use super::queue::{Queue, TOKENS};
use crate::Canary;
use crate::failure::{Check, ensure};
use crate::faultless::Client;
use crate::invariants::protocol;
use crate::settings::Operation;

#[derive(Clone, Debug, Default)]
pub(super) struct LiveState {
    /// The waiting jobs and the dead letters.
    pub(super) jobs: BTreeMap<u64, Job>,
    /// Each object with the time from which the application may delete it.
    pub(super) objects: BTreeMap<u64, (Object, Millis)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Job {
    pub(super) queue: Queue,
    pub(super) due_at: Millis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Object {
    Value,
    BucketLimit,
    Schedule,
    /// A queue with a binding.
    Queue,
}

impl Object {
    pub(super) fn create(self, client: &mut Client<'_>, number: u64) -> Check {
        let name = name(number);
        match self {
            Self::Value => {
                let set = KvWrite::SetValue {
                    value: Datum::new(DatumForm::Text, name.as_bytes()),
                    ttl_ms: None,
                    condition: Condition::default(),
                };
                write(client, name, set)
            }
            Self::BucketLimit => TOKENS.set_limit(client, &bucket(number), Some(TOKENS.limit)),
            Self::Schedule => {
                let reply = client.call(schedule(name))?;
                ensure(reply.is_ok(), protocol::NAME, || format!("{reply:?}"))
            }
            Self::Queue => {
                client.apply(&name, &Operation::Create)?;
                client.apply(&name, &Operation::Bind)
            }
        }
    }

    pub(super) fn delete(self, client: &mut Client<'_>, number: u64) -> Check {
        let vhost = VhostId::DEFAULT;
        let name = name(number);
        let request = match self {
            Self::Value => return write(client, name, KvWrite::Delete),
            Self::BucketLimit if client.broker.canary == Canary::KeptBucketLimits => return Ok(()),
            Self::BucketLimit => return TOKENS.set_limit(client, &bucket(number), None),
            Self::Schedule => OnSchedule {
                vhost,
                queue: Queue::Plain.name(),
                name,
                action: ScheduleAction::Delete,
            }
            .into_request(),
            Self::Queue => AdminRequest::DeleteQueue { vhost, name },
        };
        client.ask(request).map(drop)
    }
}

fn name(number: u64) -> String {
    format!("object-{number}")
}

/// A long value, so that few buckets exceed the allowance for memory.
fn bucket(number: u64) -> String {
    format!("{number:0250}")
}

fn write(client: &mut Client<'_>, key: String, write: KvWrite) -> Check {
    let key = key.into();
    let command = KvInput::Command(KvRequest {
        vhost: VhostId::DEFAULT,
        answer_bytes_max: 1 << 10,
        op: KvOp::Write { key, write },
    });
    let reply = client.request(|reply| Request::Kv(reply, command))?;
    ensure(matches!(reply, Event::Kv { .. }), protocol::NAME, || {
        format!("{reply:?}")
    })
}

fn schedule(name: String) -> SetSchedule {
    let spec = ScheduleSpec {
        rule: Rule::Every(DAY_MS),
        spread_ms: 0,
        catch_up_ms: CATCH_UP_MS_DEFAULT,
        id_header: None,
        message: ScheduledMessage {
            fairness_key: name.clone(),
            ..ScheduledMessage::default()
        },
    };
    SetSchedule {
        vhost: VhostId::DEFAULT,
        queue: Queue::Plain.name(),
        name,
        spec: spec.into(),
        starts_paused: false,
    }
}
