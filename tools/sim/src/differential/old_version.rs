//! Checks that a cluster of an older version refuses what its nodes could not read.

use tanda_model::manage::browse::{Filter, Peek};
use tanda_model::manage::schedules::{ScheduleError, SetSchedule};
use tanda_model::settings::{QueueType, Setting, Values};
use tanda_model::{
    Event, GetSpec, QueueEvent, QueueRequest, Request, SettleBatch, SettleItem, SettleQueue,
    Settlement, Span, Take, VhostId,
};

use super::client::Client;
use super::message::{Tag, fila_batch};
use super::observation::granted;
use super::topology::{SINK, Scope, Topology};
use crate::Canary;
use crate::clients::timing::draw;
use crate::failure::{Check, ensure};
use crate::faultless::{Broker, Layout};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::Operation;

const NAME: &str = "an older version refuses newer features";
const VERSION: u16 = 2;

/// Returns the settings that a cluster of version 2 has refused.
///
/// # Errors
/// The cluster has accepted a newer feature.
pub fn check_old_version(seed: u64) -> Result<Vec<Setting>, String> {
    let mut refused = Vec::new();
    let result = check(seed, &mut refused).map(|()| refused);
    result.map_err(|it| format!("{}: {}", it.invariant, it.detail))
}

fn check(seed: u64, refused: &mut Vec<Setting>) -> Check {
    let layout = Layout {
        version: VERSION,
        ..Layout::new(3, 1)
    };
    let mut client = Client::connect(Broker::start(seed, layout, Canary::None)?)?;
    let random = &mut Random::stream(seed, "old version");
    client.ask(Operation::Create.request(SINK))?;
    let topology = Topology::draw(random, Scope::All);
    for queue in topology.0.iter().cycle().take(200) {
        for (setting, value) in queue.draw_settings(random).iter() {
            let is_new = setting.spec().since > VERSION || *value == "drop-largest".into();
            if is_new && !refused.contains(&setting) {
                let mut values = Values::default();
                values.set(setting, Some(value.clone()));
                refuses(&mut client, values)?;
                refused.push(setting);
            }
        }
    }
    let reply = client.call(SetSchedule {
        vhost: VhostId::DEFAULT,
        queue: SINK.to_owned(),
        name: "a".to_owned(),
        spec: draw::schedule(random, 0).into(),
        starts_paused: false,
    })?;
    ensure(reply == Err(ScheduleError::NeedsFinalize), NAME, || {
        format!("{reply:?}")
    })?;
    counts_postponement(&mut client)
}

fn refuses(client: &mut Client, values: Values) -> Check {
    for (name, operation) in [
        ("new", Operation::Define(values.clone())),
        (SINK, Operation::Update(values.clone().into())),
        (SINK, Operation::Policy(QueueType::Fila, values)),
    ] {
        let reply = client.ask(operation.request(name))?;
        ensure(!Operation::is_confirmed_by(&reply), NAME, || {
            format!("{operation:?} was answered with {reply:?}")
        })?;
    }
    Ok(())
}

/// A postponement is an ordinary failure with a delay.
fn counts_postponement(client: &mut Client) -> Check {
    let mut send = |request| client.request(|reply| Request::Queue(reply, request));
    send(QueueRequest::Publish(fila_batch(
        SINK,
        [Tag(Tag::FILA_MIN)].into_iter(),
    )))?;
    let take = Take::Leased {
        max: 1,
        lease_ms: None,
        wait_ms: 0,
    };
    let event = send(QueueRequest::Get(GetSpec {
        queue: SINK.to_owned(),
        take,
        ..GetSpec::default()
    }))?;
    let Event::Queue(_, QueueEvent::Got(got)) = event else {
        return Err(stuck(&format!("a get fails with {event:?}")));
    };
    let batch = granted(granted(got)?.batch.ok_or("an empty queue"))?;
    let items = batch.items.iter().map(|it| SettleItem {
        queue: SettleQueue::Held {
            queue: batch.queue_id,
            holder: batch.holder(),
        },
        id: it.id,
        settlement: Settlement::Postpone {
            error: Span::default(),
            delay_ms: 60_000,
            cools_key: true,
        },
    });
    send(QueueRequest::Settle(SettleBatch {
        items: items.collect(),
        ..SettleBatch::default()
    }))?;
    let page = granted(client.call(Peek {
        vhost: VhostId::DEFAULT,
        name: SINK.to_owned(),
        from: 0,
        limit: 2,
        filter: Filter::default(),
        payload_bytes_max: 0,
    })?)?;
    let has_failed = matches!(&*page.messages, [it] if it.failures == 1 && it.due_at.is_some());
    ensure(has_failed, NAME, || {
        format!("a postponement has led to {page:?}")
    })
}
