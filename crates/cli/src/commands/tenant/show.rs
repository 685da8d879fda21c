//! `tanda tenant show`.

use clap::{Args, builder::NonEmptyStringValueParser};
use serde_json::json;
use tanda_api::tenant::{Tenant, TenantControls, TenantMessages, TenantQueue};
use tanda_api::times::{RecentPercentiles, TenantList};
use tanda_text::{durations::rough, grouped};

use super::{KeyArg, client::TenantClient};
use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Output, json_or_text},
    resources::{message_details, throttles::overrides_table, times},
    text::{Table, counted, note},
};

/// The queues that one sentence names.
const NAMED_MAX: usize = 5;
/// The broker has no times of a longer key.
const TIMED_KEY_BYTES_MAX: usize = 255;

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Find the tenant's job with this key instead, also if it has ended recently
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    idempotency_key: Option<String>,
    #[command(flatten)]
    tenant: KeyArg,
}

pub(super) async fn run(args: ShowArgs, mut target: Target) -> Result<(), Failure> {
    let client = TenantClient::new(args.tenant, &mut target)?;
    if let Some(key) = args.idempotency_key {
        return find_job(&client, &key, target.json).await;
    }
    let mut response = client.read("").await?;
    let tenant: Tenant = decode(&response)?;
    let wait = read_wait(&client, &tenant.vhost).await?;
    if let Some((fields, wait)) = response.as_object_mut().zip(wait) {
        fields.insert("wait".to_owned(), json!(wait));
    }
    json_or_text(target.json, &response, |out| {
        print(out, &tenant)?;
        out.section(&times::table(&[("wait", wait.unwrap_or_default())]))
    })?;
    warn_of(&tenant.unavailable_queues, "these queues are unavailable");
    Ok(())
}

async fn read_wait(
    client: &TenantClient,
    vhost: &str,
) -> Result<Option<RecentPercentiles>, Failure> {
    if client.key.len() > TIMED_KEY_BYTES_MAX {
        return Ok(None);
    }
    let (vhost, key) = (segment(vhost), segment(&client.key));
    let path = format!("/api/tanda/vhosts/{vhost}/tenants?fairness_key={key}");
    let response = times::read(&client.api, &path).await?;
    let list: Option<TenantList> = response.as_ref().map(decode).transpose()?;
    Ok(list.and_then(|it| Some(it.tenants.first()?.wait)))
}

async fn find_job(client: &TenantClient, key: &str, is_json: bool) -> Result<(), Failure> {
    let response = client.read(&format!("/messages/{}", segment(key))).await?;
    let found: TenantMessages = decode(&response)?;
    json_or_text(is_json, &response, |out| {
        let all: Vec<_> = found
            .messages
            .iter()
            .map(message_details::describe)
            .collect();
        (all.join(&String::new()).iter()).try_for_each(|it| out.line(it))
    })?;
    warn_of(&found.unavailable_queues, "these queues are unavailable");
    warn_of(&found.forbidden_queues, "you may not read these queues");
    warn_of(
        &found.unindexed_queues,
        "these queues have another dedup-key",
    );
    warn_of(
        &found.unattributed_queues,
        "a job of an unknown tenant had the key in these queues",
    );
    warn_of(
        &found.dead_letter_queues,
        "the tenant has dead letters without keys in these queues",
    );
    warn_of(&found.omitted_queues, "further queues have the key");
    if !found.messages.is_empty() {
        return Ok(());
    }
    let text = format!(
        "found no job of tenant {:?} with the key {key:?}",
        client.key
    );
    Err(match found.unavailable_queues.is_empty() {
        true => Failure::NotFound(format!(
            "{text}; a queue remembers a finished job only for its dedup-window"
        )),
        false => Failure::Refused(format!("{text} in the available queues; try again later")),
    })
}

fn warn_of(queues: &[String], cause: &str) {
    if !queues.is_empty() {
        let names = some_of(queues, queues.len() as u64);
        note(format_args!(
            "warning: the answer is partial, because {cause}: {names}"
        ));
    }
}

fn print(out: &mut Output, tenant: &Tenant) -> Result<(), Failure> {
    let sum = |count: fn(&TenantQueue) -> u64| tenant.queues.iter().map(count).sum();
    out.line(format_args!(
        "Tenant {:?} has {} waiting, {} in flight, {} and {} in virtual host {:?}.",
        tenant.key,
        counted(sum(|it| it.waiting), "job"),
        grouped(sum(|it| it.in_flight)),
        counted(sum(|it| it.dead_letters), "dead letter"),
        counted(sum(|it| it.schedules), "schedule"),
        tenant.vhost,
    ))?;
    if tenant.pause.is_some() {
        out.line("It is paused in the whole virtual host, including later queues.")?;
    }
    let numbers = ["WAITING", "IN FLIGHT", "DEAD", "SCHEDULES"];
    let mut table = Table::new(&["QUEUE", "CONTROLS"], &numbers);
    // `tenant pause` covers every queue, and those rows would hide the others.
    let (idle, used): (Vec<_>, Vec<_>) = tenant.queues.iter().partition(|it| is_only_paused(it));
    for it in &used {
        let controls = it.controls.as_ref().map_or_else(|| "?".into(), controls);
        let numbers = [it.waiting, it.in_flight, it.dead_letters, it.schedules].map(grouped);
        table.row([it.name.clone(), controls].into_iter().chain(numbers));
    }
    out.section(&table)?;
    if !idle.is_empty() {
        let names: Vec<_> = idle.iter().map(|it| it.name.clone()).collect();
        let names = some_of(&names, names.len() as u64);
        out.line("")?;
        out.line(format_args!(
            "The tenant is paused, and has no jobs, in {names}."
        ))?;
    }
    out.section(&overrides_table(&tenant.throttle_limits))?;
    for queue in used {
        let lines = details(queue);
        if !lines.is_empty() {
            out.line("")?;
            out.line(&queue.name)?;
        }
        (lines.iter()).try_for_each(|it| out.line(format_args!("  {it}")))?;
    }
    Ok(())
}

fn is_only_paused(queue: &TenantQueue) -> bool {
    queue.messages() + queue.schedules + queue.batches == 0
        && (queue.controls.as_ref()).is_some_and(|it| it.cooldown.is_none() && !it.has_override())
}

fn controls(it: &TenantControls) -> String {
    let parts = [
        it.pause.map(|_| "paused".to_owned()),
        it.cooldown.as_ref().map(|_| "cooling down".to_owned()),
        it.max_in_flight.map(|it| format!("limit {it}")),
        it.weight.map(|it| format!("weight {it}")),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    match parts.is_empty() {
        true => "-".to_owned(),
        false => parts.join(", "),
    }
}

fn details(queue: &TenantQueue) -> Vec<String> {
    let mut lines = Vec::new();
    for it in &queue.findings {
        lines.push(match it.ends_at_ms {
            Some(_) => format!("{} {}", it.cause, it.ends),
            None => it.cause.clone(),
        });
        lines.extend(it.advice.iter().map(|it| format!("  {it}")));
    }
    if queue.controls.is_none() && queue.waiting > 0 {
        let text = "To see why jobs wait, you need the configure permission or the \
                    monitoring tag.";
        lines.push(text.to_owned());
    }
    for it in &queue.running {
        let age = rough(it.age_ms);
        lines.push(format!("Job {} has been in flight for {age}.", it.id));
    }
    for it in &queue.first_batches {
        lines.push(format!(
            "Batch {:?} is {}, with {} of {} pending.",
            it.name,
            it.state,
            grouped(it.pending),
            counted(it.total, "job")
        ));
    }
    if queue.batches > queue.first_batches.len() as u64 {
        let count = grouped(queue.batches);
        lines.push(format!(
            "Batches in progress: {count}. `tanda batch list` shows them."
        ));
    }
    if !queue.schedule_names.is_empty() {
        let names = some_of(&queue.schedule_names, queue.schedules);
        lines.push(format!("Schedules: {names}"));
    }
    lines
}

/// The first of `total` names.
fn some_of(names: &[String], total: u64) -> String {
    let first = names.get(..NAMED_MAX).unwrap_or(names);
    match total.saturating_sub(first.len() as u64) {
        0 => first.join(", "),
        more => format!("{} and {} more", first.join(", "), grouped(more)),
    }
}
