//! The commands of the management client.

use serde_json::{Value, json};
use tanda_client::management::{
    CancelOptions, Controls, IfDifferent, KeyLimits, Management, ManagementBuilder, Pause,
    PurgeOptions, RemovalStatus, Remove, Selector, ShowOptions,
};

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done};
use crate::handles::Handles;
use crate::{fila, job_batch, schedule, token};

#[derive(Default)]
pub(crate) struct Managers(Handles<Management>);

impl Managers {
    pub(crate) async fn execute(
        &self,
        clients: &fila::Clients,
        op: &str,
        command: Arguments<'_>,
    ) -> Reply {
        if op == "open" {
            self.0.insert(command.get("manager"), open(command)?);
            return Ok(done(()));
        }
        let manager = self.0.get(command.get("manager"))?;
        let (queue, key) = (command.text("queue"), command.optional_text("fairness_key"));
        match op {
            "ensure_queue" => {
                let settings = command.checked("settings")?.unwrap_or_else(|| json!({}));
                let if_different = if command.flag("update") {
                    IfDifferent::Update
                } else {
                    IfDifferent::Fail
                };
                let created = manager.ensure_queue(queue, settings, if_different).await?;
                return Ok(json!({ "created": created }));
            }
            "pause" => {
                manager
                    .pause(queue, key, command.duration("duration_ms"))
                    .await?
            }
            "resume" => manager.resume(queue, key).await?,
            "limit_key" => {
                let change = |name| command.0.get(name).map(|_| command.checked(name));
                let limits = KeyLimits::default()
                    .with(change("limit").transpose()?, KeyLimits::limit)
                    .with(change("weight").transpose()?, KeyLimits::weight);
                manager.limit_key(queue, key.unwrap_or(""), limits).await?;
            }
            "set_bucket_limits" => return set_bucket_limits(&manager, command).await,
            "remove" => {
                let counts = manager.remove(queue, remove(command)).await?;
                return Ok(json!({ "matched": counts.matched, "removed": counts.removed }));
            }
            "controls" => return Ok(controls(&manager.controls(queue, key).await?)),
            "removals" => {
                let list = manager.removals(queue).await?;
                let removals: Value = list.removals.iter().map(removal_status).collect();
                return Ok(json!({ "removals": removals, "partial": list.partial }));
            }
            "cancel_removal" => {
                let status = manager.cancel_removal(queue, command.text("removal"));
                return Ok(removal_status(&status.await?));
            }
            "purge" => {
                let options = PurgeOptions::default()
                    .when(command.flag("forget_key"), PurgeOptions::forget_key)
                    .with(command.optional_text("before"), PurgeOptions::before);
                return Ok(json!({ "purged": manager.purge(queue, options).await? }));
            }
            "set_schedule" | "delete_schedule" | "schedules" => {
                return schedule::execute(&manager, op, command).await;
            }
            _ if op.contains("job_batch") => {
                return job_batch::execute(&manager, clients, op, command).await;
            }
            _ => return message(&manager, op, command).await,
        }
        Ok(done(()))
    }
}

fn open(command: Arguments<'_>) -> Result<Management, Failure> {
    let builder = Management::builder(command.text("url"))
        .with(command.optional_text("api_key"), ManagementBuilder::api_key)
        .with(token::source(command), |it, source| {
            it.token(move || token::fetch(source.clone()))
        })
        .with(command.optional_text("username"), |it, username| {
            it.login(username, command.text("password"))
        })
        .with(command.optional_text("vhost"), ManagementBuilder::vhost)
        .with(command.tls()?, ManagementBuilder::tls);
    Ok(builder.build()?)
}

async fn set_bucket_limits(manager: &Management, command: Arguments<'_>) -> Reply {
    let limit = |it: Arguments<'_>| it.number("max_deliveries").zip(it.duration("window_ms"));
    let limits: Vec<_> = command.list("limits").filter_map(limit).collect();
    let bucket = command.texts("bucket");
    manager
        .set_bucket_limits(command.text("throttle"), &bucket, &limits)
        .await?;
    Ok(done(()))
}

fn remove(command: Arguments<'_>) -> Remove {
    let filter = command.get("filter");
    let headers = filter.texts("header").into_iter();
    headers
        .fold(Remove::default(), Remove::header)
        .with(filter.optional_text("state"), Remove::state)
        .with(filter.optional_text("fairness_key"), Remove::fairness_key)
        .with(filter.optional_text("contains"), Remove::contains)
        .with(filter.optional_text("reason"), Remove::reason)
        .with(filter.optional_text("error"), Remove::error)
        .with(filter.optional_text("origin"), Remove::origin)
        .with(filter.optional_text("id"), Remove::id)
        .when(filter.flag("dead_letters"), Remove::dead_letters)
        .when(command.flag("force"), Remove::force)
        .when(command.flag("forget_key"), Remove::forget_key)
        .with(command.optional_text("before"), Remove::before)
        .with(command.number("count"), Remove::count)
        .with(command.number("rate"), Remove::rate)
        .when(command.flag("dry_run"), Remove::dry_run)
}

fn removal_status(it: &RemovalStatus) -> Value {
    json!({
        "id": it.id,
        "state": it.state,
        "fairness_key": it.fairness_key,
        "total": it.total,
        "removed": it.counts.removed,
    })
}

fn controls(queue: &Controls) -> Value {
    let pause = |it: Pause| json!({"started_at_ms": it.started_at_ms, "ends_at_ms": it.ends_at_ms});
    let keys = queue.fairness_keys.iter().map(|it| {
        json!({
            "key": it.key,
            "pause": it.pause.map(pause),
            "cooldown": it.cooldown.as_ref().map(|it| json!({
                "remaining_ms": it.remaining_ms,
                "needs_trial": it.needs_trial,
                "failures": it.failures,
                "error": it.error,
            })),
            "limit": it.limit,
            "weight": it.weight,
            "max_in_flight": it.max_in_flight,
            "in_flight": it.in_flight,
            "waiting": it.waiting,
        })
    });
    json!({
        "pause": queue.pause.map(pause),
        "max_in_flight": queue.max_in_flight,
        "max_in_flight_per_key": queue.max_in_flight_per_key,
        "messages_held": queue.messages_held,
        "fairness_keys": keys.collect::<Value>(),
    })
}

async fn message(manager: &Management, op: &str, command: Arguments<'_>) -> Reply {
    let (queue, id) = (command.text("queue"), command.text("message").to_owned());
    let selector = match command.text("by") {
        "" | "id" => Selector::Id(id),
        "idempotency_key" => match command.optional_text("fairness_key") {
            Some(key) => Selector::Keys {
                fairness_key: key.to_owned(),
                idempotency_key: id,
            },
            None => Selector::IdempotencyKey(id),
        },
        "message_id" => Selector::AmqpMessageId(id),
        other => return Err(Failure::other(other)),
    };
    let show = ShowOptions::default()
        .with(command.number("payload_bytes"), ShowOptions::payload_bytes)
        .when(command.text("encoding") == "base64", ShowOptions::base64)
        .when(command.flag("outcome"), ShowOptions::outcome);
    let has_options = ["payload_bytes", "encoding", "outcome"]
        .iter()
        .any(|it| command.0.get(it).is_some());
    let info = match op {
        "show" if has_options => manager.show_with(queue, selector, show).await?,
        "release" if has_options => manager.release_with(queue, selector, show).await?,
        "cancel" if command.flag("forget_key") => {
            let options = CancelOptions::default().forget_key();
            let options = options.when(command.flag("force"), CancelOptions::force);
            manager.cancel_with(queue, selector, options).await?
        }
        "show" => manager.show(queue, selector).await?,
        "cancel" if command.flag("force") => manager.force_cancel(queue, selector).await?,
        "cancel" => manager.cancel(queue, selector).await?,
        "release" => manager.release(queue, selector).await?,
        _ => return Err(Failure::unsupported(op)),
    };
    let events = info.history.events.iter().map(|it| {
        json!({
            "event": it.event,
            "attempt": it.attempt,
            "consumer": it.consumer,
            "connection": it.connection,
            "error": it.error,
            "reason": it.reason,
        })
    });
    Ok(json!({
        "id": info.id,
        "queue": info.queue,
        "state": info.message.map(|it| it.state),
        "had_left": info.had_left,
        "outcome": info.outcome.map(|it| json!({
            "kind": it.kind,
            "reason": it.reason,
            "from_dead_letter_queue": it.from_dead_letter_queue,
            "at_ms": it.at_ms,
            "summary": it.summary,
        })),
        "events": events.collect::<Value>(),
    }))
}
