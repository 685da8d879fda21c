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
For a login that may set policies, the pause also covers later queues. Any other login pauses the
queues that it may configure. Publishing, schedules and TTLs continue, and running jobs finish.")]
pub(crate) struct PauseArgs {
    /// Resume after this time, such as 10m
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_ms)]
    duration_ms: Option<u64>,
    #[command(flatten)]
    tenant: KeyArg,
}

pub(super) async fn pause(args: PauseArgs, mut target: Target) -> Result<(), Failure> {
    let client = TenantClient::new(args.tenant, &mut target)?;
    let tenant = client.in_all_queues().await?;
    let change = match tenant.may_pause {
        true => pause_vhost(&client, tenant, args.duration_ms).await?,
        false => pause_queues(&client, tenant, args.duration_ms).await?,
    };
    let time = (args.duration_ms).map(|ms| format!(" for {}", durations::exact(ms)));
    let sentence = change.sentence("paused") + &time.unwrap_or_default();
    done(target.json, &json!(change), &sentence)?;
    note(match change.later_queues {
        true => "the pause also covers queues that are created later",
        false => {
            "the pause covers no later queue; that needs a login that may set policies, and in a \
             cluster a finalized upgrade"
        }
    });
    // Any message can have a TTL of its own, so the settings cannot rule that out.
    note("warning: a pause does not stop TTLs, so a job that has one can expire meanwhile");
    change.errors.check()
}

async fn pause_vhost(
    client: &TenantClient,
    tenant: Tenant,
    duration_ms: Option<u64>,
) -> Result<Change, Failure> {
    client.pause(duration_ms).await?;
    let mut queues = tenant.queues;
    queues.retain(|it| !it.automatic_dead_letter_queue);
    note_longer_pauses(&mut queues, tenant.at_ms, duration_ms);
    Ok(Change {
        vhost: tenant.vhost,
        key: tenant.key,
        queues: queues.into_iter().map(|it| it.name).collect(),
        later_queues: true,
        errors: QueueErrors::default(),
    })
}

async fn pause_queues(
    client: &TenantClient,
    mut tenant: Tenant,
    duration_ms: Option<u64>,
) -> Result<Change, Failure> {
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
    note_longer_pauses(&mut tenant.queues, tenant.at_ms, duration_ms);
    let body = json!({"fairness_key": client.key, "duration_ms": duration_ms});
    Ok(Change::apply(client, &tenant, is_selected, "pause", &body).await)
}

/// Removes the queues in which the tenant's pause already lasts longer.
fn note_longer_pauses(queues: &mut Vec<TenantQueue>, now_ms: u64, duration_ms: Option<u64>) {
    if let Some(end_ms) = duration_ms.map(|ms| now_ms.saturating_add(ms)) {
        let longer = queues.extract_if(.., |it| is_paused_after(it, end_ms));
        if let count @ 1.. = longer.count() {
            let queues = counted(count as u64, "queue");
            note(format_args!("kept a longer pause in {queues}"));
        }
    }
}

pub(super) async fn resume(key: KeyArg, mut target: Target) -> Result<(), Failure> {
    let client = TenantClient::new(key, &mut target)?;
    let tenant = client.in_all_queues().await?;
    client.end_pause(&tenant).await?;
    let remaining = match tenant.pause {
        Some(_) => Some(client.in_all_queues().await?),
        None => None,
    };
    // Without `controls`, a pause may be hidden, and the broker's refusal says what is missing.
    let is_selected = |it: &TenantQueue| {
        (it.controls.as_ref()).map_or(it.waiting > 0, TenantControls::is_stopped)
    };
    warn_of_access(&tenant, |it| it.controls.is_some(), "a pause can remain");
    let body = json!({"fairness_key": client.key});
    let own = remaining.as_ref().unwrap_or(&tenant);
    let mut change = Change::apply(&client, own, is_selected, "resume", &body).await;
    if tenant.pause.is_some() {
        let all = tenant
            .queues
            .iter()
            .filter(|it| is_selected(it) && !change.errors.contains(&it.name));
        change.queues = all.map(|it| it.name.clone()).collect();
        change.later_queues = true;
    }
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
    /// The change also applies to queues that are created later.
    later_queues: bool,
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
            later_queues: false,
            errors,
        }
    }

    fn sentence(&self, verb: &str) -> String {
        let queues = counted(self.queues.len() as u64, "queue");
        format!("{verb} tenant {:?} in {queues}", self.key)
    }
}
