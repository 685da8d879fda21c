//! Gives the queues of the protocols' workloads other creators and types, but the same behaviour,
//! so that all of their invariants still apply.

use tanda_model::settings::{
    QueueDefinition, QueueType, Resolver, Setting, SettingValue, ValueType, Values,
};
use tanda_model::{Defaults, KeyKind, KeyPart};
use tanda_wire::amqp::Table;

use super::{Creator, Operation};
use crate::clients::SCRIPT;
use crate::history::amqp::{AmqpQueue, Presence, kind_of};
use crate::history::{Dedup, GROUP_HEADER, Grouping, History, QueueDraw, TAG_HEADER, amaquet};
use crate::random::Random;

/// Returns the operations that must succeed before any client connects, with their queues.
pub(crate) fn provision(random: &mut Random, history: &mut History) -> Vec<(String, Operation)> {
    let is_small = history.is_small;
    let mut draw = || match Creator::draw(random) {
        // Compiled patterns would exceed the memory limit of a small broker.
        (Creator::Policy, queue_type) if is_small => (Creator::Declaration, queue_type),
        drawn => drawn,
    };
    let mut all = Vec::new();
    let mut add = |name: &str, operations: Vec<Operation>| {
        all.extend(operations.into_iter().map(|it| (name.to_owned(), it)));
    };
    for (name, facts) in history.queues.iter_mut().filter(|it| !it.1.is_scratch) {
        let (creator, queue_type) = draw();
        let values = convert(of_fila(&facts.draw), QueueType::Fila, queue_type);
        add(name, creator.operations(values, is_updated_by_fila));
        facts.exists = true;
    }
    if history.amaquet.exists {
        let (creator, queue_type) = draw();
        let mut values = Values::default();
        values.set(Setting::MaxAttempts, Some(SettingValue::Integer(-1)));
        values.set(Setting::RetryBackoff, Some("none".into()));
        let values = convert(values, QueueType::Fila, queue_type);
        add(amaquet::QUEUE, creator.operations(values, |_| false));
    }
    for (name, queue) in &mut history.amqp.queues {
        let (creator, queue_type) = draw();
        // An `x-local-random` exchange refuses quorum queues.
        let is_local = history
            .amqp
            .bindings
            .keys()
            .any(|it| it.queue == *name && kind_of(it.exchange) == "x-local-random");
        let queue_type = if is_local && queue_type == QueueType::Quorum {
            QueueType::Classic
        } else {
            queue_type
        };
        add(name, provision_amqp(queue, creator, queue_type));
    }
    all
}

/// The clients still declare the queue, which redeclares it if another creator came first.
fn provision_amqp(
    queue: &mut AmqpQueue,
    creator: Creator,
    queue_type: QueueType,
) -> Vec<Operation> {
    let draw = &mut queue.draw;
    let is_permanent = draw.durable && !draw.is_temporary();
    let creator = if is_permanent || creator == Creator::Policy {
        creator
    } else {
        Creator::Declaration
    };
    let queue_type = if is_permanent || queue_type != QueueType::Quorum {
        queue_type
    } else {
        QueueType::Fila
    };
    let mut values = Values::default();
    for entry in Table::new(&draw.args())
        .unwrap_or_default()
        .iter()
        .flatten()
    {
        if let Some(setting) = Setting::from_argument(entry.key.as_bytes()) {
            values.set(setting, SettingValue::from_amqp(&entry.value));
        }
    }
    values.set(
        Setting::DeadLetterQueue,
        (queue_type == QueueType::Fila).then_some(SettingValue::Flag(false)),
    );
    // A committed queue keeps every promise of a fast one.
    let values =
        convert(values, QueueType::Classic, queue_type).filtered(|it| it != Setting::Durability);
    let mut operations = creator.operations(values.clone(), |_| false);
    if let Some(Operation::Declare(own)) =
        operations.pop_if(|it| matches!(it, Operation::Declare(_)))
    {
        draw.declared = Some(own);
    } else {
        draw.declared = Some(values);
        draw.stores_no_args = queue_type == QueueType::Fila;
        queue.known.presence = Presence::Maybe;
    }
    operations
}

/// Adds the values with which a queue of the type `to` behaves like one of the type `from`.
fn convert(mut values: Values, from: QueueType, to: QueueType) -> Values {
    let defaults = Defaults::default();
    let [original, converted] = [from, to].map(|it| {
        values.set(Setting::QueueType, Some(it.name().into()));
        let definition = QueueDefinition::new(&values, &defaults);
        assert!(definition.is_ok(), "{values:?}: {definition:?}");
        definition.unwrap_or_default()
    });
    for &setting in Setting::ALL.iter().filter(|it| !it.spec().is_fixed) {
        let [wanted, found] =
            [&original, &converted].map(|it| Resolver::new(it, None, &defaults).get(setting));
        let off = if let ValueType::Limit { .. } = setting.spec().value_type {
            Some(SettingValue::Integer(-1))
        } else {
            (setting == Setting::RetryBackoff).then(|| "none".into())
        };
        if wanted != found {
            values.set(setting, wanted.or(off));
        }
    }
    values
}

fn of_fila(draw: &QueueDraw) -> Values {
    let key = |kind, name: &str| {
        Some(SettingValue::of_key(&[KeyPart {
            kind,
            name: name.to_owned(),
        }]))
    };
    let word = |condition: bool, word: &str| condition.then(|| word.into());
    let number = |it: u64| Some(it.into());
    let ordering_key = match draw.grouping {
        Grouping::None | Grouping::WholeQueue => None,
        Grouping::Header => Some(GROUP_HEADER.into()),
        Grouping::FairnessKey => key(KeyKind::FairnessKey, ""),
    };
    let dedup_key = match draw.dedup {
        Dedup::Producer => None,
        Dedup::TagHeader => key(KeyKind::Header, TAG_HEADER),
        Dedup::Payload => key(KeyKind::Payload, ""),
        Dedup::AllHeaders => key(KeyKind::AllHeaders, ""),
    };
    let backoff = match draw.backoff {
        1 => "none",
        2 => "fixed",
        _ => "exponential",
    };
    let (script, mut values) = (draw.script, Values::default());
    for (setting, value) in [
        (Setting::VisibilityTimeout, number(draw.lease_ms)),
        (
            Setting::Ordering,
            word(draw.grouping == Grouping::WholeQueue, "queue"),
        ),
        (Setting::OrderingKey, ordering_key),
        (Setting::MissingOrderingKey, Some("unordered".into())),
        (Setting::DedupKey, dedup_key),
        (Setting::DedupWindow, number(draw.dedup_window_ms)),
        (Setting::MaxAttempts, number(draw.attempts_max.into())),
        (Setting::RetryBackoff, Some(backoff.into())),
        (Setting::RetryInitial, number(draw.backoff_initial_ms)),
        (Setting::RetryMax, number(draw.backoff_max_ms)),
        (Setting::OnEnqueue, word(script.classifies, SCRIPT)),
        (Setting::OnFailure, word(script.decides, SCRIPT)),
        (Setting::ScriptFailure, word(script.parks, "park")),
        (
            Setting::ParkDeadLetterAfter,
            number(script.park_dead_letter_after.into()),
        ),
        (Setting::Durability, word(draw.is_fast, "fast")),
        (Setting::ReclaimGrace, number(draw.reclaim_grace_ms)),
    ] {
        values.set(setting, value);
    }
    values
}

/// The broker would refuse the administrator's updates of these settings under a policy.
fn is_updated_by_fila(setting: Setting) -> bool {
    setting.spec().is_inherited
        || setting.is_script()
        || matches!(setting, Setting::MaxAttempts | Setting::ParkDeadLetterAfter)
}
