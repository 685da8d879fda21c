//! `tanda tenant pause` and `resume`.

use clap::Args;
use serde_json::{Value, json};
use tanda_api::tenant::{Tenant, TenantControls, TenantQueue};
use tanda_text::durations;

use super::{
    KeyArg,
    client::{QueueErrors, TenantClient},
};
use crate::{
    connect::Target,
    failure::Failure,
    output::{done, json_or_text},
    text::{counted, note, parse_ms},
};

#[derive(Args, Debug)]
#[command(after_help = "\
The pause applies to the queues that exist now. Publishing, schedules and TTLs continue, and running
jobs finish.")]
pub(crate) struct PauseArgs {
    /// Resume after this time, such as 10m
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_ms)]
    duration_ms: Option<u64>,
    #[command(flatten)]
    tenant: KeyArg,
}

pub(super) async fn pause(args: PauseArgs, mut target: Target) -> Result<(), Failure> {
    let client = TenantClient::new(args.tenant, &mut target)?;
    let mut tenant = client.in_all_queues().await?;
    // The tenant's next job can arrive in a queue that has none now.
    let is_selected = |it: &TenantQueue| {
        !it.automatic_dead_letter_queue && (it.may_configure || it.messages() + it.schedules > 0)
    };
    if !tenant.queues.iter().any(is_selected) && tenant.unavailable_queues.is_empty() {
        return Err(Failure::Refused(format!(
            "virtual host {:?} has no queue that you may configure; check --vhost and the login",
            tenant.vhost
        )));
    }
    warn_of_access(
        &tenant,
        |it| it.may_configure,
        "the tenant will not be paused",
    );
    if let Some(end_ms) = args.duration_ms.map(|ms| tenant.at_ms.saturating_add(ms)) {
        let longer = (tenant.queues).extract_if(.., |it| is_paused_after(it, end_ms));
        if let count @ 1.. = longer.count() {
            let queues = counted(count as u64, "queue");
            note(format_args!("kept a longer pause in {queues}"));
        }
    }
    let body = json!({"fairness_key": client.key, "duration_ms": args.duration_ms});
    let change = Change::apply(&client, &tenant, is_selected, "pause", &body).await;
    let time = (args.duration_ms).map(|ms| format!(" for {}", durations::exact(ms)));
    let sentence = change.sentence("paused") + &time.unwrap_or_default();
    done(target.json, &json!(change), &sentence)?;
    // Any message can have a TTL of its own, so the settings cannot rule that out.
    note("warning: a pause does not stop TTLs, so a job that has one can expire meanwhile");
    note("warning: the pause does not cover queues that are created later");
    change.errors.check()
}

pub(super) async fn resume(key: KeyArg, mut target: Target) -> Result<(), Failure> {
    let client = TenantClient::new(key, &mut target)?;
    let tenant = client.in_all_queues().await?;
    // Without `controls`, a pause may be hidden, and the broker's refusal says what is missing.
    let is_selected = |it: &TenantQueue| {
        (it.controls.as_ref()).map_or(it.waiting > 0, TenantControls::is_stopped)
    };
    warn_of_access(&tenant, |it| it.controls.is_some(), "a pause can remain");
    let body = json!({"fairness_key": client.key});
    let change = Change::apply(&client, &tenant, is_selected, "resume", &body).await;
    json_or_text(target.json, &json!(change), |out| {
        out.line(change.sentence("resumed"))?;
        for it in &tenant.queues {
            if change.queues.binary_search(&it.name).is_ok() {
                out.line(format_args!("  {}: {}", it.name, ended(it, tenant.at_ms)))?;
            }
        }
        Ok(())
    })?;
    change.errors.check()
}

/// What a resume has ended in a queue.
fn ended(queue: &TenantQueue, now_ms: u64) -> String {
    let Some(pause) = queue.controls.as_ref().and_then(|it| it.pause) else {
        return "ended a cooldown".to_owned();
    };
    let age = durations::rough(now_ms.saturating_sub(pause.started_at_ms));
    let end = pause.ends_at_ms.map_or_else(
        || "no end time".to_owned(),
        |at| format!("{} left", durations::rough(at.saturating_sub(now_ms))),
    );
    format!("ended a pause that began {age} ago and had {end}")
}

/// Warns of the queues that a command skips without an error.
fn warn_of_access(tenant: &Tenant, has_access: fn(&TenantQueue) -> bool, effect: &str) {
    let sources = tenant
        .queues
        .iter()
        .filter(|it| !it.automatic_dead_letter_queue);
    if let count @ 1.. = sources.filter(|it| !has_access(it)).count() {
        let queues = counted(count as u64, "queue");
        note(format_args!(
            "warning: you lack a permission on {queues}, where {effect}"
        ));
    }
}

/// Whether the tenant has a pause that lasts beyond `end_ms`.
fn is_paused_after(queue: &TenantQueue, end_ms: u64) -> bool {
    let pause = queue.controls.as_ref().and_then(|it| it.pause);
    pause.is_some_and(|it| it.ends_at_ms.is_none_or(|at| at > end_ms))
}

#[derive(serde::Serialize)]
struct Change {
    vhost: String,
    key: String,
    /// By name.
    queues: Vec<String>,
    errors: QueueErrors,
}

impl Change {
    async fn apply(
        client: &TenantClient,
        tenant: &Tenant,
        is_selected: fn(&TenantQueue) -> bool,
        verb: &str,
        body: &Value,
    ) -> Self {
        let mut errors = QueueErrors::default();
        errors.add_unavailable(tenant);
        let mut queues = Vec::new();
        for queue in tenant.queues.iter().filter(|it| is_selected(it)) {
            let result = client
                .control((&tenant.vhost, &queue.name), verb, body)
                .await;
            queues.extend(
                errors
                    .record(&queue.name, result)
                    .map(|()| queue.name.clone()),
            );
        }
        Self {
            vhost: tenant.vhost.clone(),
            key: tenant.key.clone(),
            queues,
            errors,
        }
    }

    fn sentence(&self, verb: &str) -> String {
        let queues = counted(self.queues.len() as u64, "queue");
        format!("{verb} tenant {:?} in {queues}", self.key)
    }
}
